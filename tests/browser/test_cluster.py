"""The console's cluster page, which only cluster administrators may see."""

import re
import time

import pytest

from objstore.http.telemetry.request_counts import RequestCounts
from objstore.http.telemetry.request_history import RequestHistory
from objstore.http.wsgi.environ import ExchangeOutcome
from tests.support.cluster import until


@pytest.mark.long
def test_an_administrator_sees_a_node_go_and_what_helps(operator, cluster):
    operator.sees("d1")
    with cluster.killed("n1"):
        operator.sees(f"objstore node start --cluster {cluster.directory.root} n1")
        operator.sees("OUTAGE")
        operator.sees("Node n1 is stopped. Requests are failing")
    until(lambda: "stopped" not in operator.page(), "the node is back on the page")
    assert operator.complaints() == []


@pytest.mark.long
def test_others_do_not_see_that_there_is_such_a_page(owner):
    owner.goes_to("#/cluster")
    owner.sees("only a cluster administrator (reseller admin) may access the cluster")
    assert owner.runs("return [...document.querySelectorAll('a')].map((each) => each.textContent)") == [
        "Skip to the content",
        "objstore",
        "Buckets",
        "Users",
    ]


@pytest.mark.long
def test_rings_are_drawn_and_told(operator):
    operator.follows("Rings")
    operator.sees("as far apart as the nodes and zones allow")
    assert "move" not in operator.page() and "Moving" not in operator.page()
    assert (
        operator.runs("return [...document.querySelectorAll('main circle')].map((each) => each.textContent)")
        == ["n1/d1: 100 %"] * 3
    )
    assert operator.page().count("n1/d1") == 3
    assert operator.complaints() == []


@pytest.mark.long
def test_requests_of_the_day_are_drawn_and_told_by_the_hour(operator, cluster):
    counts = RequestCounts("proxy")
    for _ in range(1234):
        counts.observe("GET", "swift", ExchangeOutcome(200, 0, 0, 0.3, 0.1, True))
    # As if a proxy had written it before this one.
    RequestHistory(cluster.directory.request_history, counts, lambda: time.time() - 60).add(counts.totals())
    operator.follows("Requests")
    operator.sees("Latency")
    operator.runs("document.querySelector('details').open = true")
    # Those of this test are among them.
    shown = r"\b1,[2-9][0-9]{2}\b"
    until(lambda: re.search(shown, operator.page()), "the requests of the hour are told")
    assert operator.complaints() == []


@pytest.mark.long
def test_the_overview_shows_health_totals_drives_and_traffic(operator, cluster):
    cluster.request("PUT", "/counted")
    operator.follows("Overview")
    for text in ("1 of 1 node and 1 of 1 drive online", " used of ", "requests/s"):
        operator.sees(text)
    until(lambda: re.search(r" in [1-9][0-9]* bucket", operator.page()), "the buckets are counted", patience_s=120)
    until(lambda: re.search(r"Not verified yet: n1/d1|All data was verified", operator.page()), "verification is shown")
    operator.presses("Drive n1/d1")
    operator.sees("Mount point")
    operator.presses("Close")
    operator.follows("Rings")
    operator.sees("\t100 %\t100 %")
    operator.follows("Requests")
    operator.presses("24 hours")
    pressed = "return document.querySelector('[aria-pressed=true]')?.textContent"
    until(lambda: operator.runs(pressed) == "24 hours", "the range is chosen")
    operator.sees("Latency")
    # The lines span the whole width, although the cluster is only minutes old.
    share = "const svg = document.querySelector('.plot svg'); return svg.getBBox().width / svg.viewBox.baseVal.width"
    assert operator.runs(share) == 1
    assert operator.complaints() == []
