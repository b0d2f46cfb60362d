"""Requests during which their bucket is deleted, and perhaps created again."""

import time

import pytest

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.timestamp import Timestamp
from objstore.proxy.object_layer.uploads import StoredUpload
from objstore.proxy.s3.operations import buckets
from objstore.proxy.server.consistency import container_deletion, row_quorum
from objstore.proxy.server.consistency.container_deletion import ContainerDeletions
from objstore.proxy.server.filter_services.bucket_names import ClaimedNames
from objstore.proxy.server.handlers import object_change, object_write
from objstore.proxy.server.handlers.object_change import ObjectChanges
from objstore.proxy.server.handlers.object_put import ObjectPuts
from objstore.proxy.server.write.batched_write import BatchedWrite
from objstore.proxy.server.write.update_targets import plan_without_targets
from objstore.runtime import green
from tests.support.object_lock import versioning
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import Upload
from tests.support.storage_nodes import eventually


def create(s3, bucket, kind):
    policy = {"x-storage-policy": "silver"} if kind == "silver" else {}
    assert s3.swift.put(f"/v1/AUTH_a/{bucket}", policy).status == 201
    if kind == "versioned":
        assert s3("PUT", bucket, query={"versioning": ""}, body=versioning("Enabled")).status == 200


@pytest.mark.parametrize("is_checked", [False, True], ids=["before the last check", "after it"])
@pytest.mark.parametrize(("old", "new"), [("versioned", "plain"), ("plain", "silver"), ("plain", "plain")])
def test_an_upload_that_outlasts_its_bucket_stays_out_of_the_new_one(nodes, monkeypatch, old, new, is_checked):
    s3, other, bucket = S3Site(nodes.proxy()), S3Site(nodes.proxy()), f"{old}-{new}-{is_checked:d}"
    check = ObjectPuts._refusal_before_commit

    def overtaken(*arguments):
        monkeypatch.undo()
        refusal = check(*arguments) if is_checked else None
        assert other("DELETE", bucket).status == 204
        create(other, bucket, new)
        return refusal if is_checked else check(*arguments)

    create(s3, bucket, old)
    monkeypatch.setattr(ObjectPuts, "_refusal_before_commit", overtaken)
    status = s3("PUT", bucket, "k", body=b"late").status

    assert (status, other("GET", bucket, "k").status) in [(503, 404), (404, 404)]
    assert other("DELETE", bucket).status == 204


@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_a_write_to_a_deleted_bucket_does_not_replace_an_object_of_the_new_one(nodes, monkeypatch, method):
    s3, other, execute = S3Site(nodes.proxy()), S3Site(nodes.proxy()), ObjectChanges.execute
    bucket = s3.bucket()

    def overtaken(*arguments):
        monkeypatch.undo()
        assert other("DELETE", bucket).status == 204
        create(other, bucket, "plain")
        assert other("PUT", bucket, "k", body=b"new").status == 200
        return execute(*arguments)

    monkeypatch.setattr(ObjectChanges, "execute", overtaken)
    s3(method, bucket, "k", body=b"late" * (method == "PUT"))
    assert other("GET", bucket, "k").body == b"new"


def test_a_put_that_is_retried_after_its_bucket_was_replaced_leaves_the_new_object(nodes, monkeypatch):
    s3, other, rival = S3Site(nodes.proxy()), S3Site(nodes.proxy()), Timestamp.from_seconds(time.time() + 0.2)
    bucket = s3.bucket()
    assert s3.swift.delete(f"/v1/AUTH_a/{bucket}/k", {"X-Timestamp": rival.internal}).status == 404

    def overtaken(*_):
        monkeypatch.undo()
        assert other("DELETE", bucket).status == 204
        create(other, bucket, "plain")
        assert other("PUT", bucket, "k", body=b"new").status == 200
        eventually(lambda: time.time() > rival.seconds + 0.2, "the retry follows the new object")

    monkeypatch.setattr(object_write, "timestamp_of", lambda *_: Timestamp(rival.ticks - 1))
    monkeypatch.setattr(object_change, "pause_before_retry", overtaken)
    assert (s3("PUT", bucket, "k", body=b"late").status, other("GET", bucket, "k").body) == (503, b"new")


def test_a_failed_put_never_reaches_the_bucket_that_another_account_creates_under_the_name(nodes, monkeypatch):
    s3, stranger = S3Site(nodes.proxy()), S3Site(nodes.proxy(), "AUTH_b")
    bucket = s3.bucket()
    with monkeypatch.context() as patch:
        patch.setattr(nodes, "refuses", lambda kind, _, environ: kind == "container" and "/k" in environ["PATH_INFO"])
        patch.setattr(BatchedWrite, "row_channels", lambda _: {})
        patch.setattr(row_quorum, "_PAUSES_S", ())
        assert s3("PUT", bucket, "k", body=b"late").status == 503
    assert (s3("DELETE", bucket).status, stranger("PUT", bucket).status) == (204, 200)
    assert stranger("GET", bucket, "k").code == "NoSuchKey"


def test_no_put_is_acknowledged_that_the_confirmation_of_a_deletion_would_hide(nodes, monkeypatch):
    s3, other = S3Site(nodes.proxy()), S3Site(nodes.proxy())
    bucket, confirm, execute, held = s3.bucket(), ContainerDeletions._confirm, ObjectChanges.execute, []

    def overtaken(*arguments):
        monkeypatch.setattr(ObjectChanges, "execute", execute)
        assert (other("DELETE", bucket).status, other("PUT", bucket).status) == (204, 200)
        return execute(*arguments)

    monkeypatch.setattr(container_deletion, "OUTCOME_TIMEOUT_S", 0.1)
    monkeypatch.setattr(ContainerDeletions, "_confirm", lambda *arguments: held.append(arguments) or True)
    monkeypatch.setattr(ObjectChanges, "execute", overtaken)
    status = s3("PUT", bucket, "k", body=b"late").status
    confirm(*held[0])
    assert (status, other("GET", bucket, "k").status) == (503, 404)


def test_an_object_that_the_check_of_a_deletion_has_missed_is_not_read(nodes, monkeypatch):
    proxy, reader = nodes.proxy(), S3Site(nodes.proxy())
    s3, services, delete, reads = S3Site(proxy), proxy.app._services, ContainerDeletions._delete, []
    bucket = s3.bucket()

    def store_and_read_first(*arguments):
        place = services.object_place(0, "AUTH_a", bucket, "k")
        headers = [("Host", "x"), ("X-Timestamp", services.clock.now().internal), ("Content-Type", "a/b")]
        put = BackendRequest("PUT", place.path, [*headers, ("Content-Length", "4")], b"late")
        assert services.write(place, plan_without_targets(put)).status == 201
        nodes.seen.clear()
        reads.append(green.spawn(reader, "GET", bucket, "k"))
        eventually(lambda: reads[0].is_done or len(nodes.asked("container", "HEAD")) > 10, "the read ends or waits")
        return delete(*arguments)

    monkeypatch.setattr(ContainerDeletions, "_delete", store_and_read_first)
    assert (s3("DELETE", bucket).status, reads[0].join().status) == (204, 404)


@pytest.mark.parametrize(("step", "code"), [("_refusal_before_commit", 404), ("_check_container", 503)])
def test_a_put_gets_404_only_if_nobody_can_have_read_it(nodes, monkeypatch, step, code):
    s3, other, original = S3Site(nodes.proxy()), S3Site(nodes.proxy()), getattr(ObjectPuts, step)
    bucket = s3.bucket()

    def overtaken(*arguments):
        monkeypatch.undo()
        assert other("GET", bucket, "k").status == (404 if code == 404 else 200)
        assert other("DELETE", bucket).status == 204
        return original(*arguments)

    monkeypatch.setattr(nodes, "refuses", lambda kind, _, environ: kind == "container" and "/k" in environ["PATH_INFO"])
    monkeypatch.setattr(BatchedWrite, "row_channels", lambda _: {})
    monkeypatch.setattr(ObjectChanges, "is_visible", lambda *_: True)
    monkeypatch.setattr(ObjectPuts, step, overtaken)
    assert s3("PUT", bucket, "k", body=b"late").status == code


def test_a_creation_that_a_deletion_overtakes_is_told_to_try_again(nodes, monkeypatch):
    s3, check = S3Site(nodes.proxy()), buckets._check_existing_bucket
    bucket = s3.bucket()
    monkeypatch.setattr(buckets, "_check_existing_bucket", lambda *args: (s3("DELETE", bucket), check(*args)))
    assert s3("PUT", bucket).code == "OperationAborted"


def test_a_bucket_that_is_created_before_a_deletion_has_released_the_name_keeps_its_claim(nodes, monkeypatch):
    proxy, withdraw, statuses = nodes.proxy(), ClaimedNames._withdraw, []
    s3, other = S3Site(proxy), S3Site(nodes.proxy())
    bucket = s3.bucket()

    def create_first(*args):
        statuses.append(other("PUT", bucket).status)
        withdraw(*args)

    monkeypatch.setattr(ClaimedNames, "_withdraw", create_first)
    assert (s3("DELETE", bucket).status, statuses) == (204, [200])
    assert len(ClaimedNames(proxy.app._services, proxy.app.infos)._claims(bucket)) == 1


def test_a_completion_that_a_deletion_overtakes_finds_no_bucket(nodes, monkeypatch):
    s3, other = S3Site(nodes.proxy(), min_segment_size="1"), S3Site(nodes.proxy())
    upload, complete = Upload(s3, bucket := s3.bucket()), StoredUpload.complete
    upload.put(1, b"part")
    monkeypatch.setattr(StoredUpload, "complete", lambda *a, **k: other("DELETE", bucket) and complete(*a, **k))
    assert upload.complete().code in ("NoSuchBucket", "NoSuchUpload")
