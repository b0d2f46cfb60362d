"""Finds the databases of a drive that do not match the second copies of their settings (storage/db/second_copy.py).

The replicator inspects these. A database thereby gains its first copy, a copy that a power failure has left outdated is
written again, and a database that has vanished is noticed without a request.
"""

from collections.abc import Iterator

from objstore.core.part_power import partition_at
from objstore.storage.db import on_disk, second_copy
from objstore.storage.db.database import Databases
from objstore.storage.db.location import ACCOUNTS, Location, is_hash
from objstore.storage.db.replication.summary import committed_settings_of

SURVEY_INTERVAL_S = 86_400.0
"""A replicator surveys each drive in its first pass, and then at this interval."""


def unmatched(databases: Databases, device_path: str, power: int) -> Iterator[Location]:
    """Yields the databases to inspect. Blocks. Raises OSError."""
    datadir = databases.kind.datadir
    left = set(filter(is_hash, second_copy.hashes(device_path, datadir)))
    for partition in on_disk.partitions(device_path, datadir):
        for location in on_disk.locations(device_path, datadir, partition):
            if (path := location.current()) is not None:
                left.discard(location.hash)
                saved = second_copy.read(databases.fs, location)
                if saved is None or datadir == ACCOUNTS or saved != committed_settings_of(path):
                    yield location
    for name in sorted(left):
        yield Location(device_path, datadir, str(partition_at(name, power)), name)
