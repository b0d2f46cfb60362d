"""objstore/proxy/s3/protocol/target.py: names of buckets, by path and by host."""

import pytest

from objstore.proxy.s3.protocol.errors import S3Error
from objstore.proxy.s3.protocol.target import S3Target, bucket_of_host, check_new_bucket, is_bucket_name, target_of


@pytest.mark.parametrize(
    ("path", "target"),
    [
        ("/", S3Target()),
        ("/photos", S3Target("photos")),
        ("/photos/", S3Target("photos")),
        ("/photos/a/b", S3Target("photos", "a/b")),
        ("/photos//a", S3Target("photos", "/a")),
        ("/photos/../x", S3Target("photos", "../x")),
        ("/photos/\xc3\xa9", S3Target("photos", "é")),
    ],
)
def test_a_path_names_a_bucket_and_a_key(path, target):
    assert target_of(path, None) == target


@pytest.mark.parametrize(("path", "code"), [("/photos/\xff", "InvalidURI"), ("/p/" + "x" * 1025, "KeyTooLongError")])
def test_a_path_that_names_nothing(path, code):
    with pytest.raises(S3Error) as caught:
        target_of(path, None)
    assert caught.value.code == code


@pytest.mark.parametrize(
    ("host", "bucket"),
    [
        ("photos.s3.example.com", "photos"),
        ("photos.s3.example.com:8080", "photos"),
        ("my.photos.s3.example.com", "my.photos"),
        ("s3.example.com", None),
        ("xs3.example.com", None),
        ("127.0.0.1:8080", None),
        ("[::1]:8080", None),
    ],
)
def test_a_host_names_a_bucket(host, bucket):
    assert bucket_of_host(host, ("s3.example.com",)) == bucket


@pytest.mark.parametrize(
    ("name", "is_one"),
    [
        ("abc", True),
        ("a" * 63, True),
        ("a.b-c.d0", True),
        ("0abc", True),
        ("ab", False),
        ("a" * 64, False),
        ("Abc", False),
        ("a_b", False),
        ("-abc", False),
        ("abc-", False),
        ("a..b", False),
        ("a.-b", False),
        ("192.168.5.4", False),
        ("xn--abc", False),
        ("abc-s3alias", False),
        ("abé", False),
    ],
)
def test_what_may_name_a_bucket(name, is_one):
    assert is_bucket_name(name) is is_one


@pytest.mark.parametrize("name", ["v1", "v1.0"])
def test_a_name_that_begins_other_paths_is_refused(name):
    with pytest.raises(S3Error, match="is reserved"):
        check_new_bucket(name)
