"""HighwayHash-256, which MinIO stores before each piece of a shard. The module is pure.

No library of it installs without a compiler. This code hashes only about two megabytes per second, so the import uses
it only where neither parity nor an ETag decides. The algorithm is that of github.com/google/highwayhash.
"""

import struct
from collections.abc import Iterable, Sequence
from functools import cache
from operator import itemgetter

HASH_BYTES = 32
_PI = "1415926535897932384626433832795028841971693993751058209749445923078164062862089986280348253421170679"
_LANES = struct.Struct("<4Q")
_HALVES = struct.Struct("<8I")
_LOW, _ALL = (1 << 32) - 1, (1 << 64) - 1
_FIRST = (0xDBE6D5D5FE4CCE2F, 0xA4093822299F31D0, 0x13198A2E03707344, 0x243F6A8885A308D3)
_SECOND = (0x3BD39E10CB0EF593, 0xC0ACF169B5F18A8C, 0xBE5466CF34E90C6C, 0x452821E638D01377)
_ZIPPER = (3, 12, 2, 5, 14, 1, 15, 0, 11, 4, 10, 13, 9, 6, 8, 7)
_zip_bytes = itemgetter(*_ZIPPER, *(16 + each for each in _ZIPPER))
_FINAL_ROUNDS = 10


def shard_hash(piece: bytes) -> bytes:
    """Returns the hash with MinIO's key."""
    return highway_hash(_shard_key(), piece)


@cache
def _shard_key() -> bytes:
    """The key is the hash of the first hundred decimals of pi, with a key of zeros."""
    return highway_hash(bytes(HASH_BYTES), _PI.encode())


def highway_hash(key: bytes, data: bytes) -> bytes:
    """key: 32 bytes."""
    state, whole = _HashState(_LANES.unpack(key)), len(data) - len(data) % _LANES.size
    state.absorb(_LANES.iter_unpack(data[:whole]))
    if whole < len(data):
        state.absorb_rest(data[whole:])
    return state.finish()


class _HashState:
    """Four vectors, each of four 64-bit lanes."""

    def __init__(self, key: Sequence[int]) -> None:
        self._mul0, self._mul1 = list(_FIRST), list(_SECOND)
        self._v0 = [start ^ lane for start, lane in zip(_FIRST, key, strict=True)]
        self._v1 = [start ^ _swapped(lane) for start, lane in zip(_SECOND, key, strict=True)]

    def absorb(self, packets: Iterable[Sequence[int]]) -> None:
        v0, v1, mul0, mul1 = self._v0, self._v1, self._mul0, self._mul1
        for packet in packets:
            for lane in (0, 1, 2, 3):
                second = v1[lane] = (v1[lane] + mul0[lane] + packet[lane]) & _ALL
                mul0[lane] ^= (second & _LOW) * (v0[lane] >> 32)
                first = v0[lane] = (v0[lane] + mul1[lane]) & _ALL
                mul1[lane] ^= (first & _LOW) * (second >> 32)
            _add_zipped(v0, v1)
            _add_zipped(v1, v0)

    def absorb_rest(self, rest: bytes) -> None:
        """rest: The last 1 to 31 bytes."""
        count, words = len(rest), len(rest) & ~3
        self._v0 = [(lane + (count << 32) + count) & _ALL for lane in self._v0]
        halves = ((half << count | half >> (32 - count)) & _LOW for half in _HALVES.unpack(_LANES.pack(*self._v1)))
        self._v1 = list(_LANES.unpack(_HALVES.pack(*halves)))
        packet = bytearray(rest[:words].ljust(_LANES.size, b"\0"))
        if count >= 16:
            packet[28:] = rest[-4:]
        elif tail := rest[words:]:
            packet[16:19] = tail[0], tail[len(tail) // 2], tail[-1]
        self.absorb([_LANES.unpack(packet)])

    def finish(self) -> bytes:
        for _ in range(_FINAL_ROUNDS):
            self.absorb([[_swapped(self._v0[lane]) for lane in (2, 3, 0, 1)]])
        lower, upper = (
            _LANES.pack(*((lane + factor) & _ALL for lane, factor in zip(*pair, strict=True)))
            for pair in ((self._v0, self._mul0), (self._v1, self._mul1))
        )
        return _reduced(lower[:16], upper[:16]) + _reduced(lower[16:], upper[16:])


def _add_zipped(target: list[int], source: list[int]) -> None:
    a, b, c, d = _LANES.unpack(bytes(_zip_bytes(_LANES.pack(*source))))
    target[:] = (target[0] + a) & _ALL, (target[1] + b) & _ALL, (target[2] + c) & _ALL, (target[3] + d) & _ALL


def _swapped(lane: int) -> int:
    return (lane >> 32 | lane << 32) & _ALL


def _reduced(lower: bytes, upper: bytes) -> bytes:
    """Reduces a polynomial of 254 bits modulo x^128 + x^2 + x."""
    high = int.from_bytes(upper, "little") & ((1 << 126) - 1)
    return (int.from_bytes(lower, "little") ^ high << 1 ^ high << 2).to_bytes(16, "little")
