"""The coordinator's rules for clusters with an erasure-coded policy. tests/property/test_fragment_placement.py has the
moves themselves."""

import pytest

from objstore.backend.consistency.fault_tolerance import slots_per_node
from objstore.cluster.rebalance.changes import (
    AddDrives,
    Continue,
    DrainDrive,
    DrainNode,
    NewDrive,
    RemoveDrive,
    RemoveNode,
    ReplaceDrive,
)
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.plan import DriveUsage
from objstore.core.policy import ErasureScheme, Policy
from objstore.ring.formats.ring_file import load, save
from objstore.ring.policy_rings import policy_ring, ring_mismatch
from objstore.ring.reload import CHECK_INTERVAL_S, ReloadingRing
from tests.support.clock import SimClock
from tests.support.ring_holder import PORTS, make_builder, make_erasure_etc, make_etc, node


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


def test_growth_is_undone_node_by_node_when_the_reduced_tolerance_is_accepted(tmp_path):
    coordinator = coordinator_of(tmp_path, 2, 2, nodes=4, drives=4, part_power=4)
    for number, most, needs_consent in (4, 2, True), (3, 2, False), (2, 4, True):
        assert ("--reduce-tolerance" in "".join(coordinator.plan(DrainNode(node(number))).refusals)) == needs_consent
        coordinator.apply(DrainNode(node(number), reduce_tolerance=True), coordinator.version())
        while coordinator.following().has_more:
            coordinator.go_on(coordinator.version())
        coordinator.end_moves(coordinator.version())
        coordinator.apply(RemoveNode(node(number), left=0), coordinator.version())
        ring = load(tmp_path / "object.ring.gz")
        assert slots_per_node(ring.rows, ring.devices) == most
        assert all(len({each.id for each in ring.primaries(partition)}) == 4 for partition in range(16))


def test_an_accepted_drain_states_what_it_gives_up_and_blocks_no_later_change(tmp_path):
    coordinator = coordinator_of(tmp_path, 2, 2, nodes=4, drives=2, part_power=4)
    coordinator.apply(AddDrives(node(1), 1, (NewDrive("new", 100.0),)), coordinator.version())
    change = DrainNode(node(4), reduce_tolerance=True)
    assert (
        "object ring: a node would hold 2 fragments of an object, so writes would continue with 0 failed nodes instead "
        "of 1, reads would continue with 1 instead of 2, and data would survive with 1 instead of 2"
    ) in coordinator.plan(change).notes
    coordinator.apply(change, coordinator.version())
    assert not coordinator.plan(DrainNode(node(4))).refusals
    assert not coordinator.plan(AddDrives(node(2), 2, (NewDrive("new", 100.0),))).refusals


@pytest.mark.parametrize("is_accepted", [False, True])
@pytest.mark.parametrize(
    ("drives", "free", "said"), [(1, 10**9, "4 replicas need 4 drives"), (2, 10, "has only 10 free")]
)
def test_a_drain_that_the_other_drives_cannot_hold_is_refused_without_advising_the_flag(
    tmp_path, is_accepted, drives, free, said
):
    coordinator = coordinator_of(tmp_path, 2, 2, nodes=4, drives=drives, part_power=4)
    usage = DriveUsage({"object": 1000}, {(node(1).ip, PORTS["object"], "d1"): free})
    refusals = "; ".join(coordinator.plan(DrainNode(node(4), is_accepted), usage).refusals)
    assert said in refusals and "--reduce-tolerance" not in refusals and "lower" not in refusals


def test_a_dead_node_is_removed_although_the_others_then_hold_more_fragments(tmp_path):
    plan = coordinator_of(tmp_path, 4, 2, nodes=6, drives=2).plan(RemoveNode(node(1), is_lost=True))
    assert not plan.refusals and any("instead of 2, until a node is added" in note for note in plan.notes)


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
