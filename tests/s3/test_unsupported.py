"""A request that asks for a feature is either served or refused. It never succeeds with the feature ignored."""

from base64 import b64encode
from hashlib import md5

import pytest

from tests.s3.differences import minio_differs

pytestmark = pytest.mark.cluster

RULE = "<AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod>"
VERSIONING = {"MFADelete": "Enabled", "ExcludedPrefixes": "<Prefix>a</Prefix>", "ExcludeFolders": "true"}
DOCUMENTS = {
    "cors": ("PUT ?cors", f"<CORSConfiguration><CORSRule>{RULE}<New>1</New></CORSRule></CORSConfiguration>", 400),
    "block": ("PUT ?publicAccessBlock", "<PublicAccessBlockConfiguration><New/></PublicAccessBlockConfiguration>", 400),
    "ownership": (
        "PUT ?ownershipControls",
        "<OwnershipControls><Rule><ObjectOwnership>ObjectWriter</ObjectOwnership><New/></Rule></OwnershipControls>",
        400,
    ),
    "acl": ("PUT ?acl", "<AccessControlPolicy><AccessControlList/><Deny/></AccessControlPolicy>", 400),
    "tags": ("PUT /k?tagging", "<Tagging><TagSet/><Tag><Key>a</Key><Value>b</Value></Tag></Tagging>", 400),
    "delete": ("POST ?delete", "<Delete><Object><Key>k</Key><IfOlderThan>1</IfOlderThan></Object></Delete>", 400),
    "two keys": ("POST ?delete", "<Delete><Object><Key>k</Key><Key>other</Key></Object></Delete>", 400),
    **{
        name: (
            "PUT ?versioning",
            f"<VersioningConfiguration><Status>Enabled</Status><{name}>{text}</{name}></VersioningConfiguration>", 501,
        )
        for name, text in VERSIONING.items()
    },
}  # fmt: skip


@pytest.mark.sampled
@pytest.mark.parametrize(("request_line", "document", "status"), DOCUMENTS.values(), ids=DOCUMENTS)
@minio_differs(
    r"assert \d+ == ",
    "MinIO ignores unknown elements, or lacks the operation, or has the extension.",
    cases="^(?!block|ownership)",
)
def test_an_element_that_would_be_ignored_is_refused(main, empty_bucket, request_line, document, status):
    main.put(f"{empty_bucket}/k", b"x")
    method, target = request_line.split()
    digest = b64encode(md5(document.encode()).digest()).decode()
    assert main.ask(method, empty_bucket + target, document.encode(), {"content-md5": digest}).status == status
    assert main.get(f"{empty_bucket}/k").body == b"x"


REQUESTS = {
    "hold duration": ("PUT", "", {"x-amz-object-lock-event-hold-duration-days": "1"}, 501),
    "partial write": ("PUT", "", {"content-range": "bytes 0-0/9"}, 501),
    "copy of a range": ("PUT", "", {"x-amz-copy-source": "{key}-source", "x-amz-copy-source-range": "bytes=0-0"}, 501),
    "composite checksum": ("PUT", "", {"x-amz-checksum-type": "COMPOSITE"}, 400),
    "part without upload": ("PUT", "?partNumber=1", {}, 400),
    "write to a version": ("PUT", "?versionId=null", {}, 400),
    "deletion of a part": ("DELETE", "?partNumber=1", {}, 400),
    "conditional tags": ("DELETE", "?tagging", {"if-match": '"other"'}, 501),
}


@pytest.mark.sampled
@pytest.mark.parametrize(("method", "query", "headers", "status"), REQUESTS.values(), ids=REQUESTS)
@minio_differs(r"assert \d+ == ", "MinIO ignores most of these, and refuses the others with another status.")
def test_a_header_or_parameter_that_would_be_ignored_is_refused(main, key, method, query, headers, status):
    main.put(f"{key}-source", b"source")
    main.put(key, b"old", {"x-amz-tagging": "a=b"})
    sent = {name: value.format(key=key) for name, value in headers.items()}
    assert main.ask(method, key + query, b"", sent).status == status
    assert (main.get(key).body, main.get(key, tagging="").texts("TagSet/Tag/Key")) == (b"old", ["a"])


@minio_differs("200 == 501", "MinIO ignores the header, and creates the bucket in the shared namespace.")
def test_only_the_global_namespace_of_buckets_exists(main, new_name):
    bucket = f"/{new_name()}"
    assert main.put(bucket, headers={"x-amz-bucket-namespace": "account-regional"}).status == 501
    assert main.put(bucket, headers={"x-amz-bucket-namespace": "global"}).status == 200
    main.delete(bucket)


@minio_differs("not in", "MinIO ignores the parameter. The API reference limits the listing to that region.")
def test_buckets_are_listed_by_region(main, bucket):
    assert bucket[1:] in main.get("/", bucket_region=main.signer.region).texts("Buckets/Bucket/Name")
    assert bucket[1:] not in main.get("/", bucket_region="eu-west-9").texts("Buckets/Bucket/Name")


@minio_differs("InvalidStorageClass", "MinIO has no archive classes.")
def test_listings_report_archived_objects_as_restored_on_request(main, empty_bucket):
    for name in ("GLACIER", "STANDARD"):
        answer = main.put(f"{empty_bucket}/{name}", b"x", {"x-amz-storage-class": name})
        assert answer.status == 200, answer.code
    optional, path = {"x-amz-optional-object-attributes": "RestoreStatus"}, "*/RestoreStatus/IsRestoreInProgress"
    for query in ({}, {"list_type": 2}, {"versions": ""}):
        assert main.get(empty_bucket, optional, **query).texts(path) == ["false"]
        assert main.get(empty_bucket, **query).texts(path) == []
