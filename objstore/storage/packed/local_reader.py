"""Reads of a packed drive by a process that must not change it, such as a proxy or an inspection command."""

import errno
import os
import weakref
from collections.abc import Callable
from functools import partial

from objstore.core.entries import null_position
from objstore.core.hashing import WHOLE_KEY_TICKS, entry_digest, entry_ticks
from objstore.core.wire.entries import KeyHead
from objstore.runtime.disk import presence
from objstore.runtime.disk.cached_fs import CachedFs
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.idle_files import IDLE_S, IdleFiles
from objstore.runtime.disk.prepared import ends_at
from objstore.storage.address import ObjectAddress
from objstore.storage.drive_power import DrivePower, PowerRecord
from objstore.storage.engine import Absent, StoredObject
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.files.metadata import BadMetadata
from objstore.storage.files.reader import close_object, open_object
from objstore.storage.files.relinking import file_names
from objstore.storage.keys import LatestEntry
from objstore.storage.packed.head import HEAD, Head, has_log, witness_path
from objstore.storage.packed.keys import DriveKey, consistently
from objstore.storage.packed.objects import ObjectParts, look_up, never_read
from objstore.storage.packed.rows import OFFSET_BITS, OFFSET_MASK, names_of
from objstore.storage.packed.view import ClosedView, LogView, Outdated
from objstore.storage.packed.volumes import Descriptor, UnknownVersion
from objstore.storage.replicas import DamagedObject
from objstore.storage.resolve import LiveSet, resolve

_FIRST_ROWS = 2


class ReadOnlyLog:
    """A log that is read without its lock. Where the engine would run recovery, this raises BlockingIOError.

    idle_s: The time without use after which the log's files are closed, or None to keep them open.
    """

    def __init__(self, fs: Fs, directory: str, idle_s: float | None = None) -> None:
        self._fs = fs
        self._directory = directory
        self._view = IdleFiles[LogView](idle_s, self._keep_closed)
        self._closed: ClosedView | None = None

    def view(self) -> LogView | None:
        """Returns a current view, or None if there is no log. Raises OSError."""
        view = self._view.get()
        try:
            if view is not None:
                view.refresh()
            elif has_log(self._directory):
                closed, self._closed = self._closed, None
                head_file = Descriptor(self._fs.open_read(f"{self._directory}/{HEAD}"))
                view = LogView.open(self._fs, self._directory, head_file, closed)
                self._view.set(view)
        except Outdated, UnknownVersion:
            self._view.set(None)
            raise BlockingIOError(errno.EAGAIN, "the log needs recovery", self._directory) from None
        return view

    def _keep_closed(self, view: LogView) -> None:
        self._closed = view.closed()


class PackedReader:
    """The CachedReader of a drive with files, a log or both. It goes by what it finds there, not by the configuration.

    It opens only files that the kernel has cached. With a log, it may wait for the index or a directory.

    log_fs: The file system through which the log is read.
    """

    def __init__(self, drive_path: str, policy_index: int, log_fs: Fs | None = None) -> None:
        self.generation = 0
        self.has_directories = True
        self._fs = CachedFs()
        layout = DeviceLayout(drive_path)
        self._top = layout.data(policy_index)
        self._log_directory = layout.packed(policy_index)
        self._witness = witness_path(self._log_directory)
        self._log = ReadOnlyLog(log_fs or Fs(), self._log_directory, IDLE_S)
        # A reference to the view would keep its files open.
        self._seen: Callable[[], LogView | None] = lambda: None
        self._doubted: Head | None = None
        self._record = PowerRecord(drive_path, policy_index)
        self._power: DrivePower | None = None

    def directory(self, address: ObjectAddress) -> str | None:
        try:
            self._fs.directory_status(self._log_directory)
        except FileNotFoundError, BlockingIOError:
            # Some file systems do not cache missing names. A log that has appeared since the last read is cached.
            return self._directory_of(address) if self.has_directories else None
        return None

    def live(self, address: ObjectAddress) -> LiveSet:
        return self._in_place(address, self._live, id)

    def open(self, address: ObjectAddress) -> StoredObject | Absent:
        return self._in_place(address, self._open, close_object)

    def latest_entry(self, null: ObjectAddress, opens: bool) -> tuple[LatestEntry, StoredObject | Absent | None]:
        return self._in_place(null, partial(self._latest_entry, opens), _close_entry)

    def _latest_entry(self, opens: bool, null: ObjectAddress) -> tuple[LatestEntry, StoredObject | Absent | None]:
        key, suffix = bytes.fromhex(null.hash_hex), f"{self._top}/{null.partition}/{null.suffix}"
        if (usual := self._usual_entry(null, key, suffix, opens)) is not None:
            return usual
        latest, found = consistently(partial(DriveKey, self._view, key, [suffix]), lambda found: found)
        if not (opens and latest.head.position) or latest.head.is_unsettled:
            return latest, None
        address = latest.address(null)
        return latest, self._open(
            address, found.parts(self._fs, bytes.fromhex(address.hash_hex), self._directory_of(address))
        )

    def _usual_entry(
        self, null: ObjectAddress, null_key: bytes, suffix: str, opens: bool
    ) -> tuple[LatestEntry, StoredObject | Absent | None] | None:
        """Works like _latest_entry() if one row decides, and otherwise returns None.

        That is so if the key has no files, and its greatest id is committed and has no null entry beside it, or if it
        has only a committed null entry. The directory is listed twice for the reasons of look_up().
        """
        if file_names(suffix) or (view := self._view()) is None:
            return None
        rows, rest = view.rows_down(entry_digest(null_key, 0), entry_digest(null_key, WHOLE_KEY_TICKS), _FIRST_ROWS)
        if not rows:
            return None
        key, row = rows[0]
        ticks, live, is_null = entry_ticks(key), resolve(names_of(row)), key == null_key
        if is_null:
            has_rival = len(rows) > 1 or rest is not None
        else:
            has_null = null_key in dict(rows) if rest is None or null_key >= rest else bool(view.row(null_key))
            has_rival = has_null or entry_digest(null_key, ticks) != key
        if has_rival or live.data is None or len(live.fragments) > 1 or file_names(suffix):
            return None
        latest = LatestEntry(KeyHead(null_position(live.data.timestamp).ticks if is_null else ticks, is_null), live)
        if not opens:
            return latest, None
        address = latest.address(null)
        parts = ObjectParts(self._fs, key, row, view.read, f"{suffix}/{address.hash_hex}", (), None, view)
        return latest, self._open(address, parts)

    def _in_place[T](
        self, address: ObjectAddress, read: Callable[[ObjectAddress], T], close: Callable[[T], object]
    ) -> T:
        """Reads an object if its files can be nowhere but in the partition of its address (files/places.py)."""
        for _ in range(2):
            before = self._power
            if before is not None and not before.has_in_place(address):
                self._power = self._record.read()
                continue
            result = read(address)
            try:
                self._power = self._record.read()
            except OSError:
                close(result)
                raise
            if self._power == before:
                return result
            close(result)
        raise BlockingIOError(errno.EAGAIN, "the partition power is changing", self._top)

    def _live(self, address: ObjectAddress) -> LiveSet:
        if self._has_no_log():
            names = self._fs.names(self._directory_of(address))
            if self._has_no_log():
                return resolve(names)
        return self._look(address).live

    def _open(self, address: ObjectAddress, parts: ObjectParts | None = None) -> StoredObject | Absent:
        if self._has_no_log():
            found = open_object(self._fs, self._directory_of(address), address)
            if self._has_no_log():
                return found
            close_object(found)
        try:
            return (parts or self._look(address)).open(address, None, never_read)
        except BadMetadata as error:
            raise DamagedObject(error.reason) from None

    def _has_no_log(self) -> bool:
        """Ask again after reading files, because some of them may have moved into a new log meanwhile."""
        if self._seen() is None:
            self.has_directories = not (presence.exists(self._log_directory) or presence.exists(self._witness))
        return self.has_directories

    def _directory_of(self, address: ObjectAddress) -> str:
        _, partition, _, _, hash_hex = address
        return f"{self._top}/{partition}/{hash_hex[-3:]}/{hash_hex}"

    def _look(self, address: ObjectAddress) -> ObjectParts:
        return look_up(self._fs, self._view, bytes.fromhex(address.hash_hex), self._directory_of(address))

    def _view(self) -> LogView | None:
        view = self._log.view()
        if view is None:
            return None
        if view is not self._seen():
            self._seen, self._doubted = weakref.ref(view), view.head
            self.generation, self.has_directories = self.generation + 1, False
        if self._doubted is not None:
            self._check_head(view)
            self._doubted = None
        return view

    def _check_head(self, view: LogView) -> None:
        """Raises an error unless the head is known to be current. After a power failure it may be behind.

        It is current if the last volume ends where it says, or if a writer has changed it, which follows recovery.
        """
        number, end = view.head.end >> OFFSET_BITS, view.head.end & OFFSET_MASK
        file = view.volume_file(number)
        is_at_end = file is not None and ends_at(file.fd, view.volumes[number].salt, end, os.fstat(file.fd).st_size)
        if not is_at_end and view.head == self._doubted:
            raise BlockingIOError(errno.EAGAIN, "the log may need recovery", view.directory)


def _close_entry(found: tuple[LatestEntry, StoredObject | Absent | None]) -> None:
    if found[1] is not None:
        close_object(found[1])
