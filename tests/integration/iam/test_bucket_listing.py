"""ListBuckets for a chosen key without s3:ListAllMyBuckets."""

from xml.etree.ElementTree import fromstring

from tests.support.iam import allow, deny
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
