"""A write succeeds or can be retried if its bucket's settings change while it runs, and it destroys nothing."""

import pytest

from objstore.proxy.adapter.store import check_before_commit
from tests.support.s3_uploads import Upload
from tests.support.storage_classes import CLASSES, COLD, ClassWorld
from tests.support.storage_nodes import StorageNodes

LOCK = b"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled></ObjectLockConfiguration>"
LARGE = b"new" * 2_000_000


@pytest.fixture(scope="module")
def world(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), classes=CLASSES) as nodes:
        yield ClassWorld(nodes)


def enable_versioning(world, bucket):
    world.set_versioning(bucket, "Enabled")


def take_snapshot(world, bucket):
    enable_versioning(world, bucket)
    assert world.s3("PUT", bucket, query={"snapshots": "", "name": "s"}).status == 200


def enable_lock(world, bucket):
    enable_versioning(world, bucket)
    assert world.s3("PUT", bucket, query={"object-lock": ""}, body=LOCK).status == 200


def enable_trash(world, bucket):
    assert world.s3.swift.post(f"/v1/AUTH_a/{bucket}", {"x-versions-trash-days": "7"}).status == 204


def completion(s3, bucket):
    upload = Upload(s3, bucket)
    upload.put(1, b"new")
    return upload.complete


def copy(s3, bucket):
    s3("PUT", bucket, "source", body=b"new")
    return lambda: s3("PUT", bucket, "k", headers={"x-amz-copy-source": f"/{bucket}/source"})


WRITES = {
    "put": lambda s3, bucket: lambda: s3("PUT", bucket, "k", body=b"new"),
    "large": lambda s3, bucket: lambda: s3("PUT", bucket, "k", body=LARGE),
    "class": lambda s3, bucket: lambda: s3("PUT", bucket, "k", body=b"new", headers=COLD),
    "swift": lambda s3, bucket: lambda: s3.swift.put(f"/v1/AUTH_a/{bucket}/k", body=b"new"),
    "copy": copy,
    "completion": completion,
    "delete": lambda s3, bucket: lambda: s3("DELETE", bucket, "k"),
}


def during_the_next_write(world, bucket, change):
    """Changes the bucket when the body of the next write has arrived, or before its DELETE reaches the proxy."""

    def fault(environ):
        method, path = environ["REQUEST_METHOD"], environ["PATH_INFO"]
        if method in ("PUT", "DELETE") and path.endswith(f"/{bucket}/k"):
            world.s3.swift.faults.remove(fault)
            changes = [change]

            def change_once():
                if changes:
                    changes.pop()(world, bucket)

            check_before_commit(environ, change_once) if method == "PUT" else change_once()

    world.s3.swift.faults.append(fault)


def old_version(world, bucket):
    return world.s3("GET", bucket, "k", query={"versionId": "null"}).body


@pytest.mark.long
@pytest.mark.parametrize("write", WRITES)
def test_a_write_that_a_snapshot_has_overtaken_succeeds_when_it_is_retried(world, write):
    bucket = world.bucket()
    world.put(bucket, "k", b"old")
    send = WRITES[write](world.s3, bucket)
    during_the_next_write(world, bucket, take_snapshot)

    assert (send().status, world.bodies(bucket)) == (503, [])
    assert send().status < 300
    current = world.s3("GET", bucket, "k")
    assert current.status == 404 if write == "delete" else current.body.startswith(b"new")
    assert old_version(world, bucket) == b"old"
    assert b"snapshot" in world.s3("DELETE", bucket, "k", query={"versionId": "null"}).body


@pytest.mark.sampled
@pytest.mark.parametrize("write", ["put", "delete"])
@pytest.mark.parametrize("before", [None, "Suspended"])
@pytest.mark.parametrize(
    "change", [enable_versioning, *(pytest.param(each, marks=pytest.mark.long) for each in (enable_trash, enable_lock))]
)
def test_an_object_is_kept_from_the_moment_that_versioning_is_enabled(world, change, before, write):
    bucket = world.bucket(versioning=before)
    world.put(bucket, "k", b"old")
    send = WRITES[write](world.s3, bucket)
    during_the_next_write(world, bucket, change)

    refused = send()
    assert refused.status == 503 and b"Too few" not in refused.body
    assert send().status < 300
    assert old_version(world, bucket) == b"old"


def test_an_object_is_archived_from_the_moment_that_legacy_versioning_is_enabled(world):
    bucket, archive = world.bucket(), world.bucket()
    world.put(bucket, "k", b"old")
    send, location = WRITES["swift"](world.s3, bucket), {"x-history-location": archive}
    during_the_next_write(world, bucket, lambda *_: world.s3.swift.post(f"/v1/AUTH_a/{bucket}", location))
    assert (send().status, send().status, len(world.keys(archive))) == (503, 201, 1)


@pytest.mark.long
@pytest.mark.parametrize("write", ["put", "completion", "delete"])
@pytest.mark.parametrize("change", [take_snapshot, enable_lock])
def test_a_write_that_began_with_versioning_succeeds(world, change, write):
    bucket = world.bucket()
    world.put(bucket, "k", b"old")
    enable_versioning(world, bucket)
    send = WRITES[write](world.s3, bucket)
    during_the_next_write(world, bucket, change)
    assert send().status < 300
    assert (world.s3.swift.faults, old_version(world, bucket)) == ([], b"old")


@pytest.mark.long
def test_the_upload_of_a_part_is_not_affected(world):
    bucket = world.bucket()
    upload = Upload(world.s3, bucket)

    def fault(environ):
        if environ["REQUEST_METHOD"] == "PUT" and "\0part\0" in environ["PATH_INFO"]:
            world.s3.swift.faults.remove(fault)
            take_snapshot(world, bucket)

    world.s3.swift.faults.append(fault)
    assert (upload.put(1, b"new").status, world.s3.swift.faults, upload.complete().status) == (200, [], 200)
