"""Idle buckets cost no requests of their own, and every kind of change ends their rest."""

import gc
from dataclasses import replace

import pytest

from objstore.core.wire.row_feed import FEED
from objstore.jobs.copier.node import CopierNode
from objstore.jobs.copier.rest import POLLS_SKIPPED
from objstore.proxy.bucket_replication.state import ACCOUNT as STATE_ACCOUNT
from objstore.proxy.bucket_replication.state import REGISTRY_PATH
from objstore.runtime.disk import change_tokens
from tests.support import storage_nodes
from tests.support.copier import ACCOUNT
from tests.support.storage_nodes import eventually


@pytest.fixture(autouse=True)
def quickly_stable_tokens(monkeypatch):
    monkeypatch.setattr(change_tokens, "STABLE_AFTER_S", 0.05)


@pytest.fixture(scope="module")
def own_nodes(tmp_path_factory):
    """A bucket does not rest for long in a partition that also has the state of replication, so these have many."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(storage_nodes, "PART_POWER", 8)
        with storage_nodes.StorageNodes(tmp_path_factory.mktemp("rest"), nodes=3) as nodes:
            patch.undo()
            yield nodes


def replicate_new_bucket(world, **options):
    def partition(path):
        return world.replication.feed._place(path)[0].split("/")[1]

    taken = {partition(REGISTRY_PATH), *(partition(f"{STATE_ACCOUNT}/state-{digit:x}") for digit in range(16))}
    while True:
        world.name = world.bucket(**options)
        if taken.isdisjoint(map(partition, world.replication.read_bucket(ACCOUNT, world.name)[1])):
            return world.replicate(world.rule())


def resting_worker(world):
    def rests():
        world.daemon.check_idle_flows()
        world.copy(after_s=61)
        world.daemon.check_idle_flows()
        return world.daemon.workers and all(each.is_resting for each in world.daemon.workers.values())

    eventually(rests, "the flows rest")
    return next(iter(world.daemon.workers.values()))


def refuse_a_replica(world, nodes):
    nodes.refuses = lambda kind, number, environ: (kind, number) == ("container", 1)


def write_past_a_replica(world, nodes):
    nodes.refuses = lambda kind, number, environ: (kind, number) == ("container", 0)
    world.write("k")
    nodes.refuses = lambda kind, number, environ: False


def request_a_resync(world, nodes):
    world.replication.resync(ACCOUNT, world.name, world.rule().destination)


def let_time_pass(world, nodes):
    world.clock.passed_s += POLLS_SKIPPED * world.daemon.context.settings.poll_interval


CHANGES = {
    "write": lambda world, nodes: world.write("k"),
    "deletion": lambda world, nodes: world.delete("old"),
    "write past a replica": write_past_a_replica,
    "rules": lambda world, nodes: world.replicate(world.rule(prefix="some/")),
    "resync": request_a_resync,
    "silent replica": refuse_a_replica,
    "time": let_time_pass,
}


@pytest.mark.long_except("write")
@pytest.mark.parametrize("change", CHANGES)
def test_a_change_ends_the_rest(world, own_nodes, change):
    replicate_new_bucket(world)
    world.write("old")
    worker = resting_worker(world)
    world.daemon.coordinate()
    world.daemon.check_idle_flows()
    assert worker.is_resting, "the same steps without a change leave it at rest"
    point_s = worker.copier.progress.point_s
    CHANGES[change](world, own_nodes)
    world.daemon.coordinate()
    world.daemon.check_idle_flows()
    assert not worker.is_resting
    assert worker.copier.progress.point_s == point_s


@pytest.mark.long
def test_another_endpoint_ends_the_rest(world):
    replicate_new_bucket(world)
    worker = resting_worker(world)
    world.define(replace(world.defined, endpoint="http://b"))
    world.daemon.check_idle_flows()
    assert not worker.is_resting


@pytest.mark.long
def test_the_removal_of_an_old_version_ends_the_rest(versioned):
    replicate_new_bucket(versioned, versioning="Enabled")
    old = versioned.write("k")
    versioned.write("k")
    worker = resting_worker(versioned)
    versioned.delete("k", versionId=old)
    versioned.daemon.check_idle_flows()
    assert not worker.is_resting


def test_one_request_to_each_drive_advances_the_recovery_points_of_all_idle_buckets(world, own_nodes):
    for _ in range(4):
        replicate_new_bucket(world)
    resting_worker(world)
    world.daemon.check_idle_flows()
    before = [each.copier.progress.point_s for each in world.daemon.workers.values()]
    own_nodes.seen.clear()
    world.daemon.check_idle_flows()
    seen = [each[:3] for each in own_nodes.seen if each[0] != "account"]  # The servers report their counts later.
    assert sorted(seen) == [("container", number, "REPLICATE") for number in range(3)]
    after = [each.copier.progress.point_s for each in world.daemon.workers.values()]
    assert len(after) == 4 and all(
        old < new <= world.clock.now().seconds for old, new in zip(before, after, strict=True)
    )


@pytest.mark.long
def test_the_recovery_point_of_a_resting_flow_is_stored(world):
    replicate_new_bucket(world)
    copier = resting_worker(world).copier
    before_s = copier.progress.point_s
    world.clock.passed_s += 200
    world.daemon.check_idle_flows()
    (stored,) = world.replication.state.snapshot(copier.flow).progress
    assert stored.point_s == copier.progress.point_s >= before_s + 200
    world.write("k")
    assert world.copy() == [("k", "object")]
    assert world.replication.state.snapshot(copier.flow).progress[0].sent_count == 1


@pytest.fixture
def collected_garbage():
    """A green thread that is killed during a request leaves its connections to the garbage collector, whose warning
    would otherwise fail a later test."""
    yield
    gc.collect()


@pytest.mark.long
@pytest.mark.filterwarnings("ignore:unclosed <socket:ResourceWarning")
def test_the_green_threads_end_during_a_rest_and_send_the_next_change(collected_garbage, world, own_nodes):
    replicate_new_bucket(world)
    settings = world.new_daemon("n0", poll_interval=0.5, takeover_time=3600).context.settings
    daemon = CopierNode("n0", settings, world.client, lambda *_: world.target, world)
    daemon.context.expirations = lambda *_: []
    try:
        daemon.coordinate()
        (worker,) = daemon.workers.values()

        def has_ended():
            if worker.upkeep is not None and not worker.upkeep.is_settled:
                worker.upkeep.interrupt()  # The next step then tidies at once.
            return all(task.is_done for task in worker.tasks)

        for key in ("first", "second"):
            eventually(has_ended, "the green threads end", 60)
            own_nodes.seen.clear()
            world.write(key)
            eventually(lambda: key in world.target.keys, "the change arrives")  # noqa: B023
            assert own_nodes.asked("container", FEED)
    finally:
        daemon.close()
