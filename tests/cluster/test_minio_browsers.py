"""What browsers and scripts may send with minio_defaults, against `objstore server` and against MinIO itself."""

import subprocess
import time
from dataclasses import replace
from pathlib import Path
from urllib.parse import quote

import pytest

from objstore.proxy.s3.auth.unstated_hash import BODY_BYTES_MAX
from tests.clients.tools import from_maven
from tests.s3.bucket_settings import allow_origin, elements, put_policy
from tests.s3.encryption import VERSIONING
from tests.s3.uploads import Upload
from tests.support.cluster import PATIENCE_S
from tests.support.minio_start import BOTH, DEFAULT_KEYS, Container
from tests.support.packages import programs

pytestmark = pytest.mark.cluster
PAGE = {"origin": "https://app.example"}
UUID = "0b7d7f2e-51d1-4c5e-9f0a-3d2c1b0a9f8e"
JAVA = Path(__file__).parents[1] / "clients/minio_java/Scenario.java"


@pytest.fixture(scope="module", params=BOTH)
def store(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp(request.param)
    with Container(request.param, folder) as container, container.running("server", folder / "data"):
        main = container.client(*DEFAULT_KEYS)
        for bucket in ("/public", "/private"):
            assert (main.put(bucket).status, main.put(f"{bucket}/k", b"content").status) == (200, 200)
        put_policy(main, "/public", Effect="Allow", Action=["s3:GetObject", "s3:PutObject"])
        yield container


@pytest.fixture
def ours(store):
    if store.store == "minio":
        pytest.skip("MinIO lacks this protection")


@pytest.fixture
def main(store):
    return store.client(*DEFAULT_KEYS)


@pytest.fixture
def nobody(store):
    return store.client()


# CORS


def allows_cookies(answer):
    found = [answer.headers.get(f"access-control-allow-{name}") for name in ("origin", "credentials")]
    return found == [PAGE["origin"], "true"]


def preflight(nobody, target, headers="content-type", page=PAGE):
    asked = {"access-control-request-method": "PUT", "access-control-request-headers": headers}
    return nobody.ask("OPTIONS", target, headers=page | asked)


def test_signed_requests_and_their_preflights_may_have_cookies(main, nobody):
    url = main.url("PUT", "/private/from-a-page")
    assert allows_cookies(preflight(nobody, url))
    assert allows_cookies(nobody.put(url, b"x", PAGE | {"cookie": "a=1"}))
    assert allows_cookies(preflight(nobody, "/private/k", "authorization,x-amz-date"))
    assert allows_cookies(main.get("/private/k", PAGE))
    expired = nobody.get(main.url("GET", "/private/k", off_s=-600), PAGE)
    assert expired.status == 403 and allows_cookies(expired)


def test_unsigned_requests_of_unnamed_origins_may_have_no_cookies(ours, main, nobody):
    bearer = PAGE | {"authorization": "Bearer x"}
    for answer in (
        nobody.get("/public/k", PAGE),
        nobody.get("/public/k", bearer),
        preflight(nobody, "/public/k"),
        main.get("/private/k", {"origin": "null"}),
    ):
        assert (answer.status, answer.headers["access-control-allow-origin"]) == (200, "*")
        assert "access-control-allow-credentials" not in answer.headers
    assert preflight(nobody, "/public/k", "authorization").headers["access-control-max-age"] == "0"
    assert nobody.put("/public/forged", b"x", bearer | {"cookie": "a=1"}).status == 403
    assert nobody.put("/public/forged", b"x", bearer).status == 200


def test_a_rule_allows_cookies_from_the_origin_that_it_names(ours, main, nobody):
    main.put("/with-rule")
    allow_origin(main, "/with-rule", PAGE["origin"], "GET")
    assert allows_cookies(nobody.get("/with-rule/k", PAGE))
    assert "access-control-allow-origin" not in main.get("/with-rule/k", {"origin": "https://other.example"}).headers


# Public links


def test_a_public_link_may_name_its_download(nobody):
    disposition = 'attachment; filename="a b.txt"'
    answer = nobody.get("/public/k", response_content_disposition=disposition)
    assert (answer.body, answer.headers["content-disposition"]) == (b"content", disposition)
    assert nobody.get("/private/k", response_content_disposition=disposition).status == 403


@pytest.mark.parametrize("stored", ["Attachment", "download"])
def test_a_public_link_cannot_make_a_browser_render_an_object(ours, main, nobody, stored):
    main.put("/public/page", b"<p>", {"content-type": "text/html", "content-disposition": stored})
    assert nobody.get("/public/page", response_content_disposition="attachment; filename=a").status == 200
    for query in ("content-disposition=inline", "content-type=text/html", "content-encoding=gzip"):
        assert nobody.get(f"/public/page?response-{query}").code == "InvalidRequest"
    assert nobody.get("/public/k", response_content_disposition="inline\r\nset-cookie: a=1").status == 400


# Presigned uploads


def test_an_unsigned_acl_does_not_make_a_presigned_upload_fail_or_public(main, nobody):
    assert nobody.put(main.url("PUT", "/private/acl"), b"x", {"x-amz-acl": "public-read"}).status == 200
    assert nobody.get("/private/acl").status == 403
    assert main.get("/private/acl?acl").texts("AccessControlList/Grant/Permission") == ["FULL_CONTROL"]


def test_only_an_unsigned_acl_of_an_upload_is_ignored(ours, main, nobody):
    acl = {"x-amz-acl": "public-read"}
    main.put("/with-acls")
    main.delete("/with-acls?publicAccessBlock")
    for url in (
        main.url("PUT", "/with-acls/k"),
        main.url("PUT", "/with-acls/k?x-amz-acl=private&x-amz-meta-a=1"),
        main.signer.url_v2("PUT", "/with-acls/k", {}, 60, time.time()),
    ):
        assert (nobody.put(url, b"x", acl).status, nobody.get("/with-acls/k").status) == (200, 403)
    for url, headers in [
        (main.url("PUT", "/with-acls/k?acl"), acl),
        (main.url("PUT", "/with-acls?acl"), acl),
        (main.url("PUT", "/with-acls/k", x_amz_acl="private"), acl),
        (main.url("PUT", "/with-acls/k"), acl | {"x-amz-copy-source": "private/k"}),
        (main.url("PUT", "/with-acls/k"), {"x-amz-grant-read": "id=other"}),
    ]:
        assert (nobody.put(url, b"", headers).status, nobody.get("/with-acls/k").status) == (403, 403)
    assert nobody.put(main.url("PUT", "/with-acls/k", x_amz_acl="public-read"), b"x", acl).status == 200
    assert nobody.get("/with-acls/k").status == 200


# curl


def curl(store, target, *options):
    """Returns the status and the body."""
    signing = ["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", ":".join(DEFAULT_KEYS)]
    command = [programs({"curl": "curl"})["curl"], "-q", "-s", "--noproxy", "*", "-w", "%{http_code}", *signing]
    output = subprocess.run([*command, *options, store.url + target], capture_output=True, timeout=PATIENCE_S).stdout
    return int(output[-3:]), output[:-3]


def without_hash(client, target, signed, sent, **framing):
    """Sends a PUT with the signature of curl 7.88 for the body `signed`."""
    headers = {"Host": client.host_header}
    headers |= client.signer.header_without_hash("PUT", target, headers, signed, time.time())
    return client.send("PUT", target, sent, headers | (framing or {"Content-Length": str(len(sent))}))


def test_curl_reads_creates_and_deletes(store):
    assert curl(store, "/private/k") == (200, b"content")
    assert [curl(store, "/from-curl", "-X", method)[0] for method in ("PUT", "DELETE")] == [200, 204]


def test_curl_uploads_and_lists(ours, store, tmp_path):
    (tmp_path / "file").write_bytes(content := bytes(range(256)) * 8192)
    assert curl(store, "/private/a/b=c", "-X", "PUT", "--data-binary", f"@{tmp_path}/file")[0] == 200
    assert (
        curl(store, "/private/a/d", "-T", tmp_path / "file", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD")[0] == 200
    )
    assert curl(store, "/private/a/b=c") == curl(store, "/private/a/d") == (200, content)
    assert b"<KeyCount>2<" in curl(store, "/private?prefix=a/&list-type=2")[1]


def test_a_body_without_its_hash_must_match_the_signature(ours, main):
    chunked = {"Transfer-Encoding": "chunked"}
    assert without_hash(main, "/private/body", b"one", b"one").status == 200
    assert without_hash(main, "/private/body", b"two", b"3\r\ntwo\r\n0\r\n\r\n", **chunked).status == 200
    for signed, sent in [(b"one", b"other"), (b"", b"other"), (b"one", b"")]:
        assert without_hash(main, "/private/body", signed, sent).code == "SignatureDoesNotMatch"
    stranger = replace(main, signer=replace(main.signer, secret="wrong"))
    assert without_hash(stranger, "/private/body", b"one", b"one").code == "SignatureDoesNotMatch"
    assert without_hash(main, "/private/body", *[bytes(BODY_BYTES_MAX + 1)] * 2).code == "InvalidRequest"
    assert main.get("/private/body").body == b"two"


# Results and errors


def test_a_completion_reports_no_checksum_that_nobody_requested(main):
    upload = Upload(main, "/private/parts")
    upload.put(1, b"x")
    assert [each.tag for each in upload.complete().xml] == ["Location", "Bucket", "Key", "ETag"]


def test_a_repeated_completion_has_the_same_result(ours, main):
    for headers in ({}, {"x-amz-checksum-algorithm": "CRC32"}):
        upload = Upload(main, "/private/parts", headers)
        upload.put(1, b"x")
        first = upload.complete()
        assert (b"<ChecksumCRC32>" in first.body, upload.complete().body) == (bool(headers), first.body)


@pytest.mark.long
def test_minio_java_parses_every_result(store):
    java, class_path = from_maven("minio_java")
    programs({"javac": "default-jdk-headless"})
    command = [java, "-cp", class_path, JAVA, store.url, *DEFAULT_KEYS]
    done = subprocess.run(command, capture_output=True, text=True, timeout=5 * PATIENCE_S)
    listing = ["composed 10485762", "copy 5242881", "parts 5242881"]
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.splitlines() == [
        "listed true",
        'uploaded "92f3a08aa3b1d7eb318ab9c2fc4a6ec3-2"',
        "copied true",
        "composed true",
        *listing,
        *listing,
        "The specified key does not exist.",
        "BucketAlreadyOwnedByYou",
    ]


@pytest.mark.parametrize("bucket", ["/unversioned", "/versioned"])
def test_an_unknown_uuid_is_a_missing_version(main, nobody, bucket):
    main.put(bucket)
    if bucket == "/versioned":
        main.put(f"{bucket}?versioning", VERSIONING)
    main.put(f"{bucket}/k", b"content")
    target = f"{bucket}/k?versionId={UUID}"
    for answer in (
        main.get(target),
        main.get(f"{target}&tagging"),
        main.get(f"{target}&attributes", {"x-amz-object-attributes": "ETag"}),
        main.put(f"{bucket}/copy", headers={"x-amz-copy-source": target}),
    ):
        assert (answer.status, answer.code) == (404, "NoSuchVersion")
    assert (main.head(target).status, main.get(f"{bucket}/k?versionId={quote('no id')}").status) == (404, 400)
    assert (nobody.get(target).status, nobody.delete(target).status) == (403, 403)
    deleted = main.delete(target)
    assert (deleted.status, deleted.headers.get("x-amz-version-id", UUID)) == (204, UUID)
    assert main.get(f"{bucket}/k").body == b"content"
    assert len(main.get(f"{bucket}?versions").xml.findall("*/VersionId")) == 1


def test_requests_that_only_aws_refuses(main):
    assert (
        main.put("/anywhere", elements(CreateBucketConfiguration=elements(LocationConstraint="home")).encode()).status
        == 200
    )
    assert main.get("/anywhere?versions&key-marker=a&version-id-marker=").status == 200
    assert main.get("/anywhere?policyStatus").xml.findtext("IsPublic").lower() == "false"


def test_the_messages_are_minios(store, main, nobody):
    assert nobody.get("/private/k").texts("Message") == ["Access Denied."]
    assert store.client("unknown", "secret").get("/").texts("Message")[0].startswith("The Access Key Id you")
    assert main.get("/private/k?uploadId=x").texts("Message")[0].startswith("The specified multipart upload")
    assert main.ask("GET", "/private/k", off_s=3600).texts("Message")[0].endswith("the server's time is too large.")
