"""Transitioned versions together with restores, snapshots and replication."""

import random
from unittest.mock import ANY

import pytest

from objstore.backend.daemon.pass_ import FAILURES
from objstore.core.snapshots import alias_of
from tests.support.lifecycle import configuration, rule
from tests.support.replicas import OWNER, ReplicaBucket, site_with_own_secrets
from tests.support.storage_classes import CLASS, move, move_noncurrent

pytestmark = pytest.mark.long
BODY = random.Random(3).randbytes(300_000)
MOVED = [("COLD", len(BODY))]


def bucket_with_rule(world, actions, mode="Enabled"):
    bucket = ReplicaBucket(site_with_own_secrets(world.proxy), mode)
    bucket.done("PUT", "lifecycle", configuration(rule(actions)), key="")
    return bucket


def test_a_transitioned_version_is_held_by_a_snapshot_and_restored(world):
    bucket = bucket_with_rule(world, move(1) + move_noncurrent(1))
    name, old = bucket.name, bucket.put(BODY)
    bucket.done("PUT", "snapshots&name=s", key="")
    bucket.put(b"new")
    assert world.run(name, days=3)["transitioned"] == 1
    assert (bucket.s3("DELETE", f"versionId={old.id}").status, world.bodies(name)) == (403, MOVED)
    assert bucket.site.s3(OWNER, "GET", f"/{alias_of(name, 's')}/k").body == BODY
    restored = bucket.site.swift(OWNER, "PUT", f"/{name}/k", query=f"version-id={old.id}&restore")
    assert FAILURES not in world.run(name, days=4)
    assert (bucket.done("GET", range="bytes=5-9").body, world.bodies(name)) == (BODY[5:10], MOVED)
    bucket.done("DELETE", "snapshots&name=s", key="")
    bucket.delete(old)  # The restored version gets a body of its own.
    assert FAILURES not in world.run(name, days=5)
    assert (bucket.content(), world.bodies(name), bucket.history()[0][0][-1]) == (BODY, MOVED, "COLD")
    bucket.done("DELETE", f"versionId={restored.headers['x-object-version-id']}")
    assert world.bodies(name) == []


@pytest.mark.parametrize("is_encrypted", [False, True])
@pytest.mark.parametrize("noncurrent", ["", "GLACIER"])
def test_a_restored_version_moves_with_the_body_that_it_shares(world, noncurrent, is_encrypted):
    bucket = bucket_with_rule(world, move(1, "WARM") + move(10) + (noncurrent and move_noncurrent(1, noncurrent)))
    name, old = bucket.name, bucket.put(BODY, **({"x_amz_server_side_encryption": "AES256"} if is_encrypted else {}))
    bucket.delete()
    assert bucket.site.swift(OWNER, "PUT", f"/{name}/k", query=f"version-id={old.id}&restore").status == 201
    before = bucket.history()[0][0][:-1]
    for days, wanted in ((3, "WARM"), (12, "COLD")):
        assert FAILURES not in world.run(name, days)
        assert world.bodies(name) == [(noncurrent or wanted, len(BODY))]
        assert (bucket.history()[0][0], bucket.content()) == ([*before, wanted], BODY)
    assert world.run(name, days=13) == {"scanned": 1, "buckets": 1}
    bucket.delete(old)
    assert (world.bodies(name), bucket.history()) == (MOVED, ([[*before, "COLD"], ANY], BODY))


@pytest.mark.parametrize("mode", ["Enabled", ""])
def test_a_transition_causes_no_second_replica(world, mode):
    source, target = (bucket_with_rule(world, move(1), mode) for _ in range(2))
    source.put(BODY)
    assert target.take(source) == ["applied"], target.reasons
    assert world.run(source.name, days=3)["transitioned"] == 1
    before, target.transport.sent_bytes = target.history(), 0
    assert (target.take(source), target.history(), world.bodies(target.name)) == (["present"], before, [])
    assert target.transport.sent_bytes < len(BODY)


@pytest.mark.parametrize("has_class", [True, False])
@pytest.mark.parametrize("is_multipart", [False, True])
def test_a_replica_is_placed_if_the_target_has_its_class(world, monkeypatch, is_multipart, has_class):
    source, proxy = bucket_with_rule(world, move(1)), world.nodes.proxy()
    target = ReplicaBucket(site_with_own_secrets(proxy))
    if not has_class:
        monkeypatch.setattr(proxy.app.infos.services.cluster.policies, "by_class", {})
    source.upload({1: BODY}) if is_multipart else source.put(BODY)
    assert world.run(source.name, days=3)["transitioned"] == 1
    assert (target.take(source), target.history()) == (["applied"], source.history())
    assert (target.done("HEAD").headers[CLASS], world.bodies(target.name)) == ("COLD", MOVED * has_class)


def test_a_rule_whose_class_has_lost_its_policy_moves_nothing(world, monkeypatch):
    bucket = bucket_with_rule(world, move(1), "")
    bucket.put(BODY)
    monkeypatch.setattr(world.proxy.app.infos.services.cluster.policies, "by_class", {})
    assert world.run(bucket.name, days=3) == {"scanned": 1, "class_without_policy": 1, "buckets": 1}
