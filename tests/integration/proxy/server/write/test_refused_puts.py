"""A PUT that the replicas refuse gets 202 only if reads return a later write."""

import pytest

from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import ReplicaTimes
from objstore.proxy.server.consistency.promises import PromiseOutcome, PromiseRound
from objstore.proxy.server.handlers import object_change
from objstore.proxy.server.policy_types import overwrite_check
from tests.support.storage_nodes import StorageNodes

PATH = "/v1/AUTH_a/c/o"


@pytest.fixture(params=[3, 4, 5])
def proxy(request, tmp_path, monkeypatch):
    monkeypatch.setattr(overwrite_check, "_PAUSES_S", (0.0,))
    with StorageNodes(tmp_path, request.param, request.param, consistency="strong") as nodes:
        proxy = nodes.proxy()
        proxy.put("/v1/AUTH_a/c")
        proxy.put(PATH, body=b"old")
        yield proxy


@pytest.mark.sampled
@pytest.mark.parametrize("method", ["POST", "PUT"])
def test_a_small_put_that_keeps_meeting_later_writes_follows_them_all(proxy, monkeypatch, method):
    began, is_withdrawn = proxy.app._services.clock.now(), object_change.ObjectChanges.is_withdrawn
    rivals = [Timestamp.from_seconds(began.seconds + 3600 * hours) for hours in range(7, 0, -1)]

    def write_rival():
        if rivals:
            assert proxy.request(method, PATH, {"X-Timestamp": rivals.pop().internal}).status < 300

    def overtaken(*arguments):
        result = is_withdrawn(*arguments)
        write_rival()
        return result

    write_rival()
    monkeypatch.setattr(object_change.ObjectChanges, "is_withdrawn", overtaken)
    assert (proxy.put(PATH, body=b"new").status, proxy.get(PATH).body) == (201, b"new")


def test_a_put_with_its_own_timestamp_is_not_lost_to_a_promise_whose_write_never_arrives(proxy):
    services = proxy.app._services
    place, began = services.object_place(0, "AUTH_a", "c", "o"), services.clock.now()
    rival = PromiseRound(services, place, [("Host", "localhost")], use_replication=False)
    assert rival.acquire(Timestamp(began.ticks + 1), ReplicaTimes(began, began, True)) is PromiseOutcome.GIVEN
    status = proxy.put(PATH, {"X-Timestamp": began.internal}, body=b"new").status
    assert (status, proxy.get(PATH).body) == (503, b"old")
