"""Access control through both APIs: ACLs, policies, blocked public access and ownership (objstore/proxy/s3/access)."""

import hmac
import json

import pytest

from tests.support.both_apis import Site
from tests.support.storage_nodes import StorageNodes

MAIN, MEMBER, ALT, GUEST, STRANGER = "main:owner", "main:member", "alt:owner", "alt:guest", None


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1) as running:
        yield running


@pytest.fixture(scope="module")
def site(nodes):
    return Site(nodes.proxy())


@pytest.mark.parametrize("header", ["x_auth_token", "x_storage_token", "x_auth_user"])
def test_a_token_neither_hides_a_public_object_nor_identifies_an_s3_client(site, header):
    bucket = site.bucket()
    site.s3(MAIN, "PUT", f"/{bucket}/public", b"x", x_amz_acl="public-read")
    site.s3(MAIN, "PUT", f"/{bucket}/AUTH_main/b/c", b"x", x_amz_acl="public-read")
    site.s3(MAIN, "PUT", f"/{bucket}/private", b"x")
    valid = site.get("/auth/v1.0", {"x-auth-user": MAIN, "x-auth-key": "secret"}).headers["x-auth-token"]
    for token in ("of an application", "eyJhbGciOiJub25lIn0.e30.", "", valid):
        for key in ("public", "AUTH_main/b/c"):
            assert site.s3(STRANGER, "GET", f"/{bucket}/{key}", **{header: token}).body == b"x"
        for who in (STRANGER, ALT):
            for method, path in (("GET", "/private"), ("GET", ""), ("GET", "?policy"), ("DELETE", "/public")):
                assert site.s3(who, method, f"/{bucket}{path}", **{header: token}).status == 403


def test_a_bucket_is_private(site):
    name = site.bucket()
    assert site.s3(MAIN, "PUT", f"/{name}/o", b"mine").status == 200
    for who in (ALT, STRANGER, MEMBER):
        assert site.s3(who, "GET", f"/{name}/o").status == 403
        assert site.s3(who, "GET", f"/{name}").status == 403
        assert site.s3(who, "PUT", f"/{name}/o", b"theirs").status == 403
    assert f"<Name>{name}</Name>".encode() in site.s3(MAIN, "GET", "/").body
    assert site.s3(MEMBER, "GET", "/").status == 403
    assert b"<Permission>FULL_CONTROL</Permission>" in site.s3(MAIN, "GET", f"/{name}?acl").body


def acl_document(owner, *grants):
    listed = "".join(
        f'<Grant><Grantee xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance" xsi:type="CanonicalUser">'
        f"<ID>{name}</ID></Grantee><Permission>{permission}</Permission></Grant>"
        for permission, name in grants
    )
    text = f"<AccessControlPolicy><Owner><ID>{owner}</ID></Owner><AccessControlList>{listed}</AccessControlList>"
    return f"{text}</AccessControlPolicy>".encode()


def policy(bucket, *statements):
    base = {"Effect": "Allow", "Principal": "*", "Resource": [f"arn:aws:s3:::{bucket}", f"arn:aws:s3:::{bucket}/*"]}
    return json.dumps({"Version": "2012-10-17", "Statement": [base | each for each in statements]}).encode()


def code(answer):
    return answer.status, answer.body.partition(b"<Code>")[2].partition(b"</Code>")[0].decode()


# ACLs of buckets


def test_who_may_list_may_not_read(site):
    name = site.bucket(x_amz_acl="public-read")
    site.s3(MAIN, "PUT", f"/{name}/closed", b"x")
    site.s3(MAIN, "PUT", f"/{name}/open", b"seen", x_amz_acl="public-read")
    assert site.s3(STRANGER, "GET", f"/{name}").status == 200
    assert site.s3(STRANGER, "GET", f"/{name}/closed").status == 403
    assert site.s3(STRANGER, "GET", f"/{name}/open").body == b"seen"
    assert site.s3(STRANGER, "GET", f"/{name}/gone").status == 404
    assert site.s3(STRANGER, "PUT", f"/{name}/new", b"x").status == 403


def test_whether_there_is_an_object_is_told_to_who_may_list(site):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}/open", b"seen", x_amz_acl="public-read")
    assert site.s3(ALT, "GET", f"/{name}/open").body == b"seen"
    assert site.s3(ALT, "GET", f"/{name}/gone").status == 403


def test_grants_to_accounts_and_users(site):
    name = site.bucket(x_amz_grant_read='id="alt"', x_amz_grant_write="id=alt:guest")
    assert [site.s3(who, "GET", f"/{name}").status for who in (ALT, GUEST, MEMBER, STRANGER)] == [200, 200, 403, 403]
    assert [site.s3(who, "PUT", f"/{name}/o", b"x").status for who in (ALT, GUEST, STRANGER)] == [403, 200, 403]
    assert site.s3(GUEST, "DELETE", f"/{name}/o").status == 204


def test_who_may_change_the_acl(site):
    name = site.bucket()
    document = acl_document("main", ("FULL_CONTROL", "main"), ("WRITE_ACP", "alt"))
    assert site.s3(ALT, "PUT", f"/{name}?acl", x_amz_acl="public-read").status == 403
    assert site.s3(MAIN, "PUT", f"/{name}?acl", document).status == 200
    assert site.s3(ALT, "GET", f"/{name}?acl").status == 403
    assert site.s3(ALT, "PUT", f"/{name}?acl", x_amz_acl="public-read").status == 200
    assert site.s3(ALT, "PUT", f"/{name}?acl", x_amz_acl="private").status == 403
    assert b"AllUsers" in site.s3(MAIN, "GET", f"/{name}?acl").body


def test_both_apis_show_one_acl(site):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}/o", b"x")
    site.swift(MAIN, "POST", f"/{name}", x_container_read=".r:*,.rlistings", x_container_write="alt:guest")
    shown = site.s3(MAIN, "GET", f"/{name}?acl").body
    assert b"global/AllUsers</URI>" in shown and b"<ID>alt:guest</ID>" in shown
    assert site.s3(STRANGER, "GET", f"/{name}/o").status == 200
    # What was read and is put again changes nothing.
    assert site.s3(MAIN, "PUT", f"/{name}?acl", shown).status == 200
    assert site.s3(STRANGER, "GET", f"/{name}/o").status == 200
    site.s3(MAIN, "PUT", f"/{name}?acl", x_amz_grant_write="id=alt", x_amz_grant_full_control="id=main")
    lists = site.swift(MAIN, "HEAD", f"/{name}").headers
    assert (lists.get("x-container-read"), lists["x-container-write"]) == (None, "alt")
    assert site.s3(STRANGER, "GET", f"/{name}/o").status == 403
    # A list that is set replaces it.
    site.s3(MAIN, "PUT", f"/{name}?acl", x_amz_acl="public-read")
    assert site.swift(STRANGER, "GET", f"/{name}").status == 200
    site.swift(MAIN, "POST", f"/{name}", x_container_read="alt")
    assert site.swift(STRANGER, "GET", f"/{name}").status == 401


@pytest.mark.long
@pytest.mark.parametrize("read", [".r:*", ".r:example.com", ".r:*,.rlistings,.r:-example.com"])
def test_private_ends_what_s3_has_no_word_for(site, read):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}/o", b"x")
    site.swift(MAIN, "POST", f"/{name}", x_container_read=read)
    asked = {"referer": "http://example.com/"} if read == ".r:example.com" else {}
    assert site.swift(STRANGER, "GET", f"/{name}/o", **asked).status == 200
    site.s3(MAIN, "PUT", f"/{name}?acl", x_amz_acl="private")
    assert site.swift(STRANGER, "GET", f"/{name}/o", **asked).status == 401


@pytest.mark.parametrize(
    ("headers", "body", "expected"),
    [
        ({"x_amz_acl": "public-ready"}, b"", (400, "InvalidArgument")),
        ({"x_amz_acl": "private", "x_amz_grant_read": "id=a"}, b"", (400, "InvalidRequest")),
        ({"x_amz_grant_read": "somebody"}, b"", (400, "InvalidArgument")),
        ({"x_amz_grant_read": 'uri="http://example.com/all"'}, b"", (400, "InvalidArgument")),
        ({"x_amz_grant_read": 'emailAddress="a@example.com"'}, b"", (400, "UnresolvableGrantByEmailAddress")),
        ({}, b"", (400, "MissingSecurityHeader")),
        ({"x_amz_acl": "private"}, acl_document("main"), (400, "UnexpectedContent")),
        ({}, acl_document("alt", ("READ", "alt")), (403, "AccessDenied")),
        ({}, acl_document("main", ("EAT", "alt")), (400, "MalformedACLError")),
        ({}, b"<AccessControlPolicy/>", (400, "MalformedACLError")),
        ({}, b"<!DOCTYPE a [<!ENTITY b 'c'>]><AccessControlPolicy/>", (400, "MalformedXML")),
        ({}, acl_document("main", *(("READ", f"a{number}") for number in range(101))), (400, "InvalidRequest")),
    ],
)
def test_an_acl_that_is_none(site, headers, body, expected):
    name = site.bucket()
    assert code(site.s3(MAIN, "PUT", f"/{name}?acl", body, **headers)) == expected
    site.s3(MAIN, "PUT", f"/{name}/o", b"x")
    assert code(site.s3(MAIN, "PUT", f"/{name}/o?acl", body, **headers)) == expected


def test_what_an_acl_says_of_the_owner_is_not_for_every_user_of_the_account(site):
    name = site.bucket(x_amz_acl="authenticated-read")
    site.s3(MAIN, "PUT", f"/{name}/o", b"x", x_amz_acl="bucket-owner-full-control")
    assert [site.s3(MEMBER, *each).status for each in (("GET", f"/{name}"), ("GET", f"/{name}/o"))] == [200, 403]
    assert site.s3(MEMBER, "PUT", f"/{name}/o", b"y").status == 403
    assert site.s3(MEMBER, "GET", f"/{name}?acl").status == 403


# ACLs of objects


@pytest.mark.long
def test_an_objects_acl_holds_for_both_apis_and_survives_what_it_does_not_concern(site):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}/o", b"seen", x_amz_meta_color="red", x_amz_acl="private")
    assert site.s3(MAIN, "PUT", f"/{name}/o?acl", x_amz_acl="public-read").status == 200
    found = site.s3(MAIN, "GET", f"/{name}/o")
    assert (found.body, found.headers["x-amz-meta-color"]) == (b"seen", "red")
    assert site.swift(STRANGER, "GET", f"/{name}/o").body == b"seen"
    # A Swift API client that changes the metadata is unaware of it.
    assert site.swift(MAIN, "POST", f"/{name}/o", x_object_meta_color="blue").status == 202
    assert site.s3(STRANGER, "GET", f"/{name}/o").status == 200
    assert site.s3(MAIN, "PUT", f"/{name}/o?acl", x_amz_acl="private").status == 200
    assert site.swift(MAIN, "POST", f"/{name}/o", x_object_meta_color="green").status == 202
    assert site.swift(STRANGER, "GET", f"/{name}/o").status == 401


def test_a_new_body_and_a_copy_are_private(site):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}/o", b"open", x_amz_acl="public-read")
    site.swift(MAIN, "COPY", f"/{name}/o", destination=f"{name}/copy")
    site.s3(MAIN, "PUT", f"/{name}/copy2", x_amz_copy_source=f"{name}/o")
    site.s3(MAIN, "PUT", f"/{name}/copy3", x_amz_copy_source=f"{name}/o", x_amz_acl="public-read")
    site.s3(MAIN, "PUT", f"/{name}/o", b"closed")
    seen = [site.s3(STRANGER, "GET", f"/{name}/{key}").status for key in ("o", "copy", "copy2", "copy3")]
    assert seen == [403, 403, 403, 200]


def test_an_object_with_versions_has_the_acl_of_the_current_one(site):
    name = site.bucket()
    site.swift(MAIN, "POST", f"/{name}", x_versions_enabled="true")
    site.s3(MAIN, "PUT", f"/{name}/o", b"open", x_amz_acl="public-read")
    assert site.s3(STRANGER, "GET", f"/{name}/o").body == b"open"
    site.s3(MAIN, "PUT", f"/{name}/o", b"closed")
    assert site.s3(STRANGER, "GET", f"/{name}/o").status == 403
    assert site.s3(MAIN, "PUT", f"/{name}/o?acl", x_amz_acl="public-read").status == 200
    assert site.s3(STRANGER, "GET", f"/{name}/o").body == b"closed"


def test_whoever_may_not_write_cannot_have_the_servers_look_for_acls_of_objects(nodes, site):
    name, mark = site.bucket(), "x-container-sysmeta-objstore-object-acls"
    assert site.s3(ALT, "PUT", f"/{name}/o", b"x", x_amz_acl="public-read").status == 403
    assert mark not in nodes.proxy().head(f"/v1/AUTH_main/{name}").headers
    assert site.s3(MAIN, "PUT", f"/{name}/o", b"x", x_amz_acl="public-read").status == 200
    assert nodes.proxy().head(f"/v1/AUTH_main/{name}").headers[mark] == "owners-listed"


# Owners of objects in other people's buckets


@pytest.mark.long
@pytest.mark.parametrize(
    ("ownership", "acl", "owner"),
    [
        (None, None, "main"),
        (None, "private", "alt"),
        ("ObjectWriter", None, "alt"),
        ("ObjectWriter", "bucket-owner-full-control", "alt"),
        ("BucketOwnerPreferred", None, "alt"),
        ("BucketOwnerPreferred", "bucket-owner-full-control", "main"),
        ("BucketOwnerEnforced", None, "main"),
        ("BucketOwnerEnforced", "bucket-owner-full-control", "main"),
    ],
)
def test_who_owns_what_somebody_else_wrote(site, ownership, acl, owner):
    name = site.bucket(**({"x_amz_object_ownership": ownership} if ownership else {}))
    site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, {"Action": ["s3:PutObject", "s3:PutObjectAcl"]}))
    assert site.s3(ALT, "PUT", f"/{name}/o", b"theirs", **({"x_amz_acl": acl} if acl else {})).status == 200
    assert f"<Owner><ID>{owner}</ID>".encode() in site.s3(MAIN, "GET", f"/{name}/o?acl").body
    assert site.s3(ALT, "GET", f"/{name}/o").status == (200 if owner == "alt" else 403)
    assert site.s3(MAIN, "GET", f"/{name}/o").body == b"theirs"


def test_ownership_is_set_read_and_removed(site):
    name = site.bucket()
    rule = "<OwnershipControls><Rule><ObjectOwnership>{}</ObjectOwnership></Rule></OwnershipControls>"
    assert code(site.s3(MAIN, "GET", f"/{name}?ownershipControls")) == (404, "OwnershipControlsNotFoundError")
    assert code(site.s3(MAIN, "PUT", f"/{name}?ownershipControls", rule.format("Mine").encode()))[0] == 400
    site.s3(MAIN, "PUT", f"/{name}?acl", x_amz_acl="public-read")
    enforced = rule.format("BucketOwnerEnforced").encode()
    refused = site.s3(MAIN, "PUT", f"/{name}?ownershipControls", enforced)
    assert code(refused) == (400, "InvalidBucketAclWithObjectOwnership")
    site.s3(MAIN, "PUT", f"/{name}?acl", x_amz_acl="private")
    assert site.s3(MAIN, "PUT", f"/{name}?ownershipControls", enforced).status == 200
    assert b"BucketOwnerEnforced" in site.s3(MAIN, "GET", f"/{name}?ownershipControls").body
    for target in (f"/{name}?acl", f"/{name}/o"):
        assert code(site.s3(MAIN, "PUT", target, x_amz_acl="public-read")) == (400, "AccessControlListNotSupported")
    assert site.s3(MAIN, "DELETE", f"/{name}?ownershipControls").status == 204
    assert site.s3(MAIN, "PUT", f"/{name}/o", x_amz_acl="public-read").status == 200


# Policies


def test_a_policy_lets_in_by_both_apis(site):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}/a/o", b"x")
    site.s3(MAIN, "PUT", f"/{name}/b", b"x")
    text = policy(
        name,
        {
            "Action": "s3:GetObject",
            "Resource": f"arn:aws:s3:::{name}/a/*",
            "Principal": {"AWS": "arn:aws:iam::alt:root"},
        },
        {"Action": "s3:ListBucket", "Condition": {"StringEquals": {"s3:prefix": "a/"}}},
    )
    assert site.s3(MAIN, "PUT", f"/{name}?policy", text).status == 204
    for ask in (site.s3, site.swift):
        assert [ask(ALT, "GET", f"/{name}/{key}").status for key in ("a/o", "b")] == [200, 403]
        assert ask(ALT, "PUT", f"/{name}/a/o", b"y").status == 403
    assert site.s3(STRANGER, "GET", f"/{name}?prefix=a/").status == 200
    assert site.s3(STRANGER, "GET", f"/{name}").status == 403
    assert site.swift(STRANGER, "GET", f"/{name}", query="prefix=a/").status == 200
    assert site.swift(STRANGER, "GET", f"/{name}").status == 401


def test_a_policy_that_denies_keeps_everybody_out_by_both_apis(site):
    name = site.bucket(x_amz_acl="public-read")
    site.s3(MAIN, "PUT", f"/{name}/o", b"x", x_amz_acl="public-read")
    site.swift(MAIN, "POST", f"/{name}", x_container_meta_temp_url_key="k", x_container_read=".r:*,alt")
    site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, {"Effect": "Deny", "Action": ["s3:GetObject*", "s3:Delete*"]}))
    for ask in (site.s3, site.swift):
        for who in (MAIN, ALT, STRANGER):
            assert ask(who, "GET", f"/{name}/o").status == 403, (ask, who)
            assert ask(who, "HEAD", f"/{name}/o").status == 403
        assert ask(MAIN, "DELETE", f"/{name}/o").status == 403
        assert ask(MAIN, "PUT", f"/{name}/o", b"y").status in (200, 201)
    assert site.swift(MAIN, "COPY", f"/{name}/o", destination=f"{name}/copy").status == 403
    assert site.s3(MAIN, "PUT", f"/{name}/copy", x_amz_copy_source=f"{name}/o").status == 403


def test_a_temporary_url_is_no_way_around_a_policy(site):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}/o", b"x")
    site.swift(MAIN, "POST", f"/{name}", x_container_meta_temp_url_key="k")
    path = f"/v1/AUTH_main/{name}/o"
    signature = hmac.digest(b"k", f"GET\n4000000000\n{path}".encode(), "sha256").hex()
    query = f"temp_url_sig={signature}&temp_url_expires=4000000000"
    assert site.get(path, query=query).body == b"x"
    site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, {"Effect": "Deny", "Action": "s3:GetObject"}))
    assert site.get(path, query=query).status == 403


def test_an_older_version_is_no_way_around_a_policy(site):
    name = site.bucket()
    site.swift(MAIN, "POST", f"/{name}", x_versions_enabled="true")
    old = site.swift(MAIN, "PUT", f"/{name}/o", b"old").headers["x-object-version-id"]
    site.swift(MAIN, "PUT", f"/{name}/o", b"new")
    deny = {"Effect": "Deny", "Action": ["s3:GetObjectVersion", "s3:DeleteObjectVersion"]}
    site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, deny))
    for method in ("GET", "DELETE"):
        assert site.swift(MAIN, method, f"/{name}/o", query=f"version-id={old}").status == 403
        assert site.s3(MAIN, method, f"/{name}/o?versionId={old}").status == 403
    assert site.swift(MAIN, "GET", f"/{name}/o").body == b"new"
    allow = {"Action": "s3:GetObjectVersion", "Principal": {"AWS": "alt"}}
    site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, allow))
    assert site.s3(ALT, "GET", f"/{name}/o?versionId={old}").body == b"old"
    assert site.s3(ALT, "GET", f"/{name}/o").status == 403


def test_nobody_locks_himself_out(site):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, {"Effect": "Deny", "Action": "s3:*"}))
    assert site.s3(MAIN, "GET", f"/{name}").status == 403
    assert site.swift(MAIN, "POST", f"/{name}", x_container_read=".r:*").status == 403
    assert site.swift(MAIN, "DELETE", f"/{name}").status == 403
    assert site.s3(ALT, "DELETE", f"/{name}?policy").status == 403
    assert site.s3(MAIN, "GET", f"/{name}?policy").status == 200
    assert site.s3(MAIN, "DELETE", f"/{name}?policy").status == 204
    assert site.s3(MAIN, "GET", f"/{name}").status == 200


def test_reading_a_policy_takes_more_than_reading_the_bucket(site):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, {"Action": "s3:GetObject"}))
    site.swift(MAIN, "POST", f"/{name}", x_container_read=".r:*,.rlistings,alt")
    for who in (ALT, STRANGER, MEMBER):
        for method, what in (("GET", "policy"), ("GET", "acl"), ("DELETE", "policy"), ("GET", "publicAccessBlock")):
            assert site.s3(who, method, f"/{name}?{what}").status == 403, (who, what)


def test_an_account_that_is_shared_for_reading_or_writing_shares_no_policies(site):
    name = site.bucket()
    shared = json.dumps({"read-write": ["alt:guest"], "read-only": ["alt:owner"]})
    site.swift(MAIN, "POST", "", x_account_access_control=shared)
    try:
        assert site.swift(GUEST, "PUT", f"/{name}/o", b"x").status == 201
        for who in (ALT, GUEST):
            assert site.swift(who, "GET", f"/{name}").status == 200
            assert site.s3(who, "PUT", f"/{name}?policy", policy(name, {"Action": "s3:GetObject"})).status == 403
            assert site.s3(who, "PUT", f"/{name}?acl", x_amz_acl="public-read").status == 403
            assert site.s3(who, "PUT", f"/{name}/o?acl", x_amz_acl="public-read").status == 403
    finally:
        site.swift(MAIN, "POST", "", x_remove_account_access_control="x")


def test_a_policy_comes_back_as_it_was_put(site):
    name = site.bucket()
    text = b" \n" + policy(name, {"Action": "s3:GetObject", "Sid": "caf\u00e9 " * 2000})
    assert 10_000 < len(text) < 20_480
    assert code(site.s3(MAIN, "GET", f"/{name}?policy")) == (404, "NoSuchBucketPolicy")
    assert site.s3(MAIN, "PUT", f"/{name}?policy", text).status == 204
    assert site.s3(MAIN, "GET", f"/{name}?policy").body == text
    for wrong in (b"{}", b"\xff", b" " * 20_481, policy("other", {"Action": "s3:GetObject"})):
        assert code(site.s3(MAIN, "PUT", f"/{name}?policy", wrong)) == (400, "MalformedPolicy")
    assert site.s3(MAIN, "GET", f"/{name}?policy").body == text


def test_an_acl_in_a_put_needs_the_right_to_set_one(site):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, {"Action": "s3:PutObject"}))
    assert site.s3(ALT, "PUT", f"/{name}/o", b"x").status == 200
    assert site.s3(ALT, "PUT", f"/{name}/o", b"x", x_amz_acl="public-read").status == 403


def tagging(**tags):
    listed = "".join(f"<Tag><Key>{key}</Key><Value>{value}</Value></Tag>" for key, value in tags.items())
    return f"<Tagging><TagSet>{listed}</TagSet></Tagging>".encode()


def test_conditions_on_the_tags_that_an_object_has(site):
    name = site.bucket()
    for key, tags in (("open", "Security=public&a=b"), ("closed", "Security=private"), ("plain", "")):
        site.s3(MAIN, "PUT", f"/{name}/{key}", b"x", **({"x_amz_tagging": tags} if tags else {}))
    said = {"StringEquals": {"s3:ExistingObjectTag/security": "public"}}
    site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, {"Action": "s3:GetObject", "Condition": said}))
    for ask in (site.s3, site.swift):
        assert [ask(ALT, "GET", f"/{name}/{key}").status for key in ("open", "closed", "plain", "gone")] == [200] + [
            403
        ] * 3
    deny = {"Effect": "Deny", "Action": "s3:GetObject", "Condition": {"StringNotEquals": said["StringEquals"]}}
    site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, deny))
    assert [site.s3(MAIN, "GET", f"/{name}/{key}").status for key in ("open", "closed", "plain")] == [200, 403, 403]


def test_conditions_on_the_tags_that_somebody_sets(site):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}/o", b"x")
    both = {"Action": ["s3:PutObject", "s3:PutObjectTagging"]}
    said = {"StringEquals": {"s3:RequestObjectTag/a": "b"}}
    site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, {**both, "Condition": said}))
    assert site.s3(ALT, "PUT", f"/{name}/new", b"x", x_amz_tagging="a=b").status == 200
    assert site.s3(ALT, "PUT", f"/{name}/new", b"x", x_amz_tagging="a=c").status == 403
    assert site.s3(ALT, "PUT", f"/{name}/o?tagging", tagging(a="b")).status == 200
    assert site.s3(ALT, "PUT", f"/{name}/o?tagging", tagging(a="c")).status == 403


def test_an_acl_and_tags_leave_each_other_alone(site):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}/o", b"x", x_amz_acl="public-read")
    site.s3(MAIN, "PUT", f"/{name}/o?tagging", tagging(a="b"))
    assert site.s3(STRANGER, "GET", f"/{name}/o").status == 200
    site.s3(MAIN, "PUT", f"/{name}/o?acl", x_amz_acl="private")
    assert b"<Key>a</Key>" in site.s3(MAIN, "GET", f"/{name}/o?tagging").body


def test_a_policy_can_grant_a_setting(site):
    name = site.bucket()
    assert site.s3(ALT, "GET", f"/{name}?encryption").status == 403
    site.s3(
        MAIN,
        "PUT",
        f"/{name}?policy",
        policy(name, {"Action": ["s3:GetEncryptionConfiguration", "s3:PutBucketTagging"]}),
    )
    assert site.s3(ALT, "GET", f"/{name}?encryption").status == 404
    assert site.s3(ALT, "PUT", f"/{name}?tagging", tagging(a="b")).status == 200
    assert site.s3(ALT, "GET", f"/{name}?tagging").status == 403


def test_conditions_see_the_headers_of_s3_and_no_forwarded_address(site):
    """RustFS CVE-2026-21862 believed X-Forwarded-For."""
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}/o", b"x")
    near = {"Action": "s3:GetObject", "Condition": {"IpAddress": {"aws:SourceIp": "10.0.0.0/8"}}}
    only = {"Action": "s3:PutObject", "Condition": {"StringEquals": {"s3:x-amz-metadata-directive": "COPY"}}}
    site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, near, only))
    assert site.s3(STRANGER, "GET", f"/{name}/o", x_forwarded_for="10.0.0.1").status == 403
    source = site.bucket()
    site.s3(MAIN, "PUT", f"/{source}/o", b"x")
    site.s3(MAIN, "PUT", f"/{source}?policy", policy(source, {"Action": "s3:GetObject"}))
    copy = {"x_amz_copy_source": f"{source}/o"}
    assert site.s3(ALT, "PUT", f"/{name}/new", **copy, x_amz_metadata_directive="COPY").status == 200
    assert site.s3(ALT, "PUT", f"/{name}/new", **copy).status == 403
    assert site.s3(ALT, "PUT", f"/{name}/new", b"x").status == 403


# Public access


def block(*names):
    said = "".join(f"<{name}>true</{name}>" for name in names)
    return f"<PublicAccessBlockConfiguration>{said}</PublicAccessBlockConfiguration>".encode()


def test_a_block_of_public_access_is_set_read_and_removed(site):
    name = site.bucket()
    assert code(site.s3(MAIN, "GET", f"/{name}?publicAccessBlock")) == (404, "NoSuchPublicAccessBlockConfiguration")
    for wanted in ((), ("IgnorePublicAcls", "BlockPublicPolicy")):
        assert site.s3(MAIN, "PUT", f"/{name}?publicAccessBlock", block(*wanted)).status == 200
        shown = site.s3(MAIN, "GET", f"/{name}?publicAccessBlock").body.decode()
        known = ("BlockPublicAcls", "IgnorePublicAcls", "BlockPublicPolicy", "RestrictPublicBuckets")
        assert tuple(part for part in known if f"<{part}>true" in shown) == wanted
    assert site.s3(MAIN, "DELETE", f"/{name}?publicAccessBlock").status == 204
    assert site.s3(MAIN, "GET", f"/{name}?publicAccessBlock").status == 404


def test_public_acls_and_policies_are_refused(site):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}?publicAccessBlock", block("BlockPublicAcls", "BlockPublicPolicy"))
    assert site.s3(MAIN, "PUT", f"/{name}?acl", x_amz_acl="public-read").status == 403
    assert site.s3(MAIN, "PUT", f"/{name}/o", x_amz_acl="public-read").status == 403
    assert site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, {"Action": "s3:GetObject"})).status == 403
    assert site.swift(MAIN, "POST", f"/{name}", x_container_read=".ref:*").status == 403
    assert site.swift(MAIN, "POST", f"/{name}", x_container_read="alt").status == 204
    assert site.s3(MAIN, "PUT", f"/{name}/o", x_amz_acl="private").status == 200


def test_public_access_that_is_there_ends(site):
    name = site.bucket(x_amz_acl="public-read")
    site.s3(MAIN, "PUT", f"/{name}/o", b"x", x_amz_acl="public-read")
    site.s3(MAIN, "PUT", f"/{name}?publicAccessBlock", block("IgnorePublicAcls"))
    assert [site.s3(STRANGER, "GET", f"/{name}{key}").status for key in ("", "/o")] == [403, 403]
    site.swift(MAIN, "POST", f"/{name}", x_container_read=".r:*,.rlistings")
    assert site.swift(STRANGER, "GET", f"/{name}/o").status == 401
    site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, {"Action": "s3:GetObject"}))
    assert site.s3(STRANGER, "GET", f"/{name}/o").status == 200
    site.s3(MAIN, "PUT", f"/{name}?publicAccessBlock", block("IgnorePublicAcls", "RestrictPublicBuckets"))
    site.swift(MAIN, "POST", f"/{name}", x_remove_container_read="x")
    assert [site.s3(who, "GET", f"/{name}/o").status for who in (STRANGER, ALT, MEMBER)] == [403, 403, 200]


@pytest.mark.parametrize(
    ("acl", "statement", "expected"),
    [
        ("private", {"Principal": {"AWS": "test"}}, b"false"),
        ("public-read", {"Principal": {"AWS": "test"}}, b"true"),
        ("private", {}, b"true"),
    ],
    ids=["neither", "by its ACL", "by its policy"],
)
def test_whether_a_bucket_is_public(site, acl, statement, expected):
    name = site.bucket(x_amz_acl=acl)
    assert code(site.s3(MAIN, "GET", f"/{name}?policyStatus")) == (404, "NoSuchBucketPolicy")
    site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, {"Action": "s3:GetObject"} | statement))
    assert b"<IsPublic>%b</IsPublic>" % expected in site.s3(MAIN, "GET", f"/{name}?policyStatus").body


def test_a_bucket_whose_objects_anyone_may_read_through_a_swift_acl_is_public(site):
    name = site.bucket()
    site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, {"Action": "s3:GetObject", "Principal": {"AWS": "test"}}))
    assert site.swift(MAIN, "POST", f"/{name}", x_container_read=".r:*").status == 204
    assert b"<IsPublic>true</IsPublic>" in site.s3(MAIN, "GET", f"/{name}?policyStatus").body


def test_new_buckets_as_aws_makes_them(nodes):
    site = Site(nodes.proxy(), aws_bucket_defaults="yes")
    name = site.bucket()
    assert site.s3(MAIN, "PUT", f"/{name}/o", b"x").status == 200
    assert code(site.s3(MAIN, "PUT", f"/{name}/o", x_amz_acl="public-read")) == (400, "AccessControlListNotSupported")
    assert site.s3(MAIN, "GET", f"/{name}?publicAccessBlock").body.count(b"true") == 4
    refused = site.s3(MAIN, "PUT", f"/{name}-2", x_amz_acl="public-read")
    assert code(refused) == (400, "InvalidBucketAclWithObjectOwnership")


def test_cve_2026_71192_headers_of_the_storage_api_mean_nothing_in_a_request_of_s3(site):
    name = site.bucket(x_container_read=".r:*,.rlistings", x_container_sysmeta_objstore_policy="1:x")
    secret = site.bucket()
    site.s3(MAIN, "PUT", f"/{secret}/o", b"secret")
    site.s3(MAIN, "PUT", f"/{name}/o", b"x", x_object_manifest=f"{secret}/", x_symlink_target=f"{secret}/o")
    site.s3(MAIN, "PUT", f"/{name}?acl", x_amz_acl="private", x_container_write=".r:*")
    assert site.s3(MAIN, "GET", f"/{name}/o").body == b"x"
    assert site.s3(STRANGER, "GET", f"/{name}").status == 403
    assert site.s3(MAIN, "GET", f"/{name}?policy").status == 404
