"""Buckets: names, owners, locations, and the list of them."""

from dataclasses import replace

import pytest

from tests.s3.differences import minio_differs

pytestmark = pytest.mark.cluster

NO_PAGES = (
    "MinIO ignores the parameters of ListBuckets. The API reference has prefix, and max-buckets from 1 to 10,000."
)
ANY_LOCATION = (
    "MinIO without a region accepts any location. AWS's list of errors has InvalidLocationConstraint for this."
)

GOOD = ["{}", "0{}", "{}0", "{}.a", "{}-a", "{}.a-b.c", "{}" + "x" * 40]
BAD = {
    "two characters": "ab",
    "64 characters": "a" * 64,
    "upper case": "Photos",
    "an underscore": "my_photos",
    "a blank": "my%20photos",
    "a hyphen first": "-photos",
    "a hyphen last": "photos-",
    "a dot first": ".photos",
    "a dot last": "photos.",
    "two dots": "my..photos",
    "a hyphen beside a dot": "my-.photos",
    "an address": "192.168.5.4",
    "a prefix of AWS's own": "xn--photos",
    "a suffix of AWS's own": "photos-s3alias",
    "not ASCII": "ph%C3%B6tos",
    "a control character": "photos%07",
    "markup": "%3Cphotos%3E",
}


@pytest.mark.sampled
@pytest.mark.parametrize("form", GOOD)
def test_a_bucket_comes_and_goes(main, new_name, form):
    target = "/" + form.format(new_name())
    answer = main.put(target)
    assert (answer.status, answer.headers["location"]) == (200, target)
    assert main.head(target).status == 200
    assert target[1:] in main.get("/").texts("Buckets/Bucket/Name")
    assert main.delete(target).status == 204
    assert main.head(target).status == 404
    assert main.delete(target).code == "NoSuchBucket"


@pytest.mark.parametrize("name", BAD.values(), ids=BAD)
@minio_differs(
    r"\(200, ''\)",
    "MinIO accepts these names. AWS's naming rules reserve the prefix and the suffix.",
    cases="AWS's own",
)
def test_a_name_that_no_bucket_may_have(main, name):
    answer = main.put(f"/{name}")
    assert (answer.status, answer.code) == (400, "InvalidBucketName")


def test_a_bucket_can_be_made_again_by_its_owner_alone(main, alt, empty_bucket):
    main.put(f"{empty_bucket}/a", b"x")
    assert main.put(empty_bucket).status == 200 and main.get(f"{empty_bucket}/a").body == b"x"
    answer = alt.put(empty_bucket)
    assert (answer.status, answer.code) == (409, "BucketAlreadyExists")
    assert empty_bucket[1:] not in alt.get("/").texts("Buckets/Bucket/Name")


def test_a_name_is_free_when_its_bucket_is_gone(main, alt, new_name):
    target = f"/{new_name()}"
    assert main.put(target).status == 200 and main.delete(target).status == 204
    assert alt.put(target).status == 200 and alt.delete(target).status == 204


def test_a_bucket_with_objects_stays(main, empty_bucket):
    main.put(f"{empty_bucket}/a", b"x")
    answer = main.delete(empty_bucket)
    assert (answer.status, answer.code) == (409, "BucketNotEmpty")
    assert main.get(f"{empty_bucket}/a").body == b"x"


@pytest.mark.parametrize(
    ("method", "path"), [("GET", ""), ("GET", "/a"), ("PUT", "/a"), ("DELETE", "/a"), ("HEAD", "")]
)
def test_what_is_in_no_bucket(main, new_name, method, path):
    answer = main.ask(method, f"/{new_name()}{path}")
    assert (answer.status, answer.code) == (404, "" if method == "HEAD" else "NoSuchBucket")


def configuration(location):
    text = f"<LocationConstraint>{location}</LocationConstraint>" if location is not None else ""
    return f"<CreateBucketConfiguration>{text}</CreateBucketConfiguration>".encode()


@pytest.mark.parametrize("location", [None, "", "us-east-1"])
def test_the_usual_location_is_said_by_nothing(main, new_name, location):
    target = f"/{new_name()}"
    assert main.put(target, configuration(location)).status == 200
    assert (main.get(f"{target}?location").xml.text or "") == ""
    assert main.delete(target).status == 204


@pytest.mark.parametrize("location", ["moon-1", "x" * 1000, "&lt;"])
@minio_differs("200 == 400", ANY_LOCATION)
def test_a_location_that_is_none(main, new_name, location):
    target = f"/{new_name()}"
    answer = main.put(target, configuration(location))
    assert answer.status == 400 and answer.code.endswith(("LocationConstraint", "LocationConstraintException"))
    assert main.head(target).status == 404


@minio_differs("assert '' ==", ANY_LOCATION)
def test_a_bucket_is_made_in_whatever_region_the_client_signs_for(main, new_name):
    """`aws s3 mb` names the region it is configured with."""
    elsewhere, target = replace(main, signer=replace(main.signer, region="eu-central-1")), f"/{new_name()}"
    assert elsewhere.put(target, configuration("eu-west-3")).code == "IllegalLocationConstraintException"
    assert elsewhere.put(target, configuration("eu-central-1")).status == 200
    assert main.delete(target).status == 204


@pytest.mark.parametrize("location", ["us-west-2", "us-gov-west-1", "EU"])
def test_a_signature_for_the_global_endpoint_creates_a_bucket_in_any_region(main, new_name, location):
    target = f"/{new_name()}"
    assert main.put(target, configuration(location)).status == 200
    assert main.delete(target).status == 204


@pytest.fixture(scope="module")
def five(main, new_name):
    """Names of five buckets, in order, that begin alike."""
    prefix = new_name()
    names = [f"{prefix}-{letter}" for letter in "abcde"]
    for name in names:
        assert main.put(f"/{name}").status == 200
    yield names
    for name in names:
        main.delete(f"/{name}")


@minio_differs(r"\] == \[", NO_PAGES)
def test_the_list_of_buckets(main, five):
    answer = main.get("/", prefix=five[0][:-1])
    assert answer.texts("Buckets/Bucket/Name") == five
    assert answer.xml.findtext("Owner/ID") and len(answer.texts("Buckets/Bucket/CreationDate")) == 5


@pytest.mark.parametrize("most", [1, 2, 4, 5, 10_000])
@minio_differs(r"\d <= \d|\] == \[", NO_PAGES)
def test_buckets_page_by_page(main, five, most):
    found, more = [], {}
    while True:
        page = main.get("/", prefix=five[0][:-1], max_buckets=most, **more)
        names = page.texts("Buckets/Bucket/Name")
        assert 0 < len(names) <= most
        found += names
        token = page.xml.findtext("ContinuationToken")
        if not token:
            break
        more = {"continuation_token": token}
    assert found == five


@pytest.mark.parametrize("most", ["0", "-1", "10001", "x"])
@minio_differs("assert '' ==", NO_PAGES)
def test_a_page_of_buckets_that_cannot_be(main, most):
    assert main.get("/", max_buckets=most).code == "InvalidArgument"


def test_nobody_sees_what_is_there(nobody, bucket, new_name):
    assert nobody.send("GET", bucket).code == "AccessDenied"
    assert nobody.send("GET", f"/{new_name()}").status >= 400


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("name", "path"),
    [
        ("metrics", "/metrics"), ("info", "/info"), ("healthcheck", "/healthcheck"), ("auth", "/auth/v1.0"),
        ("console", ""), ("recon", ""), ("endpoints", ""), ("robots.txt", ""), ("crossdomain.xml", ""), ("v2.0", ""),
    ],
)  # fmt: skip
def test_a_bucket_may_have_the_name_of_another_endpoint(main, nobody, is_ours, name, path):
    if not is_ours:
        pytest.skip("the names are those of objstore's endpoints")
    before = nobody.get(path) if path else None
    assert main.put(f"/{name}", headers={"x-amz-acl": "public-read"}).status == 200
    try:
        for key in ("photo", "v1.0"):
            assert main.put(f"/{name}/{key}", b"x", {"x-amz-acl": "public-read"}).status == 200
        assert main.keys(f"/{name}") == ["photo", "v1.0"]
        assert nobody.get(f"/{name}/photo").body == nobody.send("GET", main.url("GET", f"/{name}/v1.0")).body == b"x"
        assert name == "healthcheck" or nobody.keys(f"/{name}") == ["photo", "v1.0"]
        if before is not None:
            after = nobody.get(path)
            assert (after.status, after.headers["content-type"]) == (before.status, before.headers["content-type"])
            assert "x-amz-request-id" not in after.headers
    finally:
        main.empty(f"/{name}")
        assert main.delete(f"/{name}").status == 204


@minio_differs("assert None == ", "MinIO names no region in a refusal. AWS does, and its SDKs rely on that.")
def test_refused_head_bucket_names_the_region(main, nobody, bucket):
    refused = nobody.head(bucket)
    assert refused.status == 403
    assert refused.headers.get("x-amz-bucket-region") == main.head(bucket).headers.get("x-amz-bucket-region", "")
