"""Which hosts count as this machine's loopback interface."""

import pytest

from objstore.core.addresses import is_loopback


@pytest.mark.parametrize("host", ["127.0.0.1", "127.9.8.7", "::1", "0:0:0:0:0:0:0:1", "::ffff:127.0.0.1", "LocalHost"])
def test_every_spelling_of_loopback_is_recognized(host):
    assert is_loopback(host)


@pytest.mark.parametrize("host", ["", "0.0.0.0", "::", "10.0.0.1", "::ffff:10.0.0.1", "127.test", "localhost.test"])
def test_other_addresses_and_names_that_only_look_similar_are_not(host):
    assert not is_loopback(host)
