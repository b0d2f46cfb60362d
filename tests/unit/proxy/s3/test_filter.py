"""proxy/s3/filter.py: which requests belong to S3, and how they reach the Swift API."""

import time

import pytest

from objstore.http.wsgi.environ import S3_REQUEST
from objstore.http.wsgi.response import Response
from tests.s3.signing import Signer
from tests.support.pipeline import RecordingApp, make_environ
from tests.unit.proxy.s3.world import HOST, OK, SECRET, World


@pytest.mark.parametrize(
    ("target", "more", "is_ours"),
    [
        ("/photos/a.jpg", {}, True),
        ("/photos", {}, True),
        ("/photos/a.jpg", {"x-auth-token": "AUTH_tk"}, False),
        ("/v1/AUTH_admin/photos", {}, False),
        ("/v1.0/AUTH_admin/photos", {}, False),
        ("/v2/AUTH_admin", {}, False),
        ("/info", {}, False),
        ("/auth/v1.0", {}, False),
        ("/healthcheck", {}, False),
        ("/metrics", {}, False),
        ("/", {}, False),
        ("/Photos/a.jpg", {}, False),
        ("/somebody/elses/page", {}, False),
    ],
    ids=str,
)
def test_without_a_signature_the_path_decides(target, more, is_ours):
    world = World(OK)
    world.ask("GET", target, headers=more, is_signed=False)
    path = world.inner.last["PATH_INFO"] if world.inner.seen else ""
    assert path == (f"/v1/AUTH_admin{target}" if is_ours else target)


@pytest.mark.parametrize("status", [200, 400, 404, 412])
def test_another_filter_keeps_a_path_that_could_name_a_bucket(status):
    reply = World(Response(status, {}, b"its own")).ask("GET", "/status-page/today", is_signed=False)
    assert (reply.status, reply.body) == (status, b"its own")


@pytest.mark.parametrize("query", ["prefix=AWSAccessKeyId=", "x=X-Amz-Signature=", "myX-Amz-Algorithm=1"])
def test_a_parameter_that_only_resembles_a_signature_is_not_one(query):
    world = World(OK)
    assert world.ask("GET", f"/v1/AUTH_admin/photos?{query}", is_signed=False).status == 200
    assert world.inner.last["QUERY_STRING"] == query


@pytest.mark.parametrize(
    ("settings", "of_url", "of_header"),
    [
        ({}, 200, 400),
        ({"allow_signature_v2": "urls"}, 200, 400),
        ({"allow_signature_v2": "yes"}, 200, 200),
        ({"allow_signature_v2": "no"}, 400, 400),
        ({"allow_signature_v2": "false"}, 400, 400),
    ],
    ids=str,
)
def test_a_setting_selects_where_version_2_is_accepted(settings, of_url, of_header):
    world, signer = World(OK, **settings), Signer("admin:admin", SECRET)
    url = signer.url_v2("GET", "/photos/a", {}, 60, time.time())
    headers = signer.header_v2("GET", "/photos/a", {}, time.time())
    assert world.ask("GET", url, is_signed=False).status == of_url
    assert world.ask("GET", "/photos/a", headers=headers, is_signed=False).status == of_header


@pytest.mark.parametrize("settings", [{"allow_signature_v2": "yes"}, {"minio_defaults": "yes"}], ids=str)
def test_version_2_reaches_a_bucket_only_in_a_header(settings):
    world, signer = World(OK, storage_domain="s3.example", **settings), Signer("admin:admin", SECRET)
    url = signer.url_v2("DELETE", "/photos/", {}, 60, time.time())
    for target, host in ((url, HOST), (url.removeprefix("/photos"), "photos.s3.example")):
        answer = world.ask("DELETE", target, headers={"host": host}, is_signed=False)
        assert answer.status == 400 and b"s3v4" in answer.body
    # boto3 signs /photos/ and sends /photos.
    headers = signer.header_v2("HEAD", "/photos/", {}, time.time())
    assert world.ask("HEAD", "/photos", headers=headers, is_signed=False).status == 200


def test_a_refused_signature_of_version_2_has_the_message_that_botocore_compares():
    headers = Signer("admin:admin", SECRET).header_v2("GET", "/photos/a", {}, time.time())
    body = World(OK).ask("GET", "/photos/a", headers=headers, is_signed=False).body.decode()
    assert "<Message>The authorization mechanism you have provided is not supported." in body
    assert "allow_signature_v2" in body.partition("<Detail>")[2]


def test_authorization_is_told_how_the_request_was_signed():
    world, signer = World(OK, allow_signature_v2="yes"), Signer("admin:admin", SECRET)

    def signature(target, headers=(), is_signed=False):
        assert world.ask("GET", target, headers=headers, is_signed=is_signed).status == 200
        request = world.inner.last[S3_REQUEST]
        return request.signature, request.is_url

    assert signature("/photos/a") == ("", False)
    assert signature("/photos/a", is_signed=True) == ("AWS4-HMAC-SHA256", False)
    assert signature(signer.url("GET", "/photos/a", {"host": HOST}, 60, time.time())) == ("AWS4-HMAC-SHA256", True)
    assert signature("/photos/a", signer.header_v2("GET", "/photos/a", {}, time.time())) == ("AWS", False)
    assert signature(signer.url_v2("GET", "/photos/a", {}, 60, time.time())) == ("AWS", True)


def test_a_signed_request_is_one_of_the_storage_api():
    world = World(OK)
    reply = world.ask("GET", "/photos/b%20c/%C3%A9.txt")
    assert (reply.status, reply.body) == (200, b"hello")
    assert world.inner.last["PATH_INFO"] == "/v1/AUTH_admin/photos/b c/\xc3\xa9.txt"
    assert reply.headers["etag"] == '"5d41402abc4b2a76b9719d911017c592"'


def test_a_host_names_the_bucket():
    world = World(OK, storage_domain="s3.example.com")
    world.ask("GET", "/a/b", host="photos.s3.example.com:8080")
    assert world.inner.last["PATH_INFO"] == "/v1/AUTH_admin/photos/a/b"


@pytest.mark.parametrize(
    ("change", "status", "code"),
    [
        ({"x-amz-date": "20150101T000000Z"}, 400, "AuthorizationHeaderMalformed"),
        ({"x-amz-meta-new": "1"}, 403, "AccessDenied"),
        ({"x-amz-copy-source": "photos/other"}, 403, "AccessDenied"),
        ({"host": "elsewhere"}, 403, "SignatureDoesNotMatch"),
        ({"authorization": "AWS4-HMAC-SHA256 Credential=x"}, 400, "AuthorizationHeaderMalformed"),
        ({"authorization": "AWS admin:admin:c2ln"}, 400, "InvalidRequest"),
    ],
    ids=lambda value: str(value)[:40],
)
def test_nothing_is_asked_of_the_pipeline_before_the_signature_holds(change, status, code):
    world = World(OK)
    reply = world.ask("PUT", "/photos/a", b"x", change)
    assert (reply.status, world.inner.seen) == (status, [])
    assert f"<Code>{code}</Code>".encode() in reply.body
    assert SECRET.encode() not in reply.body


@pytest.mark.parametrize(
    ("method", "target"),
    [
        ("PUT", "/photos?accelerate"),
        ("DELETE", "/photos?inventory"),
        ("DELETE", "/photos/a?retention"),
        ("DELETE", "/photos/a?legal-hold"),
        ("POST", "/photos/a?select&select-type=2"),
        ("PUT", "/photos/a?renameObject"),
    ],
)
def test_what_nobody_serves_is_refused_before_anything_is_asked(method, target):
    world = World(OK)
    reply = world.ask(method, target, b"x" if method != "GET" else b"")
    assert (reply.status, world.inner.seen) == (501, [])


@pytest.mark.parametrize(
    "name",
    [
        "x-amz-object-lock-event-hold",
        "x-amz-write-offset-bytes",
    ],
)
def test_a_header_that_asks_for_more_is_refused(name):
    world = World(OK)
    reply = world.ask("PUT", "/photos/a", b"x", {name: "AES256"}, is_signed=False)
    assert (reply.status, world.inner.seen) == (501, [])


@pytest.mark.parametrize(("owner", "status"), [("admin", 200), ("somebody", 403)])
def test_a_bucket_of_another_owner_than_the_client_expects(owner, status):
    assert (
        World(OK).ask("GET", "/photos/a", headers={"x-amz-expected-bucket-owner": owner}, is_signed=False).status
        == status
    )


def test_a_body_that_is_not_the_signed_one_is_refused_before_it_is_stored():
    refusals = []

    def store(environ):
        refused = environ["objstore.before_commit"]()
        refusals.append(refused)
        return refused or Response(201, {"etag": "x"})

    world = World(store)
    reply = world.ask("PUT", "/photos/a", b"right", {"x-amz-content-sha256": "0" * 64}, is_signed=False)
    assert reply.status == 400 and refusals[0] is not None
    assert b"XAmzContentSHA256Mismatch" in reply.body


def test_metadata_goes_there_and_back_with_its_names():
    world = World(Response(200, {"etag": "x", "x-object-meta-my=5fkey": "1", "x-timestamp": "2"}))
    headers = {"x-amz-meta-my=5Fkey": "1", "cache-control": "no-cache"}
    world.ask("PUT", "/photos/a", b"x", headers, is_signed=False)
    assert world.inner.last["HTTP_X_OBJECT_META_MY=5FKEY"] == "1"
    assert world.inner.last["HTTP_CACHE_CONTROL"] == "no-cache"
    assert world.inner.last["CONTENT_TYPE"] == "binary/octet-stream"
    reply = world.ask("HEAD", "/photos/a")
    assert reply.headers["x-amz-meta-my_key"] == "1" and "x-timestamp" not in reply.headers


def test_off_by_a_setting_it_is_not_there():
    from objstore.proxy.s3.filter import filter_factory

    app = RecordingApp()
    environ = make_environ("GET", "/photos/a", headers={"authorization": "AWS4-HMAC-SHA256 Credential=x"})
    list(filter_factory({}, enabled="no")(app)(environ, lambda *_: None))
    assert app.last is environ
