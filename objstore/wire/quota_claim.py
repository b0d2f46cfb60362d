"""RESERVE, by which an upload claims a part of a container's quota until its row counts. This is an extension.

    RESERVE /device/partition/account/container
        X-Backend-Objstore-Claim: <bytes>
    201    X-Backend-Objstore-Claim-Id: <id>
           X-Backend-Objstore-Claimed: <bytes> <objects>     the sum of the container's other claims
    529    the server has no room for another claim

    RESERVE /device/partition/account/container
        X-Backend-Objstore-Claim-Id: <id>
        X-Backend-Objstore-Keep: <seconds>                   the claim ends after this time
    204

A claim ends by itself after LIFE_S. The server reads no database. See middleware/limits/upload_claim.py.
"""

from __future__ import annotations

import re

from objstore.core.errors import BadRequest

RESERVE = "RESERVE"
CLAIM, CLAIM_ID = "x-backend-objstore-claim", "x-backend-objstore-claim-id"
CLAIMED, KEEP = "x-backend-objstore-claimed", "x-backend-objstore-keep"
LIFE_S = 60
_is_number = re.compile("[0-9]{1,24}").fullmatch


def numbers_in(text: str | None, count: int) -> list[int]:
    """Parses a header of this message. Raises BadRequest."""
    words = (text or "").split(" ")
    if len(words) != count or not all(map(_is_number, words)):
        raise BadRequest(f"Invalid header of {RESERVE}: expected {count} whole numbers, but got {(text or '')[:80]!r}.")
    return [int(word) for word in words]
