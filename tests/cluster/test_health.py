"""status, doctor and recon on real processes."""

import json

import pytest

from objstore.cli.recon.command import main as recon
from tests.cluster.test_metrics import samples
from tests.support.cluster import Cluster, objstore, until

pytestmark = pytest.mark.cluster


@pytest.fixture
def cluster(tmp_path):
    with Cluster(tmp_path / "c", nodes=3) as it:
        yield it


def status(cluster):
    code, output, _ = objstore("status", cluster.directory.root, "--json")
    return code, json.loads(output)


def copies(found):
    return [reason["text"] for reason in found["reasons"] if reason["what"] == "copies"]


def test_a_store_on_one_disk_says_what_it_does_not_survive(cluster):
    found = until(
        lambda: (report := status(cluster)[1])["shared_disks"] and not copies(report) and report, "the probes"
    )
    assert [row["drive_failures"] for row in found["policies"]] == [{"data": 0, "reads": 0, "writes": 0}]
    assert {each["what"] for each in found["reasons"]} <= {"near-full", "unknown"}  # These depend on the machine.
    line = "the drives n1/d1, n2/d1, n3/d1 share one file system or disk; their data does not survive its failure\n"
    until(lambda: line in objstore("status", cluster.directory.root)[1], "status names the drives")
    until(lambda: tolerated(cluster) == {0}, "the metric agrees")


def tolerated(cluster):
    name = "objstore_policy_tolerated_failures"
    return {value for (metric, _), value in samples(cluster).items() if metric == name}


def test_the_verdict_follows_the_nodes_that_answer(cluster):
    until(lambda: copies(status(cluster)[1]) == [], "every copy responds in time")

    def undisturbed_text():
        """On a busy machine, a drive may miss the deadline of status."""
        text = objstore("status", cluster.directory.root)[1]
        return "respon" not in text and text

    lines = until(undisturbed_text, "all drives respond in time").splitlines()
    assert len(lines) <= 15 and lines[0].startswith("Health: ") and "Nodes:    3 of 3 running" in lines
    cluster.kill_node("n2")
    cause = ["  Cause: node n2 is stopped", f"    Fix: objstore node start --cluster {cluster.directory.root} n2"]
    until(lambda: objstore("status", cluster.directory.root)[1].splitlines()[1:3] == cause, "n2 is the first cause")

    def lacks_one_replica():
        code, found = status(cluster)
        is_counted = "all of the objects have 2 of 3 replicas available" in copies(found)
        return (code, found["verdict"]) == (3, "DEGRADED") and is_counted

    until(lacks_one_replica, "only the replicas of n2 are unavailable")
    cluster.kill_node("n3")
    code, found = status(cluster)
    assert (code, found["health"], found["verdict"]) == (1, "OUTAGE", "DATA AT RISK")
    assert found["requests"]["state"] == "failing"
    cluster.start_node("n2")
    cluster.start_node("n3")
    until(lambda: copies(status(cluster)[1]) == [], "every copy answers again")


@pytest.mark.long
def test_servers_that_run_but_do_not_respond_are_an_outage(tmp_path):
    with Cluster(tmp_path / "c", nodes=3) as cluster:
        cluster.separate_servers()
        cluster.reload()
        with cluster.frozen("n2", "n3"):
            code, found = status(cluster)
        causes = {(found["reasons"][index]["what"], found["reasons"][index]["node"]) for index in found["causes"]}
        assert (code, found["health"]) == (1, "OUTAGE") and causes >= {("unreachable", "n2"), ("unreachable", "n3")}
        until(lambda: status(cluster)[1]["requests"]["state"] == "served", "the outage is over")


@pytest.mark.long
def test_doctor_and_recon_agree_that_all_servers_answer(cluster, capsys):
    _, output, _ = objstore("doctor", cluster.directory.root, "--json")
    wrong = {finding["what"] for finding in json.loads(output)["findings"]}
    assert not wrong & {"ports", "rings", "secrets", "configuration", "xattrs"}
    etc = str(cluster.directory.etc)
    assert recon(["--md5", "--validate-servers", "--timeout", "30", "--swiftdir", etc]) == 0
    assert capsys.readouterr().out.count("3/3 hosts matched") == 3
