"""A piece of a large object: a byte range of one stored object, with the values that show whether it has changed."""

from collections.abc import Callable
from dataclasses import dataclass

from objstore.core.errors import DomainError
from objstore.core.http.ranges import ByteSpan
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.subrequest import SubResponse

_TEMPORARY = frozenset({HTTPStatus.BAD_GATEWAY, HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT})
"""The statuses of failed servers. A retry does not help after 500, as for a segment that cannot be decrypted."""


@dataclass(frozen=True, slots=True)
class SegmentPiece:
    """A byte range of a segment.

    path: /version/account/container/object, as a WSGI string.
    etag: The expected ETag of the object, without quotes.
    size: The expected size of the whole object.
    span: The bytes to read.
    limits: Where the object may lead if it is a reference itself (core/reference_limits.py).
    """

    path: str
    etag: str
    size: int
    span: ByteSpan
    limits: str = ""


Part = bytes | SegmentPiece
"""An element of a body: bytes that are already available, or a piece that has to be fetched."""


class SegmentFailed(DomainError):
    """A segment is unavailable or does not match the manifest. The client gets an error or a truncated body.

    status: The status of the response to the request for the segment, if that is the cause.
    """

    def __init__(self, path: str, why: str, status: int = 0) -> None:
        super().__init__(f"segment {path!r}: {why}")
        self.path = path
        self.why = why
        self.is_temporary = status in _TEMPORARY


Open = Callable[[SegmentPiece], SubResponse]
"""Returns a response whose body is exactly the piece. Raises SegmentFailed."""


def try_open(open_: Open, piece: SegmentPiece) -> SubResponse | DomainError:
    """Opens a piece. An error is returned, so that the caller can raise it when the piece is due to be sent."""
    try:
        return open_(piece)
    except DomainError as error:
        return error
