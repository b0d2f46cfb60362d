"""The byte layout of a record, which describes and checks itself. Integers are little-endian.

    offset  size
         0     8   the volume's salt, by which a scan finds the next record after damage
         8     1   ERASED if the metadata and the body may have been overwritten with zeros, otherwise FIRST or 0
         9     4   CRC-32 of the bytes from offset 13 to the end of the name, continued from the record's own offset
        13     1   kind
        14     2   size of the name
        16     4   size of the metadata
        20     4   size of the body
        24     4   CRC-32 of the metadata
        28     4   CRC32C of the body
        32    16   key: the hash of the object's path
        48     8   wall-clock time of the write, in ticks of 10 µs
        56         name (storage/resolve.py), metadata, body

Clients do not know the salt, and a copy of a volume that is stored as an object has the wrong offsets. No body can
therefore be mistaken for a record.

A body of several blocks has a table of block checksums (storage/block_checksums.py). The table is the value of an
additional first header, which has the name of the second. A reader that does not know this keeps the later value.
See doc/formats/packed.md.
"""

import json
import struct
from collections.abc import Mapping
from itertools import chain
from typing import NamedTuple
from zlib import crc32

from objstore.core.policy import PACKED_BYTES_MAX
from objstore.runtime.checksum import crc32c
from objstore.storage.block_checksums import BLOCK_BYTES_MIN, BlockChecksums, BlockHasher
from objstore.storage.replicas import DamagedObject

BODY_BYTES_MAX = PACKED_BYTES_MAX + 1024
"""The largest body that is packed. It leaves room for the headers in a fragment archive."""

ONLY = 1
"""The kind of a write that supersedes every earlier record of its key."""
ADDED = 2
"""The kind of a write that joins the earlier records of its key, as a POST does."""
KEEP = 3
"""The kind that removes the earlier records of its key, except those that its name lists, separated by spaces.

If its name begins with ALL_BUT, it removes only the record that the rest of the name names."""
ALL_BUT = "!"
FILLER = 4
"""The kind that covers bytes without records. Its body size says how many, and its body is not checked.

A filler with a name holds a promise until the checkpoint passes it (promise_files.py)."""

ERASED = 0xE5
FIRST = 0x3C
"""The mark of the first record of a transaction in prepared space. It proves that all earlier records were synced."""
ERASED_OFFSET = 8
SALT_BYTES = 8
PREFIX = struct.Struct("<8sBI")
FIELDS = struct.Struct("<BHIIII16sQ")
HEADER = struct.Struct(PREFIX.format + FIELDS.format[1:])
HEADER_BYTES = HEADER.size
CHECKED_FROM = PREFIX.size

_SEPARATOR = "\x1f"


class Record(NamedTuple):
    """The verified content of a PUT, POST or DELETE. `path` is /account/container/object."""

    path: str
    headers: dict[str, str]
    body: bytes
    body_crc: int


class RecordHead(NamedTuple):
    """The verified content of a PUT without its body."""

    path: str
    headers: dict[str, str]
    checksums: BlockChecksums


def encode_metadata(path: str, headers: Mapping[str, str], body: bytes = b"") -> bytes:
    """Joins the path and the headers with a separator. If one of them contains it, the result is it and a JSON list."""
    fields = [path, *chain.from_iterable(headers.items())]
    if len(body) > BLOCK_BYTES_MIN and headers:
        blocks = BlockHasher()
        blocks.update(body)
        fields[1:1] = fields[1], blocks.checksums.encode(b"").hex()
    text = _SEPARATOR.join(fields)
    if not path or text.count(_SEPARATOR) != len(fields) - 1:
        text = _SEPARATOR + json.dumps(fields)
    return text.encode("utf-8", "surrogatepass")


def placed(salt: bytes, offset: int, checked: bytes) -> bytes:
    """Returns the header and name of a record at an offset. `checked` is its FIELDS followed by its name."""
    return PREFIX.pack(salt, 0, crc32(checked, offset)) + checked


def marked_first(record: bytes) -> bytes:
    return b"%b%c%b" % (record[:ERASED_OFFSET], FIRST, record[ERASED_OFFSET + 1 :])


def filler(salt: bytes, offset: int, size: int) -> bytes:
    """Returns the header of a filler that covers `size` bytes, including this header."""
    return placed(salt, offset, FIELDS.pack(FILLER, 0, 0, size - HEADER_BYTES, 0, 0, b"", 0))


def decode(data: bytes, offset: int, key: bytes, name: bytes) -> Record:
    """Verifies and decodes the record that was read at an offset. Raises DamagedObject if it is not the wanted one."""
    fields, body_at, body_size, body_crc = _metadata_of(data, offset, key, name)
    body = data[body_at:]
    if len(body) != body_size:
        raise DamagedObject(f"{name.decode()} holds {len(body)} bytes, but its metadata says {body_size}")
    if crc32c(body) != body_crc:
        raise DamagedObject(f"the body of the record {name.decode()} does not match its CRC32C")
    return Record(fields[0], dict(zip(fields[1::2], fields[2::2], strict=True)), body, body_crc)


def decode_head(data: bytes, offset: int, key: bytes, name: bytes) -> RecordHead:
    """Works like decode(), for the bytes before the body."""
    fields, _, size, crc = _metadata_of(data, offset, key, name)
    has_table = len(fields) > 3 and fields[1] == fields[3]
    checksums = BlockChecksums.decode(bytes.fromhex(fields[2]), size, b"") if has_table else None
    if checksums is None or checksums.crc_before(size) != crc:
        checksums = BlockChecksums.of_one_block(size, crc)
    return RecordHead(fields[0], dict(zip(fields[1::2], fields[2::2], strict=True)), checksums)


def _metadata_of(data: bytes, offset: int, key: bytes, name: bytes) -> tuple[list[str], int, int, int]:
    """Returns the verified fields of the metadata, and the position, size and CRC32C of the body."""
    if len(data) < HEADER_BYTES:
        raise DamagedObject(f"the volume ends before the record {name.decode()}")
    _, state, crc, _, name_size, metadata_size, body_size, metadata_crc, body_crc, found, _ = HEADER.unpack_from(data)
    metadata_at = HEADER_BYTES + name_size
    if crc != crc32(data[CHECKED_FROM:metadata_at], offset) or found != key or data[HEADER_BYTES:metadata_at] != name:
        raise DamagedObject(f"the header of the record {name.decode()} is damaged")
    body_at = metadata_at + metadata_size
    metadata = data[metadata_at:body_at]
    if state == ERASED or crc32(metadata) != metadata_crc:
        raise DamagedObject(f"the metadata of the record {name.decode()} is damaged")
    text = metadata.decode("utf-8", "surrogatepass")
    return json.loads(text[1:]) if text[0] == _SEPARATOR else text.split(_SEPARATOR), body_at, body_size, body_crc


def is_complete(data: bytes) -> bool:
    """Returns whether the metadata and the body of a record with a valid header match their checksums."""
    _, _, _, _, name_size, metadata_size, _, metadata_crc, body_crc, _, _ = HEADER.unpack_from(data)
    body_at = HEADER_BYTES + name_size + metadata_size
    return bool(crc32(data[HEADER_BYTES + name_size : body_at]) == metadata_crc and crc32c(data[body_at:]) == body_crc)
