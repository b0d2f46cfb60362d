"""A reader of kernel log files, which returns the newest lines first and reads at most BYTES_MAX of each file.

A line starts with its time in one of three formats:

    Nov 21 16:07:20 host kernel: …                     syslog, in local time and without a year
    2026-11-21T16:07:20.123456+00:00 host kernel: …    ISO 8601
    [12345.678901] …                                   the kernel's ring buffer, in seconds since boot
"""

import os
import re
from collections.abc import Iterator
from datetime import datetime, timedelta
from pathlib import Path

BYTES_MAX = 64 << 20
_CHUNK = 1 << 16
_LINE_MAX = 1 << 14
_SYSLOG = re.compile(r"([A-Z][a-z]{2}) +(\d{1,2}) (\d{2}):(\d{2}):(\d{2}) ")
_ISO = re.compile(r"\d{4}-\d{2}-\d{2}T\d{2}:\d{2}:\d{2}(?:\.\d+)?(?:Z|[+-]\d{2}:?\d{2})?")
_SINCE_BOOT = re.compile(r"\[ *(\d+\.\d+)\]")
_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")


def recent_lines(path: Path, since: datetime, now: datetime, booted: datetime) -> Iterator[str]:
    """Yields the lines of a file that are no older than `since`, newest first. Raises OSError.

    A line without a time takes the time of the line below it. All datetimes must be timezone-aware.
    """
    at = now
    for line in lines_backwards(path):
        at = time_of(line, now, booted) or at
        if at < since:
            return
        yield line


def time_of(line: str, now: datetime, booted: datetime) -> datetime | None:
    """Returns the time at which a line was written, or None if it has no readable time.

    A date without a year means its most recent occurrence.
    """
    if found := _SYSLOG.match(line):
        month = _MONTHS.index(found[1]) + 1 if found[1] in _MONTHS else 0
        for year in (now.year, now.year - 1):
            at = _date(year, month, *map(int, found.groups()[1:]), like=now)
            # An hour of leeway, for a clock that was set back.
            if at is not None and at <= now + timedelta(hours=1):
                return at
        return None
    if found := _ISO.match(line):
        try:
            at = datetime.fromisoformat(found[0])
        except ValueError:
            return None
        return at if at.tzinfo is not None else at.replace(tzinfo=now.tzinfo)
    if found := _SINCE_BOOT.match(line):
        return booted + timedelta(seconds=min(float(found[1]), 1e10))
    return None


def _date(year: int, month: int, day: int, hour: int, minute: int, second: int, *, like: datetime) -> datetime | None:
    try:
        return datetime(year, month, day, hour, minute, min(second, 59), tzinfo=like.tzinfo)
    except ValueError:
        return None


def lines_backwards(path: Path, bytes_max: int = BYTES_MAX) -> Iterator[str]:
    """Yields the lines in the last bytes_max bytes of a file in reverse order, truncating long ones. Raises OSError."""
    with open(path, "rb") as file:
        end = file.seek(0, os.SEEK_END)
        first = max(0, end - bytes_max)
        rest = b""
        while end > first:
            start = max(first, end - _CHUNK)
            file.seek(start)
            pieces = (file.read(end - start) + rest).split(b"\n")
            rest, end = pieces[0][-_LINE_MAX:], start
            yield from (_text(piece) for piece in reversed(pieces[1:]) if piece)
        if rest:
            yield _text(rest)


def _text(line: bytes) -> str:
    return line[:_LINE_MAX].decode("utf-8", "replace")
