"""Converts the subrequests of an SSYNC session (wire/replication/ssync.py) into requests for the ordinary handlers.

Subrequests come from a peer, and may be wrong or malicious. They can never make this server call another one. A PUT
must carry the ETag of its body, and the body is verified before the object is committed. Only a fragment may lack the
ETag, which a sender does not know in advance if it rebuilds the fragment.
"""

import re
from collections.abc import Callable

from objstore.core.errors import BadRequest, ClientDisconnected
from objstore.core.http.headers import environ_key
from objstore.core.wire.fragments import NO_COMMIT
from objstore.core.wire.object_change import REPLICATED_HEADERS, REPLICATION
from objstore.core.wire.replication.ssync import Subrequest
from objstore.core.wire.request import POLICY_INDEX
from objstore.http.body import RequestBody
from objstore.http.wsgi.request import Request

DISCARD_BYTES = 1 << 18

ETAG_FORMAT = re.compile(r"\"?[0-9a-fA-F]{32}\"?")
_CONTROL_PREFIXES = ("x-backend-", "x-container-", "x-account-", "x-delete-at-", "x-if-", "if-")
"""The prefixes of headers that instruct a server, for example to call another one. They are never stored with an
object."""
_NOT_METADATA = frozenset(
    {"content-length", "content-type", "content-type-timestamp", "etag", "x-timestamp", NO_COMMIT}
)


class DetachableBody:
    """The body of an SSYNC request, for a reader that may outlive the request.

    After detach(), reads raise ClientDisconnected and no longer touch the connection.

    before_read: Is called before each read, and may sleep.
    is_reading: Whether a read is waiting for the connection.
    """

    def __init__(self, source: RequestBody, before_read: Callable[[], object] = bool) -> None:
        self._before_read = before_read
        self._source = source
        self._is_detached = False
        self.is_reading = False

    def detach(self) -> None:
        self._is_detached = True

    def readline(self, limit: int = -1) -> bytes:
        return self._read(self._source.readline, limit)

    def readinto(self, buffer: memoryview) -> int:
        return self._read(self._source.readinto, buffer)

    def _read[A, T](self, read: Callable[[A], T], argument: A) -> T:
        self._before_read()
        if self._is_detached:
            raise ClientDisconnected("the SSYNC session has ended")
        self.is_reading = True
        try:
            return read(argument)
        finally:
            self.is_reading = False


class LimitedBody:
    """A view of the next `length` bytes of another body. on_end: Is called when the last of them has been read."""

    def __init__(self, source: DetachableBody, length: int, on_end: Callable[[], object] = bool) -> None:
        self._on_end = on_end
        self._source = source
        self.left = length

    def readinto(self, buffer: memoryview) -> int:
        if not self.left:
            return 0
        count = self._source.readinto(buffer[: self.left])
        if not count:
            raise ClientDisconnected(f"the session ended {self.left} bytes before the end of a body")
        self.left -= count
        if not self.left:
            self._on_end()
        return count

    def discard(self) -> None:
        """Skips the unread rest of the body."""
        buffer = memoryview(bytearray(min(self.left, DISCARD_BYTES)))
        while self.left:
            self.readinto(buffer)

    def read(self, size: int = -1) -> bytes:
        buffer = bytearray(min(self.left, size) if size >= 0 else self.left)
        view = memoryview(buffer)
        filled = 0
        while filled < len(buffer):
            filled += self.readinto(view[filled:])
        return bytes(buffer)

    def read_some(self, size: int) -> bytes:
        buffer = bytearray(min(self.left, size))
        return bytes(buffer[: self.readinto(memoryview(buffer))])

    def readline(self, limit: int = -1) -> bytes:
        raise AssertionError("objects have no lines")

    def continue_with(self, headers: list[tuple[str, str]]) -> None:
        raise BadRequest("a subrequest of SSYNC has no interim responses")

    def begin_next_sequence(self, headers: list[tuple[str, str]]) -> None:
        raise BadRequest("a subrequest of SSYNC has no interim responses")


def is_metadata(name: str) -> bool:
    """Returns whether a replicated header is stored with the object as it is."""
    return name not in _NOT_METADATA and not name.startswith(_CONTROL_PREFIXES)


def request_of(
    sub: Subrequest,
    device: str,
    partition: str,
    policy_index: int,
    body: LimitedBody,
    *,
    is_erasure_coded: bool = False,
) -> Request:
    """Returns the request for an ordinary handler. Raises BadRequest."""
    is_rebuilt = is_erasure_coded and "etag" not in sub.headers
    if sub.method == "PUT" and not is_rebuilt and not ETAG_FORMAT.fullmatch(sub.headers.get("etag", "")):
        raise BadRequest("the ETag of the body is missing")
    metadata = list(filter(is_metadata, sub.headers))
    if any(" " in name for name in metadata):
        raise BadRequest("a header name contains a space")
    environ: dict[str, object] = {
        environ_key(name): sub.headers[name]
        for name in (*metadata, "x-timestamp", "content-type", "content-type-timestamp", "etag", NO_COMMIT)
        if name in sub.headers
    }
    environ |= {
        "REQUEST_METHOD": sub.method,
        "PATH_INFO": f"/{device}/{partition}{sub.path}",
        "CONTENT_LENGTH": str(sub.length),
        environ_key(REPLICATION): "True",
        environ_key(REPLICATED_HEADERS): " ".join(metadata),
        environ_key(POLICY_INDEX): str(policy_index),
        "wsgi.input": body,
    }
    return Request(environ)
