"""Opens an object whose records may be in the log, in files, or in both.

A write may replace a record or a file between the lookup and the read. The reader then looks again, a bounded number
of times. Only a failure that repeats with unchanged records is damage.
"""

import os
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import Fragment
from objstore.runtime.disk.fs import Fs
from objstore.storage import metadata_merge
from objstore.storage.address import ObjectAddress
from objstore.storage.block_checksums import BLOCK_BYTES_MIN
from objstore.storage.body import BodyInMemory, StoredBody
from objstore.storage.engine import (
    CONTENT_LENGTH,
    CONTENT_TYPE,
    CONTENT_TYPE_TIMESTAMP,
    CRC_HEADER,
    TIMESTAMP,
    Absent,
    StoredObject,
)
from objstore.storage.files.checksums import FileChecksums
from objstore.storage.files.metadata import BadMetadata
from objstore.storage.files.reader import MAX_LISTINGS, FileBody, effective_headers, read_metadata
from objstore.storage.files.relinking import file_names
from objstore.storage.fragments import Wanted, focused, fragment_in
from objstore.storage.packed.record_body import Reopen
from objstore.storage.packed.records import Record
from objstore.storage.packed.rows import ENTRY_BYTES, NAME_SIZE_AT, committed_index, entry_of, names_of
from objstore.storage.packed.view import LogView
from objstore.storage.replicas import DamagedObject, NameMismatch, OpenReplica, times_of
from objstore.storage.resolve import LiveSet, ObjectFile, resolve

_ATTEMPTS = MAX_LISTINGS * 2

Read = Callable[[bytes, bytes, int, int], Record]
"""Reads a record, given its key, name, position and size."""
OpenAgain = Callable[[ObjectAddress, ObjectFile], StoredBody]
"""A Reopen (record_body.py) that is given the object and its data."""


class ObjectParts(NamedTuple):
    """What a drive holds of one object at one moment. Of a record and a file with the same name, the record counts.

    row: The object's records (rows.py).
    files: The sorted names in the object's hash directory, which is `directory`.
    read: Is None if the drive has no log.
    may_have_moved: Tells whether files may have been packed since, and perhaps have arrived again by rsync.
    view: The view from which open() may take a large body lazily.
    """

    fs: Fs
    key: bytes
    row: bytes
    read: Read | None
    directory: str
    files: tuple[str, ...]
    may_have_moved: Callable[[], bool] | None = None
    view: LogView | None = None

    @property
    def names(self) -> tuple[str, ...]:
        packed = names_of(self.row)
        return tuple(sorted({*packed, *self.files})) if self.files or len(packed) > 1 else packed

    @property
    def live(self) -> LiveSet:
        return resolve(self.names if self.files else names_of(self.row))

    def open(
        self, address: ObjectAddress, wanted: Wanted = None, reopen: OpenAgain | None = None
    ) -> StoredObject | Absent:
        """Opens the object. If the address has no name, it gets the stored one. Raises NameMismatch.

        reopen: If it is given, the body of a large record is read and verified only when it is used (record_body.py).
        """
        everything = self.live
        live = everything if wanted is None else focused(everything, wanted)
        data = live.data
        if data is None:
            return Absent.of(everything)
        path, headers, body, size = self._open_data(data.name, reopen and partial(reopen, address, data))
        store = None if body.fd is None else FileChecksums(self.fs, body.fd, self.directory, data.name, size, headers)
        try:
            if path != address.name:
                if address.name:
                    raise NameMismatch(path)
                address = address._replace(name=path)
            if live.meta is None:
                headers = metadata_merge.without_timestamps(headers) if TIMESTAMP in headers else headers
                written = data.timestamp
                stored = StoredObject(address, written, written, written, size, headers, body, checksum_store=store)
                return stored.among(everything, data) if live.fragments else stored
            headers, typed_at = effective_headers(lambda name: self.metadata(name)[1], live, data, headers)
        except BaseException:
            body.close()
            raise
        return StoredObject(
            address, live.meta.timestamp, data.timestamp, typed_at, size, headers, body, checksum_store=store
        ).among(everything, data)

    def open_replica(self, fragment: Fragment | None = None) -> OpenReplica | None:
        everything = self.live
        live = focused(everything, fragment)
        times = times_of(live)
        if times is None:
            return None
        if live.data is None:
            assert live.tombstone is not None, "there are times, so there is a record"
            return OpenReplica(self.metadata(live.tombstone.name)[0], times)
        posted = None if live.meta is None else self.metadata(live.meta.name)[1]
        if posted is not None and live.content_type_meta is not None:
            typed = self.metadata(live.content_type_meta.name)[1]
            posted |= {key: typed[key] for key in (CONTENT_TYPE, CONTENT_TYPE_TIMESTAMP) if key in typed}
        path, headers, body, size = self._open_data(live.data.name)
        headers.setdefault(TIMESTAMP, times.data.internal)
        return OpenReplica(path, times, headers, posted, body, size, fragment_in(everything, live.data))

    def metadata(self, name: str) -> tuple[str, dict[str, str]]:
        """Returns the path and the headers that one record or file holds."""
        record = self.record(name)
        if record is not None:
            return record.path, record.headers
        found = read_metadata(self.fs, self.directory, name)
        return found.name, dict(found.headers)

    def record(self, name: str) -> Record | None:
        """Reads the record with this name, if there is one."""
        entry = entry_of(self.row, name)
        if entry is None or self.read is None:
            return None
        return self.read(self.key, name.encode(), entry.position, entry.size)

    def data_size(self) -> int | None:
        """Returns the number of bytes stored for the live body, or None if there is none."""
        data = self.live.data
        return None if data is None else self.body_size(data.name)

    def body_size(self, name: str) -> int | None:
        """Returns the number of bytes in the body of one record or file, or None if it no longer exists."""
        if (entry := entry_of(self.row, name)) is not None:
            return entry.body_size
        try:
            return os.lstat(f"{self.directory}/{name}").st_size
        except FileNotFoundError:
            return None

    def _open_data(self, name: str, reopen: Reopen | None = None) -> tuple[str, dict[str, str], StoredBody, int]:
        entry, view = entry_of(self.row, name), self.view
        if entry is not None and self.read is not None:
            body: StoredBody
            # A record beyond the head belongs to an open transaction, and is not in its volume yet.
            if entry.body_size > BLOCK_BYTES_MIN and reopen and view is not None and entry.position < view.head.end:
                (path, headers, checksums), body = view.read_head(self.key, entry, reopen)
                size, crc = checksums.size, checksums.crc_before(checksums.size)
            else:
                path, headers, content, crc = self.read(self.key, name.encode(), entry.position, entry.size)
                body, size = BodyInMemory(content), len(content)
            headers[CONTENT_LENGTH], headers[CRC_HEADER] = str(size), f"{crc:08x}"
            return path, headers, body, size
        fd = self.fs.open_read(f"{self.directory}/{name}")
        try:
            size, found = os.fstat(fd).st_size, read_metadata(self.fs, self.directory, name, fd)
            stated = found.headers.get(CONTENT_LENGTH)
            if stated != str(size):
                raise DamagedObject(f"{name} holds {size} bytes, but its metadata says {stated}")
        except BaseException:
            os.close(fd)
            raise
        return found.name, found.headers, FileBody(fd, size), size


def never_read(address: ObjectAddress, data: ObjectFile) -> StoredBody:
    """The OpenAgain of a caller that does not read the body, or only what is cached."""
    raise BlockingIOError(f"{address.hash_hex}: only the engine can read {data.name}")


def look_up(fs: Fs, view: Callable[[], LogView | None], key: bytes, directory: str) -> ObjectParts:
    """Returns the parts of an object, without a lock. view() returns a current view of the log.

    An object that changes its form gains the new one before it loses the old. Listing the files before the log is read
    cannot miss a move into the log, and listing them afterwards cannot miss a move out of it. Repeated moves can
    evade any number of reads, so an object is absent only if it has had no new record during the second listing.
    """
    for _ in range(_ATTEMPTS):
        files = file_names(directory)
        current = view()
        end = 0 if current is None else current.tail.end
        row, read = (b"", None) if current is None else (current.row(key), current.read)
        if not files and _is_whole(row):
            return ObjectParts(fs, key, row, read, directory, files, None, current)
        later = file_names(directory)
        files = later if later == files else tuple(sorted({*files, *later}))
        may_have_moved = partial(_may_have_moved, view, current, key, end)
        parts = ObjectParts(fs, key, row, read, directory, files, may_have_moved, current)
        if base_timestamp(parts) is not None or not may_have_moved():
            return parts
    raise BlockingIOError(f"{directory}: the object changes faster than it can be read")


def _may_have_moved(view: Callable[[], LogView | None], seen: LogView | None, key: bytes, end: int) -> bool:
    return view() is not seen or (seen is not None and seen.tail.may_have_changed(key, end))


def _is_whole(row: bytes) -> bool:
    """Returns whether a row is one complete PUT or DELETE, which cannot be the remainder of a move out of the log."""
    if row and len(row) == ENTRY_BYTES + row[NAME_SIZE_AT]:
        return not row.endswith(b".meta")
    return committed_index(row) is not None


def consistently[T](look: Callable[[], ObjectParts], use: Callable[[ObjectParts], T]) -> T:
    """Reads from an object's parts, and starts over if they change meanwhile. Raises DamagedObject."""
    parts = look()
    for _ in range(_ATTEMPTS):
        try:
            return use(parts)
        except (DamagedObject, BadMetadata, FileNotFoundError) as error:
            before, parts = parts, look()
            has_moved = before.may_have_moved is not None and before.may_have_moved()
            if (parts.row, parts.files) == (before.row, before.files) and not has_moved:
                raise DamagedObject(getattr(error, "reason", str(error))) from None
    raise BlockingIOError(f"{parts.directory}: the object changes faster than it can be read")


def base_timestamp(parts: ObjectParts) -> Timestamp | None:
    """Returns the timestamp of the live data or tombstone."""
    base = parts.live.data or parts.live.tombstone
    return None if base is None else base.timestamp
