"""The coordinator's rules for clusters with an erasure-coded policy. tests/property/test_fragment_placement.py has the
moves themselves."""

import pytest

from objstore.cluster.rebalance.changes import Continue, DrainDrive, DrainNode, RemoveDrive, RemoveNode, ReplaceDrive
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.core.policy import ErasureScheme, Policy
from objstore.ring.formats.ring_file import load, save
from objstore.ring.policy_rings import policy_ring, ring_mismatch
from objstore.ring.reload import CHECK_INTERVAL_S, ReloadingRing
from tests.support.clock import SimClock
from tests.support.ring_holder import make_builder, make_erasure_etc, make_etc, node


def coordinator_of(etc, data, parity, **shape):
    return RingCoordinator(make_erasure_etc(etc, ErasureScheme(data, parity), **shape), clock=SimClock())


@pytest.mark.parametrize(
    ("scheme", "nodes", "drives", "change", "said"),
    [
        ((2, 2), 4, 1, DrainDrive(node(1), "d1"), "4 replicas need 4 drives, and 3 would be left"),
        ((2, 2), 4, 1, RemoveDrive(node(1), "d1", is_lost=True), "or replace the drive"),
        ((4, 2), 6, 2, DrainNode(node(1)), "would hold 2 fragments of an object, so writes would continue with 0"),
        ((3, 3), 3, 3, DrainNode(node(1)), "so writes would continue with 0 failed nodes instead of 1"),
        ((6, 2), 3, 4, RemoveNode(node(1), is_lost=True), "have fewer than 6 fragments on other drives"),
    ],
    ids=["too few drives", "lost without a spare", "six nodes", "three nodes", "last fragments"],
)
def test_a_change_that_breaks_the_guarantees_is_refused(tmp_path, scheme, nodes, drives, change, said):
    assert said in "; ".join(coordinator_of(tmp_path, *scheme, nodes=nodes, drives=drives).plan(change).refusals)


def test_a_dead_node_is_removed_although_the_others_then_hold_more_fragments(tmp_path):
    plan = coordinator_of(tmp_path, 4, 2, nodes=6, drives=2).plan(RemoveNode(node(1), is_lost=True))
    assert not plan.refusals and any("instead of 1, until a node is added" in note for note in plan.notes)


def test_a_replaced_drive_stays_a_member_of_every_ring_and_can_be_removed_afterwards(tmp_path):
    coordinator = coordinator_of(tmp_path, 2, 1, nodes=3)
    version = coordinator.apply(ReplaceDrive(node(1), "d1", "d2"), coordinator.version()).version
    for name in ("account", "container", "object"):
        members = load(tmp_path / f"{name}.ring.gz").members(0)
        assert (members[-1].name, members[members[-1].shares].name) == ("d1", "d2")
    coordinator.end_moves(version)
    assert not coordinator.plan(RemoveDrive(node(1), "d1", left=0)).refusals


def test_the_databases_gain_one_replica_in_each_step(tmp_path):
    coordinator = coordinator_of(tmp_path, 3, 3, nodes=3, drives=2)
    coordinator.schedule_database_growth()
    counts, before = [], load(tmp_path / "container.ring.gz")
    while coordinator.following().has_more:
        coordinator.go_on(coordinator.version())
        after = load(tmp_path / "container.ring.gz")
        assert after.rows[:-1] == before.rows
        counts.append(after.replica_count)
        before = after
    assert counts == [4, 5, 6]


def test_a_ring_with_another_replica_count_is_neither_changed_nor_loaded(tmp_path):
    coordinator, policy = coordinator_of(tmp_path, 2, 2), Policy(0, "cold", erasure=ErasureScheme(2, 2))
    clock = SimClock()
    served = ReloadingRing(
        tmp_path / "object.ring.gz", clock=clock, problem_of=lambda ring: ring_mismatch(policy, ring)
    )
    assert served.current.replica_count == 4
    make_etc(tmp_path, ("object",), replicas=3)
    clock.advance(CHECK_INTERVAL_S)
    assert served.current.replica_count == 4
    assert "it has 3 replicas, but 2+2 needs one for each of its 4" in coordinator.plan(Continue()).refusals[0]
    assert policy_ring(tmp_path, policy).find() is None
    save(make_builder(nodes=3, replicas=4).to_ring(), tmp_path / "object.ring.gz")
    assert "a partition is on only 3 drives" in ring_mismatch(policy, load(tmp_path / "object.ring.gz"))
