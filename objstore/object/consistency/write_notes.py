"""A table of notes about recent writes, in memory that the workers of one server share.

A note has to last only as long as a request. It is lost when another note takes its slot, and when the server ends.
"""

from __future__ import annotations

import hashlib
import mmap

from objstore.core.timestamp import Timestamp
from objstore.storage.address import ObjectAddress

_SLOTS = 1 << 15
_BYTES = 8


class WriteNotes:
    """A mapping from key() to a number, with 0 for missing keys. It must be created before the workers are forked."""

    def __init__(self) -> None:
        self._keys = memoryview(mmap.mmap(-1, _SLOTS * _BYTES)).cast("Q")
        self._values = memoryview(mmap.mmap(-1, _SLOTS * _BYTES)).cast("d")

    def __getitem__(self, key: int) -> float:
        return self._values[key % _SLOTS] if self._keys[key % _SLOTS] == key else 0.0

    def __setitem__(self, key: int, value: float) -> None:
        self._values[key % _SLOTS] = value
        self._keys[key % _SLOTS] = key


def key(address: ObjectAddress, stamp: Timestamp, *what: str | int) -> int:
    """Returns the key of a note about the write with this timestamp."""
    text = ascii((address.device, address.policy_index, address.hash_hex, stamp.internal, what))
    return int.from_bytes(hashlib.blake2b(text.encode(), digest_size=_BYTES).digest())
