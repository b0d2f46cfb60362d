"""Which drive is accepted at a place, and which folders count as drives."""

import os
import shutil
from array import array
from types import SimpleNamespace

import pytest

from objstore.core.part_power import HASH_BITS
from objstore.ring.formats.ring_file import save
from objstore.ring.identity import format_mark
from objstore.ring.identity.drive_guard import DriveGuard
from objstore.ring.identity.drive_label import DriveLabel, read_labels, write_label
from objstore.ring.identity.places import RELOAD_S, LivePlaces
from objstore.ring.model import Ring, RingHeader
from objstore.runtime.disk.fs import Fs
from tests.support.rings import make_device

OURS = "a" * 16
HERE = make_device(0, ip="10.0.0.1", device="d1")
SIBLING = make_device(1, ip="10.0.0.1", device="d2")
THERE = make_device(2, ip="10.0.0.2", device="d1")
ELSEWHERE = make_device(0, ip="10.0.0.3", port=6202, device="ssd")


def write_ring(directory, name, *devices):
    save(Ring(RingHeader(HASH_BITS - 2), [array("H", [0] * 4)], list(devices)), directory / f"{name}.ring.gz")


@pytest.fixture
def node(tmp_path):
    write_ring(tmp_path, "object", HERE, SIBLING, THERE)
    write_ring(tmp_path, "account", ELSEWHERE)
    (tmp_path / "drives" / "d1").mkdir(parents=True)
    made = SimpleNamespace(etc=tmp_path, root=tmp_path / "drives", drive=tmp_path / "drives" / "d1", now_s=0.0)

    def guard(ip="10.0.0.1", **options):
        places = LivePlaces(tmp_path, "object", (ip, 6200), lambda: made.now_s)
        return DriveGuard(made.root, OURS, places, **{"fs": Fs(), **options})

    made.guard = guard
    return made


@pytest.mark.parametrize(
    "ring, label, problem",
    [
        pytest.param("object", DriveLabel.of(OURS, HERE), "", id="its own"),
        pytest.param(
            "object", DriveLabel.of(OURS, make_device(0, ip="10.9.9.9", device="old")), "", id="after set_info"
        ),
        pytest.param(
            "object", DriveLabel.of(OURS, make_device(7, ip="10.0.0.1", device="d1")), "", id="after a new ring"
        ),
        pytest.param("object-9", DriveLabel.of(OURS, THERE), "", id="of a ring that is gone"),
        pytest.param("object", DriveLabel.of(OURS, SIBLING), "another drive's place", id="another drive of the node"),
        pytest.param("object", DriveLabel.of(OURS, THERE), "another drive's place", id="the same name on another node"),
        pytest.param("object", DriveLabel.of(OURS, make_device(7)), "another drive's place", id="a retired drive"),
        pytest.param("account", DriveLabel.of(OURS, ELSEWHERE), "another drive's place", id="a drive for accounts"),
        pytest.param(
            "object", DriveLabel.of("b" * 16, HERE), "another cluster", id="the same place in another cluster"
        ),
        pytest.param("account", DriveLabel.of("b" * 16, HERE), "another cluster", id="another cluster's accounts"),
    ],
)
def test_a_label_decides_and_is_updated_only_if_it_is_accepted(node, ring, label, problem):
    write_label(Fs(), node.drive, ring, label)
    found = node.guard().problem("d1")
    if problem:
        assert problem in found and read_labels(node.drive) == {ring: label}
    else:
        assert found == "" and read_labels(node.drive)["object"] == DriveLabel.of(OURS, HERE)


@pytest.mark.parametrize("text", [b"", b"one two\n", b"\xff" * 100, b"a d1 x b c\n"])
def test_a_damaged_label_is_written_again(node, text):
    (node.drive / "identity").mkdir()
    (node.drive / "identity" / "object").write_bytes(text)
    assert node.guard().problem("d1") == ""
    assert read_labels(node.drive) == {"object": DriveLabel.of(OURS, HERE)}


def test_a_drive_that_cannot_be_labelled_is_still_used(node):
    class Full(Fs):
        def replace_file(self, *arguments):
            raise OSError(28, "No space left on device")

    assert node.guard(fs=Full()).problem("d1") == ""


def test_an_inspecting_guard_writes_nothing(node):
    assert node.guard(fs=None).problem("d1") == ""
    assert list(node.drive.iterdir()) == []


def test_an_unlabelled_drive_with_foreign_data_is_sampled_once(node):
    sampled = []
    guard = node.guard(foreign_file=lambda drive: sampled.append(drive) or drive / "accounts" / "x.db")
    assert all("holds data of another cluster" in guard.problem("d1") for _ in range(3))
    assert len(sampled) == 1 and read_labels(node.drive) == {}


def test_a_drive_is_judged_again_when_the_rings_change(node):
    write_label(Fs(), node.drive, "object", DriveLabel.of(OURS, THERE))
    guard = node.guard()
    assert guard.problem("d1")
    write_ring(node.etc, "object", make_device(0), SIBLING, make_device(2, ip="10.0.0.1", device="d1"))
    node.now_s += RELOAD_S
    assert guard.problem("d1") == ""


def test_drives_are_those_in_the_rings_and_those_that_were(node):
    guard = node.guard()
    guard.problem("d1")
    shutil.copytree(node.drive, node.root / "backup")
    for name, cluster, ip in (("left", OURS, "10.0.0.1"), ("spare", OURS, "10.0.0.2"), ("theirs", "b", "10.0.0.1")):
        (node.root / name).mkdir()
        write_label(Fs(), node.root / name, "object", DriveLabel.of(cluster, make_device(9, ip=ip, device=name)))
    names = ["d1", "d2", "left", "spare", "theirs", "backup", "photos"]
    assert list(filter(guard.is_drive, names)) == ["d1", "d2", "left"]
    assert list(filter(node.guard("10.7.7.7").is_drive, names)) == ["d1", "d2", "left", "spare", "photos"]


def test_a_hung_folder_outside_the_rings_does_not_stop_a_listing(node):
    label = node.root / "dead" / "identity" / "object"
    label.parent.mkdir(parents=True)
    os.mkfifo(label)
    guard = node.guard()
    assert [guard.is_drive(name) for name in ("dead", "dead", "d1")] == [False, False, True]
    os.close(os.open(label, os.O_WRONLY | os.O_NONBLOCK))  # Ends the read, and fails unless one is waiting.


def with_stripped_file(node):
    return node.guard(stripped_file=lambda drive: drive / "objects/1.data")


def test_a_drive_that_has_lost_its_attributes_is_refused_and_gets_no_mark(node):
    write_label(Fs(), node.drive, "object", DriveLabel.of(OURS, HERE))
    assert "lost the extended attributes" in with_stripped_file(node).problem("d1")
    assert os.listxattr(node.drive / "identity/object") == []


def test_a_marked_drive_stays_in_service_when_its_files_are_damaged(node):
    assert node.guard().problem("d1") == ""
    assert with_stripped_file(node).problem("d1") == ""


def test_an_accepted_loss_does_not_cover_the_next_copy(node):
    (node.drive / "identity").mkdir()
    (node.drive / "identity/accept-lost-attributes").touch()
    assert with_stripped_file(node).problem("d1") == ""
    os.removexattr(node.drive / "identity/object", "user.objstore.attributes")
    assert "lost the extended attributes" in with_stripped_file(node).problem("d1")


def test_an_accepted_loss_does_not_admit_the_drive_of_another_cluster(node):
    write_label(Fs(), node.drive, "object", DriveLabel.of("b" * 16, HERE))
    (node.drive / "identity/accept-lost-attributes").touch()
    assert "another cluster" in node.guard().problem("d1")


def test_no_flipped_bit_in_a_label_makes_a_drive_foreign(node):
    write_label(Fs(), node.drive, "object", DriveLabel.of(OURS, HERE))
    path, guard = node.drive / "identity/object", node.guard(fs=None)
    intact = path.read_bytes()
    for bit in range(8 * len(intact)):
        path.write_bytes((int.from_bytes(intact) ^ 1 << bit).to_bytes(len(intact)))
        assert guard._decide("d1", str(node.drive), guard.places.current) == "", path.read_bytes()


@pytest.mark.parametrize(
    "change", [lambda line: b"b" + line[1:], lambda line: line.rpartition(b" ")[0]], ids=["damaged", "of 0.5"]
)
def test_a_label_without_a_valid_checksum_is_written_again(node, change):
    write_label(Fs(), node.drive, "object", DriveLabel.of(OURS, HERE))
    intact = (path := node.drive / "identity/object").read_bytes()
    path.write_bytes(change(intact))
    assert node.guard().problem("d1") == "" and path.read_bytes() == intact


def test_a_new_drive_that_the_rings_do_not_name_yet_never_counts_as_old(node):
    (drive := node.root / "d3").mkdir()
    assert node.guard().problem("d3") == ""
    (drive / "objects" / "7").mkdir(parents=True)
    assert not format_mark.is_old(drive) and not read_labels(str(drive))
