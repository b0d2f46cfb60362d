"""The console's viewer of the logs."""

import re
import time
from contextlib import closing

import pytest

from objstore.backend.daemon import recon
from objstore.cluster.log_search.lines import time_text
from tests.support.cluster import Cluster, until

pytestmark = pytest.mark.long


def write(cluster, name, *lines):
    with open(cluster.directory.log / f"{name}.log", "a") as file:
        file.writelines(f"{line}\n" for line in lines)


def test_lines_are_followed_and_searched_and_stay_text(operator, cluster):
    # The line of the real start can be older than the lines that the page shows.
    started = "serving role=proxy-server node=- address=127.0.0.1:1 worker=0"
    write(cluster, "proxy-server", f"{time_text(time.time())} info objstore.serve 7 {started}")
    operator.follows("Logs")
    operator.sees("Proxy server started on")
    write(cluster, "stderr", "crash <img src=x> \x1b[2J")
    operator.sees(r"crash <img src=x> \x1b[2J")
    assert operator.runs("return document.querySelectorAll('main img').length") == 0
    operator.chooses_option("Level", "Errors")
    operator.sees_no("Proxy server started on")
    operator.types("Search the logs", "<IMG")
    until(lambda: "text=" in operator.runs("return location.hash"), "the address has the conditions")
    operator.reloads()
    operator.sees("crash <img")
    assert "started on" not in operator.page()
    operator.fits(390, 844)
    assert operator.runs("return document.documentElement.scrollWidth") <= 390
    operator.fits(1280, 800)
    assert operator.complaints() == []


def test_the_page_opens_on_sentences_and_shows_the_raw_lines_on_request(operator, cluster):
    cluster.request("PUT", "/logged")
    cluster.request("PUT", "/logged/größe <b>\u202e.txt", b"12345")
    cluster.request("GET", "/logged/none", query="?version-id=null")
    assert cluster.objstore("config", "set", cluster.directory.root, "usage_names_max=998")[0] == 0
    began = f"{time_text(time.time())} info objstore.daemon 7 pass ended daemon=container-sync jobs=1 elapsed_s=2.5"
    write(cluster, "passes", f"{began} complete=yes failures=3")
    operator.follows("Logs")
    for text in (
        "PUT admin/logged/größe <b>%E2%80%AE.txt: 201 OK",
        "5 bytes received",
        "GET admin/logged/none (version-id): 404 not found",
        "made a change: config set",
        "Bucket sync finished a pass in 2.5 s.",
        "failures: 3",
    ):
        operator.sees(text)
    assert re.findall(".*(?:AUTH_admin|container|partition|Bucket copier).*", operator.page()) == []
    assert re.search(r"\b\d\d? [A-Z][a-z]{2,3} 20\d\d, \d\d:\d\d:\d\d\b", operator.page())
    operator.types("Search the logs", "admin/logged/none (version-id): 404 not found")
    operator.sees_no("201 OK")
    operator.sees("404 not found")
    operator.types("Search the logs", "")
    operator.ticks("Raw")
    operator.sees("PUT /v1/AUTH_admin/logged/gr%C3%B6%C3%9Fe")
    operator.sees("pass ended daemon=container-copier")
    assert operator.complaints() == []


def test_earlier_lines_are_shown_on_request(operator, cluster):
    write(cluster, "old", *(f"{time_text(1e9 + second)} info objstore.test 7 line {second}." for second in range(400)))
    operator.goes_to("#/cluster/logs?process=old")
    operator.sees("line 100.")
    assert "line 99." not in operator.page()
    operator.presses("Show earlier lines")
    operator.sees("line 0.")
    operator.sees_no("Show earlier lines")


def test_the_status_page_links_to_the_lines_that_explain_a_problem(person, tmp_path):
    cluster = Cluster(tmp_path / "c", nodes=2, replicas=2, has_console=True)
    with closing(cluster.start("--no-daemons")):
        for node in cluster.nodes:
            write(cluster, f"daemons-{node}", f"{time_text(time.time())} warning objstore.test 7 the cause on {node}")
        now_s, pid = time.time(), cluster.processes()[0].pid
        failing = {"pid": pid, "started": now_s, "elapsed": 1.0, "lasting": {"first_s": now_s - 3600, "last_s": now_s}}
        recon.merge(recon.recon_file(cluster.directory.cache("n2"), recon.DAEMONS), {"object-updater": failing})
        person.opens(cluster.console_url)
        person.logs_in("cluster:admin", cluster.key("cluster:admin"))
        person.follows("Status")
        person.follows("Show the log")
        person.sees("the cause on n2")
        assert "the cause on n1" not in person.page() and "started on" not in person.page()


def test_a_user_who_is_no_administrator_sees_no_line(owner):
    owner.sees("Buckets")
    owner.goes_to("#/cluster/logs")
    owner.sees("only a cluster administrator")
    assert "started on" not in owner.page()
