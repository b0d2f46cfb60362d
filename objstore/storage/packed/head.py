"""The head of a log: a small file through which the processes of a node learn what is durable.

The holder of the log's lock overwrites it after each sync, and readers never look beyond the end that it names. The
file itself is seldom synced. After a power failure it may be behind, and recovery moves it forward (recovery.py).
"""

from __future__ import annotations

import struct
from typing import NamedTuple
from zlib import crc32

HEAD = "head"
_FIELDS = struct.Struct("<QQQd?")
HEAD_BYTES = _FIELDS.size + 4


class Head(NamedTuple):
    """The content of the file.

    epoch: A random number that names the index. It changes whenever the index is rebuilt.
    end: The position (rows.py) up to which the log is durable.
    checkpoint: The position up to which the index covers the log.
    promised_s: The monotonic time after which no promise was given, so that writers need not look for older ones.
    is_rebuilding: Whether the index is incomplete. Nothing may be read or written until it is complete.
    """

    epoch: int
    end: int
    checkpoint: int
    promised_s: float
    is_rebuilding: bool = False

    def encode(self) -> bytes:
        fields = _FIELDS.pack(*self)
        return fields + crc32(fields).to_bytes(4, "little")

    @classmethod
    def decode(cls, data: bytes) -> Head | None:
        """Returns None if the data is damaged."""
        if len(data) != HEAD_BYTES or crc32(data[:-4]).to_bytes(4, "little") != data[-4:]:
            return None
        return cls(*_FIELDS.unpack_from(data))
