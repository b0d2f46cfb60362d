"""Which stale drives count as lost, and when that is more than a partition tolerates."""

import shutil
from dataclasses import replace

import pytest

from objstore.backend.consistency.sync_state import SyncStateStore, mark_stale
from objstore.core.policy import ErasureScheme
from objstore.replication.backfill import Backfill
from objstore.replication.losses.inheritance import Standing, is_lost
from objstore.ring.groups import group_of, meta_of
from objstore.ring.heirs import as_heir, is_heir
from objstore.ring.model import Move
from objstore.runtime.disk.fs import Fs
from tests.support.clock import SimClock
from tests.support.rings import make_ring

RING = make_ring(part_power=3)
ASSIGNED = [0, 2, 3, 4, 6, 7]


@pytest.mark.parametrize(
    ("members", "scheme", "verdict"),
    [
        ("B", None, True),
        ("Bv", None, False),
        ("BB", None, True),
        ("Bvv", None, False),
        ("Bv?", None, None),
        ("BB?", None, True),
        ("BBv", None, True),
        ("BBvv", None, False),
        ("Bvv?", None, False),
        ("BBvv", ErasureScheme(2, 2), False),
        ("BBBv", ErasureScheme(2, 2), True),
        ("a", None, False),
        ("vaa", None, False),
        ("Baa", None, True),
        ("Bva", None, False),
        ("?aa", None, None),
        ("a<B", None, True),
        ("a<v", None, False),
        ("B<v", None, False),
        ("B<B", None, True),
        ("B<?", None, None),
        ("BBv<v", None, False),
        ("BBv<B", None, True),
    ],
)
def test_a_partition_is_lost_if_its_blank_members_are_a_write_quorum(members, scheme, verdict):
    """B is blank, a added, v vouches, ? is silent. The member after < is the source of the first one."""
    primaries, _, source = members.partition("<")
    ring = make_ring(devices=6, replicas=len(primaries), part_power=3)
    nodes = ring.with_moves({0: Move(5, 0)} if source else {}).members(0)
    names = {"B": Standing.BLANK, "a": Standing.ADDED, "v": Standing.VOUCHES}
    responses = {node.id: names[each] for node, each in zip(nodes, primaries + source, strict=True) if each != "?"}
    assert is_lost(nodes, responses, scheme) is verdict


def empty(drive, clock):
    shutil.rmtree(drive)
    drive.mkdir()


def copy(drive, clock):
    shutil.copytree(drive.rename(drive.with_name("original")), drive)


def switch_off_and_forget(drive, clock):
    drive.with_name("votes-d1-objects").unlink()
    clock.advance(8 * 86400)


@pytest.mark.parametrize(
    ("event", "is_held"),
    [
        (empty, False),
        (lambda drive, clock: mark_stale(Fs(), drive), False),
        (copy, True),
        (switch_off_and_forget, True),
        (lambda drive, clock: (drive / "votes/objects").write_text("damaged"), True),
    ],
    ids=["emptied", "marked", "copied", "switched off", "damaged state"],
)
def test_a_stale_drive_holds_its_partitions_unless_it_has_replaced_another(tmp_path, event, is_held):
    def states():
        return SyncStateStore(tmp_path, tmp_path, "objects", clock)

    clock, drive = SimClock(), tmp_path / "d1"
    drive.mkdir()
    Backfill(states(), Fs(), clock).lacking("d1", RING, 0)
    event(drive, clock)
    for _ in range(2):
        assert states().unheld("d1", ASSIGNED, 3) == ([] if is_held else ASSIGNED)
        assert states().is_successor("d1") is not is_held
        assert Backfill(states(), Fs(), clock).lacking("d1", RING, 0).partitions == ASSIGNED


def test_a_drive_does_not_hold_a_partition_that_the_ring_adds(tmp_path):
    (tmp_path / "d1").mkdir()
    states = SyncStateStore(tmp_path, tmp_path, "objects", SimClock())
    for ring in (RING, make_ring(devices=5, part_power=3)):
        Backfill(states, Fs(), SimClock()).lacking("d1", ring, 0)
    assert states.unheld("d1", [0, 3, 4, 5], 3) == [5] and not states.is_successor("d1")


def test_the_mark_of_an_heir_leaves_its_group_alone():
    device = as_heir(as_heir(replace(RING.devices[0], meta=meta_of("fast"))))
    assert (is_heir(device), is_heir(RING.devices[0]), group_of([device])) == (True, False, "fast")
