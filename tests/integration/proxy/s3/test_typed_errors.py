"""The S3 layer learns the cause of an error from its type, and never from the text of a response."""

import pytest

from objstore.core.errors import BadRequest, BodyTooLarge
from objstore.core.quota import CONTAINER_QUOTA, QuotaAllowance, QuotaUsage
from objstore.http.wsgi.response import Response, bad_request, page, plain, response_for_error
from objstore.http.wsgi.subrequest import call
from objstore.proxy.s3.protocol.errors import CODES

QUOTAS = QuotaAllowance(((10, 8), (20, 19)), names=(CONTAINER_QUOTA, "account's quota"))


def put_with(s3, bucket, app):
    """Returns the code and the message of a PutObject to which `app` responds in place of the proxy."""
    s3.swift.faults.append(lambda environ: app if environ["REQUEST_METHOD"] == "PUT" else None)
    reply = s3("PUT", bucket, "k", body=b"abc")
    return reply.code, reply.body.decode()


@pytest.mark.long
@pytest.mark.parametrize(
    ("response", "code", "message"),
    [
        (bad_request("The name is too long."), "InvalidRequest", "The name is too long."),
        (Response(400, body=b"other text", error=BadRequest("The cause.")), "InvalidRequest", "The cause."),
        (bad_request("Invalid value \udcff."), "InvalidRequest", "Invalid value ?."),
        (bad_request("x" * 1025), "InvalidRequest", None),
        (plain(400, "Text without a cause."), "InvalidRequest", None),
        (plain(413, "Upload exceeds quota."), "EntityTooLarge", None),
        (response_for_error(413, BodyTooLarge(2)), "EntityTooLarge", None),
        (
            response_for_error(413, QUOTAS.exceeded_by(QuotaUsage(3, 1))),
            "EntityTooLarge",
            "Upload exceeds quota. The bucket's quota is 10 bytes, with 8 in use. "
            "The account's quota is 20 bytes, with 19 in use.",
        ),
    ],
    ids=["reason", "other body", "not UTF-8", "long", "400 as text", "413 as text", "too large", "quotas"],
)
def test_the_message_comes_from_the_cause(s3, bucket, response, code, message):
    assert put_with(s3, bucket, response) == (code, message or CODES[code][1])


@pytest.mark.parametrize(
    ("status", "expected"),
    [(400, ("InvalidRequest", "The cause.")), (503, ("ServiceUnavailable", CODES["ServiceUnavailable"][1]))],
)
def test_a_cause_survives_a_filter_that_keeps_the_status(s3, bucket, status, expected):
    def rebuilding(environ, start_response):
        call(bad_request("The cause."), environ.copy()).discard()
        return page(status)(environ, start_response)

    assert put_with(s3, bucket, rebuilding) == expected


def test_an_error_of_the_proxy_reaches_the_client(s3, bucket):
    reply = s3("PUT", bucket, "k", headers={"content-type": "text/\xff"})
    assert (reply.code, reply.body) == ("InvalidRequest", b"Please specify a valid UTF-8 content-type")
