"""Once everything is sent, a real destination has the versions of its source, however they have come about."""

import json
from contextlib import contextmanager
from functools import partial

import pytest

from objstore.container.passes.copier.nominations import nominations_of
from objstore.copying.peer import PeerTarget
from objstore.core.bucket_replication.rules import REPLICATION, ReplicationRule, ReplicationRules
from objstore.core.policy import ErasureScheme
from objstore.core.replicas import SITE_PEER
from objstore.core.timestamp import Timestamp
from objstore.http.wsgi.response import page
from objstore.http.wsgi.subrequest import call
from objstore.object_access.contents import ExactCopy
from objstore.object_access.order import Exactly
from objstore.object_access.request import version_of
from objstore.object_access.store import InDoubt, ObjectStore
from objstore.object_layer.replicas.merge import ReplicaMerge
from objstore.object_layer.versions.key import KeyVersions
from objstore.runtime.clock import SystemClock
from tests.integration.s3.test_replicas import CUSTOMER, shown
from tests.support.copier import ACCOUNT, CopierWorld
from tests.support.lifecycle import expire, noncurrent, rule, tag
from tests.support.object_filters import fails
from tests.support.replicas import ReplicaBucket, formats_of, only_swift_format
from tests.support.storage_nodes import FILES, StorageNodes, eventually


class Pair:
    """The bucket of a CopierWorld, which is replicated to `there`. The key of all objects is `k`."""

    def __init__(self, nodes, site):
        self.world, self.there = CopierWorld(nodes), ReplicaBucket(site, "")
        self.world.target = PeerTarget(self.there.client(), self.there.name)
        self.world.target.applied, self.world.target.expirations = [], []
        self.path = f"/v1/{ACCOUNT}/{self.world.name}/k"

    def replicate(self, **fields):
        self.world.replicate(self.world.rule(**{"is_site": True, "copies_existing": True} | fields))
        eventually(lambda: self.world.copy(after_s=3) or not self.world.status().copying, "the first copy has ended")

    def enable_versioning(self):
        self.world.set_versioning(self.world.name, "Enabled")
        self.there.set_versioning("Enabled")

    def put(self, body, api="s3"):
        if api == "s3":
            return self.world.write("k", body=body)
        assert self.world.s3.swift.put(self.path, body=body).status == 201
        return None

    def tag(self):
        self.world.set_tags(self.world.name, "k", tag("a", "b"))

    def expire(self, actions):
        self.world.set_rules(self.world.name, rule(actions))
        self.world.clock.passed_s += 1  # The status of a version is cached briefly.
        self.world.run(self.world.name, days=3)

    def settled(self):
        """Sends everything, checks that both sides agree, and returns the bodies of the versions, newest first."""
        self.world.copy(after_s=3)
        status = self.world.status()
        assert (status.pending_count, status.failures) == (0, ())
        here = _bodies(lambda key, query: self.world.s3("GET", self.world.name, key, query=query))
        there = _bodies(lambda key, query: self.there.s3("GET", "&".join(map("=".join, query.items())), key=key))
        assert there == here
        return here[1:]


def _bodies(get):
    """Returns the current body, and then that of each version. A delete marker is None."""
    ids = [each.partition(b"<")[0].decode() for each in get("", {"versions": ""}).body.split(b"<VersionId>")[1:]]
    answers = [get("k", {}), *(get("k", {"versionId": each}) for each in ids)]
    return [each.body if each.status == 200 else None for each in answers]


@pytest.fixture
def site(sites):
    return sites[4]


@pytest.fixture
def pair(sources, sites, formats, monkeypatch):
    monkeypatch.setattr("objstore.object_layer.replicas.from_links._COMMIT_WAITS_S", ())
    here, there = formats_of(formats)
    return Pair(sources[here], sites[there])


@pytest.fixture
def wait(monkeypatch):
    """Returns a function that advances the monotonic clock of the proxies and the daemons by some seconds."""
    passed, monotonic = [], SystemClock.monotonic
    monkeypatch.setattr(SystemClock, "monotonic", staticmethod(lambda: monotonic() + sum(passed)))
    return passed.append


@contextmanager
def before_commit(action):
    """Calls action() when a write has stored its version or delete marker, and has not made it current yet."""

    def delayed(step):
        def run(*arguments):
            patch.undo()
            action()
            return step(*arguments)

        return run

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(KeyVersions, "link", delayed(KeyVersions.link))
        patch.setattr(ObjectStore, "delete_as_client", delayed(ObjectStore.delete_as_client))
        yield


def outlast_the_copier(world, wait):
    def has_given_up():
        wait(3600)
        world.copy(after_s=3)
        return world.status().pending_count == 0

    eventually(lambda: world.status().pending_count, "the version has a row")
    eventually(has_given_up, "the copier has ceased to wait")


# Slow writes


@only_swift_format
def test_an_upload_that_began_long_ago_is_awaited(pair, monkeypatch):
    pair.enable_versioning()
    pair.replicate()
    now = SystemClock.now

    def follow_late():
        with monkeypatch.context() as patch:
            patch.setattr(SystemClock, "now", lambda clock: Timestamp.from_seconds(now(clock).seconds + 125))
            pair.world.copy()

    with before_commit(follow_late):
        pair.put(b"slow")
    pair.world.copy(after_s=130)
    assert pair.settled() == [b"slow"]


@pytest.mark.sampled
@pytest.mark.parametrize("write", ["put", "overtaken put", "delete", "restore"])
@only_swift_format
def test_a_write_arrives_although_the_copier_has_ceased_to_wait_for_it(pair, wait, write):
    pair.enable_versioning()
    pair.replicate()
    world, first = pair.world, pair.put(b"old")
    world.copy()

    def stall():
        outlast_the_copier(world, wait)
        if write == "overtaken put":
            pair.put(b"fast")

    with before_commit(stall):
        if write == "delete":
            world.delete("k")
        elif write == "restore":
            assert world.s3.swift.put(pair.path, query=f"version-id={first}").status == 201
        else:
            pair.put(b"slow")
    newer = {"put": [b"slow"], "overtaken put": [b"fast", b"slow"], "restore": [b"old"]}.get(write, [None])
    assert pair.settled() == [*newer, b"old"]


@pytest.mark.long
@pytest.mark.parametrize(
    ("options", "headers"),
    [
        pytest.param({"consistency": "available"}, {}, id="available"),
        pytest.param({"engine": FILES}, {}, id="files"),
        pytest.param({"scheme": ErasureScheme(2, 2)}, {}, id="2+2"),
        pytest.param({"classes": {"silver": "STANDARD_IA"}}, {"x-amz-storage-class": "STANDARD_IA"}, id="class"),
    ],
)
def test_such_a_write_arrives_from_every_kind_of_policy(tmp_path, site, wait, options, headers):
    with StorageNodes(tmp_path, **options) as nodes:
        pair = Pair(nodes, site)
        pair.enable_versioning()
        pair.replicate()
        with before_commit(partial(outlast_the_copier, pair.world, wait)):
            assert pair.world.s3("PUT", pair.world.name, "k", body=b"slow", headers=headers).status == 200
        eventually(lambda: pair.world.copy(after_s=3) or pair.there.content() == b"slow", "the version has arrived")


@pytest.mark.sampled
@pytest.mark.parametrize("kind", ["plain", "encrypted", "customer key", "locked", "parts"])
def test_a_slow_write_to_a_replicated_bucket_keeps_its_attributes(site, wait, kind):
    bucket = ReplicaBucket(site, "Locked" if kind == "locked" else "Enabled")
    replicated = {f"x-container-sysmeta-{REPLICATION}": ReplicationRules([ReplicationRule("r", "t", "b")]).dump()}
    assert site.system.post(f"/v1/AUTH_main/{bucket.name}", replicated).status == 204
    key = CUSTOMER if kind == "customer key" else {}
    headers = {"x_amz_meta_a": "b", "x_amz_tagging": "c=d", "cache_control": "no-store", "content_type": "a/b", **key}
    headers |= {"x_amz_server_side_encryption": "AES256"} if kind == "encrypted" else {}
    headers |= {"x_amz_object_lock_legal_hold": "ON"} if kind == "locked" else {}
    write = partial(bucket.upload, {1: b"a", 2: b"b"}) if kind == "parts" else bucket.put

    def written():
        version = write(**headers)
        body, found = shown(bucket, **key)
        return version.is_modified, body, found | {"x-amz-version-id": "", "last-modified": ""}

    fast = written()
    with before_commit(lambda: wait(3600)):
        assert written() == (True, *fast[1:])


@only_swift_format
def test_a_slow_write_of_a_symlink_succeeds(pair, wait):
    pair.enable_versioning()
    pair.replicate()
    with before_commit(lambda: wait(3600)):
        stored = pair.world.s3.swift.put(pair.path, {"x-symlink-target": "other/name"})
    assert stored.status == 201
    query = f"symlink=get&version-id={stored.headers['x-object-version-id']}"
    assert pair.world.s3.swift.head(pair.path, query=query).headers["x-symlink-target"] == "other/name"


@only_swift_format
def test_a_slow_write_is_not_acknowledged_unless_the_copier_will_learn_of_it(pair, wait):
    pair.enable_versioning()
    pair.replicate()
    pair.world.s3.swift.faults.append(fails("POST", "versions"))
    with before_commit(lambda: wait(3600)):
        assert pair.world.s3("PUT", pair.world.name, "k", body=b"slow").status == 503
    pair.put(b"fast")


@only_swift_format
def test_a_verification_does_not_miss_a_version_whose_write_has_failed(pair, monkeypatch):
    pair.enable_versioning()
    pair.replicate()
    world = pair.world
    monkeypatch.setattr(KeyVersions, "link", lambda key, version, order: InDoubt(call(page(503), key.environ)))
    assert world.s3("PUT", world.name, "k", body=b"left over").status == 503
    world.replication.verify(ACCOUNT, world.name, world.rules.destinations[0])
    world.copy()
    assert (world.status().verification.checked_count, world.status().verification.missing_count) == (1, 0)


# Objects from before versioning


@pytest.mark.sampled
@pytest.mark.parametrize("removal", ["delete", "expire"])
@pytest.mark.parametrize("later", ["nothing", "s3", "swift", "delete"])
def test_a_deletion_arrives_although_versioning_was_enabled_before_it_was_sent(pair, removal, later):
    pair.put(b"deleted")
    pair.replicate()
    if removal == "delete":
        pair.world.delete("k")
    else:
        pair.expire(expire(1))
    pair.enable_versioning()
    if later == "delete":
        pair.world.delete("k")
    elif later != "nothing":
        pair.put(b"new", later)
    assert pair.settled() == {"nothing": [], "delete": [None]}.get(later, [b"new"])


@pytest.mark.parametrize("later", ["put", "delete"])
def test_such_a_deletion_arrives_although_its_tombstone_has_been_reclaimed(tmp_path, site, monkeypatch, later):
    with StorageNodes(tmp_path, engine=FILES) as nodes:
        pair = Pair(nodes, site)
        pair.put(b"deleted")
        pair.replicate()
        pair.world.delete("k")
        pair.enable_versioning()
        assert len([each.unlink() for each in tmp_path.rglob("*.ts")]) == 3
        now = SystemClock.now  # A signature allows no greater difference than 15 minutes.
        monkeypatch.setattr(SystemClock, "now", lambda clock: Timestamp.from_seconds(now(clock).seconds + 700))
        pair.put(b"new") if later == "put" else pair.world.delete("k")
        assert pair.settled() == [b"new" if later == "put" else None]


@pytest.mark.sampled
@pytest.mark.parametrize("removal", ["delete", "expire"])
def test_such_a_deletion_stays_local_if_the_rule_does_not_copy_it(pair, removal):
    pair.put(b"kept")
    pair.replicate(is_site=False, copies_deletions=removal == "expire")
    if removal == "delete":
        pair.world.delete("k")
    else:
        pair.expire(expire(1))
    pair.enable_versioning()
    pair.put(b"new")
    pair.world.copy()
    assert pair.there.done("GET", "versionId=null").body == b"kept" and pair.there.content() == b"new"


@pytest.mark.sampled
@pytest.mark.parametrize("api", ["s3", "swift"])
def test_an_overwrite_arrives_although_versioning_was_enabled_before_it_was_sent(pair, api):
    pair.put(b"overwritten")
    pair.replicate()
    pair.put(b"plain")
    pair.enable_versioning()
    pair.put(b"new", api)
    assert pair.settled() == [b"new", b"plain"]


def test_the_removal_of_the_null_version_does_not_cover_a_later_one_of_the_destination(pair):
    pair.put(b"removed")
    pair.replicate()
    pair.there.put(b"its own")
    pair.enable_versioning()
    pair.world.delete("k", versionId="null")
    pair.world.copy()
    assert pair.there.content() == b"its own"


@pytest.mark.long
def test_the_removal_of_the_null_version_arrives_where_it_has_an_id(pair):
    pair.there.set_versioning("Enabled")
    pair.put(b"removed")
    pair.replicate()
    pair.world.set_versioning(pair.world.name, "Enabled")
    pair.world.delete("k", versionId="null")
    assert pair.settled() == []


def test_the_deletion_of_a_link_removes_no_null_version(pair):
    pair.put(b"plain")
    pair.replicate()
    pair.enable_versioning()
    pair.put(b"first")
    assert pair.world.s3.swift.delete(pair.path, query="version-id=null").status == 204
    pair.put(b"second")
    assert pair.settled() == [b"second", None, b"first", b"plain"]


@pytest.mark.sampled
@pytest.mark.parametrize("is_tagged", [False, True])
@pytest.mark.parametrize("api", ["s3", "swift"])
@pytest.mark.parametrize("removal", ["expire", "delete by id"])
def test_an_object_from_before_versioning_is_removed_at_both_sites(pair, is_tagged, api, removal):
    pair.put(b"plain")
    if is_tagged:
        pair.tag()
    pair.replicate()
    pair.enable_versioning()
    pair.put(b"new", api)
    pair.world.copy()
    if removal == "expire":
        pair.expire(noncurrent(1))
    else:
        listing = pair.world.s3.swift.get(pair.path[:-2], query="versions&format=json")
        oldest = json.loads(listing.body)[-1]["version_id"]
        assert pair.world.s3.swift.delete(pair.path, query=f"version-id={oldest}").status == 204
    assert pair.settled() == [b"new"]


def test_the_expiry_of_a_null_version_stays_local_unless_the_destination_is_a_site(pair):
    pair.put(b"plain")
    pair.tag()
    pair.replicate(is_site=False)
    pair.enable_versioning()
    pair.put(b"new")
    pair.world.copy()
    pair.expire(noncurrent(1))
    pair.world.copy()
    assert len(pair.world.versions(pair.world.name)) == 1
    assert pair.there.done("GET", "versionId=null").body == b"plain"


@pytest.mark.sampled
@pytest.mark.parametrize("is_tagged_here", [False, True])
def test_a_null_version_is_removed_where_it_was_tagged_and_replaced(pair, is_tagged_here):
    """After a failover, the site that removes the version is not the one that has written it."""
    pair.put(b"plain")
    pair.replicate()
    pair.there.tag(pair.there.source.version("k", "null"), "there")
    if is_tagged_here:
        pair.tag()
    pair.enable_versioning()
    pair.there.put(b"new")
    pair.put(b"newer")
    pair.world.copy()
    pair.expire(noncurrent(1))
    pair.world.copy()
    assert pair.there.s3("GET", "versionId=null").status == 404 and pair.there.content() == b"newer"


@pytest.mark.sampled
@pytest.mark.parametrize("status, query", [("Suspended", ""), ("Enabled", "version-id=null")])
def test_swifts_deletion_of_only_the_link_hides_the_object_at_both_sites(pair, status, query):
    pair.enable_versioning()
    pair.replicate()
    pair.put(b"good")
    pair.world.set_versioning(pair.world.name, status)
    pair.there.set_versioning(status)
    assert pair.world.s3.swift.request("DELETE", pair.path, query=query).status == 204
    assert (pair.settled(), pair.there.content()) == ([None, b"good"], None)


@pytest.mark.parametrize("successor, left", [("put", b"new"), ("delete", None), ("put and remove", b"older")])
@only_swift_format
def test_a_replaced_null_version_is_not_removed_before_its_successor_has_arrived(pair, monkeypatch, successor, left):
    pair.put(b"replaced")
    pair.enable_versioning()
    pair.put(b"older")
    pair.replicate()
    pair.world.set_versioning(pair.world.name, "Suspended")
    pair.there.set_versioning("Suspended")
    if successor == "delete":
        assert pair.world.s3("DELETE", pair.world.name, "k").status == 204
    else:
        pair.put(b"new")
    if successor == "put and remove":
        assert pair.world.s3("DELETE", pair.world.name, "k", query={"versionId": "null"}).status == 204

    def only_deletions(rows, *arguments, **options):
        return nominations_of((row for row in rows if row.is_deleted), *arguments, **options)

    monkeypatch.setattr("objstore.container.passes.copier.flow.nominations_of", only_deletions)
    assert b"replaced" not in pair.settled() and pair.there.content() == left


@pytest.mark.parametrize("change", ["post", "rewrite"])
@only_swift_format
def test_a_replaced_null_version_is_removed_although_it_has_changed_after_its_successor(pair, monkeypatch, change):
    pair.put(b"replaced")
    pair.enable_versioning()
    pair.put(b"older")
    pair.replicate()
    pair.world.set_versioning(pair.world.name, "Suspended")
    pair.there.set_versioning("Suspended")
    remove_null = KeyVersions.remove_null

    def after_a_change(key, successor):
        (name,) = (version_of(key.path, row.at) for row in key.listed() if row.is_null)
        later = Exactly(Timestamp(successor.ticks + 1))
        if change == "post":
            result = key.store.post(key.environ, name, {}, later, {})
        else:
            result = key.store.write(key.environ, name, ExactCopy(key.store.open(key.environ, name).response), later)
        assert result.response.is_success
        remove_null(key, successor)

    monkeypatch.setattr(KeyVersions, "remove_null", after_a_change)
    pair.put(b"new")
    assert pair.settled() == [b"new", b"older"]


@only_swift_format
def test_a_restore_that_could_not_be_replicated_is_refused(pair):
    pair.enable_versioning()
    pair.replicate()
    pair.put(b"good"), pair.put(b"bad")
    pair.world.set_versioning(pair.world.name, "Suspended")
    good = pair.world.versions(pair.world.name)[-1]
    assert pair.world.s3.swift.put(pair.path, query=f"version-id={good}").status == 409
    assert pair.settled() == [b"bad", b"good"]


@pytest.mark.parametrize(
    "history, left",
    [
        pytest.param([b"old", b"new"], [b"old"], id="version"),
        pytest.param([b"old", None], [b"old"], id="delete marker"),
        pytest.param([b"old", None, b"new"], [None, b"old"], id="version after a delete marker"),
        pytest.param([b"only"], [], id="only version"),
    ],
)
def test_both_sites_serve_the_same_after_swift_has_deleted_the_latest_version(pair, history, left):
    pair.enable_versioning()
    pair.replicate()
    for body in history:
        pair.put(body) if body else pair.world.delete("k")
    pair.world.copy()
    listing = partial(pair.world.s3.swift.get, pair.path[:-2], query="versions&format=json")
    latest, *older = (row["version_id"] for row in json.loads(listing().body))
    deleted = pair.world.s3.swift.delete(pair.path, query=f"version-id={latest}")
    assert pair.settled() == left
    current = older[0] if left and left[0] else "null"
    assert (deleted.status, deleted.headers["x-object-current-version-id"]) == (204, current)


@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_change_of_the_paired_site_that_versioning_has_overtaken_adds_no_version(pair, monkeypatch, is_deleted):
    start = ReplicaMerge.__init__

    def from_the_paired_site(merge, rules, request, replica):
        request.environ[SITE_PEER] = True
        start(merge, rules, request, replica)

    monkeypatch.setattr(ReplicaMerge, "__init__", from_the_paired_site)
    pair.put(b"first")
    pair.replicate()
    pair.there.set_versioning("Enabled")
    pair.world.delete("k") if is_deleted else pair.put(b"second")
    pair.world.copy(after_s=3)
    pair.world.set_versioning(pair.world.name, "Enabled")

    assert pair.settled() == ([] if is_deleted else [b"second"])


def test_a_tagged_object_from_before_versioning_that_swift_replaces_is_one_version_at_both_sites(pair):
    pair.put(b"plain")
    pair.replicate()
    pair.tag()
    pair.enable_versioning()
    pair.put(b"new", "swift")
    assert pair.settled() == [b"new", b"plain"]
