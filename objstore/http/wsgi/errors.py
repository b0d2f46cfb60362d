"""The table that maps domain errors to HTTP responses. The servers and the proxy apply it to every handler's errors."""

from collections.abc import Mapping

from objstore.core import errors
from objstore.core.errors import DomainError
from objstore.core.listing import OverLimit
from objstore.core.timestamp import InvalidTimestamp
from objstore.core.wire.object_read import CHANGED
from objstore.core.wire.request import DAMAGED, DRIVE_FULL
from objstore.http.status import CLIENT_CLOSED_REQUEST, HTTPStatus
from objstore.http.wsgi.listing import NotAcceptable
from objstore.http.wsgi.response import TEXT, Response, plain, response_for_error

_STATUS: tuple[tuple[type[Exception], int], ...] = (
    (errors.InvalidName, HTTPStatus.PRECONDITION_FAILED),
    (OverLimit, HTTPStatus.PRECONDITION_FAILED),
    (errors.BadRequest, HTTPStatus.BAD_REQUEST),
    (NotAcceptable, HTTPStatus.NOT_ACCEPTABLE),
    (InvalidTimestamp, HTTPStatus.BAD_REQUEST),
    (errors.BodyTooLarge, HTTPStatus.REQUEST_ENTITY_TOO_LARGE),
    (errors.EtagMismatch, HTTPStatus.UNPROCESSABLE_ENTITY),
    (errors.ClientDisconnected, CLIENT_CLOSED_REQUEST),
    (errors.ClientTooSlow, HTTPStatus.REQUEST_TIMEOUT),
    (errors.Conflict, HTTPStatus.CONFLICT),
    (errors.LostPromise, HTTPStatus.PRECONDITION_FAILED),
    (errors.NotFound, HTTPStatus.NOT_FOUND),
    (errors.NameCollision, HTTPStatus.FORBIDDEN),
    (errors.Corrupt, HTTPStatus.NOT_FOUND),
    (errors.Damaged, HTTPStatus.SERVICE_UNAVAILABLE),
    (errors.UnknownPolicy, HTTPStatus.SERVICE_UNAVAILABLE),
    (errors.LockTimeout, HTTPStatus.SERVICE_UNAVAILABLE),
    (errors.PowerMismatch, HTTPStatus.SERVICE_UNAVAILABLE),
    (errors.StagedBodyMissing, HTTPStatus.SERVICE_UNAVAILABLE),
    (errors.DeviceUnavailable, HTTPStatus.INSUFFICIENT_STORAGE),
)


def status_of(error: Exception) -> int | None:
    """Returns the status for an error in the table, or None for an unexpected error."""
    for kind, status in _STATUS:
        if isinstance(error, kind):
            return status
    return None


def error_response(error: Exception) -> Response | None:
    """Returns the response to an expected error. For a bug it returns None, and the caller logs it and sends 500."""
    status = status_of(error)
    if status is None:
        return None
    if isinstance(error, errors.Damaged):
        return damaged(error)
    headers = {DRIVE_FULL: "yes"} if isinstance(error, errors.DriveFull) else {}
    timestamp = getattr(error, "timestamp", None)
    if timestamp is not None:
        headers[CHANGED] = timestamp.internal
    return plain(status, str(error), headers)


def damaged(error: errors.Damaged) -> Response:
    """Returns a 503 whose cause reaches S3 clients, and whose header tells other servers that it comes from damage."""
    response = response_for_error(HTTPStatus.SERVICE_UNAVAILABLE, error, TEXT)
    response.headers[DAMAGED] = "yes"
    return response


def refused(error: DomainError, headers: Mapping[str, str]) -> Response:
    """Returns the response to an error in the table, with additional headers."""
    response = error_response(error)
    assert response is not None, "an error of the table"
    response.headers |= headers
    return response
