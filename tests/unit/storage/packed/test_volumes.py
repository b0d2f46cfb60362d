"""The mark that some logs have."""

from zlib import crc32

from objstore.storage.packed.volumes import ENTRIES_MARK, MANIFEST
from tests.support.packed import body_of, is_stale, log_directory, store


def test_the_mark_is_not_a_volume(engine, start, tmp_path):
    store(engine, "o", b"body")
    (log_directory(tmp_path) / ENTRIES_MARK).touch()
    manifest = log_directory(tmp_path) / MANIFEST
    lines = f"{ENTRIES_MARK} 0\n".encode() + manifest.read_bytes().rpartition(b"crc32 ")[0]
    manifest.write_bytes(lines + b"crc32 %08x\n" % crc32(lines))
    assert body_of(start(), "o") == b"body"
    start().drive("sda", 0).log.seal()
    assert (body_of(start(), "o"), is_stale(tmp_path)) == (b"body", False)
