"""Single cases of authorization that generated policies do not reach, or that have failed before."""

import hmac
import json
import re
from urllib.parse import urlencode

import pytest

from tests.authorization.reference import arn
from tests.authorization.spellings import multipart
from tests.authorization.world import OWNER, TAGS, World
from tests.s3.signing import Signer
from tests.support.both_apis import HOST

MEMBER, ALT, GUEST = "main:member", "alt:owner", "alt:guest"
PRIVATE_NETWORK = {"NotIpAddress": {"aws:SourceIp": "10.0.0.0/8"}, "Bool": {"aws:ViaAWSService": "false"}}


@pytest.fixture
def world(site, scratch):
    site.address = "127.0.0.1"
    made = World(site, scratch, has_versions=False)
    made.user = OWNER
    return made


def policy(world, *statements):
    resources = [f"arn:aws:s3:::{world.bucket}", f"arn:aws:s3:::{world.bucket}/*"]
    made = [
        {"Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": resources} | each for each in statements
    ]
    kept = [{name: value for name, value in each.items() if value is not None} for each in made]
    return {"Version": "2012-10-17", "Statement": kept}


def allow(world, action, **more):
    world.set_policy(policy(world, {"Action": action, **more}))


def deny(world, action, **more):
    """Sets a policy that denies one action and allows everything else to all clients."""
    world.set_policy(policy(world, {}, {"Effect": "Deny", "Action": action, **more}))


def enable_versions(world):
    assert world.system("POST", headers={"x-versions-enabled": "true"}).status == 204


def temporary(site, user=OWNER, **statement):
    """A Signer with temporary credentials that are limited to one statement."""
    limit = json.dumps({"Version": "2012-10-17", "Statement": {"Effect": "Allow", "Resource": "*"} | statement})
    body = urlencode({"Action": "AssumeRole", "Version": "2011-06-15", "Policy": limit}).encode()
    answer = site.s3(Signer(user, "secret", service="sts"), "POST", "/", body)
    found = dict(re.findall(r"<(\w+)>([^<]+)</", answer.body.decode()))
    return Signer(found["AccessKeyId"], found["SecretAccessKey"], token=found["SessionToken"])


# Parameters are authorized as they are executed


def test_a_path_replaces_the_prefix_for_a_policy_too(world):
    world.store("secret/x"), world.store("pub/y")
    allow(world, "s3:ListBucket", Condition={"StringLike": {"s3:prefix": "pub/*"}})
    world.user = None
    assert world.swift("GET", "", "prefix=pub/&path=secret").status == 401
    assert world.swift("GET", "", "prefix=secret/&path=pub").body == b"pub/y\n"
    assert world.s3("HEAD", "", "prefix=pub/").status == 403


def test_a_limit_that_the_server_ignores_satisfies_no_condition(world):
    allow(world, "s3:ListBucket", Condition={"NumericLessThanEquals": {"s3:max-keys": 10}})
    world.user = GUEST
    assert [world.swift("GET", "", f"limit={limit}").status for limit in ("5", "5.0", "-1")] == [204, 403, 403]


def test_deleting_the_null_version_needs_its_own_permission(world):
    world.store("k")
    enable_versions(world)
    deny(world, "s3:DeleteObjectVersion")
    assert world.swift("DELETE", "k", "version-id=null").status == 403
    assert world.swift("POST", "k", x_delete_after="1").status == 403
    assert world.system("GET", "k", "version-id=null").status == 200
    world.store("k")
    assert world.swift("POST", "k", x_delete_after="9999").status == 202


def test_listing_versions_needs_its_own_permission(world):
    enable_versions(world)
    world.set_policy(policy(world, {"Action": "s3:ListBucket"}, {"Effect": "Deny", "Action": "s3:ListBucketVersions"}))
    world.user = None
    assert (world.swift("GET").status, world.swift("GET", "", "versions").status) == (204, 403)


def test_restoring_a_version_needs_the_permission_to_read_it(world):
    enable_versions(world)
    old, new = world.store("k"), world.store("k")
    deny(world, "s3:GetObjectVersion")
    assert world.swift("PUT", "k", f"version-id={old.version}").status == 403
    assert world.swift("GET", "k").body == new.body


def test_a_parameter_that_only_contains_version_id_names_no_version(world):
    world.store("k")
    deny(world, "s3:GetObject")
    assert world.swift("GET", "k", "x=version-id=").status == 403


@pytest.mark.sampled
@pytest.mark.parametrize("source", ["{}/secret", "/{}/secret", "{}/%73ecret", "%2F{}%2Fsecret"])
@pytest.mark.parametrize("written", ["{}/secret*", "/{}/secret*"])
def test_a_copy_source_has_one_spelling(world, source, written):
    world.store("secret"), world.store("open")
    deny(world, "s3:PutObject", Condition={"StringLike": {"s3:x-amz-copy-source": written.format(world.bucket)}})
    assert world.s3("PUT", "copy", x_amz_copy_source=source.format(world.bucket)).status == 403
    assert world.swift("PUT", "copy", x_copy_from=source.format(world.bucket)).status == 403
    assert world.s3("PUT", "copy", x_amz_copy_source=f"{world.bucket}/open").status == 200


# Principals and condition keys


def test_a_denial_outside_a_network_holds_for_direct_calls(world):
    world.store("k")
    deny(world, "s3:GetObject", Condition=PRIVATE_NETWORK)
    assert world.s3("GET", "k").status == 403
    world.site.address = "10.0.0.1"
    assert world.s3("GET", "k").status == 200


@pytest.mark.parametrize(
    ("exempt", "admitted"),
    [
        (["main:member", "main"], [MEMBER]),
        (["alt:guest"], [GUEST]),
        (["main"], [OWNER]),
        (["alt", "main:member"], [MEMBER, ALT]),
    ],
    ids=str,
)
def test_not_principal_exempts_only_the_users_that_it_names(world, exempt, admitted):
    world.store("k")
    deny(world, "s3:GetObject", Principal=None, NotPrincipal={"AWS": [arn(name) for name in exempt]})
    users = (OWNER, MEMBER, ALT, GUEST, None)
    assert [user for user in users if world.site.s3(user, "GET", f"/{world.bucket}/k").status == 200] == admitted


ANONYMOUS, TEMPORARY, LINK = "an anonymous client", "temporary credentials", "a temporary URL"
VALUES = {
    "aws:PrincipalAccount": {ANONYMOUS: "anonymous", MEMBER: "main", TEMPORARY: "main", LINK: "main"},
    "aws:userid": {ANONYMOUS: "anonymous", MEMBER: MEMBER, LINK: "main"},
    "aws:username": {ANONYMOUS: None, MEMBER: "member", LINK: None},
    "aws:PrincipalArn": {ANONYMOUS: None, MEMBER: arn(MEMBER), LINK: arn("main")},
    "aws:PrincipalType": {ANONYMOUS: "Anonymous", MEMBER: "User", LINK: "Account"},
    "aws:ViaAWSService": {ANONYMOUS: "false", MEMBER: "false"},
    "aws:PrincipalIsAWSService": {ANONYMOUS: None, MEMBER: "false"},
    "aws:MultiFactorAuthPresent": {MEMBER: None, TEMPORARY: "false"},
    "aws:RequestedRegion": {ANONYMOUS: "us-east-1", LINK: "us-east-1"},
    "aws:CurrentTime": {MEMBER: "20??-??-??T??:??:??Z"},
    "aws:TokenIssueTime": {MEMBER: None, TEMPORARY: "20??-??-??T??:??:??Z"},
    "s3:authType": {ANONYMOUS: None, MEMBER: "REST-HEADER", LINK: None},
    "s3:signatureversion": {ANONYMOUS: None, MEMBER: "AWS4-HMAC-SHA256"},
    "s3:prefix": {ANONYMOUS: None},
}


def read_as(world, caller):
    """The status of a GET with parameters and headers that try to pass for condition values."""
    if caller == LINK:
        world.system("POST", headers={"x-container-meta-temp-url-key": "key"})
        signature = hmac.digest(b"key", f"GET\n9999999999\n/v1/AUTH_main/{world.bucket}/k".encode(), "sha256").hex()
        return world.site.swift(
            None, "GET", f"/{world.bucket}/k", query=f"temp_url_sig={signature}&temp_url_expires=9999999999"
        ).status
    if caller == ANONYMOUS:
        headers = {"host": HOST, "authorization": "Bearer x"}
        return world.site.get(f"/{world.bucket}/k", headers, query="Signature=x&prefix=a").status
    user = temporary(world.site, MEMBER, Action="s3:*") if caller == TEMPORARY else caller
    return world.site.s3(user, "GET", f"/{world.bucket}/k?prefix=a").status


@pytest.mark.sampled
@pytest.mark.parametrize(("key", "values"), VALUES.items(), ids=VALUES)
def test_a_condition_key_has_the_value_of_a_direct_call_to_aws(world, key, values):
    world.store("k")
    for caller, value in values.items():
        matching = {"Null": {key: "true"}} if value is None else {"StringLike": {key: value}}
        deny(world, "s3:GetObject", Condition=matching)
        assert read_as(world, caller) == 403, caller
        deny(world, "s3:GetObject", Condition={"StringEquals": {"aws:UserAgent": "none"}})
        assert read_as(world, caller) == 200, caller


def test_the_location_of_a_new_bucket_is_a_condition_value(site):
    user = temporary(site, Action="s3:CreateBucket", Condition={"Null": {"s3:LocationConstraint": "false"}})
    user = Signer(user.access, user.secret, "eu-west-1", user.token)
    body = b"<CreateBucketConfiguration><LocationConstraint>eu-west-1</LocationConstraint></CreateBucketConfiguration>"
    assert (site.s3(user, "PUT", "/located").status, site.s3(user, "PUT", "/located", body).status) == (403, 200)


def test_the_parts_of_an_upload_have_the_acl_of_the_upload(world):
    deny(world, "s3:PutObject", Condition={"StringNotEquals": {"s3:x-amz-acl": "bucket-owner-full-control"}})
    world.user = GUEST
    multipart(world, "k", b"parts", x_amz_acl="bucket-owner-full-control")
    stored = world.system("GET", "k")
    assert stored.body == b"parts"
    # The object keeps the values by which a repeated completion is authorized, but does not name its uploader.
    assert not [value for value in stored.headers.values() if "uploader" in value]


# Each effect needs its permission


def test_tags_of_a_new_object_need_the_permission_to_tag(world):
    deny(world, "s3:PutObjectTagging")
    assert world.s3("PUT", "k", x_amz_tagging="a=b").status == 403
    assert world.s3("PUT", "k", x_amz_tagging="").status == 200


def test_a_write_grant_covers_the_tags_and_the_acl_of_a_new_object(world):
    assert world.s3("PUT", "", "acl", x_amz_grant_write="id=alt").status == 200
    world.user = GUEST
    assert world.s3("PUT", "k", x_amz_tagging="a=b", x_amz_acl="private").status == 200


TAGGED_BUCKET = b"<CreateBucketConfiguration><Tags><Tag><Key>a</Key><Value/></Tag></Tags></CreateBucketConfiguration>"


@pytest.mark.parametrize(
    ("action", "body", "headers"),
    [
        ("s3:PutBucketAcl", b"", {"x_amz_acl": "public-read-write"}),
        ("s3:PutBucketAcl", b"", {"x_amz_grant_read": "id=alt"}),
        ("s3:PutBucketOwnershipControls", b"", {"x_amz_object_ownership": "ObjectWriter"}),
        ("s3:TagResource", TAGGED_BUCKET, {}),
    ],
)
def test_the_settings_of_a_new_bucket_need_their_own_permissions(world, action, body, headers):
    site, name = world.site, f"/{world.bucket}-new"
    creator = temporary(site, Action="s3:CreateBucket")
    assert site.s3(creator, "PUT", name, body, **headers).status == 403
    assert site.s3(OWNER, "HEAD", name).status == 404
    assert site.s3(temporary(site, Action=["s3:CreateBucket", action]), "PUT", name, body, **headers).status == 200
    assert site.s3(creator, "PUT", f"{name}er", x_amz_acl="private").status == 200


@pytest.mark.sampled
@pytest.mark.parametrize(
    "header",
    [
        "x_container_meta_quota_bytes", "x_remove_container_meta_quota_bytes", "x_container_meta_temp_url_key",
        "x_container_read", "x_container_sync_key", "x_versions_location", "x_history_location",
    ],
)  # fmt: skip
def test_no_policy_grants_a_setting_for_which_s3_has_no_action(world, header):
    allow(world, "s3:*", Principal={"AWS": "alt"})
    world.user = ALT
    assert [world.swift(method, **{header: "1"}).status for method in ("POST", "PUT")] == [403, 403]
    assert world.swift("POST", x_container_meta_colour="red").status == 204
    world.user = OWNER
    assert world.swift("POST", **{header: "1"}).status == 204


def large_object(world, *segments):
    manifest = json.dumps([{"path": f"/{world.bucket}/{world.store(key).key}"} for key in segments]).encode()
    assert world.system("PUT", "large", "multipart-manifest=put", manifest).status == 201


@pytest.mark.parametrize("query", ["multipart-manifest=delete", "multipart-manifest=delete&async=on"])
def test_the_segments_of_a_protected_manifest_stay(world, query):
    large_object(world, "a", "b")
    deny(world, "s3:DeleteObject", Resource=f"arn:aws:s3:::{world.bucket}/large")
    answer = world.swift("DELETE", "large", query)
    assert answer.status == 403 or b"403 Forbidden" in answer.body
    assert world.system("GET", "large").status == 200


def test_every_segment_that_is_left_to_the_expirer_needs_the_permission(world):
    large_object(world, "a", "b")
    deny(world, "s3:DeleteObject", Resource=f"arn:aws:s3:::{world.bucket}/b")
    assert world.swift("DELETE", "large", "multipart-manifest=delete&async=on").status == 403
    enable_versions(world)
    manifest = world.in_scratch("multipart-manifest=put", json.dumps([{"path": f"/{world.bucket}/a"}]).encode())
    deny(world, "s3:DeleteObjectVersion")
    assert world.swift("DELETE", manifest, "multipart-manifest=delete&async=on", bucket=world.scratch).status == 403


@pytest.mark.parametrize("action", ["s3:GetObject", "s3:DeleteObject"])
def test_a_deletion_restores_nothing_from_a_protected_archive(world, site, scratch, action):
    archive = World(site, scratch, has_versions=False)
    assert world.swift("POST", x_versions_location=archive.bucket).status == 204
    world.store("k")
    current = world.store("k")
    deny(archive, action)
    assert world.swift("DELETE", "k").status == 403
    assert world.swift("GET", "k").body == current.body


def test_a_deletion_restores_nothing_where_writes_are_denied(world, site, scratch):
    archive = World(site, scratch, has_versions=False)
    assert world.swift("POST", x_versions_location=archive.bucket).status == 204
    current = world.store("k")
    archive.store("001k/1700000000.00000")
    deny(world, "s3:PutObject")
    assert world.swift("DELETE", "k").status == 403
    assert world.swift("GET", "k").body == current.body


@pytest.mark.parametrize("protected", [0, 1], ids=["the container", "the archive"])
def test_only_an_owner_connects_an_archive_to_a_policy(world, site, scratch, protected):
    archive = World(site, scratch, has_versions=False)
    deny((world, archive)[protected], "s3:GetObject")
    site.swift(OWNER, "POST", "", x_account_access_control=json.dumps({"read-write": [MEMBER]}))
    try:
        statuses = [
            site.swift(user, "POST", f"/{world.bucket}", x_history_location=archive.bucket).status
            for user in (MEMBER, OWNER)
        ]
    finally:
        site.swift(OWNER, "POST", "", x_account_access_control="{}")
    assert statuses == [403, 204]


def test_the_null_version_is_null_under_its_timestamp_too(world):
    world.store("k")
    enable_versions(world)
    world.s3("PUT", "k", body=b"new")
    timestamp = json.loads(world.swift("GET", "", "versions").body)[-1]["version_id"]
    deny(world, "s3:DeleteObjectVersion", Condition={"StringEquals": {"s3:VersionId": "null"}})
    assert world.swift("DELETE", "k", f"version-id={timestamp}").status == 403
    assert world.s3("DELETE", "k", f"versionId={timestamp}").status == 403


def test_attributes_need_the_permission_to_read(world):
    world.store("k")
    deny(world, "s3:GetObject")
    assert world.s3("GET", "k", "attributes", x_amz_object_attributes="ETag").status == 403


def test_a_link_shows_no_tags_that_its_target_hides(world):
    world.store("k", is_tagged=True)
    link = world.in_scratch(x_symlink_target=f"{world.bucket}/k")
    assert b"prod" in world.s3("GET", link, "tagging", bucket=world.scratch).body
    deny(world, "s3:GetObjectTagging")
    assert world.s3("GET", link, "tagging", bucket=world.scratch).status == 403
    assert world.s3("PUT", link, "acl", bucket=world.scratch, x_amz_acl="public-read").status == 400
    assert TAGS in world.system("HEAD", "k").headers


def test_a_denial_of_an_account_by_its_swift_name_is_refused(world):
    text = json.dumps(policy(world, {"Effect": "Deny", "Principal": {"AWS": arn("AUTH_alt")}})).encode()
    answer = world.s3("PUT", "", "policy", text)
    assert answer.status == 400 and b"without AUTH_" in answer.body


# What the rules allow is not refused


def test_the_permission_to_write_suffices_for_an_upload_that_is_given_to_the_owner(world):
    allow(world, "s3:PutObject", Condition={"StringEquals": {"s3:x-amz-acl": "bucket-owner-full-control"}})
    world.user = GUEST
    assert world.s3("PUT", "k", x_amz_acl="bucket-owner-full-control").status == 200


def test_a_missing_key_is_reported_within_the_prefix_that_may_be_listed(world):
    allow(world, "s3:ListBucket", Condition={"StringLike": {"s3:prefix": "pub/*"}})
    world.user = GUEST
    assert [world.s3("HEAD", key).status for key in ("pub/missing", "secret/missing")] == [404, 403]


def test_a_static_site_is_a_plain_bucket_to_s3(world):
    world.store("index.html")
    world.swift("POST", x_container_meta_web_index="index.html")
    world.user = None
    assert world.s3("GET").status == 403
    allow(world, "s3:ListBucket")
    assert b"<Key>index.html</Key>" in world.s3("GET").body


# Public access


def configure(world, subresource, document):
    assert world.s3("PUT", "", subresource, document.encode()).status == 200


def enforce_ownership(world):
    rule = "<Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule>"
    configure(world, "ownershipControls", f"<OwnershipControls>{rule}</OwnershipControls>")


def block(world, name):
    root = "PublicAccessBlockConfiguration"
    configure(world, "publicAccessBlock", f"<{root}><{name}>true</{name}></{root}>")


@pytest.mark.parametrize("header", [{"x_container_read": ".r:*"}, {"x_container_write": "alt"}], ids=str)
@pytest.mark.parametrize("method", ["POST", "PUT"])
def test_enforced_ownership_refuses_the_lists_of_the_swift_api(world, method, header):
    enforce_ownership(world)
    answer = world.swift(method, **header)
    assert answer.status == 403 and b"BucketOwnerEnforced" in answer.body
    assert world.swift("POST", **dict.fromkeys(header, "")).status == 204


def test_enforced_ownership_disables_a_list_that_was_there(world):
    world.store("k")
    world.swift("POST", x_container_read=".r:*")
    enforce_ownership(world)
    world.user = None
    assert world.swift("GET", "k").status == 401


@pytest.mark.parametrize("header", ["x_container_read", "x_container_write"])
def test_a_list_for_every_keystone_user_is_public(world, header):
    block(world, "BlockPublicAcls")
    assert [world.swift("POST", **{header: entry}).status for entry in ("a:b, *:*", "a:*")] == [403, 204]


@pytest.mark.parametrize(
    "condition", [{"StringEquals": {"aws:userid": "${aws:userid}"}}, {"IpAddress": {"aws:SourceIp": "2000::/8"}}]
)
def test_a_policy_that_only_looks_narrow_is_blocked_as_public(world, condition):
    block(world, "BlockPublicPolicy")
    text = json.dumps(policy(world, {"Condition": condition})).encode()
    assert world.s3("PUT", "", "policy", text).status == 403
