"""Empty databases in memory, from which new ones are copied.

Building the schema of a new file, and parsing it again for the first read, costs more than writing and syncing the
file. A blank does both once.
"""

from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

import apsw

from objstore.runtime.disk.sql import Connection
from objstore.storage.db.connection import Handle, connect


class BlankDatabases:
    """A pool of blanks, which threads may share."""

    def __init__(self, create_tables: Callable[[Connection], None]) -> None:
        self._create_tables = create_tables
        self._idle: deque[Handle] = deque()

    @contextmanager
    def transaction(self) -> Iterator[Handle]:
        """Yields a blank in a transaction, and rolls that back. A DELETE would leave its data in the next copy."""
        try:
            handle = self._idle.pop()
        except IndexError:
            handle = Handle("", connect(":memory:", create=True), (0, 0))
            handle.connection.enable_checksums()
            self._create_tables(handle.connection)
        handle.connection.execute("BEGIN")
        try:
            yield handle
        finally:
            with suppress(apsw.Error):
                handle.connection.roll_back()
                self._idle.append(handle)
