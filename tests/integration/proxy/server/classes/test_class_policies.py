"""Policies can deny the operator's own storage classes, and still refuse a misspelled one."""

import pytest

from tests.support.both_apis import Site
from tests.support.iam import OWNER, Iam, allow, deny, policy


def denying(name, resource="*", **more):
    return deny("s3:PutObject", resource, Condition={"StringEquals": {"s3:x-amz-storage-class": name}}, **more)


@pytest.fixture
def site(nodes):
    return Site(nodes.proxy())


def uploads(site, who, bucket):
    return [site.s3(who, "PUT", f"/{bucket}/k", x_amz_storage_class=name).status for name in ("COLD", "WARM")]


def test_a_bucket_policy_denies_a_class(site):
    bucket = site.bucket()
    documents = [policy(denying(name, f"arn:aws:s3:::{bucket}/*", Principal="*")) for name in ("COLD", "COOLD")]
    assert [site.s3(OWNER, "PUT", f"/{bucket}?policy", each.encode()).status for each in documents] == [204, 400]
    assert uploads(site, OWNER, bucket) == [403, 200]


@pytest.mark.long
def test_an_identity_policy_denies_a_class(site):
    assert uploads(site, Iam(site).user(allow("s3:*"), denying("COLD"))[1], site.bucket()) == [403, 200]


def test_a_session_policy_denies_a_class(site):
    session = Iam(site).sts("AssumeRole", Policy=policy(allow("s3:*"), denying("COLD")))
    assert uploads(site, session.signer, site.bucket()) == [403, 200]
