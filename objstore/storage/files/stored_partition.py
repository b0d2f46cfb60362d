"""The files of one partition, for PackedPartition. It binds the functions of this package to their directory."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from objstore.core.hashing import suffix_of
from objstore.core.timestamp import Timestamp
from objstore.runtime.clock import Clock
from objstore.runtime.disk.errors import unless_full
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.files import audit, recent, removal, replica
from objstore.storage.files.places import ObjectPlaces
from objstore.storage.reclaim import CleaningRules
from objstore.storage.replicas import ObjectReplica
from objstore.storage.resolve import data_name


@dataclass(frozen=True, slots=True)
class FilePartition:
    """The partition directory at `path`.

    address: The address of the partition's objects, without a name or hash.
    places: The places of the drive's objects.
    """

    fs: Fs
    clock: Clock
    path: str
    address: ObjectAddress
    places: ObjectPlaces

    def gather(self) -> Callable[[str], bool]:
        """Works like ObjectPlaces.gather()."""
        return self.places.gather(self.address.partition)

    def suffixes(self) -> list[str]:
        self.gather()
        return replica.suffixes(self.path)

    def inventory(self, suffix: str) -> list[ObjectReplica]:
        belongs = self.gather()
        return [each for each in replica.inventory(self.path, suffix) if belongs(each.hash_hex)]

    def remove_if_empty(self) -> bool:
        return removal.remove_partition(self.fs, self.path)

    def changed_since(self, since_ns: int) -> Iterator[str]:
        return filter(self.gather(), recent.changed_since(self.fs, self.path, since_ns))

    def prepare_for_rsync(self) -> None:
        with unless_full():  # The peer still needs the hashes, and other transfers need no directory.
            self.fs.make_directories(self.path)

    def scan(self) -> tuple[list[str], list[OSError]]:
        return audit.hash_directories(self.path)

    def remove_leftovers(self, hash_hex: str, age_s: float) -> int:
        rules = CleaningRules(self.clock.now(), 0.0)
        try:
            return audit.remove_rsync_temporaries(self.fs, self.location(hash_hex), rules, age_s)
        except FileNotFoundError, NotADirectoryError:
            return 0

    def upgrade(self, hash_hex: str, data_timestamp: Timestamp) -> None:
        audit.add_missing_checksum(self.fs, f"{self.location(hash_hex)}/{data_name(data_timestamp)}")

    def location(self, hash_hex: str) -> str:
        return f"{self.path}/{suffix_of(hash_hex)}/{hash_hex}"
