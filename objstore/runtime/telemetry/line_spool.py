"""A bounded log of lines that all processes of a node append to, and that readers follow with cursors.

    00000000000000081234.jsonl      a segment, named after the number of its first line

Appending takes a lock on the directory. A full segment is followed by a new one, and the oldest is then deleted.
Readers take no lock, and learn from the numbers how many lines they have missed. All methods block, and raise OSError.
"""

import fcntl
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import NamedTuple

from objstore.runtime.host.writes import write_all

SEGMENT_BYTES = 4 << 20
SEGMENTS_KEPT = 16
_SEGMENT = re.compile(r"([0-9]{20})\.jsonl")
_CURSOR = re.compile(r"([0-9]{1,20})-([0-9]{1,12})-([0-9]{1,20})")


class SpoolCursor(NamedTuple):
    """The position of a line: its segment, its offset there, and its number."""

    segment: int = 0
    offset: int = 0
    number: int = 0

    def __str__(self) -> str:
        return "-".join(map(str, self))

    @classmethod
    def parse(cls, text: str) -> SpoolCursor | None:
        found = _CURSOR.fullmatch(text)
        return None if found is None else cls(*map(int, found.groups()))


class SpoolPage(NamedTuple):
    """Whole lines, the cursor after them, and the number of lines before them that were deleted unread."""

    data: bytes
    cursor: SpoolCursor
    missed_count: int


class LineSpool:
    def __init__(self, directory: Path, segment_bytes: int = SEGMENT_BYTES, segments_kept: int = SEGMENTS_KEPT) -> None:
        self.directory = directory
        self._segment_bytes = segment_bytes
        self._segments_kept = segments_kept

    def create(self) -> None:
        self.directory.mkdir(mode=0o700, parents=True, exist_ok=True)

    def append(self, data: bytes) -> None:
        """Appends whole lines, either all or none of them."""
        with self._locked():
            segments = self._segments() or [0]
            with open(self._path(segments[-1]), "ab") as file:
                size = append_whole(file.fileno(), data)
            if size >= self._segment_bytes:
                with suppress(OSError):  # The lines are stored, and the next call tries again.
                    for old in segments[: max(0, len(segments) + 1 - self._segments_kept)]:
                        self._path(old).unlink()
                    self._path(segments[-1] + self._path(segments[-1]).read_bytes().count(b"\n")).touch()

    def end(self) -> SpoolCursor:
        """Returns the cursor of the next line that will be appended."""
        segment = max(self._segments(), default=0)
        data = self._lines(segment, 0, -1)
        return SpoolCursor(segment, len(data), segment + data.count(b"\n"))

    def read(self, cursor: SpoolCursor, most_bytes: int) -> SpoolPage:
        """Returns the lines at a cursor, which are none only at the end. `most_bytes` must exceed the longest line."""
        # The segments are listed first, because a segment is complete if a later one exists before it is read.
        segments, missed_count = self._segments() or [0], 0
        if cursor.segment not in segments or cursor.offset > self._size(cursor.segment):
            # The segment was deleted, or the whole directory was, or a power failure has shortened the segment.
            first = cursor.segment if cursor.segment in segments else segments[0]
            missed_count, cursor = max(0, first - cursor.number), SpoolCursor(first, 0, first)
        for following in segments[segments.index(cursor.segment) + 1 :]:
            if data := self._lines(cursor.segment, cursor.offset, most_bytes):
                break
            missed_count += max(0, following - cursor.number)
            cursor = SpoolCursor(following, 0, following)
        else:
            data = self._lines(cursor.segment, cursor.offset, most_bytes)
        after = SpoolCursor(cursor.segment, cursor.offset + len(data), cursor.number + data.count(b"\n"))
        return SpoolPage(data, after, missed_count)

    def backwards(self, cursor: SpoolCursor) -> Iterator[bytes]:
        """Yields the lines before a cursor, the newest first."""
        for segment in reversed(self._segments()):
            if segment <= cursor.segment:
                yield from reversed(
                    self._lines(segment, 0, cursor.offset if segment == cursor.segment else -1).splitlines()
                )

    def _lines(self, segment: int, offset: int, most_bytes: int) -> bytes:
        try:
            with open(self._path(segment), "rb") as file:
                file.seek(offset)
                data = file.read(most_bytes)
        except FileNotFoundError:
            return b""
        return data[: data.rfind(b"\n") + 1]

    def _size(self, segment: int) -> int:
        try:
            return self._path(segment).stat().st_size
        except FileNotFoundError:
            return 0

    def _segments(self) -> list[int]:
        try:
            return sorted(int(found[1]) for name in os.listdir(self.directory) if (found := _SEGMENT.fullmatch(name)))
        except FileNotFoundError:
            return []

    def _path(self, segment: int) -> Path:
        return self.directory / f"{segment:020d}.jsonl"

    @contextmanager
    def _locked(self) -> Iterator[None]:
        self.create()
        lock = os.open(self.directory, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX)
            yield
        finally:
            os.close(lock)


def append_whole(fd: int, data: bytes) -> int:
    """Appends to a file whose lock the caller holds, and returns its size. A failure leaves no partial line behind."""
    size = os.fstat(fd).st_size
    try:
        write_all(fd, data)
    except OSError:
        with suppress(OSError):  # A pipe cannot be truncated.
            os.ftruncate(fd, size)
        raise
    return size + len(data)
