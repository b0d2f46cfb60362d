"""Creates container databases as copies of an empty one in memory.

Building the schema of a new file, and parsing it again for the first read, costs more than writing and syncing the
file. The template's connection does both once. It also provides the stat row and the summary of each copy, so that
neither the request nor a daemon has to open the new database.
"""

from __future__ import annotations

import os
import weakref

from objstore.core.stored_formats import CHECKSUMS_FORMAT
from objstore.core.timestamp import Timestamp
from objstore.db import metadata as meta
from objstore.db import page_checksums
from objstore.db.connection import connect
from objstore.db.container import schema
from objstore.db.container.broker import ContainerBroker, ContainerStat, insert_stat, new_replica_id
from objstore.db.location import CONTAINERS
from objstore.db.replication.summary import read_overview, store
from objstore.db.saved_settings import settings_of_stat
from objstore.runtime.disk.sql import Connection


class ContainerTemplate:
    """The template of one process. Only the event loop may use it."""

    def __init__(self) -> None:
        self._connections: dict[bool, Connection] = {}

    def create(
        self,
        broker: ContainerBroker,
        account: str,
        container: str,
        timestamp: Timestamp,
        policy_index: int,
        items: meta.Metadata,
    ) -> ContainerStat | None:
        """Creates a container's database and returns its stat row, or returns None if the database already exists.

        timestamp: The time of the PUT, which is also the creation time. With the time of each server's own clock, the
        replicas of every new container would differ.
        """
        has_checksums = broker.database.shared.stored_format >= CHECKSUMS_FORMAT
        connection, new_id = self._connection(has_checksums), new_replica_id(broker.database)
        connection.execute("BEGIN")
        try:
            insert_stat(connection, account, container, timestamp, timestamp, policy_index, new_id, items)
            image, overview = connection.serialize(), read_overview(connection, CONTAINERS)
        finally:
            connection.rollback()  # A DELETE would leave this container's metadata in the pages of the next one.
        assert overview is not None, "a new container has no shard ranges"

        def fill(fd: int, path: str) -> None:
            broker.database.shared.fs.write(fd, image)
            if has_checksums:
                page_checksums.stamp(path, image)
            store(path, os.fstat(fd).st_ino, overview)

        return overview.stat if broker.database.create_file(fill, settings_of_stat(overview.stat, -1)) else None

    def _connection(self, has_checksums: bool) -> Connection:
        if (connection := self._connections.get(has_checksums)) is None:
            connection = self._connections[has_checksums] = connect(":memory:", create=True)
            weakref.finalize(self, connection.close)
            if has_checksums:
                connection.enable_checksums()
            schema.create_tables(connection)
        return connection
