"""Ten ways in which the replication of other stores has lost or revived data. Each test names the public report.

The source and its daemon run in this process, one step at a time. The target is a real server.
"""

import time
from dataclasses import replace

import pytest

from objstore.core.bucket_replication.status import FIRST_COPY
from objstore.core.uploads import hidden_container
from objstore.jobs.copier.daemon import connect
from objstore.jobs.copier.flow import RETRY_MAX_S
from objstore.jobs.copier.node import CopierNode
from tests.integration.jobs.copier.test_following import reclaimed_rows
from tests.support.cluster import Cluster, objstore, until
from tests.support.cluster_pair import KEYS, ClusterPair, new_bucket
from tests.support.copier import ACCOUNT, CopierWorld
from tests.support.copying import Relay, TargetBucket, running_store
from tests.support.importing import HOLD, RETENTION, history, lock_of, ok, put_setting
from tests.support.storage_nodes import StorageNodes

pytestmark = pytest.mark.cluster
TAGS = "<Tagging><TagSet><Tag><Key>by</Key><Value>{}</Value></Tag></TagSet></Tagging>"


@pytest.fixture(scope="module")
def own_nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("source"), nodes=3) as nodes:
        yield nodes


@pytest.fixture(
    scope="module",
    params=["objstore", *(pytest.param(name, marks=pytest.mark.long) for name in ("minio", "seaweedfs"))],
)
def store(request, tmp_path_factory):
    with running_store(request.param, tmp_path_factory.mktemp(request.param)) as running:
        yield running


class Sites(CopierWorld):
    """A source bucket, and the bucket `there` in a real store."""

    def __init__(self, nodes, there):
        super().__init__(nodes)
        self.there, kind = there, "objstore" if there.name == "objstore" else "s3"
        self.defined = replace(there.record, name=self.defined.name, kind=kind, accounts=(ACCOUNT,))
        self.define(self.defined)

    def new_daemon(self, name, **settings):
        return CopierNode(name, super().new_daemon(name).context.settings, self.client, connect, self, spawn=None)

    def rule(self, **fields):
        return replace(super().rule(**fields), bucket=self.there.bucket)

    def create(self, *, is_versioned=True, is_locked=False):
        self.there.create_bucket(is_versioned=is_versioned, is_locked=is_locked)
        if is_locked:
            self.name += "-locked"
            assert self.s3("PUT", self.name, headers={"x-amz-bucket-object-lock-enabled": "true"}).status == 200
        elif is_versioned:
            self.set_versioning(self.name, "Enabled")

    def start(self, **options):
        self.create(**options)
        self.replicate(self.rule())
        self.copy()

    def restart_daemon(self):
        for worker in self.daemon.workers.values():
            worker.copier.sender.close()
        self.daemon = self.new_daemon("n0")

    def settle(self):
        """Lets every retry become due, and asserts that the status then reports everything as copied."""
        now_s = time.time()
        for _ in range(2):
            self.copy(after_s=RETRY_MAX_S)
        status = self.status()
        assert (status.pending_count, status.failures, status.error) == (0, (), "")
        assert status.recovery_point_s >= now_s

    def resync(self):
        self.replication.resync(ACCOUNT, self.name, self.rules.destinations[0])
        self.settle()


@pytest.fixture
def sites(own_nodes, store):
    with Relay(store[1]) as relay:
        world = Sites(own_nodes, TargetBucket(store, relay))
        yield world
        world.restart_daemon()


@pytest.mark.long
@pytest.mark.parametrize("is_versioned", [True, False])
def test_a_deletion_is_not_lost_while_the_target_is_down(sites, is_versioned):
    """minio#13352, minio#18167"""
    there = sites.there
    sites.start(is_versioned=is_versioned)
    version = sites.write("hidden", "removed")
    sites.settle()
    there.relay.is_down = True
    sites.delete("hidden")
    sites.delete("removed", **({"versionId": version} if is_versioned else {}))
    sites.copy(after_s=RETRY_MAX_S)
    assert sites.status().error and there.current("hidden") == there.current("removed") == b"x"
    reclaimed_rows(sites)
    sites.restart_daemon()
    there.relay.is_down = False
    sites.settle()
    assert (there.current("hidden"), there.current("removed")) == (None, None)
    assert not is_versioned or (there.bodies("hidden"), there.bodies("removed")) == ([b"x", None], [])


def test_a_full_copy_neither_revives_an_object_nor_loses_a_delete_marker(sites):
    """ceph#29235, minio#12919"""
    there = sites.there
    sites.create()
    sites.delete("removed", versionId=sites.write("hidden", "removed"))
    sites.delete("hidden")
    racing = sites.write("racing")
    sites.replicate(sites.rule(copies_existing=True))
    raced = []

    def delete_after_the_listing(environ):
        if "racing" in environ["PATH_INFO"] and not raced:
            raced.append(True)
            sites.delete("racing", versionId=racing)

    sites.pipeline.faults.append(delete_after_the_listing)
    for step in (sites.settle, sites.resync):
        step()
        assert raced and [there.bodies(key) for key in ("hidden", "removed", "racing")] == [[b"x", None], [], []]


@pytest.mark.long
@pytest.mark.parametrize("is_versioned", [True, False])
def test_a_deletion_that_lost_a_race_is_not_replicated(sites, is_versioned):
    """ceph#20814"""
    sites.start(is_versioned=is_versioned)
    sites.write("k", body=b"old")
    sites.settle()
    old, began_s = sites.s3("HEAD", sites.name, "k").headers["etag"], time.time()
    sites.write("k", body=b"new")
    assert sites.s3("DELETE", sites.name, "k", headers={"if-match": old}).status == 412
    if not is_versioned:
        late = sites.proxy.delete(f"/v1/{ACCOUNT}/{sites.name}/k", {"x-timestamp": f"{began_s:.5f}"})
        assert late.status == 409
    sites.settle()
    assert sites.s3("GET", sites.name, "k").body == sites.there.current() == b"new"


@pytest.mark.long
def test_a_read_never_falls_back_to_the_target(sites):
    """minio#18506"""
    there = sites.there
    sites.create()
    sites.replicate(sites.rule(copies_deletions=False))
    version = sites.write("k")
    sites.settle()
    sites.delete("k", versionId=version)
    ok(there.client.put(there.path("theirs"), b"x"))
    sites.resync()
    assert there.current() == b"x"
    for key, query in (("k", {}), ("k", {"versionId": version}), ("theirs", {})):
        assert [sites.s3(method, sites.name, key, query=query).status for method in ("GET", "HEAD")] == [404, 404]
    assert sites.versions(sites.name) == []


@pytest.mark.long
def test_progress_does_not_advance_past_a_failed_change(sites):
    """seaweedfs#3126"""
    there = sites.there
    sites.start()
    sites.write("k", body=b"the failing body")
    written_s = time.time()
    there.relay.blocks = b"the failing body"
    for _ in range(4):
        sites.copy(after_s=RETRY_MAX_S)
        sites.restart_daemon()
        status = sites.status()
        assert there.current() is None and status.pending_count + status.failed_count > 0
        assert status.recovery_point_s < written_s
    there.relay.blocks = None
    sites.settle()
    assert there.bodies() == [b"the failing body"]


def test_a_vanished_body_blocks_no_later_change_and_is_reported(sites):
    """seaweedfs#11010"""
    there, name = sites.there, sites.name
    sites.start()
    upload = sites.s3("POST", name, "k", query={"uploads": ""}).texts("UploadId")[0]
    etag = sites.s3("PUT", name, "k", query={"partNumber": "1", "uploadId": upload}, body=b"part").headers["etag"]
    listed = (
        f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    )
    assert sites.s3("POST", name, "k", query={"uploadId": upload}, body=listed.encode()).status == 200
    parts = f"/v1/{ACCOUNT}/{hidden_container(name)}"
    for row in [row for page in sites.client.pages(parts) for row in page.rows if row["bytes"] == 4]:
        sites.client.request("DELETE", f"{parts}/{row['name']}").discard()
    sites.write("k", "other", body=b"later")
    for _ in range(4):
        sites.copy(after_s=RETRY_MAX_S)
    assert (there.bodies(), there.bodies("other")) == ([b"later"], [b"later"])
    (failure,) = sites.status().failures
    assert failure.key == "k" and "deleted" in failure.reason


@pytest.mark.long
def test_the_status_is_not_caught_up_during_the_first_copy(sites):
    """ceph#29094"""
    there = sites.there
    sites.create()
    sites.write("a", "b")
    sites.replicate(sites.rule(copies_existing=True))
    seen = []

    def look_during_the_copy(environ):
        if "b\0" in environ["PATH_INFO"] and there.current("b") is None:
            seen.append(sites.status())

    sites.pipeline.faults.append(look_during_the_copy)
    there.relay.is_down = True
    sites.copy()
    seen.append(sites.status())
    there.relay.is_down = False
    sites.settle()
    assert len(seen) > 1 and {(each.copying, each.recovery_point_s) for each in seen} == {(FIRST_COPY, None)}
    assert (there.current("a"), there.current("b"), sites.status().copying) == (b"x", b"x", "")


@pytest.mark.long
def test_changes_while_replication_is_disabled_are_not_missed(sites):
    """ceph#23574"""
    there = sites.there
    sites.start()
    version = sites.write("hidden", "tagged", "removed")
    sites.settle()
    sites.replicate(sites.rule(is_enabled=False))
    sites.write("new")
    sites.delete("hidden")
    sites.delete("removed", versionId=version)
    assert sites.s3("PUT", sites.name, "tagged", query={"tagging": ""}, body=TAGS.format("me").encode()).status == 200
    sites.copy(after_s=RETRY_MAX_S)
    reclaimed_rows(sites)
    sites.restart_daemon()
    assert there.current("new") is None and sites.status().is_paused
    sites.replicate(sites.rule())
    sites.settle()
    assert [there.bodies(key) for key in ("new", "hidden", "removed")] == [[b"x"], [b"x", None], []]
    assert history(there.client, there.bucket)[-1]["tags"] == {"by": "me"}


@pytest.mark.long
@pytest.mark.parametrize("is_versioned", [True, False])
def test_nothing_is_sent_at_rest(sites, is_versioned):
    """One half of rustfs#4120: neither a restart nor a comparison repeats a change."""
    sites.start(is_versioned=is_versioned)
    sites.write("k", "k", "kept", tags="a=1")
    sites.delete("k")
    sites.settle()
    sites.there.relay.writes.clear()
    sites.restart_daemon()
    sites.copy(after_s=86400)
    sites.resync()
    assert sites.there.relay.writes == []


@pytest.mark.long
def test_two_sites_do_not_trigger_each_other(tmp_path):
    """rustfs#4120"""
    clusters = [Cluster(tmp_path / name, nodes=1, replicas=1) for name in ("one", "two")]
    for cluster in clusters:
        for name in ("interval", "poll_interval"):
            cluster.configure("container-copier", name, 0.5, kind="container")
    login = {"OBJSTORE_TARGET_ACCESS_KEY": KEYS[0], "OBJSTORE_TARGET_SECRET_KEY": KEYS[1]}
    with ClusterPair(*clusters), Relay(clusters[1].address) as forth, Relay(clusters[0].address) as back:
        one, two = clients = [ClusterPair.s3(cluster) for cluster in clusters]
        for client in clients:
            new_bucket(client, "box")
        for cluster, relay in zip(clusters, (forth, back), strict=True):
            words = ("add", "box", f"{relay.url}/box", "--deletions", "--cluster", cluster.directory.root)
            code, _, errors = objstore("replicate", *words, environ=login)
            assert code == 0, errors

        def settle():
            for pair in (ClusterPair(*clusters), ClusterPair(*clusters[::-1])) * 2:
                now_s = time.time()
                until(lambda: (pair.status("box").get("recovery_point_s") or 0) > now_s, "the point advances", 120, 0.5)  # noqa: B023

        ids = [ok(client.put("/box/k", b"x")).headers["x-amz-version-id"] for client in (one, two, one)]
        settle()
        for client, name in ((one, "one"), (two, "two")):
            put_setting(client, f"/box/k?tagging&versionId={ids[0]}", TAGS.format(name))
        ok(one.ask("DELETE", f"/box/k?versionId={ids[1]}"))
        ok(two.ask("DELETE", "/box/k"))
        settle()
        sent = len(forth.writes), len(back.writes)
        settle()
        assert (len(forth.writes), len(back.writes)) == sent
        found = history(one, "box", has_ids=True)
        assert found == history(two, "box", has_ids=True)
        assert [each.get("tags") for each in found] == [None, {}, {"by": "two"}]


def test_retention_and_legal_holds_are_copied(sites):
    """rustfs#5105"""
    there = sites.there
    sites.start(is_locked=True)
    lock = {"x-amz-object-lock-mode": "GOVERNANCE", "x-amz-object-lock-retain-until-date": "2098-01-01T00:00:00Z"}
    version = sites.s3("PUT", sites.name, "k", body=b"x", headers=lock).headers["x-amz-version-id"]
    sites.write("k")
    sites.settle()
    path = f"{there.path()}?versionId={there.ids()[0]}"
    assert lock_of(there.client, path) == ("GOVERNANCE", "2098-01-01T00:00:00", False)
    for name, body in (("retention", RETENTION.format("GOVERNANCE", 2099)), ("legal-hold", HOLD.format("ON"))):
        assert (
            sites.s3("PUT", sites.name, "k", query={name: "", "versionId": version}, body=body.encode()).status == 200
        )
    sites.settle()
    assert lock_of(there.client, path) == ("GOVERNANCE", "2099-01-01T00:00:00", True)
    assert there.client.ask("DELETE", path).status in (400, 403)
