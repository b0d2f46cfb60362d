"""A container that was created through the Swift API gets its S3 bucket name when it is shared."""

import itertools
import json

import pytest

from tests.support.both_apis import Site
from tests.support.storage_nodes import StorageNodes

MAIN, MEMBER, ALT = "main:owner", "main:member", "alt:owner"
RESULT = "x-objstore-bucket-name"
_numbers = itertools.count()


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    with StorageNodes(tmp_path_factory.mktemp("nodes"), nodes=1) as nodes:
        yield Site(nodes.proxy())


@pytest.fixture
def name(site):
    """Of a private container of the account main, which holds the object o."""
    made = f"container-{next(_numbers)}"
    assert site.swift(MAIN, "PUT", f"/{made}").status == 201
    assert site.swift(MAIN, "PUT", f"/{made}/o", b"mine").status == 201
    return made


def policy(name, principal, effect="Allow"):
    resource = f"arn:aws:s3:::{name}/*"
    statement = {"Effect": effect, "Principal": {"AWS": principal}, "Action": "s3:GetObject", "Resource": resource}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()


SHARES = {
    "swift-post": lambda site, name: site.swift(MAIN, "POST", f"/{name}", x_container_read="alt"),
    "swift-put": lambda site, name: site.swift(MAIN, "PUT", f"/{name}", x_container_read="alt:owner"),
    "swift-public": lambda site, name: site.swift(MAIN, "POST", f"/{name}", x_container_read=".r:*"),
    "swift-write": lambda site, name: site.swift(MAIN, "POST", f"/{name}", x_container_write="alt"),
    "bucket-acl": lambda site, name: site.s3(MAIN, "PUT", f"/{name}?acl", x_amz_grant_read='id="alt"'),
    "policy": lambda site, name: site.s3(MAIN, "PUT", f"/{name}?policy", policy(name, "*")),
    "object-acl": lambda site, name: site.s3(MAIN, "PUT", f"/{name}/o?acl", x_amz_acl="public-read"),
    "upload": lambda site, name: site.s3(MAIN, "PUT", f"/{name}/o", b"mine", x_amz_acl="public-read"),
    "copy": lambda site, name: site.s3(
        MAIN,
        "PUT",
        f"/{name}/o",
        x_amz_copy_source=f"/{name}/o",
        x_amz_acl="public-read",
        x_amz_storage_class="STANDARD",
    ),
}
USES = {"swift-write": ("PUT", "/new"), "bucket-acl": ("GET", "")}


@pytest.mark.long
@pytest.mark.parametrize("how", SHARES)
def test_a_shared_container_works_by_its_bucket_name(site, name, how):
    method, key = USES.get(how, ("GET", "/o"))
    assert b"NoSuchBucket" in site.s3(ALT, method, f"/{name}{key}").body
    shared = SHARES[how](site, name)
    assert shared.status < 300
    assert shared.headers.get(RESULT) == ("claimed" if how.startswith("swift") else None)
    assert site.s3(ALT, method, f"/{name}{key}").status == 200
    assert b"BucketAlreadyExists" in site.s3(ALT, "PUT", f"/{name}").body


def test_anonymous_clients_read_a_public_container(site, name):
    SHARES["swift-public"](site, name)
    assert site.s3(None, "GET", f"/{name}/o").body == b"mine"


def test_the_swift_api_shares_a_container_whose_name_is_taken_and_reports_it(site, name):
    assert site.s3(ALT, "PUT", f"/{name}").status == 200
    shared = SHARES["swift-public"](site, name)
    assert (shared.status, shared.headers[RESULT]) == (204, "taken")
    assert site.swift(None, "GET", f"/{name}/o").body == b"mine"
    assert site.s3(None, "GET", f"/{name}/o").status == 403


@pytest.mark.long
@pytest.mark.parametrize("how", ["bucket-acl", "policy", "object-acl"])
def test_s3_refuses_to_share_a_container_whose_name_is_taken(site, name, how):
    assert site.s3(ALT, "PUT", f"/{name}").status == 200
    refused = SHARES[how](site, name)
    assert refused.status == 409 and b"Another account has the S3 bucket name" in refused.body
    assert [site.swift(ALT, "GET", f"/{name}{key}").status for key in ("", "/o")] == [403, 403]


def test_access_within_the_account_needs_no_name(site, name):
    assert RESULT not in site.swift(MAIN, "POST", f"/{name}", x_container_read=MEMBER).headers
    for document in (policy(name, "arn:aws:iam::main:user/member"), policy(name, "alt", "Deny")):
        assert site.s3(MAIN, "PUT", f"/{name}?policy", document).status == 204
    assert site.s3(MAIN, "PUT", f"/{name}?acl", x_amz_acl="private").status == 200
    assert site.s3(ALT, "PUT", f"/{name}").status == 200


def test_a_refused_request_claims_nothing(site, name):
    assert site.swift(MEMBER, "POST", f"/{name}", x_container_read=".r:*").status == 403
    assert site.s3(MEMBER, "PUT", f"/{name}?acl", x_amz_acl="public-read").status == 403
    assert site.s3(MEMBER, "PUT", f"/{name}/o", x_amz_acl="public-read").status == 403
    assert site.s3(ALT, "PUT", f"/{name}").status == 200


@pytest.mark.parametrize("container", ["My_Photos", "v1.0"])
def test_a_name_that_no_bucket_may_have_is_reported(site, container):
    assert site.swift(MAIN, "PUT", f"/{container}", x_container_read=".r:*").headers[RESULT] == "invalid"


@pytest.mark.long
def test_deleting_a_shared_container_frees_its_name(site, name):
    SHARES["swift-public"](site, name)
    assert [site.swift(MAIN, "DELETE", f"/{name}{key}").status for key in ("/o", "")] == [204, 204]
    assert site.s3(ALT, "PUT", f"/{name}").status == 200
    assert site.swift(MAIN, "PUT", f"/{name}", x_container_read=".r:*").headers[RESULT] == "taken"
