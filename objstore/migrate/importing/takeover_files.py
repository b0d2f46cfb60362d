"""The files in which a takeover keeps its state, and what they say about MinIO's files. See doc/formats/takeover.md."""

import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import IntEnum
from pathlib import Path

from objstore.migrate.importing.takeover_errors import TakeoverError
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.minio_drives import (
    END_FILE,
    HAS_GAP,
    LOSSES_FILE,
    MOVE_FILE,
    OWN_FOLDER,
    RETRY_FILE,
    RETRY_NOTE,
    SYSTEM_FOLDER,
    is_fenced,
    is_minio_drive,
)

VARIABLE = "OBJSTORE_IMPORT_MINIO"
MANUAL = "doc/operations/import.md"
COMPLETE, PARTIAL = "complete", "partial"
MOVE, MOVE_PARTIAL = "move", "move-partial"
_JOURNAL, _CONTINUED_JOURNAL = "import.db", "continued.db"
_SPARE_FILE, _SPARE_BYTES = "spare", 4 << 20
"""The space with which a move can end, even if another program has filled the drive."""


class Leftover(IntEnum):
    """What a retry could still move. Each value may include the lower ones."""

    NOTHING = 0
    KEYS = 1
    """Keys with placeholders, or with a copy that is not proven yet."""
    GAP = 2


@dataclass(frozen=True, slots=True)
class TakeoverFiles:
    """named: The drives as MinIO was given them. A failed or full drive makes only those methods fail that say so."""

    named: Sequence[Path]

    @property
    def own(self) -> list[Path]:
        """The hidden folder on each drive."""
        return [drive / OWN_FOLDER for drive in self.named]

    @property
    def minios(self) -> list[Path]:
        return list(filter(is_minio_drive, self.named))

    @property
    def journal(self) -> Path:
        return self._first(_JOURNAL)

    @property
    def continued_journal(self) -> Path:
        return self._first(_CONTINUED_JOURNAL)

    @property
    def result(self) -> str:
        """COMPLETE or PARTIAL, or '' if the import has not ended."""
        results = set(map(_result_on, self.own))
        return next((each for each in (PARTIAL, COMPLETE) if each in results), "")

    @property
    def ended_ns(self) -> int:
        return min(_modified_ns(folder / END_FILE for folder in self.own), default=0)

    @property
    def minio_used_ns(self) -> int:
        """MinIO stages every write in this folder, and replaces the folder when it starts."""
        return max(_modified_ns(drive / SYSTEM_FOLDER / "tmp" for drive in self.named), default=0)

    @property
    def has_mark(self) -> bool:
        return any(presence.is_usable_file(folder / MOVE_FILE) for folder in self.own)

    @property
    def is_moved(self) -> bool:
        """Whether a move has begun, so that the hidden folders may have the only copy."""
        return self.has_mark or any(map(is_fenced, self.named))

    def moved_into(self) -> set[str]:
        """Returns the ids of the clusters that the intact marks name."""
        found = set()
        for folder in self.own:
            with suppress(OSError, ValueError):
                cluster, repeated = (folder / MOVE_FILE).read_text(encoding="ascii").split()
                found |= {cluster} & {repeated}
        return found

    def mark_as_moved(self, cluster: str) -> None:
        """Marks every drive durably. Raises OSError."""
        for folder in self.own:
            Fs().replace_file(str(folder / MOVE_FILE), f"{cluster} {cluster}\n".encode())

    def full_drives(self) -> list[Path]:
        """Returns those that lack even the space with which a move can end."""
        found = []
        for drive in self.named:
            with suppress(OSError):
                if Fs().free_space(str(drive))[0] < _SPARE_BYTES:
                    found.append(drive)
        return found

    def take_spare(self) -> None:
        for folder in self.own:
            with suppress(OSError):  # Random bytes take their space on a file system that compresses.
                Fs().replace_file(str(folder / _SPARE_FILE), os.urandom(_SPARE_BYTES))

    def release_spare(self) -> None:
        self._remove(_SPARE_FILE)

    @property
    def is_retry_due(self) -> bool:
        return any(presence.is_usable_file(folder / RETRY_FILE) for folder in self.own)

    def set_retry(self, leftover: Leftover) -> None:
        """Raises TakeoverError."""
        if leftover:
            self._write(RETRY_FILE, HAS_GAP if leftover is Leftover.GAP else "")
        else:
            self._remove(RETRY_FILE)

    def retry_notes(self) -> set[str]:
        """Returns what an interrupted retry has written."""
        notes = set()
        for folder in self.own:
            with suppress(OSError):
                notes.add((folder / RETRY_NOTE).read_text(encoding="ascii", errors="replace"))
        return notes

    def write_retry_note(self, text: str) -> None:
        """Raises TakeoverError."""
        self._write(RETRY_NOTE, text)

    def remove_retry_notes(self) -> None:
        self._remove(RETRY_NOTE)

    def record(self, result: str) -> bool:
        """Returns whether any drive has the result. A changed result keeps the time at which the import has ended."""
        ended_ns = self.ended_ns
        for folder in self.own:
            with suppress(OSError):
                if _result_on(folder) != result:
                    Fs().replace_file(str(folder / END_FILE), f"{result}\n".encode())
                    if ended_ns:
                        os.utime(folder / END_FILE, ns=(ended_ns, ended_ns))
        return any(map(_result_on, self.own))

    def end(self, losses: Sequence[str]) -> None:
        """Records the result. `losses` has a line for each item that was not imported. Raises TakeoverError."""
        if losses:
            self.record_losses(losses)
        if not self.record(PARTIAL if losses else COMPLETE):
            raise TakeoverError(f"{self.own[0]}: the end of the import cannot be recorded")
        if not losses:
            self._remove(LOSSES_FILE)

    def known_losses(self) -> list[str]:
        """A full drive may have had no space for the list."""
        with suppress(FileNotFoundError):
            return self.losses()
        return []

    def losses(self) -> list[str]:
        """Raises OSError."""
        text = self._first(LOSSES_FILE).read_text(encoding="utf-8-sig", errors="replace")
        return list(filter(None, text.split("\n")))

    def record_losses(self, lines: Iterable[str]) -> None:
        content = "".join(f"{line}\n" for line in lines).encode()
        for folder in self.own:
            with suppress(OSError):
                Fs().replace_file(str(folder / LOSSES_FILE), content)

    def end_continuation(self) -> None:
        """The journal's records would let a later continuation change what clients have been served meanwhile."""
        for folder in self.own:
            with suppress(OSError):
                if any([Fs().unlink(f"{folder / _CONTINUED_JOURNAL}{suffix}") for suffix in ("-wal", "")]):
                    Fs().sync_directory(str(folder))

    def reason_to_keep(self) -> str:
        """Returns why MinIO's files are still needed, or ''."""
        if not self.minios:
            return ""
        if self.minio_used_ns > self.ended_ns > 0 and not self.is_moved:  # A refused start of MinIO writes too.
            return (
                f"MinIO has run since the import, and objstore lacks whatever it has stored; keep {self._files} "
                f"until you have copied that (see {MANUAL})"
            )
        if self.is_retry_due:
            retry = "every start" if self.is_moved else f"{VARIABLE}=continue"
            return (
                f"the import was partial, so {self._files} have the only copy of the items in "
                f"{self._first(LOSSES_FILE)}; requests for such keys get 503, and {retry} tries them again"
            )
        if self.result == PARTIAL:
            return (
                f"the import was partial, so {self._files} have the only copy of the items in "
                f"{self._first(LOSSES_FILE)}; {VARIABLE}=continue tries those again that can still be added"
            )
        return ""

    def reminder(self) -> str:
        """Says whether MinIO's files may be removed."""
        if reason := self.reason_to_keep():
            return f"warning: {reason}"
        if self.is_moved:
            return (
                f"note: MinIO's data has been moved into {OWN_FOLDER}, which has the only copy; you can remove "
                "everything else from each drive"
            )
        return (
            f"note: {self._files} have been imported, and are no longer read or updated; when you are satisfied, "
            f"remove everything except {OWN_FOLDER} from each drive"
        )

    @property
    def _files(self) -> str:
        first, *others = self.minios
        return f"MinIO's files in {first}{' and the other drives' * bool(others)}"

    def _write(self, name: str, text: str) -> None:
        """Writes a file durably to every drive that accepts it. Raises TakeoverError if none does."""
        errors = []
        for folder in self.own:
            try:
                Fs().replace_file(str(folder / name), text.encode())
            except OSError as error:
                errors.append(f"{folder / name}: {error.strerror}")
        if len(errors) == len(self.own):
            raise TakeoverError(errors[0])

    def _remove(self, name: str) -> None:
        for folder in self.own:
            with suppress(OSError):
                if Fs().unlink(str(folder / name)):
                    Fs().sync_directory(str(folder))

    def _first(self, name: str) -> Path:
        paths = [folder / name for folder in self.own]
        return next(filter(presence.is_usable_file, paths), paths[0])


def _result_on(own: Path) -> str:
    with suppress(OSError):
        return COMPLETE if (own / END_FILE).read_bytes().strip() == COMPLETE.encode() else PARTIAL
    return ""


def _modified_ns(paths: Iterable[Path]) -> Iterator[int]:
    for path in paths:
        with suppress(OSError):
            yield path.stat().st_mtime_ns
