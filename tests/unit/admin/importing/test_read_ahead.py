"""A listing reads ahead only on slow drives."""

import pytest

from objstore.admin.importing.drives import read_ahead


@pytest.mark.parametrize(("seek_s", "count"), [(float("inf"), 1), (-1.0, 3)], ids=["fast", "slow"])
def test_the_other_files_are_read_only_if_the_first_was_slow(monkeypatch, seek_s, count):
    read = []
    monkeypatch.setattr(read_ahead, "_SEEK_S", seek_s)
    monkeypatch.setattr(read_ahead, "_read", read.append)
    read_ahead.read_ahead(["a", "b", "c"])
    assert sorted(read) == ["a", "b", "c"][:count]


def test_an_unreadable_file_is_left_to_the_listing(tmp_path):
    read_ahead.read_ahead([str(tmp_path)])
    read_ahead.read_ahead([str(tmp_path / "missing")])
