"""POST uploads from HTML forms."""

import hashlib
import zlib
from base64 import b64encode
from dataclasses import replace
from urllib.parse import parse_qsl, urlsplit

import anycrc
import pytest

from tests.s3 import encryption
from tests.s3.bucket_settings import allow_origin, put_policy
from tests.s3.differences import minio_differs
from tests.s3.forms import CONTENT_TYPE, form_body, post, signed_fields
from tests.s3.test_sessions import temporary

pytestmark = pytest.mark.cluster

SMALL, STREAMED = b"small", bytes(range(256)) * 1200
SIZES = pytest.mark.parametrize("content", [SMALL, STREAMED], ids=["small", "streamed"])


@pytest.fixture
def name(key):
    return key.rpartition("/")[2]


@pytest.fixture
def form(main, bucket, name):
    """form(fields, conditions): the signed fields of an upload to `key`."""
    return lambda fields=(), *more, **how: signed_fields(
        main.signer, bucket, {"key": name, **dict(fields)}, more, **how
    )


@pytest.mark.parametrize("version", [2, 4])
@pytest.mark.parametrize("content", [b"", SMALL, STREAMED], ids=["empty", "small", "streamed"])
@pytest.mark.sampled
def test_signed_form_stores_its_file(main, bucket, key, form, version, content):
    response = post(main, bucket, form(version=version), content)
    assert (response.status, response.headers["etag"]) == (204, f'"{hashlib.md5(content).hexdigest()}"')
    assert response.headers["location"] == f"http://{main.host_header}{key}"
    assert main.get(key).body == content


def test_form_can_be_sent_to_the_host_of_its_bucket(main, bucket, key, name, form, domain):
    host = f"{bucket[1:]}.{domain}:{main.address[1]}"
    assert post(replace(main, host=host), "/", form()).headers["location"] == f"http://{host}/{name}"
    assert main.head(key).status == 200


def test_fields_become_headers_and_tags(main, bucket, key, form):
    headers = {
        "Content-Type": "image/png",
        "Cache-Control": "max-age=5",
        "Content-Disposition": 'attachment; filename="a b.png"',
        "x-amz-meta-user_id": "7",
    }
    tagging = "<Tagging><TagSet><Tag><Key>a b</Key><Value>c+d</Value></Tag></TagSet></Tagging>"
    assert post(main, bucket, form(headers | {"tagging": tagging})).status == 204
    stored = main.head(key).headers
    assert {name: stored.get(name.lower()) for name in headers} == headers
    assert main.get(key, tagging="").texts("TagSet/Tag/*") == ["a b", "c+d"]


@minio_differs("Error", "MinIO has no object ACLs. The API reference describes the field.")
def test_acl_field_makes_the_object_public(nobody, bucket, key, form):
    assert post(nobody, bucket, form({"acl": "public-read"})).status == 204
    assert nobody.get(key).body == b"content"


def test_headers_of_the_post_are_not_applied(main, nobody, bucket, key, form):
    main.put(f"{bucket}/secret", b"secret")
    headers = {
        "x-amz-acl": "public-read",
        "x-amz-meta-a": "b",
        "x-amz-copy-source": f"{bucket}/secret",
        "cache-control": "max-age=0",
    }
    assert post(nobody, bucket, form(), headers=headers).status == 204
    stored = main.get(key)
    assert stored.body == b"content"
    assert {"x-amz-meta-a", "cache-control"}.isdisjoint(stored.headers)
    assert nobody.get(key).status == 403


@SIZES
@pytest.mark.parametrize("mode", ["sse-s3", "sse-kms", "sse-c"])
@minio_differs("Error", "MinIO reads SSE-C objects only over TLS, even on loopback.", cases="sse-c")
@pytest.mark.sampled
def test_encryption_fields_are_applied(main, bucket, key, form, mode, content):
    fields = encryption.MODES[mode]
    assert post(main, bucket, form(fields), content).status == 204
    stored = main.get(key, encryption.to_read(fields))
    assert (stored.body, encryption.reported(stored)) == (content, encryption.expected(fields))


@SIZES
@minio_differs("KeyError", "MinIO stores no checksum unless the client sends one. AWS computes one.")
def test_file_without_a_checksum_gets_crc64nvme(main, bucket, key, form, content):
    assert post(main, bucket, form(), content).status == 204
    crc = b64encode(anycrc.Model("CRC64-NVME").calc(content).to_bytes(8)).decode()
    assert main.head(key, {"x-amz-checksum-mode": "ENABLED"}).headers["x-amz-checksum-crc64nvme"] == crc


@SIZES
def test_checksum_is_verified_and_stored(main, bucket, key, form, content):
    crc = b64encode(zlib.crc32(content).to_bytes(4)).decode()
    assert (
        post(main, bucket, form({"x-amz-checksum-algorithm": "CRC32", "x-amz-checksum-crc32": crc}), content).status
        == 204
    )
    assert main.get(key, {"x-amz-checksum-mode": "ENABLED"}).headers["x-amz-checksum-crc32"] == crc


@pytest.mark.parametrize(
    ("sent", "used"), [("ä b.txt", "ä b.txt"), ("../up/x.txt", "x.txt"), ("C:\\dir\\y.txt", "y.txt")]
)
@minio_differs("dir", "MinIO keeps a Windows path. AWS uses the text after the last backslash.", cases="dir")
def test_filename_is_replaced_without_its_directory(main, bucket, name, form, sent, used):
    fields = form({"key": name + "/${filename}", "success_action_status": "201"}, ["starts-with", "$key", f"{name}/"])
    response = post(main, bucket, fields, filename=sent)
    assert (response.status, response.texts("Key")) == (201, [f"{name}/{used}"])
    assert main.get(urlsplit(response.texts("Location")[0]).path).body == b"content"


@pytest.mark.parametrize(("requested", "status"), [("200", 200), ("201", 201), ("204", 204), ("404", 204)])
@pytest.mark.sampled
def test_success_action_status_selects_the_status(main, bucket, form, requested, status):
    response = post(main, bucket, form({"success_action_status": requested}))
    assert (response.status, bool(response.body)) == (status, status == 201)


def test_success_action_redirect_gets_the_result_as_parameters(main, bucket, name, form):
    response = post(main, bucket, form({"success_action_redirect": "https://app.example/done?id=1"}))
    url = urlsplit(response.headers["location"])
    assert (response.status, url.netloc, url.path) == (303, "app.example", "/done")
    assert dict(parse_qsl(url.query)) == {
        "id": "1",
        "bucket": bucket[1:],
        "key": name,
        "etag": response.headers["etag"],
    }


@minio_differs("412", "MinIO ignores the field. Here it has the effect of the header.")
def test_form_can_forbid_overwriting(main, bucket, form):
    fields = form({"If-None-Match": "*"})
    assert [post(main, bucket, fields).status for _ in range(2)] == [204, 412]


def test_fields_after_the_file_are_ignored(main, bucket, key, form):
    assert post(main, bucket, form(), after=[("submit", "Upload"), ("x-amz-meta-late", "1")]).status == 204
    assert "x-amz-meta-late" not in main.head(key).headers


@SIZES
def test_size_range_includes_both_ends(main, bucket, form, content):
    assert post(main, bucket, form({}, ["content-length-range", len(content), len(content)]), content).status == 204


@pytest.fixture(scope="module")
def versioned(main, new_name):
    bucket = f"/{new_name()}"
    main.put(bucket)
    main.put(f"{bucket}?versioning", encryption.VERSIONING)
    encryption.set_default(main, bucket, encryption.default("AES256"))
    yield bucket
    main.empty(bucket)
    main.delete(bucket)


@SIZES
@pytest.mark.parametrize("kind", ["plain", "versioned"])
@pytest.mark.parametrize("fault", ["large", "short", "checksum", "md5", "truncated", "two files"])
@minio_differs("XAmzCo", "MinIO has its own code. AWS documents BadDigest.", cases="checksum")
@minio_differs("204", "MinIO stores a truncated form and ignores a second file.", cases="truncated.*streamed|two files")
@pytest.mark.sampled
def test_refused_file_replaces_nothing(main, bucket, versioned, name, kind, fault, content):
    bucket, size = versioned if kind == "versioned" else bucket, len(content)
    main.put(f"{bucket}/{name}", b"before")
    fields, conditions, code = {
        "large": ({}, [["content-length-range", 0, size - 1]], "EntityTooLarge"),
        "short": ({}, [["content-length-range", size + 1, size + 9]], "EntityTooSmall"),
        "checksum": ({"x-amz-checksum-crc32": "AAAAAQ=="}, [], "BadDigest"),
        "md5": ({"Content-MD5": b64encode(bytes(16)).decode()}, [], "BadDigest"),
        "truncated": ({}, [], "MalformedPOSTRequest"),
        "two files": ({}, [], "InvalidArgument"),
    }[fault]
    parts = [*signed_fields(main.signer, bucket, {"key": name, **fields}, conditions).items(), ("file", content, "a")]
    body = form_body(parts + [("file", b"second", "b")] * (fault == "two files"))
    response = main.send("POST", bucket, body[:-20] if fault == "truncated" else body, {"content-type": CONTENT_TYPE})
    assert (response.status, response.code) == (400, code)
    assert main.get(f"{bucket}/{name}").body == b"before"
    assert main.get(bucket, versions="", prefix=name).texts("Version/Key").count(name) == 1


@SIZES
@pytest.mark.long
def test_upload_to_a_versioned_bucket_reports_its_version(main, versioned, name, content):
    response = post(main, versioned, signed_fields(main.signer, versioned, {"key": name}), content)
    assert main.get(f"{versioned}/{name}", versionId=response.headers["x-amz-version-id"]).body == content
    assert main.get(versioned, prefix=name).texts("Contents/Size")[0] == str(len(content))


@pytest.mark.parametrize(
    ("changes", "status", "code"),
    [
        pytest.param({"key": "other"}, 403, "AccessDenied", id="other key"),
        pytest.param({"acl": "public-read"}, 403, "AccessDenied", id="extra field"),
        pytest.param({"success_action_redirect": "https://a.example"}, 403, "AccessDenied", id="extra redirect"),
        pytest.param({"Content-Type": "image/png,text/html"}, 403, "AccessDenied", id="list of types"),
        pytest.param({"x-amz-signature": "0" * 64}, 403, "SignatureDoesNotMatch", id="wrong signature"),
        pytest.param({"policy": "e30="}, 403, "SignatureDoesNotMatch", id="other policy"),
        pytest.param({"x-amz-signature": ""}, 400, "InvalidArgument", id="no signature"),
        pytest.param({"x-amz-credential": "x"}, 400, "InvalidArgument", id="malformed credential"),
        pytest.param({"KEY": "other"}, 400, "InvalidArgument", id="two keys"),
        pytest.param({"x-ignore-a": "x" * 21_000}, 400, "MaxPostPreDataLengthExceededError", id="long field"),
        pytest.param({"": "x" * 21_000}, 400, "MalformedPOSTRequest", id="long unnamed part"),
        pytest.param({f"x-ignore-{n}": "" for n in range(900)}, 400, "MaxPostPreDataLengthExceededError", id="many"),
    ],
)
@minio_differs("204", "MinIO lacks AWS's rule for lists of types and its limit of 20 KB.", cases="list of|long|many")
@minio_differs("InvalidArgument", "MinIO refuses the form with another code.", cases="no signature|malformed|two keys")
def test_changed_form_is_refused(main, bucket, key, form, changes, status, code):
    fields = form({"Content-Type": "image/png"}, ["starts-with", "$Content-Type", "image/"])
    response = post(main, bucket, fields | changes)
    assert (response.status, response.code) == (status, code)
    assert main.head(key).status == 404


@minio_differs("Policy Condition failed", "MinIO's message has no quotation marks.")
def test_a_failed_condition_is_quoted_without_entities(main, bucket, form):
    assert b'Policy Condition failed: ["eq", "$key", ' in post(main, bucket, form() | {"key": "other"}).body


@pytest.mark.parametrize(
    ("fields", "status", "code"),
    [
        pytest.param({"x-amz-copy-source": "/a/b"}, 400, "InvalidArgument", id="copy"),
        pytest.param({"x-amz-copy_source": "/a/b"}, 400, "InvalidArgument", id="copy with underscore"),
        pytest.param({"x-amz-meta-a": "b\r\nx-object-manifest: a/b"}, 400, "InvalidArgument", id="line break"),
        pytest.param({"x-amz-meta-a b": "c"}, 400, "InvalidArgument", id="space in name"),
        pytest.param({"x-amz-meta-a": "b" * 2100}, 400, "MetadataTooLarge", id="long metadata"),
        pytest.param({"tagging": "<Tagging>"}, 400, "MalformedXML", id="tags"),
        pytest.param({"key": "k" * 1025}, 400, "KeyTooLongError", id="long key"),
        pytest.param({"x-amz-write-offset-bytes": "1"}, 501, "NotImplemented", id="unsupported"),
        pytest.param({"x-amz-expected-bucket-owner": "other"}, 403, "AccessDenied", id="other owner"),
    ],
)
@minio_differs(
    "204",
    "MinIO accepts fields that it cannot apply as PutObject would.",
    cases="copy|line|space|metadata|unsupported|owner",
)
@minio_differs("MalformedPOSTRequest", "MinIO has another code than for PutObjectTagging.", cases="tags")
def test_invalid_field_is_refused_although_it_is_signed(main, bucket, key, form, fields, status, code):
    response = post(main, bucket, form(fields))
    assert (response.status, response.code) == (status, code)
    assert main.head(key).status == 404


def test_expired_form_is_refused(main, bucket, form):
    response = post(main, bucket, form(lifetime_s=-5))
    assert (response.status, response.code) == (403, "AccessDenied")


def test_form_is_valid_only_for_its_bucket(main, empty_bucket, form):
    assert post(main, empty_bucket, form()).code == "AccessDenied"


def test_signer_needs_permission_to_write(alt, bucket, name):
    assert post(alt, bucket, signed_fields(alt.signer, bucket, {"key": name})).code == "AccessDenied"


@pytest.mark.parametrize("version", [2, 4])
@minio_differs("InvalidParameterValue", "MinIO has no GetSessionToken.")
@pytest.mark.long
def test_temporary_credentials_need_their_token(main, bucket, name, version):
    signer = temporary(main).signer
    assert post(main, bucket, signed_fields(signer, bucket, {"key": name}, version=version)).status == 204
    without = signed_fields(replace(signer, token=""), bucket, {"key": name}, version=version)
    assert post(main, bucket, without).status == 403


@minio_differs("Authorizatio", "MinIO has no anonymous forms. The API reference describes them.")
def test_anonymous_form_needs_a_bucket_that_anyone_may_write(main, nobody, empty_bucket):
    assert post(nobody, empty_bucket, {"key": "a"}).code == "AccessDenied"
    put_policy(main, empty_bucket, Effect="Allow")
    assert post(nobody, empty_bucket, {"key": "a"}).status == 204
    assert main.get(f"{empty_bucket}/a").body == b"content"


@minio_differs("AccessDenied", "MinIO does not apply this bucket policy to the root user's form.")
@pytest.mark.long
def test_bucket_policy_can_deny_forms(main, empty_bucket):
    put_policy(main, empty_bucket, Effect="Deny", Condition={"StringEquals": {"s3:authType": "POST"}})
    assert post(main, empty_bucket, signed_fields(main.signer, empty_bucket, {"key": "a"})).code == "AccessDenied"
    assert main.put(f"{empty_bucket}/a").status == 200


@minio_differs("not in", "MinIO has no CORS rules per bucket, and allows every origin.")
def test_successes_and_errors_have_cors_headers(main, empty_bucket):
    allow_origin(main, empty_bucket, "https://app.example", "POST")
    fields = signed_fields(main.signer, empty_bucket, {"key": "a"}, [["content-length-range", 0, 100_000]])
    origin = {"origin": "https://app.example"}
    responses = [
        post(main, empty_bucket, fields, headers=origin),
        post(main, empty_bucket, fields, STREAMED, headers=origin),
        post(main, empty_bucket, fields | {"x-amz-signature": "0"}, headers=origin),
        main.send("POST", empty_bucket, b"no form", {"content-type": CONTENT_TYPE, **origin}),
    ]
    assert [each.status for each in responses] == [204, 400, 403, 400]
    assert {each.headers.get("access-control-allow-origin") for each in responses} == {"https://app.example"}
    other = post(main, empty_bucket, fields, headers={"origin": "https://other.example"})
    assert "access-control-allow-origin" not in other.headers
