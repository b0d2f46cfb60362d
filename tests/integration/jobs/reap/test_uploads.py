"""The upload reaper against real servers. It removes only what is no longer needed."""

from functools import partial

import pytest

from objstore.backend.daemon.pass_ import EVERYTHING
from objstore.core.uploads import UploadState, commit_marker_name, hidden_container, parts_prefix, upload_name
from objstore.http.wsgi.environ import BEFORE_COMMIT
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.reap.uploads import AccountUploadReaper, ReapUploads, is_responsible
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import StoreUnavailable
from objstore.ring.formats.ring_file import load
from objstore.runtime.clock import SystemClock
from objstore.runtime.disk.devices import Devices
from tests.support.encryption import RECORDED_SECRET, encrypting
from tests.support.late_daemons import LateClock
from tests.support.linked_buckets import LinkedBucket, refusing_copies
from tests.support.old_uploads import OldUpload
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import ACCOUNT, Upload, behind, to_go
from tests.support.storage_nodes import eventually

DAY_S = 86400.0


@pytest.fixture
def s3(nodes):
    return S3Site(nodes.proxy(), min_segment_size="1")


@pytest.fixture
def bucket(s3):
    return s3.bucket()


@pytest.fixture
def upload(s3, bucket):
    found = Upload(s3, bucket)
    found.put(1, b"xxxx")
    return found


def reapers(nodes, s3, days, abandoned_days):
    """One for each node, some days ahead."""
    ring = load(nodes.directory / "account.ring.gz")
    return [
        AccountUploadReaper(
            Devices(nodes.device_root(number), mount_check=False),
            lambda: ring,
            frozenset({"127.0.0.1"}),
            nodes.port(number, "account"),
            InternalClient(s3.swift.app, "reaper under test"),
            LateClock(days * DAY_S),
            abandoned_days * DAY_S,
        )
        for number in range(nodes.node_count)
    ]


def reap(nodes, s3, bucket, days, abandoned_days=30):
    """What a pass on every node does about a bucket, once the account's databases have it."""
    found = []

    def is_found():
        s3.swift.get(ACCOUNT)  # Has a server write down what it has only noted.
        found[:] = [
            (reaper, job)
            for reaper in reapers(nodes, s3, days, abandoned_days)
            for job in reaper.jobs(EVERYTHING)
            if job.bucket == bucket
        ]
        return found

    eventually(is_found, "the bucket is some node's business")
    ((reaper, job),) = found
    return reaper.run(job)


@pytest.mark.long
@pytest.mark.parametrize(
    ("days", "abandoned_days", "is_gone"), [(29, 30, False), (31, 30, True), (1000, 0, False)], ids=str
)
def test_an_upload_is_given_up_when_it_has_taken_too_long(nodes, s3, bucket, upload, days, abandoned_days, is_gone):
    reap(nodes, s3, bucket, days, abandoned_days)
    assert (upload.complete().code == "NoSuchUpload") is is_gone
    assert bool(to_go(s3, bucket)) is is_gone


def test_an_upload_is_kept_while_parts_arrive(nodes, s3, bucket, upload, monkeypatch):
    later = LateClock(29 * DAY_S).now()
    with monkeypatch.context() as patched:
        patched.setattr(SystemClock, "now", lambda _: later)
        upload.put(2, b"yyyy")
    assert [reap(nodes, s3, bucket, days) for days in (31, 60)] == [{}, {"removed": 1}]


@pytest.mark.long
def test_parts_of_an_object_that_went_unnoticed_are_removed(nodes, s3, bucket, upload):
    upload.complete()
    nodes.proxy().delete(f"{ACCOUNT}/{bucket}/k")  # As the expirer does it, past all filters.
    assert reap(nodes, s3, bucket, 0.5) == {}
    assert reap(nodes, s3, bucket, 2) == {"removed": 1}
    assert to_go(s3, bucket) == behind(s3, bucket) != []


def test_a_part_that_cannot_be_read_holds_up_no_other_upload(nodes, s3, bucket, upload, monkeypatch):
    upload.complete()
    later = Upload(s3, bucket, "other")
    later.put(1, b"yyyy")
    later.complete()
    head = BoundStore.head

    def head_unless_lost(store, name, **options):
        if name.obj.startswith(parts_prefix(min(upload.id, later.id))):
            raise StoreUnavailable("The part is damaged.")
        return head(store, name, **options)

    monkeypatch.setattr(BoundStore, "head", head_unless_lost)
    assert reap(nodes, s3, bucket, 2) == {"failures": 1, "needed": 1}


def test_an_object_that_is_there_keeps_its_parts(nodes, s3, bucket, upload):
    upload.complete()
    assert reap(nodes, s3, bucket, 100) == {"needed": 1}
    assert to_go(s3, bucket) == [] and s3.request("GET", f"/{bucket}/k").body == b"xxxx"


@pytest.mark.long
@pytest.mark.parametrize("is_needed", [True, False])
def test_the_done_record_of_an_old_upload_goes_with_its_parts(nodes, s3, bucket, is_needed):
    upload = OldUpload(s3, bucket, "k", {1: b"xxxx"})
    upload.store_object()
    upload.end()
    if not is_needed:
        nodes.proxy().delete(f"{ACCOUNT}/{bucket}/k")
    assert reap(nodes, s3, bucket, 2) == {"needed" if is_needed else "removed": 1}
    assert len(behind(s3, bucket)) == 1 + is_needed
    assert to_go(s3, bucket) == ([] if is_needed else behind(s3, bucket))


@pytest.mark.long
def test_parts_that_an_abort_left_for_a_completion_are_removed_once_it_has_ended(
    nodes, s3, bucket, upload, monkeypatch
):
    monkeypatch.setattr("objstore.jobs.reap.uploads.MIN_AGE_S", 0)
    assert upload.complete().status == 200
    hidden, headers = f"{ACCOUNT}/{hidden_container(bucket)}", {"x-backend-allow-reserved-names": "true"}
    # The state of an upload that was aborted while a completion had marked it.
    nodes.proxy().put(f"{hidden}/{commit_marker_name(upload.id)}", headers)
    nodes.proxy().delete(f"{ACCOUNT}/{bucket}/k")
    assert reap(nodes, s3, bucket, 0.01) == {}
    assert reap(nodes, s3, bucket, 0.1) == {"removed": 1}
    assert to_go(s3, bucket) == behind(s3, bucket) != []


@pytest.mark.long
def test_a_repeated_completion_keeps_the_parts_of_an_upload_that_began_long_ago(nodes, s3, bucket, upload, monkeypatch):
    monkeypatch.setattr("objstore.jobs.reap.uploads.MIN_AGE_S", 0)
    assert upload.complete().status == 200
    # A second request has written its marker, and the object of the first has been deleted meanwhile.
    marker = f"{ACCOUNT}/{hidden_container(bucket)}/{commit_marker_name(upload.id)}"
    nodes.proxy().put(marker, {"x-backend-allow-reserved-names": "true"})
    nodes.proxy().delete(f"{ACCOUNT}/{bucket}/k")
    assert reap(nodes, s3, bucket, 0.01) == {} and to_go(s3, bucket) == []
    assert reap(nodes, s3, bucket, 0.1) == {"removed": 1}


@pytest.mark.long
@pytest.mark.parametrize("is_aborted", [False, True])
def test_a_completion_that_outlasts_the_reaper_fails_if_its_parts_may_be_gone(
    nodes, s3, bucket, upload, monkeypatch, is_aborted
):
    monotonic = SystemClock.monotonic

    def stall():
        monkeypatch.setattr(SystemClock, "monotonic", staticmethod(lambda: monotonic() + 2 * DAY_S))
        assert not is_aborted or upload.abort().status == 204
        reap(nodes, s3, bucket, 2)

    def stall_after_the_last_check(environ):
        if check := environ.get(BEFORE_COMMIT):
            environ[BEFORE_COMMIT] = lambda: check() or stall()

    s3.swift.faults.append(stall_after_the_last_check)
    assert (upload.complete().status, bool(to_go(s3, bucket))) == ((503, True) if is_aborted else (200, False))


@pytest.mark.long
def test_nothing_is_left_behind_a_bucket_that_is_gone(nodes, s3, bucket, upload):
    nodes.proxy().delete(f"{ACCOUNT}/{bucket}")
    reap(nodes, s3, bucket, 0)
    headers = {"x-backend-allow-reserved-names": "true"}
    for name in to_go(s3, bucket):
        s3.swift.delete(f"{ACCOUNT}/{hidden_container(bucket)}/{name}", headers)
    reap(nodes, s3, bucket, 0)
    assert s3.swift.head(f"{ACCOUNT}/{hidden_container(bucket)}", headers).status == 404


@pytest.mark.long
def test_a_job_that_runs_out_of_time_continues_with_the_next_upload(nodes, s3, bucket, monkeypatch):
    monkeypatch.setattr("objstore.jobs.reap.uploads.JOB_S", -1)
    for key in "abc":
        upload = Upload(s3, bucket, key)
        upload.put(1, b"x")
        upload.complete()
    nodes.proxy().delete(f"{ACCOUNT}/{bucket}/c")
    reaper, job = reapers(nodes, s3, 2, 30)[0], ReapUploads(bucket, "sd0", "AUTH_a", bucket)
    assert [reaper.run(job) for _ in "abc"] == [{"needed": 1}, {"needed": 1}, {"removed": 1}]


def test_an_encrypted_old_version_keeps_its_parts_although_the_reaper_has_no_keys(nodes, s3, bucket):
    client = S3Site(nodes.proxy(), inside=partial(encrypting, secrets={None: RECORDED_SECRET}))
    s3.swift.post(f"{ACCOUNT}/{bucket}", {"x-versions-enabled": "true"})
    upload = Upload(client, bucket)
    upload.put(1, b"xxxx")
    assert upload.complete().status == client("PUT", bucket, "k", body=b"new").status == 200
    assert (reap(nodes, s3, bucket, 2), to_go(s3, bucket)) == ({"needed": 1}, [])


@pytest.mark.long
def test_a_done_record_with_a_damaged_key_releases_no_parts(nodes, s3, bucket):
    upload = OldUpload(s3, bucket, "k", {1: b"xxxx"})
    upload.store_object()
    upload.end()
    upload.plant(upload_name(UploadState.DONE, "j", upload.id))
    assert (reap(nodes, s3, bucket, 2), to_go(s3, bucket)) == ({"failures": 1, "needed": 1}, [])


@pytest.mark.parametrize("has_begun", [False, True])
def test_a_version_that_the_upgrade_has_not_converted_keeps_its_parts(nodes, s3, has_begun):
    bucket = LinkedBucket(s3).with_links()
    upload = OldUpload(s3, bucket.name, "k", {1: b"xxxx"})
    version = bucket.plant("k", upload.store_object)
    upload.end()
    bucket.delete("k")
    bucket.leave()
    assert not has_begun or list(bucket.upgrade(refusing_copies(nodes, "k"))) == ["k"]
    assert (reap(nodes, s3, bucket.name, 100), to_go(s3, bucket.name)) == ({"failures": 1}, [])
    assert bucket.upgrade() == {} and bucket.read("k", version) == b"xxxx"
    bucket.delete("k", version)
    assert to_go(s3, bucket.name) == behind(s3, bucket.name) != []


def test_a_bucket_is_the_business_of_one_at_a_time_and_of_each_in_turn():
    turns = [[is_responsible("c", index, 3, hours * 3600) for index in range(3)] for hours in (0, 6, 12)]
    assert [sum(turn) for turn in turns] == [1, 1, 1]
    assert all(any(turn[index] for turn in turns) for index in range(3))
