"""Lifecycle transitions against real servers: what stays the same, who wins a race, and what an interruption leaves."""

import random

import pytest

from objstore.backend.daemon.pass_ import FAILURES
from objstore.proxy.server.mover.stored_name import ConversionFailed, StoredName
from objstore.proxy.server.mover.transition import Transitions
from tests.support.encryption import encrypting
from tests.support.lifecycle import LIFECYCLE, configuration, expire, rule, tag
from tests.support.moves import MoveWorld
from tests.support.object_lock import LockedBucket, hold, retained
from tests.support.s3_uploads import ACCOUNT, Upload
from tests.support.storage_classes import ANY_SIZE, CLASS, COLD, ClassWorld, move, move_noncurrent

long = pytest.mark.long
BODY = random.Random(2).randbytes(9000)
MOVED = [("COLD", len(BODY))]


def described(world, bucket, key="k", **query):
    reply = world.s3("GET", bucket, key, query=query)
    kept = {name: value for name, value in reply.headers.items() if name not in (CLASS, "date", "x-amz-request-id")}
    listing = world.s3("GET", bucket, query={"versions": ""})
    return reply.status, reply.body, kept, [listing.texts(name) for name in ("ETag", "LastModified", "VersionId")]


def due_object(world, **settings):
    bucket = world.bucket(rule(move(30), ANY_SIZE), **settings)
    world.put(bucket, "k", BODY)
    return bucket


@pytest.mark.sampled
@pytest.mark.parametrize("is_encrypted", [False, pytest.param(True, marks=long)])
@pytest.mark.parametrize("is_posted", [True, pytest.param(False, marks=long)])
@pytest.mark.parametrize("versioning", [None, "Enabled"])
def test_only_the_class_changes(nodes, versioning, is_posted, is_encrypted):
    world = ClassWorld(nodes, encrypting) if is_encrypted else ClassWorld(nodes)
    bucket = world.bucket(rule(move(30, "WARM") + move(90), ANY_SIZE), versioning=versioning)
    assert world.s3("PUT", bucket, "k", body=BODY, headers={"x-amz-meta-a": "1", "content-type": "a/b"}).status == 200
    if is_posted:
        world.set_tags(bucket, "k", tag("a", "b"))
    before = described(world, bucket)
    assert (world.run(bucket, days=29)["transitioned"], world.bodies(bucket)) == (0, [])
    for days, name in ((32, "WARM"), (92, "COLD")):
        assert world.run(bucket, days) == {"scanned": 1, "transitioned": 1, "buckets": 1}
        assert world.bodies(bucket) == world.listed(bucket) == world.listed(bucket, versions="") == [(name, len(BODY))]
        assert described(world, bucket) == before
        assert world.s3("HEAD", bucket, "k").headers[CLASS] == name
    assert world.run(bucket, days=93) == {"scanned": 1, "buckets": 1}
    version = {"versionId": before[3][2][0]}
    assert world.s3("DELETE", bucket, "k", query=version).status == 204
    assert (world.bodies(bucket), world.keys(bucket)) == ([], [])


def test_the_parts_of_a_noncurrent_locked_version_move(world):
    locked = LockedBucket(world.s3)
    bucket = locked.name
    upload = Upload(world.s3, bucket, headers=retained())
    assert [upload.put(1, BODY).status, upload.put(2, b"end").status] == [200, 200]
    old = upload.complete().headers["x-amz-version-id"]
    new = locked.put(body=b"new")
    assert locked.set(hold(), old).status == 200
    world.set_rules(bucket, rule(move_noncurrent(1), ANY_SIZE))
    before = described(world, bucket, versionId=old)
    assert world.run(bucket, days=3)["transitioned"] == 1
    assert world.bodies(bucket) == [("COLD", 3), *MOVED]
    assert world.listed(bucket, versions="") == [("STANDARD", 3), ("COLD", len(BODY) + 3)]
    assert described(world, bucket, versionId=old) == before
    assert [locked.delete(old).status, locked.delete(new).status] == [403, 204]
    assert (world.listed(bucket), locked.get().body) == ([("COLD", len(BODY) + 3)], BODY + b"end")


def test_expiration_wins_and_small_objects_and_references_stay(world):
    bucket = world.bucket(rule(move(1)), rule(expire(2), tag("old", "yes")))
    world.put(bucket, "expired", BODY * 15, tags="old=yes")
    world.put(bucket, "large", BODY * 15)
    world.put(bucket, "small", BODY)
    manifest = f'[{{"path": "{bucket}/large"}}]'.encode()
    assert world.s3.swift.put(f"{ACCOUNT}/{bucket}/slo", body=manifest, query="multipart-manifest=put").status == 201
    world.run(bucket, days=5)
    assert world.listed(bucket) == [("COLD", 135_000), ("STANDARD", 135_000), ("STANDARD", 9000)]
    assert (world.bodies(bucket), world.s3("GET", bucket, "slo").body) == ([("COLD", 135_000)], BODY * 15)


@pytest.mark.parametrize("has_policy", [False, pytest.param(True, marks=long)])
@pytest.mark.parametrize("is_encrypted", [False, pytest.param(True, marks=long)])
@pytest.mark.parametrize("versioning", [None, pytest.param("Enabled", marks=long)])
def test_an_object_with_the_label_ends_in_the_policy(nodes, monkeypatch, versioning, is_encrypted, has_policy):
    world = ClassWorld(nodes, encrypting) if is_encrypted else ClassWorld(nodes)
    bucket, label = world.bucket(rule(move(1, "GLACIER"), ANY_SIZE), versioning=versioning), {CLASS: "GLACIER"}
    if not has_policy:
        monkeypatch.setattr(world.proxy.app.infos.services.cluster.policies, "by_class", {})
    assert world.s3("PUT", bucket, "k", body=BODY, headers=label).status == 200
    upload = Upload(world.s3, bucket, "parts", headers=label)
    assert [upload.put(1, b"part").status, upload.complete().status] == [200, 200]
    monkeypatch.undo()
    bodies = [("GLACIER", 4), ("GLACIER", len(BODY))]
    assert world.bodies(bucket) == bodies * has_policy
    before = [described(world, bucket, key) for key in ("k", "parts")]
    assert FAILURES not in world.run(bucket, days=3)
    assert (world.bodies(bucket), [described(world, bucket, key) for key in ("k", "parts")]) == (bodies, before)
    assert world.run(bucket, days=4) == {"scanned": 2, "buckets": 1}
    for query in ("format=json", "format=json&versions"):
        assert b"placed" not in world.s3.swift.get(f"{ACCOUNT}/{bucket}", query=query).body


def test_a_rule_needs_a_class_with_a_policy(world):
    refused = world.s3("PUT", world.bucket(), query=LIFECYCLE, body=configuration(rule(move(1, "STANDARD_IA"))))
    assert refused.status == 400 and b"COLD, GLACIER, WARM" in refused.body


WRITES = {
    "PUT": (lambda world, bucket: world.put(bucket, "k", b"new"), b"new", []),
    "DELETE": (lambda world, bucket: world.s3("DELETE", bucket, "k"), None, []),
    "POST": (lambda world, bucket: world.set_tags(bucket, "k", tag("a", "b")), BODY, MOVED),
    "another daemon": (lambda world, bucket: ClassWorld(world.nodes).run(bucket, days=32), BODY, MOVED),
}


@pytest.mark.long
@pytest.mark.parametrize(
    "step", [pytest.param((Transitions, "_copy"), marks=long), (StoredName, "put")], ids=["copy", "switch"]
)
@pytest.mark.parametrize("write", WRITES)
def test_a_write_between_two_steps_is_kept(world, monkeypatch, write, step):
    bucket, (send, body, bodies), original = due_object(world), WRITES[write], getattr(*step)

    def after_write(*arguments):
        monkeypatch.undo()
        send(world, bucket)
        return original(*arguments)

    monkeypatch.setattr(*step, after_write)
    assert FAILURES not in world.run(bucket, days=32)
    found = world.s3("GET", bucket, "k")
    assert (found.body if found.status == 200 else None, world.bodies(bucket)) == (body, bodies)
    assert ("x-amz-tagging-count" in found.headers) == (write == "POST")


def test_a_bucket_that_is_deleted_meanwhile_is_no_failure(world, monkeypatch):
    bucket, original = due_object(world), Transitions.transition

    def after_deletion(*arguments):
        assert [world.s3("DELETE", bucket, "k").status, world.s3("DELETE", bucket).status] == [204, 204]
        return original(*arguments)

    monkeypatch.setattr(Transitions, "transition", after_deletion)
    assert world.run(bucket, days=32) == {"scanned": 1, "changed": 1, "buckets": 1}


def _fail(*arguments):
    raise ConversionFailed("killed")


@pytest.mark.long
@pytest.mark.parametrize("then", ["scan", "sweep", pytest.param("delete", marks=long)])
def test_an_interrupted_transition_leaves_no_garbage(world, monkeypatch, then):
    bucket = due_object(world)
    monkeypatch.setattr(StoredName, "put", _fail)
    for _ in range(2):
        assert world.run(bucket, days=32)[FAILURES] == 1
    monkeypatch.undo()
    assert (world.bodies(bucket), world.listed(bucket)) == (MOVED, [("STANDARD", len(BODY))])
    if then == "delete":
        world.s3("DELETE", bucket, "k")
    assert FAILURES not in (world.run(bucket, days=32) if then == "scan" else world.sweep(bucket))
    assert world.bodies(bucket) == world.listed(bucket) == ([] if then == "delete" else MOVED)


def test_the_object_stays_if_its_copy_is_wrong(world, monkeypatch):
    bucket = due_object(world)
    monkeypatch.setattr(StoredName, "read_md5", lambda *arguments: "0" * 32)
    assert world.run(bucket, days=32)[FAILURES] == 1
    assert (world.listed(bucket), world.s3("GET", bucket, "k").body) == ([("STANDARD", len(BODY))], BODY)


@long
def test_a_bucket_moves_with_its_stubs_and_transitions_wait_meanwhile(world):
    bucket, moves = due_object(world), MoveWorld(world.nodes)
    world.run(bucket, days=32)
    world.put(bucket, "later", BODY)
    assert world.s3("PUT", bucket, "replaced", body=b"old", headers=COLD).status == 200
    assert moves.report(bucket, "silver")["plan"]["needed_bytes"] < 3 * len(BODY)  # Two replicas of one object.
    moves.start(bucket, "silver")
    moves.advance(bucket)
    assert world.run(bucket, days=33)[FAILURES] == 1
    world.put(bucket, "replaced")
    assert world.sweep(bucket) == {}
    moves.finish(bucket)
    assert (moves.holders(bucket, "k"), world.sweep(bucket)) == (["silver"], {})
    world.run(bucket, days=34)
    assert world.bodies(bucket) == sorted(world.listed(bucket)) == [("COLD", 1), *MOVED, *MOVED]
    assert [world.s3("GET", bucket, key).body for key in ("k", "later")] == [BODY, BODY]
    moves.close()
