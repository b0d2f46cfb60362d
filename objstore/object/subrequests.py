"""The requests inside an SSYNC conversation (wire/ssync.py), as the handlers of the ordinary verbs take them.

Whatever stands there was sent by a peer and may be wrong or hostile: no server is called because of it, and a PUT must
say the MD5 of its body, which is checked before the file gets its name.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import TypeVar

from objstore.core.errors import BadRequest, ClientDisconnected
from objstore.core.headers import environ_key
from objstore.http.body import RequestBody
from objstore.http.request import Request
from objstore.wire.object_change import REPLICATED_HEADERS, REPLICATION
from objstore.wire.request import POLICY_INDEX
from objstore.wire.ssync import NO_COMMIT, Subrequest

A = TypeVar("A")
T = TypeVar("T")

DISCARD_BYTES = 1 << 18

_ETAG = re.compile(r"\"?[0-9a-fA-F]{32}\"?")
_ORDERS = ("x-backend-", "x-container-", "x-account-", "x-delete-at-", "x-if-", "if-")
"""Beginnings of headers that tell a server what to do, whom to call among it. No object is stored with them."""
_NOT_METADATA = frozenset(
    {"content-length", "content-type", "content-type-timestamp", "etag", "x-timestamp", NO_COMMIT}
)


class DetachableBody:
    """The body of an SSYNC request, for a reader that may outlive the request.

    After detach(), reads raise ClientDisconnected and no longer touch the connection.

    is_reading: Whether a read is waiting for the connection.
    """

    def __init__(self, source: RequestBody) -> None:
        self._source = source
        self._is_detached = False
        self.is_reading = False

    def detach(self) -> None:
        self._is_detached = True

    def readline(self, limit: int = -1) -> bytes:
        return self._read(self._source.readline, limit)

    def readinto(self, buffer: memoryview) -> int:
        return self._read(self._source.readinto, buffer)

    def _read(self, read: Callable[[A], T], argument: A) -> T:
        if self._is_detached:
            raise ClientDisconnected("the SSYNC session has ended")
        self.is_reading = True
        try:
            return read(argument)
        finally:
            self.is_reading = False


class LimitedBody:
    """The next `length` bytes of another body, as a body of their own."""

    def __init__(self, source: DetachableBody, length: int) -> None:
        self._source = source
        self.left = length

    def readinto(self, buffer: memoryview) -> int:
        if not self.left:
            return 0
        count = self._source.readinto(buffer[: self.left])
        if not count:
            raise ClientDisconnected(f"the conversation ends {self.left} bytes before the end of a body")
        self.left -= count
        return count

    def discard(self) -> None:
        """Pass over what nobody read."""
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
        raise BadRequest("footers have no place in a conversation")

    def begin_next_sequence(self, headers: list[tuple[str, str]]) -> None:
        raise BadRequest("footers have no place in a conversation")


def request_of(sub: Subrequest, device: str, partition: str, policy_index: int, body: LimitedBody) -> Request:
    """As the handlers of the ordinary verbs take it. Raises BadRequest."""
    if sub.method == "PUT" and not _ETAG.fullmatch(sub.headers.get("etag", "")):
        raise BadRequest("the ETag of the body is missing")
    metadata = [name for name in sub.headers if name not in _NOT_METADATA and not name.startswith(_ORDERS)]
    if any(" " in name for name in metadata):
        raise BadRequest("a header name with a space")
    environ: dict[str, object] = {
        environ_key(name): sub.headers[name]
        for name in (*metadata, "x-timestamp", "content-type", "content-type-timestamp", "etag")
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
