"""Records: an extension of SSYNC (ssync.py) that transfers many small objects in one frame. Pure.

    > X-Backend-Objstore-Records: yes                  in the request head
    < X-Backend-Objstore-Records: yes                  in the response head; without it, the extension is not used

The sender may then use two more kinds of line:

    > :PARTITION: <number>        among the offers or the updates: the partition of the following ones
    > :RECORDS: <length>          among the updates: a frame of that many bytes follows

A frame is a sequence of records, each of which stands for one subrequest. Integers are little-endian.

    4 bytes    the partition
    1 byte     the method: 0 for PUT, 1 for POST, 2 for DELETE
    4 bytes    the length of the name
    4 bytes    the length of the metadata
    4 bytes    the length of the body
    …          the name, /account/container/object in UTF-8
    …          the metadata in UTF-8: each lower-case header name and each value, followed by a NUL
    …          the body
"""

from __future__ import annotations

import re
import struct
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from objstore.core.http.headers import FIELD_NAME, title
from objstore.wire.replication.ssync import HEADERS_BYTES, BadLine

HEADER = "x-backend-objstore-records"
REQUESTED = (title(HEADER), "yes")
PARTITION, RECORDS = ":PARTITION: ", ":RECORDS: "
BODY_BYTES_MAX = 1 << 20
FRAME_BYTES_MAX = 4 << 20

_METHODS = ("PUT", "POST", "DELETE")
_HEAD = struct.Struct("<IBIII")
_METADATA = re.compile(rf"(?:{FIELD_NAME.pattern.replace('A-Z', '')}\0[^\0\r\n]*\0)*")
_NUMBER = re.compile(r"0|[1-9][0-9]{0,9}")


class Record(NamedTuple):
    """One transferred change.

    name: /account/container/object, as text.
    headers: The stored headers and x-timestamp, as WSGI strings by lower-case name.
    """

    partition: int
    method: str
    name: str
    headers: Mapping[str, str]
    body: bytes | memoryview = b""

    def encode(self) -> bytes | None:
        """Returns the record's bytes, or None if it exceeds the format and must be sent as a subrequest."""
        text = "".join([f"{name}\0{value}\0" for name, value in self.headers.items()])
        is_valid = text.count("\0") == 2 * len(self.headers) and _METADATA.fullmatch(text)
        if not is_valid or len(text) > HEADERS_BYTES // 2 or len(self.body) > BODY_BYTES_MAX:
            return None
        try:
            name, metadata = self.name.encode(), text.encode()
        except UnicodeEncodeError:
            return None
        head = _HEAD.pack(self.partition, _METHODS.index(self.method), len(name), len(metadata), len(self.body))
        return b"".join((head, name, metadata, self.body))


def parse_frame(frame: bytes) -> Iterator[Record]:
    """Yields the records of a frame, whose bodies are views of it. Raises BadLine."""
    view, at = memoryview(frame), 0
    while at < len(frame):
        try:
            partition, method, name_bytes, metadata_bytes, body_bytes = _HEAD.unpack_from(frame, at)
            name_at = at + _HEAD.size
            metadata_at = name_at + name_bytes
            body_at = metadata_at + metadata_bytes
            name, text = frame[name_at:metadata_at].decode(), frame[metadata_at:body_at].decode()
        except (struct.error, UnicodeDecodeError) as error:
            raise BadLine(f"invalid record at byte {at} of a frame: {error}") from None
        end = body_at + body_bytes
        is_bounded = end <= len(frame) and metadata_bytes <= HEADERS_BYTES and body_bytes <= BODY_BYTES_MAX
        if not is_bounded or method >= len(_METHODS) or (method and body_bytes) or not _METADATA.fullmatch(text):
            raise BadLine(f"invalid record at byte {at} of a frame")
        fields = iter(text.split("\0"))
        yield Record(partition, _METHODS[method], name, dict(zip(fields, fields, strict=False)), view[body_at:end])
        at = end


def number_in(line: str, prefix: str, most: int) -> int:
    """Returns the number of a :PARTITION: or :RECORDS: line. Raises BadLine."""
    text = line.removeprefix(prefix)
    if not _NUMBER.fullmatch(text) or int(text) > most:
        raise BadLine(f"expected a number up to {most}: {line[:80]!r}")
    return int(text)
