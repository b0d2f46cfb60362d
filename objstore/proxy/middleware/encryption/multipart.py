"""Decryption of multipart/byteranges responses. The parts are decrypted, and the framing is left unchanged.

    --boundary CRLF Content-Type: … CRLF Content-Range: bytes 5-9/100 CRLF CRLF  five bytes  CRLF --boundary …

The cipher preserves length, so the object server's framing is also correct for the plaintext. The input may be split at
any position. This module does no I/O.

Source: RFC 9110, section 14.6.
"""

import re
from collections.abc import Callable

from objstore.proxy.middleware.encryption.crypto import KeyStream
from objstore.proxy.middleware.encryption.crypto_meta import DecryptionError

HEAD_BYTES_MAX = 16384
_RANGE = re.compile(rb"\r\ncontent-range:[ \t]*bytes[ \t]+(\d{1,20})-(\d{1,20})/", re.IGNORECASE)
_BOUNDARY = re.compile(r';\s*boundary="?([^";]{1,200})"?', re.IGNORECASE)
_END_OF_HEAD = b"\r\n\r\n"


def boundary_of(content_type: str) -> str | None:
    """Returns the boundary of a multipart/byteranges content type, or None for any other type."""
    if not content_type.lower().startswith("multipart/byteranges"):
        return None
    found = _BOUNDARY.search(content_type)
    return found[1] if found else None


class MultipartStream:
    """A Transform for a multipart body. stream_at(offset) returns the object's key stream, starting at that offset."""

    __slots__ = ("_delimiter", "_stream_at", "_stream", "_left", "_head")

    def __init__(self, boundary: str, stream_at: Callable[[int], KeyStream]) -> None:
        self._delimiter = b"--" + boundary.encode("latin-1")
        self._stream_at = stream_at
        self._stream: KeyStream | None = None
        self._left = 0
        self._head = bytearray()

    def update(self, data: bytes | memoryview) -> bytes:
        copy = bytearray(data)
        self.apply(memoryview(copy))
        return bytes(copy)

    def apply(self, view: memoryview) -> None:
        """Decrypts in place. Raises DecryptionError for invalid framing, so that a misparsed body is never sent."""
        while len(view):
            if self._left:
                assert self._stream is not None
                part = view[: self._left]
                self._stream.apply(part)
                self._left -= len(part)
                view = view[len(part) :]
            else:
                view = self._read_head(view)

    def _read_head(self, view: memoryview) -> memoryview:
        """Consumes as much of a part's headers as is available, and returns the rest of the view."""
        known = len(self._head)
        self._head += view[:HEAD_BYTES_MAX]
        end = self._head.find(_END_OF_HEAD, max(0, known - len(_END_OF_HEAD) + 1))
        if end < 0:
            if len(self._head) >= HEAD_BYTES_MAX:
                raise DecryptionError("the headers of a part of a multipart response are missing or too long")
            return view[len(view) :]
        head = bytes(self._head[: end + len(_END_OF_HEAD)])
        self._head.clear()
        self._begin_part(head)
        return view[len(head) - known :]

    def _begin_part(self, head: bytes) -> None:
        found = _RANGE.search(head)
        if not head.lstrip(b"\r\n").startswith(self._delimiter + b"\r\n") or found is None:
            raise DecryptionError("a part of a multipart response has invalid framing")
        first, last = int(found[1]), int(found[2])
        if last < first:
            raise DecryptionError("a part of a multipart response has an empty range")
        self._stream = self._stream_at(first)
        self._left = last - first + 1
