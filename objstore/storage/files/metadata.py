"""The metadata of one file: a blob in its extended attributes, in Swift's format.

    user.swift.metadata, …metadata1, …metadata2    the blob, in chunks of at most 64 KiB
    user.swift.metadata_checksum                   the hex MD5 of the whole blob
    user.objstore.metadata_overflow                the length of the whole blob, only if the chunks hold a part of it

The blob is a pickle (protocol 2) of a dict from bytes to bytes. Each value is a header value as a WSGI string, encoded
again in UTF-8. Only `name` is real text. Keys are in title case, except for ETag and name. See doc/formats/objects.md.

ext4 can store about 4,000 bytes of attributes, which is less than Swift's limits on user metadata allow. A blob that
does not fit is stored in an overflow file in the hash directory, which is written and synced before its owner is linked
(doc/decisions/0004-large-metadata.md). A blob is used only if its checksum matches, so a partial blob is never mistaken
for a complete one.
"""

import errno
import hashlib
from collections.abc import Callable
from functools import lru_cache
from typing import NamedTuple

from objstore.core import pickles
from objstore.core.http.headers import lowered, title
from objstore.runtime.disk.fs import Fs
from objstore.storage.engine import CRC_ETAG, CRC_HEADER, ETAG

CHUNK_BYTES = 65_536
OVERFLOW_HEAD_BYTES = 512
"""The part of an overflowing blob that stays in the attributes. It is enough for an operator to identify the object,
and small enough for ext4 with 1 KiB blocks (small file systems), where all attributes of a file share one block."""
MAX_BLOB_BYTES = 1 << 20
"""This is more than any limit of Swift allows. A longer blob is not read."""

CACHED_BLOB_BYTES_MAX = 2048
"""Longer blobs are decoded every time. This limits the cache to 2 MiB of blobs, plus their decoded values."""
DOES_NOT_FIT = frozenset({errno.ENOSPC, errno.E2BIG, errno.ERANGE})

_BLOB = "swift.metadata"
_CHECKSUM = "swift.metadata_checksum"
_OVERFLOW = "objstore.metadata_overflow"
_PY3_MARK, _PY3_WITHIN = b"_codecs\nencode", 32


class BadMetadata(Exception):
    """The metadata of a file is unusable. `reason` appears in the log line of the quarantine."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


class OverflowMissing(BadMetadata):
    """The overflow file is missing. Either its owner was replaced during the read, or the file was lost."""


class Metadata(NamedTuple):
    """The decoded metadata of one file.

    name: The path /account/container/object, as text.
    headers: WSGI strings by lower-case header name, without `name`.
    """

    name: str
    headers: dict[str, str]


def encode(metadata: Metadata) -> bytes:
    """Encodes metadata as a blob. The headers keep their order, and the name comes last."""
    pairs = {_key(name): value.encode("utf-8", "surrogateescape") for name, value in metadata.headers.items()}
    pairs[b"name"] = metadata.name.encode("utf-8", "surrogateescape")
    return pickles.dumps_bytes(pairs)


def decode(blob: bytes) -> Metadata:
    """Decodes a blob written by any release, including those for Python 2. Raises BadMetadata.

    Unpickling is the most expensive part of opening an object, so blobs of ordinary size are cached. The result may be
    shared, and must not be modified.
    """
    return _decode_cached(blob) if len(blob) <= CACHED_BLOB_BYTES_MAX else _decode(blob)


@lru_cache(maxsize=1024)
def _decode_cached(blob: bytes) -> Metadata:
    return _decode(blob)


def _decode(blob: bytes) -> Metadata:
    pairs = pickles.loads_bytes(blob)
    if pairs is None:
        headers = _decode_any_release(blob)
    else:
        headers = {_lower(key): value.decode("utf-8", "surrogateescape") for key, value in pairs.items() if key}
    name = headers.pop("name", None)
    if name is None:
        raise BadMetadata("metadata has no name")
    if headers.get(CRC_ETAG) not in (None, headers.get(ETAG)):
        # Swift has rebuilt this fragment, and given it all metadata of another one except the ETag.
        headers = {key: value for key, value in headers.items() if key not in (CRC_HEADER, CRC_ETAG)}
    return Metadata(name, headers)


def _decode_any_release(blob: bytes) -> dict[str, str]:
    """Decodes a blob with the general unpickler, and returns its headers, including `name`."""
    try:
        pairs = pickles.loads(blob)
    except pickles.UnsafePickle as error:
        raise BadMetadata(f"metadata is unreadable: {error}") from None
    if not isinstance(pairs, dict):
        raise BadMetadata("metadata is not a mapping")
    encoding = "utf-8" if _PY3_MARK in blob[:_PY3_WITHIN] else "latin-1"
    headers: dict[str, str] = {}
    for raw_key, raw_value in pairs.items():
        key = _lower(raw_key) if isinstance(raw_key, (bytes, str)) else ""
        if key:
            headers[key] = _text(raw_value, "utf-8" if key == "name" else encoding)
    return headers


def write(fs: Fs, fd: int, blob: bytes) -> bool:
    """Stores a blob in the attributes of an open file, and returns whether it fits.

    If it does not fit, only its head is stored, and the caller must write the whole blob to the overflow file. Raises
    OSError (ENOSPC, EOPNOTSUPP) if not even the head can be stored.
    """
    checksum = checksum_of(blob).encode()
    try:
        fs.set_attributes(fd, {**_chunks(blob), _CHECKSUM: checksum})
    except OSError as error:
        if error.errno not in DOES_NOT_FIT:
            raise
        _write_head(fs, fd, blob, checksum)
        return False
    return True


def read(fs: Fs, fd: int, side_file: Callable[[str], bytes | None]) -> Metadata:
    """Returns the metadata of an open file.

    side_file(checksum) returns the content of the overflow file, or None if there is none.

    Raises BadMetadata if the metadata is missing or its checksum is wrong, and OverflowMissing if the overflow file is.
    """
    blob = fs.get_attribute(fd, _BLOB)
    if blob is None:
        raise BadMetadata("no metadata attribute")
    checksum = fs.get_attribute(fd, _CHECKSUM)
    if checksum is None:
        return decode(blob + _more_chunks(fs, fd))
    if checksum_of(blob).encode() != checksum:
        blob = _whole_blob(fs, fd, checksum, side_file)
    return decode(blob)


def size(fs: Fs, fd: int) -> int:
    """Returns the number of bytes of the blob that are in an open file's first attribute."""
    return len(fs.get_attribute(fd, _BLOB) or b"")


def add_checksum(fs: Fs, fd: int) -> bool:
    """Adds the checksum that a file from an old release lacks. Returns whether it was missing. Raises BadMetadata."""
    if fs.get_attribute(fd, _CHECKSUM) is not None:
        return False
    blob = fs.get_attribute(fd, _BLOB)
    if blob is None:
        raise BadMetadata("no metadata attribute")
    blob += _more_chunks(fs, fd)
    decode(blob)
    fs.set_attributes(fd, {_CHECKSUM: checksum_of(blob).encode()})
    return True


def checksum_of(blob: bytes) -> str:
    return hashlib.md5(blob, usedforsecurity=False).hexdigest()


def _chunks(blob: bytes) -> dict[str, bytes]:
    if len(blob) <= CHUNK_BYTES:
        return {_BLOB: blob}
    return {
        f"{_BLOB}{index or ''}": blob[start : start + CHUNK_BYTES]
        for index, start in enumerate(range(0, len(blob), CHUNK_BYTES))
    }


def _write_head(fs: Fs, fd: int, blob: bytes, checksum: bytes) -> None:
    """Writes the attributes of a file whose blob overflows.

    The checksum covers the whole blob. A reader that does not support overflow files therefore sees a mismatch and
    treats the file as corrupt, instead of using partial metadata.
    """
    for name in fs.attribute_names(fd):
        fs.remove_attribute(fd, name)
    fs.set_attributes(fd, {_BLOB: blob[:OVERFLOW_HEAD_BYTES], _CHECKSUM: checksum, _OVERFLOW: str(len(blob)).encode()})


def _more_chunks(fs: Fs, fd: int) -> bytes:
    parts, index, total = [], 1, 0
    while (part := fs.get_attribute(fd, f"{_BLOB}{index}")) is not None:
        total += len(part)
        if total > MAX_BLOB_BYTES:
            raise BadMetadata(f"metadata is longer than {MAX_BLOB_BYTES} bytes")
        parts.append(part)
        index += 1
    return b"".join(parts)


def _whole_blob(fs: Fs, fd: int, checksum: bytes, side_file: Callable[[str], bytes | None]) -> bytes:
    """Returns a blob that is longer than its first chunk, from the further chunks or from the overflow file."""
    text = checksum.decode("ascii", "replace")
    if fs.get_attribute(fd, _OVERFLOW) is not None:
        blob = side_file(text)
        if blob is None:
            raise OverflowMissing(f"the rest of the metadata is missing: there is no overflow file {text}")
    else:
        blob = (fs.get_attribute(fd, _BLOB) or b"") + _more_chunks(fs, fd)
    if checksum_of(blob) != text:
        raise BadMetadata("metadata checksum mismatch")
    return blob


def _text(value: object, encoding: str) -> str:
    if isinstance(value, bytes):
        return value.decode(encoding, "surrogateescape")
    return value if isinstance(value, str) else str(value)


@lru_cache(maxsize=4096)
def _key(name: str) -> bytes:
    return b"ETag" if name == "etag" else title(name).encode("utf-8", "surrogateescape")


@lru_cache(maxsize=4096)
def _lower(key: bytes | str) -> str:
    text = key.decode("utf-8", "surrogateescape") if isinstance(key, bytes) else key
    return lowered(text)
