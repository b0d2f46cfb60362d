"""Moves of buckets with entries between packed policies."""

from contextlib import closing

import pytest

from objstore.core.entries import entry_name
from objstore.core.timestamp import Timestamp
from objstore.proxy.server.entries.reads import KeyReader
from tests.support.moves import MoveWorld
from tests.support.s3_uploads import ACCOUNT

long = pytest.mark.long


@pytest.fixture
def mover(nodes, world):
    with closing(MoveWorld(nodes)) as made:
        world.s3 = made.s3
        yield made


def name_of(version):
    return entry_name("k", Timestamp.parse(version))


def remove(world, bucket, version):
    assert world.s3("DELETE", bucket, "k", query={"versionId": version}).status == 204


def current(world, bucket):
    reply = world.s3("GET", bucket, "k")
    assert world.keys(bucket) == ["k"] * (reply.status == 200)
    return reply.body if reply.status == 200 else reply.status


@pytest.mark.long_except("copies-1")
@pytest.mark.parametrize("phases", [0, 1, 2])
def test_a_key_changes_while_its_entries_are_in_both_policies(world, mover, phases):
    bucket = world.bucket()
    world.put(bucket, "k", b"null")
    world.set_versioning(bucket, "Enabled")
    first, second = world.put(bucket, "k", b"first"), world.put(bucket, "k", b"second")
    mover.start(bucket, "silver")
    mover.advance(bucket, phases)
    if phases:
        mover.convert(bucket, name_of(first))
    assert world.s3("PUT", bucket, "k", headers={"if-none-match": "*"}).status == 412
    third = world.put(bucket, "k", b"third")
    marker = world.s3("DELETE", bucket, "k").headers["x-amz-version-id"]
    assert current(world, bucket) == 404
    for version, left in ((marker, b"third"), (second, b"third"), (third, b"first")):
        remove(world, bucket, version)
        assert current(world, bucket) == left
    assert world.s3.swift.post(f"{ACCOUNT}/{bucket}/k", {"x-object-meta-a": "1"}).status == 202
    mover.finish(bucket)
    assert (world.versions(bucket), current(world, bucket)) == ([first, "null"], b"first")
    assert world.s3("HEAD", bucket, "k").headers["x-amz-meta-a"] == "1"
    assert [mover.holders(bucket, name) for name in (name_of(first), "k", name_of(second))] == [["silver"]] * 2 + [[]]


@long
@pytest.mark.parametrize("is_moving", [False, True])
def test_hidden_versions_and_shared_bodies_survive_a_move_and_its_return(world, mover, is_moving):
    bucket = world.bucket(versioning="Enabled")
    holder, _ = world.put(bucket, "k", b"first"), world.put(bucket, "k")
    swift, path = world.s3.swift, f"{ACCOUNT}/{bucket}/k"
    sharer = swift.put(path, query=f"version-id={holder}&restore").headers["x-object-version-id"]
    latest = world.put(bucket, "k")
    if is_moving:
        mover.start(bucket, "silver")
        mover.advance(bucket)
        mover.convert(bucket, name_of(sharer))
    assert swift.delete(path, query=f"version-id={latest}").status == 204
    mover.finish(bucket) if is_moving else mover.move(bucket, "silver")
    assert current(world, bucket) == 404
    mover.start(bucket, "gold")
    mover.advance(bucket)
    remove(world, bucket, holder)
    mover.finish(bucket)
    assert (current(world, bucket), swift.get(path, query=f"version-id={sharer}").body) == (404, b"first")


@long
@pytest.mark.parametrize("method", ["GET", "POST"])
def test_a_request_that_has_missed_the_start_of_a_move_does_not_take_an_older_entry(world, mover, monkeypatch, method):
    bucket = world.bucket(versioning="Enabled")
    first, second = world.put(bucket, "k", b"first"), world.put(bucket, "k", b"second")
    read = KeyReader.read

    def late(*arguments, **options):
        monkeypatch.undo()
        mover.start(bucket, "silver")
        mover.advance(bucket)
        mover.convert(bucket, name_of(second))
        return read(*arguments, **options)

    monkeypatch.setattr(KeyReader, "read", late)
    assert mover.proxy.request(method, f"{ACCOUNT}/{bucket}/k").headers.get("x-object-version-id") != first
    mover.finish(bucket)
