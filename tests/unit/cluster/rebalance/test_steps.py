"""cluster/rebalance/steps.py with the ring coordinator: a step starts only on evidence, and only if it was
requested."""

import dataclasses

import pytest

from objstore.cli.ring_builder.command import main as ring_builder
from objstore.cluster.rebalance.changes import Continue, DrainNode
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.rebalance.steps import StepScheduler
from objstore.cluster.state.node_state import ClusterView, ObservedNode, cluster_view_of
from objstore.cluster.state.ring_install import RingState
from objstore.cluster.state.ring_manifest import read_manifest
from objstore.cluster.strict_json import Fields
from objstore.ring.formats.ring_file import load
from objstore.runtime.disk.fs import Fs
from tests.support.clock import SimClock
from tests.support.members import make_members
from tests.support.ring_holder import make_etc, node

RINGS = ("account", "container", "object")
MEMBERS = make_members(6)


class Cluster:
    """Six nodes of two drives, one of which is drained; 3 replicas of which several may be on its drives."""

    def __init__(self, etc, change=None):
        self.etc = make_etc(etc, RINGS, nodes=6, drives=2, part_power=6)
        self.clock = SimClock()
        self.holder = RingCoordinator(self.etc, None, self.clock)
        # Two changes at once, so that the second has partitions to wait for.
        self.holder.apply(DrainNode(node(1)), self.holder.version())
        self.holder.apply(change or DrainNode(node(2)), self.holder.version())
        self.steps = StepScheduler(self.holder)

    def facts(self, **others):
        """Every node has these rings, and everything is in its place, but for `others`: name → fields of its fact."""
        version = self.holder.version()
        rings = RingState(version, {})
        nodes = [ObservedNode(each.name, each.ip, 0.0, rings, "", version) for each in MEMBERS.nodes]
        nodes = [dataclasses.replace(each, **others.get(each.name, {})) for each in nodes]
        return ClusterView("n1", version, {}, tuple(nodes))

    def go_on(self, members=MEMBERS, **others):
        return self.steps.go_on(self.facts(**others), members.server_addresses())

    def text(self, members=MEMBERS, **others):
        return self.steps.text(self.facts(**others), members.server_addresses())

    def rows(self):
        return {name: [list(row) for row in load(self.etc / f"{name}.ring.gz").rows] for name in RINGS}

    def moves(self):
        """How many old replicas are still in a quorum."""
        return sum(len(load(self.etc / f"{name}.ring.gz").moves) for name in RINGS)

    def held(self, *numbers):
        """Partition replicas on nodes."""
        total = 0
        for name in RINGS:
            ring = load(self.etc / f"{name}.ring.gz")
            ids = {device.id for device in ring.devices if device and device.ip in {node(n).ip for n in numbers}}
            total += sum(row.count(each) for row in ring.rows for each in ids)
        return total


@pytest.fixture
def cluster(tmp_path):
    return Cluster(tmp_path / "etc")


def test_steps_follow_until_the_drained_nodes_are_empty_without_an_hour_passing(cluster):
    assert cluster.held(1, 2) > 0
    count = 0
    while cluster.go_on():
        count += 1
        assert count < 10
    assert cluster.held(1, 2) == 0 and count >= 1
    assert cluster.moves() == 0
    assert cluster.text() == "" and not read_manifest(cluster.etc, Fs()).has_more
    assert not cluster.go_on()


def test_a_step_moves_one_replica_of_a_partition_at_the_most(cluster):
    before = cluster.rows()
    while cluster.go_on():
        after = cluster.rows()
        for name in RINGS:
            for parts in zip(*before[name], *after[name], strict=True):
                assert len(set(parts[3:]) - set(parts[:3])) <= 1
        before = after


@pytest.mark.sampled
@pytest.mark.parametrize(
    "fact",
    [
        {"settled": 0},
        {"settled": 1},
        {"settled": 99},
        {"rings": RingState(1, {})},
        {"problem": "n3: 10.0.0.3:6199: Connection refused"},
        {"problem": "n3: object.ring.gz was copied there by hand and is kept"},
    ],
    ids=str,
)
def test_nothing_follows_while_a_node_has_not_said_that_all_is_in_place_however_long_that_is(cluster, fact):
    before = cluster.rows()
    cluster.clock.advance(10 * 24 * 3600)
    assert not cluster.go_on(n3=fact)
    assert cluster.text(n3=fact).endswith("waiting for: n3")
    assert cluster.rows() == before
    assert cluster.go_on()


def test_facts_of_rings_that_are_not_these_any_more_are_no_evidence(cluster):
    old = cluster.facts()
    cluster.holder.apply(DrainNode(node(3)), cluster.holder.version())
    assert not cluster.steps.go_on(old, MEMBERS.server_addresses())


WITH_FOREIGN = make_members(5)
"""Without n6, whose drives are in the rings all the same."""


def test_drives_of_no_member_hold_a_step_up_and_are_named(cluster):
    before = cluster.rows()
    cluster.clock.advance(24 * 3600)
    assert not cluster.go_on(WITH_FOREIGN) and cluster.rows() == before
    assert "waiting for: 10.0.0.6:6200 (not a member)" in cluster.text(WITH_FOREIGN)


def test_paused_steps_wait_until_resumed_whatever_else_changes(cluster):
    cluster.holder.pause(True)
    before = cluster.rows()
    assert cluster.moves() and cluster.go_on()
    assert (cluster.rows(), cluster.moves()) == (before, 0) and not cluster.go_on()
    assert "objstore ring resume" in cluster.text()
    again = RingCoordinator(cluster.etc, None, cluster.clock)
    again.apply(DrainNode(node(3)), again.version())
    before = cluster.rows()
    cluster.go_on()
    assert read_manifest(cluster.etc, Fs()).is_paused and not cluster.go_on() and cluster.rows() == before
    cluster.holder.pause(False)
    assert cluster.go_on()


def test_work_by_hand_ends_what_would_have_followed(cluster):
    path = str(cluster.etc / "object.builder")
    assert ring_builder([path, "set_weight", "d8", "50"]) == 0
    before = cluster.rows()
    assert cluster.text() == "the old replicas leave the quorum now"
    assert cluster.go_on() and not cluster.go_on()
    assert (cluster.text(), cluster.rows(), cluster.moves()) == ("", before, 0)


def test_a_ring_that_came_by_hand_ends_it_as_well(cluster):
    before = (cluster.etc / "object.ring.gz").read_bytes()
    foreign = (cluster.etc / "account.ring.gz").read_bytes()
    (cluster.etc / "object.ring.gz").write_bytes(foreign)
    assert not cluster.go_on()
    assert (cluster.etc / "object.ring.gz").read_bytes() == foreign
    (cluster.etc / "object.ring.gz").write_bytes(before)
    rows = cluster.rows()
    cluster.go_on()
    assert not cluster.go_on() and (cluster.rows(), cluster.moves()) == (rows, 0)


@pytest.mark.parametrize(
    ("fact", "named"), [({"age_s": None}, "n3"), ({"age_s": 60.0}, "n3"), ({"unavailable": ("d2",)}, "n3/d2")], ids=str
)
def test_the_node_or_drive_that_holds_up_all_others_is_named(cluster, fact, named):
    others = {"n3": {"settled": 0, **fact}, "n4": {"settled": 0}}
    assert f"waiting for: n3, n4; unavailable: {named} (bring it back" in cluster.text(**others)
    facts = cluster.facts(**others)
    assert cluster_view_of(Fields(facts.to_json(), "facts")) == facts


def test_a_change_of_one_step_has_nothing_that_follows(tmp_path):
    etc = make_etc(tmp_path / "etc", RINGS)
    holder = RingCoordinator(etc, None, SimClock())
    holder.apply(Continue(), holder.version())
    assert not holder.following().has_more


def test_after_a_hand_over_the_new_coordinator_goes_on_and_a_rebuilt_one_does_not(cluster):
    assert RingCoordinator(cluster.etc, None, cluster.clock).following().has_more
    for path in cluster.etc.glob("*.builder"):
        path.unlink()
    again = RingCoordinator(cluster.etc, None, cluster.clock)
    again.rebuild_from_rings()
    assert not again.following().has_more


def test_who_only_looks_says_that_the_step_would_be_refused_and_changes_nothing(cluster):
    class Refusing(RingCoordinator):
        def check_next_step(self, expected_version):
            raise ChangeRefused("n4/d1 has no room")

    steps = StepScheduler(Refusing(cluster.etc, None, cluster.clock))
    before, known = cluster.rows(), MEMBERS.server_addresses()
    assert "waiting for: n3" in steps.foreseen(cluster.facts(n3={"settled": 0}), known)
    assert steps.foreseen(cluster.facts(), known).startswith("stopped: n4/d1 has no room")
    assert cluster.steps.foreseen(cluster.facts(), known) == "the next step follows now"
    assert cluster.rows() == before


def test_what_it_waits_for_travels_to_all_nodes(cluster):
    facts = dataclasses.replace(cluster.facts(), steps="the next step follows now")
    assert cluster_view_of(Fields(facts.to_json(), "facts")) == facts
