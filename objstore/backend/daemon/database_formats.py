"""Gives page checksums to the databases without them that the auditor visits."""

from collections.abc import Callable
from dataclasses import dataclass

from objstore.backend.daemon.pass_ import Counts
from objstore.runtime.disk.sql import Connection
from objstore.runtime.disk.sql_header import PageFormat
from objstore.storage.db.connection import identity_of
from objstore.storage.db.database import Database
from objstore.storage.db.maintenance.vacuum import add_checksums

WITHOUT_CHECKSUMS = "without_checksums"
PASSED: Counts = {"passed": 1}


@dataclass(frozen=True, slots=True)
class ChecksumUpkeep:
    """is_confirmed: Returns whether a majority of a database's replicas has the same contents as this one."""

    is_confirmed: Callable[[Database], bool]

    def around(self, database: Database, audit: Callable[[], Counts], *, reads_file: bool) -> Counts:
        """Runs an audit, and then adds checksums if they are missing. Raises the errors of Database.write().

        reads_file: Whether the audit verifies the file, instead of trusting an earlier result.
        """
        files = database.files()
        if not files or database.read(Connection.page_format, fresh=False) is PageFormat.CHECKSUMS:
            return audit()
        identity = database.read_in_thread(identity_of, files[0])
        counts = audit()
        is_verified = reads_file and counts == PASSED and len(files) == 1 and self.is_confirmed(database)
        is_added = is_verified and add_checksums(database, files[0], identity)
        return {**counts, "checksums_added" if is_added else WITHOUT_CHECKSUMS: 1}
