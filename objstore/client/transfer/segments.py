"""Static large objects: the split of a file into segments, the names of the segments, and manifests. Pure.

    <container>_segments/<object>/objstore/<mtime ns>-<size>-<segment size>/<number>

With these names, a resumed upload of the same file finds its earlier segments, and an upload of a changed file does
not. See doc/formats/objects.md. Source: Swift API guide, "Static large objects".
"""

import base64
import hashlib
import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from objstore.client.errors import ClientError
from objstore.client.location import RemoteLocation

MARK = "/objstore/"
NAME_CHARACTERS_MAX = 1024
_TAIL_CHARACTERS = 96
"""The maximum number of characters that follow the object's name in the name of a segment."""
SEGMENT_BYTES = 128 << 20
SEGMENTS_MAX = 1000


@dataclass(frozen=True, slots=True)
class ManifestSegment:
    """One segment of a large object.

    start: Its offset in the large object.
    etag: The MD5 of exactly these bytes, or '' if the manifest does not give it.
    path: The path of the segment, or '' for data that is inline in the manifest.
    is_manifest: The segment is itself a manifest.
    """

    start: int
    size_bytes: int
    etag: str = ""
    path: str = ""
    entry: Mapping[str, Any] | None = None
    is_manifest: bool = False


@dataclass(frozen=True, slots=True)
class SegmentPlan:
    """The split of a file into segments, whose names start with `prefix`."""

    prefix: str
    size_bytes: int
    segment_bytes: int

    @property
    def starts(self) -> range:
        return range(0, self.size_bytes, self.segment_bytes)

    def size_at(self, start: int) -> int:
        return min(self.segment_bytes, self.size_bytes - start)

    def name_at(self, start: int) -> str:
        return f"{self.prefix}{start // self.segment_bytes:08d}"


def plan_segments(
    place: RemoteLocation, size_bytes: int, version: str, segment_bytes: int, segments_max: int, segment_max: int
) -> SegmentPlan:
    """Plans the segments of a file. Raises ClientError if the file is too large.

    version: A text that changes whenever the file's content changes.
    segment_bytes: The preferred size of a segment.
    segments_max: The maximum number of segments in a manifest.
    segment_max: The maximum size of a segment in bytes.
    """
    least = -(-size_bytes // segments_max)
    if least > segment_max:
        raise ClientError(
            f"{size_bytes} bytes exceeds the cluster's limit of {segments_max} segments of {segment_max} bytes"
        )
    chosen = min(max(segment_bytes, least), segment_max)
    return SegmentPlan(f"{segments_prefix(place.name)}{version}-{size_bytes}-{chosen}/", size_bytes, chosen)


def segments_prefix(name: str) -> str:
    """Returns the prefix of all segments that this client creates for an object."""
    if len(name) + _TAIL_CHARACTERS > NAME_CHARACTERS_MAX:
        name = hashlib.sha256(name.encode("utf-8", "surrogateescape")).hexdigest()
    return name + MARK


def manifest_body(pieces: Sequence[ManifestSegment]) -> bytes:
    """Returns the body of a PUT with ?multipart-manifest=put."""
    return json.dumps(
        [{"path": piece.path, "etag": piece.etag, "size_bytes": piece.size_bytes} for piece in pieces]
    ).encode()


def manifest_etag(pieces: Sequence[ManifestSegment]) -> str:
    """Returns the ETag of a large object whose segments are all used in full."""
    return hashlib.md5("".join(piece.etag for piece in pieces).encode(), usedforsecurity=False).hexdigest()


def read_manifest(body: bytes) -> list[ManifestSegment]:
    """Parses the response to ?multipart-manifest=get. Raises ClientError.

    The `entry` of each result describes the same segment in the form that the PUT of a manifest takes.
    """
    found: list[ManifestSegment] = []
    start = 0
    try:
        for stored in json.loads(body):
            piece = _piece(stored, start)
            start += piece.size_bytes
            found.append(piece)
    except ValueError, KeyError, TypeError, AttributeError, RecursionError:
        raise ClientError("the manifest cannot be parsed") from None
    return found


def _piece(stored: Any, start: int) -> ManifestSegment:
    if "data" in stored:
        data = base64.b64decode(stored["data"])
        etag = hashlib.md5(data, usedforsecurity=False).hexdigest()
        return ManifestSegment(start, len(data), etag, "", {"data": stored["data"]})
    path, size, etag = str(stored["name"]), int(stored["bytes"]), str(stored.get("hash") or "")
    if size < 0 or not path.startswith("/"):
        raise ValueError(path)
    entry: dict[str, Any] = {"path": path, "etag": etag, "size_bytes": size}
    is_manifest = bool(stored.get("sub_slo"))
    if "range" in stored:
        entry["range"] = str(stored["range"])
        return ManifestSegment(start, _range_size(entry["range"], size), "", path, entry, is_manifest)
    # The ETag of a nested manifest is an MD5 of other ETags, so it cannot verify the content.
    return ManifestSegment(start, size, "" if is_manifest else etag, path, entry, is_manifest)


def _range_size(text: str, size: int) -> int:
    """Returns the length of the range first-last, first- or -count within `size` bytes."""
    first, dash, last = text.partition("-")
    if not dash:
        raise ValueError(text)
    if not first:
        return min(size, int(last))
    return min(size - 1, int(last) if last else size - 1) - int(first) + 1
