"""Parses xl.meta, the file with one drive's versions of a key. This is the only module that imports msgpack.

    "XL2 ", and the version 1.3 as two little-endian 16-bit numbers
    binary      three integers, the last of which is the number of versions, and then two binaries for each version,
                newest first: a summary, and the description
    integer     the lower 32 bits of the binary's XXH64
    1, map      if any body is inline: this drive's shard for each version id

Everything after the first line is MessagePack. The format was observed on drives that MinIO has written.
"""

import base64
import io
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, BinaryIO, NamedTuple

import msgpack

from objstore.client.copying.errors import NotCopyable
from objstore.core.version_names import NULL
from objstore.runtime.checksum import hasher

FILE_NAME, OLD_FILE_NAME = "xl.meta", "xl.json"
_LIVE_IMPORT = "import it from a running MinIO"
OLD_FORMAT = f"it has a format of MinIO from before 2022; {_LIVE_IMPORT}"
_NEW_FORMAT = f"it has a format of MinIO that this release does not know; {_LIVE_IMPORT}"
_DAMAGED = f"its {FILE_NAME} is damaged"
_MAGIC, _VERSION = b"XL2 ", b"\x01\x00\x03\x00"
_DESCRIPTION_VERSION_MAX = 3
_OBJECT, _MARKER = 1, 2
_BUFFER_BYTES_MAX = 1 << 30
_READ_BYTES = 16 << 10
_BLOCK_BYTES_MAX = 64 << 20
_INTERNAL = "x-minio-internal-"
_REFUSALS = {
    "server-side-encryption": f"it is encrypted; {_LIVE_IMPORT}",
    "compression": f"it is compressed; {_LIVE_IMPORT}",
    "transition-status": f"its body is in a remote tier; {_LIVE_IMPORT}",
}
"""The reason why a body cannot be read, by the beginning of the name of an internal mark."""
_CHECKSUMS = {2: ("sha256", 32), 4: ("sha1", 20), 8: ("crc32", 4), 16: ("crc32c", 4), 256: ("crc64nvme", 8)}
"""The name and the size of a client's checksum, by its flag."""
_OWN_INDEX = re.compile(rb"\xa7EcIndex[\x00-\x7f]")
"""The only field in which the drives' descriptions of a version differ. It precedes all that a client has chosen."""
_MALFORMED = (msgpack.UnpackException, ValueError, TypeError, LookupError, AttributeError)


class ShardLayout(NamedTuple):
    """How a body is stored.

    folder: The name of the folder with the files part.N.
    indexes: The shard, from 0, that the drive at each position of the set has. A drive's own EcIndex is not reliable,
        because MinIO overwrites it when an object is copied onto itself.
    parts: The number and the size of each part.
    """

    folder: str
    data_count: int
    block_bytes: int
    indexes: tuple[int, ...]
    parts: tuple[tuple[int, int], ...]


@dataclass(frozen=True, slots=True)
class XlVersion:
    """The description of a version, which is equal on all drives that have its latest state.

    layout: None for a delete marker.
    headers: The ETag, the metadata, the tags and the lock, by lower-case name and sorted.
    checksum: The algorithm and the base64 value of the client's checksum of the whole body.
    refusal: Why the version cannot be imported, or ''.
    has_part_checksums: The client has sent a checksum with each part, which the copy does not keep.
    """

    id: str
    time_ns: int
    layout: ShardLayout | None = None
    headers: tuple[tuple[str, str], ...] = ()
    checksum: tuple[str, str] | None = None
    refusal: str = ""
    has_part_checksums: bool = False

    @property
    def size_bytes(self) -> int:
        return sum(size_bytes for _, size_bytes in self.layout.parts) if self.layout else 0

    @property
    def etag(self) -> str:
        return dict(self.headers).get("etag", "")


class XlMeta(NamedTuple):
    """inline: The offset in the file of each inline shard, by version id."""

    versions: list[XlVersion]
    inline: Mapping[str, int]


def read_xl_meta(file: BinaryIO) -> XlMeta:
    """Raises NotCopyable or OSError."""
    head = file.read(len(_MAGIC + _VERSION))
    if head != _MAGIC + _VERSION:
        is_intact = head.startswith(_MAGIC) and len(head) == len(_MAGIC + _VERSION)
        is_old = head[4:] == b"1   " or head[4:] < _VERSION
        raise NotCopyable(_DAMAGED if not is_intact else OLD_FORMAT if is_old else _NEW_FORMAT)
    try:
        stream, digest = _unpacker(file), hasher("xxhash64")
        descriptions = stream.unpack()
        digest.update(descriptions)
        if stream.unpack() != int.from_bytes(digest.digest()[4:], "big"):
            raise ValueError
    except _MALFORMED:
        raise NotCopyable(_DAMAGED) from None
    try:
        _, description_version, _, *binaries = _unpacker(io.BytesIO(descriptions))
        if description_version > _DESCRIPTION_VERSION_MAX:
            raise ValueError
        versions = [_version(_OWN_INDEX.sub(b"\xa7EcIndex\x00", each, 1)) for each in binaries[1::2]]
    except _MALFORMED:
        raise NotCopyable(_NEW_FORMAT) from None
    return XlMeta([each for each in versions if each is not None], dict(_inline_offsets(stream, len(head))))


def unpacked(data: bytes) -> Any:
    """Decodes one value of MessagePack. Raises ValueError."""
    return msgpack.unpackb(data, unicode_errors="surrogateescape")


def _unpacker(file: BinaryIO) -> Any:
    return msgpack.Unpacker(file, read_size=_READ_BYTES, max_buffer_size=_BUFFER_BYTES_MAX)


def _inline_offsets(stream: Any, start: int) -> Iterator[tuple[str, int]]:
    """A shard that the file lacks is missing like any other, so a damaged map only ends early."""
    try:
        stream.skip()
        for _ in range(stream.read_map_header()):
            version_id, size_bytes = str(stream.unpack()), len(stream.unpack())
            yield version_id, start + stream.tell() - size_bytes
    except msgpack.UnpackException, ValueError, TypeError:
        return


@lru_cache(maxsize=256)
def _version(packed: bytes) -> XlVersion | None:
    """Returns None for a deleted version, which MinIO keeps until a remote tier or a replica has deleted it too.

    The cache lets the drives of a set share the work.
    """
    description = unpacked(packed)
    if description["Type"] not in (_OBJECT, _MARKER):
        raise NotCopyable(OLD_FORMAT)
    fields = description["V2Obj" if description["Type"] == _OBJECT else "DelObj"]
    marks = {name.lower().removeprefix(_INTERNAL): value for name, value in (fields.get("MetaSys") or {}).items()}
    if "free-version" in marks or marks.get("purgestatus"):
        return None
    version_id = _uuid(fields["ID"]) if any(fields["ID"]) else NULL
    if description["Type"] == _MARKER:
        return XlVersion(version_id, fields["MTime"])
    headers = tuple(sorted((name.lower(), value) for name, value in (fields["MetaUsr"] or {}).items()))
    refusal = next((why for start, why in _REFUSALS.items() if any(name.startswith(start) for name in marks)), "")
    checksum = None if refusal else _checksum(marks.get("crc", b""))
    has_part_checksums = bool(marks.get("crc")) and checksum is None
    return XlVersion(version_id, fields["MTime"], _layout(fields), headers, checksum, refusal, has_part_checksums)


def _layout(fields: Mapping[str, Any]) -> ShardLayout:
    parts = tuple(zip(fields["PartNums"] or (), fields["PartSizes"] or (), strict=True))
    indexes = tuple(each - 1 for each in fields["EcDist"])
    is_known = (
        (fields["EcAlgo"], fields["CSumAlgo"]) == (1, 1)
        and sorted(indexes) == list(range(fields["EcM"] + fields["EcN"]))
        and 0 < fields["EcM"] <= len(indexes)
        and 0 < fields["EcBSize"] <= _BLOCK_BYTES_MAX
        and sum(size_bytes for _, size_bytes in parts) == fields["Size"]
    )
    if not is_known:
        raise ValueError
    return ShardLayout(_uuid(fields["DDir"]), fields["EcM"], fields["EcBSize"], indexes, parts)


def _uuid(value: bytes) -> str:
    if len(text := value.hex()) != 32:
        raise ValueError
    return f"{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}"


def _checksum(stored: bytes) -> tuple[str, str] | None:
    """Decodes a varint of flags and a digest. That of a multipart object is longer, and is left out."""
    if not stored:
        return None
    size = 2 if stored[:1] >= b"\x80" else 1
    flags = sum((byte & 0x7F) << 7 * place for place, byte in enumerate(stored[:size]))
    for flag, (name, digest_bytes) in _CHECKSUMS.items():
        if flags & flag and len(stored) == size + digest_bytes:
            return name, base64.b64encode(stored[size:]).decode()
    return None
