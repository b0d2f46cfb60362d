"""The claims on quotas that a container server has granted (wire/quota_claim.py), in memory that its workers share.

A worker adds claims only to its own row, and reads the others afterwards, so of two concurrent claims at least one sees
the other. Any worker can end a claim. Nothing is locked, so a stopped worker cannot block the others.
"""

from __future__ import annotations

import hashlib
import secrets
import time
from typing import NamedTuple

from objstore.core.quota import QuotaUsage
from objstore.runtime.shared_memory.rows import Row, SharedRows

_CELLS = 4096
_TOKEN, _NAME, _BYTES, _UNTIL, _CELL_WIDTH = range(5)
"""The fields of a cell. A row begins with the number of its cells that may be in use."""


class GrantedClaim(NamedTuple):
    """others: The sum of the other claims on the same container."""

    id: int
    others: QuotaUsage


class QuotaClaims:
    """The table. Create it before forking workers."""

    def __init__(self, cell_count: int = _CELLS) -> None:
        self._cell_count = cell_count
        self._rows = SharedRows(1 + cell_count * _CELL_WIDTH)
        self._own: Row | None = None

    def grant(self, name: str, size_bytes: int, life_s: float) -> GrantedClaim | None:
        """Records a claim for one object. Returns None if this worker's row is full."""
        own = self._own = self._rows.take() if self._own is None else self._own
        now_s = time.monotonic()
        is_live = [until_s > now_s for until_s in _column(own, _UNTIL)]
        index = [*is_live, False].index(False)
        if index == self._cell_count:
            return None
        token, digest, at = 1 + secrets.randbits(52), _digest(name), 1 + index * _CELL_WIDTH
        own[at + _TOKEN], own[at + _NAME], own[at + _BYTES] = float(token), digest, float(size_bytes)
        own[at + _UNTIL] = now_s + life_s
        own[0] = 1.0 + max([index, *(each for each, is_used in enumerate(is_live) if is_used)])
        sizes = [
            int(size)
            for row in self._rows.rows()
            for its_token, its_name, size, until_s in zip(
                *(_column(row, at) for at in range(_CELL_WIDTH)), strict=False
            )
            if its_name == digest and until_s > now_s and its_token != token
        ]
        return GrantedClaim(token, QuotaUsage(sum(sizes), len(sizes)))

    def end(self, claim_id: int, after_s: float) -> None:
        """Shortens a claim. An unknown one is ignored."""
        for row in self._rows.rows():
            if claim_id in (tokens := _column(row, _TOKEN)):
                at = 1 + tokens.index(claim_id) * _CELL_WIDTH + _UNTIL
                row[at] = min(row[at], time.monotonic() + after_s)


def _column(row: Row, field: int) -> list[float]:
    return list(row[1 + field : 1 + int(row[0]) * _CELL_WIDTH : _CELL_WIDTH])


def _digest(name: str) -> float:
    return float(int.from_bytes(hashlib.blake2b(name.encode("utf-8", "surrogateescape"), digest_size=6).digest()))


_shared: QuotaClaims | None = None


def create() -> QuotaClaims:
    """Returns the process's table, creating it on the first call. Call it before forking, so that workers share it."""
    global _shared
    if _shared is None:
        _shared = QuotaClaims()
    return _shared
