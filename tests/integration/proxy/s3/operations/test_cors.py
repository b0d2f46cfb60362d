"""Pages that use S3 from a browser (objstore/proxy/s3/operations/cors.py, proxy/s3/protocol/cors_rules.py)."""

import pytest

from objstore.core.errors import BadRequest
from objstore.proxy.s3.protocol.cors_rules import CorsRule, CorsRules, stored_rules
from tests.support.both_apis import Site
from tests.support.storage_nodes import StorageNodes

MAIN = "main:owner"
PAGE = "https://app.example.com"
RULES = """<CORSConfiguration><CORSRule><ID>first</ID><AllowedOrigin>https://*.example.com</AllowedOrigin>
<AllowedMethod>GET</AllowedMethod><AllowedMethod>PUT</AllowedMethod><AllowedHeader>x-amz-*</AllowedHeader>
<AllowedHeader>Content-Type</AllowedHeader><ExposeHeader>ETag</ExposeHeader><MaxAgeSeconds>300</MaxAgeSeconds></CORSRule>
<CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>HEAD</AllowedMethod></CORSRule></CORSConfiguration>"""


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1) as running:
        yield Site(running.proxy())


@pytest.fixture(scope="module")
def bucket(site):
    name = site.bucket()
    assert site.s3(MAIN, "PUT", f"/{name}?cors", RULES.encode()).status == 200
    site.s3(MAIN, "PUT", f"/{name}/o", b"x")
    return name


def wants(origin=PAGE, method="GET", headers=None):
    found = {"origin": origin, "access_control_request_method": method, "access_control_request_headers": headers}
    return {name: value for name, value in found.items() if value is not None}


@pytest.mark.parametrize(
    ("asked", "status", "allowed"),
    [
        (wants(), 200, PAGE),
        (wants(method="PUT", headers="Content-Type, X-Amz-Date"), 200, PAGE),
        (wants(method="PUT", headers="authorization"), 403, None),
        (wants(method="DELETE"), 403, None),
        (wants(method="HEAD", origin="https://other.example"), 200, "*"),
        (wants(origin="https://other.example"), 403, None),
        (wants(headers="a\tb: c"), 403, None),
        (wants(origin=None), 400, None),
        (wants(method=None), 400, None),
    ],
)
def test_a_preflight(site, bucket, asked, status, allowed):
    for target in (f"/{bucket}/o", f"/{bucket}", f"/{bucket}/o?uploads&X-Amz-Signature=0&X-Amz-Algorithm=AWS4"):
        answer = site.s3(None, "OPTIONS", target, **asked)
        assert (answer.status, answer.headers.get("access-control-allow-origin")) == (status, allowed)


def test_a_preflight_tells_what_may_be_sent_and_read(site, bucket):
    headers = site.s3(None, "OPTIONS", f"/{bucket}/o", **wants(headers="X-Amz-Date,content-type")).headers
    assert headers["access-control-allow-methods"] == "GET, PUT"
    assert headers["access-control-allow-headers"] == "x-amz-date, content-type"
    assert (headers["access-control-expose-headers"], headers["access-control-max-age"]) == ("ETag", "300")
    assert "Origin" in headers["vary"]
    assert "access-control-allow-credentials" not in headers


def test_a_page_reads_answers_and_errors(site, bucket):
    for target, status in ((f"/{bucket}/o", 200), (f"/{bucket}/gone", 404)):
        answer = site.s3(MAIN, "GET", target, origin=PAGE)
        assert (answer.status, answer.headers["access-control-allow-origin"]) == (status, PAGE)
        assert "access-control-allow-origin" not in site.s3(MAIN, "GET", target, origin="https://other.example").headers
        assert "access-control-allow-origin" not in site.s3(MAIN, "GET", target).headers


def test_a_preflight_of_a_signed_url_finds_a_container_that_the_storage_api_made(site):
    assert site.swift(MAIN, "PUT", "/of-swift").status == 201
    site.s3(MAIN, "PUT", "/of-swift?cors", RULES.encode())
    signed = "X-Amz-Signature=0&X-Amz-Credential=main:owner/20300101/us-east-1/s3/aws4_request"
    assert site.s3(None, "OPTIONS", f"/of-swift/o?{signed}", **wants()).status == 200


def test_the_rules_are_set_read_and_removed(site):
    name = site.bucket()
    assert site.s3(MAIN, "GET", f"/{name}?cors").status == 404
    assert site.s3(None, "OPTIONS", f"/{name}/o", **wants()).status == 403
    assert site.s3("alt:owner", "PUT", f"/{name}?cors", RULES.encode()).status == 403
    assert site.s3(MAIN, "PUT", f"/{name}?cors", RULES.encode()).status == 200
    shown = site.s3(MAIN, "GET", f"/{name}?cors").body.decode()
    assert shown.partition("<CORSRule>")[2] == "".join(RULES.split("\n")).partition("<CORSRule>")[2]
    assert site.s3(MAIN, "DELETE", f"/{name}?cors").status == 204
    assert site.s3(MAIN, "GET", f"/{name}?cors").status == 404


@pytest.mark.parametrize(
    ("lists", "max_age"),
    [
        ({"AllowedMethod": ["GET"]}, None),
        ({"AllowedOrigin": ["*"]}, None),
        ({"AllowedOrigin": ["*"], "AllowedMethod": ["PATCH"]}, None),
        ({"AllowedOrigin": ["http://*.*.com"], "AllowedMethod": ["GET"]}, None),
        ({"AllowedOrigin": ["*"], "AllowedMethod": ["GET"], "ExposeHeader": ["ETag\r\nSet-Cookie: a=b"]}, None),
        ({"AllowedOrigin": ["a\nb"], "AllowedMethod": ["GET"]}, None),
        ({"AllowedOrigin": ["*"], "AllowedMethod": ["GET"]}, "-1"),
    ],
)
def test_a_rule_that_is_none_or_would_split_an_answer(lists, max_age):
    """CVE-2020-10753 and CVE-2021-3524 put headers into answers by ExposeHeader."""
    with pytest.raises(BadRequest):
        CorsRule.of(lists, max_age, None)


@pytest.mark.parametrize("text", ["", "{", "[1]", '[{"AllowedOrigin": ["a\\nb"], "AllowedMethod": ["GET"]}]'])
def test_stored_rules_that_make_no_sense_allow_nothing(text):
    assert stored_rules(text) == CorsRules()
