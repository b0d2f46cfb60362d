"""The upgrade merges pending files. Damage to their records leaves a marker, and what a crash has left does not."""

import base64
import errno
import os
from contextlib import suppress
from pathlib import Path

import pytest

from objstore.core.errors import InsufficientStorage
from objstore.core.listing import Selection
from objstore.migrate.upgrade import pending_files
from objstore.migrate.upgrade.pending_files import merge_pending_files, pending_path
from objstore.runtime.disk.damage_markers import DamageMarkers
from objstore.runtime.disk.fs import Fs
from objstore.storage.db.account import broker as accounts
from objstore.storage.db.container.broker import KIND
from objstore.storage.db.container.deletion_steps import DELETED, DeletionStep
from objstore.storage.db.merge import ContainerRow, encoded_times
from objstore.storage.db.pending import records
from tests.support.databases import NOW, make_account, make_container, row, time_of, without_checksums
from tests.support.recording_fs import PowerCut, RecordingFs

ROWS = [row("a"), row("bb"), row("ccc")]  # Their base64 ends with each amount of padding.
PLAIN = [records.object_record(each) for each in ROWS]


def read(data):
    return pending_files.parse(data, KIND)


def flips(data, start=0):
    for at in range(start, len(data)):
        for bit in range(8):
            yield data[:at] + bytes([data[at] ^ 1 << bit]) + data[at + 1 :]


@pytest.mark.parametrize("length", [6, 7, 8, 9])
def test_object_rows_of_every_length_are_read(length):
    (found,), damaged_count = read(records.record_of((*ROWS[0][:6], 2, time_of(9).internal, None)[:length]))
    assert (found.storage_policy_index, damaged_count) == (2 if length > 6 else 0, 0)
    assert found.created_at == encoded_times(ROWS[0].created_at, time_of(9).internal if length > 7 else None, None)


@pytest.mark.parametrize(("policy", "index"), [((), 0), (("1",), 1)])
def test_container_rows_are_read_with_and_without_a_policy(policy, index):
    data = records.record_of(("c", NOW.internal, "0", "3", "99", 0, *policy))
    assert pending_files.parse(data, accounts.KIND) == ([ContainerRow("c", NOW.internal, "0", 3, 99, 0, index)], 0)


def test_a_record_of_python_2_is_read():
    data = b"(S'a'\nS'1700000001.00000'\nI1\nS'text/plain'\nS'e'\nI0\nI0\nNNt."
    assert read(b":" + base64.b64encode(data)) == (ROWS[:1], 0)


@pytest.mark.parametrize(
    "pickled", [b"cos\nsystem\n(S'true'\ntR.", b"I7\n.", b"S'seven text'\n.", b"(" + b"N" * 10 + b"t."], ids=repr
)
def test_a_pickle_that_is_no_row_is_damage(pickled):
    assert read(b":" + base64.b64encode(pickled) + PLAIN[0]) == (ROWS[:1], 1)


def test_overwritten_records_are_no_rows():
    assert read(b":" * 100 + PLAIN[0]) == (ROWS[:1], 0)


@pytest.mark.parametrize("padding", [b"", b":" * 9])
def test_no_flipped_bit_drops_a_plain_record_silently(padding):
    for data in flips(padding + b"".join(PLAIN), len(padding)):
        found = read(data)
        assert found.damaged_count or len(found.rows) == 3, data


def test_a_damaged_opcode_cannot_make_the_unpickler_allocate_memory(monkeypatch):
    monkeypatch.setattr("objstore.core.pickles.loads", lambda *_, **__: pytest.fail("the record was unpickled"))
    assert read(b":" + base64.b64encode(b"\x80\x02(Ntr" + (1_000_000).to_bytes(4, "little") + b".")) == ([], 1)


@pytest.mark.parametrize("zeros", [b"", bytes(40)], ids=["cut short", "zeros"])
def test_a_torn_write_is_no_damage_even_if_appends_follow(zeros):
    for torn in PLAIN:
        for size in range(len(torn)):
            for later in ([], PLAIN[1:]):
                found = read(b"".join([PLAIN[0], torn[:size], zeros, *later]))
                assert not found.damaged_count, torn[:size]
                assert found.rows == ROWS[: 1 + len(later)]


def test_a_torn_overwriting_of_merged_records_is_no_damage():
    data = b"".join(PLAIN)
    for size in range(len(PLAIN[0]) + len(PLAIN[1])):
        found = read(b":" * size + data[size:])
        assert not found.damaged_count and found.rows[-1] == ROWS[2], size


@pytest.mark.parametrize("padding", [b"", b":" * 512])
def test_a_zeroed_sector_is_damage_also_at_the_end(padding):
    data = padding + b"".join(PLAIN * 4)
    for start in range(len(padding), len(data), 512):
        assert read(data[:start] + bytes(len(data[start : start + 512])) + data[start + 512 :]).damaged_count


def pending_container(tmp_path, rows=ROWS, name="c"):
    with without_checksums():
        broker = make_container(tmp_path, name)
    (path := Path(pending_path(broker.database.location))).write_bytes(b"".join(map(records.object_record, rows)))
    return broker, path


def upgrade(broker, fs=None):
    merge_pending_files(Path(broker.database.location.device_path), fs)


def quarantined(tmp_path):
    return [each.read_bytes() for each in tmp_path.glob("*/quarantined/containers/*/*.pending")]


def stored_names(broker):
    return [each.name for each in broker.rows(Selection(limit=1000), None)]


def markers(broker):
    location = broker.database.location
    return DamageMarkers(Fs(), location.device_path, location.datadir).of(location.hash)


def damage_second_record(path):
    data = bytearray(path.read_bytes())
    data[len(data) // 2] = 0xFF
    path.write_bytes(data)
    return data


def test_the_rows_are_merged_and_no_pending_file_remains(tmp_path):
    (broker, _), (empty, _) = pending_container(tmp_path), pending_container(tmp_path, [], "empty")
    upgrade(broker)
    assert (stored_names(broker), stored_names(empty), markers(broker)) == (["a", "bb", "ccc"], [], [])
    assert not list(tmp_path.rglob("*.pending"))


def test_the_steps_of_a_deletion_are_merged(tmp_path):
    broker, path = pending_container(tmp_path, [])
    path.write_bytes(DeletionStep(DELETED, time_of(5)).record)
    upgrade(broker)
    assert broker.info().is_deleted


def test_the_counts_in_the_row_journal_replace_those_in_the_file(tmp_path):
    broker, reported = make_account(tmp_path), ContainerRow("c", NOW.internal, "0", 1, 10, 0, 0)
    Path(pending_path(broker.database.location)).write_bytes(records.container_record(reported))
    broker.report(reported._replace(object_count=2))
    upgrade(broker)
    assert broker.info().object_count == 2


@pytest.mark.parametrize("effects", range(4))
def test_an_interrupted_merge_is_repeated(tmp_path, effects):
    broker, path = pending_container(tmp_path)
    with suppress(PowerCut):
        upgrade(broker, RecordingFs(effects))
    assert path.exists() or stored_names(broker) == ["a", "bb", "ccc"]
    upgrade(broker)
    assert stored_names(broker) == ["a", "bb", "ccc"] and not path.exists()


def test_the_removal_is_durable(tmp_path):
    broker, path = pending_container(tmp_path, [])
    upgrade(broker, fs := RecordingFs())
    assert fs.events == [("unlink", str(path)), ("sync directory", str(path.parent))]


def test_a_damaged_record_leaves_a_marker_and_its_bytes_and_the_rest_is_merged(tmp_path):
    broker, path = pending_container(tmp_path)
    data = damage_second_record(path)
    upgrade(broker)
    assert (stored_names(broker), markers(broker), quarantined(tmp_path)) == (["a", "ccc"], [path.name], [data])


def test_a_torn_record_leaves_no_marker(tmp_path):
    broker, path = pending_container(tmp_path)
    path.write_bytes(path.read_bytes()[:-20])
    upgrade(broker)
    assert (stored_names(broker), markers(broker)) == (["a", "bb"], [])


def test_without_space_for_the_marker_the_records_stay(tmp_path):
    class Full(Fs):
        def create_file(self, path, data, mode=0o644):
            raise OSError(errno.ENOSPC, "No space left on device")

    broker, path = pending_container(tmp_path)
    data = damage_second_record(path)
    with pytest.raises(InsufficientStorage):
        upgrade(broker, Full())
    assert path.read_bytes() == data


def test_a_block_that_cannot_be_read_costs_only_its_rows(tmp_path, monkeypatch):
    def fail(*arguments):
        raise OSError(errno.EIO, "Input/output error")

    broker, path = pending_container(tmp_path, rows=[row(f"o{number:03}") for number in range(100)])
    pread = os.pread
    monkeypatch.setattr(pending_files, "open", fail, raising=False)
    monkeypatch.setattr(os, "pread", lambda fd, count, at: fail() if at == 4096 else pread(fd, count, at))
    upgrade(broker)
    names = stored_names(broker)
    assert (names[0], names[-1], markers(broker)) == ("o000", "o099", [path.name])
    assert len(names) < 100 and not path.exists()


@pytest.mark.parametrize(
    ("harm", "marker_suffixes"),
    [
        (lambda path: path.unlink(), []),
        (lambda path: path.write_bytes(b"junk" * 1000), [".db"]),
        (lambda path: path.write_bytes(path.read_bytes().replace(b"chexor(", b"chexos(")), [".pending"]),
    ],
    ids=["missing", "corrupt", "damaged trigger"],
)
def test_rows_that_their_database_cannot_take_are_kept_and_stop_nothing(tmp_path, harm, marker_suffixes):
    (broker, path), (other, _) = pending_container(tmp_path), pending_container(tmp_path, name="other")
    data = path.read_bytes()
    harm(Path(broker.database.location.new_path))
    upgrade(broker)
    assert quarantined(tmp_path) == [data] and not path.exists() and len(stored_names(other)) == 3
    assert [Path(each).suffix for each in markers(broker)] == marker_suffixes
