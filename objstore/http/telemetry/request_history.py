"""A server's request statistics for the last 24 hours, by minute, in a fixed-size file that survives restarts.

The workers already count requests in shared memory (request_counts.py). Once a minute, whichever worker comes first
adds the new counts to the file, which records the totals at the last addition. No request waits for this or costs more
because of it. Minutes may be missing after a power failure. Of consecutive minutes without requests only the first is
written, so that the file's drive can sleep. The others are added with the next requests.

All numbers are little-endian doubles. NUMBERS stands for the fields of Minute:

    magic (16 bytes) | when the counters began | minute of the last addition | NUMBERS counted by then
    1440 times:        minute since 1970       | NUMBERS of that minute              at the index minute % 1440
"""

import os
import struct
from bisect import bisect_left
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from itertools import accumulate
from pathlib import Path

from objstore.http.telemetry.request_counts import BOUNDS_S, RequestCounts
from objstore.runtime.disk.fs import Fs
from objstore.runtime.host.writes import write_all

MINUTES = 1440
_MAGIC = b"objstore day 1\n\0"
_FIELDS = 5 + len(BOUNDS_S) + 1
_HEAD = struct.Struct(f"<16s2d{_FIELDS}d")
_SLOT = struct.Struct(f"<d{_FIELDS}d")
_SIZE = _HEAD.size + MINUTES * _SLOT.size


@dataclass(frozen=True, slots=True)
class Minute:
    """The statistics of one minute, or of any other period.

    refused: The number of 4xx responses.
    failed: The number of 5xx responses.
    durations: The number of requests in each bucket of BOUNDS_S, followed by the number above all bounds.
    """

    requests: float = 0.0
    refused: float = 0.0
    failed: float = 0.0
    received_bytes: float = 0.0
    sent_bytes: float = 0.0
    durations: tuple[float, ...] = (0.0,) * (len(BOUNDS_S) + 1)

    @property
    def numbers(self) -> tuple[float, ...]:
        return self.requests, self.refused, self.failed, self.received_bytes, self.sent_bytes, *self.durations

    @classmethod
    def of(cls, numbers: Sequence[float]) -> Minute:
        requests, refused, failed, received_bytes, sent_bytes, *durations = numbers
        return cls(requests, refused, failed, received_bytes, sent_bytes, tuple(durations))

    def __add__(self, other: Minute) -> Minute:
        return Minute.of([mine + its for mine, its in zip(self.numbers, other.numbers, strict=True)])

    def __sub__(self, other: Minute) -> Minute:
        """Returns the increase since earlier totals."""
        return Minute.of([max(0.0, mine - its) for mine, its in zip(self.numbers, other.numbers, strict=True)])

    def duration_s(self, part: float) -> float | None:
        """Returns a quantile of the request duration, such as the median for 0.5, or None if there were no requests.

        The value is interpolated between the histogram's bounds.
        """
        counts = list(accumulate(self.durations))
        if not counts[-1]:
            return None
        wanted = part * counts[-1]
        index = bisect_left(counts, wanted)
        if index == len(BOUNDS_S):
            return BOUNDS_S[-1]
        least, below = (BOUNDS_S[index - 1], counts[index - 1]) if index else (0.0, 0.0)
        return least + (BOUNDS_S[index] - least) * (wanted - below) / (counts[index] - below)


class RequestHistory:
    """A worker's writer for the history file. All workers of a server share the path. now returns seconds since
    1970."""

    def __init__(self, path: Path, counts: RequestCounts, now: Callable[[], float], fs: Fs | None = None) -> None:
        self._path = path
        self._counts = counts
        self._now = now
        self._fs = fs or Fs()
        self._seen = self._minute

    @property
    def _minute(self) -> int:
        return int(self._now() // 60)

    def is_due(self) -> bool:
        """Returns True once for each new minute."""
        before, self._seen = self._seen, self._minute
        return before != self._seen

    def add(self, totals: Sequence[float], *, is_end: bool = False) -> None:
        """Adds the counts that the file does not have yet to the previous minute. Raises OSError.

        totals: The result of RequestCounts.totals().
        is_end: Add to the current minute instead, because no further addition may follow.
        """
        total = Minute.of(totals)
        minute = self._minute
        self._fs.make_directories(str(self._path.parent))
        fd = os.open(self._path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o644)
        try:
            if not self._fs.hold(fd):
                return  # Another worker is writing. Any remainder is added next time.
            began_s, last, counted = _head(os.pread(fd, _HEAD.size, 0))
            if last is None:
                os.ftruncate(fd, 0)
                os.ftruncate(fd, _SIZE)
            elif last == minute and not is_end:
                return
            new = total - counted if began_s == self._counts.began_s else total
            at = minute if is_end else minute - 1
            if last is not None and began_s == self._counts.began_s:
                if not (new.requests or is_end) and _is_idle(os.pread(fd, _SLOT.size, _place(last - 1)), last - 1):
                    return
                for idle in range(max(last, at - MINUTES + 1), at):
                    if (found := _slot(os.pread(fd, _SLOT.size, _place(idle)))) is None or found[0] != idle:
                        write_all(fd, _SLOT.pack(idle, *Minute().numbers), _place(idle))
            place = _place(at)
            known = _slot(os.pread(fd, _SLOT.size, place))
            sum_ = known[1] + new if known is not None and known[0] == at else new
            write_all(fd, _SLOT.pack(at, *sum_.numbers), place)
            write_all(fd, _HEAD.pack(_MAGIC, self._counts.began_s, minute, *total.numbers), 0)
        finally:
            os.close(fd)


@dataclass(frozen=True, slots=True)
class HistoryInterval:
    """The statistics of consecutive minutes. `minutes` counts those with data; the others are downtime or future."""

    began_s: int
    minutes: int
    total: Minute


def read(path: Path, now_s: float, step: int = 1) -> list[HistoryInterval]:
    """Returns the last 24 hours, oldest first, in intervals of `step` minutes.

    The result is empty if the file is missing or invalid. Raises OSError.
    """
    try:
        data = path.read_bytes()
    except FileNotFoundError:
        return []
    if len(data) != _SIZE or not data.startswith(_MAGIC):
        return []
    slots = (_slot(data[start : start + _SLOT.size]) for start in range(_HEAD.size, _SIZE, _SLOT.size))
    by_minute = dict(slot for slot in slots if slot is not None)
    last = _head(data[: _HEAD.size])[1] or 0
    if _is_idle(data[_place(last - 1) :][: _SLOT.size], last - 1) and last not in by_minute:
        now = int(now_s // 60)
        by_minute |= dict.fromkeys(range(max(last, now - MINUTES), now), Minute())
    return [_span(by_minute, start, step) for start in _starts(now_s, step)]


def merge_histories(days: Iterable[Iterable[HistoryInterval]], now_s: float, step: int) -> list[HistoryInterval]:
    """Merges the histories of several servers into intervals of `step` minutes. The result is empty if all are."""
    servers = [_by_start(day, step) for day in days]
    if not any(servers):
        return []
    found = []
    for start in _starts(now_s, step):
        spans = [server[60 * start] for server in servers if 60 * start in server]
        minutes = max((span.minutes for span in spans), default=0)
        found.append(HistoryInterval(60 * start, minutes, sum((span.total for span in spans), Minute())))
    return found


def _by_start(day: Iterable[HistoryInterval], step: int) -> dict[int, HistoryInterval]:
    found: dict[int, HistoryInterval] = {}
    for span in day:
        start = span.began_s // (60 * step) * 60 * step
        known = found.get(start, HistoryInterval(start, 0, Minute()))
        found[start] = HistoryInterval(start, known.minutes + span.minutes, known.total + span.total)
    return found


def _starts(now_s: float, step: int) -> range:
    """Returns the starts of the intervals in the last 24 hours, in minutes since 1970."""
    end = -(-int(now_s // 60) // step) * step
    return range(end - MINUTES, end, step)


def _span(by_minute: dict[int, Minute], start: int, step: int) -> HistoryInterval:
    found = [by_minute[minute] for minute in range(start, start + step) if minute in by_minute]
    return HistoryInterval(60 * start, len(found), sum(found, Minute()))


def _head(data: bytes) -> tuple[float, int | None, Minute]:
    """Returns when the counters began, the minute of the last addition (None for a new file), and the totals then."""
    if len(data) != _HEAD.size or not data.startswith(_MAGIC):
        return 0.0, None, Minute()
    _, began_s, last, *numbers = _HEAD.unpack(data)
    return began_s, int(last), Minute.of(numbers)


def _place(minute: int) -> int:
    return _HEAD.size + minute % MINUTES * _SLOT.size


def _is_idle(data: bytes, minute: int) -> bool:
    return _slot(data) == (minute, Minute())


def _slot(data: bytes) -> tuple[int, Minute] | None:
    if len(data) != _SLOT.size:
        return None
    minute, *numbers = _SLOT.unpack(data)
    return (int(minute), Minute.of(numbers)) if minute else None
