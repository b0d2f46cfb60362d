"""Requests that real clients and gateways send although AWS's SDKs do not, and what none of them may gain by it."""

import hashlib
import time
from base64 import b64encode
from dataclasses import replace

import pytest

from tests.replay.client import Outgoing, exchange, head_bytes
from tests.s3.bucket_settings import put_policy
from tests.s3.client import answer_of
from tests.s3.differences import minio_differs
from tests.s3.encryption import KEY, OURS, SSE, THEIRS, default, of_source, reported, set_default
from tests.s3.signing import EMPTY_SHA256, UNSIGNED
from tests.s3.uploads import Upload

pytestmark = pytest.mark.cluster


@pytest.fixture
def stored(main, key):
    assert main.put(key, b"content").status == 200
    return key


# Requests without a body


@pytest.mark.parametrize("framing", [{}, {"Transfer-Encoding": "chunked"}], ids=["none", "chunked"])
@minio_differs(r"\(400, 404\)", "MinIO refuses an empty chunked body in CreateBucket.", cases="chunked")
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
@minio_differs("400 == 200", "MinIO refuses the copy, although its meaning is clear.", cases="checksum")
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
@minio_differs("400 == 200", "MinIO does not recognize this URL as one of version 2.", cases="^-$")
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
    answer = changed(main, "PUT", stored, {"Expect": "100-continue", **signed}, sent, b"1\r\nx\r\n0\r\n\r\n")
    assert answer.status in (400, 403, 411)
    assert main.get(stored).body == b"content"


# Empty and repeated headers


def with_headers(client, method, target, pairs, body=b""):
    """Sends and signs headers that may be repeated."""
    pairs = [*client.sent_headers(method, body).items(), *pairs]
    joined = {name: ",".join(value for each, value in pairs if each == name) for name, _ in pairs}
    pairs += client.signer.header(method, target, joined, UNSIGNED, time.time()).items()
    head = head_bytes(method.encode(), target.encode(), b"HTTP/1.1", [(a.encode(), b.encode()) for a, b in pairs])
    return answer_of(exchange(client.address, Outgoing(head, body, is_head=method == "HEAD"), timeout_s=60))


OPTIONAL = [
    "x-amz-security-token", "x-amz-acl", "x-amz-grant-read", "x-amz-storage-class", "x-amz-tagging",
    "x-amz-metadata-directive", "x-amz-tagging-directive", "x-amz-checksum-type", "x-amz-checksum-mode",
    "x-amz-website-redirect-location", "x-amz-request-payer", "content-type", "range",
]  # fmt: skip


@pytest.mark.parametrize("name", OPTIONAL)
def test_an_empty_optional_header_counts_as_absent(main, key, name):
    assert main.put(key, b"x", {name: ""}).status == 200
    assert main.put(f"{key}-copy", headers={"x-amz-copy-source": key, name: ""}).status == 200
    assert main.get(f"{key}-copy", {name: ""}).body == b"x"
    assert main.delete(key, {name: ""}).status == 204


@minio_differs("403 == 200", "MinIO leaves an empty token out of the URL that it verifies.")
def test_an_empty_token_need_not_be_signed_and_may_be_in_the_url(main, stored):
    assert changed(main, "GET", stored, {}, {"x-amz-security-token": ""}).status == 200
    assert main.send("GET", main.url("GET", f"{stored}?X-Amz-Security-Token=")).status == 200


@pytest.mark.parametrize(
    ("method", "name"),
    [
        *(("PUT", f"x-amz-{name}") for name in ("copy-source", "write-offset-bytes", "checksum-crc32")),
        *(("PUT", f"x-amz-object-lock-{name}") for name in ("mode", "retain-until-date", "legal-hold")),
        *(("PUT", name) for name in ("if-match", "if-none-match", "content-md5", "content-range", KEY)),
        *(("DELETE", name) for name in ("if-match", "x-amz-if-match-size", "x-amz-expected-bucket-owner")),
        *(("GET", name) for name in ("if-match", "if-unmodified-since", "x-amz-objstore-at")),
    ],
)
@minio_differs("assert", "MinIO ignores most of these, and does not name the others.")
def test_an_empty_value_neither_changes_the_operation_nor_weakens_it(main, stored, method, name):
    answer = main.ask(method, stored, b"new" * (method == "PUT"), {name: ""})
    assert answer.status == 400 and f"<ArgumentName>{name}<".encode() in answer.body
    assert main.get(stored).body == b"content"


@minio_differs("assert", "MinIO deletes the current object.")
def test_an_empty_version_in_a_batch_deletes_nothing(main, stored):
    bucket, key = stored.lstrip("/").split("/", 1)
    body = f"<Delete><Object><Key>{key}</Key><VersionId></VersionId></Object></Delete>".encode()
    digest = b64encode(hashlib.md5(body).digest()).decode()
    assert main.ask("POST", f"/{bucket}?delete", body, {"content-md5": digest}).texts("Error/Code") == [
        "InvalidArgument"
    ]
    assert main.get(stored).body == b"content"


def test_a_repeated_header_counts_once_unless_its_values_differ(main, stored):
    """Joined by a comma, the two values would name the decoy."""
    assert main.put(f"{stored},{stored}", b"decoy").status in (200, 400)
    assert with_headers(main, "PUT", f"{stored}-copy", [("x-amz-copy-source", stored)] * 2).status == 200
    assert main.get(f"{stored}-copy").body == b"content"
    assert with_headers(main, "GET", stored, [("x-amz-security-token", "")] * 2).status == 200
    assert with_headers(main, "GET", stored, [("range", "bytes=0-1")] * 2).body == b"co"
    assert (
        with_headers(main, "GET", stored, [("if-unmodified-since", "Sat, 01 Jan 2000 00:00:00 GMT")] * 2).status == 412
    )
    assert with_headers(main, "PUT", stored, [("if-none-match", "*")] * 2, b"new").status == 412
    assert with_headers(main, "PUT", stored, [("if-none-match", "")] * 2, b"new").status == 400
    for name, values in [("x-amz-copy-source", (stored, "a/b")), ("if-match", ("a", "*")), (SSE, ("", "AES256"))]:
        answer = with_headers(main, "PUT", stored, [(name, value) for value in values])
        assert (answer.status, answer.xml.findtext("ArgumentName")) == (400, name)
    assert main.get(stored).body == b"content"


def test_a_public_link_may_repeat_only_the_parameters_of_its_application(main, nobody, empty_bucket):
    put_policy(main, empty_bucket, Effect="Allow", Action=["s3:GetObject", "s3:GetObjectVersion"])
    main.put(f"{empty_bucket}/k", b"x")
    assert nobody.get(f"{empty_bucket}/k?size=1&size=2&versionId=null&versionId=null").body == b"x"
    assert nobody.get(f"{empty_bucket}/k?versionId=1000000000.00000&versionId=null").code == "InvalidArgument"


def test_a_signed_request_may_repeat_the_parameters_of_its_application(main, stored):
    assert main.get(f"{stored}?size=1&size=2").body == b"content"


@minio_differs("AssertionError", "MinIO has no ACLs, and refuses a policy with a condition on them.")
def test_a_policy_sees_a_value_in_the_case_in_which_it_takes_effect(main, empty_bucket):
    put_policy(main, empty_bucket, Effect="Deny", Condition={"StringEquals": {"s3:x-amz-acl": "public-read"}})
    assert main.put(f"{empty_bucket}/k", b"x", {"x-amz-acl": "PRIVATE"}).status == 200
    assert main.put(f"{empty_bucket}/k", b"x", {"x-amz-acl": "Public-Read"}).status == 403


def test_the_attributes_of_an_object_have_the_conditions_of_a_read(main, key):
    upload = Upload(main, key)
    upload.put(1, b"x")
    etag = upload.complete().xml.findtext("ETag")
    modified = main.head(key).headers["last-modified"]
    for condition, status in [
        ({"if-match": etag}, 200),
        ({"if-match": '"other"'}, 412),
        ({"if-none-match": etag}, 304),
        ({"if-modified-since": modified}, 304),
        ({"if-unmodified-since": modified}, 200),
        ({"if-unmodified-since": "Sat, 01 Jan 2000 00:00:00 GMT"}, 412),
    ]:
        assert main.get(f"{key}?attributes", {"x-amz-object-attributes": "ETag", **condition}).status == status, (
            condition
        )


# Messages


@pytest.mark.parametrize(
    ("method", "target", "message"),
    [
        ("GET", "{bucket}-missing", "The specified bucket does not exist"),
        ("GET", "{key}-missing", "The specified key does not exist."),
        ("DELETE", "{bucket}", "The bucket you tried to delete is not empty"),
        ("GET", "{bucket}?policy", "The bucket policy does not exist"),
        ("GET", "{bucket}?lifecycle", "The lifecycle configuration does not exist"),
        ("GET", "{bucket}?tagging", "The TagSet does not exist"),
        ("GET", "{bucket}?replication", "The replication configuration was not found"),
        ("GET", "{bucket}?object-lock", "Object Lock configuration does not exist for this bucket"),
        ("PUT", "/Not_A_Bucket", "The specified bucket is not valid."),
    ],
)
def test_a_standard_error_has_the_message_that_clients_compare(main, bucket, stored, method, target, message):
    assert main.ask(method, target.format(bucket=bucket, key=stored)).texts("Message") == [message]


@minio_differs("Access Denied.", "MinIO's message has a full stop, and it has no element for an explanation.")
def test_the_explanation_of_a_standard_error_has_its_own_element(main, nobody, stored):
    assert nobody.get(stored).texts("Message") == ["Access Denied"]
    assert "lower-case letters" in main.put("/Not_A_Bucket").xml.findtext("Detail")
    assert nobody.get(main.url("GET", stored, off_s=-600)).texts("Message") == ["Request has expired"]
