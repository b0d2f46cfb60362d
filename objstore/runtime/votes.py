"""Votes: of which partitions a drive surely has all that it has acknowledged.

A drive that was emptied or replaced, that was restored from an older copy, or that was away for longer than deletions
are remembered, still answers. So does one to which the rings have brought a partition a moment ago. What it answers is
true of what it holds, but "not found" means nothing there: such a copy has no vote in a majority until all others have
brought it what they have (replication/catching_up.py). Its servers say so with each answer (wire/times.py).

    <drive>/votes/<datadir>        <mark> <count of the ring's partitions> <seconds since 1970>
                                   <partition> <partition> …                    those of which it has a vote
    <drive>/votes/new              empty: the drive was added to rings that others were in, and has no other votes
    <recon_cache_path>/votes-<drive>-<datadir>
                                   <mark> <inode> <mark> <inode>                of the last two <drive>/votes/<datadir>

A mark is random. What is remembered elsewhere tells one drive from another: where that is a file that is not on the
drive, the drive was emptied; where it is another file, the drive's came from a copy. Where nothing is remembered the
drive's file counts alone. A drive with none of these was never marked, and votes as it always did. Other releases and
Swift know nothing of these files, and leave them alone.
"""

from __future__ import annotations

import os
import secrets
from dataclasses import dataclass, replace
from pathlib import Path

from objstore.runtime.clock import Clock
from objstore.runtime.fs import Fs

DIRECTORY = "votes"
_NEW = "new"
REMEMBERED_S = 604_800.0
"""For how long deletions are remembered, unless the settings say otherwise."""
WITHOUT_VOTE = "without_vote"
"""What a replicator counts in a pass: partitions that have none yet."""
_MARK_BYTES = 8


@dataclass(frozen=True, slots=True)
class Ballot:
    """What a drive has votes for. partitions: as paths have them. count: of the ring's partitions, then; 0: no ring was
    asked yet. mark: "" where no file says so. written_s: wall time."""

    partitions: frozenset[str] = frozenset()
    count: int = 0
    mark: str = ""
    written_s: float = 0.0

    def under(self, count: int) -> frozenset[str]:
        """The partitions as a ring of so many names them: each becomes two when their number is doubled."""
        if count == self.count:
            return self.partitions
        if count != 2 * self.count:
            return frozenset()
        return frozenset(str(2 * int(each) + half) for each in self.partitions for half in (0, 1))


NONE = Ballot()
_File = tuple[int, int]
"""Inode and time of change: another one for each file that was written."""


class Votes:
    """Of one kind of data on the drives of a node. A drive's file has one writer, its replicator."""

    def __init__(
        self, drives: Path | str, memory: Path | str, datadir: str, clock: Clock, remembered_s: float = REMEMBERED_S
    ) -> None:
        """drives: the directory in which each has its own. memory: the node's recon_cache_path."""
        self._drives = os.path.realpath(drives)
        self._memory = os.path.realpath(memory)
        self._datadir = datadir
        self._clock = clock
        self._remembered_s = remembered_s
        self._known: dict[str, tuple[_File, Ballot]] = {}

    def has(self, drive: str, partition: str) -> bool:
        """Asked with every answer: costs a stat()."""
        ballot = self.ballot(drive)
        return ballot is None or partition in ballot.partitions

    def ballot(self, drive: str) -> Ballot | None:
        """None for a drive that was never marked."""
        try:
            found = os.stat(self._path(drive))
        except OSError:
            return NONE if self._was_marked(drive) else None
        except ValueError:
            return NONE  # A name with NUL, from a request that is about to be refused for it.
        known = self._known.get(drive)
        if known is None or known[0] != (found.st_ino, found.st_mtime_ns):
            return self._read(drive)
        return known[1]

    def write(self, fs: Fs, drive: str, ballot: Ballot) -> Ballot:
        """Durably; as it is there, with a mark of its own. Blocks. Raises OSError."""
        ballot = replace(ballot, mark=secrets.token_hex(_MARK_BYTES), written_s=self._clock.now().seconds)
        head = f"{ballot.mark} {ballot.count} {ballot.written_s:.0f}"
        text = f"{head}\n{' '.join(sorted(ballot.partitions, key=int))}\n"
        path = self._path(drive)
        fs.make_directories(os.path.dirname(path))
        fd, temporary = fs.open_temporary(os.path.dirname(path), prefix=f".{self._datadir}.")
        try:
            try:
                os.fchmod(fd, 0o644)
                fs.write(fd, text.encode())
                fs.sync(fd)
                inode = os.fstat(fd).st_ino
            finally:
                os.close(fd)
            # First, so that whoever reads the new file finds it remembered. The one before is good until then.
            if os.path.isdir(self._memory):
                before = (self._remembered(drive) or [])[:2]
                fs.replace_file(self._memory_of(drive), " ".join([ballot.mark, str(inode), *before]).encode())
            fs.rename_durable(temporary, path)
        except BaseException:
            fs.unlink(temporary)
            raise
        return ballot

    def _read(self, drive: str) -> Ballot:
        """NONE for what is no file of this drive, or too old."""
        try:
            with open(self._path(drive), encoding="ascii") as file:
                found = os.fstat(file.fileno())
                mark, count, written_s = file.readline().split()
                ballot = Ballot(frozenset(file.readline().split()), int(count), mark, float(written_s))
        except (OSError, ValueError):
            return NONE
        remembered = self._remembered(drive)
        if remembered is not None and [mark, str(found.st_ino)] not in (remembered[:2], remembered[2:]):
            return NONE
        if self._clock.now().seconds - ballot.written_s > self._remembered_s:
            return NONE
        self._known[drive] = (found.st_ino, found.st_mtime_ns), ballot
        return ballot

    def _was_marked(self, drive: str) -> bool:
        new = f"{self._drives}/{drive}/{DIRECTORY}/{_NEW}"
        return os.access(new, os.F_OK) or os.access(self._memory_of(drive), os.F_OK)

    def _remembered(self, drive: str) -> list[str] | None:
        """None where nothing is."""
        try:
            with open(self._memory_of(drive), encoding="ascii") as file:
                return file.read().split()
        except (OSError, ValueError):
            return None

    def _path(self, drive: str) -> str:
        return f"{self._drives}/{drive}/{DIRECTORY}/{self._datadir}"

    def _memory_of(self, drive: str) -> str:
        return f"{self._memory}/{DIRECTORY}-{drive}-{self._datadir}"


def withhold(fs: Fs, drive: Path) -> None:
    """The drive has no votes: whatever the rings bring to it has to arrive first. Blocks. Raises OSError."""
    directory = str(drive / DIRECTORY)
    fs.make_directories(directory)
    for name in os.listdir(directory):
        fs.unlink(f"{directory}/{name}")
    fs.replace_file(f"{directory}/{_NEW}", b"")
