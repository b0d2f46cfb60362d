"""Only a file that is really absent counts as absent."""

import errno
import os

import pytest

from objstore.runtime.disk import presence

PREDICATES = [presence.exists, presence.lexists, presence.is_dir, presence.is_file, presence.is_symlink]


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "folder").mkdir()
    (tmp_path / "file").touch()
    (tmp_path / "link").symlink_to("file")
    (tmp_path / "dangling").symlink_to("missing")
    (tmp_path / "loop").symlink_to("loop")
    return tmp_path


@pytest.mark.parametrize(
    ("name", "true_ones"),
    [
        ("folder", {"exists", "lexists", "is_dir"}),
        ("file", {"exists", "lexists", "is_file"}),
        ("link", {"exists", "lexists", "is_file", "is_symlink"}),
        ("dangling", {"lexists", "is_symlink"}),
        ("loop", {"lexists", "is_symlink"}),
        ("missing", set()),
        ("file/below", set()),
        ("n" * 300, set()),
        ("null\0", set()),
    ],
    ids=lambda each: each[:12] if isinstance(each, str) else "",
)
def test_kinds_of_files(folder, name, true_ones):
    assert {each.__name__ for each in PREDICATES if each(f"{folder}/{name}")} == true_ones


@pytest.mark.parametrize("number", [errno.EACCES, errno.EIO, errno.ESTALE])
@pytest.mark.parametrize("function", [*PREDICATES, lambda path: presence.matching(path, "*")])
def test_an_error_is_no_absence(folder, monkeypatch, function, number):
    def fail(path, **options):
        raise OSError(number, os.strerror(number), path)

    with monkeypatch.context() as patch, pytest.raises(OSError, match=os.strerror(number)):
        patch.setattr(os, "stat", fail)
        patch.setattr(os, "listdir", fail)
        function(folder)


def test_patterns_match_in_order_and_across_folders(folder):
    for name in ("b.conf", "a.conf", "a.txt"):
        (folder / "folder" / name).touch()
    assert presence.matching(folder, "*/*.conf") == [folder / "folder/a.conf", folder / "folder/b.conf"]
    assert presence.matching(folder / "missing", "*") == []
