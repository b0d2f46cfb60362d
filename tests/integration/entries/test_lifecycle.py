"""What lifecycle rules and storage classes do only in buckets with entries. The other tests run on both formats."""

import pytest

from objstore.core.entries import entry_id, entry_name
from objstore.core.timestamp import Timestamp
from objstore.http.wsgi.moves import MOVES
from objstore.jobs.lifecycle.candidate import StoredBucket
from objstore.proxy.server.handlers.stub_bodies import ClassBodies
from objstore.proxy.server.mover import body_owners
from tests.support.lifecycle import LONE_MARKERS, noncurrent, rule
from tests.support.s3_uploads import ACCOUNT
from tests.support.storage_classes import ANY_SIZE, COLD, move, move_noncurrent

long = pytest.mark.long


def put_cold(world, bucket, body):
    return world.s3("PUT", bucket, "k", body=body, headers=COLD).headers["x-amz-version-id"]


def body_of(world, bucket, version):
    return world.s3("GET", bucket, "k", query={"versionId": version}).body


@long
def test_the_removal_of_a_version_reads_it_and_its_successor_once(world, monkeypatch):
    bucket = world.bucket(rule(noncurrent(1)), versioning="Enabled")
    versions = [world.put(bucket, "k") for _ in range(2)]
    names, read = [], StoredBucket.read
    monkeypatch.setattr(StoredBucket, "read", lambda *arguments: names.append(arguments[2]) or read(*arguments))
    assert world.run(bucket, days=2)["versions_removed"] == 1
    assert [entry_id(name) for name in names] == versions


def test_the_null_entry_is_removed_as_a_version_and_as_a_marker(world):
    bucket = world.bucket()
    world.put(bucket, "k")
    world.set_versioning(bucket, "Enabled")
    version = world.put(bucket, "k")
    world.set_rules(bucket, rule(noncurrent(1)), rule(LONE_MARKERS))
    assert (world.run(bucket, days=2)["versions_removed"], world.versions(bucket)) == (1, [version])
    world.set_versioning(bucket, "Suspended")
    assert world.s3("DELETE", bucket, "k").status == 204
    assert [world.run(bucket, days=4)[name] for name in ("versions_removed", "markers_removed")] == [1, 1]
    assert world.versions(bucket) == []


@long
def test_a_null_entry_that_is_replaced_after_the_scan_is_kept(world):
    bucket = world.bucket(rule(noncurrent(1)), versioning="Suspended")
    world.put(bucket, "k")
    world.set_versioning(bucket, "Enabled")
    world.put(bucket, "k")
    world.set_versioning(bucket, "Suspended")
    world.before_delete(lambda: world.put(bucket, "k", b"new"))
    assert (world.run(bucket, days=2)["changed"], world.s3("GET", bucket, "k").body) == (1, b"new")


def test_a_hidden_version_stays_hidden_when_it_moves(world):
    bucket = world.bucket(rule(move_noncurrent(1), ANY_SIZE), versioning="Enabled")
    first, second = world.put(bucket, "k", b"first"), world.put(bucket, "k")
    assert world.s3.swift.delete(f"{ACCOUNT}/{bucket}/k", query=f"version-id={second}").status == 204
    names = "AUTH_a", bucket, entry_name("k", Timestamp.parse(first))
    environ = world.remover.listings.services()
    assert environ[MOVES].transition(environ, names, None, "COLD")
    assert (world.bodies(bucket), body_of(world, bucket, first)) == ([("COLD", 5)], b"first")
    assert (world.keys(bucket), world.s3("GET", bucket, "k").status) == ([], 404)


@long
def test_a_shared_body_moves_with_its_sharer_and_survives_its_holder(world):
    bucket = world.bucket(rule(move(1), ANY_SIZE), versioning="Enabled")
    holder, _ = world.put(bucket, "k", b"first"), world.put(bucket, "k")
    assert world.s3.swift.put(f"{ACCOUNT}/{bucket}/k", query=f"version-id={holder}&restore").status == 201
    before = world.versions(bucket)
    assert world.run(bucket, days=2)["transitioned"] == 1
    assert world.versions(bucket) == before and world.bodies(bucket) == world.listed(bucket) == [("COLD", 5)]
    assert world.s3("DELETE", bucket, "k", query={"versionId": holder}).status == 204
    assert world.sweep(bucket) == {}
    assert (world.s3("GET", bucket, "k").body, world.bodies(bucket)) == (b"first", [("COLD", 5)])


@pytest.mark.long_except("copies-None")
@pytest.mark.parametrize("blind", [None, "_listed", "_stored"])
def test_the_sweep_deletes_only_the_bodies_of_removed_versions(world, monkeypatch, blind):
    bucket = world.bucket(versioning="Enabled")
    versions = [put_cold(world, bucket, b"x" * size) for size in (1, 2, 3)]
    with monkeypatch.context() as crash:
        crash.setattr(ClassBodies, "release", lambda *arguments: False)
        assert world.s3("DELETE", bucket, "k", query={"versionId": versions[1]}).status == 204
    if blind is not None:  # Either the rows or the drives suffice to keep a body.
        monkeypatch.setattr(body_owners, blind, lambda *arguments: ())
    assert world.sweep(bucket) == {"bodies_released": 1}
    assert [body_of(world, bucket, each) for each in versions[::2]] == [b"x", b"xxx"]
