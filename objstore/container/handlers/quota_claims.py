"""RESERVE, which begins or ends an upload's claim on a quota (wire/quota_claim.py)."""

from __future__ import annotations

from objstore.consistency.quota_claims import QuotaClaims
from objstore.http.status import TOO_MANY_BACKEND_REQUESTS, HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.wire.quota_claim import CLAIM, CLAIM_ID, CLAIMED, KEEP, LIFE_S, numbers_in


def reserve(claims: QuotaClaims, request: Request) -> Response:
    path = request.backend_path(4, 4)
    if (claim_id := request.header(CLAIM_ID)) is not None:
        claims.end(numbers_in(claim_id, 1)[0], numbers_in(request.header(KEEP), 1)[0])
        return Response(HTTPStatus.NO_CONTENT)
    granted = claims.grant(f"{path.account}/{path.container}", numbers_in(request.header(CLAIM), 1)[0], LIFE_S)
    if granted is None:
        return Response(TOO_MANY_BACKEND_REQUESTS)
    others = granted.others
    return Response(HTTPStatus.CREATED, {CLAIM_ID: str(granted.id), CLAIMED: f"{others.size_bytes} {others.count}"})
