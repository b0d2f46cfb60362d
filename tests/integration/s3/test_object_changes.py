"""s3/object_changes.py: changes of an object's tags and ACL during concurrent writes."""

from base64 import b64encode
from hashlib import md5

import pytest

from tests.support.s3_uploads import ACCOUNT

TAGGING = b"<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"


def change(s3, bucket, what):
    if what == "acl":
        return s3.request("PUT", f"/{bucket}/k", "acl", {"x-amz-acl": "authenticated-read"})
    return s3.request(
        "PUT", f"/{bucket}/k", "tagging", {"content-md5": b64encode(md5(TAGGING).digest()).decode()}, TAGGING
    )


@pytest.fixture
def other(s3, site, bucket):
    """Another client that changes the object just before a request does, a given number of times."""
    s3.request("PUT", f"/{bucket}/k", headers={"x-amz-meta-colour": "red"}, body=b"x")
    path = f"{ACCOUNT}/{bucket}/k"

    def comes_before(times):
        left = [True] * times

        def first(environ):
            if (environ["REQUEST_METHOD"], environ["PATH_INFO"]) != ("POST", path) or not left or changing:
                return None
            left.pop()
            changing.append(True)
            assert site.post(path, {"x-object-meta-colour": "blue"}).status == 202
            changing.clear()
            return 409

        changing = []
        site.faults.append(first)

    return comes_before


@pytest.mark.parametrize("what", ["tagging", "acl"])
def test_a_change_is_made_to_what_somebody_else_has_just_changed(s3, bucket, other, what):
    before = s3.request("GET", f"/{bucket}/k", what).body
    other(2)
    assert change(s3, bucket, what).status == 200
    assert s3.request("GET", f"/{bucket}/k", what).body != before
    assert s3.request("HEAD", f"/{bucket}/k").headers["x-amz-meta-colour"] == "blue"


def test_who_never_gets_a_turn_is_told_to_try_again(s3, bucket, other):
    other(100)
    assert change(s3, bucket, "tagging").code == "OperationAborted"
