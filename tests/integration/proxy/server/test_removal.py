"""Every path that removes an object passes the removal check, and handles a refusal.

Each test installs a rule that protects marked objects, shows that such an object survives, and then lifts the rule to
show that the removal was only postponed.
"""

import contextlib
import io
import json

import pytest

from objstore.backend.daemon.pass_ import FAILURES
from objstore.container.passes.reconcile.plan import ReconcileStep
from objstore.core.info import ContainerInfo, ObjectInfo
from objstore.core.policy import PACKED_BYTES_MAX
from objstore.proxy.authz.removal import RULES
from objstore.proxy.middleware.bulk.filter import Bulk, BulkSettings
from tests.integration.container.passes.test_reconcile import Misplacement
from tests.integration.jobs.expire.test_expire import Expiry
from tests.integration.jobs.reap.test_reap import World
from tests.integration.jobs.reap.test_uploads import reap
from tests.support.drive_objects import DriveObjects
from tests.support.object_filters import FilteredClient
from tests.support.packed import write_only_files
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import ACCOUNT, Upload, behind, to_go
from tests.support.storage_nodes import Away, StorageNodes
from tests.support.sync_world import SyncWorld, write_realms

pytestmark = pytest.mark.cluster

KEEP = {"x-object-meta-keep": "yes"}
JSON = {"accept": "application/json"}
OBJECTION = "This object is kept."
VERSIONING = "<VersioningConfiguration><Status>{}</Status></VersioningConfiguration>"


@pytest.fixture(autouse=True)
def objects_are_files(monkeypatch):
    """These tests exchange or inspect the objects of a running server."""
    write_only_files(monkeypatch)


class KeepMarked:
    """A rule that protects the objects with the metadata KEEP. Tests replace its attributes."""

    def __init__(self):
        self.is_guarded = lambda account, container: True
        self.protects = lambda removal: "x-object-meta-keep" in removal.headers
        self.seen = []

    def guards(self, account, container, info):
        return self.is_guarded(account, container)

    def objection(self, removal):
        self.seen.append(removal)
        return OBJECTION if self.protects(removal) else None

    def lift(self):
        self.protects = lambda removal: False


@pytest.fixture
def rule():
    RULES.append(KeepMarked())
    yield RULES[-1]
    RULES.pop()


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    directory = tmp_path_factory.mktemp("removal")
    write_realms(directory)
    with StorageNodes(directory, consistency="strong").decline_write_channels() as running:
        yield running


@pytest.fixture
def s3(nodes):
    return S3Site(nodes.proxy(), min_segment_size="1")


@pytest.fixture
def bucket(s3):
    """A bucket with the protected object k."""
    name = s3.bucket()
    assert s3.swift.put(f"{ACCOUNT}/{name}/k", KEEP, body=b"old").status == 201
    return name


def set_versioning(s3, bucket, status):
    assert s3("PUT", bucket, query={"versioning": ""}, body=VERSIONING.format(status).encode()).status == 200


def versions(s3, bucket):
    return s3("GET", bucket, query={"versions": ""}).texts("VersionId")


# Clients


@pytest.mark.long
def test_the_swift_api_neither_deletes_nor_replaces(s3, bucket, rule):
    site, path = s3.swift, f"{ACCOUNT}/{bucket}/k"
    assert site.put(f"{path}2", body=b"other").status == 201
    refused = [
        site.delete(path),
        site.put(path, body=b"new"),
        site.put(path, body=b"x" * (PACKED_BYTES_MAX + 1)),
        site.put(path, {"x-copy-from": f"{bucket}/k2"}),
        site.put(path, {"x-symlink-target": f"{bucket}/k2"}),
    ]
    assert [(each.status, each.body.decode()) for each in refused] == [(403, OBJECTION)] * 5
    assert rule.seen[0].names == ("AUTH_a", bucket, "k")
    assert (rule.seen[0].is_replacement, rule.seen[-1].is_replacement) == (False, True)
    assert site.get(path).body == b"old"
    rule.lift()
    assert site.put(path, body=b"x" * (PACKED_BYTES_MAX + 1)).status == 201
    assert [site.delete(path).status, site.delete(path).status] == [204, 404]


@pytest.mark.long
def test_the_s3_api_neither_deletes_nor_replaces(s3, bucket, rule):
    upload = Upload(s3, bucket)
    upload.put(1, b"new")
    refused = [s3("DELETE", bucket, "k"), s3("PUT", bucket, "k", body=b"new"), upload.complete()]
    assert [(each.code, each.body.decode()) for each in refused] == [("AccessDenied", OBJECTION)] * 3
    assert s3("GET", bucket, "k").body == b"old"
    rule.lift()
    assert upload.complete().status == 200 and s3("GET", bucket, "k").body == b"new"


def test_bulk_deletions_skip_the_object_and_delete_the_others(nodes, s3, bucket, rule):
    site = FilteredClient(nodes.proxy(), outside=lambda app: Bulk(app, BulkSettings.from_pairs({})[0], 1 << 20))
    for name in ("a", "b"):
        assert site.put(f"{ACCOUNT}/{bucket}/{name}").status == 201
    names = f"{bucket}/k\n{bucket}/a\n".encode()
    headers, environ = {**JSON, "content-type": "text/plain"}, {"wsgi.input": io.BytesIO(names)}
    report = json.loads(site.request("POST", ACCOUNT, headers, names, "bulk-delete", environ=environ).body)
    assert (report["Number Deleted"], report["Errors"]) == (1, [[f"{bucket}/k", "403 Forbidden"]])
    assert s3.delete_many(bucket, [("k", ""), ("b", "")]).texts("Message") == [OBJECTION]
    assert [s3("GET", bucket, name).status for name in ("k", "a", "b")] == [200, 404, 404]


@pytest.mark.sampled
@pytest.mark.parametrize("protected", ["outer", "inner", "segment"])
def test_a_large_object_is_not_deleted_from_under_a_protected_piece(s3, bucket, rule, protected):
    site, path = s3.swift, f"{ACCOUNT}/{bucket}"
    assert site.put(f"{path}/segment", body=b"data").status == 201
    for name, target in (("inner", "segment"), ("outer", "inner")):
        manifest = json.dumps([{"path": f"/{bucket}/{target}"}]).encode()
        assert site.put(f"{path}/{name}", body=manifest, query="multipart-manifest=put").status == 201
    rule.protects = lambda removal: removal.names[2] == protected
    report = json.loads(site.delete(f"{path}/outer", JSON, query="multipart-manifest=delete").body)
    assert report["Errors"] == [[f"/{bucket}/{protected}", "403 Forbidden"]]
    assert site.get(f"{path}/{protected}").body == b"data"
    if protected == "inner":
        assert site.delete(f"{path}/inner", query="multipart-manifest=delete&async=on").status == 403
        assert s3.deleted_later == []
    rule.lift()
    site.delete(f"{path}/outer", query="multipart-manifest=delete")
    assert site.head(f"{path}/outer").status == site.head(f"{path}/inner").status == 404


@pytest.mark.long
def test_a_protected_multipart_object_keeps_its_parts(s3, bucket, rule):
    rule.is_guarded = lambda account, container: container == bucket
    upload = Upload(s3, bucket, "parts", {"x-amz-meta-keep": "yes"})
    upload.put(1, b"part")
    assert upload.complete().status == 200
    assert s3("DELETE", bucket, "parts").code == s3("PUT", bucket, "parts").code == "AccessDenied"
    assert to_go(s3, bucket) == [] and s3("GET", bucket, "parts").body == b"part"


@pytest.mark.long
def test_a_protected_version_stays_current(s3, bucket, rule):
    set_versioning(s3, bucket, "Enabled")
    version = s3("PUT", bucket, "v", headers={"x-amz-meta-keep": "yes"}, body=b"kept").headers["x-amz-version-id"]
    assert s3("DELETE", bucket, "v", query={"versionId": version}).code == "AccessDenied"
    assert s3.swift.delete(f"{ACCOUNT}/{bucket}/v", query=f"version-id={version}").status == 403
    assert s3("DELETE", bucket, "k", query={"versionId": "null"}).code == "AccessDenied"
    assert (s3("GET", bucket, "v").body, s3("GET", bucket, "k").body) == (b"kept", b"old")
    rule.lift()
    assert s3("DELETE", bucket, "v", query={"versionId": version}).status == 204
    assert versions(s3, bucket) == ["null"]


@pytest.mark.long
def test_a_protected_version_can_be_hidden_by_newer_ones(s3, bucket, rule):
    set_versioning(s3, bucket, "Enabled")
    version = s3("PUT", bucket, "v", headers={"x-amz-meta-keep": "yes"}, body=b"kept").headers["x-amz-version-id"]
    assert (s3("PUT", bucket, "v", body=b"new").status, s3("DELETE", bucket, "v").status) == (200, 204)
    assert s3("GET", bucket, "v", query={"versionId": version}).body == b"kept"


@pytest.mark.long
@pytest.mark.parametrize("header", ["x-versions-location", "x-history-location"])
def test_a_refused_write_leaves_the_legacy_archive_unchanged(s3, rule, header):
    site, archive, path = s3.swift, s3.bucket(), f"{ACCOUNT}/{s3.bucket()}"
    assert site.post(path, {header: archive}).status == 204
    assert site.put(f"{path}/k", body=b"first").status == site.put(f"{path}/k", KEEP, body=b"old").status == 201
    before = site.get(f"{ACCOUNT}/{archive}").body
    assert site.delete(f"{path}/k").status == site.put(f"{path}/k", body=b"new").status == 403
    assert (site.get(f"{ACCOUNT}/{archive}").body, site.get(f"{path}/k").body) == (before, b"old")


# Consistency


@pytest.mark.long
def test_protection_that_arrives_after_the_check_is_not_overlooked(s3, bucket, rule):
    path = f"{ACCOUNT}/{bucket}/late"
    assert s3.swift.put(path, body=b"old").status == 201

    def protects(removal):
        if len(rule.seen) == 1:
            assert s3.swift.post(path, KEEP).status == 202
        return "x-object-meta-keep" in removal.headers

    rule.protects = protects
    assert s3.swift.delete(path).status == 403
    assert s3.swift.get(path).body == b"old"


@pytest.mark.long
def test_a_replica_that_missed_the_object_gets_no_tombstone(nodes, s3, bucket, rule):
    proxy, path = nodes.proxy(), f"{ACCOUNT}/{bucket}/missed"
    with Away(nodes, proxy.app._services.object_place(0, "AUTH_a", bucket, "missed").primaries[0].id):
        assert proxy.put(path, KEEP, body=b"old").status == 201
    nodes.seen.clear()
    assert proxy.delete(path).status == 403
    assert not nodes.asked("object", "DELETE")


def test_nothing_is_removed_while_the_container_is_unavailable(nodes, bucket, rule, monkeypatch):
    proxy, path = nodes.proxy(), f"{ACCOUNT}/{bucket}/k"
    rule.is_guarded = lambda account, container: False
    monkeypatch.setattr(type(proxy.app.infos), "container", lambda *_, **__: ContainerInfo(503))
    assert proxy.delete(path, {"x-backend-storage-policy-index": "0"}).status == 503
    monkeypatch.undo()
    assert proxy.get(path).body == b"old"


def test_a_filter_changes_nothing_if_the_object_cannot_be_checked(nodes, s3, bucket, rule, monkeypatch):
    archive = s3.bucket()
    assert s3.swift.post(f"{ACCOUNT}/{bucket}", {"x-history-location": archive}).status == 204
    monkeypatch.setattr(type(nodes.proxy().app.infos), "stored_object", lambda *_: ObjectInfo(503))
    assert s3.swift.delete(f"{ACCOUNT}/{bucket}/k").status == 503
    assert (versions(s3, bucket), versions(s3, archive)) == (["null"], [])


@pytest.mark.long
@pytest.mark.parametrize("has_rule", [False, True])
def test_an_unguarded_container_costs_no_further_request(nodes, bucket, request, has_rule):
    if has_rule:
        request.getfixturevalue("rule").is_guarded = lambda account, container: container != bucket
    proxy, path = nodes.proxy(), f"{ACCOUNT}/{bucket}/k"
    nodes.seen.clear()
    assert (proxy.put(path, KEEP).status, proxy.delete(path).status) == (201, 204)
    assert {method for kind, _, method, *_ in nodes.seen if kind == "object"} - {"WRITES"} == {"PUT", "DELETE"}


# Daemons


@pytest.mark.long
def test_the_expirer_keeps_the_object_and_its_entry(tmp_path, rule):
    with StorageNodes(tmp_path, consistency="strong") as nodes:
        expiry = Expiry(nodes)
        kept, other = expiry.paths_of_one_queue(2)  # Without the rule, these two would be a batch.
        expiry.put(kept, **KEEP)
        expiry.put(other)
        expiry.wait_for_queue(2)
        assert expiry.run() == {"protected": 1, "success": 1}
        rule.seen.clear()
        assert expiry.run() == {"protected": 1} and len(rule.seen) == 1
        assert len(expiry.entries()) == 1 and len(expiry.stored()) == 3
        rule.lift()
        assert expiry.run() == {"success": 1}
        assert expiry.entries() == expiry.stored() == []


@pytest.mark.long
def test_the_expirer_keeps_a_protected_part_that_was_queued_for_deletion(tmp_path, rule):
    with StorageNodes(tmp_path, consistency="strong") as nodes:
        expiry, s3 = Expiry(nodes), S3Site(nodes.proxy(), min_segment_size="1")
        upload = Upload(s3, "c")
        upload.put(1, b"kept part")
        upload.put(2, b"part")
        assert upload.complete().status == 200
        rule.protects = lambda removal: removal.headers["content-length"] == "9"
        assert s3("DELETE", "c", "k").status == 204
        assert len(s3.deleted_later) == 2
        expiry.wait_for_queue(3)
        expirer = expiry.expirer()
        expirer._release = lambda task: True  # The third entry is the release, which deleted_later has executed.
        assert expiry.run(expirer) == {"protected": 1, "success": 2}
        drives = (DriveObjects(nodes.device_root(node) / f"sd{node}", 0) for node in range(nodes.node_count))
        assert [body for drive in drives for body in drive.bodies()] == [b"kept part"] * 3


def test_an_object_that_has_expired_is_still_protected(nodes, bucket, rule):
    proxy, path = nodes.proxy(), f"{ACCOUNT}/{bucket}/expired"
    past = int(proxy.app._services.clock.now().seconds) - 100
    assert proxy.put(path, {"x-timestamp": str(past), "x-delete-at": str(past + 1), **KEEP}).status == 201
    assert proxy.get(path).status == 404
    expiry = {"x-timestamp": str(past + 1), "x-if-delete-at": str(past + 1)}
    assert proxy.delete(path, expiry).status == proxy.put(path).status == 403
    rule.lift()
    # The expirer repeats its DELETE after an interruption, and that must reach the servers too.
    assert [proxy.delete(path, expiry).status, proxy.delete(path, expiry).status] == [204, 404]


def test_the_account_reaper_keeps_the_object_and_its_container(tmp_path, rule):
    with (
        StorageNodes(tmp_path, consistency="available") as nodes,
        contextlib.closing(World(nodes)) as world,
    ):
        world.fill("c", ["kept", "other"])
        rule.protects = lambda removal: removal.names[2] == "kept"
        world.delete_account()
        counts = world.reap()
        assert (counts["objects_deleted"], counts["objects_remaining"], counts["containers_remaining"]) == (1, 1, 1)
        assert world.listings("c") == [["kept"]] * 3 and len(world.bodies()) == 3
        rule.lift()
        assert world.reap()["containers_deleted"] == 1 and world.bodies() == []


def test_the_account_reaper_keeps_the_parts_of_a_protected_object(tmp_path, rule):
    with (
        StorageNodes(tmp_path, consistency="available") as nodes,
        contextlib.closing(World(nodes)) as world,
    ):
        s3 = S3Site(world.proxy, account="AUTH_v", min_segment_size="1")
        bucket = s3.bucket()
        rule.is_guarded = lambda account, container: container == bucket
        upload = Upload(s3, bucket, headers={"x-amz-meta-keep": "yes"})
        upload.put(1, b"part")
        assert upload.complete().status == 200
        before = sorted(world.bodies())
        world.delete_account()
        assert world.reap()["containers_remaining"] == 2 and sorted(world.bodies()) == before
        rule.lift()
        world.reap()  # The parts are deleted by the first job that finds the bucket gone.
        world.reap()
        assert world.bodies() == []


def test_the_upload_reaper_keeps_the_upload(nodes, s3, bucket, rule):
    kept, other = Upload(s3, bucket, "kept"), Upload(s3, bucket, "other")
    assert kept.put(1, b"part").status == other.put(1, b"part").status == 200
    rule.protects = lambda removal: kept.id in removal.names[2]
    assert reap(nodes, s3, bucket, 31) == {FAILURES: 1, "removed": 1}
    assert [other.id in name for name in to_go(s3, bucket)] == [True]
    assert sum(kept.id in name for name in behind(s3, bucket)) == 2  # These are its record and its part.
    rule.lift()
    assert FAILURES not in reap(nodes, s3, bucket, 31)
    assert any(kept.id in name for name in to_go(s3, bucket))


@pytest.mark.long
def test_the_reconciler_keeps_the_old_copy_and_its_entry(tmp_path, rule):
    with StorageNodes(tmp_path, consistency="available") as nodes:
        misplaced = Misplacement(nodes)
        misplaced.stray(**KEEP)
        misplaced.stray(path="/v1/AUTH_a/c/other")
        assert misplaced.run() == {FAILURES: 1, ReconcileStep.MOVE.value: 1}
        assert misplaced.run() == {FAILURES: 1}
        assert misplaced.wrong().status == 200 and len(misplaced.queue()) == 1
        # A rule can allow the move, because it sees that this copy is not in the container's policy.
        rule.protects = lambda removal: removal.policy_index == removal.container.policy_index
        assert FAILURES not in misplaced.run()
        assert (misplaced.wrong().status, misplaced.right().status, misplaced.queue()) == (404, 200, [])


@pytest.mark.long
def test_container_sync_retries_refused_rows_and_sends_the_others(nodes, rule):
    names = ["a", "b", "c", "d"]  # These are more than the refusals that would stop a pass.
    rule.is_guarded = lambda account, container: account == "AUTH_b"
    with contextlib.closing(SyncWorld(nodes)) as world:
        for name in names:
            assert world.there.put(f"{world.far}/{name}", KEEP, body=b"old").status == 201
            world.here.delete(f"{world.near}/{name}")
        world.here.put(f"{world.near}/a", body=b"new")
        world.here.put(f"{world.near}/z", body=b"new")
        one = world.primaries()[:1]
        world.passes(1, one)
        assert world.passes(1, one)[FAILURES] == len(names)
        assert [world.there.get(f"{world.far}/{name}").body for name in (*names, "z")] == [b"old"] * 4 + [b"new"]
        rule.lift()
        assert FAILURES not in world.passes(1, one)
        assert [world.there.get(f"{world.far}/{name}").status for name in names] == [200, 404, 404, 404]


@pytest.mark.long
def test_a_deletion_that_is_older_than_the_object_is_not_refused(nodes, bucket, rule):
    """Container sync and the reconciler would retry such a deletion for ever, although it removes nothing."""
    proxy, path = nodes.proxy(), f"{ACCOUNT}/{bucket}/k"
    assert proxy.delete(path, {"x-timestamp": "1000000000"}).status == 409
    assert proxy.get(path).body == b"old"
