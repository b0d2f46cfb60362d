"""Nothing removes or replaces a protected version early. Each test tries one way of doing so."""

import contextlib
import io
import json
from dataclasses import replace

import pytest

from objstore.backend.daemon.pass_ import FAILURES
from objstore.container.passes.reconcile.plan import ReconcileStep
from objstore.core.entries import entry_name
from objstore.core.names import wsgi_of
from objstore.core.object_lock import LOCK
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import UploadState, hidden_container, upload_name
from objstore.http.wsgi.environ import BEFORE_COMMIT
from objstore.proxy.middleware.bulk.filter import Bulk, BulkSettings
from objstore.proxy.server.consistency.removal_check import RemovalCheck
from objstore.runtime.clock import SystemClock
from tests.integration.container.passes.test_reconcile import Misplacement
from tests.integration.jobs.expire.test_expire import Expiry
from tests.integration.jobs.reap.test_reap import World
from tests.integration.jobs.reap.test_uploads import reap
from tests.support.lifecycle import LifecycleWorld, expire, noncurrent, rule
from tests.support.object_filters import FilteredClient, fails
from tests.support.object_lock import (
    BYPASS,
    DAY_S,
    HELD,
    WITH_LOCK,
    LockedBucket,
    NodesWithClocks,
    hold,
    retained,
    retention,
    versioning,
)
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import ACCOUNT, Upload, to_go
from tests.support.storage_nodes import Away, StorageNodes
from tests.support.sync_world import SyncWorld

pytestmark = pytest.mark.cluster

RESERVED = {"x-backend-allow-reserved-names": "true"}


def stored_names(locked, version):
    return "AUTH_a", locked.name, entry_name("k", Timestamp.parse(version))


def stored_path(locked, version):
    return wsgi_of("/v1/" + "/".join(stored_names(locked, version)))


def replicas_of(nodes, locked, version):
    return [node.id for node in nodes.proxy().app._services.object_place(0, *stored_names(locked, version)).primaries]


def once(s3, matches, action):
    """Calls action() just before the first matching request reaches the proxy."""

    def fault(environ):
        if matches(environ):
            s3.swift.faults.remove(fault)
            action()

    s3.swift.faults.append(fault)


def is_version_deletion(environ):
    return environ["REQUEST_METHOD"] == "DELETE" and names_version(environ)


def names_version(environ):
    return "/k\0" in environ["PATH_INFO"]


# The two APIs


@pytest.mark.long
def test_the_s3_api_removes_a_version_only_after_its_retention(nodes, s3, locked):
    version = locked.put(retained())
    assert locked.delete(version).code == locked.delete(version, BYPASS).code == "AccessDenied"
    assert s3.delete_many(locked.name, [("k", version)]).texts("Code") == ["AccessDenied"]
    locked.put(body=b"newer")
    assert s3("DELETE", locked.name, "k").status == 204
    assert locked.get(version).body == b"kept"
    nodes.let_days_pass(2)
    assert locked.delete(version).status == 204 and locked.get(version).code == "NoSuchVersion"


@pytest.mark.long
def test_a_legal_hold_outlasts_the_retention_and_ignores_the_bypass(nodes, locked):
    version = locked.put(retained("GOVERNANCE") | HELD)
    nodes.let_days_pass(2)
    assert locked.delete(version, BYPASS).code == "AccessDenied"
    assert locked.set(hold("OFF")).status == 200 and locked.delete(version).status == 204


def test_the_swift_api_removes_no_protected_version(nodes, site, locked):
    version, path = locked.put(retained("GOVERNANCE")), f"{ACCOUNT}/{locked.name}/k"
    assert site.delete(path, BYPASS, query=f"version-id={version}").status == 403
    assert site.get(path).body == b"kept"
    assert site.put(path, body=b"newer").status == 201 and site.delete(path).status == 204
    bulk = FilteredClient(nodes.proxy(), outside=lambda app: Bulk(app, BulkSettings.from_pairs({})[0], 1 << 20))
    names = f"{locked.name}/k\n{locked.name}\n".encode()
    bulk.request(
        "POST", ACCOUNT, {"content-type": "text/plain"}, names, "bulk-delete", environ={"wsgi.input": io.BytesIO(names)}
    )
    assert locked.get(version).body == b"kept"


@pytest.mark.long
@pytest.mark.parametrize("header", ["x-object-meta-a", "x-object-manifest", "content-type"])
def test_a_swift_post_changes_neither_the_metadata_nor_the_content(nodes, site, locked, header):
    version, path = locked.put(HELD | {"x-amz-meta-a": "1"}), f"{ACCOUNT}/{locked.name}"
    before = site.get(path, query="format=json").body
    assert site.post(f"{path}/k", {header: "other/x"}).status == 403
    assert site.post(stored_path(locked, version), {header: "other/x", **RESERVED}).status == 403
    assert (locked.get().body, locked.get().headers["x-amz-meta-a"]) == (b"kept", "1")
    assert site.get(path, query="format=json").body == before


@pytest.mark.long
def test_the_default_retention_applies_to_the_swift_api(site, locked):
    assert locked.configure("<Mode>COMPLIANCE</Mode><Days>1</Days>").status == 200
    version = site.put(f"{ACCOUNT}/{locked.name}/k", body=b"x").headers["x-object-version-id"]
    assert locked.delete(version).code == "AccessDenied"


@pytest.mark.long
def test_versioning_cannot_be_suspended_through_either_api(s3, site, locked):
    assert s3("PUT", locked.name, query={"versioning": ""}, body=versioning("Suspended")).code == "InvalidBucketState"
    path = f"{ACCOUNT}/{locked.name}"
    for send in (site.put, site.post):
        assert [send(path, {"x-versions-enabled": value}).status for value in ("false", "")] == [409, 409]
    assert site.post(path, {"x-versions-location": s3.bucket()}).status == 400
    assert site.head(path).headers["x-versions-enabled"] == "True"


@pytest.mark.long
def test_an_object_from_before_versioning_can_be_locked_and_still_be_superseded(s3, site):
    locked = LockedBucket(s3, s3.bucket())
    expiry = {"x-delete-after": "1000", "x-object-meta-a": "1"}
    assert site.put(f"{ACCOUNT}/{locked.name}/k", expiry, body=b"kept").status == 201
    assert s3("PUT", locked.name, query={"versioning": ""}, body=versioning("Enabled")).status == 200
    assert locked.configure().status == locked.set(retention()).status == 200
    assert locked.versions() == ["null"] and locked.delete("null").code == "AccessDenied"
    assert "x-delete-at" not in site.head(f"{ACCOUNT}/{locked.name}/k").headers
    newer = locked.put(body=b"newer")
    assert locked.versions() == [newer, "null"] and locked.delete("null").code == "AccessDenied"
    assert (locked.get("null").body, locked.get("null").headers["x-amz-meta-a"]) == (b"kept", "1")


@pytest.mark.long
def test_a_refused_conditional_put_leaves_no_locked_version(nodes, s3, locked):
    other = LockedBucket(S3Site(nodes.proxy()), locked.name)
    once(s3, lambda environ: environ["REQUEST_METHOD"] == "PUT", other.put)
    assert s3("PUT", locked.name, "k", headers=retained() | {"if-none-match": "*"}).code == "PreconditionFailed"
    assert len(locked.versions()) == 1


# Content that is stored in other objects


@pytest.mark.long
@pytest.mark.parametrize("kind", ["symlink", "dynamic", "static"])
def test_an_object_whose_content_is_elsewhere_cannot_be_locked(s3, site, locked, kind):
    other, path = s3.bucket(), f"{ACCOUNT}/{locked.name}/k"
    assert site.put(f"{ACCOUNT}/{other}/segment", body=b"data").status == 201
    request = {
        "symlink": {"headers": {"x-symlink-target": f"{other}/segment"}},
        "dynamic": {"headers": {"x-object-manifest": f"{other}/seg"}},
        "static": {"body": json.dumps([{"path": f"/{other}/segment"}]).encode(), "query": "multipart-manifest=put"},
    }[kind]
    assert site.put(path, **request).status == 201
    assert locked.set(retention()).code == locked.set(hold()).code == "InvalidRequest"
    assert locked.configure("<Mode>GOVERNANCE</Mode><Days>1</Days>").status == 200
    refused = site.put(path, **request)
    assert refused.status == 400 and b"cannot be locked" in refused.body


@pytest.mark.long
def test_deleting_a_multipart_object_or_its_upload_keeps_the_parts(nodes, s3, site, locked):
    upload = Upload(s3, locked.name, headers=retained())
    upload.put(1, b"kept")
    version = upload.complete().headers["x-amz-version-id"]
    assert locked.delete(version).code == "AccessDenied" and upload.abort().code == "NoSuchUpload"
    for query in ("multipart-manifest=delete", "multipart-manifest=delete&async=on"):
        site.delete(f"{ACCOUNT}/{locked.name}/k", query=f"{query}&version-id={version}")
    assert s3("DELETE", locked.name, "k").status == 204
    reap(nodes, s3, locked.name, 31)
    assert to_go(s3, locked.name) == [] and locked.get(version).body == b"kept"
    nodes.let_days_pass(2)
    assert locked.delete(version).status == 204 and len(to_go(s3, locked.name)) == 1


@pytest.mark.long
def test_a_part_that_arrives_after_the_completion_does_not_replace_the_content(s3, locked):
    upload = Upload(s3, locked.name, headers=retained())
    upload.put(1, b"kept")
    once(s3, lambda environ: BEFORE_COMMIT in environ, upload.complete)
    assert upload.put(1, b"late").code in ("OperationAborted", "NoSuchUpload")
    assert locked.get().body == b"kept"


@pytest.mark.long
def test_a_second_completion_does_not_delete_the_parts_of_the_first(s3, locked):
    upload = Upload(s3, locked.name, headers=retained())
    upload.put(1, b"ke")
    upload.put(2, b"pt")
    s3.swift.faults.append(fails("DELETE", "\0open"))
    assert upload.complete().status == 503
    s3.swift.faults.clear()
    (version,) = locked.versions()
    # The second completion finds the object of the first, which has other parts.
    assert upload.complete({1: upload.parts[1]}).status == 404
    assert locked.get(version).body == b"kept"


@pytest.mark.long
def test_the_record_of_an_upload_is_not_protected(s3, site, locked):
    upload = Upload(s3, locked.name, headers=retained() | HELD)
    assert upload.put(1, b"first").status == upload.put(1, b"second").status == 200
    assert upload.abort().status == 204
    record = f"{ACCOUNT}/{hidden_container(locked.name)}/{upload_name(UploadState.OPEN, 'k', upload.id)}"
    assert site.head(record, RESERVED).status == 404


# Buckets and accounts


@pytest.mark.long
def test_the_bucket_cannot_be_deleted(nodes, s3, site, locked):
    version, path = locked.put(HELD), f"{ACCOUNT}/{locked.name}"
    assert s3("DELETE", locked.name, "k").status == 204
    assert s3("DELETE", locked.name).code == "BucketNotEmpty"
    assert site.delete(path).status == nodes.proxy().delete(path).status == 409
    assert locked.get(version).body == b"kept"


@pytest.mark.long
def test_the_account_cannot_be_deleted_before_its_locked_buckets(nodes):
    s3 = S3Site(nodes.proxy(allow_account_management="yes"), account="AUTH_gone")
    s3.bucket()
    locked = LockedBucket(s3)
    refused = s3.swift.delete("/v1/AUTH_gone")
    assert refused.status == 409 and locked.name in refused.body.decode()
    assert s3("DELETE", locked.name).status == s3.swift.delete("/v1/AUTH_gone").status == 204


# Daemons


@pytest.mark.long
def test_expiry_cannot_be_set_in_a_locked_bucket(s3, site, locked):
    path, other = f"{ACCOUNT}/{locked.name}/k", s3.bucket()
    locked.put()
    assert site.put(path, {"x-delete-after": "9"}).status == site.post(path, {"x-delete-after": "9"}).status == 400
    assert site.put(f"{ACCOUNT}/{other}/k", {"x-delete-after": "1000"}).status == 201
    locked.put({"x-amz-copy-source": f"{other}/k"} | HELD, body=b"")
    assert "x-delete-at" not in site.head(path).headers


@pytest.mark.long
def test_an_earlier_expiry_time_neither_removes_nor_hides_a_protected_version(tmp_path):
    with NodesWithClocks(tmp_path) as nodes:
        expiry, s3 = Expiry(nodes), S3Site(nodes.proxy())
        locked = LockedBucket(s3, "c")
        assert s3("PUT", "c", query={"versioning": ""}, body=versioning("Enabled")).status == 200
        assert s3.swift.put(f"{ACCOUNT}/c/k", {"x-delete-at": str(expiry.at)}, body=b"kept").status == 201
        expiry.wait_for_queue()
        assert locked.configure().status == locked.set(hold()).status == 200
        expiry.run()
        assert locked.get().body == b"kept"


@pytest.mark.long
def test_lifecycle_rules_wait_for_the_end_of_the_retention(nodes):
    world = LifecycleWorld(nodes)
    locked = LockedBucket(world.s3)
    version = locked.put(retained(days=50))
    world.set_rules(locked.name, rule(expire(1) + noncurrent(1)))
    world.run(locked.name, days=3)
    assert world.run(locked.name, days=60)["protected"] == 1  # Only the daemons' clocks are ahead.
    assert world.versions(locked.name) == ["marker", version]
    nodes.let_days_pass(61)
    world.run(locked.name, days=61)
    assert version not in world.versions(locked.name)


@pytest.mark.long
def test_the_account_reaper_keeps_protected_versions_and_their_parts(tmp_path):
    with NodesWithClocks(tmp_path) as nodes, contextlib.closing(World(nodes)) as world:
        locked = LockedBucket(S3Site(world.proxy, account="AUTH_v", min_segment_size="1"))
        locked.put(retained(), body=b"whole")
        upload = Upload(locked.s3, locked.name, "parts", retained())
        upload.put(1, b"part")
        assert upload.complete().status == 200
        world.delete_account()
        for _ in range(2):
            world.reap(ahead_s=2 * DAY_S)
        bodies = world.bodies()
        assert (bodies.count(b"whole"), bodies.count(b"part")) == (3, 3)
        nodes.let_days_pass(2)
        for _ in range(3):
            world.reap()
        assert world.bodies() == []


@pytest.mark.long
def test_the_reconciler_moves_a_protected_version_with_its_lock(tmp_path):
    with NodesWithClocks(tmp_path) as nodes:
        misplaced, locked = Misplacement(nodes), LockedBucket(S3Site(nodes.proxy()))
        version = misplaced.at.normal
        path = stored_path(locked, version)
        misplaced.stray(b"kept", path, **RESERVED, **{LOCK: "- - ON"})
        wrong = {"x-backend-storage-policy-index": "2", **RESERVED}
        assert misplaced.proxy.delete(path, wrong).status == 403
        assert misplaced.run() == {ReconcileStep.MOVE.value: 1}
        assert misplaced.proxy.get(path, wrong).status == 404
        assert locked.get(version).body == b"kept" and locked.delete(version).code == "AccessDenied"


@pytest.mark.long
def test_container_sync_only_adds_versions_and_delete_markers(nodes):
    with contextlib.closing(SyncWorld(nodes)) as world:
        s3 = S3Site(nodes.proxy(), account="AUTH_b")
        locked = LockedBucket(s3, world.far.rpartition("/")[2])
        assert s3("PUT", locked.name, query={"versioning": ""}, body=versioning("Enabled")).status == 200
        assert locked.configure().status == 200
        version, one = locked.put(retained()), world.primaries()[:1]
        for send in (world.here.put, world.here.delete):
            send(f"{world.near}/k")
            world.passes(1, one)
            assert FAILURES not in world.passes(1, one)
        assert len(locked.versions()) == 3 and locked.get(version).body == b"kept"


# Races and outdated state


@pytest.mark.long
def test_a_lock_that_is_set_during_a_deletion_keeps_the_version_current(nodes, s3, site, locked):
    other = LockedBucket(S3Site(nodes.proxy()), locked.name)
    locked.put(body=b"older")
    version, path = locked.put(), f"{ACCOUNT}/{locked.name}/k"
    for delete in (lambda: locked.delete(version), lambda: site.delete(path, query=f"version-id={version}")):
        once(s3, is_version_deletion, lambda: other.set(hold(), version))
        assert delete().status == 403 and locked.get().body == b"kept"
        assert other.set(hold("OFF"), version).status == 200


def test_a_lock_that_is_set_after_the_check_is_not_overlooked(nodes, locked, monkeypatch):
    other, version = LockedBucket(S3Site(nodes.proxy()), locked.name), locked.put()
    check = RemovalCheck.refusal

    def check_and_then_lock(*arguments):
        refusal = check(*arguments)
        monkeypatch.undo()
        assert refusal is None and other.set(hold(), version).status == 200

    monkeypatch.setattr(RemovalCheck, "refusal", check_and_then_lock)
    assert locked.delete(version).code == "AccessDenied" and locked.get().body == b"kept"


@pytest.mark.long
def test_two_changes_of_one_lock_do_not_undo_each_other(nodes, s3, locked):
    other, version = LockedBucket(S3Site(nodes.proxy()), locked.name), locked.put(retained(days=1))
    once(s3, lambda environ: environ["REQUEST_METHOD"] == "POST", lambda: other.set(retention(days=9)))
    assert locked.set(retention(days=5)).code == "AccessDenied"
    once(s3, lambda environ: environ["REQUEST_METHOD"] == "POST", lambda: other.set(hold()))
    assert locked.set(retention(days=10)).status == 200
    assert locked.get(version).headers["x-amz-object-lock-legal-hold"] == "ON"


@pytest.mark.long
def test_a_replica_that_missed_the_lock_does_not_lose_it_with_new_tags(nodes, s3, locked):
    version = locked.put()
    with Away(nodes, replicas_of(nodes, locked, version)[2]):
        assert locked.set(hold()).status == 200
    nodes.seen.clear()
    tags = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
    assert s3("PUT", locked.name, "k", query={"tagging": ""}, body=tags).status == 200
    posts = [each for each in nodes.asked("object", "POST") if names_version(each)]
    assert {each.get("HTTP_X_OBJECT_TRANSIENT_SYSMETA_S3_LOCK") for each in posts} == {"- - ON"}


def test_servers_refuse_a_proxy_that_does_not_know_of_the_lock(nodes, locked, monkeypatch):
    """The request has read the container's info before lock was enabled."""
    version, proxy = locked.put(HELD), nodes.proxy()
    current = proxy.app.infos.container
    monkeypatch.setattr(proxy.app.infos, "container", lambda *names, **more: replace(current(*names), sysmeta={}))
    path = stored_path(locked, version)
    assert proxy.delete(path, RESERVED).status == proxy.post(path, RESERVED).status == 403
    assert locked.get(version).body == b"kept"


@pytest.mark.long
def test_a_write_that_would_escape_the_lock_is_refused(nodes, s3, locked):
    assert nodes.proxy().put(f"{ACCOUNT}/{locked.name}/k").status == 503
    assert nodes.proxy().put(f"{ACCOUNT}/{s3.bucket()}/k", {LOCK: "- - ON"}).status == 503


@pytest.mark.long
def test_lock_is_not_enabled_without_strong_consistency(tmp_path):
    with StorageNodes(tmp_path, nodes=1, consistency="available") as nodes:
        refused = S3Site(nodes.proxy())("PUT", "eventual", headers=WITH_LOCK)
    assert refused.code == "NotImplemented" and b"consistency = strong" in refused.body


# Clocks


def test_one_machines_clock_set_forward_ends_no_retention(nodes, locked, monkeypatch):
    version = locked.put(retained())
    first, second, _ = replicas_of(nodes, locked, version)
    now = SystemClock.now
    monkeypatch.setattr(SystemClock, "now", lambda self: Timestamp.from_seconds(now(self).seconds + 400 * DAY_S))
    nodes.ahead_days = {first: 400}
    assert locked.delete(version).code == locked.set(b"<Retention/>").code == "AccessDenied"
    locked.put(body=b"from the future")
    assert locked.get(version).body == b"kept"
    nodes.ahead_days = {first: 400, second: 400}
    assert locked.delete(version).status == 204


@pytest.mark.long
def test_a_far_future_timestamp_overtakes_no_protected_version(nodes, locked):
    version = locked.put(retained())
    proxy, path, future = nodes.proxy(), stored_path(locked, version), {"x-timestamp": "9000000000", **RESERVED}
    assert proxy.put(path, future, body=b"other").status == proxy.delete(path, future).status == 403
    assert proxy.put(path, {"x-timestamp": version, **RESERVED}, body=b"other").status == 202
    assert locked.get(version).body == b"kept"


@pytest.mark.long
def test_nothing_is_removed_unless_a_majority_reports_its_time(nodes, locked):
    version = locked.put(retained())
    nodes.let_days_pass(2)
    first = replicas_of(nodes, locked, version)[0]
    nodes.refuses = lambda kind, node, environ: environ["REQUEST_METHOD"] == "OPTIONS" and node != first
    assert locked.delete(version).code == "ServiceUnavailable"
    nodes.refuses = lambda kind, node, environ: environ["REQUEST_METHOD"] == "OPTIONS" and node == first
    assert locked.delete(version).status == 204
