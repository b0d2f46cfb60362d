"""Backfill of a stale drive (replication/backfill.py), with scripted peers."""

import shutil

import pytest

from objstore.backend.consistency.sync_state import SyncStateStore, mark_stale
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Reply
from objstore.core.wire.consistency import backfill
from objstore.http.client.errors import PeerTimedOut
from objstore.replication.backfill import RING_KNOWN_S, Backfill
from objstore.ring.model import Move
from objstore.runtime.disk.fs import Fs
from tests.support.clock import SimClock
from tests.support.rings import make_ring

OWN = 0
RING = make_ring(part_power=3)
ASSIGNED = {0, 2, 3, 4, 6, 7}
"""Partitions of device 0: p is on devices p, p+1 and p+2, modulo 4."""


class Peers:
    """answers: device id → what it does with partitions; everything is confirmed where nothing is said."""

    def __init__(self):
        self.answers = {}
        self.asked = []

    def __call__(self, node, partition, headers, body):
        _, partitions = backfill.parse_request({name.lower(): value for name, value in headers}.get, body)
        assert partition == partitions[0]
        self.asked.append((node.id, tuple(partitions)))
        answer = self.answers.get(node.id, lambda wanted: wanted)(partitions)
        if isinstance(answer, list):
            return Reply(node, 200, {"content-type": backfill.CONTENT_TYPE}, backfill.encode(answer))
        return answer(node)


def silent(_):
    return lambda node: NodeFailure.of_error(node, PeerTimedOut("no answer"))


def unmounted(_):
    return lambda node: Reply(node, 507, {})


def refusing(_):
    return lambda node: Reply(node, 403, {})


def of_another_kind(_):
    return lambda node: Reply(node, 200, {"content-type": "text/html"}, b"0 2 3")


class Node:
    def __init__(self, root):
        self.clock, self.peers, self.drive = SimClock(), Peers(), root / "d1"
        self.drive.mkdir()
        (root / "cache").mkdir()
        self.votes = SyncStateStore(root, root / "cache", "objects", self.clock)
        self.catching_up = Backfill(self.votes, Fs(), self.clock, self.peers)

    def has(self):
        return {partition for partition in range(8) if self.votes.has("d1", str(partition))}

    def run_pass(self, ring=RING):
        """Runs a pass and returns the number of partitions that are still stale."""
        lacking = self.catching_up.lacking("d1", ring, OWN)
        return 0 if lacking is None else self.catching_up.catch_up("d1", lacking)


@pytest.fixture
def node(tmp_path):
    """Its drive was emptied, a while ago."""
    node = Node(tmp_path)
    mark_stale(Fs(), node.drive)
    node.catching_up.lacking("d1", RING, OWN)
    node.clock.advance(RING_KNOWN_S)
    return node


def test_a_drive_of_a_cluster_that_never_had_marks_stays_in_sync(tmp_path):
    node = Node(tmp_path)
    assert (node.run_pass(), node.has(), node.peers.asked) == (0, ASSIGNED, [])


def test_a_drive_is_in_sync_when_all_others_have_pushed_their_data(node):
    assert node.has() == set()
    assert (node.run_pass(), node.has()) == (0, ASSIGNED)
    assert sorted(node.peers.asked) == [(1, (0, 3, 4, 7)), (2, (0, 2, 4, 6)), (3, (2, 3, 6, 7))]
    assert node.catching_up.lacking("d1", RING, OWN) is None


@pytest.mark.parametrize(
    "answer", [silent, unmounted, refusing, lambda wanted: []], ids=["silent", "unmounted", "refusing", "busy"]
)
def test_a_partition_that_one_peer_has_not_pushed_stays_stale(node, answer):
    node.peers.answers[3] = answer
    assert (node.run_pass(), node.has()) == (4, {0, 4})
    del node.peers.answers[3]
    assert (node.run_pass(), node.has()) == (0, ASSIGNED)


def test_who_does_a_part_is_asked_for_the_rest(node):
    node.peers.answers[3] = lambda wanted: wanted[:3]
    assert (node.run_pass(), node.has()) == (0, ASSIGNED)
    assert [asked for asked in node.peers.asked if asked[0] == 3] == [(3, (2, 3, 6, 7)), (3, (7,))]


def test_a_response_of_another_kind_confirms_nothing(node):
    node.peers.answers[1] = of_another_kind
    assert (node.run_pass(), node.has()) == (4, {2, 6})


def test_a_partition_that_the_rings_bring_has_to_arrive_and_one_they_take_has_to_come_back(tmp_path):
    node = Node(tmp_path)
    node.run_pass()
    moved = make_ring(devices=5, part_power=3)
    assigned = {0, 3, 4, 5}
    assert (node.run_pass(moved), node.has()) == (1, ASSIGNED & assigned)
    assert node.peers.asked == []  # A proxy may still write by the previous ring.
    node.clock.advance(RING_KNOWN_S)
    assert (node.run_pass(moved), node.has()) == (0, assigned)
    node.run_pass()
    assert node.has() == ASSIGNED & assigned


@pytest.mark.parametrize(("age_s", "stale"), [(RING_KNOWN_S - 1, 6), (RING_KNOWN_S, 0)])
def test_a_new_process_waits_only_until_the_ring_file_is_old_enough(node, age_s, stale):
    node.catching_up = Backfill(node.votes, Fs(), node.clock, node.peers, ring_age_s=lambda: age_s)
    assert node.run_pass() == stale


def test_the_age_of_a_file_shortens_neither_the_wait_for_a_later_ring_nor_that_for_a_second_round(node):
    moving = RING.with_moves({0: Move(3, OWN)})
    node.catching_up = Backfill(node.votes, Fs(), node.clock, node.peers, ring_age_s=lambda: 3600.0)
    assert node.run_pass(moving) == 1
    node.peers.asked.clear()
    node.catching_up = Backfill(node.votes, Fs(), node.clock, node.peers, ring_age_s=lambda: 3600.0)
    assert (node.run_pass(moving), node.peers.asked) == (1, [])
    assert node.run_pass(make_ring(devices=5, part_power=3)) and not node.peers.asked


def test_a_drive_replaced_during_a_backfill_stays_stale(node):
    def replaced(wanted):
        shutil.rmtree(node.drive)
        node.drive.mkdir()
        return wanted

    node.peers.answers[1] = replaced
    assert (node.run_pass(), node.has()) == (6, set())


def test_the_source_of_a_moving_replica_stays_in_sync_until_the_move_ends(tmp_path):
    node = Node(tmp_path)
    moving = RING.with_moves({1: Move(OWN, 3)})
    assert (node.run_pass(moving), node.has()) == (0, ASSIGNED | {1})
    assert (node.run_pass(moving), node.has()) == (0, ASSIGNED | {1})
    assert (node.run_pass(), node.has()) == (0, ASSIGNED)


def test_the_destination_needs_the_source_too_and_catches_up_a_second_time(node):
    moving = RING.with_moves({0: Move(3, OWN)})
    node.run_pass(moving)
    node.clock.advance(RING_KNOWN_S)
    node.peers.answers[3] = silent
    assert node.run_pass(moving) and 0 not in node.has()
    node.peers.answers.clear()
    assert (node.run_pass(moving), node.has()) == (1, ASSIGNED)
    node.peers.asked.clear()
    assert (node.run_pass(moving), node.peers.asked) == (1, [])
    node.clock.advance(RING_KNOWN_S)
    assert (node.run_pass(moving), sorted(node.peers.asked)) == (0, [(1, (0,)), (2, (0,)), (3, (0,))])
    assert node.catching_up.lacking("d1", moving, OWN) is None


def test_a_drive_without_a_sync_state_is_stale_for_what_is_moving_to_it(tmp_path):
    node = Node(tmp_path)
    assert (node.run_pass(RING.with_moves({0: Move(3, OWN)})), node.has()) == (1, ASSIGNED - {0})


def test_an_arrival_survives_a_restart_and_counts_only_for_its_own_move(node):
    moving = RING.with_moves({0: Move(3, OWN)})
    for _ in range(3):
        assert node.votes.ballot("d1").arrived_under(moving.version) == set()
        node.run_pass(moving)
        node.clock.advance(RING_KNOWN_S)
    assert node.votes.ballot("d1").arrived_under(moving.version) == {"0"}
    assert node.votes.ballot("d1").arrived_under(12345) == set()
    assert Backfill(node.votes, Fs(), node.clock, node.peers).lacking("d1", moving, OWN) is None
    node.run_pass()
    assert node.catching_up.lacking("d1", moving, OWN).is_second_round


def test_a_drive_that_is_rolled_back_by_two_passes_is_stale(tmp_path):
    node = Node(tmp_path)
    node.run_pass()
    (tmp_path / "snapshot").hardlink_to(node.drive / "votes/objects")
    for _ in range(2):
        node.clock.advance(30)
        node.run_pass()
    (tmp_path / "snapshot").replace(node.drive / "votes/objects")
    assert node.has() == set()


def test_a_pass_restores_the_record_that_reveals_an_emptied_drive(tmp_path):
    node = Node(tmp_path)
    node.run_pass()
    (tmp_path / "cache" / "votes-d1-objects").unlink()
    node.run_pass()
    assert node.has() == ASSIGNED
    shutil.rmtree(node.drive)
    node.drive.mkdir()
    assert node.has() == set()


def test_a_pass_does_not_overwrite_the_mark_of_an_engine_that_has_just_lost_data(node, monkeypatch):
    node.run_pass()
    node.clock.advance(3600)
    read = node.votes.ballot

    def read_before_the_loss(drive):
        state = read(drive)
        Fs().replace_file(str(node.drive / "votes" / "objects"), b"")
        return state

    with monkeypatch.context() as patch, pytest.raises(OSError, match="has changed meanwhile"):
        patch.setattr(node.votes, "ballot", read_before_the_loss)
        node.run_pass()
    assert node.has() == set()
