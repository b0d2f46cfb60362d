"""cluster/rebalance/power_growth.py with the coordinator and its steps: the partition power rises one state at a
time."""

import dataclasses
import io
import json

import pytest

from objstore.cli.ring_builder.command import main as ring_builder
from objstore.cluster.rebalance.changes import (
    AddDrives,
    Continue,
    DrainDrive,
    InvalidChange,
    NewDrive,
    RaisePower,
    RemoveDrive,
    ReplaceDrive,
    from_json,
    to_json,
)
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.power_growth import power_advice
from objstore.cluster.rebalance.steps import StepScheduler
from objstore.cluster.setup.ini_templates import swift_conf
from objstore.cluster.setup.init import InitPlan
from objstore.cluster.state.node_state import ClusterView, LayoutReport, NodeState, ObservedNode, node_state_of
from objstore.cluster.state.ring_install import RingState
from objstore.cluster.strict_json import Fields
from objstore.ring.builder.new_device import NewDevice
from objstore.ring.builder.state import RingBuilder
from objstore.ring.formats.ring_file import load
from objstore.ring.model import Move, Ring, RingHeader
from objstore.ring.moves import moves_between
from tests.support.clock import SimClock
from tests.support.members import make_members
from tests.support.ring_holder import make_etc, node

MEMBERS = make_members(4)
NEW_DRIVE = AddDrives(node(1), 1, (NewDrive("new", 100.0),))


class Cluster:
    """Four nodes whose rings have the power 4. Every call uses a new coordinator, as after a restart."""

    def __init__(self, etc):
        self.etc = make_etc(etc, nodes=4, drives=2, part_power=4)
        (self.etc / "swift.conf").write_text(swift_conf("prefix", "suffix", ["gold", "silver"]))

    @property
    def coordinator(self):
        return RingCoordinator(self.etc, None, SimClock())

    def apply(self, change):
        self.coordinator.apply(change, self.coordinator.version())

    def facts(self, **others):
        """Every node has finished everything, except for `others`, which maps a name to fields of its ObservedNode."""
        version = self.coordinator.version()
        done = {"rings": RingState(version, {}), "settled": version, "layout": LayoutReport(version)}
        nodes = [ObservedNode(each.name, each.ip, 0.0, **done) for each in MEMBERS.nodes]
        return ClusterView("n1", version, {}, tuple(dataclasses.replace(n, **others.get(n.name, {})) for n in nodes))

    def _steps(self):
        return StepScheduler(self.coordinator)

    def go_on(self, **others):
        return self._steps().go_on(self.facts(**others), MEMBERS.server_addresses())

    def text(self, **others):
        return self._steps().text(self.facts(**others), MEMBERS.server_addresses())

    def finish(self):
        for _ in range(20):
            self.go_on()
        assert self.text() == ""

    def ring(self, name="object"):
        return load(self.etc / f"{name}.ring.gz")

    def states(self):
        return [self.ring(name).power_state for name in ("account", "container", "object", "object-1")]


@pytest.fixture
def cluster(tmp_path):
    return Cluster(tmp_path / "etc")


def test_the_rings_pass_through_every_state_and_no_name_changes_its_drives(cluster):
    before, states = cluster.ring(), []
    cluster.apply(RaisePower(6))
    while cluster.go_on():
        (state,) = set(cluster.states())
        states.append(state)
        ring = cluster.ring()
        assert all(
            ring.members(each) == before.members(each >> (ring.part_power - 4)) for each in range(2**state.power)
        )
    assert states == [(4, 5), (5, 5), (5, None), (5, 6), (6, 6), (6, None)]
    assert cluster.text() == "" and not cluster.coordinator.following().is_growing


def test_one_policy_grows_with_the_databases(cluster):
    cluster.apply(RaisePower(5, "silver"))
    cluster.finish()
    assert [state.power for state in cluster.states()] == [5, 5, 4, 5]


DOWN = {"age_s": None, "layout": None, "problem": "refused"}


@pytest.mark.parametrize(
    ("others", "text"),
    [
        ({"n2": {"layout": LayoutReport(0, ("d1",))}}, "waiting for: n2/d1"),
        ({"n2": {"layout": LayoutReport(1)}}, "waiting for: n2"),
        ({"n2": {"layout": None}}, "waiting for: n2"),
        ({"n2": {"problem": "a ring was copied there by hand"}}, "waiting for: n2"),
        (
            {"n2": DOWN, "n3": DOWN},
            "waiting for: a majority of the nodes; unavailable, and converted on return: n2, n3",
        ),
    ],
)
def test_a_step_waits_for_evidence_and_says_so(cluster, others, text):
    cluster.apply(RaisePower(5))
    assert cluster.go_on() and not cluster.go_on(**others)
    assert cluster.text(**others).startswith("the partition power is 4 (prepared) and rises to 5; ")
    assert cluster.text(**others).endswith(text)


def test_steps_do_not_wait_for_a_node_that_is_down(cluster):
    cluster.apply(RaisePower(5))
    assert [cluster.go_on(n2=DOWN, n3={"settled": 0}) for _ in range(4)] == [True, True, True, False]


def test_steps_can_be_paused(cluster):
    cluster.apply(RaisePower(5))
    cluster.coordinator.pause(True)
    assert not cluster.go_on() and "paused" in cluster.text()


@pytest.mark.sampled
@pytest.mark.parametrize("steps", range(4))
def test_a_coordinator_that_has_only_the_rings_continues(cluster, steps):
    cluster.apply(RaisePower(6))
    for _ in range(steps):
        cluster.go_on()
    for path in (*cluster.etc.glob("*.builder"), cluster.etc / "rings.json"):
        path.unlink()
    cluster.coordinator.rebuild_from_rings()
    cluster.finish()
    assert set(cluster.states()) == {(6, None)}


def test_a_lower_power_ends_the_growth_after_the_current_doubling(cluster):
    cluster.apply(RaisePower(8))
    cluster.go_on()
    cluster.apply(RaisePower(4))
    cluster.finish()
    assert set(cluster.states()) == {(5, None)}


def test_the_power_rises_after_the_moves_of_an_earlier_change(cluster):
    cluster.apply(NEW_DRIVE)
    cluster.apply(RaisePower(5))
    assert not cluster.go_on(n2={"settled": 0}) and cluster.text().endswith("the partition power rises afterwards")
    while cluster.ring().next_part_power is None:
        cluster.go_on()
    assert not cluster.ring().moves


@pytest.mark.parametrize("change", [NEW_DRIVE, DrainDrive(node(1), "d1"), ReplaceDrive(node(1), "d1", "x"), Continue()])
def test_no_change_moves_replicas_during_a_doubling(cluster, change):
    cluster.apply(RaisePower(5))
    cluster.go_on()
    assert "the partition power is being raised" in cluster.coordinator.plan(change).refusals[0]


@pytest.mark.parametrize("steps", [1, 2])
def test_a_lost_drive_can_be_removed_during_a_doubling_and_only_its_replicas_move(cluster, steps):
    cluster.apply(RaisePower(6))
    for _ in range(steps):
        cluster.go_on()
    before = cluster.ring()
    cluster.apply(RemoveDrive(node(1), "d1", is_lost=True))
    pairs = zip(before.rows, cluster.ring().rows, strict=True)
    assert {old for rows in pairs for old, new in zip(*rows, strict=True) if old != new} == {0}
    cluster.finish()
    assert set(cluster.states()) == {(6, None)}


def test_both_halves_of_a_partition_inherit_its_move(cluster):
    builder = RingBuilder.from_ring(cluster.ring(), 1)
    before = builder.to_ring()
    move = Move(next(before.handoffs(3)).id, before.primaries(3)[0].id)
    builder.advance_part_power("settled"), builder.advance_part_power("prepared")
    assert moves_between(before, builder.to_ring(), {3: move}) == {6: move, 7: move}


@pytest.mark.parametrize(
    ("change", "reason"), [(RaisePower(3), "cannot be lowered"), (RaisePower(5, "bronze"), "(gold, silver)")]
)
def test_refusals(cluster, change, reason):
    assert reason in cluster.coordinator.plan(change).refusals[0]


def test_the_present_power_changes_nothing(cluster):
    version = cluster.coordinator.version()
    cluster.apply(RaisePower(4))
    assert cluster.coordinator.version() == version and cluster.text() == ""


@pytest.mark.parametrize("layout", [None, LayoutReport(7, ("d1",))])
def test_a_report_survives_the_wire(layout):
    state = NodeState((1, 1), "ab", RingState(7, {}), layout=layout)
    assert node_state_of(Fields.parse(json.dumps(state.to_json()).encode(), "state")) == state


def test_the_change_survives_the_wire_and_is_bounded():
    assert from_json(to_json(RaisePower(12, "gold"))) == RaisePower(12, "gold")
    with pytest.raises(InvalidChange, match="expected 1 to 24"):
        from_json(to_json(RaisePower(25)))


@pytest.mark.parametrize(
    ("power", "replicas", "drives", "wanted"),
    [(InitPlan().part_power, 1, 10, None), (10, 3, 30, None), (10, 3, 31, 11), (10, 3, 1000, 16), (2, 3, 3, None)],
)
def test_the_advice_names_the_smallest_sufficient_power(power, replicas, drives, wanted):
    devices = [NewDevice(1, "10.0.0.1", 6200, f"d{number}", 1.0).with_id(number) for number in range(drives)]
    ring = Ring(RingHeader(32 - power), [[0] * 2**power] * replicas, devices)
    assert [text.split()[-1] for text in power_advice({"object": ring})] == ([str(wanted)] if wanted else [])


def test_adding_a_drive_gives_the_advice_until_it_is_followed(cluster):
    assert cluster.coordinator.plan(NEW_DRIVE).notes[-1].endswith("objstore ring power --cluster DIR 9")
    cluster.apply(RaisePower(9))
    assert "ring power" not in str(cluster.coordinator.plan(NEW_DRIVE).notes)


@pytest.mark.parametrize(
    ("commands", "code", "state"),
    [
        (["prepare_increase"], 0, (4, 5)),
        (["prepare_increase", "increase"], 0, (5, 5)),
        (["prepare_increase", "increase", "finish_increase"], 0, (5, None)),
        (["prepare_increase", "cancel_increase"], 0, (4, 4)),
        (["prepare_increase", "cancel_increase", "finish_increase"], 0, (4, None)),
        (["increase"], 2, (4, None)),
        (["prepare_increase", "prepare_increase"], 2, (4, 5)),
        (["prepare_increase", "finish_increase"], 2, (4, 5)),
        (["prepare_increase", "increase", "cancel_increase"], 2, (5, 5)),
    ],
)
def test_the_ring_builder_takes_the_steps_by_hand(cluster, commands, code, state):
    def run(command):
        return ring_builder([str(cluster.etc / "object.builder"), command], stdout=io.StringIO(), stderr=io.StringIO())

    assert [run(f"{command}_partition_power") for command in commands][-1] == code
    assert run("write_ring") == run("validate") == 0 and cluster.ring().power_state == state
    assert state[1] is None or run("rebalance") == 2
    assert not cluster.go_on(), "a change by hand has no automatic steps"
