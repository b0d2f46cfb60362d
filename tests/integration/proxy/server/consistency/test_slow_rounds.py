"""The steps whose safety depends on real time are repeated or given up if a slow machine has prolonged them."""

import pytest

from objstore.core.timestamp import Timestamp
from objstore.proxy.server.consistency import conditional_write, container_deletion, promised_read, promises
from objstore.proxy.server.consistency.promises import PromiseOutcome, PromiseRound
from objstore.proxy.server.read import object_quorum
from tests.support.object_lock import versioning
from tests.support.s3_site import S3Site
from tests.support.storage_nodes import StorageNodes

CONTAINER = "/v1/AUTH_a/c"
PATH = f"{CONTAINER}/o"
CREATE_ONLY = {"If-None-Match": "*"}


@pytest.fixture
def proxy(tmp_path):
    with StorageNodes(tmp_path, 3, 3, consistency="strong") as nodes:
        proxy = nodes.proxy()
        assert proxy.put(CONTAINER).status == 201
        yield proxy


@pytest.fixture
def separate_rounds(monkeypatch):
    """Makes the round that reads and promises at once take too long."""
    monkeypatch.setattr(promised_read, "PROMISE_SPREAD_S", -1.0)


@pytest.mark.parametrize("is_versioned", [False, True])
def test_promises_that_took_too_long_are_released_and_requested_again(
    proxy, monkeypatch, separate_rounds, is_versioned
):
    s3 = S3Site(proxy)
    assert not is_versioned or s3("PUT", "c", query={"versioning": ""}, body=versioning("Enabled")).status == 200
    acquire, limits = PromiseRound.acquire, [3600.0, -1.0]

    def timed(*arguments, **options):
        monkeypatch.setattr(promises, "PROMISE_SPREAD_S", limits.pop())
        return acquire(*arguments, **options)

    monkeypatch.setattr(PromiseRound, "acquire", timed)
    assert (s3("PUT", "c", "o", headers={"if-none-match": "*"}, body=b"x").status, limits) == (200, [])


@pytest.mark.parametrize(("missed_count", "status"), [(2, 201), (3, 503)])
def test_a_round_of_promises_that_has_timed_out_is_repeated_twice(
    proxy, monkeypatch, separate_rounds, missed_count, status
):
    acquire, missed = PromiseRound.acquire, [PromiseOutcome.NO_QUORUM] * missed_count
    monkeypatch.setattr(conditional_write, "PROMISE_TIMEOUT_S", 0.0)
    monkeypatch.setattr(PromiseRound, "acquire", lambda *a, **k: missed.pop() if missed else acquire(*a, **k))
    assert proxy.put(PATH, CREATE_ONLY, body=b"x").status == status


def test_a_container_whose_check_took_too_long_is_closed_again(proxy, monkeypatch):
    post_state, closed_s = container_deletion.ContainerDeletions._post_state, container_deletion.CLOSED_S
    closings = []

    def counted(*arguments):
        closings.append(container_deletion.CLOSED in arguments)
        monkeypatch.setattr(container_deletion, "CLOSED_S", closed_s)
        return post_state(*arguments)

    monkeypatch.setattr(container_deletion, "CLOSED_S", -1.0)
    monkeypatch.setattr(container_deletion.ContainerDeletions, "_post_state", counted)
    assert (proxy.delete(CONTAINER).status, closings) == (204, [True, True])


@pytest.mark.parametrize(("age_s", "is_timely"), [(-3600, True), (20, True), (50, False)])
def test_an_abort_counts_only_while_every_reader_allows_for_it(proxy, age_s, is_timely):
    clock = proxy.app._services.clock
    assert object_quorum.is_abort_timely(Timestamp.from_seconds(clock.now().seconds - age_s), clock) == is_timely
