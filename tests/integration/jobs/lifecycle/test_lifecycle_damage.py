"""A damaged or missing row makes lifecycle rules remove nothing that is not due."""

import pytest

from objstore.core.entries import entry_name
from objstore.core.stubs import BODIES_ACCOUNT
from objstore.core.timestamp import Timestamp
from objstore.proxy.server.handlers.stub_bodies import ClassBodies
from tests.support.damaged_nodes import damage_database, damage_row
from tests.support.lifecycle import LONE_MARKERS, expire, noncurrent, rule
from tests.support.storage_classes import CLASSES, COLD, ClassWorld
from tests.support.storage_nodes import StorageNodes

LARGE = "<ObjectSizeGreaterThan>100</ObjectSizeGreaterThan>"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), classes=CLASSES) as running:
        yield running


@pytest.fixture
def world(nodes):
    return ClassWorld(nodes)


def path_of(bucket, version_id=None):
    """Returns the stored path of the key `k`, or of one of its versions."""
    if version_id is None:
        return f"AUTH_a/{bucket}/k"
    return f"AUTH_a/{bucket}/{entry_name('k', Timestamp.parse(version_id))}"


def delete(world, bucket):
    return world.s3("DELETE", bucket, "k").headers["x-amz-version-id"]


@pytest.mark.parametrize("is_null", [False, True], ids=["version", "null"])
def test_a_key_stays_deleted_if_the_listing_lacks_the_version_below_its_marker(world, is_null):
    bucket = world.bucket(rule(LONE_MARKERS), versioning=None if is_null else "Enabled")
    version_id = world.put(bucket, "k")
    world.set_versioning(bucket, "Enabled")
    delete(world, bucket)
    damage_row(world.nodes, path_of(bucket, version_id), None)
    world.run(bucket, days=2)
    assert world.s3("GET", bucket, "k").status == 404


@pytest.mark.parametrize("action", [expire(1), noncurrent(1)], ids=["current", "noncurrent"])
def test_a_damaged_size_does_not_select_an_object(world, action):
    is_current = action == expire(1)
    bucket = world.bucket(rule(action, LARGE), versioning=None if is_current else "Enabled")
    version_id = world.put(bucket, "k")
    if not is_current:
        world.put(bucket, "k")
    before = world.versions(bucket)
    damage_row(world.nodes, path_of(bucket, version_id), "size = 129")
    assert (world.run(bucket, days=3)["changed"], world.versions(bucket)) == (1, before)


def test_a_marker_with_a_damaged_type_does_not_count_as_a_kept_version(world):
    bucket = world.bucket(rule(noncurrent(1, kept=1)), versioning="Enabled")
    oldest, marker, _ = world.put(bucket, "k"), delete(world, bucket), world.put(bucket, "k")
    damage_row(world.nodes, path_of(bucket, marker), "content_type = replace(content_type, 'del', 'eel')")
    world.run(bucket, days=3)
    assert oldest in world.versions(bucket)


@pytest.mark.parametrize("versioning", [None, "Enabled"])
def test_a_damaged_time_does_not_make_an_object_older(world, versioning):
    """The row keeps the time of its last change, and gets a write that is a year older."""
    bucket, year = world.bucket(rule(expire(30))), 365 * 86400
    world.put(bucket, "k")
    if versioning:
        world.set_versioning(bucket, versioning)
    older = f"(substr(created_at, 1, 10) - {year}) || substr(created_at, 11, 6) || '+0+{year * 100_000:x}'"
    damage_row(world.nodes, path_of(bucket), f"created_at = {older}")
    assert (world.run(bucket, days=2)["changed"], world.s3("GET", bucket, "k").status) == (1, 200)


def test_a_damaged_time_does_not_make_a_body_old_enough_for_the_sweep(world, monkeypatch):
    """A new body without a stub may belong to an upload that is still running."""
    bucket = world.bucket()
    assert world.s3("PUT", bucket, "k", body=b"x", headers=COLD).status == 200
    with monkeypatch.context() as crash:
        crash.setattr(ClassBodies, "release", lambda *arguments: False)
        assert world.s3("DELETE", bucket, "k").status == 204
    (container,) = world.body_containers(bucket)
    statement = "UPDATE object SET created_at = '0' || substr(created_at, 2)"
    damage_database(world.nodes, f"{BODIES_ACCOUNT}/{container}", statement)
    assert world.sweep(bucket, days=0) == {}
    assert world.sweep(bucket, days=8) == {"bodies_released": 1}
