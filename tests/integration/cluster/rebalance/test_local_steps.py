"""cluster/rebalance/local_steps.py: further steps in a single-directory cluster, based on the replicators' reports."""

import json
import os
import shutil

import pytest

from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.cluster.health.backfill import NodeDriveMonitor
from objstore.cluster.local.servers import current_nodes
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.local_steps import LocalStepScheduler
from objstore.ring.formats.ring_file import load
from objstore.ring.identity.drive_label import DriveLabel, write_label
from objstore.runtime.disk.fs import Fs
from tests.support.clock import SimClock
from tests.support.cluster import objstore
from tests.support.sync_states import backfill

NODES = ("n1", "n2", "n3", "n4")
GOOD = {"is_complete": True, "is_everything": True, "failures": 0, "jobs": 1}


@pytest.fixture(scope="module")
def template(tmp_path_factory):
    """n2 has got a drive and n1 gives one away: that takes two steps."""
    root = tmp_path_factory.mktemp("steps") / "c"
    for words in (
        ("init", root, "--nodes", 4, "--port", 0, "--part-power", 4),
        ("drive", "add", root, "n2", "d2", "--yes"),
        ("drive", "drain", root, "n1", "d1", "--yes"),
    ):
        code, _, error = objstore(*words)
        assert code == 0, error
    return root


def nobody_is_asked(asked, deadline_s):
    """Queries no server, because servers of other tests may listen at these addresses."""
    return {}


class Local:
    def __init__(self, root):
        self.directory = ClusterDirectory(root)
        self.clock = SimClock(self.installed_s() + 100)
        self.steps = LocalStepScheduler(self.directory, nobody_is_asked, None, self.clock)

    def installed_s(self):
        return os.stat(self.directory.etc / "rings.json").st_mtime

    def settle(self, *nodes, **changes):
        """As if the replicators of these nodes had made a pass since the rings were there."""
        self.report(*nodes, **changes)
        for node in nodes or NODES:
            self.backfill(node)

    def backfill(self, node, **options):
        backfill(self.directory, node, self.clock.now().seconds, **options)

    def report(self, *nodes, **changes):
        entry = {**GOOD, "started": self.installed_s() + 50} | changes
        self.clock.advance(max(0.0, self.installed_s() + 100 - self.clock.now().seconds))
        for node in nodes or NODES:
            cache = self.directory.cache(node)
            cache.mkdir(parents=True, exist_ok=True)
            entries = {f"{kind}-replicator": entry for kind in STORAGE_KINDS}
            (cache / "daemons.recon").write_text(json.dumps(entries))

    def draining(self):
        total = 0
        for kind in STORAGE_KINDS:
            ring = load(self.directory.etc / f"{kind}.ring.gz")
            drained = {device.id for device in ring.devices if device is not None and not device.weight}
            total += sum(row.count(device) for row in ring.rows for device in drained)
        return total


@pytest.fixture
def local(template, tmp_path):
    return Local(shutil.copytree(template, tmp_path / "c"))


@pytest.mark.long
def test_steps_follow_when_the_replicators_of_all_nodes_have_been_round(local):
    assert local.draining() > 0
    for _ in range(4):
        local.settle()
        local.steps.go_on()
    assert local.draining() == 0
    assert local.steps.text() == ""


@pytest.mark.parametrize("changes", [{"failures": 1}, {"is_complete": False}, {"started": 0.0}], ids=str)
def test_nothing_follows_while_a_nodes_replicators_have_not(local, changes):
    before = local.draining()
    local.settle()
    local.settle("n3", **changes)
    local.clock.advance(48 * 3600)
    assert not local.steps.go_on()
    assert local.steps.text().endswith("waiting for: n3")
    assert local.draining() == before
    local.settle("n3")
    assert local.steps.text() == "the next step follows now"
    assert local.steps.go_on()


@pytest.mark.long
@pytest.mark.parametrize("ring", STORAGE_KINDS)
def test_clean_passes_release_nothing_while_one_moving_partition_lacks_proof(local, ring):
    found = load(local.directory.etc / f"{ring}.ring.gz")
    partition = min(each for each, move in found.moves.items() if found.devices[move.destination].device == "d2")
    local.settle("n1", "n3", "n4")
    local.report("n2")
    assert not local.steps.go_on()
    local.backfill("n2", withheld=lambda *each: each == (ring, partition))
    assert not local.steps.go_on()
    assert local.steps.text().endswith("waiting for: n2")
    local.backfill("n2")
    assert local.steps.go_on()


@pytest.mark.long
@pytest.mark.parametrize("fault", ["one round", "emptied", "unmounted"])
def test_clean_passes_release_nothing_while_the_new_drive_lacks_proof(local, fault):
    drive = local.directory.nodes / "n2" / "d2"
    local.settle("n1", "n3", "n4")
    local.report("n2")
    local.backfill("n2", rounds=1 if fault == "one round" else 2)
    if fault != "one round":
        shutil.rmtree(drive)
    if fault == "emptied":
        drive.mkdir()
    assert not local.steps.go_on()
    assert local.steps.text().endswith("waiting for: n2")


@pytest.mark.long
def test_no_step_follows_until_the_replicas_of_a_lost_drive_are_restored(local):
    for _ in range(4):
        local.settle()
        local.steps.go_on()
    assert objstore("drive", "remove", local.directory.root, "n3", "d1", "--lost", "--yes")[0] == 0
    local.report()
    assert "n2" in [node.name for node in local.steps._view()[0].nodes if not node.settled]
    local.settle()
    assert all(node.settled for node in local.steps._view()[0].nodes)


def test_a_failed_drive_holds_up_a_change_only_until_it_is_removed(local):
    shutil.rmtree(local.directory.nodes / "n3" / "d1")
    local.settle("n1", "n2", "n4")
    local.report("n3")
    assert not local.steps.go_on()
    assert local.steps.text().endswith("waiting for: n3")
    assert objstore("drive", "remove", local.directory.root, "n3", "d1", "--lost", "--yes")[0] == 0
    for _ in range(6):
        local.settle()
        local.steps.go_on()
    assert (local.steps.text(), local.draining()) == ("", 0)


def test_a_drive_of_another_cluster_is_unavailable(local):
    drives = NodeDriveMonitor(local.directory, local.clock)
    assert drives.unavailable("n2") == ()
    label = DriveLabel("0" * 16, "d2", 0, ("127.0.0.1:1", "127.0.0.1:1"))
    write_label(Fs(), local.directory.nodes / "n2" / "d2", "object", label)
    assert drives.unavailable("n2") == ("d2",)


def test_a_node_without_drives_can_be_removed_and_then_delays_no_step(local):
    root, holder = local.directory.root, RingCoordinator(local.directory.etc)
    assert objstore("drive", "remove", root, "n1", "d1", "--lost", "--yes")[0] == 0
    before = holder.following()
    code, _, error = objstore("node", "remove", root, "n1", "--lost", "--yes")
    assert code == 0, error
    assert current_nodes(local.directory) == ["n2", "n3", "n4"]
    assert holder.following() == before
    local.settle("n2", "n3", "n4")
    assert "waiting for" not in local.steps.text()


def test_paused_steps_wait(local):
    RingCoordinator(local.directory.etc).pause(True)
    before = local.draining()
    local.settle()
    assert local.steps.go_on(), "the moves of the last step end"
    local.settle()
    assert not local.steps.go_on() and local.draining() == before
    assert local.steps.text().startswith("paused")


def test_a_node_whose_servers_are_no_more_described_here_holds_a_step_up(local):
    shutil.rmtree(local.directory.etc / "n4")
    local.settle()
    assert not local.steps.go_on()
    assert "(not a member)" in local.steps.text()
    local.clock.advance(3600)
    assert not local.steps.go_on()


def test_where_nothing_is_to_follow_one_small_file_is_read(local):
    class Counting(Fs):
        reads: list[str] = []

        def content(self, path):
            self.reads.append(path)
            return super().content(path)

        def lock(self, *arguments):
            raise AssertionError("nothing is to be changed")

    (local.directory.etc / "rings.json").write_text('{"version": 1, "rings": {}}')
    assert not LocalStepScheduler(local.directory, nobody_is_asked, Counting()).go_on()
    assert Counting.reads == [str(local.directory.etc / "rings.json")]
