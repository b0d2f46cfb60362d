"""Definitions of earlier releases that the product no longer uses. moved_names.py leads their old names here."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

from objstore.compatibility.retired_bodies import verified_bytes
from objstore.config.cluster import Cluster
from objstore.core.errors import DeviceUnavailable
from objstore.core.timestamp import Timestamp
from objstore.http.wsgi.request import Request
from objstore.object.app import engine_context
from objstore.object.settings import ObjectServerSettings
from objstore.object.verification import BodyChecker, Quarantine
from objstore.proxy.write.replicated_write import WriteReply
from objstore.proxy.write.timestamps import timestamp_after_conflict
from objstore.runtime.clock import Clock
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.green_fs import GreenFs
from objstore.runtime.disk.guarded_devices import GuardedDevices
from objstore.storage.drive import PACKED, ReplicationSlots
from objstore.storage.engine import StoredObject
from objstore.storage.files.engine import DiskEngine
from objstore.storage.files.partitions import PartitionDirectories
from objstore.storage.memory.engine import MemoryEngine
from objstore.storage.outbox.pending import DeferredUpdate
from objstore.storage.outbox.store import IntentMarker, Outbox
from objstore.storage.packed.local_reader import ReadOnlyLog

T = TypeVar("T")

Run = tuple[str | None, ...]
COMMIT_S = 0.5
SLOW_S = 1.0
WARY_S = 10.0
CAN_COPY = True


def verified_into(
    view: memoryview, stored: StoredObject, checker: BodyChecker, threads: DeviceThreads, quarantine: Quarantine
) -> None:
    """Reads and verifies an object's body into a buffer of the same length."""
    view[:] = verified_bytes(stored, checker, threads, quarantine)


def is_quick(threads: DeviceThreads, device: str) -> bool:
    """Returns whether the drive is in service."""
    try:
        threads.check(device)
    except DeviceUnavailable:
        return False
    return True


def run_here(threads: DeviceThreads, device: str, function: Callable[..., T], *args: Any, **kwargs: Any) -> T:
    """Calls the function in the caller's thread, without the drive's circuit breaker."""
    return function(*args, **kwargs)


def disk_engine(settings: ObjectServerSettings, cluster: Cluster, clock: Clock) -> DiskEngine:
    """Returns an object server's file engine, whatever engines its policies use."""
    given = engine_context(settings, cluster, clock, GuardedDevices(settings.devices, settings.mount_check))
    return DiskEngine(
        given.devices,
        given.secrets,
        clock,
        fs=given.fs,
        reserve=given.reserve,
        reclaim_age_s=given.reclaim_age_s,
        settings=given.writes,
    )


def defer(
    engine: DiskEngine | MemoryEngine,
    device: str,
    policy_index: int,
    hash_hex: str,
    timestamp: Timestamp,
    update: DeferredUpdate,
) -> None:
    """Calls Outbox.defer() for the drives of an engine."""
    Outbox(engine.devices, engine.fs).defer(device, policy_index, hash_hex, timestamp, update)


def mark(engine: DiskEngine | MemoryEngine, device: str, since_ns: int) -> IntentMarker:
    """Calls Outbox.mark() for the drives of an engine."""
    return Outbox(engine.devices, engine.fs).mark(device, since_ns)


def receiving(places: PartitionDirectories, device: str, slots: int, timeout_s: float) -> AbstractContextManager[None]:
    """Calls ReplicationSlots.receiving() for the same drives."""
    return ReplicationSlots(places.devices, places.fs).receiving(device, slots, timeout_s)


@dataclass(slots=True)
class MemoryIntentMarker:
    """An intent marker in memory. `values` is the history of its (since_ns, is_idle) values."""

    values: list[tuple[int, bool]]
    is_abandoned: bool = False

    def set(self, since_ns: int, is_idle: bool) -> None:
        self.values.append((since_ns, is_idle))

    def is_in_place(self) -> bool:
        return True

    def abandon(self) -> None:
        self.is_abandoned = True


def expiration(delete_at: str) -> str:
    """Returns x-amz-expiration for an object with this X-Delete-At. s3/expiration.py now builds that header."""
    moment = Timestamp(int(delete_at) * 100_000).http_date if delete_at.isdigit() else ""
    return f'expiry-date="{moment}", rule-id="X-Delete-At"'


def pread_releasing_hub(fd: int, count: int, offset: int) -> bytes:
    """Calls GreenFs.read_at()."""
    return GreenFs().read_at(fd, count, offset)


def packed_count(top: Path) -> int:
    """Returns the number of objects that have packed records, including tombstones. Raises OSError."""
    view = ReadOnlyLog(Fs(), str(top / PACKED)).view()
    return 0 if view is None else view.sums(0, 0)[0]


def inspector_count(inspector: object, top: Path) -> int:
    """Calls packed_count()."""
    return packed_count(top)


def retry_timestamp(
    request: Request, stamp: Timestamp, replies: Sequence[WriteReply], now: Timestamp, quorum: int = 0
) -> Timestamp | None:
    """Works like timestamp_after_conflict(), but never replaces the X-Timestamp of an internal client."""
    return timestamp_after_conflict(stamp, replies, now, quorum) if request.header("x-timestamp") is None else None
