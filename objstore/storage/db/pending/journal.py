"""A drive's row journal, which has the pending records of all its containers, or of all its accounts.

An append overwrites prepared space, and the rows of many databases share its sync. See
doc/decisions/0087-row-journal.md.

Each process keeps the unmerged records in memory, and reads the frames that others have appended before it uses them.
Writers take the journal's lock, and sync after they have released it. A journal that is full, torn or damaged is never
continued: a new file with the unmerged records replaces it.

The same holds after a failed sync. Linux keeps the unwritten pages readable for a while, but no later sync writes them,
so a frame behind them would follow a hole. The process that gets the error extends the file by one byte, which tells
all others.

The functions block, and raise OSError or LockTimeout.
"""

import errno
import logging
import os
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import filterfalse
from typing import NamedTuple

from objstore.runtime.disk import presence
from objstore.runtime.disk.bad_blocks import read_around
from objstore.runtime.disk.errors import NO_SPACE
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.prepared import word_at
from objstore.storage.db.location import SETTINGS, Location, locations, partitions
from objstore.storage.db.pending import journal_file
from objstore.storage.db.pending.journal_file import ADD, CREATE, REPLACE, STRIPE_BYTES, WORD_BYTES, Frame

DIRECTORY, WITNESS = "row_journal", "journal"
SPARE_BYTES_MAX = 512 << 10
"""Each new journal has twice the prepared space of a full one, up to this, which holds about 2,000 rows."""
LOST = b":lost in the row journal"
"""The unreadable record that each database gets after a loss. Its merge creates the damage marker."""

_LOCK_TIMEOUT_S = 10.0
_READ_BYTES = 4096
_ORPHANED_AFTER_NS = 3600 * 10**9
_log = logging.getLogger("objstore.db")


class JournalRows(NamedTuple):
    """The size of a database's records in the journal, and the wall-clock time of their last change."""

    size: int
    written_ns: int

    @classmethod
    def awaiting_repair(cls) -> JournalRows:
        """The size is unknown until a repair. It counts as a new record, whose merge then makes that repair."""
        return cls(size=1, written_ns=time.time_ns())


_NO_ROWS = JournalRows(size=0, written_ns=0)


@dataclass(slots=True)
class JournalAppend:
    """size: The size of all the database's records afterwards. It stays None if there is no such database."""

    location: Location
    data: bytes
    size: int | None = None


@dataclass(slots=True)
class _Rows:
    """end: An offset at or after the end of the last frame."""

    data: bytearray
    written_ns: int
    end: int


@dataclass(slots=True)
class _State:
    """What a process knows of one file.

    last_word: The end of the last frame, which has its checksum.
    synced_end: The offset up to which this process has synced the file, or 0 if it has not even synced its name.
    unbuilt: The key of each unbuilt database, by its hash.
    has_failed_sync: Whether a sync had failed when the file was read. It is not regular then.
    """

    salt: bytes
    capacity: int
    is_regular: bool
    has_loss: bool
    end: int = 0
    last_word: bytes = b""
    synced_end: int = 0
    rows: dict[str, _Rows] = field(default_factory=dict)
    unbuilt: dict[str, str] = field(default_factory=dict)
    has_failed_sync: bool = False
    has_witnesses: bool = False

    @classmethod
    def of_lost_file(cls) -> _State:
        """The state of a journal that has vanished while a witness remains. Its repair marks every database."""
        return cls(salt=b"", capacity=0, is_regular=False, has_loss=True)

    def is_unbuilt(self, key: str) -> bool:
        return self.unbuilt.get(_hash_in(key)) == key

    def add(self, frames: Sequence[Frame], end: int, last_word: bytes) -> None:
        for kind, key, data, written_ns in frames:
            if kind == CREATE:
                self.unbuilt[_hash_in(key)] = key
            elif kind == REPLACE and self.is_unbuilt(key):
                del self.unbuilt[_hash_in(key)]
            if kind == ADD and (rows := self.rows.get(key)) is not None:
                rows.data += data
                rows.written_ns, rows.end = written_ns, end
            elif data:
                self.rows[key] = _Rows(bytearray(data), written_ns, end)
            else:
                self.rows.pop(key, None)
        self.end, self.last_word = end, last_word


class RowJournal:
    """One process's view of a journal. Threads may share it. It keeps no file open."""

    def __init__(self, device_path: str, datadir: str) -> None:
        self._device_path, self._datadir = device_path, datadir
        self.directory = f"{device_path}/{DIRECTORY}"
        self.path = f"{self.directory}/{datadir}.v1"
        # The second witness is among the second copies (db/second_copy.py), so it survives the loss of the folder.
        self._witnesses = f"{self.directory}/{datadir}.used", f"{device_path}/{SETTINGS}/{datadir}/{WITNESS}"
        self._lock_path = f"{self.directory}/.lock-{datadir}"
        self._mutex = threading.Lock()
        self._state: _State | None = None
        self._failed_salt: bytes | None = None

    def peek(self, location: Location) -> JournalRows:
        """Takes no lock. If the journal needs a repair, every database seems to have a new record."""
        state = self._current()
        if state is not None and not state.is_regular:
            return JournalRows.awaiting_repair()
        with self._mutex:
            rows = state and state.rows.get(_key(location))
            return JournalRows(len(rows.data), rows.written_ns) if rows else _NO_ROWS

    def read_unrepaired(self, location: Location) -> bytes:
        """Returns a database's intact records, and never writes."""
        rows = (state := self._current()) and state.rows.get(_key(location))
        return bytes(rows.data) if rows else b""

    def read(self, fs: Fs, location: Location, *, is_durable: bool = False) -> bytes:
        """Returns a database's records.

        is_durable: Syncs those that another process has written, and that a power failure could still remove.
        """
        return self._read(fs, location, is_durable)[0]

    def read_unbuilt(self, fs: Fs, location: Location) -> bytes | None:
        """Returns the durable records of a database that begin with its creation, or None if it has no such records."""
        data, is_unbuilt = self._read(fs, location, True) if self.unbuilt_place(location) else (b"", False)
        return data if is_unbuilt else None

    def unbuilt(self) -> list[Location]:
        """Returns the databases that are unbuilt, or have only just been built. Never writes."""
        state = self._current()
        return [] if state is None else list(map(self._location, list(state.unbuilt.values())))

    def unbuilt_place(self, location: Location) -> Location | None:
        """Returns the one of unbuilt() that has this hash, whatever its partition is."""
        key = (state := self._current()) and state.unbuilt.get(location.hash)
        return self._location(key) if key else None

    def _read(self, fs: Fs, location: Location, is_durable: bool) -> tuple[bytes, bool]:
        state = self._current()
        if state is not None and not state.is_regular:
            try:
                with self.locked(fs):
                    state = self._repaired(fs)
            except OSError as error:  # A full drive still serves its listings.
                _log.warning("path=%r problem=%s: the row journal cannot be rewritten", self.path, error)
                state = self._current()
        if state is None:
            return b"", False
        with self._mutex:
            rows, is_unbuilt = state.rows.get(key := _key(location)), state.is_unbuilt(key)
            data, end = (bytes(rows.data), rows.end) if rows else (b"", 0)
        if is_durable and end > state.synced_end and not state.has_failed_sync:
            with suppress(FileNotFoundError):
                self._sync(fs, state, fs.open_read(self.path))
        return data + LOST if state.has_loss else data, is_unbuilt

    def create(self, fs: Fs, location: Location, record: bytes, may_create: Callable[[], bool]) -> bool:
        """Durably adds an unbuilt database, unless it has records or may_create() is false under the lock."""
        with self.locked(fs):
            known, key = self._current(), _key(location)
            if (known is not None and (key in known.rows or location.hash in known.unbuilt)) or not may_create():
                return False
            state, fd = self._write(fs, [Frame(CREATE, key, record, time.time_ns())])
        self._sync(fs, state, fd)
        return True

    def append_to_unbuilt(self, fs: Fs, location: Location, seen: bytes, data: bytes) -> bool:
        """Durably appends records if a database has no file, and exactly those that the caller has seen."""
        with self.locked(fs):
            if self.read_unrepaired(location) != seen or location.files():
                return False
            state, fd = self._write(fs, [Frame(ADD, _key(location), data, time.time_ns())])
        self._sync(fs, state, fd)
        return True

    def append(self, fs: Fs, appends: Sequence[JournalAppend]) -> None:
        """Durably appends records to those of databases that exist."""
        frames, stored, now_ns = [], [], time.time_ns()
        with self.locked(fs):
            for each in appends:
                if presence.exists(each.location.new_path) or self._exists(self._current(), each.location):
                    frames.append(Frame(ADD, key := _key(each.location), each.data, now_ns))
                    stored.append((each, key))
            if not frames:
                return
            state, fd = self._write(fs, frames)
            for each, key in stored:
                each.size = len(state.rows[key].data) if key in state.rows else 0
        self._sync(fs, state, fd)
        for each, _ in stored:
            each.location.note_change()

    def remove_merged(self, fs: Fs, location: Location, merged: bytes) -> None:
        """Removes a database's first records, which it has committed. After a power failure they may return."""
        with self.locked(fs):
            if merged and (data := self.read_unrepaired(location)).startswith(merged):
                os.close(self._write(fs, [Frame(REPLACE, _key(location), data[len(merged) :], time.time_ns())])[1])

    @contextmanager
    def removing(self, fs: Fs) -> Iterator[None]:
        """Keeps appends out while the caller removes a database.

        Merged records must not return after that, because a later replica would take them for new ones.
        """
        with self.locked(fs):
            if (state := self._current()) is not None and state.has_failed_sync:
                self._replace(fs, state, 0)
            elif state is not None and state.is_regular and state.end > state.synced_end:
                self._sync(fs, state, fs.open_read(self.path))
            yield

    @contextmanager
    def moving(self, fs: Fs, source: Location, target: Location) -> Iterator[None]:
        """Keeps appends out while the caller moves a database. Its records are in both places meanwhile."""
        with self.locked(fs):
            if self._repaired(fs) is not None:
                self._sync(
                    fs, *self._write(fs, [Frame(ADD, _key(target), self.read_unrepaired(source), time.time_ns())])
                )
            yield
            if self.read_unrepaired(source):
                self._sync(fs, *self._write(fs, [Frame(REPLACE, _key(source), b"", time.time_ns())]))

    # Reading

    def _current(self) -> _State | None:
        """Returns None if there is no journal. Without the lock, a write in progress looks irregular."""
        try:
            fd = os.open(self.path, os.O_RDONLY | os.O_CLOEXEC)
        except FileNotFoundError, NotADirectoryError:
            self._state = None
            return _State.of_lost_file() if self._has_witness() else None
        try:
            with self._mutex:
                state = self._state
                if state is None or not state.is_regular or self._has_failed_sync(state, fd) or not _follow(state, fd):
                    state = self._state = _load(fd)
                    if self._has_failed_sync(state, fd):
                        state.has_failed_sync, state.is_regular = True, False
                return state
        finally:
            os.close(fd)

    def _has_witness(self) -> bool:
        return any(map(presence.exists, self._witnesses))

    def _has_failed_sync(self, state: _State, fd: int) -> bool:
        return state.salt == self._failed_salt or os.lseek(fd, 0, os.SEEK_END) % 2 == 1

    def _exists(self, state: _State | None, location: Location) -> bool:
        return (state is not None and state.is_unbuilt(_key(location))) or bool(location.files())

    def _location(self, key: str) -> Location:
        partition, _, hash_hex = key.rpartition("/")
        return Location(self._device_path, self._datadir, partition, hash_hex)

    # Writing

    def locked(self, fs: Fs) -> AbstractContextManager[None]:
        """Keeps the other writers out. A holder of a database's locks may take this one, but not vice versa."""
        if not presence.exists(self.directory):
            with suppress(FileExistsError):
                os.mkdir(self.directory)  # The drive's own directory must not be created.
        return fs.lock(self._lock_path, _LOCK_TIMEOUT_S)

    def _write(self, fs: Fs, frames: Sequence[Frame]) -> tuple[_State, int]:
        """Appends frames without a sync. Returns the state and a descriptor, which the caller has to close."""
        state = self._current()
        data = b"" if state is None else journal_file.encode(frames, state.salt, state.end)
        if state is None or not state.is_regular or state.end + len(data) + WORD_BYTES > state.capacity:
            state = self._replace(fs, state, journal_file.size_of(frames))
            data = journal_file.encode(frames, state.salt, state.end)
        if not state.has_witnesses:
            with suppress(OSError):  # The next write gets another chance.
                self._create_witnesses(fs, state)
        offset, fd = state.end, fs.open_update(self.path)
        try:
            journal_file.write(fs, fd, data, offset)
        except BaseException:
            os.close(fd)
            state.is_regular = False
            raise
        with self._mutex:
            if data and state.end == offset:  # Otherwise a reader has been faster.
                state.add(frames, offset + len(data), data[-WORD_BYTES:])
        return state, fd

    def _sync(self, fs: Fs, state: _State, fd: int) -> None:
        """Makes the frames that the state has durable, and closes the descriptor.

        If a new file has replaced the state's, that was synced with the same records.
        """
        end = state.end
        try:
            fs.sync_data(fd)
            # Linux reports an error only through the descriptors that were open before another one received it.
            if self._has_failed_sync(state, fd):
                raise OSError(errno.EIO, "a sync has failed for earlier rows", self.path)
        except OSError:
            self._note_failed_sync(fs, state, fd)
            raise
        finally:
            os.close(fd)
        if not state.synced_end:  # The file's creator may have been killed before it could do this.
            fs.sync_directories((self.directory, self._device_path))
        state.synced_end = max(state.synced_end, end)

    def _note_failed_sync(self, fs: Fs, state: _State, fd: int) -> None:
        """Makes the next user replace the file. Unlike a page, its size is never evicted, and it needs no space."""
        self._failed_salt = state.salt
        with suppress(OSError):  # A file system that refuses this has shut down, or is read-only.
            writable = fs.open_update(f"/proc/self/fd/{fd}")
            try:
                fs.truncate(writable, os.fstat(writable).st_size | 1)
            finally:
                os.close(writable)

    def _repaired(self, fs: Fs) -> _State | None:
        state = self._current()
        return state if state is None or state.is_regular else self._replace(fs, state, 0)

    def _replace(self, fs: Fs, old: _State | None, needed_bytes: int) -> _State:
        """Durably replaces the journal by one with its unmerged records, and with room for so many bytes."""
        frames = [] if old is None else self._kept_frames(old)
        doubled_bytes = min(2 * old.capacity, SPARE_BYTES_MAX) if old is not None and old.is_regular else 0
        spare_bytes = max(STRIPE_BYTES // 2, doubled_bytes, journal_file.size_of(frames))
        try:
            self._create(fs, journal_file.new_file(frames, needed_bytes + spare_bytes))
        except OSError as error:
            if error.errno not in NO_SPACE:
                raise
            self._create(fs, journal_file.new_file(frames, needed_bytes))
        if old is not None and old.has_loss:
            _log.error("path=%r: the row journal is damaged, so every listing of the drive may lack rows", self.path)
            for frame in frames:
                self._location(frame.key).note_change()
        if (state := self._current()) is None or not state.is_regular:
            raise OSError(f"{self.path} does not have what was just written to it")
        state.synced_end = state.end
        return state

    def _kept_frames(self, old: _State) -> list[Frame]:
        """The records of a database that has vanished are kept for a while, because it is usually restored."""
        now_ns = time.time_ns()
        frames = [
            Frame(CREATE if old.is_unbuilt(key) else ADD, key, bytes(rows.data), rows.written_ns)
            for key, rows in list(old.rows.items())
            if abs(now_ns - rows.written_ns) < _ORPHANED_AFTER_NS or self._exists(old, self._location(key))
        ]
        if not old.has_loss:
            return frames
        place = self._device_path, self._datadir
        built = (_key(each) for number in partitions(*place) for each in locations(*place, number) if each.files())
        return frames + [Frame(ADD, key, LOST, now_ns) for key in dict.fromkeys((*old.unbuilt.values(), *built))]

    def _create(self, fs: Fs, data: bytes) -> None:
        fs.unlink(temporary := f"{self.path}.tmp")
        fd = fs.open_new(temporary, 0o600)
        try:
            fs.write(fd, data)
            fs.sync(fd)
            fs.rename(temporary, self.path)
        except OSError:
            fs.unlink(temporary)
            raise
        finally:
            os.close(fd)
        fs.sync_directories((self.directory, self._device_path))

    def _create_witnesses(self, fs: Fs, state: _State) -> None:
        """A witness without a journal means a loss, so the journal's name must be durable first."""
        for path in filterfalse(presence.exists, self._witnesses):
            if not state.synced_end:
                fs.sync_directories((self.directory, self._device_path))
            changed = fs.create_directories(directory := os.path.dirname(path))
            os.close(fs.open_append(path))
            fs.sync_directories((directory, *changed))
        state.has_witnesses = True


@lru_cache(maxsize=1024)
def journal_at(device_path: str, datadir: str) -> RowJournal:
    return RowJournal(device_path, datadir)


def journal_of(location: Location) -> RowJournal:
    return journal_at(location.device_path, location.datadir)


def pending_bytes(location: Location) -> int:
    """Returns the size of a database's records. It is only a hint, except that 0 means that none is acknowledged."""
    return journal_of(location).peek(location).size


def _key(location: Location) -> str:
    return f"{location.partition}/{location.hash}"


def _hash_in(key: str) -> str:
    return key.rpartition("/")[2]


def _load(fd: int) -> _State:
    found = journal_file.parse(read_around(fd, os.fstat(fd).st_size, 0))
    state = _State(found.salt, found.capacity, found.is_regular, found.has_loss)
    state.add(found.frames, found.end, journal_file.read(fd, max(0, found.end - WORD_BYTES), found.end))
    return state


def _follow(state: _State, fd: int) -> bool:
    """Adds the new frames to a state. Returns False if the file is another one, or has anything else."""
    wanted_bytes = WORD_BYTES
    while True:
        start = state.end - WORD_BYTES
        data = journal_file.read(fd, start, min(state.end + wanted_bytes, state.capacity))
        if not data.startswith(state.last_word):
            return False
        while (at := state.end - start) + WORD_BYTES <= len(data):
            if data[at : at + WORD_BYTES] == word_at(state.salt, state.end):
                return True
            frame, size = journal_file.decode(data, at, state.salt, state.end)
            if frame is None:
                if at + size <= len(data):
                    return False
                break
            state.add([frame], state.end + size, data[at + size - WORD_BYTES : at + size])
        if len(data) < WORD_BYTES + wanted_bytes and start + WORD_BYTES == state.end:
            return False
        wanted_bytes = max(4 * wanted_bytes, _READ_BYTES)
