"""The StoredPartition of the file engine, which binds the functions of this package to one partition directory."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass

from objstore.core.hashing import HashSecrets, suffix_of
from objstore.core.timestamp import Timestamp
from objstore.runtime.clock import Clock
from objstore.runtime.disk.errors import unless_full
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import Absent, StoredObject
from objstore.storage.files import audit, recent, removal, replica
from objstore.storage.files.places import ObjectPlaces
from objstore.storage.reclaim import CleaningRules
from objstore.storage.replicas import DamagedObject, ObjectReplica, OpenReplica
from objstore.storage.resolve import LiveSet, data_name
from objstore.wire.fragments import Fragment


@dataclass(frozen=True, slots=True)
class FilePartition:
    """The partition directory at `path`.

    address: The address of the partition's objects, without a name or hash.
    quarantine: Quarantines an object.
    lock: Returns the replication lock, given a timeout.
    places: Finds the objects that a peer names by hash, whatever the power of the peer's ring.
    """

    fs: Fs
    secrets: HashSecrets
    clock: Clock
    path: str
    address: ObjectAddress
    quarantine: Callable[[ObjectAddress], object]
    lock: Callable[[float], AbstractContextManager[object]]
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

    def live_sets(self, hashes: Iterable[str]) -> list[LiveSet]:
        return [live for each in hashes for live in replica.live_sets(self._path_of(each), [each])]

    def body_bytes(self, replicas: Iterable[ObjectReplica]) -> int:
        return replica.body_bytes(self.path, replicas)

    def open_replica(self, hash_hex: str, fragment: Fragment | None = None) -> OpenReplica | None:
        return replica.open_replica(self.fs, self._path_of(hash_hex), hash_hex, self.secrets, fragment)

    def confirm(self, hashes: Iterable[str]) -> set[str]:
        intact = defaultdict[str, set[str]](set)
        for hash_hex in hashes:
            path = self._path_of(hash_hex)
            try:
                if replica.confirm(self.fs, path, hash_hex, self.secrets):
                    intact[path].add(hash_hex)
            except DamagedObject:
                self.quarantine(self.address._replace(hash_hex=hash_hex))
        for path, some in intact.items():
            replica.sync_parents(self.fs, path, some)
        return set().union(*intact.values())

    def replicating(self, timeout_s: float) -> AbstractContextManager[object]:
        return self.lock(timeout_s)

    def remove_confirmed(self, suffix: str, confirmed: Iterable[ObjectReplica], unsafe_since_ns: int | None) -> int:
        belongs = self.gather()
        own = [each for each in confirmed if belongs(each.hash_hex)]
        return removal.remove_confirmed(self.fs, self.path, suffix, own, unsafe_since_ns)

    def remove_if_empty(self) -> bool:
        return removal.remove_partition(self.fs, self.path)

    def changed_since(self, since_ns: int) -> Iterator[str]:
        return filter(self.gather(), recent.changed_since(self.fs, self.path, since_ns))

    def convert(self, limit: int) -> int:
        return 0

    @property
    def rsync_directory(self) -> str:
        return self.path

    def prepare_for_rsync(self) -> None:
        with unless_full():  # The peer still needs the hashes, and other transfers need no directory.
            self.fs.make_directories(self.path)

    def scan(self) -> tuple[list[str], list[OSError]]:
        return audit.hash_directories(self.path)

    def stored_size(self, hash_hex: str) -> int | None:
        return audit.data_size(self.location(hash_hex))

    def examine(self, hash_hex: str, fragment: Fragment | None = None) -> StoredObject | Absent:
        address = self.address._replace(hash_hex=hash_hex)
        return audit.examine(self.fs, self.secrets, self.location(hash_hex), address, fragment)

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

    def _path_of(self, hash_hex: str) -> str:
        placed = self.places.placed(self.address._replace(hash_hex=hash_hex), is_write=False)
        return f"{self.places.top}/{placed.partition}"
