"""The claims on quotas that a container server has granted (wire/quota_claim.py), in memory that its workers share.

A worker adds claims only to its own row, and reads the others afterwards, so of two concurrent claims at least one sees
the other. Any worker can end a claim. Nothing is locked, so a stopped worker cannot block the others.

The table also adds up the claims of the current and the previous period of RECENT_S, whatever became of them, and all
claims since its creation. Two names can share such a sum, which is only an upper bound anyway.
"""

import hashlib
import secrets
import time
from functools import cache

from objstore.core.quota import TOTAL_MODULUS, ClaimTotals, QuotaUsage, SeenClaims, wrapped_difference
from objstore.core.wire.quota_claim import ID_BITS, RECENT_S
from objstore.runtime.shared_memory.rows import Row, SharedRows

_CELLS, _SUMS = 4096, 1024
_ID, _NAME, _BYTES, _UNTIL, _CELL_WIDTH = range(5)
"""The fields of a cell. A row begins with the number of its cells that may be in use, and only those are read."""
_SUM_WIDTH = 3
"""A sum consists of its period, its bytes and its objects."""


class QuotaClaims:
    """The table. Create it before forking workers."""

    def __init__(self, cell_count: int = _CELLS) -> None:
        self._cell_count = cell_count
        self._sums_at = 1 + cell_count * _CELL_WIDTH
        self._totals_at = self._sums_at + 2 * _SUMS * _SUM_WIDTH
        self._rows = SharedRows(self._totals_at + 2 * _SUMS)
        self._id = secrets.randbits(ID_BITS)
        self._own: Row | None = None
        self._started_s = time.monotonic()

    def grant(self, name: str, claim_id: int, size_bytes: int, life_s: float) -> SeenClaims | None:
        """Records a claim for one object. Returns None if this worker's row is full."""
        now_s, digest = time.monotonic(), _digest(name)
        # The servers of one supervisor share the table, so a claim can arrive several times.
        if claim_id not in self._sizes(digest, now_s) and not self._add(digest, claim_id, size_bytes, now_s, life_s):
            return None
        # A claim gets its cell before it joins the total, so in this order a live one never passes for an ended one.
        granted = self._total(digest)
        sizes = [size for its_id, size in self._sizes(digest, now_s).items() if its_id != claim_id]
        others = QuotaUsage(sum(sizes), len(sizes))
        totals = ClaimTotals(granted, wrapped_difference(granted, others + QuotaUsage(size_bytes, 1)))
        return SeenClaims(others, self._recent(digest, now_s), now_s - self._started_s, {self._id: totals})

    def end(self, claim_id: int, after_s: float) -> bool:
        """Shortens a claim. Returns False if it is unknown or has ended."""
        now_s, is_live = time.monotonic(), False
        for row in self._rows.rows():
            if claim_id in (ids := _column(row, _ID)):
                at = 1 + ids.index(claim_id) * _CELL_WIDTH + _UNTIL
                is_live = is_live or row[at] > now_s
                row[at] = min(row[at], now_s + after_s)
        return is_live

    def _add(self, digest: int, claim_id: int, size_bytes: int, now_s: float, life_s: float) -> bool:
        own = self._own = self._rows.take() if self._own is None else self._own
        is_live = [until_s > now_s for until_s in _column(own, _UNTIL)]
        index = [*is_live, False].index(False)
        if index == self._cell_count:
            return False
        period = int(now_s // RECENT_S)
        if own[at := self._sum_at(digest, period)] != period:
            own[at + 1] = own[at + 2] = 0.0
        own[at], own[at + 1], own[at + 2] = float(period), own[at + 1] + size_bytes, own[at + 2] + 1
        at = 1 + index * _CELL_WIDTH
        own[at + _ID], own[at + _NAME], own[at + _BYTES] = float(claim_id), float(digest), float(size_bytes)
        own[at + _UNTIL] = now_s + life_s
        own[0] = 1.0 + max([index, *(each for each, is_used in enumerate(is_live) if is_used)])
        at = self._total_at(digest)
        own[at], own[at + 1] = float((int(own[at]) + size_bytes) % TOTAL_MODULUS), own[at + 1] + 1
        return True

    def _sizes(self, digest: int, now_s: float) -> dict[int, int]:
        """Returns the bytes of a name's live claims, by their ids."""
        return {
            int(claim_id): int(size)
            for row in self._rows.rows()
            for claim_id, name, size, until_s in zip(*(_column(row, at) for at in range(_CELL_WIDTH)), strict=False)
            if name == digest and until_s > now_s
        }

    def _recent(self, digest: int, now_s: float) -> QuotaUsage:
        places, oldest = [self._sum_at(digest, period) for period in range(2)], now_s // RECENT_S - 1
        sums = [(row[at + 1], row[at + 2]) for row in self._rows.rows() for at in places if row[at] >= oldest]
        return QuotaUsage(int(sum(size for size, _ in sums)), int(sum(count for _, count in sums)))

    def _total(self, digest: int) -> QuotaUsage:
        at, rows = self._total_at(digest), self._rows.rows()
        return QuotaUsage(sum(int(row[at]) for row in rows) % TOTAL_MODULUS, sum(int(row[at + 1]) for row in rows))

    def _total_at(self, digest: int) -> int:
        return self._totals_at + digest % _SUMS * 2

    def _sum_at(self, digest: int, period: int) -> int:
        return self._sums_at + (digest % _SUMS * 2 + period % 2) * _SUM_WIDTH


def _column(row: Row, field: int) -> list[float]:
    return list(row[1 + field : 1 + int(row[0]) * _CELL_WIDTH : _CELL_WIDTH])


def _digest(name: str) -> int:
    return int.from_bytes(hashlib.blake2b(name.encode("utf-8", "surrogateescape"), digest_size=6).digest())


@cache
def create() -> QuotaClaims:
    """Returns the process's table. Call it before forking, so that workers share it."""
    return QuotaClaims()
