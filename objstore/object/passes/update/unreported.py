"""Recovers the container updates of an object server that was killed before it could send them. The object updater runs
it.

An intent marker whose process has ended (storage/outbox/intent_markers.py) gives the start of the affected
period. An object committed since then is in a suffix that was invalidated before the commit (storage/files/hashes.py),
and its directory has changed since then. Only a few partitions are therefore inspected, and only the affected files are
opened.

The current state of each such object is stored as an async pending, as the server would have done. A row that the
container already has changes nothing there. The marker is removed after all rows are stored.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import dataclass

from objstore.core.hashing import HashSecrets
from objstore.core.policy import Policies
from objstore.runtime.disk.fs import Fs
from objstore.storage.engine import CONTENT_TYPE
from objstore.storage.files.hashes import INVALID, PICKLE
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.files.reader import DamagedObject
from objstore.storage.files.replica import OpenReplica, is_hash, open_replica, suffixes
from objstore.storage.outbox import intent_markers, pending
from objstore.storage.outbox.pending import DeferredUpdate
from objstore.wire.container_update import ContainerUpdate, listed
from objstore.wire.expiry_queue import ExpiryQueue


@dataclass(frozen=True, slots=True)
class UnreportedRows:
    """The recovery for one drive. All methods may block on the drive, so they must run in a native thread."""

    fs: Fs
    layout: DeviceLayout
    policies: Policies
    secrets: HashSecrets
    queue: ExpiryQueue
    boot: str

    def is_due(self) -> bool:
        """Returns whether a process has abandoned a marker. Raises OSError."""
        return intent_markers.has_abandoned(self.fs, self.layout, self.boot)

    def run(self) -> int:
        """Stores a row for every object that may lack one, and returns their number. Raises OSError, in which case the
        markers stay."""
        count = 0
        for mark in intent_markers.abandoned(self.fs, self.layout, self.boot):
            if mark.since_ns is not None:
                count += sum(
                    self._keep(policy, hash_hex, path) for policy, hash_hex, path in self._since(mark.since_ns)
                )
            self.fs.unlink(mark.path)
        return count

    def _since(self, since_ns: int) -> Iterator[tuple[int, str, str]]:
        """Yields the policy index, hash and partition path of each object that has changed since the given time."""
        for policy in self.policies:
            data = self.layout.data(policy.index)
            for partition in filter(str.isdigit, _listed(data)):
                path = f"{data}/{partition}"
                for suffix in self._changed_suffixes(path, since_ns):
                    for hash_hex in filter(is_hash, _listed(f"{path}/{suffix}")):
                        if intent_markers.changed_ns(f"{path}/{suffix}/{hash_hex}") >= since_ns:
                            yield policy.index, hash_hex, path

    def _changed_suffixes(self, path: str, since_ns: int) -> list[str]:
        """Returns the invalidated suffixes, or all suffixes if that list has since been consumed or was never
        reliable."""
        digests_ns = intent_markers.changed_ns(f"{path}/{PICKLE}")
        if not digests_ns or digests_ns >= since_ns:
            return suffixes(path)
        listed = (self.fs.content(f"{path}/{INVALID}") or b"").decode("ascii", "replace").split()
        return [suffix for suffix in suffixes(path) if suffix in listed] if listed else []

    def _keep(self, policy_index: int, hash_hex: str, partition_path: str) -> int:
        try:
            found = open_replica(self.fs, partition_path, hash_hex, self.secrets)
        except DamagedObject:
            return 0  # The auditor or a read quarantines it. The other replicas send their own rows.
        if found is None:
            return 0
        try:
            rows = self._rows(found, policy_index)
        finally:
            found.close()
        return sum(self._defer(policy_index, row) for row in rows)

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
        if os.path.exists(pending.path_of(self.layout, policy_index, digest, row.changed_at)):
            return False
        update = DeferredUpdate(row.op, row.account, row.container, row.obj, row.headers())
        pending.save_update(self.fs, self.layout, policy_index, digest, row.changed_at, update)
        return True


def _row(found: OpenReplica, policy_index: int, account: str, container: str, obj: str) -> ContainerUpdate:
    """Returns the row that the PUT, or a later POST, would have sent."""
    data, meta, times = found.data or {}, found.meta or {}, found.times
    size, content_type, etag = listed(found.size, data)
    return ContainerUpdate(
        "PUT", account, container, obj, policy_index, times.data,
        size, meta.get(CONTENT_TYPE, content_type) if times.content_type else content_type, etag,
        content_type_timestamp=(times.content_type or times.data) if times.meta else None,
        meta_timestamp=times.meta,
    )  # fmt: skip


def _listed(directory: str) -> list[str]:
    try:
        return sorted(os.listdir(directory))
    except (FileNotFoundError, NotADirectoryError):
        return []
