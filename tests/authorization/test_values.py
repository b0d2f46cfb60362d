"""Policies see the values that an operation uses: no empty ones, no ignored ones, and an upload's for its parts."""

import hashlib
import json
from base64 import b64encode

import pytest

from objstore.http.wsgi.environ import TLS_VERSION
from tests.authorization.spellings import upload_id
from tests.authorization.test_cases import GUEST, allow, deny, policy
from tests.authorization.world import OWNER, World
from tests.support import iam

BODY = b"new"
PART = f"<Part><PartNumber>1</PartNumber><ETag>{hashlib.md5(BODY).hexdigest()}</ETag></Part>"
COMPLETION = f"<CompleteMultipartUpload>{PART}</CompleteMultipartUpload>".encode()
INFREQUENT = {"StringEquals": {"s3:x-amz-storage-class": "STANDARD_IA", "s3:RequestObjectTag/env": "prod"}}


@pytest.fixture
def world(site, scratch):
    made = World(site, scratch, has_versions=False)
    made.user = OWNER
    return made


def begin(world, key="k", **headers):
    """Creates an upload with one part, and returns the query that names it."""
    query = f"uploadId={upload_id(world.s3('POST', key, 'uploads', **headers))}"
    assert world.s3("PUT", key, f"partNumber=1&{query}", BODY).status == 200
    return query


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("key", "header"),
    [
        ("s3:x-amz-server-side-encryption", "x_amz_server_side_encryption"),
        ("s3:x-amz-server-side-encryption-aws-kms-key-id", "x_amz_server_side_encryption_aws_kms_key_id"),
        ("s3:x-amz-server-side-encryption-customer-algorithm", "x_amz_server_side_encryption_customer_algorithm"),
        ("s3:x-amz-storage-class", "x_amz_storage_class"),
        ("s3:x-amz-grant-full-control", "x_amz_grant_full_control"),
        ("s3:x-amz-website-redirect-location", "x_amz_website_redirect_location"),
        ("s3:if-none-match", "if_none_match"),
        ("aws:Referer", "referer"),
        ("aws:UserAgent", "user_agent"),
    ],
)
@pytest.mark.parametrize(("operator", "value"), [("Null", "true"), ("StringNotLike", "*")])
def test_an_empty_header_is_absent(world, key, header, operator, value):
    deny(world, "s3:PutObject", Condition={operator: {key: value}})
    # These two are refused in any case, because ignoring them would weaken a condition or the encryption.
    is_invalid = header in ("if_none_match", "x_amz_server_side_encryption_customer_algorithm")
    assert world.s3("PUT", "k", body=BODY, **{header: ""}).status == (400 if is_invalid else 403)
    assert world.s3("POST", "k", "uploads", **{header: ""}).status == (400 if is_invalid else 403)
    assert world.swift("PUT", "k", body=BODY, **{header: ""}).status == 403


def test_an_empty_tag_does_not_satisfy_a_demand_for_a_tag_and_does_not_escape_a_ban(world):
    for is_null, statuses in (("true", [403, 403, 200]), ("false", [200, 403, 403])):
        deny(world, "s3:PutObject", Condition={"Null": {"s3:RequestObjectTag/env": is_null}})
        assert [world.s3("PUT", "k", x_amz_tagging=tags).status for tags in ("a=b", "env=", "env=x")] == statuses


def test_an_empty_prefix_is_no_prefix_but_can_be_allowed_by_name(world):
    world.store("home/k")
    world.user = GUEST
    for condition, statuses in (({"Null": "false"}, [403, 200]), ({"StringEquals": ["", "home/"]}, [200, 200])):
        allow(world, "s3:ListBucket", Condition={name: {"s3:prefix": value} for name, value in condition.items()})
        for send in (world.s3, world.swift):
            assert [send("GET", "", f"prefix={prefix}").status for prefix in ("", "home/")] == statuses


def test_an_empty_variable_matches_nothing(world, site):
    home = iam.allow("s3:PutObject", f"arn:aws:s3:::{world.bucket}/home/${{aws:PrincipalTag/team}}*")
    for team, status in (("", 403), ("red", 200)):
        world.user = iam.Iam(site).user(home, Tags__member__1__Key="team", Tags__member__1__Value=team)[1]
        assert world.s3("PUT", "home/red/k").status == status


IGNORED = {
    "a directive without a copy": ("s3:x-amz-metadata-directive", "PUT", "k", "", {"x_amz_metadata_directive": "COPY"}),
    "a source of a new upload": ("s3:x-amz-copy-source", "POST", "k", "uploads", {"x_amz_copy_source": "a/b"}),
    "max-keys in a list of uploads": ("s3:max-keys", "GET", "", "uploads&max-keys=1", {}),
    "an empty delimiter": ("s3:delimiter", "GET", "", "delimiter=", {}),
    "a precondition of a new upload": ("s3:if-none-match", "POST", "k", "uploads", {"if_none_match": "*"}),
}


@pytest.mark.parametrize(("key", "method", "name", "query", "headers"), IGNORED.values(), ids=IGNORED)
def test_a_value_that_the_operation_ignores_satisfies_no_condition(world, key, method, name, query, headers):
    allow(world, "s3:*", Condition={"StringLike": {key: "*"}})
    world.user = GUEST
    assert world.s3(method, name, query, **headers).status == 403


def test_the_ownership_in_the_body_counts_and_not_a_header(world):
    enforced = {"s3:x-amz-object-ownership": "BucketOwnerEnforced"}
    deny(world, "s3:PutBucketOwnershipControls", Condition={"StringNotEquals": enforced})
    body = b"<OwnershipControls><Rule><ObjectOwnership>%s</ObjectOwnership></Rule></OwnershipControls>"
    decoy = {"x_amz_object_ownership": "BucketOwnerEnforced"}
    assert world.s3("PUT", "", "ownershipControls", body % b"BucketOwnerEnforced").status == 200
    assert world.s3("PUT", "", "ownershipControls", body % b"ObjectWriter", **decoy).status == 403
    assert world.s3("DELETE", "", "ownershipControls", **decoy).status == 403


# Multipart uploads


@pytest.mark.sampled
@pytest.mark.parametrize("kind", ["bucket", "identity", "boundary", "session"])
def test_every_kind_of_policy_sees_the_values_of_an_upload_in_its_later_requests(world, site, kind):
    owner, limit = iam.Iam(site), iam.allow("s3:PutObject", Condition=INFREQUENT)
    tagging = iam.allow("s3:PutObjectTagging")
    others = begin(world, "other")
    if kind == "bucket":
        world.set_policy(policy(world, limit, tagging))
        world.user = GUEST
    elif kind == "session":
        world.user = owner.sts("AssumeRole", Policy=iam.policy(limit, tagging)).signer
    elif kind == "identity":
        world.user = owner.user(limit, tagging)[1]
    else:
        world.user = owner.user(iam.allow("s3:*"), PermissionsBoundary=owner.managed(limit, tagging))[1]
    stated = {"x_amz_storage_class": "STANDARD_IA", "x_amz_tagging": "env=prod"}
    query = begin(world, **stated)
    for _ in range(2):  # A client repeats a completion whose response it has missed.
        assert b"CompleteMultipartUploadResult" in world.s3("POST", "k", query, COMPLETION).body
    assert world.s3("PUT", "other", f"partNumber=2&{others}", BODY, **stated).status == 403
    assert world.s3("POST", "other", others, COMPLETION, **stated).status == 403


def test_an_uploader_may_list_and_abort_only_their_own_upload(world, site):
    owner, writes = iam.Iam(site), iam.allow("s3:PutObject", Condition={"Null": {"s3:x-amz-storage-class": "false"}})
    (name, uploader), (_, other) = owner.user(writes), owner.user(writes)
    world.user = uploader
    query = begin(world, x_amz_storage_class="STANDARD_IA")
    world.user = other
    assert [world.s3(method, "k", query).status for method in ("GET", "DELETE")] == [403, 403]
    owner("UpdateUser", UserName=name, NewUserName=f"{name}-renamed")
    world.user = uploader
    assert [world.s3(method, "k", query).status for method in ("GET", "DELETE")] == [200, 204]
    world.user = OWNER
    assert world.s3("GET", "k", query).status == 404


def test_a_deny_keeps_an_uploader_from_aborting(world):
    world.set_policy(policy(world, {"Action": "s3:PutObject"}))
    world.user = GUEST
    first, second = begin(world), begin(world)
    assert world.s3("DELETE", "k", first).status == 204
    world.set_policy(policy(world, {"Action": "s3:PutObject"}, {"Effect": "Deny", "Action": "s3:AbortMultipartUpload"}))
    assert world.s3("DELETE", "k", second).status == 403
    world.set_policy(policy(world, {"Action": "s3:PutObject"}))
    world.user = None  # Anonymous clients cannot be told apart.
    assert world.s3("DELETE", "k", begin(world)).status == 403


# Conditional writes


@pytest.mark.sampled
@pytest.mark.parametrize("has_versions", [False, True])
def test_a_policy_that_demands_if_none_match_lets_nothing_overwrite_an_object(site, scratch, has_versions):
    world = World(site, scratch, has_versions=has_versions)
    old, stored, source = world.store("k"), world.store("k"), world.store("source")
    condition = {"Null": {"s3:if-none-match": "true"}, "Bool": {"s3:ObjectCreationOperation": "true"}}
    deny(world, "s3:PutObject", Condition=condition)
    world.user, named = GUEST, f"{world.bucket}/source"
    manifest = json.dumps([{"path": f"/{named}"}]).encode()
    writes = {
        "S3": lambda key, **sent: world.s3("PUT", key, body=BODY, **sent),
        "S3 copy": lambda key, **sent: world.s3("PUT", key, x_amz_copy_source=named, **sent),
        "S3 multipart": lambda key, **sent: world.s3("POST", key, begin(world, key), COMPLETION, **sent),
        "Swift": lambda key, **sent: world.swift("PUT", key, body=BODY, **sent),
        "Swift manifest": lambda key, **sent: world.swift("PUT", key, "multipart-manifest=put", manifest, **sent),
    }
    changes = {
        "Swift copy": lambda key, **sent: world.swift("PUT", key, x_copy_from=named, **sent),
        "Swift POST": lambda key, **sent: world.swift("POST", key, x_object_meta_colour="red", **sent),
        "Swift version": lambda key, **sent: world.swift("PUT", key, f"version-id={old.version}", **sent),
    }
    for name, send in (writes | changes).items():
        for sent in ({}, *({"if_none_match": value} for value in ("*", '"*"', "", '"other"', f'"{source.etag}"'))):
            send("k", **sent)
            found = world.system("GET", "k")
            assert found.body == stored.body and "x-object-meta-colour" not in found.headers, (name, sent)
    for name, send in writes.items():
        assert send(name).status == 403
        send(name, if_none_match="*")
        assert world.system("HEAD", name).status == 200, name


def test_a_policy_can_demand_if_match(world):
    stored = world.store("k")
    deny(world, ["s3:PutObject", "s3:DeleteObject"], Condition={"Null": {"s3:if-match": "true"}})
    for method in ("PUT", "DELETE"):
        assert world.s3(method, "k").status == 403
        assert [world.swift(method, "k", **sent).status for sent in ({}, {"if_match": "other"})] == [403, 412]
    etag = world.s3("PUT", "k", body=BODY, if_match=f'"{stored.etag}"').headers["etag"]
    assert world.s3("DELETE", "k", if_match=etag).status == 204
    etag = world.store("k").etag
    for condition, outcome in (("", b"AccessDenied"), (f"<ETag>{etag}</ETag>", b"<Deleted>")):
        body = f"<Delete><Object><Key>k</Key>{condition}</Object></Delete>".encode()
        checksum = b64encode(hashlib.md5(body).digest()).decode()
        assert outcome in world.s3("POST", "", "delete", body, content_md5=checksum).body


def test_a_policy_can_demand_a_version_of_tls(world, site):
    world.store("k")
    allow(world, "s3:GetObject", Condition={"NumericGreaterThan": {"s3:TlsVersion": 1.2}})
    for protocol, status in (({}, 403), ({TLS_VERSION: "TLSv1.2"}, 403), ({TLS_VERSION: "TLSv1.3"}, 200)):
        assert site.request("GET", f"/{world.bucket}/k", environ=protocol).status == status
