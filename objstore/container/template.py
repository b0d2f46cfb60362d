"""Creates container databases from a blank (storage/db/blanks.py).

The blank also provides the stat row and the summary, so that neither the request nor a daemon has to open the new
database.
"""

import os

from objstore.core.timestamp import Timestamp
from objstore.storage.db import metadata as meta
from objstore.storage.db.container.broker import ContainerBroker
from objstore.storage.db.container.creation import ContainerCreation
from objstore.storage.db.container.stat import ContainerStat, read_info
from objstore.storage.db.container.stat_changes import insert_creation
from objstore.storage.db.database import Database
from objstore.storage.db.location import CONTAINERS
from objstore.storage.db.page_checksums import stamped
from objstore.storage.db.replication.summary import read_overview, store
from objstore.storage.db.saved_settings import settings_of_stat


class ContainerTemplate:
    def create(
        self,
        broker: ContainerBroker,
        account: str,
        container: str,
        timestamp: Timestamp,
        policy_index: int,
        items: meta.Metadata,
        *,
        may_stay_unbuilt: bool = False,
    ) -> ContainerStat | None:
        """Creates a container's database and returns its stat row, or returns None if the database already exists.

        may_stay_unbuilt: Whether a record in the row journal suffices (storage/db/unbuilt.py).
        """
        database, creation = broker.database, ContainerCreation(account, container, timestamp, policy_index, items)
        stat = _create_unbuilt(database, creation) if may_stay_unbuilt else None
        return stat or _create_file(database, creation)


def _create_unbuilt(database: Database, creation: ContainerCreation) -> ContainerStat | None:
    with database.shared.unbuilt.blanks.transaction() as blank:
        insert_creation(blank.connection, creation, "")
        stat = read_info(blank.connection)
    return stat if database.create_unbuilt(creation.record, settings_of_stat(stat, -1)) else None


def _create_file(database: Database, creation: ContainerCreation) -> ContainerStat | None:
    with database.shared.unbuilt.blanks.transaction() as blank:
        insert_creation(blank.connection, creation, database.location.new_replica_id())
        image, overview = blank.connection.serialize("main"), read_overview(blank.connection, CONTAINERS)
    assert overview is not None, "a new container has no shard ranges"

    def fill(fd: int, path: str) -> None:
        database.shared.fs.write(fd, stamped(image))
        store(path, os.fstat(fd).st_ino, overview)

    return overview.stat if database.create_file(fill, settings_of_stat(overview.stat, -1)) else None
