"""Passes the body of a response from the source to the destination, and computes its MD5 on the way."""

from __future__ import annotations

import hashlib
import http.client
import re
from collections.abc import Callable, Iterator

from objstore.client.errors import ClientError
from objstore.client.exchange import StreamingResponse

_PIECE_BYTES = 256 << 10
is_md5 = re.compile(r"[0-9a-f]{32}").fullmatch


class RelayedBody:
    """A request body that is read from a response. It can be sent only once.

    count: Is called with the size of each piece.
    """

    def __init__(self, response: StreamingResponse, count: Callable[[int], None] = lambda _: None) -> None:
        if response.size is None:
            raise ClientError("the source's response has no Content-Length")
        self.size = response.size
        self._response = response
        self._count = count
        self._md5 = hashlib.md5(usedforsecurity=False)
        self._is_used = False

    @property
    def md5(self) -> str:
        return self._md5.hexdigest()

    def pieces(self) -> Iterator[bytes]:
        """Raises ClientError if the source's body is incomplete, which also aborts the request to the destination."""
        if self._is_used:
            raise ClientError("the destination asked for the body a second time")
        self._is_used, left = True, self.size
        try:
            for piece in self._response.pieces(_PIECE_BYTES):
                self._md5.update(piece)
                self._count(len(piece))
                left -= len(piece)
                yield piece
        except (OSError, http.client.HTTPException) as error:
            raise ClientError(f"reading from the source failed: {str(error) or type(error).__name__}") from None
        if left:
            raise ClientError(f"the source's response ended {left} bytes early")


def md5_of(response: StreamingResponse) -> str:
    """Reads a body only for its digest. Raises ClientError."""
    body = RelayedBody(response)
    for _ in body.pieces():
        pass
    return body.md5
