"""Parses the Range header and resolves it against a body of known length (RFC 9110, section 14).

    parse("bytes=0-9,-5")            -> (RangeSpec(0, 9), RangeSpec(None, 5))
    resolve(specs, 26)               -> (ByteSpan(0, 10), ByteSpan(21, 26))
    multipart(spans, 26, "a/b", "x") -> the framing of multipart/byteranges around the spans

A malformed header is ignored, as the RFC requires. A header with an abusive set of ranges is treated as unsatisfiable.
The object server uses this module for files, and the proxy for the bodies that it joins.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import combinations, pairwise

MAX_RANGES = 50
"""The largest number of ranges in one request."""
MAX_OVERLAPS = 2
"""The largest number of overlapping pairs of ranges."""
MAX_DESCENTS = 7
"""The largest number of ranges that start before the preceding range."""

_UNIT = re.compile(r"\s*bytes\s*=\s*", re.IGNORECASE | re.ASCII)
# The quantifiers are possessive, so that a header full of spaces causes no backtracking.
_SPEC = re.compile(r"\s*+([0-9]{0,100}+)\s*+-\s*+([0-9]{0,100}+)\s*+\Z", re.ASCII)


@dataclass(frozen=True, slots=True)
class RangeSpec:
    """One requested range: first-last (both included), first- (`last` is None), or -count (`first` is None)."""

    first: int | None
    last: int | None

    def __str__(self) -> str:
        return f"{'' if self.first is None else self.first}-{'' if self.last is None else self.last}"


@dataclass(frozen=True, slots=True)
class ByteSpan:
    """The bytes from `start` up to but excluding `stop`. A span is never empty."""

    start: int
    stop: int

    @property
    def size(self) -> int:
        return self.stop - self.start

    def content_range(self, length: int) -> str:
        """Returns the Content-Range value for this span of a body of `length` bytes."""
        return f"bytes {self.start}-{self.stop - 1}/{length}"


def parse(header: str | None) -> tuple[RangeSpec, ...] | None:
    """Returns the ranges of a Range header in order, or None if the header is absent or has to be ignored."""
    if not header:
        return None
    unit = _UNIT.match(header)
    if unit is None:
        return None
    specs = []
    for text in header[unit.end() :].split(","):
        matched = _SPEC.match(text)
        if matched is None:
            return None
        first, last = (int(digits) if digits else None for digits in matched.groups())
        if (first is None and last is None) or (first is not None and last is not None and last < first):
            return None
        specs.append(RangeSpec(first, last))
    return tuple(specs)


def resolve(specs: Sequence[RangeSpec], length: int) -> tuple[ByteSpan, ...] | None:
    """Returns the spans to send from a body of `length` bytes, in the requested order.

    An empty tuple means unsatisfiable: none of the ranges exists, or the set is abusive. None means the whole body
    without Content-Range. That is the result of a suffix range on an empty body, which has no position to report.
    """
    if len(specs) > MAX_RANGES:
        return ()
    if length == 0:
        return None if any(spec.first is None and spec.last for spec in specs) else ()
    spans = tuple(span for span in (_span(spec, length) for spec in specs) if span is not None)
    return () if _is_abusive(spans) else spans


def unsatisfied(length: int) -> str:
    """Returns the Content-Range value for an unsatisfiable request."""
    return f"bytes */{length}"


@dataclass(frozen=True, slots=True)
class Multipart:
    """A multipart/byteranges body: each span follows its head, and the tail comes last. content_length is the total."""

    content_type: str
    parts: tuple[tuple[bytes, ByteSpan], ...]
    tail: bytes
    content_length: int


def multipart(spans: Sequence[ByteSpan], length: int, content_type: str, boundary: str) -> Multipart:
    """Returns the framing for several spans of a body of `length` bytes. `content_type` is that of the whole body."""
    parts = []
    for index, span in enumerate(spans):
        head = (
            f"{'' if index == 0 else _CRLF}--{boundary}{_CRLF}"
            f"Content-Type: {content_type}{_CRLF}Content-Range: {span.content_range(length)}{_CRLF}{_CRLF}"
        )
        parts.append((head.encode("latin-1"), span))
    tail = f"{_CRLF}--{boundary}--".encode("latin-1")
    total = sum(len(head) + span.size for head, span in parts) + len(tail)
    return Multipart(f"multipart/byteranges;boundary={boundary}", tuple(parts), tail, total)


_CRLF = "\r\n"


def _span(spec: RangeSpec, length: int) -> ByteSpan | None:
    if spec.first is None:
        assert spec.last is not None
        return ByteSpan(max(0, length - spec.last), length) if spec.last else None
    if spec.first >= length:
        return None
    return ByteSpan(spec.first, length if spec.last is None else min(spec.last + 1, length))


def _is_abusive(spans: Sequence[ByteSpan]) -> bool:
    descents = sum(later.start < earlier.start for earlier, later in pairwise(spans))
    if descents > MAX_DESCENTS:
        return True
    return sum(_overlap(one, other) for one, other in combinations(spans, 2)) > MAX_OVERLAPS


def _overlap(one: ByteSpan, other: ByteSpan) -> bool:
    """Returns whether an end of one span is strictly inside the other. Identical spans do not count."""
    return any(
        outer.start < position < outer.stop - 1
        for outer, inner in ((one, other), (other, one))
        for position in (inner.start, inner.stop - 1)
    )
