"""Notes: what the workers of one server remember of recent writes, in memory that they share.

A note need not outlast a request: it is forgotten when another takes its place in the table, and with the server.
"""

from __future__ import annotations

import hashlib
import mmap

from objstore.core.timestamp import Timestamp
from objstore.storage.layout import ObjectAddress

_SLOTS = 1 << 15
_BYTES = 8


class Notes:
    """A number for each key(); 0 where there is none. Made before the workers are forked."""

    def __init__(self) -> None:
        self._keys = memoryview(mmap.mmap(-1, _SLOTS * _BYTES)).cast("Q")
        self._values = memoryview(mmap.mmap(-1, _SLOTS * _BYTES)).cast("d")

    def __getitem__(self, key: int) -> float:
        return self._values[key % _SLOTS] if self._keys[key % _SLOTS] == key else 0.0

    def __setitem__(self, key: int, value: float) -> None:
        self._values[key % _SLOTS] = value
        self._keys[key % _SLOTS] = key


def key(address: ObjectAddress, stamp: Timestamp, *what: str | int) -> int:
    """Of a note about the write with this date."""
    text = ascii((address.device, address.policy_index, address.hash_hex, stamp.internal, what))
    return int.from_bytes(hashlib.blake2b(text.encode(), digest_size=_BYTES).digest())
