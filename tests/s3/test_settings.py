"""The settings that Terraform's aws_s3_bucket reads from a new bucket. Each is reported as not configured."""

import pytest

from tests.s3.differences import minio_differs

pytestmark = pytest.mark.cluster

UNSERVED = "MinIO does not implement these settings. The API reference describes them, and Terraform reads them."

NEW = {
    "accelerate": "",
    "analytics": "",
    "cors": "NoSuchCORSConfiguration",
    "encryption": "ServerSideEncryptionConfigurationNotFoundError",
    "intelligent-tiering": "",
    "inventory": "",
    "lifecycle": "NoSuchLifecycleConfiguration",
    "location": "",
    "logging": "",
    "metrics": "",
    "notification": "",
    "object-lock": "ObjectLockConfigurationNotFoundError",
    "ownershipControls": "OwnershipControlsNotFoundError",
    "policy": "NoSuchBucketPolicy",
    "publicAccessBlock": "NoSuchPublicAccessBlockConfiguration",
    "replication": "ReplicationConfigurationNotFoundError",
    "requestPayment": "",
    "tagging": "NoSuchTagSet",
    "versioning": "",
    "website": "NoSuchWebsiteConfiguration",
}
"""The error of each; "" for an empty document."""


@pytest.mark.parametrize(("name", "code"), NEW.items(), ids=NEW)
@minio_differs("501", UNSERVED, cases="analytics|tiering|inventory|metrics|ownershipControls|publicAccessBlock")
def test_a_new_bucket_has_none(main, bucket, name, code):
    answer = main.get(f"{bucket}?{name}")
    assert (answer.status, answer.code) == (404 if code else 200, code)
    assert answer.xml.tag not in ("ListBucketResult", "ListVersionsResult")


@pytest.mark.sampled
@pytest.mark.parametrize("name", [name for name in NEW if name != "location"])
@pytest.mark.parametrize("who", ["alt", "nobody"])
@minio_differs(
    "NotImplemented", UNSERVED, cases="analytics|tiering|inventory|metrics|ownershipControls|publicAccessBlock"
)
def test_others_are_not_told(request, bucket, name, who):
    assert request.getfixturevalue(who).get(f"{bucket}?{name}").code == "AccessDenied"
