"""An unsupported S3 operation is refused before any subrequest, and is never mistaken for another operation."""

import pytest

from objstore.proxy.s3 import routes
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.target import S3Target
from tests.support.pipeline import make_environ

TARGETS = {"bucket": S3Target("bucket"), "object": S3Target("bucket", "key")}
OF_AWS = {
    ("GET", "bucket"): """
        abac accelerate acl analytics cors default-storage-class encryption intelligent-tiering inventory lifecycle
        location logging metadataConfiguration metadataTable metrics notification object-lock ownershipControls policy
        policyStatus publicAccessBlock replication requestPayment session tagging uploads versioning versions
        website""",
    ("PUT", "bucket"): """
        abac accelerate acl analytics cors default-storage-class encryption intelligent-tiering inventory lifecycle
        logging metadataAnnotationTable metadataInventoryTable metadataJournalTable metrics notification object-lock
        ownershipControls policy publicAccessBlock replication requestPayment tagging versioning website""",
    ("DELETE", "bucket"): """
        analytics cors encryption intelligent-tiering inventory lifecycle metadataConfiguration metadataTable metrics
        ownershipControls policy publicAccessBlock replication tagging website""",
    ("POST", "bucket"): "delete metadataConfiguration metadataTable",
    ("GET", "object"): "acl annotation attributes legal-hold part retention tagging torrent uploadId",
    ("PUT", "object"): "acl annotation append encryption legal-hold renameObject retention tagging uploadId",
    ("DELETE", "object"): "annotation legal-hold retention tagging uploadId",
    ("POST", "object"): "restore select uploadId uploads",
}
"""Every operation of botocore's model of S3 that a parameter tells from the plain one, and those of AWS's reference
that it lacks."""
ROWS = [(method, level, name) for (method, level), names in OF_AWS.items() for name in names.split()]


@pytest.mark.parametrize(("method", "level", "name"), ROWS, ids=lambda value: value)
def test_no_operation_is_taken_for_the_one_without_its_subresource(method, level, name):
    plain = [operation for route, operation in routes._OPERATIONS.items() if route[2] == ""]
    try:
        found = routes.operation_of(method, TARGETS[level], {name: ""})
    except S3Error as error:
        assert (error.status, error.code) == (501, "NotImplemented")
    else:
        assert found not in plain


@pytest.mark.parametrize(
    "name",
    "accelerate analytics intelligent-tiering inventory metrics requestPayment".split(),
)
@pytest.mark.parametrize("method", ["PUT", "DELETE"])
def test_a_setting_that_cannot_be_made_is_refused(method, name):
    with pytest.raises(S3Error) as caught:
        routes.operation_of(method, TARGETS["bucket"], {name: ""})
    assert caught.value.status == 501


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("x-amz-object-lock-event-hold", "ON"),
        ("x-amz-write-offset-bytes", "5"),
        ("x-amz-mfa", "serial 123456"),
    ],
    ids=lambda value: value,
)
def test_a_header_that_promises_what_nobody_keeps_is_refused(name, value):
    with pytest.raises(S3Error) as caught:
        routes.check_headers(make_environ("PUT", "/bucket/key", headers={name: value}))
    assert caught.value.status == 501


def test_a_header_that_says_no_is_none():
    routes.check_headers(make_environ("PUT", "/bucket", headers={"x-amz-object-lock-event-hold": "OFF"}))
