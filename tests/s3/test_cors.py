"""CORS preflights and responses for pages of other origins."""

import pytest

from tests.s3.differences import minio_differs

pytestmark = pytest.mark.cluster

NO_CORS = "MinIO has no CORS rules per bucket. The API reference describes PutBucketCors."


def rules(*each):
    return f"<CORSConfiguration>{''.join(f'<CORSRule>{rule}</CORSRule>' for rule in each)}</CORSConfiguration>".encode()


def rule(origin, *methods, headers=(), exposed=(), max_age=None):
    found = [("AllowedOrigin", origin), *(("AllowedMethod", method) for method in methods)]
    found += [("AllowedHeader", name) for name in headers] + [("ExposeHeader", name) for name in exposed]
    found += [("MaxAgeSeconds", max_age)] if max_age is not None else []
    return "".join(f"<{name}>{value}</{name}>" for name, value in found)


CONFIGURATION = rules(
    rule("https://app.example", "GET", "PUT", headers=["x-amz-*", "Content-Type"], exposed=["ETag"], max_age=60),
    rule("https://*.pages.example", "GET"),
    rule("*", "HEAD"),
)


@pytest.fixture(scope="module")
def path(main, bucket):
    assert main.put(f"{bucket}?cors", CONFIGURATION).status == 200
    main.put(f"{bucket}/o", b"x", {"x-amz-acl": "public-read"})
    return bucket


CASES = {
    "its origin": ("https://app.example", "GET", "", "https://app.example"),
    "another scheme": ("http://app.example", "GET", "", None),
    "a port": ("https://app.example:8443", "GET", "", None),
    "another method of its origin": ("https://app.example", "PUT", "", "https://app.example"),
    "a method that no rule has": ("https://app.example", "DELETE", "", None),
    "headers that are allowed": ("https://app.example", "PUT", "x-amz-date, content-type", "https://app.example"),
    "a header that is not": ("https://app.example", "PUT", "x-amz-date, authorization", None),
    "headers in another case": ("https://app.example", "PUT", "X-AMZ-Date", "https://app.example"),
    "an origin by pattern": ("https://a.pages.example", "GET", "", "https://a.pages.example"),
    "an origin that only ends so": ("https://evil.example/.pages.example", "PUT", "", None),
    "any origin": ("https://elsewhere.example", "HEAD", "", "*"),
}


@pytest.mark.parametrize(("origin", "method", "headers", "allowed"), CASES.values(), ids=CASES)
@minio_differs("501 == 200", NO_CORS)
def test_a_preflight(nobody, path, origin, method, headers, allowed):
    asked = {"Origin": origin, "Access-Control-Request-Method": method}
    asked |= {"Access-Control-Request-Headers": headers} if headers else {}
    answer = nobody.ask("OPTIONS", f"{path}/o", headers=asked)
    assert (answer.status, answer.headers.get("access-control-allow-origin")) == (200 if allowed else 403, allowed)
    if allowed:
        assert method in answer.headers["access-control-allow-methods"]
        assert headers.lower() == answer.headers.get("access-control-allow-headers", "")


@pytest.mark.parametrize(("origin", "method", "headers", "allowed"), CASES.values(), ids=CASES)
@minio_differs("501 == 200", NO_CORS)
def test_an_answer_to_a_page(main, path, origin, method, headers, allowed):
    answer = main.ask(method, f"{path}/{'o' if method != 'DELETE' else 'gone'}", headers={"Origin": origin})
    # A page sends the headers only when a preflight has let it.
    expected = allowed if "authorization" not in headers else origin
    assert answer.headers.get("access-control-allow-origin") == expected


@pytest.mark.parametrize(("origin", "method", "headers", "allowed"), CASES.values(), ids=CASES)
@minio_differs("501 == 200", NO_CORS)
def test_the_headers_of_a_preflight_select_the_rule_in_any_request(main, path, origin, method, headers, allowed):
    asked = {"Origin": origin, "Access-Control-Request-Method": method}
    asked |= {"Access-Control-Request-Headers": headers} if headers else {}
    response = main.get(f"{path}/o", asked)
    assert (response.status, response.headers.get("access-control-allow-origin")) == (200, allowed)


@minio_differs("501 == 200", NO_CORS)
def test_what_a_page_may_read(main, path):
    headers = main.get(f"{path}/o", {"Origin": "https://app.example"}).headers
    assert (headers["access-control-expose-headers"], headers["access-control-max-age"]) == ("ETag", "60")
    assert "Origin" in headers["vary"]


@minio_differs("501 == 200", NO_CORS)
def test_a_preflight_of_a_signed_url(main, nobody, path):
    asked = {"Origin": "https://app.example", "Access-Control-Request-Method": "PUT"}
    assert nobody.ask("OPTIONS", main.url("PUT", f"{path}/new"), headers=asked).status == 200


@pytest.mark.parametrize("method", ["GET", "PUT"])
@minio_differs("501 == 200", NO_CORS)
def test_a_page_can_read_why_its_presigned_url_is_refused(main, nobody, path, method):
    url = main.url(method, f"{path}/o")
    refused = {
        "SignatureDoesNotMatch": url.replace("/o?", "/other?"),
        "AccessDenied": main.url(method, f"{path}/o", off_s=-600),
        "InvalidAccessKeyId": url.replace("Credential=", "Credential=x"),
    }
    for code, target in refused.items():
        for origin, allowed in (("https://app.example", "https://app.example"), ("https://other.example", None)):
            response = nobody.send(method, target, headers={"Origin": origin})
            assert (response.code, response.headers.get("access-control-allow-origin")) == (code, allowed)


@pytest.mark.parametrize("missing", ["Origin", "Access-Control-Request-Method"])
@minio_differs("501 == 200", NO_CORS)
def test_a_preflight_that_does_not_say_what_it_is_for(nobody, path, missing):
    asked = {"Origin": "https://app.example", "Access-Control-Request-Method": "GET"}
    del asked[missing]
    assert nobody.ask("OPTIONS", f"{path}/o", headers=asked).status == 400


@minio_differs(r"\[\] == ", NO_CORS)
def test_rules_come_back_and_go(main, nobody, empty_bucket):
    assert main.get(f"{empty_bucket}?cors").code == "NoSuchCORSConfiguration"
    main.put(f"{empty_bucket}?cors", CONFIGURATION)
    found = main.get(f"{empty_bucket}?cors")
    assert found.texts("CORSRule/AllowedOrigin") == ["https://app.example", "https://*.pages.example", "*"]
    assert found.texts("CORSRule/AllowedMethod") == ["GET", "PUT", "GET", "HEAD"]
    assert main.delete(f"{empty_bucket}?cors").status == 204
    asked = {"Origin": "https://app.example", "Access-Control-Request-Method": "GET"}
    assert nobody.ask("OPTIONS", f"{empty_bucket}/o", headers=asked).status == 403


@pytest.mark.sampled
@pytest.mark.parametrize(
    "wrong",
    [
        rules(),
        rules(rule("*")),
        rules(rule("*", "PATCH")),
        rules(rule("http://*.*", "GET")),
        rules(*[rule("*", "GET")] * 101),
    ],
    ids=["no rule", "no method", "another method", "two stars", "101 rules"],
)
@minio_differs("501 == 400", NO_CORS)
def test_rules_that_are_none(main, empty_bucket, wrong):
    assert main.put(f"{empty_bucket}?cors", wrong).status == 400
    assert main.get(f"{empty_bucket}?cors").status == 404
