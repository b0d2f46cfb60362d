"""Tells the failures of a copy that a retry may resolve from those that it will not."""

from objstore.client.errors import ClientError, RequestRefused
from objstore.http.status import RATE_LIMITED, HTTPStatus

DAMAGED = "the body does not match the source's ETag or checksum, so it may be damaged in the source"
_TRANSIENT = frozenset({
    HTTPStatus.NOT_FOUND, HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED,
    HTTPStatus.TOO_MANY_REQUESTS, RATE_LIMITED,
})  # fmt: skip


class NotCopyable(ClientError):
    """A failure that a retry will not resolve."""


def is_transient(error: ClientError) -> bool:
    """Returns whether listing the key again and repeating the work may resolve an error."""
    if not isinstance(error, RequestRefused):
        return not isinstance(error, NotCopyable)
    is_fault = error.status >= HTTPStatus.INTERNAL_SERVER_ERROR and error.status != HTTPStatus.NOT_IMPLEMENTED
    return is_fault or error.status in _TRANSIENT
