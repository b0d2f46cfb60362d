"""Server-side encryption: SSE-S3, SSE-KMS, SSE-C and bucket defaults."""

import itertools
import json
import random

import pytest

from tests.s3.client import quoted
from tests.s3.differences import minio_differs
from tests.s3.encryption import (
    ALGORITHM,
    KEY,
    KEY_ID,
    KEY_MD5,
    MODES,
    OURS,
    SSE,
    THEIRS,
    VERSIONING,
    configuration,
    customer,
    default,
    expected,
    of_source,
    reported,
    set_default,
    to_read,
)
from tests.s3.minio import KMS_KEY
from tests.s3.uploads import Upload

BODY = random.Random(1).randbytes(70_001)
"""Long enough to be streamed, and not a whole number of AES blocks."""
PART = random.Random(2).randbytes(5 << 20)
STREAMED = PART[:2_200_000]
ENCRYPTED = [name for name in MODES if name != "plain"]
NEEDS_TLS = "MinIO refuses SSE-C without TLS, as AWS does. objstore also accepts it from a loopback address."
OWN_CODE = "MinIO has a code of its own for a key that does not exist."
needs_tls = minio_differs("400|InvalidRequest", NEEDS_TLS)
case_needs_tls = minio_differs("400|InvalidRequest", NEEDS_TLS, cases="sse-c")


@pytest.mark.sampled
@pytest.mark.parametrize("mode", MODES)
@case_needs_tls
def test_objects_and_ranges_are_read_back_with_their_encryption(main, key, mode):
    headers, keys = MODES[mode], to_read(MODES[mode])
    for body in (b"", b"small", STREAMED, BODY):
        written = main.put(key, body, {**headers, "x-amz-meta-colour": "blue"})
        assert (written.status, reported(written)) == (200, expected(headers))
        read = main.get(key, keys)
        assert (read.body, reported(read), read.headers["x-amz-meta-colour"]) == (body, expected(headers), "blue")
        assert reported(main.head(key, keys)) == expected(headers)
    etag = written.headers["etag"]
    assert main.get(key, {**keys, "range": "bytes=17-66000", "if-match": etag}).body == BODY[17:66001]
    assert main.get(key, {**keys, "range": "bytes=-3", "if-range": etag}).body == BODY[-3:]
    assert main.get(key, {**keys, "if-none-match": etag}).status == 304


@pytest.mark.sampled
@pytest.mark.parametrize(("source", "target"), list(itertools.product(MODES, MODES)))
@case_needs_tls
@minio_differs(
    r"\(200, {}\)",
    "MinIO omits the encryption from CopyObject. AWS has it.",
    cases="^(plain|sse-s3|sse-kms)-sse-(s3|kms)$",
)
def test_a_copy_has_the_encryption_of_its_own_request(main, key, source, target):
    written = THEIRS if target == "sse-c" else MODES[target]
    assert main.put(key, BODY, {**MODES[source], "x-amz-meta-colour": "blue"}).status == 200
    copying = {"x-amz-copy-source": key, **of_source(MODES[source])}
    copied = main.put(f"{key}-copy", b"", copying | written)
    assert (copied.status, reported(copied)) == (200, expected(written))
    read = main.get(f"{key}-copy", to_read(written))
    assert (read.body, reported(read), read.headers["x-amz-meta-colour"]) == (BODY, expected(written), "blue")

    upload = Upload(main, f"{key}-parts", written)
    assert upload.put(1, b"", {**copying, **to_read(written), "x-amz-copy-source-range": "bytes=5-69000"}).status == 200
    assert upload.complete(headers=to_read(written)).status == 200
    read = main.get(f"{key}-parts", to_read(written))
    assert (read.body, reported(read)) == (BODY[5:69001], expected(written))


@pytest.mark.long
@pytest.mark.parametrize("mode", ENCRYPTED)
@case_needs_tls
@minio_differs("{} ==", "MinIO omits the encryption from a response of the upload. AWS has it.", cases="sse-(s3|kms)")
def test_a_multipart_object_is_read_across_its_parts(main, key, mode):
    keys = to_read(MODES[mode])
    upload = Upload(main, key, MODES[mode])
    for number, body in enumerate((PART, BODY), start=1):
        assert reported(upload.put(number, body, keys)) == expected(MODES[mode])
    assert reported(upload.complete(headers=keys)) == expected(MODES[mode])
    across = main.get(key, {**keys, "range": f"bytes={len(PART) - 7}-{len(PART) + 9}"})
    assert (across.body, reported(across)) == (PART[-7:] + BODY[:10], expected(MODES[mode]))
    assert main.get(key, keys, partNumber=2).body == BODY


@pytest.mark.long_except("sse-s3")
@pytest.mark.parametrize("mode", MODES)
@case_needs_tls
def test_a_version_keeps_its_encryption(main, empty_bucket, mode):
    key, keys = f"{empty_bucket}/k", to_read(MODES[mode])
    # The first object predates versioning, so the store has to keep it without being given its key.
    assert main.put(key, BODY, {**MODES[mode], "x-amz-meta-colour": "blue"}).status == 200
    assert main.put(f"{empty_bucket}?versioning", VERSIONING).status == 200
    assert set_default(main, empty_bucket, default("AES256")).status == 200
    second = main.put(key, b"second", MODES[mode]).headers["x-amz-version-id"]
    marker = main.delete(key).headers["x-amz-version-id"]
    first = main.get(key, keys, versionId="null")
    assert (first.body, reported(first), first.headers["x-amz-meta-colour"]) == (BODY, expected(MODES[mode]), "blue")
    assert main.delete(f"{key}?versionId={marker}").status == 204
    assert main.get(key, keys).body == b"second"
    assert main.delete(f"{key}?versionId={second}").status == 204
    assert main.get(key, keys).body == BODY
    assert main.get(key).status == (400 if keys else 200)


@pytest.mark.parametrize("letter", ["k", "é"])
@minio_differs("KeyError", "MinIO refuses a key with such a long segment. AWS allows 1,024 bytes.")
def test_the_longest_key_is_encrypted(main, bucket, letter):
    key = f"{bucket}/{quoted(letter * (1024 // len(letter.encode())))}"
    for body in (b"small", STREAMED):
        etag = main.put(key, body, {SSE: "AES256", "x-amz-meta-colour": "blue"}).headers["etag"]
        assert main.get(key, {"if-match": etag}).body == body
        assert etag in main.get(bucket, prefix=letter * 100).texts("Contents/ETag")


def test_a_copy_onto_itself_encrypts_an_object(main, key):
    main.put(key, BODY)
    assert main.put(key, b"", {"x-amz-copy-source": key, SSE: "AES256"}).status == 200
    read = main.get(key)
    assert (read.body, reported(read)) == (BODY, {SSE: "AES256"})


INVALID = {
    "unknown algorithm": ({SSE: "AES128"}, "InvalidArgument"),
    "name of the stored mode": ({SSE: "SSE-C"}, "InvalidArgument"),
    "key id alone": ({KEY_ID: KMS_KEY}, "InvalidArgument"),
    "key id with AES256": ({SSE: "AES256", KEY_ID: KMS_KEY}, "InvalidArgument"),
    "unknown key": ({SSE: "aws:kms", KEY_ID: "no-such-key"}, "KMS.NotFoundException"),
    "malformed key id": ({SSE: "aws:kms", KEY_ID: f"{KMS_KEY}; salt=1"}, "InvalidArgument"),
    "dual layer": ({SSE: "aws:kms:dsse"}, "NotImplemented"),
    "sse-c with sse-s3": ({**OURS, SSE: "AES256"}, "InvalidArgument"),
    "sse-c without digest": ({ALGORITHM: "AES256", KEY: OURS[KEY]}, "InvalidArgument"),
    "sse-c with wrong digest": ({**OURS, KEY_MD5: THEIRS[KEY_MD5]}, "InvalidArgument"),
    "sse-c with short key": (customer(b"short"), "InvalidArgument"),
    "sse-c without base64": ({**OURS, KEY: "not base64!"}, "InvalidArgument"),
    "sse-c with other algorithm": ({**OURS, ALGORITHM: "AES128"}, "InvalidEncryptionAlgorithmError"),
}


@pytest.mark.parametrize(("headers", "code"), INVALID.values(), ids=INVALID)
@case_needs_tls
@minio_differs("kms:KeyNotFound", OWN_CODE, cases="unknown key|malformed key")
@minio_differs("NotImplemented", "objstore lacks this feature, and says so.", cases="dual layer")
def test_invalid_headers_store_nothing(main, key, headers, code):
    assert main.put(key, b"x", headers).code == code
    assert main.ask("POST", f"{key}?uploads", b"", headers).code == code
    assert main.head(key).status == 404


def test_a_stranger_does_not_learn_which_keys_exist(nobody, key):
    assert nobody.put(key, b"x", {SSE: "aws:kms", KEY_ID: "no-such-key"}).code == "AccessDenied"


@pytest.mark.sampled
@pytest.mark.parametrize("kind", ["empty", "single", "multipart"])
@needs_tls
def test_a_read_needs_the_customers_key(main, key, kind):
    if kind == "multipart":
        upload = Upload(main, key, OURS)
        assert upload.put(1, BODY).code == upload.put(1, BODY, THEIRS).code == "InvalidRequest"
        assert upload.put(1, BODY, OURS).status == 200
        assert upload.complete(headers=THEIRS).code == "InvalidRequest"
        assert upload.complete().status == 200
    else:
        assert main.put(key, b"" if kind == "empty" else BODY, OURS).status == 200
    for keys, status, code in (({}, 400, "InvalidRequest"), (THEIRS, 403, "AccessDenied")):
        assert (main.head(key, keys).status, main.get(key, keys).code) == (status, code)
        assert main.get(key, {**keys, "if-none-match": "*"}).code == code
        assert main.get(f"{key}?attributes", {**keys, "x-amz-object-attributes": "ETag"}).code == code
        assert main.put(f"{key}-copy", b"", {"x-amz-copy-source": key, **of_source(keys)}).code == code
    tagging = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
    assert main.put(f"{key}?tagging", tagging).status == 200
    assert main.get(key, OURS).body == (b"" if kind == "empty" else BODY)
    assert main.delete(key).status == 204


@needs_tls
def test_a_customers_key_is_refused_where_none_applies(main, key):
    assert main.put(f"{key}-own", b"x", OURS).status == 200
    assert main.put(key, b"x", {SSE: "AES256"}).status == 200
    assert main.get(key, OURS).code == "InvalidRequest"
    assert main.put(f"{key}-copy", b"", {"x-amz-copy-source": key, **of_source(OURS)}).code == "InvalidRequest"
    upload = Upload(main, key)
    assert upload.put(1, b"x", OURS).code == "InvalidRequest"
    upload.abort()


def test_a_default_applies_to_later_objects_that_state_no_encryption(main, empty_bucket):
    bucket = empty_bucket
    main.put(f"{bucket}/before", b"x")
    upload = Upload(main, f"{bucket}/begun")
    assert set_default(main, bucket, default("aws:kms", KMS_KEY)).status == 200
    assert main.get(f"{bucket}?encryption").texts("Rule/*/KMSMasterKeyID") == [KMS_KEY]
    upload.put(1, b"x")
    upload.complete()
    later = Upload(main, f"{bucket}/parts")
    later.put(1, b"x")
    later.complete()
    main.put(f"{bucket}/put", b"x")
    main.put(f"{bucket}/copy", b"", {"x-amz-copy-source": f"{bucket}/before"})
    main.put(f"{bucket}/own", b"x", {SSE: "AES256"})
    assert main.delete(f"{bucket}?encryption").status == 204
    main.put(f"{bucket}/after", b"x")
    found = {name: main.get(f"{bucket}/{name}") for name in main.keys(bucket)}
    assert {answer.body for answer in found.values()} == {b"x"}
    assert {name: answer.headers.get(SSE) for name, answer in found.items()} == {
        **dict.fromkeys(("before", "begun", "after")),
        **dict.fromkeys(("parts", "put", "copy"), "aws:kms"),
        "own": "AES256",
    }


INVALID_RULES = {
    "no rule": ("", "MalformedXML"),
    "two rules": (default("AES256") * 2, "MalformedXML"),
    "not XML": ("<Rule>", "MalformedXML"),
    "unknown algorithm": (default("DES"), "MalformedXML"),
    "unknown element": (default("AES256", more="<Colour>blue</Colour>"), "MalformedXML"),
    "key with AES256": (default("AES256", KMS_KEY), "InvalidArgument"),
    "unknown key": (default("aws:kms", "no-such-key"), "KMS.NotFoundException"),
}


@pytest.mark.sampled
@pytest.mark.parametrize(("rule", "code"), INVALID_RULES.values(), ids=INVALID_RULES)
@minio_differs("kms:KeyNotFound", OWN_CODE, cases="unknown key")
@minio_differs(
    "MalformedXML",
    "MinIO ignores unknown elements, and calls a misplaced key malformed.",
    cases="unknown element|key with",
)
def test_an_invalid_configuration_changes_nothing(main, new_name, rule, code):
    bucket = f"/{new_name()}"
    main.put(bucket)
    assert set_default(main, bucket, rule).code == code
    assert main.get(f"{bucket}?encryption").status == 404
    main.delete(bucket)


@minio_differs(r"\[\] ==", "MinIO ignores BlockedEncryptionTypes, which is in AWS's API reference.")
def test_a_bucket_can_block_customer_keys(main, empty_bucket):
    blocked = "<BlockedEncryptionTypes><EncryptionType>SSE-C</EncryptionType></BlockedEncryptionTypes>"
    assert set_default(main, empty_bucket, default("AES256", more=blocked)).status == 200
    assert main.get(f"{empty_bucket}?encryption").texts("Rule/BlockedEncryptionTypes/EncryptionType") == ["SSE-C"]
    assert main.put(f"{empty_bucket}/k", b"x", OURS).code == "AccessDenied"


def test_a_policy_decides_about_the_configuration_and_the_headers(main, alt, empty_bucket):
    bucket, arn = empty_bucket, f"arn:aws:s3:::{empty_bucket[1:]}"
    for method, body in (("PUT", configuration(default("AES256"))), ("GET", b""), ("DELETE", b"")):
        assert alt.ask(method, f"{bucket}?encryption", body).code == "AccessDenied"
    anyone = {"Effect": "Allow", "Principal": "*"}
    uploads = {
        "Action": "s3:PutObject",
        "Resource": f"{arn}/*",
        "Condition": {"StringEquals": {f"s3:{KEY_ID}": KMS_KEY}},
    }
    statements = [anyone | uploads, anyone | {"Action": "s3:PutEncryptionConfiguration", "Resource": arn}]
    assert (
        main.put(f"{bucket}?policy", json.dumps({"Version": "2012-10-17", "Statement": statements}).encode()).status
        < 300
    )
    assert set_default(alt, bucket, default("AES256")).status == 200
    assert alt.get(f"{bucket}?encryption").code == "AccessDenied"
    assert alt.put(f"{bucket}/k", b"x").code == alt.put(f"{bucket}/k", b"x", {SSE: "aws:kms"}).code == "AccessDenied"
    upload = Upload(alt, f"{bucket}/k", MODES["sse-kms"])
    assert (upload.put(1, b"x").status, upload.complete().status) == (200, 200)
