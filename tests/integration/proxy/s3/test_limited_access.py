"""The limits of tokens that were issued for access keys, and of users who have rights in named buckets."""

import json

import pytest

from tests.support.both_apis import USERS, Site
from tests.support.storage_nodes import StorageNodes

MAIN, APP, SECRET = "main:owner", "main:app", "s" * 40
RULES = (
    b"<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter/><Expiration><Days>1</Days></Expiration></Rule>"
    b"</LifecycleConfiguration>"
)


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    users = {**USERS, "user_main_app": "secret .read:shelf .write:inbox", "access_key_KEY1": f"{MAIN} {SECRET}"}
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1) as nodes:
        site = Site(nodes.proxy(), users)
        for name in ("shelf", "inbox", "inbox2"):
            assert site.s3(MAIN, "PUT", f"/{name}").status == site.s3(MAIN, "PUT", f"/{name}/a", b"a").status == 200
        yield site


@pytest.fixture(scope="module")
def with_key(site):
    """Sends a Swift API request with a token for an access key of the account's administrator."""
    token = site.get("/auth/v1.0", {"x-auth-user": "KEY1", "x-auth-key": SECRET}).headers["x-auth-token"]
    return lambda *request, **headers: site.swift(None, *request, x_auth_token=token, **headers)


def test_the_token_of_an_access_key_cannot_read_signing_keys(site, with_key):
    name = site.bucket()
    for path, header in (("", "x-account-meta-temp-url-key"), (f"/{name}", "x-container-meta-temp-url-key-2")):
        assert site.swift(MAIN, "POST", path, **{header: "key"}).status == 204
        assert site.swift(MAIN, "HEAD", path).headers[header] == "key"
        response = with_key("HEAD", path)
        assert response.status == 204 and header not in response.headers
    summary = json.loads(with_key("GET", f"/{name}", b"", "bucket-summary").body)
    assert (summary["is_owner"], summary["can_sign"]) == (True, False)
    assert json.loads(site.swift(MAIN, "GET", f"/{name}", query="bucket-summary").body)["can_sign"]


@pytest.mark.parametrize(
    ("path", "header", "value", "status"),
    [
        ("", "x-account-meta-temp-url-key", "key", 403),
        ("", "x-account-access-control", '{"admin": ["alt"]}', 403),
        ("/inbox2", "x-container-meta-temp-url-key", "key", 403),
        ("/inbox2", "x-container-sync-key", "key", 403),
        ("/inbox2", "x-remove-container-meta-quota-bytes", "x", 403),
        ("/inbox2", "x-history-location", "shelf", 403),
        ("/inbox2", "x-versions-enabled", "true", 204),
        ("/inbox2", "x-container-read", "alt", 204),
    ],
)
def test_the_token_of_an_access_key_changes_only_what_s3_can(with_key, path, header, value, status):
    assert with_key("POST", path, **{header: value}).status == status


def test_lifecycle_rules_need_their_permission(site, with_key):
    assert site.s3(APP, "PUT", "/inbox?lifecycle", RULES).status == 403
    assert site.swift(APP, "POST", "/inbox", RULES, "s3=lifecycle&method=PUT").status == 403
    assert site.swift(MAIN, "POST", "/inbox", x_container_sysmeta_objstore_lifecycle="{}").status == 204
    assert site.s3(MAIN, "GET", "/inbox?lifecycle").status == 404
    assert with_key("POST", "/inbox", RULES, "s3=lifecycle&method=PUT").status == 200
    assert site.s3(APP, "DELETE", "/inbox?lifecycle").status == 403


def test_rights_in_one_bucket_do_not_reach_another_indirectly(site):
    for header in ("x-symlink-target", "x-object-manifest"):
        assert site.swift(APP, "PUT", "/inbox/link", **{header: "inbox2/a"}).status == 403
        assert site.swift(MAIN, "PUT", "/inbox/link", **{header: "inbox2/a"}).status == 201
        assert site.swift(APP, "GET", "/inbox/link").status == site.s3(APP, "GET", "/inbox/link").status == 403
    assert site.swift(APP, "PUT", "/inbox/b", x_copy_from="inbox2/a").status == 403
    assert site.s3(APP, "PUT", "/inbox/b", x_amz_copy_source="inbox2/a").status == 403
    assert site.s3(APP, "PUT", "/inbox/b", x_amz_acl="public-read").status == 403
    assert site.swift(APP, "PUT", "/inbox/b", b'[{"path": "inbox2/a"}]', "multipart-manifest=put").status == 400
    assert site.swift(APP, "PUT", "/inbox/b", b'[{"path": "shelf/a"}]', "multipart-manifest=put").status == 403
    assert site.swift(MAIN, "PUT", "/inbox/b", b'[{"path": "shelf/a"}]', "multipart-manifest=put").status == 201
    site.swift(APP, "DELETE", "/inbox/b", query="multipart-manifest=delete")
    assert site.swift(APP, "POST", "", b"shelf/a\ninbox2/a\n", "bulk-delete").body.count(b"403") == 2
    assert site.swift(APP, "GET", "/shelf/a").body == b"a"


def test_a_user_finds_the_named_buckets_in_the_shared_list(site):
    found = json.loads(site.swift(APP, "GET", "", query="shared-buckets").body)
    assert [row["name"] for row in found["buckets"]] == ["inbox", "shelf"]
