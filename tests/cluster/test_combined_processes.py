"""The processes of a new cluster with several nodes: one for each node's servers, and one for all daemons."""

import os

import pytest

from objstore.admin.reports.cluster_report import cluster_report
from objstore.backend.daemon import recon
from objstore.runtime.process import control
from tests.support.cluster import Cluster, is_alive, objstore, until

pytestmark = pytest.mark.cluster


@pytest.fixture
def cluster(tmp_path):
    made = Cluster(tmp_path / "c", nodes=2, replicas=2, part_power=2, consistency="available", combines_daemons=True)
    made.configure("object-updater", "interval", 1, kind="object")
    with made:
        yield made


def daemon_states(cluster):
    return {row["node"]: row["state"] for row in cluster.status()["processes"] if row["role"] == "daemons"}


def started_by(cluster, node):
    """Returns the processes that have started the node's daemons, according to the node's log."""
    lines = cluster.directory.log_file("daemons", node).read_text().splitlines()
    return [int(line.split()[3]) for line in lines if f" running node={node} " in line]


def updater_pid(cluster, node):
    path = cluster.directory.cache(node) / "daemons.recon"
    return recon.read(path).get("object-updater", {}).get("pid")


@pytest.mark.long
def test_a_node_is_stopped_and_started_with_its_daemons(cluster):
    (first,) = cluster.pids(role="daemons")
    (servers,) = cluster.pids("n1", "object-server")
    assert cluster.pids(role="steps") == [first] and cluster.pids("n1") == [servers, first]
    assert os.getpriority(os.PRIO_PROCESS, first) >= max(5, os.getpriority(os.PRIO_PROCESS, servers))

    cluster.kill_node("n2")
    assert cluster_report(cluster.directory)["totals"]["nodes_running"] == 1
    assert not is_alive(first)
    until(lambda: daemon_states(cluster) == {"-": "ready", "n1": "ready", "n2": "held"}, "n1's daemons run again")
    (second,) = cluster.pids(role="daemons")
    assert (cluster.pids("n1"), cluster.pids("n2")) == ([servers, second], [])
    assert (started_by(cluster, "n1"), started_by(cluster, "n2")) == ([first, second], [first])
    assert cluster.request("PUT", "/c")[0] == 201

    cluster.start_node("n2")
    until(lambda: second not in cluster.pids(), "the previous process has ended")
    (third,) = cluster.pids(role="daemons")
    until(lambda: updater_pid(cluster, "n1") == updater_pid(cluster, "n2") == third, "both updaters make passes")
    assert set(daemon_states(cluster).values()) == {"ready"}
    assert "died" not in cluster.output() and "Traceback" not in cluster.logs()
    assert "pass ended" not in "".join(path.read_text() for path in cluster.directory.log.glob("daemons.log"))


@pytest.mark.long
def test_reloads_keep_a_stopped_node_out_and_can_separate_the_processes(cluster):
    assert objstore("node", "stop", cluster.directory.root, "n2")[0] == 0
    cluster.wait_ready()
    cluster.reload()
    assert daemon_states(cluster) == {"-": "ready", "n1": "ready", "n2": "held"}
    assert len(started_by(cluster, "n2")) == 1
    cluster.start_node("n2")
    until(lambda: len(cluster.pids(role="daemons")) == 1, "the previous process has ended")

    def reload_n1():
        old = cluster.pids("n1")
        assert control.send_command(cluster.directory.run, {"do": "reload", "node": "n1"})["ok"]
        until(lambda: not set(old) & set(cluster.pids()), "n1 is reloaded")

    other = cluster.pids("n2", "object-server")
    reload_n1()
    assert cluster.pids("n2", "object-server") == other and len(cluster.pids(role="daemons")) == 1

    cluster.separate_servers()
    cluster.configure("DEFAULT", "combine_daemons", "no")
    reload_n1()
    until(lambda: [len(cluster.pids(node)) for node in cluster.nodes] == [4, 4], "every program has its own process")


def test_with_prefer_repair_the_daemons_have_the_priority_of_the_servers(cluster):
    def niceness(role):
        return {os.getpriority(os.PRIO_PROCESS, pid) for pid in cluster.pids(role=role)}

    def have_one_priority():
        try:
            return niceness("daemons") | niceness("rsync") == niceness("object-server")
        except ProcessLookupError:  # A process that the reload has replaced has just ended.
            return False

    code, _, error = cluster.objstore("config", "set", cluster.directory.root, "prefer", "repair")
    assert code == 0, error
    until(have_one_priority, "the daemons do not yield")
