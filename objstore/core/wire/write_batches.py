"""Batches of small writes, from a proxy or a daemon (>) to an object or container server (<).

The batches travel as frames on an upgraded connection, the write channel. A server without the protocol responds with
another status than 101, and the caller then uses HTTP.

    > WRITES / HTTP/1.1, with Upgrade: objstore-writes/1
    < 101

A frame consists of two little-endian 32-bit lengths, a JSON head, and the bodies of its records in order:

    > [[confirmed id, …], [[lane, [[id, body size, fields], …]], …]]
    < [[id, status, headers], …]

A lane names what its records are committed to: a drive for objects, and a database for rows (write_records.py). The
caller numbers its records, and has at most one batch in flight in each lane. Results of different lanes return in any
order. The status DECLINED means that nothing was stored, and that the caller must send the write as an HTTP request.

An object server sends no container update for a record. The caller delivers the row and then confirms the record's id.
The server stores the row as an async pending if the confirmation does not arrive.
"""

import json
import struct
from collections.abc import Iterable, Mapping, Sequence
from json.encoder import c_make_encoder, encode_basestring_ascii  # type: ignore[attr-defined]
from typing import Any

from objstore.core.pieces import coalesced

METHOD = "WRITES"
PROTOCOL = "objstore-writes/1"
DECLINED = 0
FRAME_BYTES_MAX = 16 << 20
"""The largest frame that either side accepts."""

Result = tuple[int, int, Mapping[str, str]]
"""The id of a record, its status and its response headers."""

_LENGTHS = struct.Struct("<II")
# JSONEncoder.encode() builds this encoder for every call, which takes longer than encoding a record.
# The type stubs omit c_make_encoder, because it belongs to CPython.
_encode = c_make_encoder(None, json.JSONEncoder().default, encode_basestring_ascii, None, ":", ",", False, False, False)
_from_json = json.JSONDecoder().raw_decode


class BadFrame(Exception):
    """A frame is too long or malformed. The connection cannot continue."""


def to_json(value: object) -> str:
    return "".join(_encode(value, 0))


def record_item(record_id: int, body_bytes: int, fields_json: str) -> str:
    return f"[{record_id},{body_bytes},{fields_json}]"


def lane_item(lane: str, record_items: Iterable[str]) -> str:
    return f"[{encode_basestring_ascii(lane)},[{','.join(record_items)}]]"


def request_pieces(confirmed: Iterable[int], lane_items: Iterable[str], bodies: Sequence[bytes]) -> list[bytes]:
    """Returns a frame in pieces, of which large bodies are not copied."""
    head = f"[[{','.join(map(str, confirmed))}],[{','.join(lane_items)}]]".encode("ascii")
    return coalesced([_LENGTHS.pack(len(head), sum(map(len, bodies))), head, *bodies])


def response_frame(results: Sequence[Result]) -> bytes:
    head = to_json(results).encode("ascii")
    return _LENGTHS.pack(len(head), 0) + head


class FrameScanner:
    """Splits received bytes into frames."""

    __slots__ = ("_head", "_pieces", "_missing_bytes")

    def __init__(self) -> None:
        self._head: bytes | None = None
        """The head of the frame whose bodies are in `_pieces`. If it is None, the pieces begin with a frame."""
        self._pieces: list[bytes] = []
        self._missing_bytes = 0

    @property
    def missing_body_bytes(self) -> int:
        """The number of bytes that would complete a frame whose head has arrived, or 0."""
        return 0 if self._head is None else self._missing_bytes

    def feed(self, data: bytes) -> list[tuple[Any, bytes]]:
        """Returns the parsed head and the bodies of each frame that this data completes. Raises BadFrame."""
        frames, start = [], 0
        if self._pieces:
            if len(data) < self._missing_bytes:
                self._pieces.append(data)
                self._missing_bytes -= len(data)
                return []
            pieces, head, self._pieces, self._head = self._pieces, self._head, [], None
            if head is None:
                data = b"".join([*pieces, data])
            else:
                start = self._missing_bytes
                frames.append((_parsed(head), b"".join([*pieces, data[:start]])))
        while start < len(data):
            head_start = end = bodies_start = start + _LENGTHS.size
            if head_start <= len(data):
                head_bytes, body_bytes = _LENGTHS.unpack_from(data, start)
                if head_bytes + body_bytes > FRAME_BYTES_MAX:
                    raise BadFrame(f"a frame is longer than {FRAME_BYTES_MAX} bytes")
                bodies_start += head_bytes
                end = bodies_start + body_bytes
            if end > len(data):
                if bodies_start <= len(data):
                    self._head, start = data[head_start:bodies_start], bodies_start
                self._pieces, self._missing_bytes = [data[start:]], end - len(data)
                break
            frames.append((_parsed(data[head_start:bodies_start]), data[bodies_start:end]))
            start = end
        return frames


def _parsed(head: bytes) -> Any:
    try:
        return _from_json(head.decode("ascii"))[0]
    except ValueError, RecursionError:
        raise BadFrame("the head of a frame is not ASCII JSON") from None
