"""Version 4 signatures in a header and in a URL, and every way in which one can be invalid."""

import time
from dataclasses import replace

import pytest

from tests.s3.differences import minio_differs
from tests.s3.signing import EMPTY_SHA256

pytestmark = pytest.mark.cluster

MINUTE_S = 60


@pytest.fixture
def known(main, bucket):
    """An object that is there. Each test gets it anew, in case an endpoint has accepted a forged request."""
    main.put(f"{bucket}/known", b"known")
    return f"{bucket}/known"


def signed_headers(client, method, target, content=EMPTY_SHA256, **more):
    headers = {"Host": client.host_header} | {name.replace("_", "-"): value for name, value in more.items()}
    return headers | client.signer.header(method, target, headers, content, time.time())


@pytest.mark.parametrize("off_min", [-14, 14])
def test_a_clock_may_be_a_little_wrong(main, known, off_min):
    assert main.ask("GET", known, off_s=off_min * MINUTE_S).status == 200


@pytest.mark.sampled
@pytest.mark.parametrize("off_min", [-16, 16, -60 * 24 * 365, 60 * 24 * 365])
@pytest.mark.parametrize("method", ["GET", "PUT", "DELETE"])
def test_a_clock_that_is_too_wrong(main, known, method, off_min):
    answer = main.ask(method, known, off_s=off_min * MINUTE_S)
    assert (answer.status, answer.code) == (403, "RequestTimeTooSkewed")
    assert main.get(known).body == b"known"


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("change", "status", "code"),
    [
        ({"secret": "another"}, 403, "SignatureDoesNotMatch"),
        ({"secret": ""}, 403, "SignatureDoesNotMatch"),
        ({"access": "nobody:here"}, 403, "InvalidAccessKeyId"),
        ({"access": "größe:é"}, 403, "InvalidAccessKeyId"),
        ({"access": "a/b"}, 403, "InvalidAccessKeyId"),
        ({"region": "eu-central-1"}, 200, ""),
    ],
    ids=str,
)
def test_keys_in_a_header_and_in_a_url(main, known, change, status, code):
    client = replace(main, signer=replace(main.signer, **change))
    for answer in (client.get(known), client.send("GET", client.url("GET", known))):
        assert (answer.status, answer.code) == (status, code)


CHANGES = {
    "another method": lambda method, target, headers: ("DELETE", target, headers),
    "another key": lambda method, target, headers: (method, target + "x", headers),
    "a parameter more": lambda method, target, headers: (method, target + "?versionId=1", headers),
    "another host": lambda method, target, headers: (method, target, headers | {"Host": "elsewhere"}),
    "another date": lambda method, target, headers: (method, target, headers | {"x-amz-date": _later(headers)}),
    "another body": lambda method, target, headers: (method, target, headers | {"x-amz-content-sha256": "0" * 64}),
    "a signed header changed": lambda method, target, headers: (method, target, headers | {"x-amz-meta-a": "2"}),
    "a signed header gone": lambda method, target, headers: (method, target, _without(headers, "x-amz-meta-a")),
    "a header more": lambda method, target, headers: (method, target, headers | {"x-amz-meta-b": "1"}),
    "a copy made of it": lambda method, target, headers: (method, target, headers | {"x-amz-copy-source": target[1:]}),
    "another ACL": lambda method, target, headers: (method, target, headers | {"x-amz-acl": "public-read"}),
}


def _later(headers):
    stamp = headers["x-amz-date"]
    return f"{stamp[:-2]}{(int(stamp[-2]) + 1) % 10}Z"


def _without(headers, name):
    return {known: value for known, value in headers.items() if known != name}


@pytest.mark.parametrize("change", CHANGES.values(), ids=CHANGES)
@pytest.mark.parametrize("method", ["GET", "PUT"])
@minio_differs(
    "<400",
    "MinIO refuses these too, but with 400. A signature that does not match is 403 in AWS's list of errors.",
    cases="GET-a parameter more|a signed header gone|PUT-a copy made",
)
@minio_differs(
    "<200",
    "MinIO accepts x-amz-* headers that are not signed. Signature version 4 requires all of them to be signed.",
    cases="GET-a copy made|a header more|another ACL",
)
def test_what_was_signed_cannot_be_changed_on_the_way(main, known, method, change):
    headers = signed_headers(main, method, known, x_amz_meta_a="1")
    method, target, headers = change(method, known, headers)
    answer = main.send(method, target, headers=headers)
    assert answer.status == 403, answer
    assert main.get(known).body == b"known"


@pytest.mark.sampled
@pytest.mark.parametrize(
    "authorization",
    [
        "AWS4-HMAC-SHA256",
        "AWS4-HMAC-SHA256 Credential",
        "AWS4-HMAC-SHA256 Credential=a, SignedHeaders=host, Signature=b",
        "AWS4-HMAC-SHA256 Credential=a/20260101/us-east-1/s3/aws4_request, Signature=b",
        "AWS4-HMAC-SHA256 Credential=a/20260101/us-east-1/sqs/aws4_request, SignedHeaders=host, Signature=b",
        "AWS4-HMAC-SHA256 Credential=a/20260101/us-east-1/s3/aws4_request, SignedHeaders=host",
        "AWS4-HMAC-SHA256 " + "x" * 4000,
    ],
    ids=lambda text: text[:60],
)
@minio_differs(
    "MissingFields|ametersError|InvalidAccessKeyId",
    "MinIO refuses these with other codes. AWS's list of errors has AuthorizationHeaderMalformed.",
)
def test_an_authorization_that_cannot_be_read(main, known, authorization):
    headers = signed_headers(main, "GET", known) | {"authorization": authorization}
    answer = main.send("GET", known, headers=headers)
    assert (answer.status, answer.code) == (400, "AuthorizationHeaderMalformed")


@minio_differs(
    "assert False", "MinIO leaves out StringToSign. We include it, because it shows what a gateway has changed."
)
def test_the_answer_to_a_wrong_signature_says_what_was_expected_and_no_secret(main, known):
    answer = replace(main, signer=replace(main.signer, secret="wrong")).get(known)
    assert answer.xml.findtext("StringToSign", "").startswith("AWS4-HMAC-SHA256\n")
    assert main.signer.secret.encode() not in answer.body


def test_nobody_may_do_anything(nobody, main, known, bucket):
    for method, target in (("GET", known), ("HEAD", known), ("DELETE", known), ("GET", bucket), ("PUT", bucket + "/n")):
        answer = nobody.send(method, target)
        assert (answer.status, answer.code) == (403, "" if method == "HEAD" else "AccessDenied")
    assert main.get(known).body == b"known" and main.get(bucket + "/n").status == 404


def test_another_account_may_do_nothing(alt, main, known, bucket):
    for method, target in (("GET", known), ("HEAD", known), ("DELETE", known), ("GET", bucket), ("PUT", bucket + "/n")):
        assert alt.ask(method, target).status == 403
    assert alt.ask("DELETE", bucket).status == 403
    assert main.get(known).body == b"known" and main.get(bucket + "/n").status == 404


# URLs


def test_a_signed_url_reads_and_writes(nobody, main, key):
    assert nobody.send("PUT", main.url("PUT", key), b"by URL").status == 200
    answer = nobody.send("GET", main.url("GET", key))
    assert (answer.status, answer.body) == (200, b"by URL")
    assert nobody.send("HEAD", main.url("HEAD", key)).status == 200
    assert nobody.send("DELETE", main.url("DELETE", key)).status == 204
    assert main.get(key).status == 404


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("expires_s", "off_s", "status", "code"),
    [
        (60, 0, 200, ""),
        (7 * 86400, -7 * 86400 + 60, 200, ""),
        (60, 14 * MINUTE_S, 200, ""),
        (60, -61, 403, "AccessDenied"),
        (0, 0, 403, "AccessDenied"),
        (60, 16 * MINUTE_S, 403, "AccessDenied"),
        (7 * 86400 + 1, 0, 400, "AuthorizationQueryParametersError"),
        (-1, 0, 400, "AuthorizationQueryParametersError"),
    ],
)
def test_a_signed_url_is_good_for_its_time(nobody, main, known, expires_s, off_s, status, code):
    answer = nobody.send("GET", main.url("GET", known, expires_s, off_s))
    assert (answer.status, answer.code) == (status, code)


URL_CHANGES = {
    "another method": lambda url: ("PUT", url),
    "another key": lambda url: ("GET", url.replace("known", "unknown")),
    "a longer time": lambda url: ("GET", url.replace("Expires=60", "Expires=600")),
    "another signature": lambda url: ("GET", url[:-1] + ("0" if url[-1] != "0" else "1")),
    "a parameter more": lambda url: ("GET", url + "&response-content-type=text/html"),
}


@pytest.mark.parametrize("change", URL_CHANGES.values(), ids=URL_CHANGES)
def test_a_signed_url_cannot_be_changed(nobody, main, known, change):
    answer = nobody.send(*change(main.url("GET", known)))
    assert (answer.status, answer.code) == (403, "SignatureDoesNotMatch")
    assert main.get(known).body == b"known"


def test_a_signed_url_may_say_how_the_answer_looks(nobody, main, known):
    target = f"{known}?response-content-type=text%2Fplain&response-content-disposition=attachment%3B%20filename%3Da"
    headers = nobody.send("GET", main.url("GET", target)).headers
    assert (headers["content-type"], headers["content-disposition"]) == ("text/plain", "attachment; filename=a")


@minio_differs(
    "400 == 403", "MinIO refuses it too, but with 400. A signature that does not match is 403 in AWS's list of errors."
)
def test_a_header_that_a_url_demands_has_to_come(nobody, main, key):
    url = main.url("PUT", key, content_type="text/plain")
    assert nobody.send("PUT", url, b"x").status == 403
    assert nobody.send("PUT", url, b"x", {"content-type": "text/plain"}).status == 200


@minio_differs("InvalidTokenId", "MinIO has its own code, InvalidTokenId. AWS's list of errors has InvalidToken (400).")
def test_any_text_is_no_session_token(main, known):
    answer = main.get(known, {"x-amz-security-token": "token"})
    assert (answer.status, answer.code) == (400, "InvalidToken")
