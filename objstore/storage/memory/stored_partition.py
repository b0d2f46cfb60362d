"""The StoredPartition of the memory engine."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from objstore.core.hashing import suffix_of
from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import Fragment
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.drive import DriveDirectories
from objstore.storage.engine import Absent, StoredObject
from objstore.storage.fragments import focused, parts_to_verify
from objstore.storage.integrity import metadata_problem
from objstore.storage.memory.drive import MemoryDrive
from objstore.storage.memory.records import MemoryObject
from objstore.storage.replicas import AuditFailure, DamagedObject, ObjectReplica, OpenReplica, replica_of
from objstore.storage.resolve import LiveSet, resolve


@dataclass(frozen=True, slots=True)
class MemoryPartition:
    """One partition in memory. `address` is the address of its objects, without a name or hash."""

    fs: Fs
    drive: MemoryDrive
    address: ObjectAddress

    def suffixes(self) -> list[str]:
        with self.drive.lock:
            return sorted(set(map(suffix_of, self._objects)))

    def inventory(self, suffix: str) -> list[ObjectReplica]:
        with self.drive.lock:
            return [
                replica
                for hash_hex, found in sorted(self._objects.items())
                if suffix_of(hash_hex) == suffix and (replica := replica_of(hash_hex, tuple(sorted(found.files))))
            ]

    def live_sets(self, hashes: Iterable[str]) -> list[LiveSet]:
        with self.drive.lock:
            return [self._find(hash_hex).live for hash_hex in hashes]

    def body_bytes(self, replicas: Iterable[ObjectReplica]) -> int:
        with self.drive.lock:
            return sum(
                self.stored_size(each.hash_hex) or 0
                for each in replicas
                if self._find(each.hash_hex).live.data == resolve(each.names).data
            )

    def open_replica(self, hash_hex: str, fragment: Fragment | None = None) -> OpenReplica | None:
        with self.drive.lock:
            return self._find(hash_hex).open_replica(fragment)

    def confirm(self, hashes: Iterable[str]) -> set[str]:
        intact = set()
        with self.drive.lock:
            for hash_hex in hashes:
                try:
                    if all(self.open_replica(hash_hex, each) for each in parts_to_verify(self._find(hash_hex).live)):
                        intact.add(hash_hex)
                except DamagedObject:
                    self.drive.quarantined.append(self.drive.remove(self._address(hash_hex)))
        return intact

    @contextmanager
    def replicating(self, timeout_s: float) -> Iterator[None]:
        # A lock file is released when its owner is killed, and Fs knows how its caller may wait.
        self.fs.make_directories(self._directory)
        with self.fs.lock(f"{self._directory}/.lock-replication-{self.address.partition}", timeout_s):
            yield

    def remove_confirmed(self, suffix: str, confirmed: Iterable[ObjectReplica], unsafe_since_ns: int | None) -> int:
        removed = 0
        with self.drive.lock:
            for replica in confirmed:
                found = self._find(replica.hash_hex)
                is_safe = unsafe_since_ns is None or found.changed_ns < unsafe_since_ns
                if is_safe and tuple(sorted(found.files)) == replica.names:
                    self.drive.remove(self._address(replica.hash_hex))
                    removed += 1
        return removed

    def remove_if_empty(self) -> bool:
        key = self.address.policy_index, self.address.partition
        with self.drive.lock:
            return not self._objects and self.drive.partitions.pop(key, None) is not None

    def changed_since(self, since_ns: int) -> Iterator[str]:
        with self.drive.lock:
            return iter(sorted(key for key, found in self._objects.items() if found.changed_ns >= since_ns))

    def pack_files(self, limit: int) -> int:
        return 0

    @property
    def rsync_directory(self) -> None:
        return None

    def prepare_for_rsync(self) -> None:
        return None

    def scan(self) -> tuple[list[str], list[OSError]]:
        with self.drive.lock:
            return sorted(self._objects), []

    def stored_size(self, hash_hex: str) -> int | None:
        with self.drive.lock:
            found = self._find(hash_hex)
            data = found.live.data
            return None if data is None else len(found.files[data.name].content)

    def examine(self, hash_hex: str, fragment: Fragment | None = None) -> StoredObject | Absent:
        with self.drive.lock:
            found = self._find(hash_hex)
            data = focused(found.live, fragment).data
            if data is None:
                return Absent(None, Absent.of(found.live).versions)
            file = found.files[data.name]
            reason = metadata_problem(file.headers, len(file.content), hash_of_name=hash_hex, directory_hash=hash_hex)
            if reason is not None:
                raise AuditFailure(data, reason)
            return found.open(self.address._replace(name=found.name, hash_hex=hash_hex), fragment)

    def remove_leftovers(self, hash_hex: str, age_s: float) -> int:
        return 0

    def upgrade(self, hash_hex: str, data_timestamp: Timestamp) -> None:
        return None

    def location(self, hash_hex: str) -> str:
        return f"{self._directory}/{self.address.partition}/{hash_hex}"

    @property
    def _directory(self) -> str:
        return DriveDirectories(self.drive.path).data(self.address.policy_index)

    @property
    def _objects(self) -> dict[str, MemoryObject]:
        return self.drive.contents(self.address.policy_index, self.address.partition).objects

    def _address(self, hash_hex: str) -> ObjectAddress:
        return self.address._replace(hash_hex=hash_hex)

    def _find(self, hash_hex: str) -> MemoryObject:
        return self._objects.get(hash_hex) or MemoryObject()
