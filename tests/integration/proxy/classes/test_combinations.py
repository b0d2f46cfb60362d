"""Transitioned versions together with restores, snapshots and replication."""

import random

import pytest

from objstore.core.snapshots import alias_of
from objstore.daemon.pass_ import FAILURES
from tests.integration.s3.test_restore import History
from tests.support.both_apis import Site
from tests.support.lifecycle import configuration, rule
from tests.support.replicas import ReplicaBucket
from tests.support.storage_classes import ANY_SIZE, CLASS, move, move_noncurrent

pytestmark = pytest.mark.long
BODY = random.Random(3).randbytes(300_000)
MOVED = [("COLD", len(BODY))]


def test_a_transitioned_version_is_held_by_a_snapshot_and_restored(world):
    key = History(world.s3)
    bucket, old = key.bucket, key.put(BODY)
    assert world.s3("PUT", bucket, query={"snapshots": "", "name": "s"}).status == 200
    key.put(b"new")
    world.set_rules(bucket, rule(move(1) + move_noncurrent(1)))
    assert world.run(bucket, days=3)["transitioned"] == 1
    assert (key.delete(old), world.bodies(bucket)) == (403, MOVED)
    assert world.s3("GET", alias_of(bucket, "s"), "k").body == BODY
    restored = key.restore(old)
    assert FAILURES not in world.run(bucket, days=4)
    assert (key.get(headers={"range": "bytes=5-9"}).body, world.bodies(bucket)) == (BODY[5:10], MOVED)
    assert world.s3("DELETE", bucket, query={"snapshots": "", "name": "s"}).status == 204
    assert key.delete(old) == 204  # The restored version gets a body of its own.
    assert FAILURES not in world.run(bucket, days=5)
    assert (key.get().body, world.bodies(bucket), world.listed(bucket)) == (BODY, MOVED, MOVED)
    assert (key.delete(restored), world.bodies(bucket)) == (204, [])


@pytest.mark.parametrize("mode", ["Enabled", ""])
def test_a_transition_causes_no_second_replica(world, mode):
    source, target = (ReplicaBucket(Site(world.proxy), mode) for _ in range(2))
    source.put(BODY)
    assert target.take(source) == ["applied"]
    source.done("PUT", "lifecycle", configuration(rule(move(1))), key="")
    assert world.run(source.name, days=3)["transitioned"] == 1
    before, target.transport.sent_bytes = target.history(), 0
    assert (target.take(source), target.history(), world.bodies(target.name)) == (["unchanged"], before, [])
    assert target.transport.sent_bytes < len(BODY)


@pytest.mark.parametrize("has_class", [True, False])
@pytest.mark.parametrize("is_multipart", [False, True])
def test_a_replica_is_placed_if_the_target_has_its_class(world, monkeypatch, is_multipart, has_class):
    source, proxy = ReplicaBucket(Site(world.proxy)), world.nodes.proxy()
    target = ReplicaBucket(Site(proxy))
    if not has_class:
        monkeypatch.setattr(proxy.app.infos.services.cluster.policies, "by_class", {})
    source.upload({1: BODY}) if is_multipart else source.put(BODY)
    source.done("PUT", "lifecycle", configuration(rule(move(1), ANY_SIZE)), key="")
    assert world.run(source.name, days=3)["transitioned"] == 1
    assert (target.take(source), target.history()) == (["applied"], source.history())
    assert (target.done("HEAD").headers[CLASS], world.bodies(target.name)) == ("COLD", MOVED * has_class)


def test_a_rule_whose_class_has_lost_its_policy_moves_nothing(world, monkeypatch):
    bucket = world.bucket(rule(move(1)))
    world.put(bucket, "k", BODY)
    monkeypatch.setattr(world.proxy.app.infos.services.cluster.policies, "by_class", {})
    assert world.run(bucket, days=3) == {"scanned": 1, "class_without_policy": 1, "buckets": 1}
