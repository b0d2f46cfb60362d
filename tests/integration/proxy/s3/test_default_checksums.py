"""The checksum that the store computes for an upload or copy, and objects that both APIs change."""

from base64 import b64encode
from hashlib import md5

import pytest

from objstore.core.http.headers import BODY_CHECKSUM
from objstore.runtime.checksum import crc64nvme
from tests.support.encryption import encrypting
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import ACCOUNT

pytestmark = pytest.mark.usefixtures("low_threshold")

MODE, NAME = {"x-amz-checksum-mode": "ENABLED"}, "x-amz-checksum-crc64nvme"
CUSTOMER_KEY = {
    "x-amz-server-side-encryption-customer-algorithm": "AES256",
    "x-amz-server-side-encryption-customer-key": b64encode(bytes(32)).decode(),
    "x-amz-server-side-encryption-customer-key-md5": b64encode(md5(bytes(32)).digest()).decode(),
}


def value(body):
    return b64encode(crc64nvme(body).to_bytes(8, "big")).decode()


@pytest.mark.long
@pytest.mark.parametrize("size", [0, 3, 70_000])
def test_a_copy_computes_its_checksum_in_one_read(s3, site, bucket, size):
    body = b"x" * size
    site.put(f"{ACCOUNT}/{bucket}/source", body=body)
    site.seen.clear()
    copied = s3("PUT", bucket, "copy", headers={"x-amz-copy-source": f"{bucket}/source"})
    assert site.methods("GET") == [f"{ACCOUNT}/{bucket}/source"]
    assert copied.text("ChecksumCRC64NVME") == s3("HEAD", bucket, "copy", headers=MODE).headers[NAME] == value(body)


@pytest.mark.sampled
@pytest.mark.parametrize("size", [3, 70_000])
@pytest.mark.parametrize("key", [{}, CUSTOMER_KEY], ids=["root key", "customer key"])
def test_the_checksum_of_an_encrypted_object_is_encrypted(nodes, key, size):
    s3, body = S3Site(nodes.proxy(), inside=encrypting, allow_sse_c_over_http="true"), b"x" * size
    bucket = s3.bucket()
    s3.swift.put(f"{ACCOUNT}/{bucket}/source", body=body)
    assert s3("PUT", bucket, "put", body=body, headers=key).status == 200
    assert s3("PUT", bucket, "copy", headers={"x-amz-copy-source": f"{bucket}/source", **key}).status == 200
    for name in ("put", "copy"):
        stored = nodes.proxy().head(f"{ACCOUNT}/{bucket}/{name}")
        assert stored.status == 200 and BODY_CHECKSUM not in stored.headers
        assert value(body) not in str(stored.headers)
        assert s3("HEAD", bucket, name, headers=MODE | key).headers[NAME] == value(body)


@pytest.mark.long
def test_an_object_that_became_a_manifest_has_no_checksum(s3, site, bucket):
    s3("PUT", bucket, "part/1", body=b"segment")
    s3("PUT", bucket, "k", body=b"own body")
    assert site.post(f"{ACCOUNT}/{bucket}/k", {"x-object-manifest": f"{bucket}/part/"}).status == 202
    answer = s3("GET", bucket, "k", headers=MODE)
    assert answer.body == b"segment" and NAME not in answer.headers


def test_the_swift_api_copies_metadata_that_only_s3_accepts(s3, site, bucket):
    path, name = f"{ACCOUNT}/{bucket}", "n" * 200
    s3("PUT", bucket, "long", headers={f"x-amz-meta-{name}": "v" * 300})
    assert site.put(f"{path}/copy", {"x-copy-from": f"{bucket}/long", "x-object-meta-added": "v"}).status == 201
    assert s3("HEAD", bucket, "copy").headers[f"x-amz-meta-{name}"] == "v" * 300
    s3("PUT", bucket, "short", headers={"x-amz-meta-a": "v"})
    assert site.put(f"{path}/copy", {"x-copy-from": f"{bucket}/short", f"x-object-meta-{name}": "v"}).status == 400
