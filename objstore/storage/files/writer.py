"""Crash-safe writes of one file of a hash directory. A crash leaves either the old or the new object, complete.

The steps run in this order:

1. The directories are created. Their entries are synced in step 6, where one journal commit covers them all.
2. The body is written to an anonymous file (O_TMPFILE), or to a temporary file in tmp[-N] if that is unsupported.
3. The metadata and the block checksums are written to the file's attributes. Metadata that does not fit goes to an
   overflow file, which is linked and synced first. An upload that may be large is synced now.
4. Under the partition's lock, the suffix is invalidated. hashes.invalid and the file are synced together.
5. Still under the lock, the file is linked unless a promise blocks it (promises.py). If the name exists, the file is
   linked under a temporary name and renamed over it. Unlinking first would leave a moment without any copy.
6. The hash directory is synced, together with every parent directory that has a new entry.
7. The superseded files are removed, and block checksums that need a side file get it (checksums.py).

No reader can see the write before step 5, and it may be acknowledged after step 6. See doc/formats/objects.md.
"""

import errno
import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from functools import partial
from mmap import PAGESIZE
from types import TracebackType
from typing import Self

from objstore.core.errors import Conflict
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.fragments import Fragment
from objstore.runtime.disk import presence
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.block_checksums import BlockChecksums, BlockHasher
from objstore.storage.engine import WriteSettings, data_headers
from objstore.storage.files import metadata
from objstore.storage.files.checksums import FileChecksums
from objstore.storage.files.cleanup import clean
from objstore.storage.files.hashes import PartitionHashes
from objstore.storage.files.layout import DeviceLayout
from objstore.storage.files.metadata import Metadata
from objstore.storage.files.places import ObjectMoved, ObjectPlaces
from objstore.storage.files.reader import live_in
from objstore.storage.promises import BootTime, WriteAdmission
from objstore.storage.reclaim import CleaningRules
from objstore.storage.resolve import LiveSet, data_name, overflow_name, overflow_owner, resolve

PREALLOCATE_FROM_BYTES = 1 << 16
"""A smaller body is written with one call, which allocates its blocks itself."""
MAX_LINK_ATTEMPTS = 3
"""The maximum number of attempts to create directories that a cleaner concurrently removes because they are empty."""

_NO_UNNAMED_FILES = frozenset({errno.EOPNOTSUPP, errno.EISDIR, errno.EINVAL})


OtherRecords = Callable[[ObjectAddress, bool], AbstractContextManager[tuple[str, ...]]]
"""Returns a context manager that yields the names of an object's packed records, and keeps them from changing.

It is entered under the partition's lock. The second argument says whether a promise is about to be given.
"""


FileCheck = Callable[[ObjectAddress, str, WriteAdmission, Callable[[], LiveSet]], Callable[[], None] | None]
"""Runs WriteAdmission.check() for the file with this name, under the locks.

If the write fulfils a promise, it returns the function that releases it once the file is durable.
"""


def refuse_aborted(layout: DeviceLayout, address: ObjectAddress, admission: WriteAdmission) -> None:
    """Raises Conflict if the write prepares a fragment of a version that has been aborted."""
    if admission.is_prepare and presence.exists(layout.abort(address, admission.timestamp)):
        raise Conflict(address.name, admission.timestamp)


class AnonymousFile:
    """A new file of one hash directory that is not linked into it yet.

    places: Follows the directory if the partition power rises meanwhile.
    """

    def __init__(
        self,
        fs: Fs,
        layout: DeviceLayout,
        address: ObjectAddress,
        other_records: OtherRecords,
        places: ObjectPlaces,
        check_file: FileCheck,
    ) -> None:
        self.fs = fs
        self._check_file = check_file
        self._release_promise: Callable[[], None] | None = None
        self._other_records = other_records
        self.layout = layout
        self._places = places
        self._set_address(address)
        self.fd = -1
        self._temporary: str | None = None
        self._unsynced: list[str] = []
        self._has_replaced = False
        self.is_new_directory = False

    def open(self, *, expects_directory: bool = False) -> None:
        """Performs steps 1 and 2. expects_directory is a hint that the hash directory exists. Raises OSError."""
        if expects_directory:
            try:
                self.fd = self.fs.open_unnamed(self.directory)
                return
            except OSError as error:
                if error.errno != errno.ENOENT and error.errno not in _NO_UNNAMED_FILES:
                    raise
        for _ in range(MAX_LINK_ATTEMPTS):
            changed = self.fs.create_directories(self.directory)
            # A concurrent writer finds that the directory exists, and therefore does the cleaning itself.
            self.is_new_directory = bool(changed)
            self._unsynced += changed
            try:
                self.fd = self.fs.open_unnamed(self.directory)
                return
            except FileNotFoundError:
                continue  # A cleaner has removed the empty directory in the meantime.
            except OSError as error:
                if error.errno not in _NO_UNNAMED_FILES:
                    raise
            return self._open_temporary()
        raise OSError(errno.ENOENT, "the directory was removed repeatedly", self.directory)

    def open_elsewhere(self) -> None:
        """Performs step 2 alone. The file begins in its partition, because XFS allocates it near its directory."""
        for directory in (self.partition, self.layout.path):
            try:
                self.fd = self.fs.open_unnamed(directory)
                return
            except OSError as error:
                if error.errno != errno.ENOENT and error.errno not in _NO_UNNAMED_FILES:
                    raise
        self._open_temporary()

    def open_existing(self, path: str) -> None:
        """Performs step 1 for a file whose body is complete. It keeps its name. Raises OSError."""
        self.fd = self.fs.open_update(path)
        self._unsynced = self.fs.create_directories(self.directory)
        self.is_new_directory = bool(self._unsynced)

    def _open_temporary(self) -> None:
        directory = self.layout.temporary(self.address.policy_index)
        self.fs.create_directories(directory)
        self.fd, self._temporary = self.fs.open_temporary(directory)

    def publish(
        self,
        name: str,
        found: Metadata,
        rules: CleaningRules,
        admission: WriteAdmission,
        *,
        is_small: bool = False,
        checksums: BlockChecksums | None = None,
    ) -> None:
        """Performs steps 3 to 7. Raises OSError, LockTimeout, Promised or LostPromise.

        is_small: So little data is left to sync that it can be synced while the partition's lock is held.
        checksums: The block checksums of the body, if it has any.
        """
        blob = metadata.encode(found)
        has_overflow = not metadata.write(self.fs, self.fd, blob)
        if checksums is not None:
            store = FileChecksums(self.fs, self.fd, self.directory, name, checksums.size, found.headers)
            if not store.save_first_attribute(checksums, metadata.OVERFLOW_HEAD_BYTES if has_overflow else len(blob)):
                checksums = None
        while True:
            try:
                if has_overflow:
                    self._write_overflow(name, blob)
                if not is_small:
                    self.fs.sync(self.fd)
                self._link_under_lock(name, admission, (self.fd,) if is_small else ())
                break
            except ObjectMoved, FileNotFoundError:
                if not self._follow():
                    raise
        self._finish(name, blob, rules)
        if self._release_promise is not None:
            self._release_promise()
        if checksums is not None:
            store = FileChecksums(self.fs, self.fd, self.directory, name, checksums.size, found.headers)
            with suppress(OSError):  # The object is stored, and the auditor adds the file.
                store.save_side_file(checksums)

    def close(self) -> None:
        unsynced, self._unsynced = self._unsynced, []
        if unsynced:
            with suppress(OSError):  # The next write of the object will find these directories, and sync none of them.
                self.fs.sync_directories([*dict.fromkeys(unsynced)])
        if self.fd >= 0:
            os.close(self.fd)
            self.fd = -1
        if self._temporary is not None:
            self.fs.unlink(self._temporary)
            self._temporary = None

    def _set_address(self, address: ObjectAddress) -> None:
        self.address = address
        self.partition = self.layout.partition(address.policy_index, address.partition)
        self.directory = f"{self.partition}/{address.suffix}/{address.hash_hex}"

    def _follow(self) -> bool:
        """Continues in the object's new directory, if the partition power has risen. Returns whether it has."""
        if self._places.is_current(self.address):
            return False
        self._set_address(self._places.placed(self.address))
        self._unsynced = self.fs.create_directories(self.directory)
        self.is_new_directory = False
        return True

    def _finish(self, name: str, blob: bytes, rules: CleaningRules) -> None:
        """Performs steps 6 and 7, and repeats them if the directory has been moved meanwhile."""
        while True:
            try:
                # Any order will do: until all directories are durable, a crash loses only an unacknowledged write.
                self.fs.sync_directories([self.directory, *dict.fromkeys(self._unsynced)])
                self._unsynced = []
                if not self.is_new_directory:
                    clean(self.fs, self.directory, rules)
                if self._has_replaced:
                    self._drop_overflow_of_replaced(name, blob)
            except FileNotFoundError:
                if self._follow():
                    continue
                if not self._is_replaced_by_record(name):
                    raise
            if not self._follow():
                return

    def _is_replaced_by_record(self, name: str) -> bool:
        """Returns whether a durable packed record has made the file unnecessary. Its writer removes the directory."""
        with self._other_records(self.address, False) as others:
            return name in others or name in resolve([*others, name]).obsolete

    def _write_overflow(self, owner: str, blob: bytes) -> None:
        """Writes the overflow file, which is linked and durable before its owner is.

        Its name contains its checksum, so an existing file of that name has the same content.
        """
        path = f"{self.directory}/{overflow_name(owner, metadata.checksum_of(blob))}"
        overflow = AnonymousFile(
            self.fs, self.layout, self.address, self._other_records, self._places, self._check_file
        )
        overflow.open()
        try:
            self.fs.write(overflow.fd, blob)
            self.fs.sync(overflow.fd)
            self._unsynced, overflow._unsynced = self._unsynced + overflow._unsynced, []
            with suppress(FileExistsError):
                self._unsynced.extend(self._recreating(self.directory, partial(overflow.link, path)))
        finally:
            overflow.close()
        self.fs.sync_directory(self.directory)

    def _recreating(self, directory: str, link: Callable[[], None]) -> list[str]:
        """Calls link(), which creates a name in a directory that a cleaner may remove while it is empty.

        Returns the directories that have new entries because it had to be created again.
        """
        changed: list[str] = []
        for _ in range(MAX_LINK_ATTEMPTS - 1):
            try:
                link()
                return changed
            except FileNotFoundError:
                changed += self.fs.create_directories(directory)
        link()
        return changed

    def _link_under_lock(self, name: str, admission: WriteAdmission, unsynced: Sequence[int]) -> None:
        path = f"{self.directory}/{name}"

        def link() -> None:
            with (
                PartitionHashes(self.fs, self.partition).changing(self.address.suffix, unsynced),
                self._other_records(self.address, False) as others,
            ):
                self._places.check(self.address)
                refuse_aborted(self.layout, self.address, admission)
                live = partial(live_in, self.directory, others)
                self._release_promise = self._check_file(self.address, name, admission, live)
                # The hasher cannot remove the directory a second time while the lock is held.
                self._unsynced.extend(self._recreating(self.directory, partial(self._link_or_replace, path)))

        self._unsynced.extend(self._recreating(self.directory, link))

    def _link_or_replace(self, path: str) -> None:
        if self._temporary is not None:
            self._has_replaced = presence.lexists(path)
            self.fs.rename(self._temporary, path)
            self._temporary = None
            return
        try:
            self.fs.link(self.fd, path)
        except FileExistsError:
            directory, name = os.path.split(path)
            # This is the format of rsync's temporary names, which every implementation removes when they are old.
            temporary = f"{directory}/.{name}.{os.urandom(3).hex()}"
            self.fs.link(self.fd, temporary)
            self.fs.rename(temporary, path)
            self._has_replaced = True

    def link(self, path: str) -> None:
        """Links the file under a new name. Raises FileExistsError."""
        if self._temporary is None:
            self.fs.link(self.fd, path)
        else:
            self.fs.link_name(self._temporary, path)

    def _drop_overflow_of_replaced(self, owner: str, blob: bytes) -> None:
        """Removes the overflow file of the file that this one has replaced."""
        own_overflow = overflow_name(owner, metadata.checksum_of(blob))
        for name in os.listdir(self.directory):
            if name != own_overflow and overflow_owner(name) == owner:
                self.fs.unlink(f"{self.directory}/{name}")


class DiskWriter:
    """An upload to a drive. It implements the Writer of the engine's contract."""

    def __init__(
        self,
        file: AnonymousFile,
        settings: WriteSettings,
        rules: Callable[[], CleaningRules],
        machine: Callable[[], BootTime],
        written: BlockChecksums | None = None,
    ) -> None:
        """`written` describes the body if the file already has it."""
        self._file = file
        self._boot_time = machine
        self._settings = settings
        self._rules = rules
        self._hasher = BlockHasher() if written is None else BlockHasher.after(written)
        self._synced = 0
        self._in_cache = 0
        self._is_direct_io = False

    def enable_direct_io(self) -> None:
        """Switches to direct I/O, which stays on for as long as the writes are aligned."""
        self._is_direct_io = self._file.fs.set_direct_io(self._file.fd, True)

    @property
    def size(self) -> int:
        return self._hasher.size

    @property
    def crc32c(self) -> int:
        return self._hasher.crc32c

    @property
    def ends_quickly(self) -> bool:
        return self._file.is_new_directory and self._in_cache <= self._settings.past_cache_from_bytes

    def write(self, data: bytes | memoryview) -> None:
        with disk_errors(self._file.address.device):
            self._append(memoryview(data))
            self._hasher.update(data)
            if self.size - self._synced >= self._settings.bytes_per_sync:
                self._file.fs.sync_data(self._file.fd)
                self._file.fs.drop_cache(self._file.fd, self._synced, self.size - self._synced)
                self._synced = self.size
                self._in_cache = 0

    def _append(self, data: memoryview) -> None:
        fs, fd = self._file.fs, self._file.fd
        if self._is_direct_io:
            whole_pages = len(data) // PAGESIZE * PAGESIZE
            data = data[whole_pages and fs.write_past_cache(fd, data[:whole_pages]) :]
            if not data:
                return
            # This is the unaligned end of the body, or a buffer that is not aligned for direct I/O.
            fs.set_direct_io(fd, False)
            self._is_direct_io = False
        fs.write(fd, data)
        self._in_cache += len(data)

    def commit(
        self,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        *,
        order: WriteOrder = WriteOrder.BY_DATE,
        fragment: Fragment | None = None,
    ) -> None:
        stored = Metadata(self._file.address.name, data_headers(timestamp, headers, self.size, self.crc32c))
        admission = WriteAdmission(timestamp, order, self._boot_time, fragment=fragment)
        with disk_errors(self._file.address.device):
            self._file.publish(
                data_name(timestamp, fragment),
                stored,
                self._rules(),
                admission,
                is_small=self.ends_quickly,
                checksums=self._hasher.checksums,
            )

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._file.close()
