"""CachedFs opens only files that are in memory."""

import os

import pytest

from objstore.runtime.disk.cached_fs import CachedFs

pytestmark = pytest.mark.skipif(not CachedFs.is_possible(), reason="Linux 5.12 or later, without a filter for openat2")


def test_what_was_just_written_is_in_memory(tmp_path):
    (tmp_path / "ä\n").write_bytes(b"content")
    fs = CachedFs()
    assert fs.names(str(tmp_path)) == ["ä\n"]
    fd = fs.open_read(f"{tmp_path}/ä\n")
    try:
        assert os.read(fd, 100) == b"content"
        assert not os.get_inheritable(fd)
    finally:
        os.close(fd)


@pytest.mark.parametrize("name", ["missing", "file/below"])
def test_what_is_not_there_is_an_error(tmp_path, name):
    (tmp_path / "file").touch()
    with pytest.raises(OSError):
        CachedFs().open_read(f"{tmp_path}/{name}")
    with pytest.raises(OSError):
        CachedFs().names(f"{tmp_path}/{name}")
