"""Version 2 of the ring file format: seekable sections with checksums, and drive ids of 2, 4 or 8 bytes.

    plaintext of the gzip member: R1NG, big-endian 2, then blobs (big-endian u64 length, bytes):
      swift/ring/metadata     JSON: part_shift, dev_id_bytes, replica_count (true value), version [, next_part_power]
                              [, objstore_moves]
      swift/ring/devices      JSON list of devices
      swift/ring/assignments  all rows, big-endian
      index                   JSON: section -> [compressed start, start, compressed end, end, "sha256", digest]
    then u64 position of the index in the plaintext, u64 position in the compressed file.

Sections begin and end at full flushes of the deflate stream. The last two numbers are stored blocks, so the last 31
bytes of a file have a fixed layout. A digest covers the length and the bytes of its blob. This module reads a file
sequentially, and checks the index at the end.

ring_file.py calls this module. See doc/formats/rings.md.
"""

import hashlib
import struct
from typing import Any

from objstore.ring.formats import header_json
from objstore.ring.formats.device_fields import fields_of
from objstore.ring.formats.gzip_member import GzipReader, GzipWriter
from objstore.ring.formats.table import (
    MAX_TABLE_BYTES,
    TYPECODES,
    bytes_of,
    check_assignment,
    checked_devices,
    full_table_bytes,
    rows_of,
)
from objstore.ring.model import InvalidRing, Ring
from objstore.ring.moves import moves_fields, moves_of

VERSION = 2
DEFAULT_ID_BYTES = 2
_METADATA = "swift/ring/metadata"
_DEVICES = "swift/ring/devices"
_ASSIGNMENTS = "swift/ring/assignments"
_DIGESTS = {"md5": hashlib.md5, "sha1": hashlib.sha1, "sha256": hashlib.sha256, "sha512": hashlib.sha512}
_PREAMBLE_BYTES = 6  # The magic and the version.
_LENGTH = struct.Struct("!Q")
_TAIL = struct.Struct("!QQ")
# This leaves space for the index, and for sections that later writers may add after the known ones.
_MAX_REST_BYTES = 1 << 20


class _Sections:
    """Reads blobs in file order, and keeps them with their positions until they can be checked against the index."""

    def __init__(self, reader: GzipReader) -> None:
        self._reader = reader
        self._position = _PREAMBLE_BYTES
        self._blobs: dict[str, tuple[int, int, bytes]] = {}

    def read(self, name: str, most: int) -> bytes:
        prefix = self._reader.read(_LENGTH.size, f"length of {name}")
        (size,) = _LENGTH.unpack(prefix)
        if size > most:
            raise InvalidRing(f"announces {size} bytes of {name}: the limit is {most}")
        data = self._reader.read(size, name)
        start = self._position
        self._position += _LENGTH.size + size
        self._blobs[name] = start, self._position, data
        return data

    def check(self) -> None:
        """Reads to the end of the file, and checks the position and digest of every section against the index."""
        rest = self._reader.read_up_to(_MAX_REST_BYTES)
        self._reader.finish()
        index = self._index(rest)
        for name, (start, end, data) in self._blobs.items():
            entry = index.get(name)
            if not isinstance(entry, list) or len(entry) != 6 or str(entry[4]) not in _DIGESTS:
                raise InvalidRing(f"the index has no usable entry of {name}: {repr(entry)[:120]}")
            if [entry[1], entry[3]] != [start, end]:
                raise InvalidRing(f"the index has {name} at {entry[1]}, but it is at {start}")
            digest = _DIGESTS[entry[4]](_LENGTH.pack(len(data)), usedforsecurity=False)
            digest.update(data)
            if digest.hexdigest() != entry[5]:
                raise InvalidRing(f"the checksum of {name} is wrong")

    def _index(self, rest: bytes) -> dict[str, Any]:
        if len(rest) < _LENGTH.size + _TAIL.size:
            raise InvalidRing("is truncated: it has no index")
        start = _TAIL.unpack_from(rest, len(rest) - _TAIL.size)[0] - self._position
        if not 0 <= start <= len(rest) - _TAIL.size - _LENGTH.size:
            raise InvalidRing("the position of the index is wrong")
        body = rest[start + _LENGTH.size : -_TAIL.size]
        if _LENGTH.unpack_from(rest, start) != (len(body),):
            raise InvalidRing("the length of the index is wrong")
        return header_json.parsed_object(body, "index")


def read(reader: GzipReader) -> Ring:
    """Reads the ring that follows the magic and the version. Raises InvalidRing."""
    sections = _Sections(reader)
    fields = header_json.parsed_object(sections.read(_METADATA, header_json.MAX_JSON_BYTES), _METADATA)
    header = header_json.header_of(fields)
    replicas = header_json.replica_count(fields)
    id_bytes = fields.get("dev_id_bytes", DEFAULT_ID_BYTES)
    if type(id_bytes) is not int or id_bytes not in TYPECODES:
        raise InvalidRing(f"dev_id_bytes is {id_bytes!r}: expected one of {sorted(TYPECODES)}")
    devices = checked_devices(header_json.parsed(sections.read(_DEVICES, header_json.MAX_JSON_BYTES), _DEVICES))

    table = sections.read(_ASSIGNMENTS, MAX_TABLE_BYTES)
    row_bytes = full_table_bytes(header.part_shift, 1, id_bytes)
    if len(table) < row_bytes or len(table) % id_bytes or abs(len(table) / row_bytes - replicas) >= 1:
        raise InvalidRing(f"has a table of {len(table)} bytes: expected {replicas:g} rows of {row_bytes}")
    sections.check()
    rows = rows_of(table, header.part_shift, id_bytes, "big")
    check_assignment(rows, devices)
    return Ring(header, rows, devices, moves_of(fields, rows, devices))


def read_fields(reader: GzipReader) -> dict[str, Any]:
    """Reads only the metadata. Unlike read(), this does not check it against the index. Raises InvalidRing."""
    return header_json.parsed_object(_Sections(reader).read(_METADATA, header_json.MAX_JSON_BYTES), _METADATA)


def write(writer: GzipWriter, ring: Ring, id_bytes: int) -> bytes:
    """Writes the rest of the file after the magic and the version, and returns the whole file.

    Raises InvalidRing if the ids do not fit into `id_bytes`.
    """
    table = bytes_of(ring.rows, id_bytes, "big")
    metadata = {
        "dev_id_bytes": id_bytes,
        "replica_count": ring.replica_count,
        **header_json.header_fields(ring.header),
        **moves_fields(ring.moves),
    }
    devices = [None if device is None else fields_of(device) for device in ring.devices]
    index = dict(
        (
            _write_section(writer, _METADATA, header_json.written(metadata)),
            _write_section(writer, _DEVICES, header_json.written(devices)),
            _write_section(writer, _ASSIGNMENTS, table),
        )
    )
    tail = _TAIL.pack(writer.plain_position, writer.compressed_position)
    body = header_json.written(index)
    writer.write(_LENGTH.pack(len(body)) + body)
    writer.flush()
    writer.write_stored(tail[:8])
    writer.write_stored(tail[8:])
    return writer.finish_stored()


def _write_section(writer: GzipWriter, name: str, data: bytes) -> tuple[str, list[int | str]]:
    """Writes a section between two flushes, so that a reader can seek to it. Returns its name and its index entry."""
    start = writer.compressed_position, writer.plain_position
    blob = _LENGTH.pack(len(data)) + data
    writer.write(blob)
    writer.flush()
    digest = hashlib.sha256(blob, usedforsecurity=False).hexdigest()
    return name, [*start, writer.compressed_position, writer.plain_position, "sha256", digest]
