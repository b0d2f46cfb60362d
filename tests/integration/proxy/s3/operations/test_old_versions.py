"""A deleted version that is older than the reclaim age does not return from a replica that missed the deletion."""

import time
from unittest.mock import patch

import pytest

from objstore.core.timestamp import Timestamp
from objstore.storage.reclaim import RECLAIM_AGE_S
from tests.integration.proxy.s3.operations.test_versions import found, meanwhile, switch
from tests.support.object_lock import DAY_S
from tests.support.pipeline import send
from tests.support.s3_uploads import ACCOUNT
from tests.support.storage_nodes import StorageNodes

pytestmark = pytest.mark.cluster


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    """Only a write that travels by HTTP can be refused and inspected."""
    with StorageNodes(tmp_path_factory.mktemp("nodes")).decline_write_channels() as running:
        yield running


def put_old(s3, bucket):
    """Stores the key o with a time that is a month ago, and returns its version id."""
    reply = s3("PUT", bucket, "o", headers={"x-amz-objstore-modified": str(int(time.time() - 30 * DAY_S))}, body=b"old")
    assert reply.status == 200
    return reply.headers.get("x-amz-version-id", "null")


def reclaim(nodes, place):
    """Makes the replicas hash a partition, as a replicator does. That removes the tombstones that are too old."""
    for node in place.primaries:
        server = nodes.server(node.id, "object")
        assert send(server.app, "REPLICATE", f"/sd{node.id}/{place.partition}").status == 200


@pytest.mark.parametrize("is_null", [False, pytest.param(True, marks=pytest.mark.long)], ids=["version", "null"])
def test_the_tombstone_of_an_old_version_is_kept_for_a_replica_that_is_down(nodes, s3, site, bucket, is_null):
    if not is_null:
        switch(s3, bucket, "Enabled")
    version = put_old(s3, bucket)
    switch(s3, bucket, "Enabled")
    place = nodes.proxy().app._services.object_place(0, "AUTH_a", bucket, "o")
    nodes.seen.clear()
    with patch.object(nodes, "refuses", lambda kind, node, _: (kind, node) == ("object", place.primaries[0].id)):
        assert s3("DELETE", bucket, "o", query={"versionId": version}).status == 204
    reclaim(nodes, place)
    assert site.head(f"{ACCOUNT}/{bucket}/o", {"x-newest": "true"}, query="symlink=get").status == 404
    times = [Timestamp.parse(each["HTTP_X_TIMESTAMP"]).seconds for each in nodes.asked("object", "DELETE")]
    assert times and min(times) + RECLAIM_AGE_S > time.time() + 5 * DAY_S


@pytest.mark.long
def test_an_upload_that_ends_while_an_old_version_is_deleted_stays_current(s3, site, bucket):
    switch(s3, bucket, "Enabled")
    version = put_old(s3, bucket)
    meanwhile(site, "DELETE", f"/{bucket}/o", lambda: s3("PUT", bucket, "o", body=b"new"))
    assert s3("DELETE", bucket, "o", query={"versionId": version}).status == 204
    assert found(s3, bucket) == "new"


@pytest.mark.long
def test_an_upload_that_is_in_progress_while_an_old_version_is_deleted_becomes_current(s3, site, bucket):
    switch(s3, bucket, "Enabled")
    version = put_old(s3, bucket)
    meanwhile(site, "PUT", f"/{bucket}/o", lambda: s3("DELETE", bucket, "o", query={"versionId": version}))
    assert s3("PUT", bucket, "o", body=b"new").status == 200
    assert (found(s3, bucket), found(s3, bucket, version)) == ("new", "NoSuchVersion")
