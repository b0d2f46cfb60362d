"""The website configuration of a bucket, and the endpoint that serves it."""

from dataclasses import replace

import pytest

from tests.s3.bucket_settings import ERROR, INDEX, allow_origin, elements, put_policy, put_website

pytestmark = pytest.mark.cluster

REDIRECT = "x-amz-website-redirect-location"
ELSEWHERE = "<RedirectAllRequestsTo><HostName>b.example</HostName><Protocol>https</Protocol></RedirectAllRequestsTo>"


def routing(redirect, **condition):
    return elements(
        RoutingRule=(elements(Condition=elements(**condition)) if condition else "")
        + elements(Redirect=elements(**redirect))
    )


def visitor_of(client, bucket):
    return replace(client, host=f"{bucket[1:]}.s3-website.localhost:{client.address[1]}")


RULES = elements(
    RoutingRules=routing({"ReplaceKeyPrefixWith": "docs/"}, KeyPrefixEquals="old/")
    + routing({"HttpRedirectCode": 307, "ReplaceKeyWith": "index.html"}, KeyPrefixEquals="gone")
    + routing({"ReplaceKeyPrefixWith": ""}, KeyPrefixEquals="strip/")
    + routing({"ReplaceKeyPrefixWith": "#!/"}, HttpErrorCodeReturnedEquals=404, KeyPrefixEquals="app/")
    + routing({"HostName": "b.example", "Protocol": "https"}, HttpErrorCodeReturnedEquals=404, KeyPrefixEquals="docs/")
)


@pytest.fixture(scope="module", autouse=True)
def _needs_websites(is_minio):
    if is_minio:
        pytest.skip("MinIO serves no websites")


@pytest.fixture(scope="module")
def visitor(main, nobody, bucket):
    """An anonymous client of a site in which everything is public and listable, except for private.html."""
    main.put(f"{bucket}?acl", headers={"x-amz-acl": "public-read"})
    for name in (
        "index.html",
        "error.html",
        "docs/index.html",
        "docs/%C3%A4%20b.html",
        "/b.example/index.html",
        "info",
    ):
        main.put(f"{bucket}/{name}", name.encode(), {"x-amz-acl": "public-read", "content-type": "text/html"})
    main.put(f"{bucket}/private.html", b"private", {REDIRECT: "/secret"})
    main.put(f"{bucket}/moved", b"x", {"x-amz-acl": "public-read", REDIRECT: "https://b.example/a b"})
    put_website(main, bucket, INDEX + ERROR + RULES)
    return visitor_of(nobody, bucket)


@pytest.mark.parametrize("content", [INDEX, INDEX + ERROR + RULES, ELSEWHERE], ids=["index", "rules", "redirect"])
@pytest.mark.sampled
def test_configuration_is_returned_until_it_is_deleted(main, nobody, empty_bucket, content):
    assert put_website(main, empty_bucket, content).status == 200
    assert main.get(empty_bucket, website="").body.decode().endswith(f">{content}</WebsiteConfiguration>")
    assert main.delete(f"{empty_bucket}?website").status == 204
    assert main.get(empty_bucket, website="").code == "NoSuchWebsiteConfiguration"
    assert visitor_of(nobody, empty_bucket).get("/").headers["x-amz-error-code"] == "NoSuchWebsiteConfiguration"


def with_rule(redirect, count=1, **condition):
    return INDEX + elements(RoutingRules=routing(redirect, **condition) * count)


INVALID = {
    "empty": ("", "InvalidArgument"),
    "slash in index": (INDEX.replace("index", "a/index"), "InvalidArgument"),
    "redirect and index": (ELSEWHERE + INDEX, "InvalidArgument"),
    "no error key": (INDEX + "<ErrorDocument/>", "InvalidArgument"),
    "no host": ("<RedirectAllRequestsTo/>", "MalformedXML"),
    "unclosed": ("<IndexDocument>", "MalformedXML"),
    "unknown element": (with_rule({"HostName": "a"}, KeySuffixEquals="x"), "MalformedXML"),
    "empty redirect": (with_rule({}), "MalformedXML"),
    "line break": (with_rule({"HostName": "a&#13;&#10;Set-Cookie:b"}), "InvalidRequest"),
    "protocol": (with_rule({"Protocol": "javascript"}), "InvalidRequest"),
    "redirect code": (with_rule({"HttpRedirectCode": 200}), "InvalidRequest"),
    "error code": (with_rule({"HostName": "a"}, HttpErrorCodeReturnedEquals=200), "InvalidRequest"),
    "both replacements": (with_rule({"ReplaceKeyWith": "a", "ReplaceKeyPrefixWith": "b"}), "InvalidRequest"),
    "51 rules": (with_rule({"HostName": "a"}, 51), "InvalidRequest"),
}


@pytest.mark.parametrize("case", INVALID)
@pytest.mark.sampled
def test_invalid_configuration_is_refused(main, bucket, case):
    content, code = INVALID[case]
    response = put_website(main, bucket, content)
    assert (response.status, response.code) == (400, code)


@pytest.mark.long
def test_each_operation_needs_its_own_permission(main, alt, empty_bucket):
    def statuses():
        responses = (
            put_website(alt, empty_bucket, INDEX),
            alt.get(empty_bucket, website=""),
            alt.delete(f"{empty_bucket}?website"),
        )
        return [each.status for each in responses]

    assert statuses() == [403, 403, 403]
    for action, expected in (("Put", [200, 403, 403]), ("Get", [403, 200, 403]), ("Delete", [403, 403, 204])):
        resource = f"arn:aws:s3:::{empty_bucket[1:]}"
        put_policy(main, empty_bucket, Effect="Allow", Action=f"s3:{action}BucketWebsite", Resource=resource)
        assert statuses() == expected


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("target", "status", "served"),
    [
        ("/", 200, "index.html"),
        ("/docs/", 200, "docs/index.html"),
        ("/docs/%C3%A4%20b.html?v=1", 200, "docs/%C3%A4%20b.html"),
        ("/?acl&list-type=2", 200, "index.html"),
        ("/info", 200, "info"),
        ("/missing", 404, "error.html"),
        ("/missing/", 404, "error.html"),
        ("/auth/v1.0", 404, "error.html"),
        ("/v1/AUTH_main", 404, "error.html"),
        ("/private.html", 403, "error.html"),
    ],
)
def test_path_selects_the_document(visitor, target, status, served):
    response, head = visitor.get(target), visitor.head(target)
    assert (response.status, response.body.decode(), response.headers["content-type"]) == (status, served, "text/html")
    assert (head.status, head.headers["content-length"]) == (status, str(len(served)))


@pytest.mark.parametrize(
    ("target", "status", "location"),
    [
        ("/docs?a=1", 302, "/docs/?a=1"),
        ("//b.example", 302, "/%2Fb.example/"),
        ("/moved", 301, "https://b.example/a%20b"),
        ("/old/a%0D%0Ab%3F?c=1", 301, "{site}/docs/a%0D%0Ab%3F?c=1"),
        ("/gone/for/good", 307, "{site}/index.html"),
        ("/strip/a", 301, "{site}/a"),
        ("/app/users/1", 301, "{site}/#!/users/1"),
        ("/docs/missing", 301, "https://b.example/docs/missing"),
    ],
)
def test_redirects(visitor, target, status, location):
    response = visitor.get(target)
    assert (response.status, response.headers["location"]) == (status, location.format(site=f"http://{visitor.host}"))


@pytest.mark.long
def test_all_requests_can_be_redirected(main, nobody, empty_bucket):
    put_website(main, empty_bucket, ELSEWHERE)
    response = visitor_of(nobody, empty_bucket).get("/a/b?c=d")
    assert (response.status, response.headers["location"]) == (301, "https://b.example/a/b?c=d")


def test_conditions_and_ranges_apply_to_the_page_but_not_to_the_error_document(visitor):
    assert visitor.get("/", {"if-none-match": visitor.head("/").headers["etag"]}).status == 304
    assert visitor.get("/", {"range": "bytes=0-4"}).body == b"index"
    assert visitor.get("/missing", {"range": "bytes=0-4"}).body == b"error.html"


def test_website_grants_no_access_by_itself(main, nobody, empty_bucket):
    for name in ("index.html", "error.html", "docs/index.html"):
        main.put(f"{empty_bucket}/{name}", b"private")
    put_website(main, empty_bucket, INDEX + ERROR)
    visitor = visitor_of(nobody, empty_bucket)
    for response in map(visitor.get, ("/", "/docs", "/missing")):
        assert (response.status, b"private" in response.body) == (403, False)
    put_policy(main, empty_bucket, Effect="Allow", Action="s3:GetObject")
    assert [visitor.get(target).status for target in ("/", "/docs")] == [200, 302]


def test_missing_page_has_the_status_403_unless_the_visitor_may_list_it(main, nobody, empty_bucket):
    main.put(f"{empty_bucket}/error.html", b"error")
    put_website(main, empty_bucket, INDEX + ERROR)
    visitor, arn = visitor_of(nobody, empty_bucket), f"arn:aws:s3:::{empty_bucket[1:]}"
    put_policy(main, empty_bucket, Effect="Allow", Action="s3:GetObject")
    for response in map(visitor.get, ("/missing", "/missing/", "/" + "x" * 1024)):
        assert (response.status, response.headers["x-amz-error-code"], response.body) == (403, "AccessDenied", b"error")
    assert visitor.head("/missing").status == 403
    put_policy(main, empty_bucket, Effect="Allow", Action=["s3:GetObject", "s3:ListBucket"], Resource=[arn, f"{arn}/*"])
    assert (visitor.get("/missing").status, visitor.head("/missing/").status) == (404, 404)


def test_credentials_have_no_effect_on_a_website(main, bucket, visitor):
    owner = visitor_of(main, bucket)
    assert owner.get("/private.html").status == 403
    assert visitor.get(owner.url("GET", f"{bucket}/private.html")).body == b"error.html"
    for method in ("PUT", "POST", "DELETE"):
        assert owner.ask(method, "/index.html").status == 405


def test_error_page_escapes_the_key(main, nobody, empty_bucket):
    main.put(f"{empty_bucket}?acl", headers={"x-amz-acl": "public-read"})
    put_website(main, empty_bucket, INDEX + ERROR)
    response = visitor_of(nobody, empty_bucket).get("/%3Cscript%3E")
    assert (response.status, response.headers["content-type"]) == (404, "text/html; charset=utf-8")
    assert b"Key: &lt;script&gt;" in response.body


def test_unknown_bucket_has_no_website(nobody):
    assert visitor_of(nobody, "/no-such-bucket").get("/").headers["x-amz-error-code"] == "NoSuchBucket"


def test_cors_rules_apply(main, bucket, visitor):
    allow_origin(main, bucket, "https://app.example", "GET")
    headers = {"origin": "https://app.example", "access-control-request-method": "GET"}
    for method in ("GET", "OPTIONS"):
        assert visitor.ask(method, "/", b"", headers).headers["access-control-allow-origin"] == "https://app.example"


def test_api_returns_the_redirect_location_without_following_it(main, key):
    main.put(key, b"data", {REDIRECT: "/other"})
    assert (main.get(key).body, main.head(key).headers[REDIRECT]) == (b"data", "/other")
    main.put(f"{key}x", headers={"x-amz-copy-source": key})
    assert REDIRECT not in main.head(f"{key}x").headers
    main.put(key, headers={"x-amz-copy-source": key, REDIRECT: "/third"})
    assert main.head(key).headers[REDIRECT] == "/third"


@pytest.mark.parametrize("location", ["other", "javascript:alert(1)", pytest.param("/" + "a" * 2048, id="long")])
def test_invalid_redirect_location_is_refused(main, key, location):
    assert main.put(key, b"", {REDIRECT: location}).code == "InvalidRedirectLocation"
