"""The removal of MinIO's files of a batch of keys. tests/clients/test_minio_move.py has real drives."""

import itertools
from contextlib import closing, suppress
from pathlib import Path

import pytest

from objstore.client.copying.version import ListedObject
from objstore.migrate.importing.journal import ImportJournal
from objstore.migrate.importing.model import ObjectContent
from objstore.migrate.importing.moving.removals import Removals
from tests.support.recording_fs import PowerCut, RecordingFs

KEYS = {"a": ["data"], "deep/er/key": ["old", "data"], "folder/": [], "linked/key": ["data"], "c": ["data"]}
REMOVED = ("a/xl.meta", "a/data/part.1", "a/data/part.12", "deep/er/key/xl.meta", "deep/er/key/old/part.1")
REMOVED += ("folder__XLDIR__/xl.meta", "c/xl.meta")
KEPT = ("a/b/xl.meta", "a/b/data/part.1", "a/data/inner/xl.meta", "a/data/part.2/xl.meta", "a/other/part.1")
KEPT += ("folder/key/xl.meta", "target/key/xl.meta", "target/key/data/part.1")


def make_drives(root):
    drives = [root / "d1", root / "d2"]
    for drive in drives:
        for name in (*REMOVED, *KEPT):
            (drive / "bucket" / name).parent.mkdir(parents=True, exist_ok=True)
            (drive / "bucket" / name).touch()
        (drive / "bucket/linked").symlink_to("target")
        (drive / "bucket/c/data").symlink_to("../target/key/data")
    return drives


def files(drive):
    return {str(each.relative_to(drive / "bucket")) for each in drive.rglob("*") if each.is_file()}


@pytest.fixture
def journal():
    with closing(ImportJournal.open(Path("unused"), is_dry=True)) as found:
        yield found


def test_only_the_files_of_the_keys_go_wherever_the_removal_is_interrupted(tmp_path, journal):
    for count in itertools.count():
        drives, fs = make_drives(tmp_path / str(count)), RecordingFs(stop_after=count)
        for key in ("a", "a/b"):
            journal.announce("bucket", ListedObject(key, "null", "", 0, 0), ObjectContent(""))
        with suppress(PowerCut):
            Removals(journal, drives, drives, fs, lambda _: None).remove("bucket", KEYS)
        assert not journal.records("bucket", "a") and journal.records("bucket", "a/b")
        Removals(journal, drives, drives, sync=lambda _: None).finish()
        assert all(files(drive) == set(KEPT) and not (drive / "bucket/deep").exists() for drive in drives)
        if len(fs.events) < count:
            break
    assert count > 2 * len(REMOVED)


def test_a_failed_sync_and_a_damaged_record_remove_nothing(tmp_path, journal):
    def fail(_):
        raise OSError("the drive has failed")

    drives = make_drives(tmp_path)
    with pytest.raises(OSError):
        Removals(journal, drives, drives, sync=fail).remove("bucket", KEYS)
    Removals(journal, drives, drives, sync=lambda _: None).finish()
    with pytest.raises(PowerCut):
        Removals(journal, drives, drives, RecordingFs(stop_after=0), lambda _: None).remove("bucket", KEYS)
    journal.set_fact("", "removing", journal.fact("", "removing").replace('"a"', '"a/b"'))
    Removals(journal, drives, drives, sync=lambda _: None).finish()
    assert files(drives[0]) == {*REMOVED, *KEPT}
