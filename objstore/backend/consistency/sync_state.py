"""The sync state of a drive: the partitions for which it has every write that it has acknowledged.

A drive still responds after it was emptied, replaced or restored from an older copy. So does a drive to which the ring
has just assigned a partition. The data that such a drive returns is valid, but its "not found" proves nothing. The
replica is stale: it does not count towards a majority until all other replicas have backfilled it
(replication/backfill.py). Its servers report this in every response (core/wire/consistency/times.py). A drive that was
only offline has lost nothing, and the others keep their tombstones for it (replication/horizon.py).

    <drive>/votes/<datadir>        <marker> <partition count of the ring> <Unix time in seconds>
                                   <partition> <partition> …                    the partitions that are in sync
                                   <ring version> <partition> …                 or empty: the moves that have arrived
                                   [!] <partition> …                            the held ones; missing before format 7
                                   <CRC-32 of the lines above>.                 missing in files of release 0.5
    <drive>/votes/new              empty: the drive joined existing rings, and is stale unless a file says otherwise
    <recon_cache_path>/votes-<drive>-<datadir>
                                   <marker> <inode> <marker> <inode>            the last two <drive>/votes/<datadir>

A marker is random, but takes its first half from the file that it replaces, or else from votes/new. The record in
recon_cache_path is kept off the drive, so it identifies the drive: if the drive lacks the recorded file, it was
emptied, and if it has a different file, it was restored from a copy. If the first half of the marker differs too, it is
another drive. Without a record, the drive's own file is trusted for a week. A drive with none of these files is
untracked and counts as in sync, so its servers write them before they start (admin/node/identity.py).

A stale partition is *held* if nothing shows that the drive has lost what was acknowledged in its place, as after the
drive was copied or switched off for long. A drive that replaces another holds nothing, and neither does one hold a
partition that the ring has just assigned to it (replication/losses/inheritance.py). The exclamation mark shows the
first case.

An engine that has lost data replaces the drive's file with an empty one, under a lock on the directory.
"""

import errno
import os
import secrets
import zlib
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

from objstore.core.errors import LockTimeout
from objstore.core.part_power import overlapping, partition_at
from objstore.core.wire.probe import Staleness
from objstore.ring.identity import drive_label
from objstore.runtime.clock import Clock
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

DIRECTORY = "votes"
_NEW = "new"
REMEMBERED_S = 604_800.0
"""The age above which a file without a record may be an old copy. Running replicators rewrite it far more often."""
STALE_PARTITIONS = "without_vote"
"""The name of the replicator's counter of partitions that are still stale after a pass."""
_MARK_BYTES = 8
_INHERITED_DIGITS = 8
_LOCK_TIMEOUT_S = 10.0


@dataclass(frozen=True, slots=True)
class SyncState:
    """The partitions for which one drive is in sync.

    partitions: Partition numbers as they appear in paths.
    count: The partition count of the ring when the state was written; 0 if no ring has been consulted yet.
    mark: The marker of the file; "" if the state does not come from a file.
    written_s: The wall-clock time of writing.
    arrived: The partitions that are moving to the drive (ring/moves.py), and whose sources are no longer needed.
    ring_version: The version of the ring that lists these moves.
    held: The stale partitions that the drive holds, or None if that applies to all.
    is_successor: The drive lacks the other stale partitions because it has replaced another drive.
    """

    partitions: frozenset[str] = frozenset()
    count: int = 0
    mark: str = ""
    written_s: float = 0.0
    arrived: frozenset[str] = frozenset()
    ring_version: int = 0
    held: frozenset[str] | None = None
    is_successor: bool = False

    def arrived_under(self, ring_version: int | None) -> frozenset[str]:
        """Returns the partitions whose moves to the drive are complete. Another ring's moves prove nothing."""
        return self.arrived & self.partitions if self.ring_version == (ring_version or 0) else frozenset()

    def under(self, count: int) -> frozenset[str]:
        """Returns the partitions that are wholly in sync, as numbered by a ring with `count` partitions."""
        if count == self.count or not self.partitions:
            return self.partitions
        own, other = _power_of(self.count), _power_of(count)
        touched = {each for partition in self.partitions for each in overlapping(int(partition), own, other)}
        return frozenset(str(each) for each in touched if self.has_partition(each, other))

    def has_partition(self, partition: int, power: int) -> bool:
        """Returns whether all of a partition of a ring with this power is in sync."""
        return all(str(each) in self.partitions for each in overlapping(partition, power, _power_of(self.count)))

    def covers(self, hash_hex: str) -> bool:
        """Returns whether the partition of a hash is in sync, whatever the power of the caller's ring."""
        return str(partition_at(hash_hex, _power_of(self.count))) in self.partitions


def _power_of(count: int) -> int:
    return max(0, count.bit_length() - 1)


def _checksum_line(text: str) -> str:
    """The full stop keeps the line from passing for a ring version if a line break before it is damaged."""
    return f"{zlib.crc32(text.encode()):08x}.\n"


def _names(record: list[str], identity: list[str]) -> bool:
    """Returns whether a record names the file with this marker and inode."""
    return bool(identity) and identity in (record[:2], record[2:])


NONE = SyncState()
_File = tuple[int, int]
"""The inode and modification time, which differ for every file that is written."""


class SyncStateStore:
    """Reads and writes the sync state of one data directory on a node's drives.

    Only a drive's replicator declares partitions in sync.
    """

    def __init__(
        self, drives: Path | str, memory: Path | str, datadir: str, clock: Clock, remembered_s: float = REMEMBERED_S
    ) -> None:
        """Stores the locations of the files.

        drives: The directory that contains the drives.
        memory: The node's recon_cache_path.
        """
        self._drives = os.path.realpath(drives)
        self._memory = os.path.realpath(memory)
        self._datadir = datadir
        self._clock = clock
        self._remembered_s = remembered_s
        self._known: dict[str, tuple[_File, SyncState]] = {}

    @property
    def datadir(self) -> str:
        return self._datadir

    def drive_path(self, drive: str) -> str:
        return f"{self._drives}/{drive}"

    def has(self, drive: str, partition: str) -> bool:
        """Returns whether the drive is in sync for a partition, as numbered by the sync state itself."""
        ballot = self.ballot(drive)
        return ballot is None or partition in ballot.partitions

    def covers(self, drive: str, hash_hex: str) -> bool:
        """Returns whether the drive is in sync for a hash. Every response calls this; it costs one stat()."""
        ballot = self.ballot(drive)
        return ballot is None or ballot.covers(hash_hex)

    def ballot(self, drive: str) -> SyncState | None:
        """Returns the drive's sync state, or None if the drive is untracked."""
        try:
            found = os.stat(self._path(drive))
        except OSError:
            # The first file and its record may both have appeared since the stat().
            return self._read(drive) if self._is_tracked(drive) else None
        except ValueError:
            return NONE  # The name contains NUL, and the request is about to be rejected for that.
        known = self._known.get(drive)
        if known is None or known[0] != (found.st_ino, found.st_mtime_ns):
            return self._read(drive)
        return known[1]

    def staleness(self, drive: str) -> Staleness | None:
        """Returns why the drive is stale for some partitions, unless they are only moving to it. Raises OSError."""
        if (state := self.ballot(drive)) is None:
            return None
        if state is not NONE:
            return Staleness.REPLACED if state.is_successor else Staleness.HELD if state.held else None
        if self.is_replacement(drive):
            return Staleness.REPLACED
        return None if self._history(drive) is NONE else Staleness.HELD

    def is_old_copy(self, drive: str) -> bool:
        """Returns whether the node has used a later state of the drive for longer than tombstones are kept.

        The drive may then have objects of whose deletion no record remains. Raises OSError.
        """
        parsed, recorded = self._parsed(drive), self._recorded(drive)
        if parsed is None or not recorded or parsed[0].mark in recorded:
            return False
        return os.stat(self._record_path(drive)).st_mtime - parsed[0].written_s > self._remembered_s

    def outdate_copies(self, fs: Fs, drive: str) -> None:
        """Makes every earlier copy of the drive stale, as a record names only the last two files. Raises OSError."""
        for _ in range(2):
            version, state = self.version(drive), self.ballot(drive)
            if state is not None and state is not NONE:
                self.write(fs, drive, state, version)

    def unheld(self, drive: str, partitions: Collection[int], power: int) -> list[int]:
        """Returns those of some partitions that are neither in sync nor held. Blocks. Raises OSError."""
        if not partitions or (history := self._history(drive)) is None:
            return []
        return [each for each in partitions if not history.has_partition(each, power)]

    def is_successor(self, drive: str) -> bool:
        """Returns whether the drive has replaced another, and has yet to receive its partitions. Raises OSError."""
        return self.is_replacement(drive) or ((parsed := self._parsed(drive)) is not None and parsed[0].is_successor)

    def _history(self, drive: str) -> SyncState | None:
        """Returns a state whose `partitions` are the in-sync and the held ones, or None if all are held."""
        if self.is_replacement(drive):
            return NONE
        if (parsed := self._parsed(drive)) is not None:
            state = parsed[0]
            return None if state.held is None else replace(state, partitions=state.partitions | state.held)
        is_added = self._origin(drive) and self._recorded(drive) is None and not presence.lexists(self._path(drive))
        return NONE if is_added else None

    def hold_all(self, fs: Fs, drive: str, count: int, replacing: _File) -> None:
        """Records that the drive holds every partition of a ring with `count` of them. See write()."""
        state = self.ballot(drive) or NONE
        if state.count != count:
            state = SyncState(state.under(count), count)
        self.write(fs, drive, replace(state, held=frozenset(map(str, range(count))) - state.partitions), replacing)

    def version(self, drive: str) -> _File:
        """Returns a value that changes whenever the drive's file is replaced."""
        try:
            found = os.stat(self._path(drive))
        except OSError:
            return 0, 0
        return found.st_ino, found.st_mtime_ns

    def write(self, fs: Fs, drive: str, ballot: SyncState, replacing: _File | None = None) -> SyncState:
        """Writes the state durably and returns it with its new marker. Blocks. Raises OSError.

        replacing: The version() from before the caller read the state. The write fails if the file has changed since,
            because it would otherwise declare a drive in sync that has just become stale.
        """
        with self.locked(fs, drive):
            if replacing not in (None, self.version(drive)):
                raise OSError(errno.EAGAIN, "the sync state has changed meanwhile", self._path(drive))
            return self._write(fs, drive, ballot)

    @contextmanager
    def locked(self, fs: Fs, drive: str) -> Iterator[None]:
        """Keeps others from changing the drive's file. Blocks. Raises OSError."""
        directory = os.path.dirname(self._path(drive))
        fs.make_directories(directory)
        try:
            with fs.lock_directory(directory, _LOCK_TIMEOUT_S):
                yield
        except LockTimeout as error:
            raise OSError(errno.EAGAIN, str(error), directory) from None

    def _write(self, fs: Fs, drive: str, ballot: SyncState) -> SyncState:
        previous = self._identity(drive)
        inherited = previous[0][:_INHERITED_DIGITS] if previous else self._origin(drive)
        mark = inherited + secrets.token_hex(_MARK_BYTES)[len(inherited) :]
        ballot = replace(ballot, mark=mark, written_s=self._clock.now().seconds)
        head = f"{ballot.mark} {ballot.count} {ballot.written_s:.0f}"
        text = f"{head}\n{' '.join(sorted(ballot.partitions, key=int))}\n"
        if ballot.arrived:
            text += f"{ballot.ring_version} {' '.join(sorted(ballot.arrived, key=int))}"
        text += "\n"
        if ballot.held is not None:
            text += f"{'! ' * ballot.is_successor}{' '.join(sorted(ballot.held, key=int))}\n"
        text += _checksum_line(text)
        path = self._path(drive)
        fd, temporary = fs.open_temporary(os.path.dirname(path), prefix=f".{self._datadir}.")
        try:
            try:
                os.fchmod(fd, 0o644)
                fs.write(fd, text.encode())
                fs.sync(fd)
                inode = os.fstat(fd).st_ino
            finally:
                os.close(fd)
            # The drive must keep its state at every step. A record that names the previous file names the new one too
            # before the rename. Any other record comes after it, or the drive would appear to be emptied, or to be no
            # replacement. It never keeps a file that the drive lacks, which would be trusted if it returned.
            recorded, own = self._recorded(drive), [mark, str(inode)]
            if is_recorded := recorded is not None and _names(recorded, previous):
                self._record(fs, drive, own + previous)
            fs.rename_durable(temporary, path)
        except BaseException:
            fs.unlink(temporary)
            raise
        if not is_recorded:
            self._record(fs, drive, own if recorded is None else own + own)
        return ballot

    def disown(self, fs: Fs, drive: str) -> None:
        """Makes the drive count as a replacement, also in running processes or while it is absent. Raises OSError."""
        foreign = [secrets.token_hex(_MARK_BYTES), "0"]
        fs.make_directories(self._memory)
        self._record(fs, drive, foreign * 2)
        if self.version(drive) != (0, 0):
            with suppress(OSError), self.locked(fs, drive):
                self._record(fs, drive, foreign * 2)  # A write() may just have replaced the record.
                os.utime(self._path(drive))

    def is_replacement(self, drive: str) -> bool:
        """Returns whether another drive has taken the place of a tracked one, until the next write(). Raises OSError.

        That includes a drive which returns after it has been replaced.
        """
        found = self._identity(drive)  # It is read before the record, because a write() changes it last.
        if (recorded := self._recorded(drive)) is None:
            return False
        # Both recorded markers must differ, so that damage to one of them does not report a loss.
        marks = {each[:_INHERITED_DIGITS] for each in recorded[::2]}
        if presence.lexists(self._path(drive)):
            return bool(found) and len(recorded) == 4 and found[0][:_INHERITED_DIGITS] not in marks
        if origin := self._origin(drive):
            return origin not in marks
        return not self._predates_record(drive)

    def _origin(self, drive: str) -> str:
        """Returns the first half of a marker that identifies the drive's file votes/new, or "" if there is none."""
        try:
            found = os.stat(f"{self._drives}/{drive}/{DIRECTORY}/{_NEW}")
        except FileNotFoundError, NotADirectoryError:
            return ""
        return f"{zlib.crc32(f'{found.st_ino} {found.st_mtime_ns}'.encode()):08x}"

    def _predates_record(self, drive: str) -> bool:
        """Returns whether the drive was labelled before the record was written, and so has lost only its sync state."""
        try:
            labelled_ns = os.stat(f"{self._drives}/{drive}/{drive_label.DIRECTORY}").st_mtime_ns
        except FileNotFoundError:
            return False
        return labelled_ns <= os.stat(self._record_path(drive)).st_mtime_ns

    def lacks_record(self, drive: str) -> bool:
        """Returns whether the state must be written again, because the loss of its file would go unnoticed."""
        return presence.is_dir(self._memory) and self._recorded(drive) is None

    def _record(self, fs: Fs, drive: str, fields: list[str]) -> None:
        if presence.is_dir(self._memory):
            fs.replace_file(self._record_path(drive), " ".join(fields).encode())

    def _read(self, drive: str) -> SyncState:
        """Reads the drive's file. Returns NONE if it is damaged, is not the recorded one, or may be an old copy."""
        if (parsed := self._parsed(drive)) is None:
            return NONE
        (ballot, found), recorded = parsed, self._recorded(drive)
        if recorded is not None and not _names(recorded, [ballot.mark, str(found.st_ino)]):
            return NONE
        if recorded is None and self._clock.now().seconds - ballot.written_s > self._remembered_s:
            return NONE
        self._known[drive] = (found.st_ino, found.st_mtime_ns), ballot
        return ballot

    def _identity(self, drive: str) -> list[str]:
        """Returns the marker and the inode of the drive's file as a record has them, or [] without an intact file."""
        parsed = self._parsed(drive)
        return [] if parsed is None else [parsed[0].mark, str(parsed[1].st_ino)]

    def _parsed(self, drive: str) -> tuple[SyncState, os.stat_result] | None:
        """Returns the contents and the status of the drive's file, or None if it is missing or damaged."""
        try:
            with open(self._path(drive), encoding="ascii") as file:
                found = os.fstat(file.fileno())
                lines, rest = [file.readline() for _ in range(3)], file.readlines()
            lines, checksum = lines + rest[:-1], "".join(rest[-1:])
            if checksum not in ("", _checksum_line("".join(lines))) or not lines[1].endswith("\n"):
                return None
            mark, count, written_s = lines[0].split()
            partitions = frozenset(lines[1].split())
            version, *arrived = lines[2].split() or ["0"]
            held = frozenset(lines[3].removeprefix("!").split()) if lines[3:] else None
            state = SyncState(partitions, int(count), mark, float(written_s), frozenset(arrived), int(version), held)
            return replace(state, is_successor=held is not None and lines[3].startswith("!")), found
        except OSError, ValueError:
            return None

    def _is_tracked(self, drive: str) -> bool:
        new = f"{self._drives}/{drive}/{DIRECTORY}/{_NEW}"
        return presence.exists(new) or presence.exists(self._record_path(drive))

    def _recorded(self, drive: str) -> list[str] | None:
        """Returns the fields of the record in recon_cache_path, or None if there is no record."""
        try:
            with open(self._record_path(drive), encoding="ascii") as file:
                return file.read().split()
        except OSError, ValueError:
            return None

    def _path(self, drive: str) -> str:
        return f"{self._drives}/{drive}/{DIRECTORY}/{self._datadir}"

    def _record_path(self, drive: str) -> str:
        return f"{self._memory}/{DIRECTORY}-{drive}-{self._datadir}"


def distrust(fs: Fs, memory: Path, drive: str, datadirs: Iterable[str]) -> None:
    """Makes an absent drive stale, whichever drive later takes its place, with records that name no file.

    An existing record is kept, because it still recognizes the drive if that returns. Raises OSError.
    """
    fs.make_directories(str(memory))
    for datadir in datadirs:
        if not presence.exists(path := f"{memory}/{DIRECTORY}-{drive}-{datadir}"):
            fs.replace_file(path, b"")


def forget(fs: Fs, memory: Path, drive: str, datadirs: Iterable[str]) -> None:
    """Removes the records of a drive that has left the rings, so that the next one of its name is no replacement.

    That drive must be marked as stale first. Raises OSError.
    """
    for datadir in datadirs:
        fs.unlink(f"{memory}/{DIRECTORY}-{drive}-{datadir}")
    with suppress(FileNotFoundError):
        fs.sync_directory(str(memory))


def share_records(fs: Fs, old: tuple[Path, str], new: tuple[Path, str], datadirs: Iterable[str]) -> None:
    """Makes the records of a drive apply under another recon_cache_path and name, which `old` and `new` give.

    They are links, because the drive's former replicator may write once more. Raises OSError.
    """
    fs.make_directories(str(new[0]))
    for datadir in datadirs:
        source, link = (f"{os.path.realpath(memory)}/{DIRECTORY}-{drive}-{datadir}" for memory, drive in (old, new))
        fs.replace_symlink(os.path.relpath(source, os.path.dirname(link)), link)
    fs.sync_directory(str(new[0]))


def mark_stale(fs: Fs, drive: Path) -> None:
    """Marks the drive as stale, so that every partition assigned to it is backfilled first. Blocks. Raises OSError."""
    directory = str(drive / DIRECTORY)
    fs.make_directories(directory)
    for name in os.listdir(directory):
        fs.unlink(f"{directory}/{name}")
    fs.replace_file(f"{directory}/{_NEW}", b"")
