"""ListBuckets for a chosen key without s3:ListAllMyBuckets."""

from xml.etree.ElementTree import fromstring

from tests.support.iam import Iam, allow, deny, policy
from tests.support.minio_admin import Admin


def listed(site, who, query=""):
    response = site.s3(who, "GET", f"/{query}")
    return [each.text for each in fromstring(response.body).iterfind(".//{*}Name")] if response.status == 200 else 403


def test_a_chosen_key_sees_only_the_buckets_that_it_may_list(site):
    admin, (first, second, _) = Admin(site), sorted(site.bucket() for _ in range(3))
    listing = [allow("s3:ListBucket", f"arn:aws:s3:::{name}") for name in (first, second)]
    own = admin.policy(*listing)
    user = admin.user(own)
    assert listed(site, user) == [first, second]
    assert listed(site, user, "?max-buckets=1") == [first]
    assert listed(site, user, f"?continuation-token={first}") == [second]
    assert listed(site, admin.service_account(listing[1], targetUser=user.access)) == [second]
    assert listed(site, admin.user("writeonly")) == 403
    assert listed(site, admin.user(own, admin.policy(deny("s3:ListAllMyBuckets", "*")))) == 403


def test_a_session_sees_the_buckets_that_both_its_key_and_its_policy_may_list(site, iam):
    admin, (first, second, third) = Admin(site), sorted(site.bucket() for _ in range(3))

    def listing(*names):
        return allow("s3:ListBucket", [f"arn:aws:s3:::{name}" for name in names])

    def in_session(key, *statements):
        limit = {"Policy": policy(*statements)} if statements else {}
        return listed(site, Iam(site, key).sts("AssumeRole", RoleArn="arn:xxx:xxx:xxx:xxxx", **limit).signer)

    user = admin.user(admin.policy(listing(first, second)))
    assert in_session(user) == in_session(user, allow("s3:*")) == [first, second]
    assert in_session(user, listing(second, third)) == [second]
    assert in_session(admin.user("consoleAdmin"), listing(third)) == [third]
    assert in_session(admin.service_account(listing(first), targetUser=user.access), allow("s3:*")) == [first]
    assert in_session(user, listing(third)) == in_session(user, allow("s3:*"), deny("s3:ListAllMyBuckets")) == 403
    assert in_session(iam.user(listing(first))[1], allow("s3:*")) == 403
