"""The uses of space on the drives."""

from enum import IntEnum

from objstore.storage.drive_space import FileUse


class SpaceUse(IntEnum):
    """Data that has several uses counts under the first of them."""

    CURRENT = 0
    SNAPSHOTS = 1
    TRASH = 2
    OLD_VERSIONS = 3
    UPLOADS = 4
    LISTINGS = 5
    SYSTEM = 6
    COMPACTION = 7
    QUARANTINE = 8
    UNEXPLAINED = 9

    @property
    def key(self) -> str:
        """The name in JSON."""
        return self.name.lower()


TITLES = {
    SpaceUse.CURRENT: "current objects",
    SpaceUse.OLD_VERSIONS: "old versions",
    SpaceUse.TRASH: "trash",
    SpaceUse.SNAPSHOTS: "snapshots",
    SpaceUse.UPLOADS: "unfinished uploads",
    SpaceUse.LISTINGS: "listings",
    SpaceUse.COMPACTION: "awaiting deletion or compaction",
    SpaceUse.QUARANTINE: "quarantine",
    SpaceUse.SYSTEM: "indexes and system data",
    SpaceUse.UNEXPLAINED: "unexplained",
}
"""In the order of a report."""
OF_FILES = {
    FileUse.LOG: SpaceUse.COMPACTION,  # The scan subtracts the live records.
    FileUse.LISTINGS: SpaceUse.LISTINGS,
    FileUse.TEMPORARY: SpaceUse.UPLOADS,
    FileUse.SUPERSEDED: SpaceUse.COMPACTION,
    FileUse.QUARANTINE: SpaceUse.QUARANTINE,
    FileUse.BOOKKEEPING: SpaceUse.SYSTEM,
    FileUse.STRAY: SpaceUse.UNEXPLAINED,
}
