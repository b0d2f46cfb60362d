"""The proxy's readiness check against storage servers that do not know PROBE, and under many requests."""

import logging
from contextlib import ExitStack
from dataclasses import replace
from types import SimpleNamespace

import pytest

from objstore.backend.consistency.sync_state import SyncState, SyncStateStore
from objstore.backend.peers.exchange import BackendCaller
from objstore.core.policy import Policies
from objstore.http.client.pool import ConnectionPool
from objstore.http.wsgi.readiness import ReadinessQuestion
from objstore.proxy.server.readiness import service, survey
from objstore.ring.model import Ring
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.fs import Fs
from tests.support.http import running_server
from tests.support.identities import OPEN
from tests.support.rings import make_ring
from tests.support.storage_nodes import StorageNodes, eventually


@pytest.fixture
def check(monkeypatch):
    """Returns a function that builds the service over three servers, which respond to PROBE with these statuses."""
    monkeypatch.setattr(service, "CACHE_S", 3600)
    monkeypatch.setattr(service, "_EVALUATE_AT_S", (60,))
    monkeypatch.setattr(survey, "DEADLINE_S", 60)
    with ExitStack() as stack:

        def build(statuses, requests):
            def app(environ, start_response):
                requests.append(environ["REQUEST_METHOD"])
                drive = int(environ["PATH_INFO"].split("/")[1].removeprefix("sd"))
                start_response(f"{statuses[drive]} -", [("Content-Length", "0")])
                return []

            port, plain, pool = stack.enter_context(running_server(app)).port, make_ring(3), ConnectionPool(OPEN)
            stack.callback(pool.close)
            ring = Ring(plain.header, plain.rows, [replace(device, port=port) for device in plain.devices])
            place = SimpleNamespace(ring=ring, settings=SimpleNamespace(is_strong=True))
            services = SimpleNamespace(
                caller=BackendCaller(pool, 60, 60),
                logger=logging.getLogger("test"),
                cluster=SimpleNamespace(policies=Policies.single()),
                **dict.fromkeys(("account_place", "container_place", "object_place"), lambda *_: place),
            )
            return service.ClusterReadiness(services)

        yield build


@pytest.mark.parametrize(("statuses", "is_ready"), [((204, 204, 507), True), ((204, 507, 500), False)])
def test_writes_need_a_quorum_of_writable_drives(check, statuses, is_ready):
    assert check(statuses, []).is_ready(ReadinessQuestion.WRITE) is is_ready


def test_many_requests_share_one_survey(check):
    requests = []
    readiness = check((204, 204, 204), requests)
    questions = [ReadinessQuestion.WRITE, ReadinessQuestion.READ] * 100
    for _ in range(2):
        assert all(task.join() for task in [green.spawn(readiness.is_ready, each) for each in questions])
    assert requests.count("PROBE") == 9


@pytest.mark.long
@pytest.mark.parametrize("count", [1000, 4000])
def test_surveys_take_the_drives_of_a_large_ring_in_turn(count):
    ring, failed, previous, probed = make_ring(count, part_power=4), {5, 700}, None, []
    for _ in range(count // (survey.DRIVES_MAX - len(failed)) + 2):
        found = survey.RingSurvey(ring, True)
        found.follow(previous)
        probed.append(set(range(count)) - found.skipped)
        found.writable |= probed[-1] - failed
        previous = found
    assert {len(each) for each in probed} == {survey.DRIVES_MAX}
    assert len(set().union(*probed)) == count
    assert failed <= probed[-1]
    assert set(range(count)) - found.writable == failed


@pytest.mark.parametrize(("status", "is_ready"), [(204, True), (507, False)])
def test_a_survey_of_some_drives_decides_at_once(check, monkeypatch, status, is_ready):
    monkeypatch.setattr(survey, "DRIVES_MAX", 2)
    requests = []
    assert check([status] * 3, requests).is_ready(ReadinessQuestion.WRITE) is is_ready
    assert requests.count("PROBE") == 6


@pytest.mark.parametrize(("is_replaced", "tolerated"), [(True, 0), (False, 1)], ids=["replaced", "restored"])
def test_maintenance_waits_for_a_drive_that_is_being_filled(tmp_path, monkeypatch, is_replaced, tolerated):
    def verdicts():
        readiness = service.ClusterReadiness(nodes.proxy().app._services)
        eventually(readiness.tolerated_failures, "the survey has ended")
        questions = ReadinessQuestion.WRITE, ReadinessQuestion.WRITE_WITHOUT_THIS_NODE
        return *map(readiness.is_ready, questions), readiness.tolerated_failures()["gold"]["writes"]

    monkeypatch.setattr(service, "_local_ids", lambda found: {1})
    monkeypatch.setattr(service, "_EVALUATE_AT_S", (60,))
    monkeypatch.setattr(survey, "DEADLINE_S", 60)
    monkeypatch.setattr(
        "objstore.proxy.server.readiness.tolerance.slots_per_disk", lambda *_: 1
    )  # The drives share a disk.
    with StorageNodes(tmp_path, nodes=3) as nodes:
        assert verdicts() == (True, True, 1)
        (tmp_path / "cache0").mkdir()
        states = SyncStateStore(nodes.device_root(0), tmp_path / "cache0", "objects", SystemClock())
        states.write(Fs(), "sd0", SyncState(frozenset("0"), 16, held=frozenset("1"), is_successor=is_replaced))
        assert verdicts() == (True, False, tolerated)
