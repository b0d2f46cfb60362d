"""Every input that AWS's model has for a supported operation is implemented, refused, or known to have no effect.

A release of botocore with a new header, parameter or element fails here. Implement it and add it to IMPLEMENTED, or
refuse it in proxy/s3/routes.py or proxy/s3/protocol/schemas.py.
"""

import json
import subprocess
from fnmatch import fnmatchcase
from pathlib import Path
from urllib.parse import parse_qsl

import pytest

from objstore.core.body_checksum import SIZES
from objstore.proxy.s3 import routes
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.schemas import SCHEMAS, Unsupported
from objstore.proxy.s3.protocol.target import S3Target
from tests.clients.tools import python_with
from tests.s3.coverage import OPERATIONS

NEW_OBJECT = "PutObject CopyObject CreateMultipartUpload"
READ = "GetObject HeadObject"
COPY = "CopyObject UploadPartCopy"
LIST = "ListObjects ListObjectsV2 ListObjectVersions"
CUSTOMER_KEY = "server-side-encryption-customer-algorithm server-side-encryption-customer-key "
CUSTOMER_KEY += "server-side-encryption-customer-key-md5"
GRANTS = "acl grant-full-control grant-read grant-read-acp grant-write-acp"

IMPLEMENTED = [
    ("*", "content-length content-md5 expected-bucket-owner sdk-checksum-algorithm"),
    (NEW_OBJECT, "cache-control content-disposition content-encoding content-language content-type expires meta-"),
    (NEW_OBJECT, "storage-class tagging website-redirect-location checksum-algorithm"),
    (NEW_OBJECT, "object-lock-legal-hold object-lock-mode object-lock-retain-until-date"),
    (NEW_OBJECT, "server-side-encryption server-side-encryption-aws-kms-key-id server-side-encryption-context"),
    (f"{NEW_OBJECT} CreateBucket PutBucketAcl PutObjectAcl", GRANTS),
    ("CreateBucket PutBucketAcl PutObjectAcl", "grant-write"),
    (f"{NEW_OBJECT} {READ} GetObjectAttributes UploadPart UploadPartCopy CompleteMultipartUpload", CUSTOMER_KEY),
    ("PutObject UploadPart CompleteMultipartUpload", " ".join(f"checksum-{name}" for name in SIZES)),
    (f"{READ} PutObject CopyObject CompleteMultipartUpload DeleteObject", "if-match if-none-match"),
    (READ, "if-modified-since if-unmodified-since range checksum-mode ?partNumber ?response-cache-control"),
    (READ, "?response-content-disposition ?response-content-encoding ?response-content-language"),
    (READ, "?response-content-type ?response-expires"),
    (f"{READ} DeleteObject GetObjectAttributes *ObjectAcl *ObjectTagging *LegalHold *Retention", "?versionId"),
    (COPY, "copy-source copy-source-if-match copy-source-if-none-match source-expected-bucket-owner"),
    (COPY, "copy-source-if-modified-since copy-source-if-unmodified-since"),
    (COPY, " ".join(f"copy-source-{name}" for name in CUSTOMER_KEY.split())),
    ("CopyObject", "metadata-directive tagging-directive"),
    ("UploadPartCopy", "copy-source-range"),
    ("UploadPart UploadPartCopy", "?partNumber ?uploadId"),
    ("CreateMultipartUpload", "checksum-type"),
    ("CompleteMultipartUpload", "checksum-type mp-object-size ?uploadId"),
    ("AbortMultipartUpload", "?uploadId"),
    ("ListParts", "?max-parts ?part-number-marker ?uploadId"),
    ("ListMultipartUploads", "?delimiter ?encoding-type ?key-marker ?max-uploads ?prefix ?upload-id-marker"),
    (LIST, "?delimiter ?encoding-type ?max-keys ?prefix optional-object-attributes"),
    ("ListObjects", "?marker"),
    ("ListObjectsV2", "?continuation-token ?fetch-owner ?start-after"),
    ("ListObjectVersions", "?key-marker ?version-id-marker"),
    ("ListBuckets", "?bucket-region ?continuation-token ?max-buckets ?prefix"),
    ("GetObjectAttributes", "max-parts object-attributes part-number-marker"),
    ("DeleteObject", "if-match-last-modified-time if-match-size"),
    ("DeleteObject DeleteObjects PutObjectRetention", "bypass-governance-retention"),
    ("CreateBucket", "bucket-object-lock-enabled object-ownership"),
    ("PutBucketLifecycleConfiguration", "transition-default-minimum-object-size"),
]
"""Patterns of operations, and their headers without `x-amz-` and their parameters with `?`."""
WITHOUT_EFFECT = [
    ("*", "request-payer"),  # It accepts charges, and there are none.
    (NEW_OBJECT, "server-side-encryption-bucket-key-enabled"),  # It only saves calls of AWS's key service.
    ("CopyObject", "object-annotation-directive"),  # No object has annotations to copy or to exclude.
    ("ListParts", CUSTOMER_KEY),  # The checksums of parts can be read without the key.
    ("GetBucket*Configuration ListBucket*Configurations", "?id ?continuation-token"),  # There are no such settings.
    ("PutBucketNotificationConfiguration", "skip-destination-validation"),  # No test event is ever sent.
    ("PutBucketPolicy", "confirm-remove-self-bucket-access"),  # No confirmation is required.
    ("PutObjectLockConfiguration PutBucketReplication", "bucket-object-lock-token"),  # No token is required.
]
NOT_SERVED = {
    *("GetBucketLifecycle", "PutBucketLifecycle", "GetBucketNotification", "PutBucketNotification"),  # Older names.
    *("ListDirectoryBuckets", "WriteGetObjectResponse"),  # These go to other hosts.
}


def route_of(operation):
    """Returns the route of an operation of the coverage page, or None if it is refused."""
    path, _, query = operation.target.partition("?")
    target = S3Target("b" if "{bucket}" in path else None, "k" if "{key}" in path else None)
    try:
        return routes.route_of(operation.method, target, dict(parse_qsl(query, keep_blank_values=True)))
    except S3Error:
        return None


SUPPORTED = {operation.name: route for operation in OPERATIONS if (route := route_of(operation)) is not None}


@pytest.fixture(scope="module")
def model():
    command = [python_with("s3"), Path(__file__).with_name("with_s3_model.py"), *SUPPORTED]
    return json.loads(subprocess.run(command, capture_output=True, check=True).stdout)


def test_every_operation_and_checksum_algorithm_is_known(model):
    assert model["operations"].keys() - NOT_SERVED == {operation.name for operation in OPERATIONS}
    assert {name.lower() for name in model["checksums"]} == SIZES.keys()


def is_accounted_for(operation, name):
    if name in routes.FEATURES and SUPPORTED[operation] not in routes.FEATURES[name].routes:
        return not is_listed(IMPLEMENTED, operation, name)
    return is_listed(IMPLEMENTED + WITHOUT_EFFECT, operation, name)


def is_listed(table, operation, name):
    return any(
        name.removeprefix("x-amz-") in names.split() and any(fnmatchcase(operation, each) for each in patterns.split())
        for patterns, names in table
    )


def test_no_header_or_parameter_is_ignored(model):
    inputs = [(operation, name) for operation in SUPPORTED for name in model["operations"][operation]["names"]]
    assert len(inputs) > 300
    assert [pair for pair in inputs if not is_accounted_for(*pair)] == []


def unknown_elements(elements, schema, path):
    """Yields the paths of the model's elements that a schema neither accepts nor reports as unsupported."""
    for name, children in elements.items():
        # The model has lists where S3 accepts only one item, such as the rules of ownership controls.
        found = schema.get(name, schema.get(name.removesuffix("*")))
        if found is None:
            yield f"{path}/{name}"
        elif not isinstance(found, Unsupported):
            yield from unknown_elements(children, found, f"{path}/{name}")


def test_every_element_is_in_a_schema(model):
    documents = {name: model["operations"][name]["documents"] for name in SUPPORTED}
    assert {root for roots in documents.values() for root in roots} == SCHEMAS.keys()
    assert [path for name, roots in documents.items() for path in unknown_elements(roots, SCHEMAS, name)] == []
