"""Requests during which their bucket is deleted, and perhaps created again."""

import pytest

from objstore.object_layer.uploads import StoredUpload
from objstore.proxy.filter_services.bucket_names import ClaimedNames
from objstore.proxy.handlers.object_put import ObjectPuts
from objstore.s3.operations import buckets
from tests.support.object_lock import versioning
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import Upload
from tests.support.storage_nodes import StorageNodes

pytestmark = pytest.mark.both_formats


@pytest.fixture(scope="module")
def nodes(tmp_path_factory, stored_format):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), stored_format=stored_format) as running:
        yield running


def create(s3, bucket, kind):
    policy = {"x-storage-policy": "silver"} if kind == "silver" else {}
    assert s3.swift.put(f"/v1/AUTH_a/{bucket}", policy).status == 201
    if kind == "versioned":
        assert s3("PUT", bucket, query={"versioning": ""}, body=versioning("Enabled")).status == 200


@pytest.mark.parametrize("is_checked", [False, True], ids=["before the last check", "after it"])
@pytest.mark.parametrize(("old", "new"), [("versioned", "plain"), ("plain", "silver"), ("plain", "plain")])
def test_an_acknowledged_object_is_in_the_new_bucket(nodes, monkeypatch, old, new, is_checked):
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

    assert (status, other("GET", bucket, "k").status) in ([(200, 200)] if old == new else [(503, 404), (404, 404)])
    if old == "versioned":
        assert other("DELETE", bucket).status == 204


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
    monkeypatch.setattr(StoredUpload, "complete", lambda *args: other("DELETE", bucket) and complete(*args))
    assert upload.complete().code in ("NoSuchBucket", "NoSuchUpload")
