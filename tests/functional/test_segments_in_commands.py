"""The commands with large files that are stored in segments."""
# ruff: noqa: F811

import json

import pytest

from tests.functional.test_bucket_command import bucket, commands, s3  # noqa: F401

pytestmark = pytest.mark.cluster
CONTENT = b"0123456789" * 300


@pytest.fixture
def segments(commands, owner, bucket, tmp_path):
    """The container of the segments of `big`, which the snapshot or the trash of a test may keep."""
    commands.ok("bucket", "set", bucket, "--versioning")
    (tmp_path / "big").write_bytes(CONTENT)
    commands.with_token().ok("cp", tmp_path / "big", f"s3://{bucket}", "--segment-size", "1K")
    yield f"{bucket}_segments"
    commands("snapshot", "delete", bucket, "monday")
    commands("bucket", "remove", bucket, "--force", "--yes")
    commands("rm", "-r", "--yes", f"{bucket}_segments")


@pytest.mark.long
def test_a_snapshot_outlasts_the_deletion_of_both_buckets_contents(commands, s3, owner, bucket, segments):
    commands.ok("snapshot", "create", bucket, "monday")
    commands.ok("rm", f"{bucket}/big")
    code, _, errors = commands("rm", "-r", "--yes", segments)
    assert code == 1 and "A snapshot" in errors and len(owner.names(segments)) == 3
    assert commands("rm", *(f"{segments}/{name}" for name in owner.names(segments)))[0] == 1
    assert s3("GET", f"/{bucket}--monday-s3alias/big") == (200, CONTENT)
    commands.ok("restore", bucket, "--to", "monday", "--yes")
    assert s3("GET", f"/{bucket}/big") == (200, CONTENT)


@pytest.mark.parametrize("is_deleted", [pytest.param(True, marks=pytest.mark.long), False])
def test_a_restore_fails_for_a_file_that_has_lost_a_segment(commands, owner, bucket, segments, is_deleted):
    words = "restore", bucket, "--to", owner.head(bucket, "big").headers["x-object-version-id"], "--yes"
    assert "nothing to restore" in commands.ok(*words)
    owner.delete(segments, owner.names(segments)[-1])
    if is_deleted:
        commands.ok("rm", f"{bucket}/big")
    code, output, errors = commands(*words)
    assert code == 1 and "0 restored, 1 failed" in output and "segments are missing" in errors
    if is_deleted:
        assert commands("trash", "restore", bucket, "--yes")[0] == 1
        assert commands(*words, "--into", f"{bucket}-2")[0] == 1
        commands("rm", "-r", "--yes", f"{bucket}-2")


@pytest.mark.long
def test_rm_removes_nothing_beside_a_protected_segment(commands, s3, owner, bucket, tmp_path):
    for name, content in ("a", b"small"), ("z", CONTENT):
        (tmp_path / name).write_bytes(content)
    commands.with_token().ok("cp", "-r", tmp_path, f"s3://{bucket}/x", "--segment-size", "1K")
    segments = f"{bucket}_segments"
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": f"arn:aws:s3:::{segments}/*2"}
    assert (
        s3("PUT", f"/{segments}?policy", json.dumps({"Version": "2012-10-17", "Statement": [deny]}).encode())[0] < 300
    )
    assert commands("rm", "-r", "--yes", f"{bucket}/x")[:2] == (1, "0 deleted, 1 failed\n")
    assert owner.names(bucket) == ["x/a", "x/z"] and owner.get(bucket, "x/z").body == CONTENT
    commands.ok("rm", "-r", "--yes", "--keep-segments", f"{bucket}/x")
    s3("DELETE", f"/{segments}?policy")
    commands.ok("rm", "-r", "--yes", segments)
