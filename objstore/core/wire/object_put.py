"""The body of an object, from a proxy (>) to an object server (<).

A PUT has a plain body with its MD5 as Etag, or names a body that has been staged (staging.py). The proxy forwards the
client's headers. The server stores metadata, system metadata and the headers in its allowed_headers.

    > PUT /device/partition/account/container/object
    > X-Objstore-Body-Crc32c                                 of a fragment archive, which then needs no Etag
    < 201 Created; 409 if the stored object is at least as new; 422 if the body fails verification

The body of STAGE is framed, because its checksum is known only at its end, and follows it as a footer:

    > Transfer-Encoding: chunked
    > Expect: 100-continue
    > X-Backend-Obj-Multipart-Mime-Boundary: <boundary>
    > X-Backend-Obj-Content-Length: <bytes of the object>    if the size is known

    < 100 Continue

    > --<boundary>
    > X-Document: object body
    >
    > <the object>
    > --<boundary>
    > X-Document: object metadata
    > Content-MD5: <of the next line, in hex>
    >
    > {"X-Objstore-Body-Crc32c": …}
    > --<boundary>                                           the end of the chunked body

    < 100 Continue; 422 if the body or the footers fail verification

    > X-Document: put commit                                 the second phase, which is a second chunked body

Lines end with CRLF. The CRLF before a boundary belongs to the boundary. shared_upload.py describes how the object
bypasses the socket on one machine.
"""

import hashlib
import json
from collections.abc import Mapping
from typing import NamedTuple, Protocol

from objstore.core.errors import BadRequest, ClientDisconnected
from objstore.core.http.headers import is_true
from objstore.core.wire.header_values import Header
from objstore.core.wire.shared_upload import SHARED_MEMORY

SAME_WRITE = "x-objstore-same-write"
"""Marks a 409 whose cause is a copy of the same PUT, which was repeated or overtaken by replication."""
CRC_FOOTER = "X-Objstore-Body-Crc32c"
MAX_HEAD_BYTES = 4096
MAX_FOOTER_BYTES = 1 << 18
_PIECE_BYTES = 65536
_PROGRESS_DIGITS_MAX = 19
_CRLF = b"\r\n"


class Framing(NamedTuple):
    """The framing of a body with footers, as the head declares it. length is the object's size, or None if unknown."""

    boundary: str
    length: int | None

    def headers(self) -> list[tuple[str, str]]:
        found = [
            ("Transfer-Encoding", "chunked"),
            ("Expect", "100-continue"),
            ("X-Backend-Obj-Multipart-Mime-Boundary", self.boundary),
        ]
        if self.length is not None:
            found.append(("X-Backend-Obj-Content-Length", str(self.length)))
        return found


def framing_of(header: Header) -> Framing:
    """Parses the framing from request headers. Raises BadRequest."""
    boundary, length = header("x-backend-obj-multipart-mime-boundary"), header("x-backend-obj-content-length") or ""
    if not boundary:
        raise BadRequest("X-Backend-Obj-Multipart-Mime-Boundary is missing")
    return Framing(boundary, int(length) if length.isascii() and length.isdigit() else None)


def mime_preamble(boundary: str) -> bytes:
    """Returns the bytes that precede the object."""
    return f"--{boundary}\r\nX-Document: object body\r\n\r\n".encode("latin-1")


def mime_epilogue(boundary: str, footers: Mapping[str, str]) -> bytes:
    """Returns the bytes that follow the object."""
    document = json.dumps(footers).encode()
    checksum = hashlib.md5(document, usedforsecurity=False).hexdigest().encode()
    return b"\r\n--%b\r\nX-Document: object metadata\r\nContent-MD5: %b\r\n\r\n%b\r\n--%b\r\n" % (
        boundary.encode("latin-1"), checksum, document, boundary.encode("latin-1"),
    )  # fmt: skip


def commit_document(boundary: str) -> bytes:
    """Returns the chunked body of the second phase."""
    return f"X-Document: put commit\r\n\r\nput_commit_confirmation\r\n--{boundary}--".encode("latin-1")


class FramedBodySource(Protocol):
    """The part of http.body.RequestBody that this module uses."""

    def readinto(self, buffer: memoryview, /) -> int: ...

    def begin_next_sequence(self, headers: list[tuple[str, str]], /) -> None: ...


class BadFooters(BadRequest):
    """The footer document is missing or malformed."""


class FooterChecksumMismatch(Exception):
    """The footers do not match their Content-MD5."""


class FramedBody:
    """Reads a body with footers. Call readinto() until it returns 0, then footers(), then await_commit()."""

    def __init__(self, source: FramedBodySource, framing: Framing) -> None:
        """If the framing has the object's length, the data is not searched for the boundary."""
        self._source = source
        self._first = b"--" + framing.boundary.encode("latin-1")
        self._delimiter = _CRLF + self._first
        self._remaining = framing.length
        self._buffer = bytearray()
        self._is_source_done = False
        self._is_body_done = False
        self._is_begun = False

    def readinto(self, view: memoryview) -> int:
        """Reads at least one byte of the object into `view` and returns the count, or 0 at the end of the object."""
        if not self._is_begun:
            self._begin()
        if self._is_body_done:
            return 0
        return self._search(view) if self._remaining is None else self._count(view, self._remaining)

    def read_some(self, size: int) -> bytes:
        """Returns at most `size` bytes of the object, or b"" at its end."""
        block = bytearray(min(size, _PIECE_BYTES))
        return bytes(block[: self.readinto(memoryview(block))])

    def accepts_shared_memory(self) -> bool:
        """Reads the beginning, and returns whether lines of progress take the place of the object."""
        return is_true(self._begin().get(SHARED_MEMORY))

    def read_progress(self) -> int:
        """Reads the number of bytes that the sender has written to shared memory so far."""
        line = self._take_line() or b""
        if not line.isdigit() or len(line) > _PROGRESS_DIGITS_MAX:
            raise BadRequest("a line of progress is not a number of bytes")
        return int(line)

    def end_shared_object(self) -> None:
        """Proceeds to the footers after the last line of progress."""
        self._expect_delimiter()

    def _count(self, view: memoryview, remaining: int) -> int:
        """Reads from an object of known length, directly into `view`."""
        if remaining == 0:
            self._expect_delimiter()
            return 0
        count = self._take(view[:remaining]) or self._source.readinto(view[:remaining])
        if count == 0:
            raise ClientDisconnected(f"{remaining} bytes before the end of the object")
        self._remaining = remaining - count
        return count

    def _search(self, view: memoryview) -> int:
        """Reads from an object of unknown length up to the delimiter, holding back bytes that may begin it."""
        while True:
            ready = self._buffer.find(self._delimiter)
            if ready == 0:
                self._is_body_done = True
                return 0
            if ready < 0:
                # A carriage return near the end may begin the delimiter; everything before it is body.
                ready = self._buffer.find(b"\r", max(0, len(self._buffer) - len(self._delimiter) + 1))
                if ready < 0:
                    ready = len(self._buffer)
            if ready > 0:
                return self._take(view[:ready])
            if not self._fill():
                raise ClientDisconnected("the object is not followed by a boundary")

    def _take(self, view: memoryview) -> int:
        """Moves buffered bytes into `view` and returns their count."""
        count = min(len(self._buffer), len(view))
        if count:
            view[:count] = self._buffer[:count]
            del self._buffer[:count]
        return count

    def _expect_delimiter(self) -> None:
        while len(self._buffer) < len(self._delimiter):
            if not self._fill():
                raise ClientDisconnected("the MIME framing ends with the object")
        if not self._buffer.startswith(self._delimiter):
            raise BadRequest("the object is longer than X-Backend-Obj-Content-Length")
        self._is_body_done = True

    def footers(self) -> dict[str, str]:
        """Returns the footers, with lower-case names.

        Raises BadFooters if the document is missing or malformed, and FooterChecksumMismatch.
        """
        assert self._is_body_done, "the object's bytes come first"
        del self._buffer[: len(self._delimiter)]
        if self._take_line() is None:
            raise BadFooters("no footer document")
        head = self._take_head()
        document = self._take_until(self._delimiter, MAX_FOOTER_BYTES)
        if head.get("x-document") != "object metadata" or "content-md5" not in head:
            raise BadFooters("the second document is not object metadata with a Content-MD5")
        if hashlib.md5(document, usedforsecurity=False).hexdigest() != head["content-md5"].strip().lower():
            raise FooterChecksumMismatch
        return _headers_of(document)

    def await_commit(self) -> None:
        """Acknowledges the body and footers, and waits for the second phase.

        Raises ClientDisconnected if that does not arrive.
        """
        self.finish()
        self._source.begin_next_sequence([])
        self._is_source_done = False
        self._buffer.clear()
        try:
            head = self._take_head()
        except BadFooters:
            raise ClientDisconnected from None
        if head.get("x-document") != "put commit":
            raise BadFooters("the second phase is not a put commit")
        self.finish()

    def finish(self) -> None:
        """Reads the rest of the current phase."""
        while self._fill():
            if len(self._buffer) > MAX_FOOTER_BYTES:
                raise BadFooters("too much data follows the footers")

    def _begin(self) -> dict[str, str]:
        self._is_begun = True
        line = self._take_line()
        while line == b"":
            line = self._take_line()
        if line != self._first:
            raise BadRequest("the body does not begin with its boundary")
        return self._take_head()

    def _take_head(self) -> dict[str, str]:
        """Reads header lines up to an empty line."""
        head: dict[str, str] = {}
        while line := self._take_line():
            name, _, value = line.decode("latin-1").partition(":")
            head[name.strip().lower()] = value.strip()
        return head

    def _take_line(self) -> bytes | None:
        """Returns the next line without CRLF, or None at the closing '--' after a boundary."""
        while (end := self._buffer.find(_CRLF)) < 0:
            if self._buffer.startswith(b"--") and len(self._buffer) < 4 and self._is_source_done:
                return None
            if len(self._buffer) > MAX_HEAD_BYTES:
                raise BadRequest("a line of the MIME framing is too long")
            if not self._fill():
                raise BadFooters("the MIME framing ends early")
        line = bytes(self._buffer[:end])
        if line == b"--":
            return None
        del self._buffer[: end + 2]
        return line

    def _take_until(self, delimiter: bytes, limit: int) -> bytes:
        while (end := self._buffer.find(delimiter)) < 0:
            if len(self._buffer) > limit:
                raise BadFooters(f"the footers are longer than {limit} bytes")
            if not self._fill():
                raise BadFooters("the footer document ends early")
        document = bytes(self._buffer[:end])
        del self._buffer[: end + len(delimiter)]
        return document

    def _fill(self) -> bool:
        if self._is_source_done:
            return False
        block = bytearray(_PIECE_BYTES)
        count = self._source.readinto(memoryview(block))
        if count == 0:
            self._is_source_done = True
            return False
        self._buffer += memoryview(block)[:count]
        return True


def _headers_of(document: bytes) -> dict[str, str]:
    try:
        value = json.loads(document)
    except ValueError:
        raise BadFooters("the footers are not JSON") from None
    if not isinstance(value, dict):
        raise BadFooters("the footers are not a JSON object")
    return {str(name).lower(): str(text) for name, text in value.items()}
