"""The requests that the console sends with a token: S3 subresources, bucket summaries and shared buckets."""

import json

import pytest

from tests.support.both_apis import Site
from tests.support.storage_nodes import StorageNodes

MAIN, MEMBER, ALT = "main:owner", "main:member", "alt:owner"


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1) as nodes:
        yield Site(nodes.proxy())


def policy(bucket, principal, objects="*"):
    resource = f"arn:aws:s3:::{bucket}/{objects}"
    statement = {"Effect": "Allow", "Principal": {"AWS": principal}, "Action": "s3:GetObject", "Resource": resource}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()


def test_only_the_owner_changes_a_policy(site):
    name = site.bucket()
    text = policy(name, "*")
    assert site.swift(MAIN, "POST", f"/{name}", x_container_read=MEMBER, x_container_write=MEMBER).status == 204
    assert site.swift(MAIN, "POST", f"/{name}", text, "s3=policy&method=PUT").status == 204
    for who in (MEMBER, ALT, None):
        for method, query in (("GET", ""), ("POST", "&method=PUT"), ("POST", "&method=DELETE")):
            assert site.swift(who, method, f"/{name}", text * ("PUT" in query), f"s3=policy{query}").status == 403
    for method, query in (("GET", "s3=policy&method=DELETE"), ("POST", "s3=policy"), ("POST", "s3=&method=DELETE")):
        assert site.swift(MAIN, method, f"/{name}", query=query).status == 400
    assert b"MalformedPolicy" in site.swift(MAIN, "POST", f"/{name}", b"{", "s3=policy&method=PUT").body
    assert site.s3(MAIN, "GET", f"/{name}?policy").body == text


def test_versioning_and_the_tags_of_an_object_are_available_too(site):
    name = site.bucket()
    enabled = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    assert site.swift(ALT, "POST", f"/{name}", enabled, "s3=versioning&method=PUT").status == 403
    assert site.swift(MAIN, "POST", f"/{name}", enabled, "s3=versioning&method=PUT").status == 200
    assert b"Enabled" in site.s3(MAIN, "GET", f"/{name}?versioning").body
    site.s3(MAIN, "PUT", f"/{name}/o", b"x", x_amz_tagging="a=moon")
    assert b"moon" in site.swift(MAIN, "GET", f"/{name}", query="s3=tagging&key=o").body


def test_a_user_finds_exactly_the_buckets_that_are_shared_with_them(site):
    lists = {"s-private": "", "s-public": ".r:*,.rlistings", "s-both": f".r:*,.rlistings,{MEMBER}", "s-other": ALT}
    for name, readers in {**lists, "s-part": ""}.items():
        assert site.swift(MAIN, "PUT", f"/{name}", x_container_read=readers).status == 201
    site.s3(MAIN, "PUT", "/s-part?policy", policy("s-part", "arn:aws:iam::main:user/member", "home/*"))

    def shared(who):
        found = json.loads(site.swift(who, "GET", "", query="shared-buckets&prefix=s-").body)
        assert found["is_complete"]
        return [row["name"] for row in found["buckets"]]

    assert (shared(MEMBER), shared(ALT), shared(MAIN)) == (["s-both", "s-part"], ["s-other"], [])
    assert site.swift(None, "GET", "", query="shared-buckets").status == 401
    for name in ("s-private", "s-missing"):
        assert site.swift(MEMBER, "GET", f"/{name}", query="bucket-summary").status == 403
    summary = json.loads(site.swift(MEMBER, "GET", "/s-both", query="bucket-summary").body)
    assert (summary["rights"], summary["is_owner"], summary["is_public"]) == (["list", "read"], False, True)
    assert summary["trash_days"] == 0


def test_only_the_owner_sets_the_public_level_which_replaces_a_public_acl(site):
    def put_level(who, level):
        return site.swift(who, "POST", f"/{name}", level, "s3=publicLevel&method=PUT").status

    name = site.bucket()
    assert site.s3(MAIN, "PUT", f"/{name}?acl", x_amz_acl="public-read-write").status == 200
    assert site.s3(None, "PUT", f"/{name}/o", b"x").status == 200
    assert [put_level(who, b"no") for who in (MEMBER, ALT, None)] == [403] * 3
    assert [put_level(MAIN, level) for level in (b"write", b"\xff", b"", b"List\r\n")] == [400, 400, 400, 204]
    assert (site.s3(None, "GET", f"/{name}").status, site.s3(None, "PUT", f"/{name}/o", b"x").status) == (200, 403)
    assert put_level(MAIN, b"no") == 204
    assert (site.s3(None, "GET", f"/{name}").status, site.s3(MAIN, "GET", f"/{name}?policy").status) == (403, 404)


def test_only_a_reader_learns_the_encryption_of_an_object(site):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}/o", b"x")
    cases = ((MAIN, "&key=o"), (MAIN, "&key=missing"), (MAIN, ""), (MEMBER, "&key=o"), (ALT, "&key=missing"))
    found = [site.swift(who, "GET", f"/{name}", query=f"s3=objectEncryption{key}").status for who, key in cases]
    assert found == [200, 404, 400, 403, 403]


def test_only_a_reader_learns_the_storage_class_and_only_the_owner_the_website_host(site):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}/o", b"x", x_amz_storage_class="STANDARD_IA")
    query = "s3=objectStorageClass&key=o"
    assert site.swift(MEMBER, "GET", f"/{name}", query=query).status == 403
    site.swift(MAIN, "POST", f"/{name}", x_container_read=MEMBER)
    assert b">STANDARD_IA<" in site.swift(MEMBER, "GET", f"/{name}", query=query).body
    found = [site.swift(who, "GET", f"/{name}", query="s3=websiteHost").status for who in (MAIN, MEMBER, None)]
    assert found == [200, 403, 403]


def test_deleting_a_version_needs_its_id_and_the_permission(site):
    def delete(who, version):
        return site.swift(who, "POST", f"/{name}", query=f"s3=objectVersion&method=DELETE&key=o{version}").status

    name = site.bucket()
    site.swift(MAIN, "POST", f"/{name}", x_versions_enabled="true", x_container_read=MEMBER)
    version = "&versionId=" + site.s3(MAIN, "PUT", f"/{name}/o", b"x").headers["x-amz-version-id"]
    assert [delete(who, version) for who in (MEMBER, ALT, None)] == [403] * 3
    assert [delete(MAIN, each) for each in ("", "&versionId=", version)] == [400, 400, 204]
    assert b"<Key>" not in site.s3(MAIN, "GET", f"/{name}?versions").body
    assert site.swift(MAIN, "DELETE", f"/{name}").status == 204
    assert delete(MAIN, version) == 404
