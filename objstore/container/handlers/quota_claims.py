"""RESERVE, which begins or ends an upload's claim on a quota (core/wire/quota_claim.py)."""

from objstore.backend.consistency.quota_claims import QuotaClaims
from objstore.core.wire.quota_claim import CLAIM, CLAIM_ID, KEEP, LIFE_S, encode_seen, numbers_in
from objstore.http.status import TOO_MANY_BACKEND_REQUESTS, HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response


def reserve(claims: QuotaClaims, request: Request) -> Response:
    path, (claim_id,) = request.backend_path(4, 4), numbers_in(request.header(CLAIM_ID), 1)
    if (keep := request.header(KEEP)) is not None:
        is_live = claims.end(claim_id, numbers_in(keep, 1)[0])
        return Response(HTTPStatus.NO_CONTENT if is_live else HTTPStatus.NOT_FOUND)
    seen = claims.grant(f"{path.account}/{path.container}", claim_id, numbers_in(request.header(CLAIM), 1)[0], LIFE_S)
    return Response(TOO_MANY_BACKEND_REQUESTS) if seen is None else Response(HTTPStatus.CREATED, encode_seen(seen))
