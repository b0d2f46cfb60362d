"""Version 1 of the ring file format, which is Swift's default: a JSON header, then the table in the writer's byte
order.

    plaintext of the gzip member:
      0     4   R1NG
      4     2   big-endian 1
      6     4   big-endian J
      10    J   JSON: devs, part_shift, replica_count (rows), byteorder [, version] [, next_part_power]
                [, objstore_moves]
      10+J  …   rows of 2-byte device ids

ring_file.py calls this module. See doc/formats/rings.md.
"""

import math
import struct
import sys
from typing import Any

from objstore.ring.formats import header_json
from objstore.ring.formats.device_fields import fields_of
from objstore.ring.formats.gzip_member import GzipReader, GzipWriter
from objstore.ring.formats.table import bytes_of, check_assignment, checked_devices, full_table_bytes, rows_of
from objstore.ring.model import InvalidRing, Ring
from objstore.ring.moves import moves_fields, moves_of

VERSION = 1
_ID_BYTES = 2


def read(reader: GzipReader) -> Ring:
    """Reads the ring that follows the magic and the version. Raises InvalidRing."""
    fields = read_fields(reader)
    header = header_json.header_of(fields)
    row_count = math.ceil(header_json.replica_count(fields))
    byteorder = fields.get("byteorder", sys.byteorder)
    if byteorder not in ("little", "big"):
        raise InvalidRing(f"byteorder is {byteorder!r}: expected little or big")
    devices = checked_devices(fields.get("devs"))

    full = full_table_bytes(header.part_shift, row_count, _ID_BYTES)
    table = reader.read_up_to(full)
    row_bytes = full // row_count
    if len(table) < max(row_bytes, full - row_bytes + _ID_BYTES) or len(table) % _ID_BYTES:
        raise InvalidRing(f"has a table of {len(table)} bytes: expected {full}, or fewer if the last row is partial")
    reader.finish()
    rows = rows_of(table, header.part_shift, _ID_BYTES, byteorder)
    check_assignment(rows, devices)
    return Ring(header, rows, devices, moves_of(fields, rows, devices))


def read_fields(reader: GzipReader) -> dict[str, Any]:
    """Reads only the header. Raises InvalidRing."""
    (size,) = struct.unpack("!I", reader.read(4, "header's length"))
    header_json.check_size(size, "header")
    return header_json.parsed_object(reader.read(size, "header"), "header")


def write(writer: GzipWriter, ring: Ring) -> bytes:
    """Writes the rest of the file after the magic and the version, and returns the whole file.

    Raises InvalidRing if the ids do not fit into two bytes.
    """
    table = bytes_of(ring.rows, _ID_BYTES, sys.byteorder)
    header = header_json.written(
        {
            "byteorder": sys.byteorder,
            "devs": [None if device is None else fields_of(device) for device in ring.devices],
            "replica_count": len(ring.rows),
            **header_json.header_fields(ring.header),
            **moves_fields(ring.moves),
        }
    )
    writer.write(struct.pack("!I", len(header)) + header)
    writer.write(table)
    return writer.finish()
