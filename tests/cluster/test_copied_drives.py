"""Drives that were copied without their extended attributes, by the real cp and tar."""

import os
import shutil
import subprocess

import pytest

from objstore.admin.node.drive_checks import unusable_drives
from objstore.cluster.directory import ClusterDirectory
from tests.promises import directories
from tests.support.cluster import PATIENCE_S, Cluster, objstore, until
from tests.support.minio_start import DEFAULT_KEYS, Container

pytestmark = pytest.mark.cluster
OBJECTS = {"small": b"small", **{f"large-{number}": bytes([number]) * (3 << 20) for number in range(6)}}
CP, TAR = 'cp -rp "$0/." "$1"', 'tar -C "$0" -cf - . | tar -C "$1" -xpf -'
CP_ALL, TAR_ALL = 'cp -a "$0/." "$1"', 'tar --xattrs -C "$0" -cf - . | tar --xattrs -C "$1" -xpf -'
EXPLANATION = "has lost the extended attributes"
LAYOUTS = {"one": (1, "default:1"), "replicas": (3, "default:3"), "2+2": (4, "default:2+2")}


def replace_with_copy(folder, command):
    """Returns the original's new path."""
    original = folder.rename(folder.with_name(f".{folder.name}.original"))
    folder.mkdir()
    subprocess.run(["sh", "-c", command, original, folder], check=True, timeout=PATIENCE_S)
    return original


def state_of(drive):
    return {
        path: path.is_file() and (path.read_bytes(), path.stat().st_mtime_ns, os.listxattr(path))
        for path in drive.rglob("*")
    }


class Store:
    """A stopped cluster with linked drives that hold these objects."""

    def __init__(self, folder, layout, objects=OBJECTS):
        count, policy = LAYOUTS[layout]
        self.drives = [folder / f"d{number}" for number in range(count)]
        self.cluster = Cluster(folder / "cluster", reads_drives=True)
        words = ["--port", 0, "--part-power", 4, "--policy", policy]
        code, _, error = objstore("init", self.root, *words, "--drives", *self.drives)
        assert code == 0, error
        with self.cluster:
            assert self.cluster.request("PUT", "/c")[0] == 201
            for name, body in objects.items():
                assert self.cluster.request("PUT", f"/c/{name}", body)[0] == 201

    @property
    def root(self):
        return self.cluster.directory.root

    def assert_serves(self, objects=OBJECTS):
        for name, body in objects.items():
            assert self.cluster.request("GET", f"/c/{name}")[::2] == (200, body)
        assert self.cluster.request("PUT", "/c/new", OBJECTS["large-1"])[0] == 201


@pytest.mark.long_except("one-1-tar")
@pytest.mark.parametrize("command", [CP, TAR], ids=["cp", "tar"])
@pytest.mark.parametrize(("layout", "count"), [("one", 1), ("replicas", 2), ("replicas", 3), ("2+2", 3), ("2+2", 4)])
def test_the_start_is_refused_if_too_few_drives_remain_and_the_originals_open(tmp_path, layout, count, command):
    store = Store(tmp_path, layout)
    originals = {drive: replace_with_copy(drive, command) for drive in store.drives[:count]}
    before = list(map(state_of, originals))
    assert store.cluster.start_unready().wait(PATIENCE_S) == 78
    *lines, last = store.cluster.output().splitlines()
    assert [EXPLANATION in line for line in lines] == [True] * count and "too few" in last
    assert list(map(state_of, originals)) == before
    for drive, original in originals.items():
        shutil.rmtree(drive)
        original.rename(drive)
    with store.cluster:
        store.assert_serves()


@pytest.mark.long_except("replicas-cp")
@pytest.mark.parametrize("command", [CP, TAR], ids=["cp", "tar"])
@pytest.mark.parametrize("layout", ["replicas", "2+2"])
def test_one_copied_drive_is_out_of_service_and_unchanged(tmp_path, layout, command):
    store = Store(tmp_path, layout)
    replace_with_copy(copy := store.drives[0], command)
    before = state_of(copy)
    with store.cluster:
        assert EXPLANATION in store.cluster.output()
        store.assert_serves()
        for words in (["status"], ["doctor"]):
            code, output, _ = objstore(*words, store.root)
            assert code != 0 and EXPLANATION in output
        objstore("check", "--cluster", store.root, "--repair", "--read-data")
        assert objstore("check", "--cluster", store.root, "--accept-loss", "--yes")[0] == 4
    store.cluster.assert_no_traceback()
    assert state_of(copy) == before
    assert not list(tmp_path.glob("d*/*/quarantined/*/*"))


@pytest.mark.long
def test_two_copied_drives_of_2_and_2_leave_the_objects_readable(tmp_path):
    store = Store(tmp_path, "2+2")
    with store.cluster:
        until(lambda: objstore("check", "--cluster", store.root)[0] == 0, "every drive has every fragment")
    for drive in store.drives[:2]:
        replace_with_copy(drive, CP)
    with store.cluster:
        for name, body in OBJECTS.items():
            assert store.cluster.request("GET", f"/c/{name}")[::2] == (200, body)


@pytest.mark.long
def test_a_copied_drive_is_filled_again_after_its_data_is_moved_away(tmp_path):
    store = Store(tmp_path, "replicas")
    replace_with_copy(store.drives[0], CP)
    with store.cluster:
        (store.drives[0] / "objstore-data").rename(tmp_path / "stripped")
        assert objstore("drive", "replace", "--cluster", store.root, "n1", "d0")[0] == 0
        until(lambda: len(list(store.drives[0].rglob("*.data"))) == 6, "the drive has the large objects", 300)


@pytest.mark.long
@pytest.mark.parametrize(
    ("command", "objects"),
    [(CP_ALL, OBJECTS), (TAR_ALL, OBJECTS), (CP, {"small": b"small"})],
    ids=["cp -a", "tar --xattrs", "only packed objects"],
)
def test_a_copy_that_has_lost_nothing_of_value_opens(tmp_path, command, objects):
    store = Store(tmp_path, "one", objects)
    replace_with_copy(store.drives[0], command)
    with store.cluster:
        store.assert_serves(objects)
    assert EXPLANATION not in store.cluster.output()


@pytest.mark.long
def test_an_operator_who_has_no_original_can_accept_the_loss(tmp_path):
    store = Store(tmp_path, "one")
    replace_with_copy(store.drives[0], TAR)
    (acceptance := store.drives[0] / "objstore-data/identity/accept-lost-attributes").touch()
    with store.cluster:
        store.assert_serves({"small": b"small"})
        assert store.cluster.request("GET", "/c/large-0")[0] == 503
        objstore("check", "--cluster", store.root, "--repair", "--read-data")
        until(lambda: objstore("check", "--cluster", store.root, "--accept-loss", "--yes")[0] == 0, "the loss ends")
        assert store.cluster.request("GET", "/c/large-0")[0] == 404
    assert not acceptance.exists()
    assert len(list(store.drives[0].glob("*/quarantined/objects/*/*.data"))) == 6


@pytest.mark.long
@pytest.mark.parametrize("count", [1, 4])
def test_the_volumes_of_objstore_server_are_refused_in_a_new_container(tmp_path, count):
    drives = [tmp_path / f"d{number}" for number in range(count)]
    with Container("objstore", tmp_path) as container:
        with container.running("server", *drives):
            client = container.client(*DEFAULT_KEYS)
            assert client.put("/bucket").status == 200
            for name, body in OBJECTS.items():
                assert client.put(f"/bucket/{name}", body=body).status == 200
        shutil.rmtree(tmp_path / ".local", ignore_errors=True)
        for drive in drives:
            replace_with_copy(drive, TAR)
        before = [state_of(drive / "objstore-data") for drive in drives]
        code, output = container.fails("server", *drives)
        assert (code, output.count(EXPLANATION)) == (78, count)
        assert [state_of(drive / "objstore-data") for drive in drives] == before


@pytest.mark.long_except("e9f9145")
@pytest.mark.parametrize("name", sorted(path.stem for path in directories.KEPT.glob("*.jsonl")))
def test_the_directory_of_an_earlier_release_is_refused_only_after_a_plain_copy(tmp_path, name):
    directory = ClusterDirectory(directories.unpack(name, tmp_path))
    assert unusable_drives(directory) == ([], False)
    replace_with_copy(directory.root, CP)
    problems, are_too_few_left = unusable_drives(directory)
    assert are_too_few_left and all(EXPLANATION in problem for problem in problems)
