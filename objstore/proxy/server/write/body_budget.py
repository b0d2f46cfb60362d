"""Decides which uploads a worker reads into memory, from where they travel as write records (batched_write.py)."""

from objstore.core.policy import ERASURE_CODING, PACKED_BYTES_MAX
from objstore.proxy.server.services import RingLocation

OBJECT_BYTES_MAX = 4 << 20
"""The largest erasure-coded object that is read whole. Hashing and encoding it occupies the event loop."""
HELD_BYTES_MAX = 64 << 20
"""The total size of the bodies that one worker holds. Their fragments and frames take a multiple of that."""


class BodyBudget:
    """The bodies that one worker holds. An upload that does not fit is streamed, so none ever waits for memory."""

    def __init__(self) -> None:
        self._held_bytes = 0

    def take(self, place: RingLocation, size_bytes: int) -> bool:
        """Reserves memory for a body that each drive will pack. If this succeeds, the caller must give it back."""
        parts = place.erasure.data_fragments if place.policy_type == ERASURE_CODING else 1
        if size_bytes > min(parts * PACKED_BYTES_MAX, OBJECT_BYTES_MAX):
            return False
        if self._held_bytes + size_bytes > HELD_BYTES_MAX:
            return False
        self._held_bytes += size_bytes
        return True

    def give_back(self, size_bytes: int) -> None:
        self._held_bytes -= size_bytes
