"""Once everything is sent, a real destination has the versions of its source, however they have come about."""

import json
from functools import partial

import pytest

from objstore.client.copying.peer import PeerTarget
from objstore.core.replicas import SITE_PEER
from objstore.core.timestamp import Timestamp
from objstore.proxy.object_layer.replicas.merge import ReplicaMerge
from objstore.runtime.clock import SystemClock
from tests.support.copier import ACCOUNT, CopierWorld
from tests.support.damaged_nodes import lose_object
from tests.support.lifecycle import expire, noncurrent, rule, tag
from tests.support.replicas import ReplicaBucket
from tests.support.storage_nodes import StorageNodes, eventually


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
def pair(own_nodes, site):
    return Pair(own_nodes, site)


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
    with StorageNodes(tmp_path) as nodes:
        pair = Pair(nodes, site)
        pair.put(b"deleted")
        pair.replicate()
        pair.world.delete("k")
        pair.enable_versioning()
        lose_object(nodes, pair.path.removeprefix("/v1/"))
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


def test_swifts_deletion_without_a_marker_removes_no_null_version(pair):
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
def test_swifts_deletion_without_a_marker_hides_the_object_at_both_sites(pair, status, query):
    pair.enable_versioning()
    pair.replicate()
    pair.put(b"good")
    pair.world.set_versioning(pair.world.name, status)
    pair.there.set_versioning(status)
    assert pair.world.s3.swift.request("DELETE", pair.path, query=query).status == 204
    assert (pair.settled(), pair.there.content()) == ([None, b"good"], None)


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
