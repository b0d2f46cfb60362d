"""Planned changes of an erasure-coded ring, followed through all their steps with real builder and ring files."""

from collections import Counter
from operator import sub
from random import Random

import pytest

from objstore.backend.consistency.fault_tolerance import object_tolerance
from objstore.cluster.policies.layout import measured_layout, predicted_layout
from objstore.cluster.rebalance.changes import AddDrives, DrainDrive, NewDrive, RemoveDrive, ReplaceDrive
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.core.policy import ErasureScheme
from objstore.ring.formats.ring_file import load
from tests.support.clock import SimClock
from tests.support.ring_holder import make_erasure_etc, node

SHAPES = [
    ("2+2", 1, 5),
    ("2+2", 5, 1),
    ("3+3", 3, 3),
    ("4+2", 7, 1),
    ("4+2", 6, 2),
    ("5+3", 4, 3),
]
"""The scheme, the nodes, and the drives of each node. Every shape can spare a drive."""


class Rings:
    """The ring of policy 0 under a coordinator. Every new version is checked against the previous one."""

    def __init__(self, etc, scheme, nodes, drives):
        self.scheme = ErasureScheme(*map(int, scheme.split("+")))
        self.path = make_erasure_etc(etc, self.scheme, nodes=nodes, drives=drives, rings=("object",)) / "object.ring.gz"
        self.clock = SimClock()
        self.coordinator = RingCoordinator(etc, clock=self.clock)
        self.ring = load(self.path)
        self.moved = Counter()
        """The number of fragments that have moved, by (source, destination)."""

    def apply(self, change):
        """Applies the first step of a change. Returns False if it is refused."""
        plan = self.coordinator.plan(change)
        if not plan.refusals:
            self.coordinator.apply(change, plan.version)
            self._check(has_arrived=False, is_lost=getattr(change, "is_lost", False))
        return not plan.refusals

    def step(self):
        """Reports that all moves are complete, as the scheduler does. Returns whether another step has begun."""
        version = self.coordinator.version()
        has_moved = self.coordinator.go_on(version)
        if not has_moved:
            self.coordinator.end_moves(version)
        self._check(has_arrived=True, is_lost=False)
        return has_moved

    def finish(self):
        assert any(not self.step() for _ in range(12)), "the change does not end"

    def held_by(self, name):
        return sum(name_of(self.ring, device) == name for row in self.ring.rows for device in row)

    def _failed_nodes(self, ring):
        return object_tolerance(len(ring.rows), self.scheme).in_nodes(measured_layout(ring).slots_per_node)

    def _check(self, has_arrived, is_lost):
        before, after = self.ring, load(self.path)
        if not is_lost:
            assert min(map(sub, self._failed_nodes(after), self._failed_nodes(before), strict=False)) >= 0
        for partition in range(after.partition_count):
            old, new = ([name_of(ring, row[partition]) for row in ring.rows] for ring in (before, after))
            assert len(set(new)) == self.scheme.fragment_count
            changed = [index for index in range(len(new)) if old[index] != new[index]]
            if not has_arrived and (move := before.moves.get(partition)) and name_of(before, move.source) in new:
                # The move is cancelled, so its source must have its own index again.
                index = before.members(partition)[-1].shares
                assert is_lost and new[index] == name_of(before, move.source)
                old[index] = new[index]
                changed.remove(index)
            self.moved.update((old[index], new[index]) for index in changed)
            assert len(changed) <= 1 and not {new[index] for index in changed} & set(old), "fragments were reordered"
            if changed and not is_lost:
                assert has_arrived or partition not in before.moves, "two fragments are moving"
                source = after.members(partition)[-1]
                assert (name_of(after, source.id), source.shares) == (old[changed[0]], changed[0])
            elif not has_arrived and not is_lost:
                assert after.moves.get(partition) == before.moves.get(partition)
        self.ring = after


def name_of(ring, device_id):
    device = ring.devices[device_id]
    return int(device.ip.rpartition(".")[2]), device.device


def add(number, name, weight=100.0):
    return AddDrives(node(number), number, (NewDrive(name, weight),))


@pytest.mark.parametrize("shape", SHAPES, ids=str)
def test_a_change_of_one_drive_moves_only_its_share(tmp_path, shape):
    rings = Rings(tmp_path, *shape)
    for change, drive in [
        (add(1, "new"), (1, "new")),
        (ReplaceDrive(node(1), "d1", "other"), (1, "d1")),
        (DrainDrive(node(1), "new"), (1, "new")),
    ]:
        rings.moved.clear()
        before = rings.held_by(drive)
        rings.clock.advance(3600)
        assert rings.apply(change)
        rings.finish()
        share = abs(rings.held_by(drive) - before)
        assert share and share == sum(count for pair, count in rings.moved.items() if drive in pair)
        # Rounding the other drives' shares to whole partitions can move one more fragment for each of them.
        assert rings.moved.total() - share <= rings.ring.device_count // 2


def test_a_dead_node_is_exchanged_for_a_new_one_without_moving_any_other_fragment(tmp_path):
    rings = Rings(tmp_path, "2+2", 4, 1)
    before = [[name_of(rings.ring, device) for device in row] for row in rings.ring.rows]
    assert rings.apply(add(5, "d1")) and rings.apply(RemoveDrive(node(4), "d1", is_lost=True))
    after = [[name_of(rings.ring, device) for device in row] for row in rings.ring.rows]
    assert after == [[(5, "d1") if name == (4, "d1") else name for name in row] for row in before]
    assert not rings.ring.moves


def run_history(etc, seed):
    random = Random(seed)
    scheme, nodes, drives = random.choice(SHAPES)
    rings = Rings(etc, scheme, nodes, drives)
    for count in range(5):
        number, name = name_of(rings.ring, random.choice([each.id for each in rings.ring.devices if each]))
        is_live = random.random() < 0.5
        rings.apply(
            random.choice(
                [
                    add(random.randint(1, nodes + 1), f"new{count}", random.choice([30.0, 100.0, 400.0])),
                    DrainDrive(node(number), name),
                    ReplaceDrive(node(number), name, f"other{count}", is_lost=not is_live),
                    RemoveDrive(node(number), name, is_lost=True),
                ]
            )
        )
        if random.random() < 0.5:
            rings.step()
            rings.clock.advance(3600)
    rings.finish()
    predicted = predicted_layout(filter(None, rings.ring.devices), rings.scheme.fragment_count)
    assert measured_layout(rings.ring).slots_per_node <= predicted.slots_per_node and not rings.ring.moves


@pytest.mark.parametrize("seeds", [range(4), pytest.param(range(4, 50), marks=pytest.mark.long)], ids=str)
def test_overlapping_changes_keep_indexes_and_move_one_fragment_at_a_time(tmp_path, seeds):
    for seed in seeds:
        run_history(tmp_path / str(seed), seed)
