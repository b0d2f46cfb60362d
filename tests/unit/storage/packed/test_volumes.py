"""The mark of a log that has had entries."""

from objstore.runtime.disk.fs import Fs
from objstore.storage.packed.volumes import ENTRIES_MARK, MANIFEST, Volume, note_entries, read_manifest, write_manifest


def test_every_later_manifest_lists_the_mark_which_is_not_a_volume(tmp_path):
    fs, first, second = Fs(), Volume.new(1), Volume.new(2)
    write_manifest(fs, str(tmp_path), [first])
    assert ENTRIES_MARK not in (tmp_path / MANIFEST).read_text()
    note_entries(fs, str(tmp_path))
    assert ENTRIES_MARK in (tmp_path / MANIFEST).read_text() and read_manifest(fs, str(tmp_path)) == {1: first}
    write_manifest(fs, str(tmp_path), [second])
    assert ENTRIES_MARK in (tmp_path / MANIFEST).read_text() and read_manifest(fs, str(tmp_path)) == {2: second}
