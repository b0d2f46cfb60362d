"""The files of a single-machine cluster that is opened, and its rings as other machines are added."""

import shutil
from dataclasses import replace

import pytest

from objstore.backend.consistency.sync_state import NONE, SyncState, SyncStateStore
from objstore.backend.daemon.reconstruction_report import ReconstructionReport
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.formation.opening import commit_opening, finish_opening, plan_opening
from objstore.cluster.local import rsyncd
from objstore.cluster.local.servers import scan_servers
from objstore.cluster.local.traffic_settings import write_mode
from objstore.cluster.rebalance.changes import AddDrives, DrainNode, NewDrive
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.rebalance.node_addresses import of_servers
from objstore.cluster.recovery.drive_copies import EtcSnapshot
from objstore.cluster.setup.init import InitPlan, PolicyPlan, initialise
from objstore.cluster.state import members
from objstore.cluster.status.machines import machine_lines
from objstore.cluster.status.policies import policy_status
from objstore.core.policy import ErasureScheme
from objstore.core.traffic import TrafficMode
from objstore.ring.formats.ring_file import load
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.fs import Fs
from tests.support.ring_holder import node

IP = "10.0.0.1"
"""The tests only write this address to files."""
ERASURE = {"policies": (PolicyPlan("main", 4, erasure=ErasureScheme(2, 2)),)}


def single(root, **options):
    directory = ClusterDirectory(root)
    initialise(directory, InitPlan(part_power=3, port=0, base_port=0, **options), Fs())
    return directory


def opened(directory, fs=None):
    commit_opening(directory, plan_opening(directory, IP, 6199, 2000), Fs())
    finish_opening(directory, fs or Fs())
    return directory


def rings(directory):
    return {path.name: load(path) for path in sorted(directory.etc.glob("*.ring.gz"))}


def machines(directory, lost=()):
    (line,) = machine_lines(policy_status(directory, lost, (), ReconstructionReport(), {}))
    return line.removeprefix("Machines: ").replace(str(directory.root), "DIR")


def add(directory, number, drives=1, zone=0):
    coordinator, new = RingCoordinator(directory.etc), tuple(NewDrive(f"d{each}", 100) for each in range(drives))
    change = AddDrives(node(number), zone or number, new)
    assert not coordinator.plan(change).refusals
    coordinator.add_gradually(change, coordinator.version())


def take_steps(directory):
    """Takes all steps, and checks that each one adds a replica to a partition, or moves one with a joint quorum."""
    coordinator = RingCoordinator(directory.etc)
    while coordinator.following().has_more:
        before = rings(directory)
        coordinator.go_on(coordinator.version())
        for name, ring in rings(directory).items():
            for partition in range(ring.partition_count):
                old, new = ({each.id for each in one.primaries(partition)} for one in (before[name], ring))
                assert len(new - old) <= 1 and (old <= new or tuple(old - new) == ring.moves[partition][:1])
        added = max(len(ring.rows) - len(before[name].rows) for name, ring in rings(directory).items())
        assert coordinator.following().steps.added_replicas == added
        assert "requests survive" not in machines(directory) or not coordinator.following().has_more
    coordinator.end_moves(coordinator.version())
    assert coordinator.following().change is None


def assert_is_one_node(directory, before):
    assert directory.node_names() == ["n1"] and members.read(directory.etc).holding.ip == IP
    servers = [server for server in scan_servers(directory) if server.node == "n1"]
    assert rsyncd.listening(servers, is_of_several=True) is None
    for name, ring in rings(directory).items():
        assert ring.rows == before[name].rows and not ring.moves
        (server,) = (each for each in servers if each.role.startswith(name.partition(".")[0]))
        assert {(each.zone, (each.ip, each.port), each.weight) for each in ring.devices} == {(1, server.address, 500)}
        places = [(server.devices / device.device).resolve() for device in ring.devices]
        assert places == [directory.nodes / f"n{number}" / "d1" for number in (1, 2, 3, 4)]


def test_four_nodes_become_one_whose_drives_keep_their_partitions_also_in_a_moved_directory(tmp_path):
    directory = single(tmp_path / "a")
    before = rings(directory)
    opened(directory).root.rename(tmp_path / "b")
    assert_is_one_node(ClusterDirectory(tmp_path / "b"), before)


class Killed(BaseException):
    pass


class DyingFs(Fs):
    """Stops before one of its renames, with which every change of the opening takes effect."""

    def __init__(self, renames):
        super().__init__()
        self.left = renames

    def rename(self, source, target):
        self.left -= 1
        if self.left < 0:
            raise Killed
        super().rename(source, target)

    def rename_durable(self, source, target):
        self.rename(source, target)

    def unlink(self, path):
        if path.endswith("opening.json") and self.left < 1:
            raise Killed
        return super().unlink(path)


@pytest.mark.long
def test_an_opening_that_is_killed_after_any_change_is_finished_by_the_next_attempt(tmp_path):
    original, counter = single(tmp_path / "original"), DyingFs(1000)
    before = rings(original)
    opened(ClusterDirectory(shutil.copytree(original.root, tmp_path / "whole")), counter)
    assert 1000 - counter.left > 30
    for renames in range(1000 - counter.left + 1):
        directory = ClusterDirectory(shutil.copytree(original.root, tmp_path / str(renames)))
        with pytest.raises(Killed):
            opened(directory, DyingFs(renames))
        finish_opening(directory, Fs())
        assert_is_one_node(directory, before)


def test_a_drive_that_was_emptied_is_still_stale_under_its_new_name(tmp_path):
    directory = single(tmp_path, nodes=3)
    for name in ("n2", "n3"):
        directory.cache(name).mkdir(parents=True)
        store = SyncStateStore(directory.nodes / name, directory.cache(name), "objects", SystemClock())
        store.write(Fs(), "d1", SyncState(frozenset("1"), 8))
    shutil.rmtree(directory.nodes / "n3" / "d1" / "votes")
    store = SyncStateStore(opened(directory).nodes / "n1", directory.cache("n1"), "objects", SystemClock())
    assert store.has("d2", "1") and store.ballot("d3") == NONE


def test_a_backup_from_before_the_opening_recognizes_the_newer_copies_on_its_drives(tmp_path):
    directory = single(tmp_path, nodes=1, replicas=1)
    before = EtcSnapshot.take(directory.etc)
    after = EtcSnapshot.take(opened(directory).etc)
    assert before.is_origin_of(after.header) and not after.is_origin_of(before.header)
    assert not before.is_origin_of(replace(after.header, cluster="another"))


def test_servers_that_admit_callers_without_the_key_stay_on_loopback(tmp_path):
    directory = single(tmp_path, nodes=1, replicas=1)
    write_mode(directory.etc, TrafficMode.OPTIONAL, Fs())
    with pytest.raises(ChangeRefused, match="must not leave loopback"):
        opened(directory)
    assert {server.address[0] for server in scan_servers(directory)} == {"127.0.0.1"}


@pytest.mark.parametrize("message", ["data is moving", "servers that this directory does not run"])
def test_rings_that_cannot_be_changed_safely_are_refused(tmp_path, message):
    directory = single(tmp_path)
    coordinator, own = RingCoordinator(directory.etc), of_servers(scan_servers(directory))["n2"]
    change = DrainNode(own) if "moving" in message else AddDrives(node(9), 9, (NewDrive("d1", 100),))
    coordinator.apply(change, coordinator.version())
    with pytest.raises(ChangeRefused, match=message):
        plan_opening(directory, IP, 6199, 2000)


@pytest.mark.parametrize("options", [{}, {"nodes": 1, "replicas": 1}, {"nodes": 2, "replicas": 2}], ids=str)
def test_replicas_spread_and_grow_to_one_on_each_of_three_machines(tmp_path, options):
    directory = single(tmp_path, **options)
    assert machines(directory) == "1; its loss is not survived; add 2 machines: objstore node token --cluster DIR"
    before = rings(directory)
    add(opened(directory), 2)
    assert all(ring.rows == before[name].rows for name, ring in rings(directory).items())
    take_steps(directory)
    assert machines(directory) == (
        "2; data survives the loss of any one, but requests would fail; "
        "add 1 machine: objstore node token --cluster DIR"
    )
    add(directory, 3)
    assert machines(directory).endswith("the data has yet to spread; see: objstore status --cluster DIR")
    take_steps(directory)
    assert machines(directory) == "3; data and requests survive the loss of any one"
    assert machines(directory, [((node(2).ip, 6200), "")]) == (
        "3; the loss of one may not be survived; all replicas must first be available and in sync"
    )


@pytest.mark.parametrize(
    ("joining", "expected"),
    [
        ([(2, 1)], "2; the loss of one may not be survived; add 2 machines: objstore node token --cluster DIR"),
        ([(2, 2)], "2; data survives the loss of any one, but requests would fail; add 2 machines: objstore node"),
        ([(2, 1), (3, 1), (4, 1)], "4; data and requests survive the loss of any one"),
        ([(2, 1, 2), (3, 1, 2), (4, 1, 2)], "4; data survives the loss of any one, but requests would fail; the mac"),
    ],
)
def test_fragments_spread_as_far_as_the_machines_allow(tmp_path, joining, expected):
    directory = opened(single(tmp_path, **ERASURE))
    for each in joining:
        add(directory, *each)
    take_steps(directory)
    assert machines(directory).startswith(expected)


@pytest.mark.parametrize(
    ("policy", "expected"),
    [
        (PolicyPlan("scratch", 1), "raise the replica count: objstore ring replicas --cluster DIR 3 --policy scratch"),
        (PolicyPlan("thin", 3, erasure=ErasureScheme(2, 1)), "use a scheme with two parity fragments"),
    ],
    ids=["one-replica", "2+1"],
)
def test_a_policy_that_cannot_do_without_a_machine_is_named(tmp_path, policy, expected):
    directory = opened(single(tmp_path, policies=(PolicyPlan("main", 3), policy)))
    add(directory, 2), add(directory, 3)
    take_steps(directory)
    assert machines(directory).endswith(expected)


def test_a_wide_scheme_needs_several_drives_on_each_machine(tmp_path):
    directory = single(tmp_path, nodes=8, policies=(PolicyPlan("main", 8, erasure=ErasureScheme(5, 3)),))
    assert machines(directory).endswith("add 3 machines with 2 drives each: objstore node token --cluster DIR")
