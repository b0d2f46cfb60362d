"""A proxy is killed before each of the writes of an operation in turn. No lock is half in effect, and a retry works."""

from itertools import count

import pytest

from tests.support.object_lock import HELD, WITH_LOCK, LockedBucket, retained, versioning
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import Upload

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def crash_points(nodes, prepare, operation):
    """Yields the bucket after each crash of operation(bucket). prepare(s3) returns a new LockedBucket each time.

    From the crash on, none of the operation's writes reaches a server.
    """
    for survived in range(20):
        s3, writes = S3Site(nodes.proxy(), min_segment_size="1"), count()
        bucket = prepare(s3)

        def kill(environ, writes=writes, survived=survived):
            if environ["REQUEST_METHOD"] not in ("GET", "HEAD") and next(writes) >= survived:
                return 503

        s3.swift.faults.append(kill)
        if operation(bucket).status == 200:
            assert survived > 1
            return
        s3.swift.faults.clear()
        yield bucket
    raise AssertionError("the operation never succeeded")


def versioned(s3, body=None):
    """Returns a versioned bucket without lock. `body` is stored before versioning is enabled."""
    bucket = LockedBucket(s3, s3.bucket())
    assert body is None or s3("PUT", bucket.name, "k", body=body).status == 200
    assert s3("PUT", bucket.name, query={"versioning": ""}, body=versioning("Enabled")).status == 200
    return bucket


def assert_locks_are_refused_until_they_are_enforced(bucket):
    assert bucket.s3("PUT", bucket.name, "k", headers=HELD).code in ("InvalidRequest", "NoSuchBucket")


def test_creating_a_bucket_with_lock(nodes):
    def create(bucket):
        return bucket.s3("PUT", bucket.name, headers=WITH_LOCK)

    names = (f"half-{number}" for number in count())
    for bucket in crash_points(nodes, lambda s3: LockedBucket(s3, next(names)), create):
        assert_locks_are_refused_until_they_are_enforced(bucket)
        if create(bucket).code == "BucketAlreadyOwnedByYou":
            assert bucket.s3("PUT", bucket.name, query={"versioning": ""}, body=versioning("Enabled")).status == 200
            assert bucket.configure().status == 200
        assert bucket.delete(bucket.put(HELD)).code == "AccessDenied"


def test_completing_a_locked_upload(nodes):
    def prepare(s3):
        bucket = LockedBucket(s3)
        bucket.upload = Upload(s3, bucket.name, headers=retained())
        bucket.upload.put(1, b"kept")
        return bucket

    for bucket in crash_points(nodes, prepare, lambda bucket: bucket.upload.complete()):
        bucket.upload.abort()
        for version in bucket.versions():
            assert bucket.delete(version).code == "AccessDenied" and bucket.get(version).body == b"kept"
        assert not (bucket.versions() and bucket.s3.deleted_later)
