"""A PUT that the replicas refuse gets 202 only if reads return a later write."""

import pytest

from objstore.core.timestamp import Timestamp
from objstore.proxy.consistency.promises import PromiseOutcome, PromiseRound
from objstore.proxy.handlers import object_change, object_write
from objstore.proxy.policy_types import overwrite_check
from objstore.wire.consistency.times import ReplicaTimes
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


@pytest.mark.parametrize(("method", "expected"), [("POST", (503, b"old")), ("PUT", (202, b""))])
def test_the_last_attempt_of_a_small_put_is_overwritten_only_by_a_body(proxy, monkeypatch, method, expected):
    began = proxy.app._services.clock.now()
    proxy.request(method, PATH)
    monkeypatch.setattr(object_change, "ATTEMPTS", 1)
    monkeypatch.setattr(object_write, "timestamp_of", lambda *_: began)
    assert (proxy.put(PATH, body=b"new").status, proxy.get(PATH).body) == expected


def test_a_put_with_its_own_timestamp_is_not_lost_to_a_promise_whose_write_never_arrives(proxy):
    services = proxy.app._services
    place, began = services.object_place(0, "AUTH_a", "c", "o"), services.clock.now()
    rival = PromiseRound(services, place, [("Host", "localhost")], use_replication=False)
    assert rival.acquire(Timestamp(began.ticks + 1), ReplicaTimes(began, began, True)) is PromiseOutcome.GIVEN
    status = proxy.put(PATH, {"X-Timestamp": began.internal}, body=b"new").status
    assert (status, proxy.get(PATH).body) == (503, b"old")
