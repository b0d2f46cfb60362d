"""The pending file: the encoding of records, reading them back, and the states after a crash."""

import base64
import os

import pytest

from objstore.core.object_row import ObjectRow
from objstore.db.merge import ContainerRow, encoded_times
from objstore.db.pending import records
from objstore.runtime.disk.fs import Fs

ROW = ObjectRow("oü1", "1795232188.14071", 11, "text/plain", "5eb63bbbe01eeed093cb22bb8f5acdc3", 0, 0)
V7 = (
    b"gAIoWAQAAABvw7wxcQBYEAAAADE3OTUyMzIxODguMTQwNzFxAUsLWAoAAAB0ZXh0L3BsYWlucQJYIAAAADVlYjYzYmJiZTAxZWVl"
    b"ZDA5M2NiMjJiYjhmNWFjZGMzcQNLAEsATk50cQQu"
)


def test_record_has_the_bytes_of_the_golden_vector():
    assert records.object_record(ROW) == b":" + V7


def test_golden_vector_is_read():
    assert records.parse(b":" + V7, records.object_row) == ([ROW], 0)


@pytest.mark.parametrize("length", [6, 7, 8, 9])
def test_old_and_new_record_lengths_are_read(length):
    items = (*ROW[:6], 2, "1795232189.00000", None)[:length]
    (row,), skipped = records.parse(records.record_of(items), records.object_row)
    assert (row.storage_policy_index, skipped) == (2 if length > 6 else 0, 0)
    assert row.created_at == (encoded_times(ROW.created_at, "1795232189.00000", None) if length > 7 else ROW.created_at)


def test_account_record_with_numbers_as_text():
    record = records.record_of(("c", "1700000000.00000", "0", "3", "99", 0, "1"))
    assert records.parse(record, records.container_row)[0] == [ContainerRow("c", "1700000000.00000", "0", 3, 99, 0, 1)]


def test_torn_last_record_is_skipped_and_the_next_one_read():
    whole = records.object_record(ROW)
    assert records.parse(whole + whole[: len(whole) // 2] + whole, records.object_row) == ([ROW, ROW], 1)


@pytest.mark.parametrize(
    "record",
    [
        b":not base64!",
        b":" + base64.b64encode(b"not a pickle"),
        records.record_of(("too", "short")),
        records.record_of((*ROW[:1], "no time", *ROW[2:])),
        records.record_of(("\ud800", *ROW[1:])),
        records.record_of((7, *ROW[1:])),
    ],
)
def test_unreadable_record_is_counted_not_fatal(record):
    assert records.parse(record + records.object_record(ROW), records.object_row) == ([ROW], 1)


def test_pickle_that_names_code_is_refused():
    evil = b":" + base64.b64encode(b"cos\nsystem\n(S'true'\ntR.")
    assert records.parse(evil, records.object_row) == ([], 1)


def test_python_2_record_is_read():
    data = b"(S'o1'\nS'1795232188.14071'\nI11\nS'text/plain'\nS'e'\nI0\nI0\nNNt."
    rows, skipped = records.parse(b":" + base64.b64encode(data), records.object_row)
    assert (rows, skipped) == ([ObjectRow("o1", "1795232188.14071", 11, "text/plain", "e", 0, 0)], 0)


@pytest.mark.parametrize(
    ("found", "left"),
    [(b":a:b", b""), (b":a:b:c", b":::::c"), (b":c", b":c"), (b"", b"")],
    ids=["all", "more", "other", "none"],
)
def test_only_what_was_merged_is_taken_out(tmp_path, found, left):
    path = tmp_path / "x.db.pending"
    path.write_bytes(found)
    records.remove_merged_records(Fs(), str(path), b":a:b")
    assert path.read_bytes() == left
    assert os.listdir(tmp_path) == [path.name]


def test_blanks_in_front_of_rows_end_at_some_length(tmp_path):
    path = tmp_path / "x.db.pending"
    merged, newer = b":" * records.BLANKED_MAX_BYTES + b":a", b":c"
    path.write_bytes(merged + newer)
    records.remove_merged_records(Fs(), str(path), merged)
    assert path.read_bytes() == newer


def test_blanks_are_no_records():
    row = ObjectRow("o", "1700000000.00000", 1, "a/b", "e", 0, 0)
    assert records.parse(b":" * 100 + records.object_record(row), records.object_row) == ([row], 0)


@pytest.mark.parametrize("size", [1 << 63, -(1 << 70), str(1 << 64)])
def test_a_number_that_sqlite_cannot_hold_is_no_row(size):
    with pytest.raises(ValueError, match="out of range"):
        records.object_row(("n", "1700000000.00000", size, "a/b", "e", 0))
    with pytest.raises(ValueError, match="out of range"):
        records.container_row(("n", "1700000000.00000", "0", size, 0, 0))
