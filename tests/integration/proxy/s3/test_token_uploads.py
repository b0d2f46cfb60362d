"""Multipart uploads with a token."""

import json
import re

import pytest

from objstore.http.wsgi.request_notes import REQUEST_NOTES, RequestNotes
from objstore.proxy.s3.operations.multipart import completion
from tests.support.both_apis import Site
from tests.support.iam import OWNER
from tests.support.storage_nodes import StorageNodes


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes")) as nodes:
        yield Site(nodes.proxy(), min_segment_size="1")


def send(site, bucket, query, body=b"", who=OWNER, key="k", tag="t", **headers):
    return site.swift(who, "POST", f"/{bucket}", body, f"s3=upload&key={key}&resume={tag}&method={query}", **headers)


def create(site, bucket, **more):
    return re.search(rb"<UploadId>(.*?)<", send(site, bucket, "POST", **more).body)[1].decode()


def test_a_tag_resumes_only_its_own_upload_and_only_for_a_writer(site):
    bucket = site.bucket()
    longer, upload = create(site, bucket, key="k2"), create(site, bucket)
    assert create(site, bucket) == upload != longer and create(site, bucket, tag="other") != upload
    for query in ("POST", f"PUT&partNumber=1&uploadId={upload}", f"GET&uploadId={upload}", f"DELETE&uploadId={upload}"):
        assert send(site, bucket, query, who="main:member").status == 403
        assert send(site, bucket, query, who=None, x_auth_token="AUTH_tkexpired").status == 401
    assert send(site, bucket, "POST", x_amz_acl="public-read").status == 400
    assert send(site, bucket, f"DELETE&uploadId={upload}").status == 204
    assert create(site, bucket) != upload


def test_the_parts_of_nested_manifests_can_be_listed(site, monkeypatch):
    monkeypatch.setattr(completion, "PARTS_PER_MANIFEST", 2)
    bucket = site.bucket()
    upload = create(site, bucket)
    etags = [
        send(site, bucket, f"PUT&partNumber={at}&uploadId={upload}", b"x" * at).headers["etag"] for at in (1, 2, 3)
    ]
    parts = "".join(
        f"<Part><PartNumber>{at}</PartNumber><ETag>{etag}</ETag></Part>" for at, etag in enumerate(etags, 1)
    )
    body = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
    assert send(site, bucket, f"POST&uploadId={upload}", body).status == 200
    listed = json.loads(site.swift(OWNER, "GET", f"/{bucket}/k", query="multipart-manifest=get&format=parts").body)
    assert [f'"{each["hash"]}"' for each in listed] == etags


def test_an_upload_gets_the_default_retention_of_its_bucket(site):
    bucket = site.bucket(x_amz_bucket_object_lock_enabled="true")
    rule = "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
    lock = f"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>{rule}</ObjectLockConfiguration>"
    assert site.s3(OWNER, "PUT", f"/{bucket}?object-lock", lock.encode()).status == 200
    upload = create(site, bucket)
    etag = send(site, bucket, f"PUT&partNumber=1&uploadId={upload}", b"x").headers["etag"]
    body = (
        f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part></CompleteMultipartUpload>"
    )
    assert send(site, bucket, f"POST&uploadId={upload}", body.encode()).status == 200
    assert site.s3(OWNER, "HEAD", f"/{bucket}/k").headers["x-amz-object-lock-mode"] == "GOVERNANCE"


def test_the_record_of_a_request_names_the_operation_and_the_key(site):
    bucket, notes = site.bucket(), RequestNotes()
    query = f"s3=upload&key=k&resume=t&method=PUT&partNumber=1&uploadId={create(site, bucket)}"
    headers = {"x-auth-token": site._token(OWNER)}
    assert (
        site.request("POST", f"/v1/AUTH_main/{bucket}", headers, b"x", query, environ={REQUEST_NOTES: notes}).status
        == 200
    )
    assert (notes.action, notes.bucket, notes.key) == ("UploadPart", bucket, "k")
