"""A stored manifest: its segments, the ETag and size of the large object, and the mapping from byte ranges to segments.

The stored form is a JSON list of {name, bytes, hash, content_type, last_modified[, range][, sub_slo]} or {data}.
`bytes` and `hash` describe the segment's whole object, even if only a range is used. A segment with sub_slo is itself a
manifest.

The ETag is the MD5 of the concatenation of one string per segment: `hash`, or `hash:first-last;` for a range, or the
MD5 of inline data.

This module does no I/O. See doc/formats/objects.md.
"""

import hashlib
import json
from base64 import b64decode, b64encode
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from objstore.core.errors import DomainError
from objstore.core.http.ranges import ByteSpan


class BrokenManifest(DomainError):
    """A stored manifest does not have the format in doc/formats/objects.md."""


@dataclass(frozen=True, slots=True)
class Segment:
    """A segment of a stored manifest.

    name: /container/object, as text.
    size, etag: Those of the whole object.
    range: The bytes that are used, or None for all.
    """

    name: str = ""
    etag: str = ""
    size: int = 0
    content_type: str = ""
    last_modified: str = ""
    range: ByteSpan | None = None
    is_manifest: bool = False
    data: bytes | None = None

    @property
    def used(self) -> ByteSpan:
        """The bytes of the object, or of the inline data, that belong to the large object."""
        if self.data is not None:
            return ByteSpan(0, len(self.data))
        return self.range or ByteSpan(0, self.size)

    @property
    def etag_text(self) -> str:
        if self.data is not None:
            return hashlib.md5(self.data, usedforsecurity=False).hexdigest()
        return self.etag if self.range is None else f"{self.etag}:{_range_text(self.range)};"

    def stored(self) -> dict[str, Any]:
        if self.data is not None:
            return {"data": b64encode(self.data).decode()}
        entry: dict[str, Any] = {
            "name": self.name,
            "bytes": self.size,
            "hash": self.etag,
            "content_type": self.content_type,
            "last_modified": self.last_modified,
        }
        if self.range is not None:
            entry["range"] = _range_text(self.range)
        if self.is_manifest:
            entry["sub_slo"] = True
        return entry

    def raw(self) -> dict[str, Any]:
        """Returns the entry in the form that a client can PUT."""
        if self.data is not None:
            return {"data": b64encode(self.data).decode()}
        entry: dict[str, Any] = {"path": self.name, "etag": self.etag, "size_bytes": self.size}
        if self.range is not None:
            entry["range"] = _range_text(self.range)
        return entry


class SloManifest:
    """The segments of a static large object, in order. `headers` are those of the response that it was read from."""

    def __init__(self, segments: Sequence[Segment], headers: Mapping[str, str] | None = None) -> None:
        self.segments = segments
        self.headers = headers or {}
        self.size = sum(segment.used.size for segment in segments)

    @classmethod
    def load(cls, text: bytes, headers: Mapping[str, str] | None = None) -> SloManifest:
        """Parses a stored manifest. Raises BrokenManifest."""
        try:
            entries = json.loads(text)
            return cls([_loaded(entry) for entry in entries], headers)
        except (ValueError, RecursionError, TypeError, KeyError, AttributeError) as error:
            raise BrokenManifest(f"the stored manifest is invalid: {error!r}") from None

    @property
    def etag(self) -> str:
        text = "".join([segment.etag_text for segment in self.segments])
        return hashlib.md5(text.encode("utf-8", "surrogateescape"), usedforsecurity=False).hexdigest()

    def dump(self) -> bytes:
        return json.dumps([segment.stored() for segment in self.segments]).encode()

    def dump_raw(self) -> bytes:
        return json.dumps([segment.raw() for segment in self.segments], sort_keys=True).encode()

    def part(self, number: int) -> ByteSpan | None:
        """Returns the span of the nth segment, counted from 1, or None if there are fewer segments."""
        if number > len(self.segments):
            return None
        start = sum(segment.used.size for segment in self.segments[: number - 1])
        return ByteSpan(start, start + self.segments[number - 1].used.size)

    def cut(self, span: ByteSpan) -> Iterator[tuple[Segment, ByteSpan]]:
        """Yields each segment that overlaps a span of the large object, with the overlap as a span of its own
        object."""
        position = 0
        for segment in self.segments:
            if position >= span.stop:
                return
            used = segment.used
            first = max(span.start, position)
            stop = min(span.stop, position + used.size)
            if first < stop:
                offset = used.start - position
                yield segment, ByteSpan(first + offset, stop + offset)
            position += used.size


def _loaded(entry: dict[str, Any]) -> Segment:
    if "data" in entry:
        return Segment(data=b64decode(entry["data"], validate=True))
    name, size, etag = entry["name"], entry["bytes"], entry["hash"]
    if not isinstance(name, str) or not isinstance(etag, str) or not isinstance(size, int) or size < 0:
        raise ValueError(f"segment {name!r} with {size!r} bytes and hash {etag!r}")
    return Segment(
        name,
        etag,
        size,
        entry.get("content_type", ""),
        entry.get("last_modified", ""),
        _loaded_range(entry.get("range"), size),
        entry.get("sub_slo") is True,
    )


def _loaded_range(text: Any, size: int) -> ByteSpan | None:
    if text is None:
        return None
    first, _, last = text.partition("-")
    span = ByteSpan(int(first), int(last) + 1)
    if not 0 <= span.start < span.stop <= size:
        raise ValueError(f"range {text} of {size} bytes")
    return span


def _range_text(span: ByteSpan) -> str:
    return f"{span.start}-{span.stop - 1}"
