"""Merging the request histories of several nodes into one day."""

import time

import pytest

from objstore.admin.reports.request_history import cluster_day, day_report
from objstore.http.telemetry.request_counts import RequestCounts
from objstore.http.telemetry.request_history import RequestHistory
from objstore.http.wsgi.environ import ExchangeOutcome
from tests.support.agents import Agents


@pytest.fixture
def agents(tmp_path):
    with Agents(tmp_path) as agents:
        yield agents


def serve(directory, count, elapsed_s, now_s):
    counts = RequestCounts("proxy")
    for _ in range(count):
        counts.observe("GET", "s3", ExchangeOutcome(200, 0, 4096, elapsed_s, 0.001, True))
    RequestHistory(directory.request_history, counts, lambda: now_s).add(counts.totals())


@pytest.mark.sampled
@pytest.mark.parametrize("step", [5, 60])
def test_requests_of_all_machines_are_added_up(agents, step):
    first, second, now_s = agents.first(), agents.join("z2"), time.time()
    serve(first.directory, 30, 0.002, now_s)
    serve(second.directory, 10, 0.4, now_s)
    spans, problems = agents.blocking(cluster_day, first.directory, now_s, step)
    (span,) = (span for span in spans if span["minutes"])
    assert len(spans) == 1440 // step and problems == {}
    assert (span["minutes"], span["requests"], span["sent_bytes"]) == (1, 40, 40 * 4096)
    assert span["median_s"] < 0.0025 < 0.25 < span["slow_s"]


@pytest.mark.long
def test_a_machine_that_does_not_answer_is_named_and_the_others_count(agents):
    first, second, now_s = agents.first(), agents.join("z2"), time.time()
    serve(first.directory, 3, 0.1, now_s)
    second.stop()
    spans, problems = agents.blocking(cluster_day, first.directory, now_s, 60)
    assert sum(span["requests"] for span in spans) == 3
    assert list(problems) == ["n2"]


def test_a_machine_without_requests_says_so(agents):
    assert day_report(agents.first().directory) == {"spans": [], "minutes": []}
