"""Requests that real clients and gateways send although AWS's SDKs do not, and what none of them may gain by it."""

import time
from dataclasses import replace

import pytest

from tests.s3.differences import minio_differs
from tests.s3.encryption import OURS, SSE, THEIRS, default, of_source, reported, set_default
from tests.s3.signing import EMPTY_SHA256, UNSIGNED

pytestmark = pytest.mark.cluster


@pytest.fixture
def stored(main, key):
    assert main.put(key, b"content").status == 200
    return key


# Requests without a body


@pytest.mark.parametrize("framing", [{}, {"Transfer-Encoding": "chunked"}], ids=["none", "chunked"])
def test_a_request_that_takes_no_body_needs_no_length(main, stored, new_name, framing):
    def ask(method, target, **more):
        headers = {"Host": main.host_header, **framing} | {name.replace("_", "-"): more[name] for name in more}
        headers |= main.signer.header(method, target, headers, EMPTY_SHA256, time.time())
        return main.send(method, target, b"0\r\n\r\n" if framing else b"", headers)

    assert ask("PUT", f"{stored}-copy", x_amz_copy_source=stored).status == 200
    assert ask("PUT", f"{stored}?acl", x_amz_acl="private").status == 200
    upload = ask("POST", f"{stored}-parts?uploads").xml.findtext("UploadId")
    etag = ask("PUT", f"{stored}-parts?partNumber=1&uploadId={upload}", x_amz_copy_source=stored).xml.findtext("ETag")
    parts = f"<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
    main.ask("POST", f"{stored}-parts?uploadId={upload}", f"{parts}</CompleteMultipartUpload>".encode())
    assert main.get(f"{stored}-copy").body == main.get(f"{stored}-parts").body == b"content"
    bucket = f"/{new_name()}"
    assert (ask("PUT", bucket).status, ask("DELETE", bucket).status) == (200, 204)


# Paths


@pytest.mark.parametrize("method", ["GET", "PUT", "POST", "DELETE"])
@pytest.mark.parametrize("slashes", ["/", "//", "/%2F"])
def test_a_path_without_a_bucket_is_refused(main, bucket, stored, method, slashes):
    assert [main.ask(method, slashes + path).status for path in (stored, bucket)] == [400, 400]
    assert main.get(stored).body == b"content"


# Copies of an object onto itself


@pytest.mark.parametrize("expected", [{}, {SSE: "AES256"}], ids=["plain", "default"])
@minio_differs("400 == 200", "MinIO accepts customer-provided keys only over TLS.")
def test_a_copy_with_only_the_key_of_its_source_gets_the_default_encryption(main, empty_bucket, expected):
    key = f"{empty_bucket}/k"
    assert main.put(key, b"secret", OURS).status == 200
    if expected:
        assert set_default(main, empty_bucket, default("AES256")).status == 200
    for wrong in ({}, of_source(THEIRS)):
        assert main.put(key, headers={"x-amz-copy-source": key, **wrong}).status in (400, 403)
        assert main.get(key).status == 400
    assert main.put(key, headers={"x-amz-copy-source": key, **of_source(OURS)}).status == 200
    answer = main.get(key)
    assert (answer.body, reported(answer)) == (b"secret", expected)


@pytest.mark.parametrize(
    ("change", "header", "value"),
    [
        ({"x-amz-checksum-algorithm": "CRC32"}, "x-amz-checksum-crc32", "/sUwqQ=="),
        ({"x-amz-tagging-directive": "REPLACE", "x-amz-tagging": "a=1"}, "x-amz-tagging-count", "1"),
    ],
    ids=["checksum", "tags"],
)
@minio_differs("400 == 200", "MinIO refuses the copy, although its meaning is clear.")
def test_a_copy_onto_itself_may_change_only_one_attribute(main, stored, change, header, value):
    assert main.put(stored, headers={"x-amz-copy-source": stored, **change}).status == 200
    assert main.head(stored, {"x-amz-checksum-mode": "ENABLED"}).headers[header] == value


# Signature version 2


def sent_as(client, method, signed_target, target, headers=None):
    """Sends `target` with the signature of version 2 for `signed_target`."""
    signature = client.signer.url_v2(method, signed_target, {}, 60, time.time()).removeprefix(signed_target)[1:]
    return client.send(method, f"{target}{'&' if '?' in target else '?'}{signature}", b"", headers)


@pytest.mark.parametrize(("signed", "sent"), [("", "="), ("", ""), ("=", "=")])
@minio_differs("403 == 200", "MinIO refuses a signed equals sign, whose meaning is clear.", cases="^=-=$")
def test_an_empty_value_of_a_subresource_need_not_be_signed(main, stored, signed, sent):
    assert sent_as(main, "GET", f"{stored}?tagging{signed}", f"{stored}?tagging{sent}").status == 200
    begun = sent_as(main, "POST", f"{stored}?uploads{signed}", f"{stored}?uploads{sent}")
    assert begun.status == 200
    main.delete(f"{stored}?uploadId={begun.xml.findtext('UploadId')}")


@pytest.mark.parametrize(("signed", "sent"), [("", "?tagging="), ("?tagging", ""), ("?versionId", "?versionId=null")])
def test_a_subresource_itself_is_always_signed(main, stored, signed, sent):
    assert sent_as(main, "DELETE", stored + signed, stored + sent).code == "SignatureDoesNotMatch"
    assert main.get(stored).status == 200


# Headers that gateways change


def changed(client, method, target, signed, sent, body=b""):
    """Signs the headers `signed`, and sends `sent` in their place."""
    host, signer = {"Host": client.host_header}, replace(client.signer, signs_all=True)
    signature = signer.header(method, target, host | signed, UNSIGNED, time.time())
    length = {"Content-Length": str(len(body))} if body and "Transfer-Encoding" not in sent else {}
    return client.send(method, target, body, host | signature | length | sent)


GATEWAYS = {
    "expect": ({"Expect": "100-continue"}, {}),
    "buffered": ({"Transfer-Encoding": "chunked"}, {}),
    "connection": ({"Connection": "Keep-Alive"}, {"Connection": "close"}),
    "cloudflare": ({"Accept-Encoding": "identity"}, {"Accept-Encoding": "gzip, br"}),
    "cloudfront": (
        {"Accept-Encoding": "identity", "Connection": "close", "Expect": "100-continue"},
        {"Accept-Encoding": "gzip", "Connection": "Keep-Alive", "X-Amz-Cf-Id": "a"},
    ),
}


@pytest.mark.parametrize("gateway", GATEWAYS)
@minio_differs("== 200", "MinIO allows only for a removed Expect.", cases="^(?!expect)")
def test_a_header_that_a_gateway_has_changed_does_not_break_the_signature(main, key, gateway):
    assert changed(main, "PUT", key, *GATEWAYS[gateway], b"x").status == 200
    assert main.get(key).body == b"x"


@minio_differs("403 == 200", "MinIO requires a signature for CloudFront's header.")
def test_cloudfront_does_not_break_a_signature_of_version_2(main, stored):
    assert sent_as(main, "GET", stored, stored, {"X-Amz-Cf-Id": "a"}).status == 200


@pytest.mark.parametrize(
    ("signed", "sent"),
    [
        ({"If-None-Match": "*"}, {}),
        ({"Content-Type": "text/plain"}, {"Content-Type": "text/html"}),
        ({"Content-Length": "0"}, {}),
        ({"Content-Length": "0"}, {"Transfer-Encoding": "chunked"}),
        ({"x-amz-server-side-encryption": "AES256"}, {}),
    ],
    ids=str,
)
def test_no_other_header_may_change_beside_them(main, stored, signed, sent):
    assert changed(main, "PUT", stored, {"Expect": "100-continue", **signed}, sent, b"1\r\nx\r\n0\r\n\r\n").status in (
        400,
        403,
    )
    assert main.get(stored).body == b"content"
