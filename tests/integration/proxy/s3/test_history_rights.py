"""A time or a snapshot shows nobody what a Deny or a deletion has withdrawn."""

import pytest

from objstore.core.snapshots import alias_of
from tests.support.both_apis import Site
from tests.support.iam import Iam, allow, deny, policy
from tests.support.replicas import OWNER, ReplicaBucket


@pytest.fixture(scope="module")
def site(nodes):
    return Site(nodes.proxy())


@pytest.fixture
def bucket(site):
    return ReplicaBucket(site)


def set_policy(bucket, make, action, **more):
    resources = [f"arn:aws:s3:::{bucket.name}", f"arn:aws:s3:::{bucket.name}/*"]
    bucket.done("PUT", "policy", policy(make(action, resources, Principal="*", **more)).encode(), key="")


def read_at(bucket, who, at, key="/k"):
    """Returns whether each API shows the object, or the listing, as of a time."""
    site, path = bucket.site, f"/{bucket.name}{key}"
    answers = [site.s3(who, "GET", path, x_amz_objstore_at=at), site.swift(who, "GET", path, query=f"at={at}")]
    assert {answer.status for answer in answers} <= {200, 401, 403}, answers
    return [answer.status == 200 for answer in answers]


PUBLISHERS = {
    "object ACL": lambda bucket: bucket.done("PUT", "acl", x_amz_acl="public-read"),
    "policy": lambda bucket: set_policy(bucket, allow, ["s3:GetObject", "s3:GetObjectVersion"]),
}


@pytest.mark.long
@pytest.mark.parametrize("withdraw", [ReplicaBucket.delete, ReplicaBucket.put], ids=["deleted", "replaced"])
@pytest.mark.parametrize("publish", PUBLISHERS)
def test_a_visitor_does_not_reach_a_public_object_that_is_gone(site, bucket, publish, withdraw):
    at = bucket.put().id
    PUBLISHERS[publish](bucket)
    bucket.done("PUT", "snapshots&name=daily", key="")
    assert read_at(bucket, None, at) == [True, True]

    withdraw(bucket)

    assert (read_at(bucket, None, at), read_at(bucket, OWNER, at)) == ([False, False], [True, True])
    assert read_at(bucket, None, "1") == [False, False]
    assert [site.s3(who, "GET", f"/{alias_of(bucket.name, 'daily')}/k").status for who in (None, OWNER)] == [403, 200]


@pytest.mark.long
def test_permission_to_list_the_versions_of_a_prefix_suffices(site, bucket):
    at = bucket.put(key="home/k").id
    bucket.delete(key="home/k")
    listing = allow("s3:ListBucketVersions", Condition={"StringLike": {"s3:prefix": "home/*"}})
    signer = Iam(site).user(allow("s3:GetObjectVersion"), listing)[1]
    assert site.s3(signer, "GET", f"/{bucket.name}/home/k", x_amz_objstore_at=at).status == 200


@pytest.mark.long
@pytest.mark.parametrize("tagged", [0, 1], ids=["old version", "current object"])
def test_a_deny_by_tag_applies_to_the_old_version_and_to_the_current_object(bucket, tagged):
    versions = [bucket.put(), bucket.put()]
    set_policy(bucket, deny, "s3:GetObject", Condition={"StringEquals": {"s3:ExistingObjectTag/t": "secret"}})
    assert read_at(bucket, OWNER, versions[0].id) == [True, True]
    bucket.tag(versions[tagged], "secret")
    assert read_at(bucket, OWNER, versions[0].id) == [False, False]


def test_a_deny_of_listings_applies_to_an_earlier_state(bucket):
    bucket.put()
    assert read_at(bucket, OWNER, "now", "") == [True, True]
    set_policy(bucket, deny, "s3:ListBucket")
    assert read_at(bucket, OWNER, "now", "") == [False, False]


@pytest.mark.sampled
@pytest.mark.parametrize("pattern", ["{alias}", "{bucket}--mon*", "*--monday-s3alias"])
def test_a_deny_on_the_name_of_a_snapshot_applies_to_that_snapshot(site, bucket, pattern):
    bucket.put()
    for name in ("monday", "tuesday"):
        bucket.done("PUT", f"snapshots&name={name}", key="")
    denied = "arn:aws:s3:::" + pattern.format(alias=alias_of(bucket.name, "monday"), bucket=bucket.name)
    signer = Iam(site).user(allow("s3:*"), deny(["s3:GetObject", "s3:ListBucket"], [denied, f"{denied}/*"]))[1]

    def statuses(name):
        copy = site.s3(signer, "PUT", f"/{bucket.name}/copy", x_amz_copy_source=f"{name}/k")
        return [copy.status, *(site.s3(signer, "GET", f"/{name}{key}").status for key in ("/k", ""))]

    names = (alias_of(bucket.name, "monday"), alias_of(bucket.name, "tuesday"), bucket.name)
    assert [statuses(name) for name in names] == [[403] * 3, [200] * 3, [200] * 3]
