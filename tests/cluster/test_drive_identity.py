"""Which folders are a node's drives: misplaced drives, unrelated folders beside the drives, and removed nodes."""

import json
import shutil

import pytest

from objstore.cli.doctor.drives import check_drives
from objstore.cluster.local.servers import read_servers
from tests.support.cluster import Cluster, objstore, until
from tests.support.drive_objects import DriveObjects
from tests.support.machines import Machines
from tests.support.neighbours import address_of, reasons, stored, swap
from tests.support.rounds import MENDING, Part, Rounds

pytestmark = pytest.mark.cluster


@pytest.fixture(scope="module")
def foreign_drive(tmp_path_factory):
    """A drive of another cluster, with data. Tests use copies of it."""
    cluster = Cluster(tmp_path_factory.mktemp("foreign") / "c", nodes=1, replicas=1)
    try:
        cluster.start("--no-daemons")
        assert cluster.request("PUT", "/theirs")[0] == 201
        assert cluster.request("PUT", "/theirs/o", b"theirs")[0] == 201
    finally:
        cluster.close()
    return cluster.device_path("n1")


@pytest.fixture
def cluster(tmp_path):
    """Three nodes without daemons, and one object."""
    made = Cluster(tmp_path / "c", nodes=3, reads_drives=True)
    made.configure("app:proxy-server", "error_suppression_interval", 0.2)
    try:
        made.start("--no-daemons")
        assert made.request("PUT", "/c")[0] == 201
        assert made.request("PUT", "/c/o", b"old")[0] == 201
        until(lambda: all(len(stored(made.device_path(node))) >= 3 for node in made.nodes), "every node has a replica")
        yield made
    finally:
        made.close()


def files_of(folder):
    return {path: path.stat().st_mtime_ns for path in (folder, *folder.rglob("*")) if path.is_file()}


def test_swapped_drives_are_refused_until_they_are_swapped_back(cluster):
    swap(cluster.device_path("n1"), cluster.device_path("n2"))
    before = stored(cluster.device_path("n1"))
    assert cluster.request("GET", "/c/o")[0] == 503, "neither the servers nor the proxy's local reads use them"
    assert cluster.request("PUT", "/c/new", b"new")[0] == 503
    assert stored(cluster.device_path("n1")) == before

    def both_drives():
        """On a busy machine, a drive may miss the deadline of status."""
        texts = {reason["node"]: reason["text"] for reason in reasons(cluster, "disk")}
        return texts.keys() == {"n1", "n2"} and texts

    found = until(both_drives, "status names the drives of n1 and n2")
    assert "another drive's place: it is 127.0.0.1:" in found["n1"] and "mount each drive" in found["n1"]
    log = cluster.directory.log / "object-server-n1.log"
    until(lambda: "another drive's place" in log.read_text(), "the server has logged its refusal")
    assert sum("another drive's place" in str(each) for each in check_drives(read_servers(cluster.directory))) == 2
    unmounted = cluster.ask("GET", "/recon/unmounted", address=address_of(cluster, "n1")).body
    assert json.loads(unmounted) == [{"device": "d1", "mounted": False}]

    swap(cluster.device_path("n1"), cluster.device_path("n2"))
    until(lambda: cluster.request("GET", "/c/o")[2] == b"old", "the drives are used again")
    assert reasons(cluster, "disk") == []


@pytest.mark.long
@pytest.mark.parametrize("is_labelled", [True, False])
def test_a_foreign_drive_is_left_untouched_and_an_empty_one_is_taken(cluster, foreign_drive, is_labelled):
    cluster.stop()
    drive = cluster.device_path("n1")
    shutil.rmtree(drive)
    shutil.copytree(foreign_drive, drive, ignore=None if is_labelled else shutil.ignore_patterns("identity"))
    before = files_of(drive)
    cluster.start("--no-daemons")
    assert cluster.request("PUT", "/c/new", b"new")[0] == 201
    with Rounds([Part(cluster.directory.root)]) as rounds:
        rounds.run()
        assert files_of(drive) == before
        (reason,) = reasons(cluster, "disk")
        assert (
            reason["node"] == "n1" and "another cluster" in reason["text"] and "mount the right drive" in reason["text"]
        )

        for entry in drive.iterdir():
            shutil.rmtree(entry)
        rounds.run(MENDING)
    assert reasons(cluster, "disk") == []
    assert len(DriveObjects(drive).bodies()) == 2


@pytest.mark.long
def test_drive_add_refuses_a_drive_that_is_in_use_or_foreign(cluster, foreign_drive):
    root, drives = cluster.directory.root, cluster.device_path("n1").parent
    shutil.copytree(cluster.device_path("n2"), drives / "of-n2")
    shutil.copytree(foreign_drive / "identity", drives / "foreign" / "identity")
    for name, reason in (("of-n2", "which this cluster still uses"), ("foreign", "of another cluster")):
        code, _, error = objstore("drive", "add", root, "n1", name, "--keep-data", "--yes")
        assert code == 1 and reason in error


@pytest.mark.long
def test_folders_beside_the_drives_are_left_alone(tmp_path, foreign_drive):
    with Machines(tmp_path) as machines:
        folder = tmp_path / "m1" / "drives"
        (folder / "photos").mkdir(parents=True)
        shutil.copytree(foreign_drive, folder / "theirs")
        shutil.copytree(foreign_drive, folder / "older", ignore=shutil.ignore_patterns("identity"))
        machine = machines.add(is_started=False)
        machine.start("--no-daemons")
        assert machine.request("PUT", "/c")[0] == 201
        shutil.copytree(folder / "d1", folder / "backup")
        others = ("photos", "theirs", "older", "backup")
        before = [files_of(folder / name) for name in others]

        with Rounds([Part(machine.directory.root)]) as rounds:
            rounds.run()
        assert [files_of(folder / name) for name in others] == before
        assert list((folder / "photos").iterdir()) == []
        assert {row["device"] for row in machine.status()["processes"] if row["role"] == "object-server"} == {"d1"}
        usage = machine.ask("GET", "/recon/diskusage", address=address_of(machine, "n1")).body
        assert [row["device"] for row in json.loads(usage)] == ["d1"]
        machine.configure("DEFAULT", "mount_check", "yes", kind="object")
        findings = list(check_drives(read_servers(machine.directory)))
        assert len(findings) == 1 and "d1: nothing is mounted" in str(findings[0])


@pytest.mark.long
def test_join_refuses_a_drive_of_a_member(tmp_path):
    with Machines(tmp_path) as machines:
        first = machines.add()
        shutil.copytree(first.drives[0] / "identity", tmp_path / "m2" / "drives" / "d1" / "identity")
        with pytest.raises(AssertionError, match="which this cluster still uses"):
            machines.add(is_started=False)


def running_nodes(cluster):
    return {row["node"] for row in cluster.status()["processes"]} - {"-"}


@pytest.mark.long
def test_a_removed_node_is_neither_reported_nor_started_until_it_gets_a_drive(tmp_path):
    cluster = Cluster(tmp_path / "c", nodes=3, replicas=2)
    root = cluster.directory.root
    try:
        cluster.start("--no-daemons")
        cluster.kill_node("n3")
        assert objstore("node", "remove", root, "n3", "--lost", "--yes")[0] == 0
        assert running_nodes(cluster) == {"n1", "n2"}
        assert "n3" not in objstore("status", root, "--verbose")[1]

        cluster.stop()
        shutil.rmtree(cluster.directory.nodes / "n3")
        # An earlier release leaves no mark, only its journal.
        (cluster.directory.etc / "n3" / "removed").unlink()
        cluster.start("--no-daemons")
        assert running_nodes(cluster) == {"n1", "n2"}
        assert "n3" not in objstore("status", root, "--verbose")[1]
        assert list(check_drives(read_servers(cluster.directory))) == []

        code, _, error = objstore("drive", "add", root, "n3", "d1", "--zone", 3, "--yes")
        assert code == 0, error
        assert running_nodes(cluster) == {"n1", "n2", "n3"}

        assert objstore("node", "remove", root, "n3", "--lost", "--yes")[0] == 0
        until(lambda: running_nodes(cluster) == {"n1", "n2"}, "a node that is removed while it runs stops")
    finally:
        cluster.close()


@pytest.mark.long
def test_status_returns_to_ok_after_a_lost_node_is_removed(tmp_path):
    with Cluster(tmp_path / "c") as cluster:
        root = cluster.directory.root
        assert cluster.request("PUT", "/c")[0] == 201
        assert objstore("node", "stop", root, "n3", "--kill")[0] == 0
        assert objstore("node", "remove", root, "n3", "--lost", "--yes")[0] == 0
        until(lambda: reasons(cluster) == [], "status is OK", 240, 1)
