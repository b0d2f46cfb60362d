"""Timestamps, which order all writes.

Every PUT, POST and DELETE carries one timestamp, and the newest wins on every replica. A Timestamp is a count of 10 µs
ticks, plus an opaque 64-bit offset that breaks ties between writes that are derived from one another.

    normal    1402464677.04188                     seconds, 5 decimals, zero-padded to 16 characters
    internal  1402464677.04188_00000000000000a2    normal, and the offset as 16 hex digits if it is not zero
    short     1402464677.04188_a2                  like internal, but the offset is not padded

Internal forms sort as text exactly as their values sort in time. File names and database columns rely on that. The
three timestamps of one row (data, content type, metadata) are written as one text; see encode(). Offsets are preserved
everywhere. See doc/formats/names.md.
"""

import re
from datetime import datetime, timedelta
from functools import lru_cache
from time import gmtime

TICKS_PER_SECOND = 100_000
MAX_TICKS = 9_999_999_999 * TICKS_PER_SECOND + 99_999
LAST_DATE_S = 253_402_300_799
"""The last second of the year 9999, after which no date can be written."""
MAX_OFFSET = (1 << 64) - 1
_INVERSION = 999_999_999_999_999

_EPOCH = datetime(1970, 1, 1)
_FIXED = re.compile(r"([0-9]{10})\.([0-9]{5})\Z")
_ENCODED = re.compile(r"([0-9.]+(?:_[0-9a-f]+)?)([+-][0-9a-f]+)?([+-][0-9a-f]+)?\Z")
_OF_ROW = re.compile(_ENCODED.pattern.removesuffix(r"\Z") + r"(?:@[0-9]{1,18})?\Z")
_DAYS = ("Mon", "Tue", "Wed", "Thu", "Fri", "Sat", "Sun")
_MONTHS = ("Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec")


class InvalidTimestamp(ValueError):
    """A text or number is not a valid timestamp. `value` is the rejected input."""

    def __init__(self, value: object) -> None:
        super().__init__(f"{value!r} is not a timestamp: expected seconds since 1970 from 0 to 9999999999.99999")
        self.value = value


class Timestamp:
    """A point in time, in ticks of 10 µs, with an offset that breaks ties. Immutable and hashable."""

    __slots__ = ("ticks", "offset", "_normal")
    ticks: int
    offset: int
    _normal: str | None

    def __init__(self, ticks: int, offset: int = 0) -> None:
        """Raises InvalidTimestamp unless `ticks` is within 0 to MAX_TICKS and `offset` within 0 to MAX_OFFSET."""
        if not (0 <= ticks <= MAX_TICKS and 0 <= offset <= MAX_OFFSET):
            raise InvalidTimestamp((ticks, offset))
        self.ticks = ticks
        self.offset = offset
        self._normal = None

    @classmethod
    def from_seconds(cls, seconds: float, offset: int = 0) -> Timestamp:
        """Returns the timestamp of a clock reading, rounded to the nearest tick."""
        try:
            return cls(round(seconds * TICKS_PER_SECOND), offset)
        except ValueError, OverflowError:
            raise InvalidTimestamp(seconds) from None

    @classmethod
    def parse(cls, text: str) -> Timestamp:
        """Parses the normal, internal or short form. Raises InvalidTimestamp."""
        seconds, underscore, offset_text = text.partition("_")
        offset = 0
        if underscore:
            if not 1 <= len(offset_text) <= 16 or not _is_hex(offset_text):
                raise InvalidTimestamp(text)
            offset = int(offset_text, 16)
        fixed = _FIXED.match(seconds)
        if fixed is not None:
            found = cls(int(fixed[1]) * TICKS_PER_SECOND + int(fixed[2]), offset)
            found._normal = seconds
            return found
        try:
            return cls.from_seconds(float(seconds), offset)
        except ValueError:
            raise InvalidTimestamp(text) from None

    @property
    def normal(self) -> str:
        """The seconds with five decimals, in sixteen characters."""
        if self._normal is None:
            whole, fraction = divmod(self.ticks, TICKS_PER_SECOND)
            self._normal = f"{whole:010d}.{fraction:05d}"
        return self._normal

    @property
    def internal(self) -> str:
        """The form that file names, database columns and headers between servers use."""
        normal = self._normal or self.normal
        return f"{normal}_{self.offset:016x}" if self.offset else normal

    @property
    def short(self) -> str:
        """The internal form without padding in the offset."""
        normal = self._normal or self.normal
        return f"{normal}_{self.offset:x}" if self.offset else normal

    @property
    def seconds(self) -> float:
        """The time as a float, only for arithmetic with clock readings. Never compare or store this value."""
        return self.ticks / TICKS_PER_SECOND

    @property
    def ceil_seconds(self) -> int:
        """The time rounded up to whole seconds, as in Last-Modified."""
        return -(-self.ticks // TICKS_PER_SECOND)

    @staticmethod
    def from_isoformat(text: str) -> Timestamp:
        """Parses the result of isoformat. Raises ValueError or TypeError."""
        return Timestamp((datetime.fromisoformat(text) - _EPOCH) // timedelta(microseconds=10))

    @property
    def isoformat(self) -> str:
        """The time as YYYY-MM-DDTHH:MM:SS.ffffff in UTC without a zone, as in the last_modified of listings."""
        return (_EPOCH + timedelta(microseconds=self.ticks * 10)).isoformat(timespec="microseconds")

    @property
    def http_date(self) -> str:
        """ceil_seconds as an HTTP date (RFC 9110, section 5.6.7)."""
        return http_date(self.ceil_seconds)

    def inverted(self) -> Timestamp:
        """Returns a timestamp whose text sorts in reverse order, so that object versions are listed newest first."""
        if self.offset:
            return Timestamp(_INVERSION - self.ticks - 1, (1 << 64) - self.offset)
        return Timestamp(_INVERSION - self.ticks)

    def is_set(self) -> bool:
        return bool(self.ticks or self.offset)

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Timestamp):
            return NotImplemented
        return self.ticks == other.ticks and self.offset == other.offset

    # All four are written out, because functools.total_ordering would make three of them three times as slow.

    def __lt__(self, other: Timestamp) -> bool:
        return self.ticks < other.ticks or (self.ticks == other.ticks and self.offset < other.offset)

    def __le__(self, other: Timestamp) -> bool:
        return self.ticks < other.ticks or (self.ticks == other.ticks and self.offset <= other.offset)

    def __gt__(self, other: Timestamp) -> bool:
        return self.ticks > other.ticks or (self.ticks == other.ticks and self.offset > other.offset)

    def __ge__(self, other: Timestamp) -> bool:
        return self.ticks > other.ticks or (self.ticks == other.ticks and self.offset >= other.offset)

    def __hash__(self) -> int:
        return hash((self.ticks, self.offset))

    def __repr__(self) -> str:
        return f"Timestamp({self.internal})"


ZERO = Timestamp(0)


def encode(data: Timestamp, content_type: Timestamp, meta: Timestamp) -> str:
    """Encodes the three timestamps of an object's row: the short form of `data`, then signed hex differences in ticks.

    If all three are equal, only the first is written. The offsets of the last two are lost unless a difference is zero.
    """
    to_type, to_meta = content_type.ticks - data.ticks, meta.ticks - content_type.ticks
    if not to_type and not to_meta:
        return data.short
    return f"{data.short}{to_type:+x}{to_meta:+x}"


def decode(text: str) -> tuple[Timestamp, Timestamp, Timestamp]:
    """Decodes the text of encode() into (data, content type, metadata).

    An absent or zero difference repeats the previous timestamp, including its offset. A mark is ignored.
    """
    matched = _OF_ROW.match(text)
    if matched is None:
        raise InvalidTimestamp(text)
    data = Timestamp.parse(matched[1])
    content_type = _shifted(data, matched[2])
    return data, content_type, _shifted(content_type, matched[3])


def mark_of(text: str) -> int:
    """Returns the mark that follows the text of encode() in a row, or 0.

    The row of an entry with the mark N is not in the snapshots whose seal is N or less (storage/db/container/seals.py).
    """
    mark = text.partition("@")[2]
    return int(mark) if mark.isascii() and mark.isdigit() else 0


def with_mark(text: str, mark: int) -> str:
    times = text.partition("@")[0]
    return f"{times}@{mark}" if mark else times


def encode_meta_name(meta: Timestamp, content_type: Timestamp | None) -> str:
    """Returns the stem of a .meta file.

    This is the internal form of `meta`, or its short form followed by the difference to the content type's timestamp,
    even if that is zero.
    """
    if content_type is None:
        return meta.internal
    return f"{meta.short}{content_type.ticks - meta.ticks:+x}"


def decode_meta_name(stem: str) -> tuple[Timestamp, Timestamp | None]:
    """Decodes the stem of a .meta file into (metadata, content type or None)."""
    matched = _ENCODED.match(stem)
    if matched is None or matched[3] is not None:
        raise InvalidTimestamp(stem)
    meta = Timestamp.parse(matched[1])
    return meta, None if matched[2] is None else _shifted(meta, matched[2])


@lru_cache(maxsize=4096)
def http_date(seconds: int) -> str:
    """Formats whole seconds since 1970 as an HTTP date. The cache serves objects that are read often."""
    t = gmtime(seconds)
    return f"{_DAYS[t[6]]}, {t[2]:02d} {_MONTHS[t[1] - 1]} {t[0]:04d} {t[3]:02d}:{t[4]:02d}:{t[5]:02d} GMT"


def _shifted(base: Timestamp, difference: str | None) -> Timestamp:
    ticks = int(difference, 16) if difference else 0
    return Timestamp(base.ticks + ticks) if ticks else base


def _is_hex(text: str) -> bool:
    return all(character in "0123456789abcdef" for character in text)
