"""objstore cp stores large files as multipart objects."""
# ruff: noqa: F811

import json
import os

import pytest

from objstore.client.errors import ClientError
from objstore.client.transfer.multipart import MultipartUpload
from tests.functional.everyday import Commands
from tests.functional.test_bucket_command import bucket, commands, s3  # noqa: F401

pytestmark = pytest.mark.cluster
PART = 5 << 20


@pytest.fixture
def file(tmp_path):
    (tmp_path / "big.iso").write_bytes(os.urandom(PART + 17))
    return tmp_path / "big.iso"


@pytest.fixture
def words(file, bucket):
    return file, f"s3://{bucket}/a b/ü%", "--segment-size", "1M"


def interrupt(monkeypatch, effect):
    """Lets `effect` run instead of the completion."""
    monkeypatch.setattr(MultipartUpload, "complete", effect)


def lose_connection(*_):
    raise ClientError("the connection was lost")


def test_a_large_file_is_stored_in_its_bucket(commands, s3, owner, bucket, file, words, tmp_path):
    assert commands.copied(*words)["copied"] == 1
    assert owner.head(f"{bucket}_segments").status == 404
    assert b"-2&quot;</ETag>" in s3("GET", f"/{bucket}")[1].replace(b'"<', b"&quot;<")
    assert commands.copied(*words)["skipped"] == 1
    assert commands.copied(words[1], tmp_path / "back")["unverified"] == 0
    assert (tmp_path / "back").read_bytes() == file.read_bytes()
    assert (tmp_path / "back").stat().st_mtime_ns // 1000 == file.stat().st_mtime_ns // 1000


@pytest.mark.long
def test_an_interrupted_upload_is_resumed_by_a_user_who_may_only_put(
    commands, s3, endpoint, owner, bucket, file, words, monkeypatch
):
    name, key = endpoint[1]["stranger"]
    statement = {"Effect": "Allow", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/*"}
    statement["Principal"] = {"AWS": f"arn:aws:iam::{name.partition(':')[0]}:root"}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [statement]}).encode()
    assert s3("PUT", f"/{bucket}?policy", policy)[0] < 300
    stranger, words = Commands(endpoint[0], name, key), (*words, "--account", owner.account)
    with monkeypatch.context() as patch:
        interrupt(patch, lose_connection)
        assert stranger("cp", *words)[0] == 1
    monkeypatch.setattr(MultipartUpload, "put_part", lose_connection)
    assert stranger.copied(*words)["copied"] == 1
    assert owner.get(bucket, "a b/ü%").body == file.read_bytes()
    assert b"<Upload>" not in s3("GET", f"/{bucket}?uploads")[1]


@pytest.mark.long
def test_a_refused_upload_leaves_nothing(commands, s3, bucket, words):
    commands.ok("bucket", "set", bucket, "--quota", "1M")
    code, _, errors = commands("cp", *words)
    assert code == 1 and "quota" in errors
    assert b"<Upload>" not in s3("GET", f"/{bucket}?uploads")[1]


@pytest.mark.long
def test_a_file_that_changes_leaves_nothing(commands, s3, bucket, file, words, monkeypatch):
    monkeypatch.setattr(MultipartUpload, "stored_parts", lambda _: os.utime(file, (1, 1)) or {})
    code, _, errors = commands("cp", *words)
    assert code == 1 and "changed during the copy" in errors
    assert b"<Upload>" not in s3("GET", f"/{bucket}?uploads")[1] and b"<Key>" not in s3("GET", f"/{bucket}")[1]


@pytest.mark.long
@pytest.mark.parametrize("is_in_segments", [False, True])
def test_a_copy_has_its_own_parts_and_the_settings_of_its_source(commands, owner, bucket, file, is_in_segments):
    source, copy = f"s3://{bucket}/a b", f"s3://{bucket}/copy"
    (commands.with_token() if is_in_segments else commands).ok("cp", file, source, "--segment-size", "5M")
    commands.ok("tag", source, "kind=film")
    commands.ok("expire", source, "30d")
    facts = commands.copied(source, copy)
    assert (facts["copied"], facts["unverified"], commands.copied(source, copy)["skipped"]) == (1, 0, 1)
    before, after = owner.head(bucket, "a b").headers, owner.head(bucket, "copy").headers
    assert all(before[name] == after[name] for name in ("content-type", "x-object-meta-mtime", "x-delete-at"))
    commands.ok("rm", source)
    assert commands.ok("tag", copy) == "kind=film\n" and owner.get(bucket, "copy").body == file.read_bytes()
    assert not is_in_segments or owner.names(f"{bucket}_segments") == []


@pytest.mark.long
def test_an_earlier_version_is_copied_in_parts(commands, owner, bucket, file):
    commands.ok("bucket", "set", bucket, "--versioning")
    commands.ok("cp", file, f"s3://{bucket}/o", "--segment-size", "5M")
    at = owner.head(bucket, "o").headers["x-object-version-id"]
    owner.upload(bucket, "o", b"later")
    commands.ok("cp", f"s3://{bucket}/o", f"s3://{bucket}/copy", "--at", at)
    assert owner.get(bucket, "copy").body == file.read_bytes()
