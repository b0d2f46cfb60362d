"""The proxy's readiness check against storage servers that do not know PROBE, and under many requests."""

import logging
from contextlib import ExitStack
from dataclasses import replace
from types import SimpleNamespace

import pytest

from objstore.core.policy import Policies
from objstore.http.client.api import ConnectionPool
from objstore.http.wsgi.readiness import ReadinessQuestion
from objstore.peers.exchange import BackendCaller
from objstore.proxy.readiness import service, survey
from objstore.ring.model import Ring
from objstore.runtime import green
from tests.support.http import running_server
from tests.support.identities import OPEN
from tests.support.rings import make_ring


@pytest.fixture
def check(monkeypatch):
    """Returns a function that builds the service over three servers without PROBE, which give these HEAD statuses."""
    monkeypatch.setattr(service, "CACHE_S", 3600)
    monkeypatch.setattr(service, "_EVALUATE_AT_S", (60,))
    monkeypatch.setattr(survey, "DEADLINE_S", 60)
    with ExitStack() as stack:

        def build(statuses, requests):
            def app(environ, start_response):
                requests.append(environ["REQUEST_METHOD"])
                drive = int(environ["PATH_INFO"].split("/")[1].removeprefix("sd"))
                start_response(f"{statuses[drive] if requests[-1] == 'HEAD' else 405} -", [("Content-Length", "0")])
                return []

            port, plain, pool = stack.enter_context(running_server(app)).port, make_ring(3), ConnectionPool(OPEN)
            stack.callback(pool.close)
            ring = Ring(plain.header, plain.rows, [replace(device, port=port) for device in plain.devices])
            place = SimpleNamespace(ring=ring, path="/0/absent", settings=SimpleNamespace(is_strong=True))
            services = SimpleNamespace(
                caller=BackendCaller(pool, 60, 60),
                logger=logging.getLogger("test"),
                cluster=SimpleNamespace(policies=Policies.single()),
                **dict.fromkeys(("account_place", "container_place", "object_place"), lambda *_: place),
            )
            return service.ClusterReadiness(services)

        yield build


@pytest.mark.parametrize(("statuses", "is_ready"), [((404, 404, 507), True), ((404, 507, 500), False)])
def test_servers_without_probe_are_checked_with_head(check, statuses, is_ready):
    assert check(statuses, []).is_ready(ReadinessQuestion.WRITE) is is_ready


def test_many_requests_share_one_survey(check):
    requests = []
    readiness = check((404, 404, 404), requests)
    questions = [ReadinessQuestion.WRITE, ReadinessQuestion.READ] * 100
    for _ in range(2):
        assert all(task.join() for task in [green.spawn(readiness.is_ready, each) for each in questions])
    assert requests.count("PROBE") == 9


@pytest.mark.long
@pytest.mark.parametrize("count", [1000, 4000])
def test_surveys_take_the_drives_of_a_large_ring_in_turn(count):
    ring, failed, previous, probed = make_ring(count, part_power=4), {5, 700}, None, []
    for _ in range(count // (survey.DRIVES_MAX - len(failed)) + 2):
        found = survey.RingSurvey(ring, True, None)
        found.follow(previous)
        probed.append(set(range(count)) - found.skipped)
        found.writable |= probed[-1] - failed
        previous = found
    assert {len(each) for each in probed} == {survey.DRIVES_MAX}
    assert len(set().union(*probed)) == count
    assert failed <= probed[-1]
    assert set(range(count)) - found.writable == failed


@pytest.mark.parametrize(("status", "is_ready"), [(404, True), (507, False)])
def test_a_survey_of_some_drives_decides_at_once(check, monkeypatch, status, is_ready):
    monkeypatch.setattr(survey, "DRIVES_MAX", 2)
    requests = []
    assert check([status] * 3, requests).is_ready(ReadinessQuestion.WRITE) is is_ready
    assert requests.count("PROBE") == 6
