"""Storage policies with drives of their own."""

import json
import shutil

import pytest

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.preflight import ring_problems
from objstore.cluster.local.servers import read_servers
from objstore.ring.formats.ring_file import load
from objstore.runtime.config.cluster import load_cluster
from tests.cluster.test_policies import COLD, command, hurry, wait_until_healthy
from tests.support.cluster import Cluster, objstore, until
from tests.support.machines import Machines
from tests.support.packed import LARGE

pytestmark = pytest.mark.cluster


def drives(root, ring):
    """Returns the names of a ring's drives, once for each node that has the name."""
    return sorted(device.device for device in load(root / "etc" / f"{ring}.ring.gz").devices if device)


def succeed(*words):
    code, output, error = objstore(*words)
    assert (code, error) == (0, ""), output
    return output


@pytest.fixture
def stopped(tmp_path):
    """A stopped cluster whose policy cold has the drives h1 and h2 of three nodes."""
    succeed("init", tmp_path, "--nodes", "3", "--part-power", "4")
    succeed("policy", "add", tmp_path, "cold:3+3", "--own-drives", "h{1...2}", "--yes")
    return tmp_path


def test_drives_join_only_the_rings_of_their_group(stopped):
    succeed("drive", "add", stopped, "n1", "d2", "--yes")
    succeed("drive", "replace", stopped, "n2", "h1", "h9", "--lost", "--yes")
    for builder in (stopped / "etc").glob("*.builder"):
        builder.unlink()
    succeed("ring", "rebuild", stopped, "--yes")
    succeed("drive", "add", stopped, "n3", "h3", "--policy", "cold", "--weight", "1", "--yes")
    assert {ring: drives(stopped, ring) for ring in ("account", "container", "object", "object-1")} == {
        **dict.fromkeys(("account", "container", "object"), ["d1", "d1", "d1", "d2"]),
        "object-1": ["h1", "h1", "h2", "h2", "h2", "h3", "h9"],
    }
    listed = json.loads(succeed("policy", "list", stopped, "--json"))
    assert [each["own_drives"][:3] for each in listed] == [[], ["n1/h1", "n1/h2", "n2/h2"]]


def test_a_node_without_any_drive_of_a_policy_may_start(stopped):
    succeed("policy", "add", stopped, "warm:1", "--own-drives", "n1/w1", "--yes")
    directory = ClusterDirectory(stopped)
    servers = [each for each in read_servers(directory) if each.node == "n2"]
    assert servers and not list(ring_problems(load_cluster(directory.etc), servers))


def test_a_drive_cannot_be_in_two_groups(stopped):
    before = {path.name: path.read_bytes() for path in (stopped / "etc").glob("*.ring.gz")}
    for words, reason in [
        (("drive", "add", "n1", "h1"), "n1/h1 is already in the ring of another policy"),
        (("drive", "add", "n1", "d1", "--policy", "cold"), "n1/d1 is already in the ring of another policy"),
        (("drive", "replace", "n1", "d1", "h1"), "n1/h1 is already in the ring"),
        (("drive", "add", "n1", "h3", "--policy", "warm"), "there is no policy warm"),
        (("policy", "add", "warm:3", "--own-drives", "d1"), "own drives must not be in use"),
        (("policy", "add", "warm:3", "--own-drives", "n1/w1"), "3 replicas: expected 1 to 1"),
        (("policy", "add", "warm:3", "--own-drives", "n7/w1"), "n7: no node has that name"),
        (("policy", "add", "cold:3+3", "--own-drives", "h3"), "exists with other drives"),
    ]:
        code, output, error = objstore(*words[:2], stopped, *words[2:], "--yes")
        assert code and reason in output + error, words
    succeed("policy", "add", stopped, "cold:3+3", "--own-drives", "h1", "h2", "--yes")
    assert {path.name: path.read_bytes() for path in (stopped / "etc").glob("*.ring.gz")} == before


def test_a_storage_class_belongs_to_one_policy(stopped):
    def classes():
        return [each["storage_classes"] for each in json.loads(succeed("policy", "list", stopped, "--json"))]

    succeed("policy", "classes", stopped, "cold", "--class", "cold", "--class", "GLACIER")
    assert classes() == [[], ["COLD", "GLACIER"]]
    succeed("policy", "add", stopped, "archive:2", "--class", "GLACIER", "--yes")
    assert classes() == [[], ["COLD"], ["GLACIER"]]
    succeed("policy", "classes", stopped, "cold")
    assert classes() == [[], [], ["GLACIER"]]
    for name in ("standard", "a,b", "x\nname = y"):
        with pytest.raises(SystemExit, match="2"):
            objstore("policy", "classes", stopped, "cold", "--class", name)


def test_the_drives_of_one_node_are_named_by_their_paths(tmp_path):
    root, paths = tmp_path / "cluster", [tmp_path / name for name in ("ssd1", "ssd2", "hdd1", "hdd2")]
    for path in paths:
        path.mkdir()
    succeed("init", root, "--drives", *paths[:2])
    assert "Own drives: " in succeed("policy", "add", root, "cold:2", "--own-drives", *paths[2:], "--plan")
    assert not [each for path in paths[2:] for each in path.iterdir()]
    succeed("policy", "add", root, "cold:2", "--own-drives", tmp_path / "hdd{1...2}", "--yes")
    assert (drives(root, "object"), drives(root, "object-1")) == (["ssd1", "ssd2"], ["hdd1", "hdd2"])


def holders(cluster, node, folder):
    """Returns the drives of a node that have files in a folder."""
    devices = cluster.device_path(node).parent
    return {path.relative_to(devices).parts[0] for path in devices.glob(f"*/{folder}/**/*") if path.is_file()}


@pytest.mark.long
def test_objects_are_stored_and_repaired_on_their_own_drives(tmp_path):
    cluster = Cluster(tmp_path, nodes=3, part_power=4)
    hurry(cluster)
    with cluster:
        command(cluster, "policy", "add", "cold:3", "--own-drives", "h1", "--yes")
        for name, headers in ("/hot", {}), ("/cold", COLD):
            assert cluster.request("PUT", name, headers=headers)[0] == 201
            assert cluster.request("PUT", f"{name}/o", LARGE)[0] == 201
        until(lambda: holders(cluster, "n1", "objects-1/[0-9]*") == {"h1"}, "n1 has the object")
        assert until(lambda: holders(cluster, "n1", "containers"), "n1 has built the databases") == {"d1"}
        until(lambda: objstore("status", tmp_path)[0] == 0, "the cluster is healthy", 120, 2)
        shutil.rmtree(cluster.device_path("n1", "h1"))
        command(cluster, "drive", "replace", "n1", "h1", "--yes")
        until(lambda: holders(cluster, "n1", "objects-1/[0-9]*") == {"h1"}, "the new drive has the object", 120, 1)
        until(lambda: objstore("status", tmp_path)[0] == 0, "the cluster is healthy again", 120, 2)
        assert cluster.request("GET", "/cold/o")[::2] == (200, LARGE)


@pytest.mark.long
def test_any_machine_gives_a_policy_drives_of_all_machines(tmp_path):
    with Machines(tmp_path) as machines:
        first, second, third = (machines.add() for _ in range(3))
        machines.wait_for_rings()
        wait_until_healthy(machines)
        for machine in machines.all:
            machine.device_path("", "h1").mkdir()
        command(second, "policy", "add", "cold:3", "--own-drives", "h1", "--class", "COLD", "--yes")
        assert all("storage_classes = COLD" in each.directory.swift_conf.read_text() for each in machines.all)
        assert third.request("PUT", "/cold", headers=COLD)[0] == 201
        assert third.request("PUT", "/cold/o", LARGE)[0] == 201
        third.stop()
        third.start()
        wait_until_healthy(machines)
        assert first.request("GET", "/cold/o")[::2] == (200, LARGE)
        assert drives(first.directory.root, "object-1") == ["h1"] * 3
        assert "h1" not in drives(first.directory.root, "container")
