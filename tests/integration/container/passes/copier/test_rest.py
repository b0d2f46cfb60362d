"""Idle buckets cost no requests of their own, and every kind of change ends their rest."""

from dataclasses import replace

import pytest

from objstore.container.passes.copier.node import CopierNode
from objstore.container.passes.copier.rest import POLLS_SKIPPED
from objstore.runtime.disk import change_tokens
from objstore.wire.row_feed import FEED
from tests.support.copier import ACCOUNT
from tests.support.storage_nodes import eventually


@pytest.fixture(autouse=True)
def quickly_stable_tokens(monkeypatch):
    monkeypatch.setattr(change_tokens, "STABLE_AFTER_S", 0.05)


def resting_worker(world):
    def rests():
        world.daemon.check_idle_flows()
        world.copy()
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
    world.replicate(world.rule())
    world.write("old")
    worker = resting_worker(world)
    point_s = worker.copier.progress.point_s
    CHANGES[change](world, own_nodes)
    world.daemon.coordinate()
    world.daemon.check_idle_flows()
    assert not worker.is_resting
    assert worker.copier.progress.point_s == point_s


@pytest.mark.long
def test_another_endpoint_ends_the_rest(world):
    world.replicate(world.rule())
    worker = resting_worker(world)
    world.define(replace(world.defined, endpoint="http://b"))
    world.daemon.check_idle_flows()
    assert not worker.is_resting


@pytest.mark.long
@pytest.mark.both_formats
def test_the_removal_of_an_old_version_ends_the_rest(versioned):
    versioned.replicate(versioned.rule())
    old = versioned.write("k")
    versioned.write("k")
    worker = resting_worker(versioned)
    versioned.delete("k", versionId=old)
    versioned.daemon.check_idle_flows()
    assert not worker.is_resting


def test_one_request_to_each_drive_advances_the_recovery_points_of_all_idle_buckets(world, own_nodes):
    for _ in range(4):
        world.name = world.bucket()
        world.replicate(world.rule())
    resting_worker(world)
    before = [each.copier.progress.point_s for each in world.daemon.workers.values()]
    own_nodes.seen.clear()
    world.daemon.check_idle_flows()
    assert sorted(each[:3] for each in own_nodes.seen) == [("container", number, "REPLICATE") for number in range(3)]
    after = [each.copier.progress.point_s for each in world.daemon.workers.values()]
    assert len(after) == 4 and all(
        old < new <= world.clock.now().seconds for old, new in zip(before, after, strict=True)
    )


@pytest.mark.long
def test_the_green_threads_end_during_a_rest_and_send_the_next_change(world, own_nodes):
    world.replicate(world.rule())
    settings = world.new_daemon("n0", poll_interval=0.5, takeover_time=3600).context.settings
    daemon = CopierNode("n0", settings, world.client, lambda *_: world.target, world)
    daemon.context.expirations = lambda *_: []
    try:
        daemon.coordinate()
        (worker,) = daemon.workers.values()
        for key in ("first", "second"):
            eventually(lambda: all(task.is_done for task in worker.tasks), "the green threads end")
            own_nodes.seen.clear()
            world.write(key)
            eventually(lambda: key in world.target.keys, "the change arrives")  # noqa: B023
            assert own_nodes.asked("container", FEED)
    finally:
        daemon.close()
