"""The format of the copy on a drive: who can open it, and what a damaged or forged one can do."""

import hashlib
import json
import zlib
from pathlib import Path

import pytest

from objstore.cluster.recovery.etc_files import encoded, extract, signature_of
from objstore.cluster.recovery.recovery_key import create_recovery_key, recovery_secret
from objstore.cluster.recovery.sealed_copy import (
    CopyHeader,
    LaterFormat,
    SealingSecret,
    UnusableCopy,
    parse_copy,
    seal,
)
from objstore.runtime.disk.fs import Fs

HEADER = CopyHeader("0123456789abcdef", "", "", 7, "ab" * 32)
SECRETS = [SealingSecret(kind, kind.encode() * 3) for kind in ("recovery", "peers", "owner", "chosen-owner")]
VERSION_1 = (Path(__file__).parents[3] / "vectors" / "configuration-1.sealed").read_bytes()


def with_checksum(rest, version=b"1"):
    return b"objstore-configuration %s %s\n%s" % (version, hashlib.sha256(rest).hexdigest().encode(), rest)


@pytest.mark.sampled
@pytest.mark.parametrize("secret", SECRETS, ids=lambda secret: secret.kind)
def test_each_secret_opens_a_new_copy_and_one_of_version_1(secret):
    for data in seal(HEADER, b"content", SECRETS), VERSION_1:
        copy = parse_copy(data)
        assert (copy.header, copy.unseal([secret])) == (HEADER, b"content")
        assert b"content" not in data and secret.value not in data
    assert copy.unseal([SealingSecret(secret.kind, b"another")]) is None


def test_damage_to_any_byte_is_not_mistaken_for_a_wrong_secret():
    data = seal(HEADER, b"content", SECRETS[:1])
    for index in range(len(data)):
        for damaged in data[:index], data[:index] + bytes([data[index] ^ 1]) + data[index + 1 :]:
            with pytest.raises(UnusableCopy):
                parse_copy(damaged)


def test_a_forged_generation_is_detected():
    rest = seal(HEADER, b"content", SECRETS[:1]).partition(b"\n")[2]
    forged = parse_copy(with_checksum(rest.replace(b'"generation": 7', b'"generation": 8')))
    with pytest.raises(UnusableCopy, match="altered"):
        forged.unseal(SECRETS)


def test_a_later_version_is_recognized():
    with pytest.raises(LaterFormat):
        parse_copy(with_checksum(b"anything", b"2"))


@pytest.mark.parametrize("name", ["../outside", "/outside", "a/../../outside", "", "a//b", "a\0b"])
def test_content_cannot_leave_the_directory(tmp_path, name):
    (tmp_path / "draft").mkdir()
    content = zlib.compress(json.dumps({name: {"mode": 0o600, "data": ""}}).encode())
    with pytest.raises(UnusableCopy):
        extract(content, tmp_path / "draft", Fs())
    assert [path.name for path in tmp_path.rglob("*")] == ["draft"]


def test_files_keep_their_modes_and_links_become_files(tmp_path):
    etc, draft = tmp_path / "etc", tmp_path / "draft"
    for folder in etc / "tls", etc / "backups", draft:
        folder.mkdir(parents=True)
    (etc / "tls").chmod(0o700)
    Fs().replace_file(str(etc / "tls" / "key"), b"\xff", 0o600)
    for name in "elsewhere", "etc/.users.lock", "etc/backups/1.object.builder":
        Fs().replace_file(str(tmp_path / name), b"text", 0o644)
    (etc / "link").symlink_to(tmp_path / "elsewhere")
    (etc / "dangling").symlink_to(tmp_path / "nowhere")
    extract(zlib.compress(encoded(etc, signature_of(etc))), draft, Fs())
    files = [path for path in draft.rglob("*") if not path.is_dir()]
    found = {path.name: (path.read_bytes(), path.lstat().st_mode) for path in files}
    assert found == {"key": (b"\xff", 0o100600), "link": (b"text", 0o100644)}
    assert (draft / "tls").stat().st_mode == 0o40700


def test_a_recovery_key_may_be_typed_from_paper(tmp_path):
    key = create_recovery_key(tmp_path, Fs())
    assert recovery_secret(key.lower().replace("-", " ").replace("o", "0")) == recovery_secret(key)
    assert len(recovery_secret(key).value) == 32
