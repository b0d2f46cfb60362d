"""The last 24 hours of requests, in the console and by `objstore status --requests`."""

import json
import time

import pytest

from objstore.http.telemetry.request_counts import RequestCounts
from objstore.http.telemetry.request_history import RequestHistory
from objstore.http.wsgi.environ import ExchangeOutcome
from tests.support.cluster import objstore


@pytest.fixture
def history(directory):
    """Two requests of half a second, one of which failed."""
    counts = RequestCounts("proxy")
    for status in (200, 503):
        counts.observe("GET", "s3", ExchangeOutcome(status, 0, 4096, 0.4, 0.1, True))
    RequestHistory(directory.request_history, counts, lambda: time.time() - 120).add(counts.totals())


def test_a_day_has_its_requests(ask, history):
    status, answer = ask("GET", "requests")
    assert status == 200 and len(answer["spans"]) == 288
    found = [span for span in answer["spans"] if span["minutes"]]
    assert [(span["requests"], span["refused"], span["failed"], span["sent_bytes"]) for span in found] == [
        (2, 0, 1, 8192)
    ]
    assert found[0]["median_s"] < found[0]["slow_s"] <= 0.5


def test_a_new_cluster_has_none_yet(ask, directory):
    assert ask("GET", "requests") == (200, {"spans": [], "notes": []})
    assert objstore("status", directory.root, "--requests", "--json") == (0, "[]\n", "")


def test_a_shell_shows_them_by_the_hour(directory, history):
    code, output, _ = objstore("status", directory.root, "--requests")
    heading, line = output.splitlines()
    assert code == 0 and heading.split()[2:5] == ["requests", "4xx", "5xx"]
    assert line.split()[2:5] == ["2", "0", "1"]
    (hour,) = (
        hour for hour in json.loads(objstore("status", directory.root, "--requests", "--json")[1]) if hour["minutes"]
    )
    assert hour["requests"] == 2
