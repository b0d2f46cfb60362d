"""Container sync from a bucket with entries, which sends the current objects."""

from contextlib import closing

import pytest

from objstore.core.timestamp import Timestamp
from objstore.http.wsgi.environ import ENTRY_TERMS, EntryTerms
from tests.support.s3_site import S3Site
from tests.support.sync_world import SyncWorld

long = pytest.mark.long


class Pair(SyncWorld):
    def __init__(self, nodes):
        super().__init__(nodes)
        self.s3 = S3Site(nodes.proxy())

    def set_versioning(self, is_enabled):
        assert self.here.post(self.near, {"x-versions-enabled": str(is_enabled)}).status == 204

    def put(self, body, **options):
        return self.here.put(f"{self.near}/k", body=body, **options).headers.get("x-object-version-id")

    def delete(self, version=None):
        reply = self.s3("DELETE", self.name, "k", query={"versionId": version} if version else {})
        assert reply.status == 204
        return reply.headers["x-amz-version-id"]

    def synced(self):
        """Returns the remote body or status after a sync, and the number of writes that were sent."""
        self.way.asked()
        assert "failures" not in self.passes(2)
        assert all(tried == done == last for tried, done, last in self.points())
        reply, asked = self.there.get(f"{self.far}/k"), self.way.asked()
        return reply.body if reply.status == 200 else reply.status, bool(asked.keys() - {"HEAD"})


@pytest.fixture
def pair(nodes):
    with closing(Pair(nodes)) as made:
        yield made


def test_the_remote_object_follows_the_current_entry(pair):
    pair.put(b"null")
    pair.set_versioning(True)
    first, second = pair.put(b"first"), pair.put(b"second")
    assert pair.synced() == (b"second", True)
    pair.delete(first)
    assert pair.synced() == (b"second", False)
    marker = pair.delete()
    assert pair.synced() == (404, True)
    pair.delete(second)
    assert pair.synced() == (404, False)
    pair.delete(marker)
    assert pair.synced() == (b"null", True)
    pair.delete("null")
    assert pair.synced() == (404, True)


@long
def test_a_restored_version_arrives_with_its_body_and_a_hidden_one_is_deleted(pair):
    pair.set_versioning(True)
    first = pair.put(b"first", headers={"content-type": "a/b"})
    pair.put(b"second")
    pair.put(b"", query=f"version-id={first}&restore")
    assert (pair.synced(), pair.there.head(f"{pair.far}/k").headers["content-type"]) == ((b"first", True), "a/b")
    pair.delete(pair.put(b"third"))
    assert pair.synced() == (b"first", True)
    pair.set_versioning(False)
    assert pair.here.delete(f"{pair.near}/k").status == 204
    assert pair.synced() == (404, True)


@long
def test_an_upload_that_began_before_a_removal_arrives(pair):
    pair.set_versioning(True)
    _, second = pair.put(b"first"), pair.put(b"second")
    pair.delete(second)
    assert pair.synced() == (b"first", True)
    pair.put(b"slow", environ={ENTRY_TERMS: EntryTerms(id=Timestamp(Timestamp.parse(second).ticks + 1))})
    assert pair.synced() == (b"slow", True)
