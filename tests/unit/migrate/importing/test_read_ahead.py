"""The importer reads ahead only on slow drives, and in the order of each drive's inodes."""

import os

import pytest

from objstore.migrate.importing.drives import read_ahead

NAMES = [f"bucket/{folder}/{number}" for number in range(10) for folder in "ab"]


@pytest.fixture
def drives(tmp_path):
    """The drives have created their folders in opposite orders."""
    for drive, names in (("d1", NAMES), ("d2", NAMES[::-1])):
        for name in names:
            (tmp_path / drive / name).mkdir(parents=True)
    return [str(tmp_path / "d1"), str(tmp_path / "d2")]


@pytest.fixture
def read(monkeypatch):
    """The folders that are read, on drives that count as slow."""
    folders = []
    monkeypatch.setattr(read_ahead, "_SEEK_S", -1.0)
    monkeypatch.setattr(read_ahead, "_THREADS", 1)
    monkeypatch.setattr(read_ahead, "_read", folders.append)
    return folders


def test_fast_drives_get_only_a_few_probes(monkeypatch, drives, read):
    monkeypatch.setattr(read_ahead, "_SEEK_S", float("inf"))
    read_ahead.read_ahead(drives, NAMES)
    assert len(read) <= 4
    assert all(any(path.startswith(drive) for path in read) for drive in drives)


def test_slow_drives_take_turns_and_read_in_the_order_of_their_inodes(drives, read):
    read_ahead.read_ahead(drives, NAMES)
    for position, drive in enumerate(drives):
        expected = sorted((f"{drive}/{name}" for name in NAMES), key=lambda path: os.stat(path).st_ino)
        assert read[-2 * len(NAMES) :][position::2] == expected


def test_a_folder_that_is_too_large_to_scan_is_still_read(monkeypatch, drives, read):
    monkeypatch.setattr(read_ahead, "_SCANNED_MAX", 3)
    read_ahead.read_ahead(drives, NAMES)
    assert set(read) == {f"{drive}/{name}" for drive in drives for name in NAMES}


@pytest.mark.parametrize("names", [[], ["bucket/a/0", "bucket/a/0"], ["missing/key", "bucket/a/missing"]])
def test_missing_drives_folders_and_files_do_not_stop_the_other_reads(monkeypatch, drives, names):
    ended, real_read = set(), read_ahead._read
    monkeypatch.setattr(read_ahead, "_SEEK_S", -1.0)
    monkeypatch.setattr(read_ahead, "_read", lambda folder: (real_read(folder), ended.add(folder)))
    drives = [f"{drives[0]}-missing", *drives]
    read_ahead.read_ahead(drives, names)
    assert ended == {f"{drive}/{name}" for drive in drives for name in names}
