"""cluster/rebalance/full_drives.py: a short first step frees space on every full drive before the rest moves."""

from collections import Counter

import pytest

from objstore.cluster.rebalance.changes import AddDrives, NewDrive
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.plan import DriveUsage
from objstore.cluster.rebalance.steps import StepScheduler
from objstore.cluster.state.node_state import ClusterView, ObservedNode
from objstore.cluster.state.ring_install import RingState
from objstore.core.policy import ErasureScheme
from objstore.ring.formats.ring_file import load
from tests.support.clock import SimClock
from tests.support.ring_holder import PORTS, RINGS, make_erasure_etc, make_etc, node

GIB = 1 << 30
SHAPES = {
    "one copy": lambda etc: make_etc(etc, RINGS[:3], nodes=1, replicas=1, part_power=7),
    "three copies": lambda etc: make_etc(etc, RINGS[:3], nodes=1, drives=3, part_power=7),
    "2+2": lambda etc: make_erasure_etc(etc, ErasureScheme(2, 2), nodes=1, drives=4, part_power=7),
}


def addition(name="new"):
    return AddDrives(node(1), 1, (NewDrive(name, 100.0),))


def usage(partition_bytes, free_share):
    free = int(128 * partition_bytes * free_share)
    return DriveUsage({"object": partition_bytes}, {(node(1).ip, PORTS["object"], "d1"): free})


def object_rings(etc, coordinator):
    """Yields the current object ring, and then the one after each automatic step."""
    known = {(node(1).ip, port) for port in PORTS.values()}
    steps = StepScheduler(coordinator)
    while True:
        yield load(etc / "object.ring.gz")
        version = coordinator.version()
        converged = ObservedNode("n1", node(1).ip, 0.0, RingState(version, {}), "", version)
        if not steps.go_on(ClusterView("n1", version, {}, (converged,)), known):
            return


@pytest.mark.parametrize("shape", SHAPES)
def test_every_full_drive_gives_up_a_little_before_the_rest_moves(tmp_path, shape):
    etc = SHAPES[shape](tmp_path)
    coordinator, full = RingCoordinator(etc, clock=SimClock()), usage(30 * GIB, 0.01)
    old_drives = len(load(etc / "object.ring.gz").devices)
    assert "the first step moves only" in "".join(coordinator.plan(addition(), full).notes)
    coordinator.apply(addition(), coordinator.version(), full)
    short, released, rest, *_, last = object_rings(etc, coordinator)
    assert Counter(move.source for move in short.moves.values()) == dict.fromkeys(range(old_drives), 3)
    assert (released.rows, released.moves) == (short.rows, {})
    assert len(rest.moves) > len(short.moves) and not last.moves
    held = Counter(device for row in last.rows for device in row)
    assert len(held) == old_drives + 1 and max(held.values()) - min(held.values()) <= 1


def test_a_second_new_drive_joins_the_short_step(tmp_path):
    etc = SHAPES["three copies"](tmp_path)
    coordinator = RingCoordinator(etc, clock=SimClock())
    for name in ("new", "newer"):
        coordinator.apply(addition(name), coordinator.version(), usage(30 * GIB, 0.01))
    short, released, *_ = object_rings(etc, coordinator)
    assert 9 < len(short.moves) <= 2 * 9 + 3 and not released.moves


@pytest.mark.parametrize(
    "measured", [usage(30 * GIB, 0.3), usage(1 << 20, 0.01), DriveUsage()], ids=["space", "little data", "unknown"]
)
def test_any_other_addition_takes_one_step(tmp_path, measured):
    plan = RingCoordinator(SHAPES["one copy"](tmp_path), clock=SimClock()).plan(addition(), measured)
    assert (plan.step_count, plan.rings[-1].moves) == (1, 64)
