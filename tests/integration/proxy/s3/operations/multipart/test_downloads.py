"""A download of a multipart object outlasts the object, and the parts are deleted afterwards."""

import json
import time

import pytest

from objstore.backend.daemon.pass_ import EVERYTHING, FAILURES
from objstore.backend.peers.queue_rows import QueueRows, direct_client
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import hidden_container
from objstore.core.wire import part_holds
from objstore.core.wire.expiry_queue import ExpiryQueue
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.response import page
from objstore.jobs.expire.daemon import ObjectExpirer
from objstore.jobs.expire.releases import PartReleases
from objstore.jobs.expire.settings import ObjectExpirerSettings
from objstore.ring.formats.ring_file import load
from objstore.runtime import green
from objstore.runtime.config.cluster import load_cluster
from tests.support.clock import SimClock
from tests.support.identities import KEYED
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import ACCOUNT, Upload, behind, to_go
from tests.support.storage_nodes import StorageNodes

PARTS = [bytes([number]) * 4 for number in range(3)]
HOLDS = f"/v1/{part_holds.ACCOUNT}/{part_holds.CONTAINER}"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1, replicas=1) as found:
        yield found


class Store:
    """A multipart object, a proxy that reads it, another that changes it, and an expirer with a clock of its own."""

    def __init__(self, nodes, is_versioned=False):
        self.reader, self.s3 = S3Site(nodes.proxy()), S3Site(nodes.proxy(), min_segment_size="4")
        self.bucket, self._created = self.s3.bucket(), Timestamp.from_seconds(time.time())
        if is_versioned:
            self.s3.swift.post(f"{ACCOUNT}/{self.bucket}", {"x-versions-enabled": "true"})
        upload = Upload(self.s3, self.bucket)
        for number, part in enumerate(PARTS, 1):
            upload.put(number, part)
        self.version = upload.complete().headers.get("x-amz-version-id")
        self.clock, self.are_holds_listed = SimClock(time.time()), True
        secrets, ring = load_cluster(nodes.directory).secrets, load(nodes.directory / "container.ring.gz")
        self.queue, self.rows = ExpiryQueue(secrets), QueueRows(direct_client(KEYED), lambda: ring, secrets)
        self._proxy = nodes.proxy()
        settings, _ = ObjectExpirerSettings.from_pairs({"tasks_per_second": "0"})
        client = InternalClient(self._app, "test")
        releases = PartReleases(InternalClient(self.s3.swift.app, "test"))
        self._expirer = ObjectExpirer(settings, client, self.rows, lambda _: 0, self.clock, release=releases.release)

    def _app(self, environ, start_response):
        if environ["PATH_INFO"] == "/v1/.expiring_objects":
            # The account's listing lags behind, so the test supplies it.
            names = {self.queue.deletion(at, ("AUTH_a", "c", "o"), at, spread=0).container for at in self._times()}
            rows = [] if "&marker=&" not in environ["QUERY_STRING"] else [{"name": name} for name in sorted(names)]
            start_response("200 OK", [])
            return [json.dumps(rows).encode()]
        is_refused = environ["PATH_INFO"] == HOLDS and not self.are_holds_listed
        return (page(503) if is_refused else self._proxy.app)(environ, start_response)

    def _times(self):
        """Returns times of every day on which the test can have queued a part."""
        return self._created, Timestamp.from_seconds(time.time())

    def download(self, headers=()):
        return self.reader.swift.open("GET", f"{ACCOUNT}/{self.bucket}/k", headers)

    def holds(self):
        answer = self._proxy.get(HOLDS, query="format=json")
        return json.loads(answer.body) if answer.status == 200 else []

    def expire(self, later_s):
        """Runs two passes at this time from now, and returns the number of parts that remain."""
        self.clock.seconds = time.time() + later_s
        for _ in range(2):
            for job in self._expirer.jobs(EVERYTHING):
                assert FAILURES not in self._expirer.run(job) or not self.are_holds_listed
        return len([name for name in behind(self.s3, self.bucket) if name.startswith("\0part")])


@pytest.fixture(autouse=True)
def without_prefetching(monkeypatch):
    monkeypatch.setattr("objstore.proxy.middleware.objects.segments.body.AHEAD_COUNT", 1)
    monkeypatch.setattr(part_holds, "FIRST_S", 0)


def until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        green.sleep(0.01)


def delete_bucket(store):
    assert store.s3("DELETE", store.bucket, "k").status == 204
    return store.s3("DELETE", store.bucket)


CHANGES = {
    "overwrite": lambda store: store.s3("PUT", store.bucket, "k", body=b"new"),
    "delete": lambda store: store.s3("DELETE", store.bucket, "k"),
    "delete the version": lambda store: store.s3("DELETE", store.bucket, "k", query={"versionId": store.version}),
    "delete the bucket": delete_bucket,
}


@pytest.mark.long
@pytest.mark.parametrize("change", CHANGES)
def test_a_download_completes_and_then_frees_the_parts(nodes, change):
    store = Store(nodes, is_versioned=change == "delete the version")
    whole, ranged = store.download(), store.download({"range": "bytes=2-9"})
    until(store.holds)
    assert CHANGES[change](store).status < 300
    assert store.expire(30) == len(PARTS)
    assert whole.read(100) == b"".join(PARTS)
    assert store.expire(60) == len(PARTS)
    assert ranged.read(100) == b"".join(PARTS)[2:10]
    until(lambda: not store.holds())
    assert store.expire(61) == 0


@pytest.mark.long
def test_parts_outlast_a_download_that_is_too_young_for_a_hold(nodes, monkeypatch):
    monkeypatch.setattr(part_holds, "FIRST_S", 3600)
    store = Store(nodes)
    download, started_s = store.download(), time.time()
    store.s3("DELETE", store.bucket, "k")
    assert store.expire(started_s - time.time() + 10) == len(PARTS)
    assert download.read(100) == b"".join(PARTS) and not store.holds()
    assert store.expire(20) == 0


def test_a_hold_that_is_renewed_lasts(nodes, monkeypatch):
    monkeypatch.setattr(part_holds, "RENEWAL_S", 0.05)
    store = Store(nodes)
    download = store.download()
    store.s3("DELETE", store.bucket, "k")
    for later_s in (30, 300, 3000):
        before = store.holds()
        until(lambda before=before: store.holds() != before)
        assert store.expire(later_s) == len(PARTS)
    download.close()
    until(lambda: not store.holds())


@pytest.mark.long
@pytest.mark.parametrize("clock_error_s", [-3600, 3600])
def test_the_hold_of_a_stopped_proxy_ends_whatever_its_clock(nodes, clock_error_s):
    store = Store(nodes)
    store.s3("DELETE", store.bucket, "k")
    key = part_holds.upload_key("AUTH_a", hidden_container(store.bucket), to_go(store.s3, store.bucket)[0])
    store.rows.add(part_holds.hold(store.bucket, key, Timestamp.from_seconds(time.time() + clock_error_s)))
    assert store.expire(30) == len(PARTS)
    assert store.expire(31 + part_holds.LIFE_S) == 0 and not store.holds()


def test_parts_stay_while_the_holds_cannot_be_listed(nodes):
    store = Store(nodes)
    store.s3("DELETE", store.bucket, "k")
    store.are_holds_listed = False
    assert store.expire(30) == len(PARTS)


@pytest.mark.long
def test_a_bucket_of_another_policy_takes_uploads_once_the_parts_of_its_predecessor_are_gone(nodes):
    store = Store(nodes)
    assert [store.s3("DELETE", store.bucket, *key).status for key in (["k"], [])] == [204, 204]
    assert store.s3("PUT", store.bucket, headers={"x-storage-policy": "silver"}).status == 200
    assert store.expire(30) == 0
    assert store.s3("POST", store.bucket, "k", query={"uploads": ""}).status == 200
