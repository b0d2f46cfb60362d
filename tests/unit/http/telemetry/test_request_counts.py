"""http/telemetry/request_counts.py: requests of all workers of a server, as a scrape sees them."""

import re

import pytest

from objstore.http.telemetry import request_counts
from objstore.http.telemetry.request_counts import GAUGE_INTERVAL_S, METHODS, WIDTH, RequestCounts
from objstore.http.wsgi.environ import ExchangeOutcome
from objstore.runtime.shared_memory.rows import SharedRows
from tests.promises import kept
from tests.support.clock import SimClock


def outcome(status=200, received=0, sent=0, elapsed_s=0.3, first_byte_s=0.002, is_complete=True):
    return ExchangeOutcome(status, received, sent, elapsed_s, first_byte_s, is_complete)


def shown(counts):
    """Sample name → labels but `server` → value."""
    found = {}
    for family in counts.families():
        for sample in family.samples:
            assert sample.labels["server"] == counts.server
            labels = tuple(value for name, value in sample.labels.items() if name != "server")
            found.setdefault(sample.name, {})[labels] = sample.value
    return found


@pytest.mark.parametrize(
    ("method", "api", "how", "labels"),
    [
        ("GET", "s3", {}, ("s3", "GET", "200")),
        ("PUT", "swift", {"status": 201}, ("swift", "PUT", "201")),
        ("GET", "swift", {"is_complete": False}, ("swift", "GET", "499")),
        ("BREW", "other", {"status": 405}, ("other", "other", "405")),
        ("get", "other", {"status": 799}, ("other", "other", "other")),
        ("SSYNC", "cluster", {}, ("cluster", "SSYNC", "200")),
    ],
)
def test_a_request_is_counted_once_and_its_labels_are_of_a_fixed_set(method, api, how, labels):
    counts = RequestCounts("proxy")
    counts.observe(method, api, outcome(**how))
    assert shown(counts)["objstore_http_requests_total"] == {labels: 1.0}


def test_every_method_of_a_storage_server_has_a_label():
    served = {line.split()[3] for line in kept.FILE.read_text().splitlines() if re.match(r"route \w+ server ", line)}
    assert "TIMES" in served and served <= set(METHODS)


def test_what_clients_make_up_has_one_label():
    counts = RequestCounts("proxy")
    for number in range(100):
        counts.observe(f"BREW{number}", "other", outcome())
    assert shown(counts)["objstore_http_requests_total"] == {("other", "other", "200"): 100.0}


def test_however_many_requests_are_noted_others_run_while_they_are_counted():
    counts, pauses = RequestCounts("proxy"), []
    for _ in range(1001):
        counts.observe("GET", "s3", outcome())
    counts.count(lambda: pauses.append(1))
    assert len(pauses) > 4
    assert shown(counts)["objstore_http_requests_total"] == {("s3", "GET", "200"): 1001.0}


def test_times_and_bytes():
    counts = RequestCounts("object")
    counts.observe("PUT", "s3", outcome(received=7, sent=1, elapsed_s=0.3, first_byte_s=0.002))
    counts.observe("PUT", "s3", outcome(received=5, sent=1, elapsed_s=100.0, first_byte_s=0.001))
    found = shown(counts)
    durations = found["objstore_http_request_duration_seconds_bucket"]
    assert [durations["s3", "PUT", bound] for bound in ("0.25", "0.5", "60.0", "+Inf")] == [0, 1, 1, 2]
    assert found["objstore_http_request_duration_seconds_sum"] == {("s3", "PUT"): 100.3}
    first_bytes = found["objstore_http_first_byte_seconds_bucket"]
    assert [first_bytes["s3", "PUT", bound] for bound in ("0.001", "0.0025")] == [1, 2]
    assert found["objstore_http_received_bytes_total"] == {("s3",): 12.0}
    assert found["objstore_http_sent_bytes_total"] == {("s3",): 2.0}


def test_what_a_worker_is_busy_with_is_forgotten_when_it_is_gone():
    clock, rows = SimClock(1000.0), SharedRows(WIDTH)
    counts = RequestCounts("proxy", rows, clock.monotonic)
    assert shown(counts)["objstore_workers"] == {(): 0.0}
    counts.gauge((5, 4, 3, 2, 1))
    found = shown(counts)
    assert (found["objstore_workers"], found["objstore_http_connections"]) == ({(): 1.0}, {(): 5.0})
    assert (found["objstore_http_idle_connections"], found["objstore_disk_jobs"]) == ({(): 4.0}, {(): 1.0})
    clock.advance(10 * GAUGE_INTERVAL_S)
    assert shown(counts)["objstore_http_connections"] == {(): 0.0}


def test_workers_of_one_server_count_together_and_others_apart(monkeypatch):
    monkeypatch.setattr(request_counts, "_of_this_process", None)
    assert request_counts.of_this_process() is None
    for node in ("n1", "n2", "n1"):
        request_counts.share("object-server", node)
    first = request_counts.begin("object-server", "n1")
    first.observe("GET", "cluster", outcome())
    first.count()
    again = request_counts.begin("object-server", "n1")
    assert again is request_counts.of_this_process() and again.server == "object"
    assert shown(again)["objstore_http_requests_total"] == {("cluster", "GET", "200"): 1.0}
    assert "objstore_http_requests_total" not in shown(request_counts.begin("object-server", "n2"))
