"""Erasure-coded policies on running clusters: what they tolerate, their addition, and changes of their drives."""

import json
import os
import shutil
from contextlib import ExitStack

import pytest

from objstore.ring.formats.ring_file import load
from tests.cluster.test_metrics import samples, sum_of
from tests.cluster.test_readiness import READABLE, WRITABLE, statuses
from tests.support.busy_clients import Client, working
from tests.support.cluster import STORAGE_KINDS, Cluster, objstore, until
from tests.support.disks import own_disks
from tests.support.health import is_in_sync
from tests.support.machines import Machines
from tests.support.mounts import Mount

pytestmark = pytest.mark.cluster

COLD = {"X-Storage-Policy": "cold"}


def wait_until_healthy(machines):
    for machine in machines.all:
        until(lambda: is_in_sync(machine), "the cluster is healthy", 240, 1)  # noqa: B023


def command(cluster, name, action, *words):
    code, output, error = objstore(name, action, cluster.directory.root, *words)
    assert (code, error) == (0, ""), output + cluster.logs()[-3000:]
    return output


def tolerance(cluster):
    """Returns the further drives that status reports for the data, the reads and the writes of the policy cold."""

    def exact_rows():
        status = json.loads(objstore("status", cluster.directory.root, "--json")[1])
        return [each for each in status["policies"] if each["name"] == "cold" and not each["is_upper_bound"]]

    return tuple(until(exact_rows, "status has checked every replica", 300, 1)[0]["drive_failures"].values())


def scraped(cluster):
    found, name = samples(cluster), "objstore_policy_tolerated_failures"
    return tuple(sum_of(found, name, policy="cold", of=purpose) for purpose in ("data", "reads", "writes"))


def hurry(cluster):
    for kind in STORAGE_KINDS:
        cluster.configure(f"{kind}-replicator", "interval", 3, kind=kind)
    cluster.configure("object-reconstructor", "interval", 3, kind="object")


def is_settled(cluster):
    manifest = json.loads((cluster.directory.etc / "rings.json").read_text())
    return not manifest.get("has_more") and not manifest.get("is_moving")


@pytest.mark.long_except("2+2")
@pytest.mark.parametrize("scheme", ["2+2", "4+2"])
def test_the_stated_failures_are_tolerated_and_reported(tmp_path, scheme):
    cluster, body = (
        Cluster(tmp_path, nodes=sum(map(int, scheme.split("+"))), policies=(f"cold:{scheme}",)),
        os.urandom(99),
    )
    cluster.wait_for_slow_nodes()
    with own_disks(cluster):
        cluster.start("--no-daemons")
        assert [cluster.request("PUT", path, data)[0] for path, data in (("/c", None), ("/c/old", body))] == [201, 201]
        for failed, expected in enumerate([(2, 2, 1), (1, 1, 0), (0, 0, -1)]):
            if failed:
                cluster.kill_node(f"n{failed}")
            until(lambda: tolerance(cluster) == scraped(cluster) == expected, f"{expected} is reported")  # noqa: B023
            probes = [{200}, {200 if failed < 2 else 503}]
            until(lambda: [statuses(cluster, READABLE), statuses(cluster, WRITABLE)] == probes, "probes")  # noqa: B023
            # The listing queries the databases, whatever the proxy has cached.
            assert b"old" in cluster.request("GET", "/c")[2]
            assert cluster.request("GET", "/c/old")[::2] == (200, body)
            assert cluster.request("PUT", f"/c/new-{failed}", body)[0] == (201 if failed < 2 else 503)


@pytest.mark.long
def test_a_policy_is_added_to_one_directory_while_clients_work(tmp_path):
    cluster = Cluster(tmp_path)
    hurry(cluster)
    with own_disks(cluster), cluster:
        assert cluster.request("PUT", "/c")[0] == 201
        old = Client(cluster, "a", 10)
        with working([old]):
            command(cluster, "policy", "add", "cold:2+2", "--yes", "--default")
            assert cluster.request("PUT", "/ec")[0] == 201
            assert cluster.request("HEAD", "/ec")[1]["x-storage-policy"] == "cold"
            with working([Client(cluster, "b", 10, "ec")]):
                seen = [tolerance(cluster)]
                until(
                    lambda: seen.append(tolerance(cluster)) or seen[-1] == (2, 2, 1), "four database replicas", 200, 1
                )
        # The fourth replica may already be filling at the first look, which lowers the tolerance of writes.
        assert seen[0] in ((2, 1, 1), (2, 1, 0), (2, 2, 1)) and min(map(min, seen)) >= 0


@pytest.mark.long
def test_a_policy_is_added_to_three_machines_from_any_of_them(tmp_path):
    with ExitStack() as stack:
        for point in (tmp_path / f"m{node}/drives/d{drive}" for node in (1, 2, 3) for drive in (1, 2)):
            stack.enter_context(Mount(tmp_path, point, "tmpfs", 512 << 20))
        machines = stack.enter_context(Machines(tmp_path))
        for _ in range(3):
            machine = machines.add(is_started=False, drive_count=2)
            hurry(machine)
            machine.start()
        first, second, third = machines.all
        machines.wait_for_rings()
        assert first.request("PUT", "/c")[0] == 201
        assert command(second, "policy", "recommend").startswith("Recommended: erasure coding 3+3\n  Usable capacity: ")
        third.stop()
        code, _, error = objstore("policy", "add", second.directory.root, "cold:3+3", "--yes")
        assert code == 1 and "n3: " in error and not (first.directory.etc / "object-1.ring.gz").exists()
        third.start()
        wait_until_healthy(machines)
        with working([Client(machine, machine.zone, 5) for machine in (first, third)]):
            assert "unknown" not in command(second, "policy", "add", "cold:3+3", "--yes")
            assert len({each.directory.swift_conf.read_bytes() for each in machines.all}) == 1
            assert third.request("PUT", "/ec", headers=COLD)[0] == 201
            client = Client(second, "cold", 5, "ec")
            with working([client]):
                until(lambda: is_settled(first) and tolerance(second) == (3, 3, 2), "six replicas", 600, 2)
        assert load(third.directory.etc / "container.ring.gz").replica_count == 6
        third.stop()
        for _ in range(20):
            client.step()
        until(lambda: tolerance(second) == (1, 1, 0), "the loss is reported", 90, 2)


@pytest.mark.long
@pytest.mark.parametrize("words", [("replace", "n1", "d1", "d2"), ("add", "n1", "d2")], ids=["replace", "add"])
def test_a_drive_changes_without_lowering_the_tolerance_or_rebuilding(tmp_path, words):
    cluster = Cluster(tmp_path, part_power=4, policies=("cold:2+2",))
    hurry(cluster)
    with own_disks(cluster), cluster:
        assert cluster.request("PUT", "/c")[0] == 201
        client = Client(cluster, "a", 40)
        command(cluster, "drive", *words, "--yes")
        seen = set()
        until(lambda: seen.add(tolerance(cluster)) or is_settled(cluster), "the change has ended", 200, 1)
        assert seen == {(2, 2, 1)}
        daemons = json.loads(objstore("status", tmp_path, "--json")[1])["daemons"]
        totals = [each["totals"] for each in daemons if each["daemon"] == "object-reconstructor"]
        assert sum(each.get("copied", 0) for each in totals) and not any(each.get("rebuilt") for each in totals)
        if words[0] == "replace":
            until(lambda: objstore("drive", "remove", tmp_path, "n1", "d1", "--yes")[0] == 0, "the removal", 100, 2)
        with cluster.killed("n2", "n3"):
            until(lambda: cluster.request("GET", "/c")[0] == 200, "the proxy has the last ring", 30)
            client.check_all()


@pytest.mark.long
def test_an_emptied_drive_counts_as_failed_until_the_reconstructor_has_filled_it(tmp_path):
    cluster = Cluster(tmp_path, part_power=4, policies=("cold:2+2",))
    hurry(cluster)
    with own_disks(cluster), cluster:
        assert cluster.request("PUT", "/c")[0] == 201
        Client(cluster, "a", 20)
        until(lambda: len(list(tmp_path.glob("cache/n1/votes-*"))) == 3, "the node has records of its drive")
        until(lambda: objstore("status", tmp_path)[0] == 0, "health")
        with cluster.killed("n1"):
            shutil.rmtree(cluster.device_path("n1"))
            cluster.device_path("n1").mkdir()
        assert tolerance(cluster) == (1, 1, 0)
        until(lambda: tolerance(cluster) == (2, 2, 1), "the drive is filled", 150, 1)
        server = load(cluster.directory.etc / "object.ring.gz").primaries(0)[0].address
        assert sum_of(samples(cluster, server), "objstore_erasure_spare_fragments", policy="cold") == 2


@pytest.mark.long
def test_a_dead_node_is_removed_while_the_drive_that_takes_its_place_is_being_filled(tmp_path):
    cluster = Cluster(tmp_path, part_power=4, policies=("cold:2+2",))
    hurry(cluster)
    with own_disks(cluster), Mount(tmp_path, cluster.device_path("n2").with_name("d2"), "tmpfs", 512 << 20), cluster:
        assert cluster.request("PUT", "/c")[0] == 201
        client = Client(cluster, "a", 30)
        cluster.kill_node("n1")
        command(cluster, "drive", "add", "n2", "d2", "--yes")
        assert "until a node is added" in command(cluster, "node", "remove", "n1", "--lost", "--yes")
        with working([client]):
            until(lambda: is_settled(cluster) and tolerance(cluster) == (2, 2, 1), "the repair has finished", 200, 1)
        with cluster.killed("n3", "n4"):
            client.check_all()
