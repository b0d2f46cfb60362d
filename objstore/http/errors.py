"""Error → response: the one table. Servers and the proxy call error_response for whatever a handler raised."""

from __future__ import annotations

from collections.abc import Mapping

from objstore.core import errors
from objstore.core.errors import DomainError
from objstore.core.listing import OverLimit
from objstore.http.listing import NotAcceptable
from objstore.http.response import Response, plain
from objstore.http.status import CLIENT_CLOSED_REQUEST, HTTPStatus
from objstore.wire.object_read import CHANGED

_STATUS: tuple[tuple[type[Exception], int], ...] = (
    (errors.InvalidName, HTTPStatus.PRECONDITION_FAILED),
    (OverLimit, HTTPStatus.PRECONDITION_FAILED),
    (errors.BadRequest, HTTPStatus.BAD_REQUEST),
    (NotAcceptable, HTTPStatus.NOT_ACCEPTABLE),
    (errors.InvalidTimestamp, HTTPStatus.BAD_REQUEST),
    (errors.BodyTooLarge, HTTPStatus.REQUEST_ENTITY_TOO_LARGE),
    (errors.WrongBody, HTTPStatus.UNPROCESSABLE_ENTITY),
    (errors.ClientDisconnected, CLIENT_CLOSED_REQUEST),
    (errors.ClientTooSlow, HTTPStatus.REQUEST_TIMEOUT),
    (errors.Conflict, HTTPStatus.CONFLICT),
    (errors.LostPromise, HTTPStatus.PRECONDITION_FAILED),
    (errors.NotFound, HTTPStatus.NOT_FOUND),
    (errors.NameCollision, HTTPStatus.FORBIDDEN),
    (errors.Corrupt, HTTPStatus.NOT_FOUND),
    (errors.UnknownPolicy, HTTPStatus.SERVICE_UNAVAILABLE),
    (errors.LockTimeout, HTTPStatus.SERVICE_UNAVAILABLE),
    (errors.DeviceUnavailable, HTTPStatus.INSUFFICIENT_STORAGE),
)


def status_of(error: Exception) -> int | None:
    """The status for an error of the table, or None for one that nobody expected."""
    for kind, status in _STATUS:
        if isinstance(error, kind):
            return status
    return None


def error_response(error: Exception) -> Response | None:
    """The answer to an expected error; None for one that is a bug (the caller logs it and answers 500)."""
    status = status_of(error)
    if status is None:
        return None
    headers = {}
    timestamp = getattr(error, "timestamp", None)
    if timestamp is not None:
        headers[CHANGED] = timestamp.internal
    return plain(status, str(error), headers)


def refused(error: DomainError, headers: Mapping[str, str]) -> Response:
    """The answer to an error of the table, with headers of its own."""
    response = error_response(error)
    assert response is not None, "an error of the table"
    response.headers |= headers
    return response
