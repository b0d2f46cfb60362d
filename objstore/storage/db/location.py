"""The location of a database on its drive, and the files that belong to it.

    <device>/containers/<partition>/<suffix>/<hash>/<hash>.db            the database
                                                    <hash>_<epoch>.db    its successor during and after sharding
                                                    .lock                locked with flock to name or remove a file

See doc/formats/names.md and doc/formats/databases.md.
"""

import os
import re
import uuid
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from objstore.core.hashing import suffix_of
from objstore.core.part_power import HASH_BITS, is_partition_of, partition_at
from objstore.runtime.disk import presence

ACCOUNTS = "accounts"
CONTAINERS = "containers"
SETTINGS = "settings"
"""The top directory of the second copies (storage/db/second_copy.py)."""
_HASH = re.compile(r"[0-9a-f]{32}")
_MOST_FILES = 2  # The retiring database and the fresh one. Older files are never read.


@dataclass(frozen=True, slots=True)
class Location:
    """The paths of one database.

    device_path: The drive's directory.
    datadir: ACCOUNTS or CONTAINERS.
    hash: The hash of the name, as 32 hex digits.
    """

    device_path: str
    datadir: str
    partition: str
    hash: str
    device: str = field(init=False, repr=False, compare=False)
    directory: str = field(init=False, repr=False, compare=False)
    lock_path: str = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        directory = f"{self.device_path}/{self.datadir}/{self.partition}/{suffix_of(self.hash)}/{self.hash}"
        object.__setattr__(self, "device", os.path.basename(self.device_path))
        object.__setattr__(self, "directory", directory)
        object.__setattr__(self, "lock_path", f"{directory}/.lock")

    def note_change(self) -> None:
        """Advances the partition's change token (runtime/disk/change_tokens.py) after a change of the database.

        While a partition is idle, daemons check only its token. If the token cannot be advanced, a scrub finds the
        change.
        """
        try:
            os.utime(self.partition_path)
        except OSError:
            return

    @property
    def partition_path(self) -> str:
        return f"{self.device_path}/{self.datadir}/{self.partition}"

    @property
    def new_path(self) -> str:
        """The path that a newly created database gets."""
        return f"{self.directory}/{self.hash}.db"

    def new_replica_id(self) -> str:
        return f"{uuid.uuid4()}-{self.device}"

    def files(self) -> list[str]:
        """Returns the paths of the database files, oldest first. There are two during sharding, else at most one."""
        directory = self.directory
        if self.datadir == ACCOUNTS:
            path = f"{directory}/{self.hash}.db"
            try:
                os.stat(path)
            except FileNotFoundError, NotADirectoryError:
                return []
            return [path]
        try:
            names = os.listdir(directory)
        except FileNotFoundError, NotADirectoryError:
            return []
        # "." sorts before "_", so the file without an epoch comes first.
        found = sorted(name for name in names if name.endswith(".db") and name.startswith(self.hash))
        return [f"{directory}/{name}" for name in found[-_MOST_FILES:]]

    def current(self) -> str | None:
        """Returns the file that receives changes, or None if there is no database."""
        files = self.files()
        return files[-1] if files else None

    def under(self, power: int) -> Location:
        """Returns the location of the same database in a ring with this partition power."""
        return replace(self, partition=str(partition_at(self.hash, power)))

    def is_of_other_power(self, power: int) -> bool:
        """Returns whether this is the database's place under some partition power, but not under this one."""
        return self.partition != str(partition_at(self.hash, power)) and is_partition_of(self.partition, self.hash)

    def elsewhere(self) -> Location | None:
        """Returns where the drive has the database under another partition power, if it is not here.

        The search follows the direction in which databases move, so that it cannot miss one that is being renamed.
        """
        if not is_partition_of(self.partition, self.hash):
            return None
        top, rest = f"{self.device_path}/{self.datadir}", f"{suffix_of(self.hash)}/{self.hash}"
        for power in range(HASH_BITS + 1):
            if presence.exists(f"{top}/{partition_at(self.hash, power)}/{rest}"):
                found = self.under(power)
                if found != self and found.files():
                    return None if self.files() else found
        return None


def partitions(device_path: str, datadir: str) -> list[int]:
    """Returns the partitions that have a directory, in order."""
    return sorted(int(name) for name in _names(f"{device_path}/{datadir}") if _is_partition(name))


def locations(device_path: str, datadir: str, partition: int) -> Iterator[Location]:
    """Yields every database directory of a partition, lazily."""
    base = f"{device_path}/{datadir}/{partition}"
    for suffix in sorted(_names(base)):
        for name in sorted(_names(f"{base}/{suffix}")):
            if _HASH.fullmatch(name) and suffix_of(name) == suffix:
                yield Location(device_path, datadir, str(partition), name)


def device_path_of(path: str) -> str:
    """Returns the directory of the drive that holds a database file."""
    return path.rsplit("/", 5)[0]


def epoch_of(path: str) -> str | None:
    """Returns the epoch in a file's name, or None for a database that has never been sharded."""
    stem = os.path.basename(path).removesuffix(".db")
    _, underscore, epoch = stem.partition("_")
    return epoch if underscore else None


def is_hash(name: str) -> bool:
    return _HASH.fullmatch(name) is not None


def _is_partition(name: str) -> bool:
    return name.isascii() and name.isdigit() and (name == "0" or name[0] != "0")


def _names(directory: str) -> list[str]:
    """Lists a directory. Returns [] if the path is not a directory, or is being removed."""
    try:
        return os.listdir(directory)
    except FileNotFoundError, NotADirectoryError:
        return []
