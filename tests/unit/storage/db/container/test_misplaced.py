"""The search for rows of another storage policy."""

from contextlib import closing

from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import Timestamp
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.connection import connect
from objstore.storage.db.container import broker, misplaced
from objstore.storage.db.rows import merge_object_rows


def put(connection: Connection, name: str, policy: int = 0, at: int = 1) -> None:
    merge_object_rows(connection, [ObjectRow(name, Timestamp(at).internal, 0, "a/b", "etag", 0, policy)])


def test_one_read_covers_a_bounded_number_of_rows_and_all_reads_find_every_misplaced_row(tmp_path, monkeypatch):
    monkeypatch.setattr(misplaced, "SCAN_ROWS", 10)
    with closing(connect(str(tmp_path / "c.db"), create=True)) as connection:
        connection.execute("BEGIN")
        broker.initialize(connection, "a", "c", Timestamp(1), Timestamp(1), 0, "id", {})
        for at in range(1, 51):  # ROWIDs 1 to 49 become a gap, which takes no read of its own.
            put(connection, "replaced", at=at)
        for number in range(51, 75):
            put(connection, f"o{number}", policy=int(number in (59, 60, 74)))
        reads = []
        while (found := misplaced.misplaced(connection)) is not None:
            reads.append(([row.name for row in found.rows], found.through))
            misplaced.queued(connection, found.through)
    assert reads == [(["o59"], 59), (["o60"], 69), (["o74"], 74)]
