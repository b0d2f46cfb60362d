"""Unsupported bucket settings are reported with the error codes that Terraform's provider and the SDKs expect."""

import pytest

from objstore.http.wsgi.response import Response
from objstore.proxy.s3 import routes
from objstore.proxy.s3.protocol.errors import S3Error
from tests.support.pipeline import RecordingApp
from tests.support.s3_calls import STRANGER, make_call

ERRORS = {
    "object-lock": "ObjectLockConfigurationNotFoundError",
    "replication": "ReplicationConfigurationNotFoundError",
}
DOCUMENTS = {
    "abac": b"<Status>Disabled</Status>",
    "accelerate": b"<AccelerateConfiguration ",
    "logging": b"<BucketLoggingStatus ",
    "requestPayment": b"<Payer>BucketOwner</Payer>",
    "analytics": b"<IsTruncated>false</IsTruncated>",
    "intelligent-tiering": b"<IsTruncated>false</IsTruncated>",
    "inventory": b"<IsTruncated>false</IsTruncated>",
    "metrics": b"<IsTruncated>false</IsTruncated>",
}


def ask(name, **options):
    call = make_call(query={name: "", **options.pop("query", {})}, **options)
    return routes.operation_of("GET", call.target, call.query)(call)


@pytest.mark.parametrize(("name", "code"), ERRORS.items(), ids=ERRORS)
def test_some_settings_are_missing(name, code):
    with pytest.raises(S3Error) as caught:
        ask(name)
    assert (caught.value.status, caught.value.code) == (404, code)


@pytest.mark.parametrize(("name", "content"), DOCUMENTS.items(), ids=DOCUMENTS)
def test_others_are_empty(name, content):
    response = ask(name)
    assert response.status == 200 and content in response.body


@pytest.mark.parametrize("name", ["analytics", "intelligent-tiering", "inventory", "metrics"])
def test_one_of_many_is_missing(name):
    with pytest.raises(S3Error, match="NoSuchConfiguration"):
        ask(name, query={"id": "weekly"})


@pytest.mark.parametrize("name", [*ERRORS, *DOCUMENTS])
def test_who_may_not_ask_is_told_nothing(name):
    with pytest.raises(S3Error, match="AccessDenied"):
        ask(name, user=STRANGER, app=RecordingApp(Response(403)))


def test_a_bucket_that_is_not_there_has_no_settings():
    with pytest.raises(S3Error, match="NoSuchBucket"):
        ask("replication", bucket="elsewhere")
