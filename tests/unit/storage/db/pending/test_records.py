"""The encoding of pending records, and reading them back."""

import base64

import pytest

from objstore.core.object_row import ObjectRow
from objstore.storage.db.merge import ContainerRow
from objstore.storage.db.pending import records

ROW = ObjectRow("oü1", "1795232188.14071", 11, "text/plain", "5eb63bbbe01eeed093cb22bb8f5acdc3", 0, 0)
V7 = (
    b"gAIoWAQAAABvw7wxcQBYEAAAADE3OTUyMzIxODguMTQwNzFxAUsLWAoAAAB0ZXh0L3BsYWlucQJYIAAAADVlYjYzYmJiZTAxZWVl"
    b"ZDA5M2NiMjJiYjhmNWFjZGMzcQNLAEsATk50cQQu"
)


def test_record_has_the_bytes_of_the_golden_vector():
    assert records.object_record(ROW) == b":" + V7


def test_golden_vector_is_read():
    assert records.parse(b":" + V7, records.object_row) == ([ROW], 0)


def test_account_record_with_numbers_as_text():
    record = records.record_of(("c", "1700000000.00000", "0", "3", "99", 0, "1"))
    assert records.parse(record, records.container_row)[0] == [ContainerRow("c", "1700000000.00000", "0", 3, 99, 0, 1)]


@pytest.mark.parametrize(
    "record",
    [
        b":not base64!",
        b":" + base64.b64encode(b"not a pickle"),
        records.record_of(("too", "short")),
        records.record_of((*ROW[:1], "no time", *ROW[2:], None, None)),
        records.record_of(("\ud800", *ROW[1:], None, None)),
        records.record_of((7, *ROW[1:], None, None)),
    ],
)
def test_unreadable_record_is_counted_not_fatal(record):
    assert records.parse(record + records.object_record(ROW), records.object_row) == ([ROW], 1)


def test_pickle_that_names_code_is_refused():
    evil = b":" + base64.b64encode(b"cos\nsystem\n(S'true'\ntR.")
    assert records.parse(evil, records.object_row) == ([], 1)


@pytest.mark.parametrize("size", [1 << 63, -(1 << 70), str(1 << 64)])
def test_a_number_that_sqlite_cannot_hold_is_no_row(size):
    with pytest.raises(ValueError, match="out of range"):
        records.object_row(("n", "1700000000.00000", size, "a/b", "e", 0, 0, None, None))
    with pytest.raises(ValueError, match="out of range"):
        records.container_row(("n", "1700000000.00000", "0", size, 0, 0, 0))
