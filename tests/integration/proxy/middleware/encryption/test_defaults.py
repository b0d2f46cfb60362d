"""A bucket's default encryption covers the segments of its objects and the versions that are archived in it."""

from functools import partial

import pytest

from objstore.core.encryption import BUCKET_SYSMETA, SSE_KMS, BucketEncryption, ObjectEncryption
from objstore.core.segment_names import segments_container
from tests.support.encryption import RECORDED_SECRET, encrypting
from tests.support.s3_site import S3Site
from tests.support.s3_uploads import ACCOUNT, Upload
from tests.support.storage_nodes import StorageNodes, eventually

DEFAULT = {f"x-container-sysmeta-{BUCKET_SYSMETA}": BucketEncryption(ObjectEncryption(SSE_KMS, "named")).dump()}
SECRET = b"a secret"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1, replicas=1) as found:
        yield found


@pytest.fixture
def s3(nodes):
    secrets = {None: RECORDED_SECRET, "named": bytes(32)}
    return S3Site(nodes.proxy(), inside=partial(encrypting, secrets=secrets, only_requested=True))


def key_of(nodes, s3, container, name):
    """Returns the name of the key with which SECRET is stored, or None if the drives have its plaintext."""
    found = s3("GET", container, name)
    assert found.body == SECRET
    if nodes.proxy().get(f"{ACCOUNT}/{container}/{name}").body == SECRET:
        return None
    return found.headers["x-amz-server-side-encryption-aws-kms-key-id"]


@pytest.mark.parametrize(("length", "has_default"), [(247, True), (248, True), (256, True), (255, False)])
def test_the_default_covers_the_segments_of_a_bucket_with_a_long_name(nodes, s3, length, has_default):
    bucket = str(length).ljust(length, "b")
    segments = segments_container(bucket)
    for name, headers in ((bucket, DEFAULT if has_default else {}), (segments, {})):
        assert s3.swift.put(f"{ACCOUNT}/{name}", headers).status == 201
    eventually(lambda: f'"{bucket}"'.encode() in s3.swift.get(ACCOUNT, query="format=json").body, "it is listed")
    assert s3.swift.put(f"{ACCOUNT}/{segments}/1", body=SECRET).status == 201
    assert key_of(nodes, s3, segments, "1") == ("named" if has_default else None)


@pytest.mark.long
@pytest.mark.parametrize("header", ["x-versions-location", "x-history-location"])
def test_the_default_of_an_archive_covers_the_objects_that_are_archived_in_it(nodes, s3, header):
    bucket, archive = s3.bucket(), s3.bucket()
    s3.swift.post(f"{ACCOUNT}/{archive}", DEFAULT)
    s3.swift.post(f"{ACCOUNT}/{bucket}", {header: archive})
    for body in (SECRET, b"new"):
        assert s3("PUT", bucket, "k", body=body).status == 200
    assert key_of(nodes, s3, archive, s3("GET", archive).text("Key")) == "named"


def test_the_default_covers_a_version_that_a_delete_restores(nodes, s3):
    bucket, archive = s3.bucket(), s3.bucket()
    s3.swift.post(f"{ACCOUNT}/{bucket}", {"x-versions-location": archive})
    for body in (SECRET, b"new"):
        s3("PUT", bucket, "k", body=body)
    s3.swift.post(f"{ACCOUNT}/{bucket}", DEFAULT)
    assert s3("DELETE", bucket, "k").status == 204
    assert key_of(nodes, s3, bucket, "k") == "named"


@pytest.mark.long
def test_an_archived_multipart_object_is_not_reported_as_encrypted_while_its_parts_are_not(s3):
    bucket, archive = s3.bucket(), s3.bucket()
    s3.swift.post(f"{ACCOUNT}/{archive}", DEFAULT)
    s3.swift.post(f"{ACCOUNT}/{bucket}", {"x-versions-location": archive})
    upload = Upload(s3, bucket)
    upload.put(1, SECRET)
    upload.complete()
    s3("PUT", bucket, "k", body=b"new")
    found = s3("GET", archive, s3("GET", archive).text("Key"))
    assert found.body == SECRET and "x-amz-server-side-encryption" not in found.headers
