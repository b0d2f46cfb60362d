"""The syntax and the encryption of the addresses of event targets."""

import pytest

from objstore.cluster.event_targets.addresses import TargetAddress, seal, unseal
from objstore.core.events.targets import EventTarget
from objstore.core.hashing import HashSecrets


@pytest.mark.parametrize(
    ("url", "secret", "kind", "is_tls"),
    [
        ("http://h/p?q", "", "webhook", False),
        ("HTTPS://h:8443", "token", "webhook", True),
        ("kafka://a:9092,[::1]:9093/topic", "", "kafka", False),
        ("kafkas://u@a/topic?mechanism=scram-sha-512", "pw", "kafka", True),
        ("amqps://u@h/vhost?exchange=e", "pw", "amqp", True),
        ("redis://h?list=k", "pw", "redis", False),
        ("rediss://h/3?stream=k", "", "redis", True),
    ],
)
def test_valid_addresses_are_accepted(url, secret, kind, is_tls):
    address = TargetAddress(url, secret)
    address.check()
    assert (address.kind, address.is_tls) == (kind, is_tls)


@pytest.mark.parametrize(
    ("url", "secret", "message"),
    [
        ("file:///hidden", "", "must begin with"),
        ("http://u:hidden@h/", "", "--secret-file"),
        ("http://h/", "hidden\r\nX: y", "one line"),
        ("kafka://h", "", "expected a topic"),
        ("kafka://h:99999/t", "", "[Pp]ort"),
        ("kafka://u@h/t", "", "needs both"),
        ("kafka://u@h/t?mechanism=x", "hidden", "mechanism must be"),
        ("amqp://h/", "", "routing_key"),
        ("amqp://h/?password=hidden", "", "no option 'password'"),
        ("redis://?list=k", "", "expected HOST"),
        ("redis://h?list=a&stream=b", "", "either"),
    ],
)
def test_invalid_addresses_are_refused_without_repeating_secrets(url, secret, message):
    with pytest.raises(ValueError, match=message) as caught:
        TargetAddress(url, secret).check()
    assert "hidden" not in str(caught.value)


def test_an_address_opens_only_for_its_target_and_its_cluster():
    address, ours = TargetAddress("http://h/", "token"), HashSecrets(b"a", b"b")
    sealed = seal("one", address, ours)
    assert unseal(EventTarget("one", "webhook", sealed), ours) == address
    for name, secrets in (("two", ours), ("one", HashSecrets(b"a", b"c"))):
        with pytest.raises(ValueError, match="swift.conf"):
            unseal(EventTarget(name, "webhook", sealed), secrets)
