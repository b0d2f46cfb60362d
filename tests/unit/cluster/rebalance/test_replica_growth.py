"""cluster/rebalance/replica_growth.py: the replica count rises by one in each automatic step."""

import random

import pytest

from objstore.cluster.rebalance.changes import (
    AddDrives,
    Continue,
    InvalidChange,
    NewDrive,
    RaiseReplicas,
    from_json,
    to_json,
)
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.rebalance.plan import DriveUsage
from objstore.cluster.setup.ini_templates import swift_conf
from objstore.cluster.status.policies import replica_advice
from objstore.core.policy import ErasureScheme
from objstore.ring.builder.file import load_builder, save_builder
from objstore.ring.formats.ring_file import load, save
from objstore.runtime.config.cluster import load_cluster
from tests.support.clock import SimClock
from tests.support.recording_fs import PowerCut, RecordingFs
from tests.support.ring_holder import PORTS, RINGS, make_erasure_etc, make_etc, node


def make(tmp_path, **options):
    etc = make_etc(tmp_path / "etc", **{"nodes": 3, "replicas": 1} | options)
    (etc / "swift.conf").write_text(swift_conf("prefix", "suffix", ["gold", "silver"]))
    return etc


def coordinator(etc, fs=None):
    return RingCoordinator(etc, fs, SimClock())


def rings(etc):
    return {
        path.name.removesuffix(".ring.gz"): load(path)
        for path in sorted(etc.glob("*.ring.gz"), key=lambda path: path.name.split("."))
    }


def counts(etc):
    return [ring.replica_count for ring in rings(etc).values()]


def apply(etc, change, usage=None):
    coordinator(etc).apply(change, coordinator(etc).version(), usage)


def steps(etc):
    """Takes the automatic steps, each in a new coordinator as after a restart, and yields the rings after each."""
    while (manifest := coordinator(etc).following()).has_more:
        if coordinator(etc).go_on(manifest.version):
            yield rings(etc)


@pytest.mark.sampled
@pytest.mark.parametrize("seed", range(8))
def test_a_step_adds_one_replica_and_keeps_all_others_in_place(tmp_path, seed):
    chance = random.Random(seed)
    etc = make(tmp_path, nodes=chance.choice((1, 2)), drives=chance.choice((1, 2)), part_power=4)
    for number in range(3, chance.choice((5, 6))):
        weights = chance.choices((30.0, 100.0, 400.0), k=chance.choice((1, 2)))
        apply(etc, AddDrives(node(number), number, tuple(NewDrive(f"d{n}", w) for n, w in enumerate(weights))))
    before = rings(etc)
    apply(etc, RaiseReplicas(3))
    assert counts(etc) == [1] * 4, "the first replica waits for evidence too"
    for after in steps(etc):
        for name, ring in after.items():
            old = before[name].rows
            assert len(ring.rows) == 3 if len(old) == 3 else (ring.rows[:-1], ring.moves) == (old, {})
        before = after
    assert counts(etc) == [3] * 4 and not coordinator(etc).following().replicas
    for ring in before.values():
        assert all(len({each.device.ip for each in ring.primaries(p)}) == 3 for p in range(ring.partition_count))


def test_the_plan_has_every_new_replica(tmp_path):
    plan = coordinator(make(tmp_path)).plan(RaiseReplicas(3), DriveUsage({"object": 1000}))
    assert [[step.moves for step in ring.steps] for ring in plan.rings] == [[0, 32, 32]] * 4
    assert plan.bytes == 64_000 and "object-1 ring: 1 to 3 replicas" in plan.notes


def test_one_policy_grows_with_the_databases(tmp_path):
    etc = make(tmp_path)
    apply(etc, RaiseReplicas(2, "silver"))
    assert len(list(steps(etc))) == 1 and counts(etc) == [2, 2, 1, 2]


def test_an_erasure_coded_policy_keeps_its_fragments(tmp_path):
    etc = make_erasure_etc(tmp_path / "etc", ErasureScheme(2, 1), nodes=5)
    assert "expected the name of a replicated policy" in coordinator(etc).plan(RaiseReplicas(5, "cold")).refusals[0]
    apply(etc, RaiseReplicas(5))
    assert len(list(steps(etc))) >= 2 and counts(etc) == [5, 5, 3]


FREE = {("10.0.0.2", PORTS["object"], "d1"): 30_000}


@pytest.mark.parametrize(
    ("options", "change", "usage", "reason"),
    [
        ({"nodes": 2}, RaiseReplicas(3), None, "3 replicas need 3 drives, and it has 2"),
        ({"replicas": 3}, RaiseReplicas(2), None, "does not lower"),
        ({"replicas": 3, "drives": 2}, RaiseReplicas(4), None, "with 0 failed nodes instead of 1"),
        ({}, RaiseReplicas(3, "bronze"), None, r"replicated policy \(gold, silver\)"),
        ({}, RaiseReplicas(3), DriveUsage({"object": 1000, "object-1": 1000}, FREE), "10.0.0.2:6200/d1 would receive"),
    ],
    ids=["too few drives", "lower", "less tolerance", "unknown policy", "two policies that fit only alone"],
)
def test_a_refused_change_schedules_nothing(tmp_path, options, change, usage, reason):
    etc = make(tmp_path, **options)
    with pytest.raises(ChangeRefused, match=reason):
        apply(etc, change, usage)
    assert not list(steps(etc))


def test_the_plan_notes_replicas_that_share_a_node(tmp_path):
    plan = coordinator(make(tmp_path, nodes=2, drives=2)).plan(RaiseReplicas(3))
    assert "a node will hold 2 replicas of a partition, until there are 3 nodes" in plan.notes and not plan.refusals


def test_the_current_count_ends_the_growth(tmp_path):
    etc = make(tmp_path)
    apply(etc, RaiseReplicas(3))
    next(steps(etc))
    apply(etc, RaiseReplicas(2))
    assert not list(steps(etc)) and counts(etc) == [2] * 4


def test_a_manual_change_ends_the_growth(tmp_path):
    etc = make(tmp_path)
    apply(etc, RaiseReplicas(3))
    builder = load_builder(etc / "object.builder")
    builder.set_min_part_hours(2)
    save_builder(builder, etc / "object.builder")
    save(builder.to_ring(), etc / "object.ring.gz")
    apply(etc, Continue())
    assert not list(steps(etc)) and counts(etc) == [1] * 4


def test_a_new_node_adds_no_replica_before_its_step_and_does_not_end_the_growth(tmp_path):
    etc = make(tmp_path)
    apply(etc, RaiseReplicas(3))
    next(steps(etc))
    apply(etc, AddDrives(node(4), 4, (NewDrive("d1", 100.0),)))
    assert counts(etc) == [2] * 4
    assert list(steps(etc)) and counts(etc) == [3] * 4


def test_a_power_cut_during_a_step_leaves_one_count_in_all_rings_and_the_growth_continues(tmp_path):
    for effects in range(0, 200, 7):
        etc = make(tmp_path / str(effects), part_power=2)
        apply(etc, RaiseReplicas(3))
        try:
            coordinator(etc, RecordingFs(stop_after=effects)).go_on(coordinator(etc).version())
            break
        except PowerCut:
            coordinator(etc).repair()
        assert counts(etc) in ([1] * 4, [2] * 4)
        assert list(steps(etc)) and counts(etc) == [3] * 4
    assert 0 < effects < 196


@pytest.mark.parametrize("fields", [{"count": 0}, {"count": 101}, {"count": 2.5}, {"policy": "a\nb"}, {"policy": None}])
def test_a_peer_cannot_send_an_invalid_change(fields):
    assert from_json(to_json(RaiseReplicas(3))) == RaiseReplicas(3)
    with pytest.raises(InvalidChange):
        from_json(to_json(RaiseReplicas(3)) | fields)


@pytest.mark.parametrize(
    ("options", "few", "advised"),
    [
        ({"nodes": 1}, RINGS, None),
        ({"nodes": 2}, RINGS, "2"),
        ({"nodes": 2, "drives": 3, "replicas": 2}, RINGS, None),
        ({"nodes": 5, "replicas": 2}, RINGS, "3"),
        ({"nodes": 1, "drives": 4}, RINGS, "3"),
        ({"nodes": 4}, ("object",), "3 --policy gold"),
        ({"nodes": 4}, ("object-1",), None),
        ({"nodes": 6}, (), None),
    ],
)
def test_status_advises_up_to_three_replicas(tmp_path, options, few, advised):
    etc = make(tmp_path, **options | {"replicas": 3})
    make_etc(etc, few, **{"replicas": 1} | options)
    found = replica_advice(load_cluster(etc).policies, rings(etc), "/my dir")
    assert [text.partition("count: ")[2] for text in found] == [
        f"objstore ring replicas --cluster '/my dir' {advised}"
    ][: bool(advised)]


def new_drive(**options):
    return AddDrives(node(1), 1, (NewDrive("new", 100.0),), **options)


def test_a_plan_that_spreads_the_only_copy_says_so_and_offers_a_second_one(tmp_path):
    etc = make(tmp_path, nodes=1, part_power=4)
    *_, gold, silver, offer = coordinator(etc).plan(new_drive()).notes
    assert "gold keeps one copy" in gold and "loses up to 50% of the objects" in silver and "--second-copy" in offer
    apply(etc, from_json(to_json(new_drive(second_copy=True))))
    assert {device for ring in rings(etc).values() for device in ring.rows[0]} == {0}, "nothing moves"
    assert len(list(steps(etc))) == 1
    assert all([set(row) for row in ring.rows] == [{0}, {1}] for ring in rings(etc).values())


def test_a_second_copy_that_does_not_fit_is_neither_offered_nor_added(tmp_path):
    etc = make(tmp_path, nodes=1, part_power=4)
    usage = DriveUsage({"object": 1000}, {(node(1).ip, PORTS["object"], "new"): 10_000})
    plan = coordinator(etc).plan(new_drive(), usage)
    assert not plan.refusals and "a second copy is not possible now" in plan.notes[-1]
    with pytest.raises(ChangeRefused, match="would receive"):
        apply(etc, new_drive(second_copy=True), usage)


def test_a_store_with_several_copies_is_offered_no_second_one(tmp_path):
    etc = make(tmp_path, replicas=3, part_power=4)
    assert "copy" not in "".join(coordinator(etc).plan(new_drive()).notes)
    assert "leave out --second-copy" in coordinator(etc).plan(new_drive(second_copy=True)).refusals[0]
