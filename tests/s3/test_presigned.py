"""Presigned URLs of both signature versions: x-amz-* parameters act as headers, and only signed ones do."""

import time
from urllib.parse import quote, urlencode

import pytest

from tests.s3.differences import minio_differs
from tests.s3.signing import UNSIGNED, sha256
from tests.s3.test_checksums import BODY, value

pytestmark = pytest.mark.cluster

IGNORES = (
    "MinIO ignores most x-amz-* parameters of a presigned URL. The JavaScript SDK moves these headers into the "
    "query, so they have to take effect."
)
UNSIGNED_V2 = (
    "MinIO leaves x-amz-* parameters out of a version 2 signature. botocore signs them as headers, and we follow it."
)


def url_v4(client, method, target, headers=()):
    """As the JavaScript SDK signs: the headers become parameters, and only Host is a signed header."""
    query = urlencode(dict(headers), quote_via=quote)
    return client.url(method, f"{target}{'&' if '?' in target else '?'}{query}" if query else target)


def url_v2(client, method, target, headers=()):
    """As boto3 signs: the headers are signed as headers, and appended as parameters."""
    url = client.signer.url_v2(method, target, dict(headers), 60, time.time())
    return f"{url}&{urlencode(dict(headers))}" if headers else url


@pytest.fixture(params=[url_v4, url_v2])
def presign(request, main):
    return lambda *arguments: request.param(main, *arguments)


def test_a_url_reads_and_writes(presign, nobody, key):
    key += quote(" +größe")
    assert nobody.send("PUT", presign("PUT", key), b"by URL").status == 200
    assert nobody.send("GET", presign("GET", key)).body == b"by URL"


@minio_differs("403 == 200", UNSIGNED_V2, cases="url_v2")
@minio_differs("KeyError", IGNORES, cases="url_v4")
def test_metadata_acl_tags_and_checksum_take_effect(presign, nobody, main, key):
    metadata = {"x-amz-meta-a-b": "two  spaces+", "x-amz-meta-a_b": "voilà"}
    headers = metadata | {"x-amz-acl": "public-read", "x-amz-tagging": "a=b%20c", "x-amz-checksum-sha1": value("sha1")}
    assert nobody.send("PUT", presign("PUT", key, headers), BODY).status == 200
    found = main.get(key, {"x-amz-checksum-mode": "ENABLED"}).headers
    assert {name: found[name] for name in metadata} == metadata
    assert found["x-amz-checksum-sha1"] == value("sha1")
    assert main.get(f"{key}?tagging").texts("TagSet/Tag/Value") == ["b c"]
    assert nobody.get(key).body == BODY


@minio_differs("403 == 200", UNSIGNED_V2, cases="url_v2")
@minio_differs("b'' == ", IGNORES, cases="url_v4")
def test_a_copy_source_copies(presign, nobody, main, key):
    main.put(f"{key}%20source", b"original")
    assert nobody.send("PUT", presign("PUT", key, {"x-amz-copy-source": f"{key}%20source"})).status == 200
    assert main.get(key).body == b"original"


REFUSED = {
    "a wrong checksum": ({"x-amz-checksum-crc32": value("crc32", b"other")}, 400, "BadDigest"),
    "the checksum of no bytes": ({"x-amz-checksum-crc32": "AAAAAA=="}, 400, "BadDigest"),
    "encryption": ({"x-amz-server-side-encryption": "AES128"}, 400, "InvalidArgument"),
    "another owner": ({"x-amz-expected-bucket-owner": "another"}, 403, "AccessDenied"),
    "a line break": ({"x-amz-meta-a": "1\r\nx-amz-acl: public-read"}, 400, "InvalidArgument"),
    "a name with a colon": ({"x-amz-meta-a:b": "1"}, 400, "InvalidArgument"),
    "an underscore for a dash": ({"x-amz-copy_source": "a/b"}, 400, "InvalidArgument"),
    "two values": ({"x-amz-acl": "private", "X-Amz-Acl": "public-read"}, 400, "InvalidArgument"),
}


@pytest.mark.parametrize(("headers", "status", "code"), REFUSED.values(), ids=REFUSED)
@minio_differs("SignatureDoesNotMatch", UNSIGNED_V2, cases="url_v2")
@minio_differs(r"\(200, ''\)", IGNORES, cases="url_v4")
def test_a_parameter_is_checked_like_the_header(presign, nobody, main, key, headers, status, code):
    answer = nobody.send("PUT", presign("PUT", key, headers), BODY)
    assert (answer.status, answer.code) == (status, code)
    assert main.get(key).status == 404


@minio_differs(
    "XAmzCo", "MinIO has its own code, XAmzContentChecksumMismatch. The API reference uses BadDigest for checksums."
)
def test_the_javascript_sdks_placeholder_checksum_is_not_verified_or_stored(nobody, main, key):
    headers = {"x-amz-checksum-crc32": "AAAAAA==", "x-amz-sdk-checksum-algorithm": "CRC32"}
    assert nobody.send("PUT", url_v4(main, "PUT", key, headers), BODY).status == 200
    assert "x-amz-checksum-crc32" not in main.get(key, {"x-amz-checksum-mode": "ENABLED"}).headers
    assert main.put(key, BODY, headers).code == "BadDigest"


@minio_differs(
    "400 == 204", "MinIO refuses this policy, which has the condition key s3:x-amz-acl. AWS's policies have that key."
)
def test_a_policy_sees_a_parameter_as_the_header(presign, nobody, main, empty_bucket):
    policy = (
        '{"Version": "2012-10-17", "Statement": [{"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject",'
        f'"Resource": "arn:aws:s3:::{empty_bucket[1:]}/*",'
        '"Condition": {"StringEquals": {"s3:x-amz-acl": "public-read"}}}]}'
    )
    assert main.put(f"{empty_bucket}?policy", policy.encode()).status == 204
    for acl, status in (("public-read", 403), ("private", 200)):
        assert nobody.send("PUT", presign("PUT", f"{empty_bucket}/k", {"x-amz-acl": acl}), b"x").status == status


@minio_differs(
    "200 == 403",
    "MinIO accepts x-amz-* headers that are not signed. Signature version 4 requires all of them to be signed.",
    cases="url_v4",
)
def test_a_header_cannot_replace_or_extend_the_parameters(presign, nobody, main, key):
    url = presign("PUT", key, {"x-amz-acl": "private"})
    for headers in ({"x-amz-acl": "public-read"}, {"x-amz-meta-more": "1"}):
        assert nobody.send("PUT", url, b"x", headers).status == 403
    assert main.get(key).status == 404


def test_version_2_signs_a_header_whether_or_not_it_is_also_a_parameter(nobody, main, key):
    headers = {"x-amz-acl": "private"}
    assert nobody.send("PUT", url_v2(main, "PUT", key, headers), b"x", headers).status == 200


@pytest.mark.sampled
@pytest.mark.parametrize(
    "added",
    ["x-amz-acl=public-read", "X-Amz-Acl=public-read", "x%2Damz-acl=public-read", "x-amz-copy-source=a/b",
     "x-amz-meta-a=1", "acl", "%61cl", "t%61gging", "version%49d=null", "attributes"],
)  # fmt: skip
@minio_differs(
    r"\((400|500), ",
    "MinIO fails with other errors. We check the signature first, so that a changed URL is always 403.",
    cases="t%61gging$|-attributes$|url_v2-(acl|%61cl)$",
)
@minio_differs(r"\(200, ''\)", UNSIGNED_V2, cases="(?i)url_v2-x(-|%2D)amz")
def test_an_appended_parameter_invalidates_the_url(presign, nobody, main, key, added):
    main.put(key, b"old")
    for method in ("PUT", "GET"):
        answer = nobody.send(method, f"{presign(method, key)}&{added}")
        assert (answer.status, answer.code) == (403, "SignatureDoesNotMatch")
    assert main.get(key).body == b"old"


@minio_differs("NotImplemented", "MinIO has no ownership controls, and says so before it checks the signature.")
def test_a_url_for_a_listing_cannot_read_the_buckets_settings(main, nobody, bucket):
    url = url_v4(main, "GET", bucket)
    assert nobody.send("GET", url).status == 200
    assert nobody.send("GET", f"{url}&ownershipControls").code == "SignatureDoesNotMatch"


ALTERABLE = "MinIO accepts every version 2 URL, although its holder can remove the parameters that are not signed."


def is_told_to_use_version_4(answer):
    return (answer.status, answer.code) == (400, "InvalidRequest") and "s3v4" in answer.xml.findtext("Detail")


@pytest.mark.parametrize("query", ["", "?list-type=2&prefix=a", "?versions", "?uploads"])
@minio_differs("is_told_to_use_version_4", ALTERABLE)
def test_a_version_2_url_lists_no_bucket(main, nobody, bucket, query):
    assert is_told_to_use_version_4(nobody.send("GET", url_v2(main, "GET", bucket + query)))


@minio_differs("is_told_to_use_version_4", ALTERABLE)
def test_a_version_2_url_lists_no_buckets_or_parts(main, nobody, key):
    upload = f"{key}?uploadId={main.ask('POST', f'{key}?uploads').xml.findtext('UploadId')}"
    for target in ("/", upload):
        assert is_told_to_use_version_4(nobody.send("GET", url_v2(main, "GET", target)))
    assert nobody.send("PUT", url_v2(main, "PUT", f"{upload}&partNumber=1"), b"x").status == 200
    assert nobody.send("DELETE", url_v2(main, "DELETE", upload)).status == 204


@minio_differs("is_told_to_use_version_4", ALTERABLE)
def test_a_version_2_url_for_a_setting_cannot_delete_the_bucket(main, nobody, empty_bucket):
    """boto3 omits publicAccessBlock from its signature, so this is what remains of its URL without the parameter."""
    for path in (empty_bucket, f"{empty_bucket}/"):
        assert is_told_to_use_version_4(nobody.send("DELETE", url_v2(main, "DELETE", path)))
    assert main.head(empty_bucket).status == 200


@minio_differs("is_told_to_use_version_4", UNSIGNED_V2)
def test_a_version_2_url_for_the_attributes_cannot_read_the_body(main, nobody, key):
    main.put(key, b"secret")
    url = url_v2(main, "GET", key, {"x-amz-object-attributes": "ETag"})
    assert is_told_to_use_version_4(nobody.send("GET", url))
    assert "s3v4" in nobody.send("GET", f"{url}&attributes").xml.findtext("Detail")


@minio_differs(
    "200 in",
    "MinIO accepts the changed version 2 URL. We refuse it, because the URL was signed for a part only.",
    cases="url_v2",
)
def test_a_url_for_a_part_cannot_overwrite_the_object(presign, nobody, main, key):
    main.put(key, b"old")
    url = presign("PUT", f"{key}?partNumber=1&uploadId=7").replace("1&uploadId=7", "1%26uploadId%3D7")
    assert nobody.send("PUT", url, b"new").status in (400, 403)
    assert main.get(key).body == b"old"


@minio_differs("403 == 200", "MinIO does not implement ACLs, so the bucket is not public.")
def test_the_parameters_of_an_anonymous_request_are_not_headers(nobody, main, empty_bucket):
    main.put(f"{empty_bucket}?acl", headers={"x-amz-acl": "public-read-write"})
    assert nobody.send("PUT", f"{empty_bucket}/k?x-amz-meta-a=1", b"x").status == 200
    assert "x-amz-meta-a" not in main.get(f"{empty_bucket}/k").headers


@minio_differs(
    "KeyError",
    "MinIO does not serve this version 2 URL. botocore signs response overrides for version 2, and we follow it.",
    cases="url_v2",
)
def test_a_file_name_in_the_response_may_have_any_letter(presign, nobody, main, key):
    main.put(key, b"x")
    disposition = 'attachment; filename="größe & a+b.txt"'
    url = presign("GET", f"{key}?response-content-disposition={quote(disposition)}")
    for spelled in (url, url.replace("%20", "+")):
        assert nobody.send("GET", spelled).headers["content-disposition"] == disposition


@minio_differs(
    "InvalidRequest", "MinIO refuses it too, with InvalidRequest. The service model names no code for two signatures."
)
def test_a_request_has_one_signature(main, key):
    assert main.get(main.url("GET", key)).code == "InvalidArgument"


def test_the_credentials_of_a_gateway_do_not_affect_a_url(presign, nobody, key):
    assert nobody.send("PUT", presign("PUT", key), b"x", {"authorization": "Basic YTpi"}).status == 200


@pytest.mark.parametrize(
    ("content", "status", "code"),
    [
        (sha256(BODY), 200, ""),
        (UNSIGNED, 200, ""),
        (sha256(b"other"), 400, "XAmzContentSHA256Mismatch"),
        ("no digest", 400, "InvalidArgument"),
        ("STREAMING-AWS4-HMAC-SHA256-PAYLOAD", 400, "InvalidRequest"),
    ],
)
@minio_differs("SignatureDoesNotMatch", UNSIGNED_V2)
def test_version_2_verifies_the_sha256_of_the_body(nobody, main, key, content, status, code):
    answer = nobody.send("PUT", url_v2(main, "PUT", key, {"x-amz-content-sha256": content}), BODY)
    assert (answer.status, answer.code) == (status, code)
    assert main.get(key).status == (200 if status == 200 else 404)


def test_version_2_may_not_add_a_final_slash_to_a_key(nobody, main, key):
    for path in (key, "/" + quote(key[1:], safe="")):
        assert nobody.send("GET", url_v2(main, "GET", f"{path}/").replace("/?", "?")).status == 403


def test_a_version_2_url_expires(nobody, main, key):
    answer = nobody.send("GET", main.signer.url_v2("GET", key, {}, -1, time.time()))
    assert (answer.status, answer.code) == (403, "AccessDenied")
