"""Cache generations, through which every worker on a node learns immediately that a cached entry has changed.

All processes that are forked after create() share a table of 64-bit change tokens. The hash of a name selects its slot.
A process that changes an entity bumps the slot before and after the change. A cached entry is valid only while the slot
holds the token that was read before the entry was fetched. Two names that share a slot invalidate each other, which
costs only a fetch.

A bump stores a token that has never been used, instead of adding one, because concurrent increments can lose an update.
Slots are aligned and eight bytes wide, so a reader sees either the old token or the new one.
"""

import mmap
import os
import time
import zlib

_SLOTS = 1 << 15
_SLOT_BYTES = 8
_PID_SHIFT = 44
_CLOCK_MASK = (1 << _PID_SHIFT) - 1
_PID_MASK = (1 << 20) - 1


class Generations:
    """The shared table. current() and bump() never block and never fail."""

    def __init__(self, slot_count: int = _SLOTS) -> None:
        self._memory = mmap.mmap(-1, slot_count * _SLOT_BYTES)
        self.tokens = memoryview(self._memory).cast("Q")
        """The current generation in each slot. A caller that keeps slot_of(name) need not hash the name again."""
        self._slot_count = slot_count
        self._last = 0
        self.id = 1 + int.from_bytes(os.urandom(6))
        """Distinguishes the processes that share this table from all others."""

    def current(self, name: str) -> int:
        """Returns the current generation of a name. Read it before fetching the value to be cached."""
        return self.tokens[self.slot_of(name)]

    def bump(self, name: str) -> None:
        """Invalidates every cached entry of the name, in every process."""
        self.tokens[self.slot_of(name)] = self._fresh()

    def slot_of(self, name: str) -> int:
        # hash() is salted per process, so the workers of a spawned pool would disagree. crc32 is not.
        return zlib.crc32(name.encode("utf-8", "surrogateescape")) % self._slot_count

    def _fresh(self) -> int:
        ticks = (time.monotonic_ns() >> 4) & _CLOCK_MASK
        self._last = ticks if ticks > self._last else self._last + 1
        return (os.getpid() & _PID_MASK) << _PID_SHIFT | self._last & _CLOCK_MASK


_shared: Generations | None = None


def create() -> Generations:
    """Returns this process's table, which the first call creates.

    Call this before forking, so that workers share it.
    """
    global _shared
    if _shared is None:
        _shared = Generations()
    return _shared
