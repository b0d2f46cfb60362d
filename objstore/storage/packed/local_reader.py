"""Reads of a packed drive by a process that must not change it, such as a proxy or an inspection command."""

from __future__ import annotations

import errno
import os

from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import Absent, StoredObject
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.packed.head import HEAD
from objstore.storage.packed.objects import ObjectParts, consistently, look_up
from objstore.storage.packed.rows import OFFSET_BITS, OFFSET_MASK
from objstore.storage.packed.view import LogView, Outdated
from objstore.storage.packed.volumes import Descriptor, UnknownVersion
from objstore.storage.resolve import LiveSet


class ReadOnlyLog:
    """A log that is read without its lock. Where the engine would run recovery, this raises BlockingIOError."""

    def __init__(self, fs: Fs, directory: str) -> None:
        self._fs = fs
        self._directory = directory
        self._view: LogView | None = None

    def view(self) -> LogView | None:
        """Returns a current view, or None if there is no log. Raises OSError."""
        try:
            if self._view is not None:
                self._view.refresh()
            elif os.path.lexists(self._directory):
                head_file = Descriptor(self._fs.open_read(f"{self._directory}/{HEAD}"))
                self._view = LogView.open(self._fs, self._directory, head_file)
        except (Outdated, UnknownVersion):
            self._view = None
            raise BlockingIOError(errno.EAGAIN, "the log needs recovery", self._directory) from None
        return self._view


class PackedReader:
    """The objects of one policy on one drive, in both forms. A call may wait for the drive, but never for a lock.

    Every method raises OSError if only the object server can give the result.
    """

    def __init__(self, drive_path: str, policy_index: int) -> None:
        self._fs = Fs()
        self._layout = DeviceLayout(drive_path)
        self._top = self._layout.data(policy_index)
        self._log = ReadOnlyLog(self._fs, self._layout.packed(policy_index))
        self._trusted: LogView | None = None
        self._first_seen: tuple[LogView, object] | None = None

    def live(self, address: ObjectAddress) -> LiveSet:
        return self._look(address).live

    def open(self, address: ObjectAddress) -> StoredObject | Absent:
        """Opens an object. A packed body is in memory and verified. Raises DamagedObject or NameMismatch."""
        return consistently(lambda: self._look(address), lambda parts: parts.open(address))

    def _look(self, address: ObjectAddress) -> ObjectParts:
        _, partition, _, _, hash_hex = address
        directory = f"{self._top}/{partition}/{hash_hex[-3:]}/{hash_hex}"
        return look_up(self._fs, self._view, bytes.fromhex(hash_hex), directory)

    def _view(self) -> LogView | None:
        view = self._log.view()
        if view is not self._trusted and view is not None:
            self._check_head(view)
            self._trusted = view
        return view

    def _check_head(self, view: LogView) -> None:
        """Raises an error unless the head is known to be current. After a power failure it may be behind.

        It is current if the last volume ends where it says, or if a writer has changed it, which follows recovery.
        """
        if self._first_seen is None or self._first_seen[0] is not view:
            self._first_seen = view, view.head
        file = view.volume_file(view.head.end >> OFFSET_BITS)
        is_at_end = file is not None and os.fstat(file.fd).st_size == view.head.end & OFFSET_MASK
        if not is_at_end and view.head == self._first_seen[1]:
            raise BlockingIOError(errno.EAGAIN, "the log may need recovery", view.directory)
