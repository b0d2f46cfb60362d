"""The totals of one account's database, read directly from its file for reports about the whole cluster."""

import time
from contextlib import closing
from typing import NamedTuple

from objstore.storage.db.account.broker import read_info
from objstore.storage.db.connection import connect, read_transaction, retry_while_busy

_VISIBLE = "SELECT count(*), total(object_count) FROM container WHERE deleted = 0 AND name >= char(1)"
"""The names of the hidden containers of versions and uploads begin with a NUL."""
_BUSY_TIMEOUT_S = 0.5


class StoredTotals(NamedTuple):
    """What clients have stored. `bytes` includes earlier versions and unfinished uploads, and counts one replica."""

    buckets: int = 0
    objects: int = 0
    bytes: int = 0

    def plus(self, other: StoredTotals) -> StoredTotals:
        return StoredTotals(self.buckets + other.buckets, self.objects + other.objects, self.bytes + other.bytes)


def account_totals(path: str) -> StoredTotals:
    """Returns the totals, without the rows that are still in the row journal. System accounts count as empty.

    Raises apsw.Error, Busy or MissingStat.
    """

    def read() -> StoredTotals:
        with closing(connect(path)) as connection, read_transaction(connection):
            info = read_info(connection)
            if info.is_deleted or info.account.startswith("."):
                return StoredTotals()
            buckets, objects = connection.execute(_VISIBLE).fetchone()
            return StoredTotals(buckets, int(objects), info.bytes_used or 0)

    return retry_while_busy(read, time.sleep, _BUSY_TIMEOUT_S)
