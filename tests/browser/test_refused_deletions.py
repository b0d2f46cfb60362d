"""A deletion in the console that would be refused removes nothing, as S3 shows, and names its cause."""

import pytest

from tests.support.cluster import until
from tests.support.iam import deny, policy

pytestmark = pytest.mark.long


def delete(owner, name):
    owner.presses(f"Delete {name}")
    owner.types("Type or paste its name to confirm", name)
    owner.presses("Delete")


def test_a_bucket_with_a_snapshot_keeps_what_was_written_since(owner, ask, s3):
    bucket = f"album-{owner.number}"
    ask("PUT", f"/{bucket}", headers={"X-Versions-Enabled": "true"})
    s3.put(f"/{bucket}/old", b"old")
    assert s3.ask("PUT", f"/{bucket}?snapshots&name=monday").status == 200
    s3.put(f"/{bucket}/new", b"new")
    before = s3.get(f"/{bucket}?versions").body
    owner.reloads()
    delete(owner, bucket)
    owner.sees("Nothing was deleted")
    owner.sees("The bucket has the snapshot 'monday'.")
    assert s3.get(f"/{bucket}?versions").body == before
    assert [s3.get(f"/{bucket}/{key}").body for key in ("old", "new")] == [b"old", b"new"]
    assert s3.ask("DELETE", f"/{bucket}?snapshots&name=monday").status == 204
    owner.presses("Delete")
    until(lambda: s3.get(f"/{bucket}").status == 404, "the bucket is deleted")
    assert owner.complaints() == []


def test_a_deny_of_one_key_keeps_its_folder_and_its_bucket_whole(owner, s3):
    bucket, keys = f"files-{owner.number}", ("a", "dir/b", "dir/kept")
    s3.put(f"/{bucket}")
    for key in keys:
        s3.put(f"/{bucket}/{key}", b"x")
    statement = deny("s3:DeleteObject", f"arn:aws:s3:::{bucket}/dir/kept") | {"Principal": "*"}
    assert s3.put(f"/{bucket}?policy", policy(statement).encode()).status == 204
    for place, name in ("#/", bucket), (f"#/in/{bucket}", "dir/"):
        owner.goes_to(place)
        owner.reloads()
        delete(owner, name)
        owner.sees("Nothing was deleted, because 'dir/kept' cannot be deleted. A policy denies s3:DeleteObject.")
        assert [s3.get(f"/{bucket}/{key}").status for key in keys] == [200] * 3
