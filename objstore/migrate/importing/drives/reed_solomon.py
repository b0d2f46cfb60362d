"""MinIO's Reed-Solomon code. The module is pure.

The bytes at one offset of all shards are the values of a polynomial over GF(256) at 0, 1, 2 and so on, and the data
shards come first. Any k shards therefore give any other one by Lagrange's interpolation.
"""

from collections.abc import Mapping
from functools import cache, lru_cache
from itertools import accumulate

_POLYNOMIAL = 0x11D
_ORDER = 255
_POWERS = list(accumulate(range(1, _ORDER), lambda x, _: x << 1 ^ (_POLYNOMIAL if x & 0x80 else 0), initial=1))
_LOGARITHMS = {power: exponent for exponent, power in enumerate(_POWERS)}


def interpolated(pieces: Mapping[int, bytes], index: int) -> bytes:
    """Returns the piece of one shard, given k pieces of equal length by the index of their shards, from 0."""
    if index in pieces:
        return pieces[index]
    total, size_bytes = 0, 0
    for piece, exponent in zip(pieces.values(), _coefficients(tuple(pieces), index), strict=True):
        total ^= int.from_bytes(piece.translate(_products(exponent)), "little")
        size_bytes = len(piece)
    return total.to_bytes(size_bytes, "little")


@lru_cache(maxsize=1024)
def _coefficients(sources: tuple[int, ...], target: int) -> list[int]:
    """Returns the logarithm of each source's coefficient."""
    return [
        sum(_LOGARITHMS[target ^ other] - _LOGARITHMS[source ^ other] for other in sources if other != source) % _ORDER
        for source in sources
    ]


@cache
def _products(exponent: int) -> bytes:
    """Returns the table that multiplies each byte with the element of this logarithm."""
    return bytes(byte and _POWERS[(_LOGARITHMS[byte] + exponent) % _ORDER] for byte in range(256))
