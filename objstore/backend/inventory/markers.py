"""The CHECK operations on a drive's damage markers and sync state. See doc/formats/check.md.

Every server serves them for all data directories, because a drive keeps its markers after it has left a ring.
"""

import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from itertools import islice
from typing import Any

from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.backend.inventory.handler import page_size
from objstore.core.errors import BadRequest
from objstore.core.wire.check import CheckOperation
from objstore.runtime.disk.damage_markers import DamageMarkers, marked_datadirs
from objstore.runtime.disk.devices import Devices
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import is_hash

_is_datadir = re.compile(r"accounts|containers|objects(-[0-9]+)?").fullmatch
_is_file_name = re.compile(r"(?!\.\.?\Z)[^/\0]{1,255}").fullmatch

Items = Sequence[tuple[str, Sequence[str]]]
"""Hashes, each with the names of markers."""


@dataclass(frozen=True, slots=True)
class MarkerOperations:
    """run: Calls a function in a thread of the named drive.
    sync_states: Those of this server's data directories.
    """

    devices: Devices
    run: Callable[[str, Callable[[], Any]], Any]
    sync_states: Mapping[str, SyncStateStore]

    def by_operation(self) -> dict[CheckOperation, Any]:
        return {
            CheckOperation.MARKERS: self.markers,
            CheckOperation.MARKERS_OF: self.markers_of,
            CheckOperation.MARK: self.mark,
            CheckOperation.UNMARK: self.unmark,
            CheckOperation.IN_SYNC: self.in_sync,
        }

    def markers(self, device: str, after: Sequence[str], limit: int) -> object:
        """Returns a page of data directories and hashes, and the pair after which more may follow."""
        drive, limit = self.devices.path(device), page_size(limit)

        def hashes_in(datadir: str) -> Iterator[str]:
            return DamageMarkers(Fs(), drive, datadir).hashes_after(after[1] if [datadir] == list(after[:1]) else "")

        def read() -> list[list[str]]:
            datadirs = (each for each in marked_datadirs(drive) if _is_datadir(each) and [each] >= list(after[:1]))
            pairs = ([datadir, each] for datadir in datadirs for each in hashes_in(datadir) if is_hash(each))
            return list(islice(pairs, limit))

        found = self.run(device, read)
        return [found, found[-1] if len(found) == limit else None]

    def markers_of(self, device: str, datadir: str, hashes: Sequence[str]) -> object:
        """Returns the names of the markers of each hash that has any."""
        markers = self._checked(device, datadir, [(each, ()) for each in hashes])
        return self.run(device, lambda: {each: names for each in hashes if (names := markers.of(each))})

    def mark(self, device: str, datadir: str, items: Items) -> bool:
        return self._change(device, self._checked(device, datadir, items).add, items)

    def unmark(self, device: str, datadir: str, items: Items) -> bool:
        return self._change(device, self._checked(device, datadir, items).remove, items)

    def in_sync(self, device: str, datadir: str, partition_count: int) -> object:
        """Returns whether the drive has a sync state, and the partitions for which it is in sync."""
        store = self.sync_states.get(datadir)
        state = None if store is None else self.run(device, lambda: store.ballot(device))
        return [state is not None, [] if state is None else sorted(map(int, state.under(partition_count)))]

    def _change(self, device: str, change: Callable[[str, Sequence[str]], None], items: Items) -> bool:
        for hash_hex, names in items:
            with disk_errors(device):
                self.run(device, partial(change, hash_hex, names))
        return True

    def _checked(self, device: str, datadir: str, items: Items) -> DamageMarkers:
        """All three kinds of value become parts of a path on the drive."""
        if not _is_datadir(datadir) or not all(is_hash(each) and all(map(_is_file_name, own)) for each, own in items):
            raise BadRequest("Expected a data directory, hashes of 32 hexadecimal digits, and names of files.")
        return DamageMarkers(Fs(), self.devices.path(device), datadir)
