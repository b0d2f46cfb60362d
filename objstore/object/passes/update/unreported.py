"""Recovers the container updates of an object server that was killed before it could send them. The object updater runs
it.

An intent marker whose process has ended (storage/outbox/intent_markers.py) gives the start of the affected
period, and each policy's engine finds the objects that have been written since then.

The current state of each such object is stored as an async pending, as the server would have done. A row that the
container already has changes nothing there. The marker is removed after all rows are stored.
"""

from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass
from itertools import islice

from objstore.core.hashing import HashSecrets
from objstore.core.info import ADMITTED
from objstore.core.wire.container_update import ContainerUpdate
from objstore.core.wire.expiry_queue import ExpiryQueue
from objstore.object.updates.stored_row import stored_values
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import DriveDirectories
from objstore.storage.engine import CONTENT_TYPE, Engines, StoredPartition
from objstore.storage.outbox import intent_markers, pending
from objstore.storage.outbox.pending import DeferredUpdate
from objstore.storage.replicas import DamagedObject, OpenReplica

_SCANNED_AHEAD = 100_000
"""Storing a row is slower than a client's write. A scan that waited for each row would find ever more new writes."""


@dataclass(frozen=True, slots=True)
class UnreportedRows:
    """The recovery for one drive. All methods may block on the drive, so they must run in a native thread."""

    fs: Fs
    layout: DriveDirectories
    device: str
    engines: Engines
    secrets: HashSecrets
    queue: ExpiryQueue
    boot: str

    def is_due(self) -> bool:
        """Returns whether a process has abandoned a marker. Raises OSError."""
        return intent_markers.has_abandoned(self.fs, self.layout, self.boot)

    def run(self) -> int:
        """Stores a row for every object that may lack one, and returns their number.

        Raises OSError, DeviceUnavailable or PowerMismatch, in which case the markers stay.
        """
        # One scan serves all markers, because their processes had ended before it began.
        marks = {mark.path: mark.since_ns for mark in intent_markers.abandoned(self.fs, self.layout, self.boot)}
        since_ns = min((each for each in marks.values() if each is not None), default=None)
        powers = self._powers()
        changed, count = iter(()) if since_ns is None else self._since(since_ns), 0
        while some := list(islice(changed, _SCANNED_AHEAD)):
            count += sum(self._keep(*found) for found in some)
        if self._powers() != powers:
            return count  # The scan may have missed partitions, so the next pass repeats it.
        for mark in intent_markers.abandoned(self.fs, self.layout, self.boot):
            if (mark.path, mark.since_ns) in marks.items():
                self.fs.unlink(mark.path)
        return count

    def rows_since(self, policy_index: int, name: str, since_ns: int) -> list[ContainerUpdate]:
        """Returns the rows of the objects in a partition that have changed since the given time."""
        partition = self.engines[policy_index].partition(self.device, policy_index, name)
        return [row for each in partition.changed_since(since_ns) for row in self._read(policy_index, partition, each)]

    def _powers(self) -> list[int | None]:
        placements = (engine.placement(self.device, policy_index) for policy_index, engine in self.engines.items())
        return [None if found is None else found.power for found in placements]

    def _since(self, since_ns: int) -> Iterator[tuple[int, StoredPartition, str]]:
        """Yields the policy index, partition and hash of each object that has changed since the given time."""
        for policy_index, engine in self.engines.items():
            for name in sorted(engine.partitions(self.device, policy_index)):
                partition = engine.partition(self.device, policy_index, name)
                for hash_hex in partition.changed_since(since_ns):
                    yield policy_index, partition, hash_hex

    def _keep(self, policy_index: int, partition: StoredPartition, hash_hex: str) -> int:
        return sum(self._defer(policy_index, row) for row in self._read(policy_index, partition, hash_hex))

    def _read(self, policy_index: int, partition: StoredPartition, hash_hex: str) -> list[ContainerUpdate]:
        try:
            found = partition.open_replica(hash_hex)
        except DamagedObject:
            return []  # The auditor or a read quarantines it. The other replicas send their own rows.
        if found is None:
            return []
        with closing(found):
            return self._rows(found, policy_index)

    def _rows(self, found: OpenReplica, policy_index: int) -> list[ContainerUpdate]:
        account, container, obj = found.name[1:].split("/", 2)
        if found.data is None:
            return [ContainerUpdate("DELETE", account, container, obj, policy_index, found.times.data)]
        rows = [_row(found, policy_index, account, container, obj)]
        expires = (found.data if found.meta is None else found.meta).get("x-delete-at", "")
        if expires.isascii() and expires.isdigit():
            at, written_at = found.times.meta or found.times.data, found.times.data
            rows.append(self.queue.expiry(int(expires), (account, container, obj), found.size, at, written_at))
        return rows

    def _defer(self, policy_index: int, row: ContainerUpdate) -> bool:
        """Stores a row, unless it is already pending. The existing file may hold more: the replicas that have it, and
        values from the request."""
        digest = self.secrets.hash_path(row.account, row.container, row.obj)
        if presence.exists(pending.path_of(self.layout, policy_index, digest, row.changed_at)):
            return False
        update = DeferredUpdate(row.op, row.account, row.container, row.obj, row.headers())
        pending.save_update(self.fs, self.layout, policy_index, digest, row.changed_at, update)
        return True


def _row(found: OpenReplica, policy_index: int, account: str, container: str, obj: str) -> ContainerUpdate:
    """Returns the row that the PUT, or a later POST, would have sent."""
    data, meta, times = found.data or {}, found.meta or {}, found.times
    size, content_type, etag = stored_values(container, found.size, data)
    return ContainerUpdate(
        "PUT", account, container, obj, policy_index, times.data,
        size, meta.get(CONTENT_TYPE, content_type) if times.content_type else content_type, etag,
        content_type_timestamp=(times.content_type or times.data) if times.meta else None,
        meta_timestamp=times.meta, admitted=data.get(ADMITTED, ""),
    )  # fmt: skip
