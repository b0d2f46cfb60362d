"""RESERVE, by which an upload claims a part of a container's quota until its row counts.

    RESERVE /device/partition/account/container
        X-Backend-Objstore-Claim-Id: <id>                    a random number of ID_BITS bits
        X-Backend-Objstore-Claim: <bytes>
    201    X-Backend-Objstore-Claimed: <bytes> <objects>     the sum of the container's other live claims
           X-Backend-Objstore-Recent: <bytes> <objects> <milliseconds>
                                                             at least the sum of all its claims of the last RECENT_S,
                                                             and the time since the server began to record them
           X-Backend-Objstore-Totals: <id> <bytes> <objects> <bytes> <objects>
                                                             an id of that record, and the running totals of all its
                                                             claims and of the ended ones, modulo 2^52
    529    the server has no room for another claim

    RESERVE /device/partition/account/container
        X-Backend-Objstore-Claim-Id: <id>
        X-Backend-Objstore-Keep: <seconds>                   the claim ends after this time
    204
    404    the claim has ended, or the server has lost it in a restart

A claim ends by itself after LIFE_S. The server reads no database. See proxy/middleware/limits/upload_claim.py.
"""

import re
from collections.abc import Mapping

from objstore.core.errors import BadRequest
from objstore.core.quota import ClaimTotals, QuotaUsage, SeenClaims

RESERVE = "RESERVE"
CLAIM, CLAIM_ID, KEEP = "x-backend-objstore-claim", "x-backend-objstore-claim-id", "x-backend-objstore-keep"
ID_BITS = 52
LIFE_S = 60
RECENT_S = 600
"""Well above the two minutes by which the counts of an account can lag."""
_CLAIMED, _RECENT = "x-backend-objstore-claimed", "x-backend-objstore-recent"
_TOTALS = "x-backend-objstore-totals"
_is_number = re.compile("[0-9]{1,24}").fullmatch


def encode_seen(seen: SeenClaims) -> dict[str, str]:
    others, recent, age_s, totals = seen
    ((record_id, (granted, ended)),) = totals.items()
    return {
        _CLAIMED: f"{others.size_bytes} {others.count}",
        _RECENT: f"{recent.size_bytes} {recent.count} {int(age_s * 1000)}",
        _TOTALS: f"{record_id} {granted.size_bytes} {granted.count} {ended.size_bytes} {ended.count}",
    }


def decode_seen(headers: Mapping[str, str]) -> SeenClaims:
    """Raises BadRequest."""
    size_bytes, count, age_ms = numbers_in(headers.get(_RECENT), 3)
    record_id, *sums = numbers_in(headers.get(_TOTALS), 5)
    others = QuotaUsage(*numbers_in(headers.get(_CLAIMED), 2))
    totals = {record_id: ClaimTotals(QuotaUsage(*sums[:2]), QuotaUsage(*sums[2:]))}
    return SeenClaims(others, QuotaUsage(size_bytes, count), age_ms / 1000, totals)


def numbers_in(text: str | None, count: int) -> list[int]:
    """Parses a header of this message. Raises BadRequest."""
    words = (text or "").split(" ")
    if len(words) != count or not all(map(_is_number, words)):
        raise BadRequest(f"Invalid header of {RESERVE}: expected {count} whole numbers, but got {(text or '')[:80]!r}.")
    return [int(word) for word in words]
