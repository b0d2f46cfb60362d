"""check_region, and the requests that clients sign for AWS's global endpoint."""

from tests.s3.signing import Signer
from tests.support.both_apis import Site

GLOBAL, ELSEWHERE = (Signer("main:owner", "secret", region) for region in ("us-east-1", "eu-west-1"))


def located(region):
    return f"<CreateBucketConfiguration><LocationConstraint>{region}</LocationConstraint></CreateBucketConfiguration>"


def test_the_global_endpoint_only_creates_lists_and_locates_buckets(nodes):
    site = Site(nodes.proxy(), location="us-west-2", check_region="yes")
    assert site.s3(GLOBAL, "PUT", "/regional", located("us-west-2").encode()).status == 200
    assert b"us-west-2" in site.s3(GLOBAL, "GET", "/regional?location").body
    assert b"regional" in site.s3(GLOBAL, "GET", "/").body
    assert b"IllegalLocation" in site.s3(GLOBAL, "PUT", "/other", located("eu-west-1").encode()).body
    for signer, method, target in [
        (ELSEWHERE, "PUT", "/other"),
        (GLOBAL, "GET", "/regional"),
        (GLOBAL, "DELETE", "/regional"),
        (GLOBAL, "PUT", "/regional?policy"),
        (GLOBAL, "PUT", "/regional/key"),
        (GLOBAL, "GET", "/regional/key?location"),
    ]:
        assert b"AuthorizationHeaderMalformed" in site.s3(signer, method, target).body, (method, target)


def test_a_refused_head_names_the_right_region(nodes):
    response = Site(nodes.proxy(), location="us-west-2", check_region="yes").s3(ELSEWHERE, "HEAD", "/regional/key")
    assert (response.status, response.headers["x-amz-bucket-region"]) == (400, "us-west-2")
