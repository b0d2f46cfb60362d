"""Virtual-hosted addressing: http://bucket.s3.example.com/key."""

from dataclasses import replace

import pytest

from tests.s3.differences import minio_differs

pytestmark = pytest.mark.cluster

HOST_CASE = "MinIO refuses a bucket in an upper-case host name. Host names are case-insensitive (RFC 9110, 4.2.3)."


@pytest.fixture(params=["port", "no port", "upper case"])
def hosted(request, main, bucket, domain):
    """The client of one bucket."""
    host = f"{bucket[1:]}.{domain}" + (f":{main.address[1]}" if request.param == "port" else "")
    return replace(main, host=host.upper() if request.param == "upper case" else host)


@minio_differs("400 == 200", HOST_CASE, cases="upper case")
def test_objects(hosted, main, bucket):
    assert hosted.put("/a/b%20c", b"x").status == 200
    assert main.get(f"{bucket}/a/b%20c").body == b"x"
    assert hosted.get("/a/b%20c").body == b"x"
    assert hosted.head("/a/b%20c").status == 200
    assert hosted.delete("/a/b%20c").status == 204


@minio_differs("400 == 200", HOST_CASE, cases="upper case")
def test_the_bucket_itself(hosted, main, bucket):
    main.put(f"{bucket}/listed", b"x")
    assert hosted.head("/").status == 200
    assert hosted.get("/", list_type=2).texts("Contents/Key") == ["listed"]
    assert hosted.ask("GET", "/?location").xml.tag == "LocationConstraint"


@minio_differs("== b'x'", HOST_CASE, cases="upper case")
def test_a_key_that_looks_like_a_path_of_the_bucket(hosted, main, bucket):
    assert hosted.put(f"{bucket}/a", b"x").status == 200
    assert main.get(f"{bucket}{bucket}/a").body == b"x"
    assert hosted.delete(f"{bucket}/a").status == 204


@pytest.mark.parametrize("key", ["v1/AUTH_main", "info", "auth/v1.0", "healthcheck", "/", "..", "a//b"])
@minio_differs(
    "400 == 200",
    "MinIO treats a key as a file path. By the API reference, a key may contain any Unicode character.",
    cases=r"^(/|\.\.|a//b)$",
)
def test_every_key_is_one_of_the_bucket(main, bucket, domain, key):
    hosted = replace(main, host=f"{bucket[1:]}.{domain}")
    assert hosted.put(f"/{key}", b"x").status == 200
    assert hosted.get(f"/{key}").body == b"x"
    assert main.get(f"{bucket}/{key}").body == b"x"
    assert hosted.delete(f"/{key}").status == 204


def test_a_signed_url(main, nobody, bucket, domain):
    hosted = replace(main, host=f"{bucket[1:]}.{domain}")
    hosted.put("/by-url", b"x")
    assert replace(nobody, host=hosted.host).send("GET", hosted.url("GET", "/by-url")).body == b"x"
    assert nobody.send("GET", hosted.url("GET", "/by-url")).status == 403


def test_a_bucket_with_dots(main, new_name, domain):
    name = f"{new_name()}.with.dots"
    hosted = replace(main, host=f"{name}.{domain}")
    assert hosted.put("/").status == 200
    assert hosted.put("/a", b"x").status == 200 and main.get(f"/{name}/a").body == b"x"
    assert hosted.delete("/a").status == 204 and hosted.delete("/").status == 204


def test_a_bucket_that_is_not_there(main, domain, new_name):
    hosted = replace(main, host=f"{new_name()}.{domain}")
    assert hosted.get("/a").code == "NoSuchBucket"
