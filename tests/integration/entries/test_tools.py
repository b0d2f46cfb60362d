"""The operator's tools and the cleaning daemons on buckets with entries."""

import io
import json
from contextlib import closing

import pytest

from objstore.cli.tools import get_nodes
from objstore.core.entries import entry_name
from objstore.core.timestamp import Timestamp
from objstore.proxy.server.handlers.stub_bodies import ClassBodies
from tests.integration.container.passes.test_reconcile import Misplacement
from tests.integration.jobs.reap import test_reap
from tests.support.cluster import objstore
from tests.support.linked_buckets import LinkedBucket
from tests.support.object_filters import fails
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import ACCOUNT
from tests.support.sharder import ShardWorld
from tests.support.storage_classes import CLASSES, COLD
from tests.support.storage_nodes import StorageNodes
from tests.support.store_check import check_simulated, data_left

long = pytest.mark.long
RESERVED = {"x-backend-allow-reserved-names": "true"}
CURRENT = {"k": b"first", "cold": b"cold", "dir": b"file", "null": b"later", "static": b"cold", "dynamic": b"later"}


@pytest.fixture
def nodes(tmp_path):
    (tmp_path / "nodes").mkdir()
    with StorageNodes(tmp_path / "nodes", classes=CLASSES) as running:
        yield running


def fill(world):
    """Returns a bucket with the objects CURRENT, and seven entries that are not current."""
    bucket, swift = world.bucket(), world.s3.swift
    path = f"{ACCOUNT}/{bucket}"
    world.put(bucket, "cold", b"plain")
    world.set_versioning(bucket, "Enabled")
    first = world.put(bucket, "k", b"first")
    assert swift.put(f"{path}/k", query=f"version-id={first}&restore").status == 201
    assert world.s3("PUT", bucket, "cold", body=b"cold", headers=COLD).status == 200
    for key, body in (("dir", b"file"), ("dir/deleted", b"deleted"), ("null", b"earlier"), ("hidden", b"hidden")):
        world.put(bucket, key, body)
    assert world.s3("DELETE", bucket, "dir/deleted").status == 204
    world.put(bucket, "static", b"replaced")
    manifest = json.dumps([{"path": f"/{bucket}/cold"}]).encode()
    assert swift.put(f"{path}/static", body=manifest, query="multipart-manifest=put").status == 201
    assert swift.put(f"{path}/dynamic", {"x-object-manifest": f"{bucket}/n"}).status == 201
    world.set_versioning(bucket, "Suspended")
    world.put(bucket, "null", b"later")
    assert swift.delete(f"{path}/hidden").status == 204
    return bucket


def checked(nodes):
    return check_simulated(nodes.directory)


def findings(report):
    """Leaves out the rows of containers in their accounts, which no daemon sends here."""
    return sorted((each["kind"], each["key"], each["version_id"]) for each in report["findings"] if each["key"])


def files_in(folder):
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def test_check_follows_references_to_current_entries(nodes, world):
    bucket = fill(world)
    assert findings(checked(nodes)) == []
    # The bodies of `cold` and `k` are stored apart from their current entries.
    assert data_left(checked(nodes)) == {"current": len(CURRENT) + 2, "old_versions": 6}
    assert world.s3("DELETE", bucket, "cold").status == 204
    (manifest,) = world.s3("GET", bucket, query={"versions": "", "prefix": "static"}).texts("VersionId")[:1]
    assert findings(checked(nodes)) == [("broken_reference", "static", manifest)]


@long
def test_check_finds_entries_in_the_shard_that_ends_at_their_key(nodes, world):
    bucket = fill(world)
    with closing(ShardWorld(nodes, proxies=[world.proxy])) as shards:
        shards.split(f"AUTH_a/{bucket}", ["cold", "k"])
    assert findings(checked(nodes)) == []


@long
def test_check_tells_a_used_body_from_that_of_a_removed_version(nodes, world, monkeypatch):
    bucket = world.bucket(versioning="Enabled")
    versions = [world.s3("PUT", bucket, "k", body=b"x", headers=COLD).headers["x-amz-version-id"] for _ in range(2)]
    monkeypatch.setattr(ClassBodies, "release", lambda *arguments: False)
    assert world.s3("DELETE", bucket, "k", query={"versionId": versions[0]}).status == 204
    assert findings(checked(nodes)) == [("unused", "k", "")]


def test_rescue_needs_no_databases_to_find_the_current_entries(nodes, world, tmp_path):
    bucket, out = fill(world), tmp_path / "out"
    drives = [nodes.device_root(node) / f"sd{node}" for node in range(nodes.node_count)]
    assert objstore("rescue", out, "--versions", "--drives", *drives)[0] == 0
    assert files_in(out / "AUTH_a" / bucket) == CURRENT
    versions = files_in(out / ".versions" / "AUTH_a" / bucket)
    assert sorted((name.rpartition("/")[0], body) for name, body in versions.items()) == [
        ("cold", b"plain"),
        ("dir/deleted", b"deleted"),
        ("hidden", b"hidden"),
        ("k", b"first"),
        ("null", b"earlier"),
        ("static", b"replaced"),
    ]


def test_rescue_copies_a_version_once_if_the_upgrade_has_left_both_forms(nodes, tmp_path):
    bucket, out = LinkedBucket(S3Site(nodes.proxy())).with_links(), tmp_path / "out"
    old = bucket.put("k", b"old")
    bucket.put("k", b"new")
    bucket.s3.swift.faults.append(fails("DELETE", "\0versions\0"))
    assert [*bucket.upgrade()] == ["k"]
    drives = [nodes.device_root(node) / f"sd{node}" for node in range(nodes.node_count)]
    code, output, _ = objstore("rescue", out, "--versions", "--drives", *drives)
    assert (code, ".renamed" in output) == (0, False)
    assert files_in(out / ".versions" / "AUTH_a" / bucket.name)[f"k/{old}"] == b"old"


@long
def test_get_nodes_locates_a_version(nodes, world):
    bucket = world.bucket(versioning="Enabled")
    words = [str(nodes.directory / "object.ring.gz"), "AUTH_a", bucket, "k", "--head"]
    for more, status in (([], "404"), (["--version-id", world.put(bucket, "k")], "200")):
        assert get_nodes.main(words + more, stdout=(out := io.StringIO()), stderr=io.StringIO(), environ={}) == 0
        assert status in out.getvalue() and "\0" not in out.getvalue()


@long
def test_the_reaper_deletes_all_entries(nodes):
    with closing(test_reap.World(nodes)) as world:
        path = f"/v1/{test_reap.ACCOUNT}/c"
        world.fill("c", ["k"])
        assert world.proxy.post(path, {"x-container-sysmeta-objstore-entries": "1"}).status == 204
        assert world.proxy.post(path, {"x-container-sysmeta-versions-enabled": "true"}).status == 204
        assert [world.proxy.request(method, f"{path}/k").status for method in ("PUT", "DELETE")] == [201, 204]
        world.delete_account()
        counts = world.reap()
        assert (counts["objects_deleted"], counts["containers_deleted"]) == (3, 1)


@long
def test_the_reconciler_moves_entries_and_adds_none(nodes, world):
    misplaced = Misplacement(nodes)
    misplaced.proxy = world.proxy
    world.set_versioning("c", "Enabled")
    later = Timestamp(misplaced.at.ticks + 1)
    misplaced.stray(b"null", f"{ACCOUNT}/c/k")
    misplaced.stray(b"version", f"{ACCOUNT}/c/{entry_name('k', later)}", later, **RESERVED)
    assert sum(misplaced.run().values()) == 2
    assert (world.versions("c"), world.s3("GET", "c", "k").body) == ([later.normal, "null"], b"version")
