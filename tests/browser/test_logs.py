"""The console's viewer of the logs."""

import time
from contextlib import closing

import pytest

from objstore.cluster.log_search.lines import time_text
from objstore.daemon import recon
from tests.support.cluster import Cluster, until

pytestmark = pytest.mark.long


def write(cluster, name, *lines):
    with open(cluster.directory.log / f"{name}.log", "a") as file:
        file.writelines(f"{line}\n" for line in lines)


def test_lines_are_followed_and_searched_and_stay_text(operator, cluster):
    operator.follows("Logs")
    operator.sees("serving role=proxy-server")
    write(cluster, "stderr", "crash <img src=x> \x1b[2J")
    operator.sees(r"crash <img src=x> \x1b[2J")
    assert operator.runs("return document.querySelectorAll('main img').length") == 0
    operator.chooses_option("Level", "Errors")
    operator.sees_no("serving role=proxy-server")
    operator.types("Search the logs", "<IMG")
    until(lambda: "text=" in operator.runs("return location.hash"), "the address has the conditions")
    operator.reloads()
    operator.sees("crash <img")
    assert "serving role" not in operator.page()
    operator.fits(390, 844)
    assert operator.runs("return document.documentElement.scrollWidth") <= 390
    operator.fits(1280, 800)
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
            write(cluster, f"daemons-{node}", f"the cause on {node}")
        recon.merge(recon.recon_file(cluster.directory.cache("n2"), "object"), {"replication_last": time.time() - 3e5})
        person.opens(cluster.console_url)
        person.logs_in("cluster:admin", cluster.key("cluster:admin"))
        person.follows("Status")
        person.follows("Show the log")
        person.sees("the cause on n2")
        assert "the cause on n1" not in person.page() and "serving role" not in person.page()


def test_a_user_who_is_no_administrator_sees_no_line(owner):
    owner.sees("Buckets")
    owner.goes_to("#/cluster/logs")
    owner.sees("only a cluster administrator")
    assert "serving role" not in owner.page()
