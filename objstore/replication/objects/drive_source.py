"""The source of an ssync session: the objects of a local partition, read in the threads of their drive."""

import logging
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from objstore.backend.daemon.pace import Pacer
from objstore.core.hashing import HashSecrets
from objstore.core.wire.fragments import Fragment
from objstore.replication.objects.ssync_sender import BLOCK_BYTES, SsyncPartition
from objstore.runtime.clock import Clock
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import Engine, StoredPartition
from objstore.storage.replicas import DamagedObject, ObjectReplica, OpenReplica

_log = logging.getLogger("objstore.replication")
SMALL_BODY_BYTES = 1 << 16
"""A body up to this size is read as short work."""
SLOWEST_READ_BYTES = 4096
_SUFFIXES_AT_ONCE = 32


class BandwidthLimit:
    """A limit on the KiB per second of one session.

    It shortens reads, so that a low limit does not cause pauses long enough for the peer to time out. `sleep` must be
    green.
    """

    def __init__(self, kb_s: int, clock: Clock, sleep: Callable[[float], object]) -> None:
        self._pace = Pacer(kb_s << 10)
        self._most = max(SLOWEST_READ_BYTES, kb_s << 9)
        self._clock = clock
        self._sleep = sleep

    def take(self, count: int) -> int:
        """Waits until reading is allowed, and returns how many of the `count` bytes may be read."""
        count = min(count, self._most)
        if (seconds := self._pace.wait_s(self._clock.monotonic())) > 0:
            self._sleep(seconds)
        self._pace.charge(self._clock.monotonic(), count)
        return count


@dataclass(frozen=True, slots=True)
class DriveSource:
    """An SsyncSource for a local drive.

    throttle: The bandwidth limit, or None.
    """

    engine: Engine
    secrets: HashSecrets
    threads: DeviceThreads
    device: str
    subject: SsyncPartition
    throttle: BandwidthLimit | None = None
    _blocks: list[memoryview] = field(default_factory=list)
    """At most one buffer, allocated on first use. Fresh memory for each read would cost more than the read."""

    def open(self, hash_hex: str, fragment: Fragment | None = None) -> OpenReplica | None:
        partition = self.engine.partition(self.device, self.subject.policy_index, self.subject.partition)
        try:
            return self.threads.run(self.device, partition.open_replica, hash_hex, fragment)
        except DamagedObject as error:
            self._quarantine(hash_hex, fragment, error.reason)
            return None

    def read(self, opened: OpenReplica, count: int, offset: int) -> bytes | memoryview:
        assert opened.body is not None, "a tombstone has no body"
        if self.throttle is not None:
            count = self.throttle.take(count)
        if count <= SMALL_BODY_BYTES:
            return self.threads.read_short(self.device, opened.body.pread, count, offset)
        if not self._blocks:
            self._blocks.append(memoryview(bytearray(BLOCK_BYTES)))
        block = self._blocks[0][:count]
        return block[: self.threads.run(self.device, opened.body.preadinto, block, offset)]

    def close(self, opened: OpenReplica) -> None:
        self.threads.release(self.device, opened.close)

    def damaged(self, opened: OpenReplica) -> None:
        parts = opened.name.split("/", 3)[1:]
        self._quarantine(self.secrets.hash_path(*parts), opened.fragment, "the body does not match its metadata")

    def _quarantine(self, hash_hex: str, fragment: Fragment | None, reason: str) -> None:
        address = ObjectAddress(self.device, self.subject.partition, self.subject.policy_index, "", hash_hex)
        place = self.threads.run(self.device, self.engine.quarantine, address, *(fragment[:2] if fragment else ()))
        _log.error("device=%s hash=%s: quarantined as %s: %s", self.device, hash_hex, place, reason)


def inventories(
    threads: DeviceThreads, device: str, partition: StoredPartition, suffixes: Sequence[str]
) -> Iterator[tuple[str, list[ObjectReplica]]]:
    """Lazily yields each suffix with its objects. It reads several suffixes per call to the drive's thread."""

    def read(some: Sequence[str]) -> list[tuple[str, list[ObjectReplica]]]:
        return [(suffix, partition.inventory(suffix)) for suffix in some]

    for first in range(0, len(suffixes), _SUFFIXES_AT_ONCE):
        yield from threads.run(device, read, suffixes[first : first + _SUFFIXES_AT_ONCE])
