"""The parser for the manifest that a client PUTs. It performs all checks that need no request for a segment.

    [{"path": "/c/o", "etag": "…", "size_bytes": 5, "range": "0-3"}, {"data": "<base64>"}, …]

Each entry has either a path or inline data. etag, size_bytes and range may be absent or null.
"""

import binascii
import json
from base64 import b64decode
from dataclasses import dataclass
from typing import Any

from objstore.core.errors import DomainError
from objstore.core.http import ranges
from objstore.core.http.ranges import RangeSpec
from objstore.core.names import RESERVED

_WITH_PATH = frozenset({"path", "etag", "size_bytes", "range"})
_WITH_DATA = frozenset({"data"})
_DIGITS_AT_MOST = 18
_PATH_CHARACTERS_MAX = 4096
_ENTRIES_PER_SEGMENT = 10
"""A manifest may have this many entries, inline data included, for each segment that it may have."""
_DIGITS_MAX = 500
_VALUES_PER_ENTRY = 10
"""An entry is an object with up to four keys and four values."""


class NotAManifest(DomainError):
    """The body is not a non-empty JSON list."""


class TooManySegments(DomainError):
    def __init__(self, most: int, what: str = "segments") -> None:
        super().__init__(f"Number of {what} must be <= {most}")


class BadEntries(DomainError):
    """Some entries are invalid. `problems` has a message for each, with its index."""

    def __init__(self, problems: list[str]) -> None:
        super().__init__("; ".join(problems))
        self.problems = problems


@dataclass(frozen=True, slots=True)
class RequestedSegment:
    """An entry of the client's manifest: an object in the account (`name` is /container/object, as text), or inline
    data."""

    name: str = ""
    etag: str | None = None
    size: int | None = None
    range: RangeSpec | None = None
    data: bytes | None = None


def parse(body: bytes, own_name: str, most: int, *, drops_leading_slash: bool = False) -> list[RequestedSegment]:
    """Parses a client's manifest. Raises NotAManifest, TooManySegments or BadEntries.

    own_name: /container/object of the manifest itself.
    most: The maximum number of segments, excluding inline data.
    """
    try:
        text = body.decode(json.detect_encoding(body), "surrogatepass")
        if _has_more_values(text, most * _ENTRIES_PER_SEGMENT * _VALUES_PER_ENTRY):
            raise NotAManifest(f"Manifest has more JSON values than {most} segments can have.")
        entries = json.loads(text, parse_int=_short_int)
    except (ValueError, RecursionError) as error:
        raise NotAManifest(f"Manifest must be valid JSON: {error}.") from None
    if not isinstance(entries, list):
        raise NotAManifest("Manifest must be a list.")
    if not entries:
        raise NotAManifest("Manifest must name at least one segment.")
    if sum(not (isinstance(entry, dict) and "data" in entry) for entry in entries) > most:
        raise TooManySegments(most)
    if len(entries) > most * _ENTRIES_PER_SEGMENT:
        raise TooManySegments(most * _ENTRIES_PER_SEGMENT, "segments, inline data included,")
    problems: list[str] = []
    segments = []
    for index, entry in enumerate(entries):
        found = _segment(entry, own_name, drops_leading_slash)
        if isinstance(found, str):
            problems.append(f"Index {index}: {found}")
        else:
            segments.append(found)
    if not problems and all(segment.data is not None for segment in segments):
        problems.append("Inline data segments require at least one object-backed segment.")
    if problems:
        raise BadEntries(problems)
    return segments


def _short_int(text: str) -> int:
    """Converts a JSON integer. Raises ValueError for a long one, because the conversion takes quadratic time."""
    if len(text) > _DIGITS_MAX:
        raise ValueError(f"a number has more than {_DIGITS_MAX} digits")
    return int(text)


def _has_more_values(text: str, most: int) -> bool:
    """Returns whether JSON text has more than `most` strings, or more than `most` arrays, objects and commas.

    json.loads() cannot be interrupted, and 8 MiB of `[],` would become 200 MiB of lists.
    """
    unescaped = text.replace("\\\\", "").replace('\\"', "")
    if unescaped.count('"') > 2 * most:
        return True
    outside_strings = "".join(unescaped.split('"')[::2])
    return sum(map(outside_strings.count, "[{,")) > most


def _segment(entry: Any, own_name: str, drops_leading_slash: bool) -> RequestedSegment | str:
    """Returns the segment for an entry, or a message that states why the entry is invalid."""
    if not isinstance(entry, dict):
        return "not a JSON object"
    if "data" in entry:
        return _inline(entry)
    unknown = sorted(entry.keys() - _WITH_PATH)
    if unknown:
        return f"extraneous keys {', '.join(map(repr, unknown))}"
    name = _name(entry.get("path"), drops_leading_slash)
    if not name:
        return "expected path to be a string of the form container/object"
    if name == own_name:
        return "manifest must not include itself as a segment"
    etag, size = entry.get("etag"), _size(entry.get("size_bytes"))
    if etag is not None and not isinstance(etag, str):
        return "etag must be a string or null (if provided)"
    if isinstance(size, str):
        return size
    spec = _range(entry.get("range"))
    if isinstance(spec, str):
        return spec
    return RequestedSegment(name, etag.strip('"').lower() if etag else None, size, spec)


def _inline(entry: dict[str, Any]) -> RequestedSegment | str:
    unknown = sorted(entry.keys() - _WITH_DATA)
    if unknown:
        return f"extraneous keys {', '.join(map(repr, unknown))} beside data"
    text = entry["data"]
    try:
        data = b64decode(text, validate=True) if isinstance(text, str) else b""
    except ValueError, binascii.Error:
        return "data must be valid base64"
    return RequestedSegment(data=data) if data else "data must be at least one byte of base64"


def _name(path: Any, drops_leading_slash: bool) -> str:
    """Normalizes a path to /container/object. Returns '' if it is invalid."""
    if not isinstance(path, str) or len(path) > _PATH_CHARACTERS_MAX:
        return ""
    container, _, obj = path.lstrip("/").partition("/")
    obj = obj.lstrip("/") if drops_leading_slash else obj
    name = f"/{container}/{obj}"
    if not (container and obj) or RESERVED in name:
        return ""
    try:
        name.encode()
    except UnicodeEncodeError:
        return ""
    return name


def _size(value: Any) -> int | str | None:
    if value is None:
        return None
    if isinstance(value, str) and value.isascii() and value.isdigit() and len(value) <= _DIGITS_AT_MOST:
        return int(value)
    if isinstance(value, int) and not isinstance(value, bool):
        return value
    return "size_bytes must be an integer, or null (if provided)"


def _range(value: Any) -> RangeSpec | str | None:
    if value is None or value == "":
        return None
    specs = ranges.parse(f"bytes={value}") if isinstance(value, str) and "=" not in value and "," not in value else None
    if specs is None:
        return "range must be one range of bytes such as 0-99"
    return specs[0]
