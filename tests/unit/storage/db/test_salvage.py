"""The stat row of a quarantined database can be read without its header and its schema."""

from contextlib import closing

import pytest

from objstore.storage.db.connection import connect
from objstore.storage.db.salvage import single_rows


def database_with(path, row):
    with closing(connect(str(path), create=True)) as connection:
        connection.execute("CREATE TABLE many (name TEXT)")
        connection.executemany("INSERT INTO many VALUES (?)", [("a",), ("b",)])
        connection.execute("CREATE TABLE stat (name, zero, one, number, missing, text)")
        connection.execute("INSERT INTO stat VALUES (?, ?, ?, ?, ?, ?)", row)
    return path


@pytest.mark.parametrize("length", [0, 3000, 4040, 4100, 30_000])
def test_a_row_is_found_behind_a_destroyed_first_page_whatever_its_length(tmp_path, length):
    row = ["bücket", 0, 1, -70_000, None, "".join(chr(97 + each % 23) for each in range(length))]
    path = database_with(tmp_path / "a.db", row)
    path.write_bytes(bytes(4096) + path.read_bytes()[4096:])
    assert row in list(single_rows(path))


def test_a_truncated_or_garbled_file_yields_nothing_and_raises_nothing(tmp_path):
    path = database_with(tmp_path / "a.db", ["a", 0, 1, 2, None, "x" * 30_000])
    whole = path.read_bytes()
    for content in (b"", whole[: 3 * 4096], b"\x0d\x00\x00\x00\x01" + b"\xff" * 20_000):
        path.write_bytes(content)
        assert list(single_rows(path)) == []
