"""The handlers reach objects only through the reader and the writer of their policy's type."""

from dataclasses import replace

import pytest

from objstore.core.policy import PACKED_BYTES_MAX
from objstore.proxy.server.policy_types.replicated_reader import ReplicatedReader
from objstore.proxy.server.policy_types.replicated_writer import ReplicatedWriter
from objstore.proxy.server.policy_types.table import POLICY_TYPES, PolicyType

OBJECT = "/v1/AUTH_a/other/o"


class Recorder:
    """Passes calls on to a reader or a writer, and records the names of the methods."""

    def __init__(self, inner, calls):
        self._inner = inner
        self._calls = calls

    def __getattr__(self, name):
        self._calls.append(name)
        return getattr(self._inner, name)


@pytest.fixture
def calls(monkeypatch):
    """The calls that a further policy type receives."""
    found = []
    recorded = PolicyType(
        lambda *arguments: Recorder(ReplicatedReader(*arguments), found),
        lambda *arguments: Recorder(ReplicatedWriter(*arguments), found),
        has_whole_copies=False,
    )
    monkeypatch.setitem(POLICY_TYPES, "recorded", recorded)
    return found


@pytest.fixture
def proxy(nodes, calls):
    """A proxy in which the policy silver has the recording type."""
    found = nodes.proxy()
    policies = found.app._services._policies
    policies[2] = replace(policies[2], policy_type="recorded")
    assert found.put("/v1/AUTH_a/other", {"x-storage-policy": "silver"}).status in (201, 202)
    assert found.put("/v1/AUTH_a/plain").status in (201, 202)
    return found


def test_every_object_request_goes_through_the_type_of_its_policy(proxy, calls):
    large = b"x" * (PACKED_BYTES_MAX + 1)
    assert proxy.put("/v1/AUTH_a/plain/o", body=b"x").status == 201 and not calls
    assert proxy.put(OBJECT, {"if-none-match": "*"}, body=b"x").status == 201
    assert proxy.put(OBJECT, body=large).status == 201
    assert proxy.post(OBJECT).status == 202
    assert proxy.get(OBJECT).body == large
    assert proxy.app.infos.object({}, "AUTH_a", "other", "o").status == 200
    assert proxy.delete(OBJECT).status == 204
    assert calls == ["head", "put", "put", "post", "read", "head", "delete"]
