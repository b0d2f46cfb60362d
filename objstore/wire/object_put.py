"""PUT of an object, from a proxy (>) to an object server (<).

The proxy forwards the client's headers. The server stores metadata, system metadata and the headers in its
allowed_headers. A small body follows the head at once, with its MD5 as Etag. For any other body the proxy waits for 100
Continue, and values that are known only at the end follow the body as footers:

    > PUT /device/partition/account/container/object
    > Transfer-Encoding: chunked
    > Expect: 100-continue
    > X-Backend-Obj-Metadata-Footer: yes
    > X-Backend-Obj-Multipart-Mime-Boundary: <boundary>
    > X-Backend-Obj-Content-Length: <bytes of the object>    if the size is known
    > X-Backend-Obj-Multiphase-Commit: yes                   two phases, for erasure coding
    > X-Backend-Objstore-Crc: yes                            extension: the footers can have a CRC32C

    < 100 Continue                                           or an error (409, 412, 507) before any body is sent
    < X-Obj-Metadata-Footer: yes                             without it, the proxy sends the plain body or nothing
    < X-Obj-Multiphase-Commit: yes
    < X-Objstore-Crc: yes                                    extension: the CRC32C is verified and the Etag trusted
    < X-Objstore-Targets: yes                                extension: the footers may name more update targets
    < X-Objstore-Dates: yes                                  extension: they may set a later X-Objstore-Timestamp

    > --<boundary>
    > X-Document: object body
    >
    > <the object>
    > --<boundary>
    > X-Document: object metadata
    > Content-MD5: <of the next line, in hex>
    >
    > {"Etag": …, "X-Objstore-Body-Crc32c": …, "X-Object-Sysmeta-…": …}
    > --<boundary>--

    < 201 Created; 409 if the stored object is at least as new; 422 if the body or the footers fail verification

With two phases, the last line is an open --<boundary>, which ends the chunked body. A second 100 Continue reports that
all data is on disk, and a second chunked body with X-Document: put commit makes the object visible.

Lines end with CRLF. The CRLF before a boundary belongs to the boundary. shared_upload.py describes another extension.
"""

import hashlib
import json
from collections.abc import Iterable, Mapping
from typing import NamedTuple, Protocol

from objstore.core.errors import BadRequest, ClientDisconnected
from objstore.core.http.headers import is_true
from objstore.wire.header_values import Header
from objstore.wire.shared_upload import SHARED_MEMORY

SAME_WRITE = "x-objstore-same-write"
"""Marks a 409 whose cause is a copy of the same PUT, which was repeated or overtaken by replication."""
CRC_FOOTER = "X-Objstore-Body-Crc32c"
TIMESTAMP_FOOTER = "X-Objstore-Timestamp"
MAX_HEAD_BYTES = 4096
MAX_FOOTER_BYTES = 1 << 18
_PIECE_BYTES = 65536
_PROGRESS_DIGITS_MAX = 19
_CRLF = b"\r\n"


class Framing(NamedTuple):
    """The framing of a body with footers, as the head declares it. length is the object's size, or None if unknown."""

    boundary: str
    length: int | None
    has_crc: bool = True
    has_commit: bool = False

    def headers(self) -> list[tuple[str, str]]:
        found = [
            ("Transfer-Encoding", "chunked"),
            ("Expect", "100-continue"),
            ("X-Backend-Obj-Metadata-Footer", "yes"),
            ("X-Backend-Obj-Multipart-Mime-Boundary", self.boundary),
        ]
        if self.has_crc:
            found.append(("X-Backend-Objstore-Crc", "yes"))
        if self.length is not None:
            found.append(("X-Backend-Obj-Content-Length", str(self.length)))
        if self.has_commit:
            found.append(("X-Backend-Obj-Multiphase-Commit", "yes"))
        return found


def framing_of(header: Header) -> Framing | None:
    """Parses the framing from request headers. Returns None for a plain body. Raises BadRequest."""
    if not is_true(header("x-backend-obj-metadata-footer")):
        return None
    boundary = header("x-backend-obj-multipart-mime-boundary")
    if not boundary:
        raise BadRequest("X-Backend-Obj-Multipart-Mime-Boundary is missing")
    has_crc, has_commit = header("x-backend-objstore-crc"), header("x-backend-obj-multiphase-commit")
    return Framing(boundary, object_length(header), is_true(has_crc), is_true(has_commit))


def object_length(header: Header) -> int | None:
    """Returns the size of the object in a chunked body, if the sender has declared it."""
    text = header("x-backend-obj-content-length") or ""
    return int(text) if text.isascii() and text.isdigit() else None


class UploadCapabilities(NamedTuple):
    """The capabilities that a server announces in its 100 Continue.

    commit: It commits in two phases.
    footers: It accepts footers.
    crc: It trusts their Etag if they have a CRC32C.
    targets: It sends rows to update targets that the footers name.
    dates: It accepts a timestamp in the footers.
    """

    commit: bool = False
    footers: bool = False
    crc: bool = False
    targets: bool = False
    dates: bool = False

    def headers(self) -> list[tuple[str, str]]:
        return [(name, "yes") for name, is_offered in zip(_OFFERS, self, strict=True) if is_offered]

    @classmethod
    def of(cls, headers: Mapping[str, str]) -> UploadCapabilities:
        return cls(*[is_true(headers.get(name.lower())) for name in _OFFERS])


_OFFERS = (
    "X-Obj-Multiphase-Commit",
    "X-Obj-Metadata-Footer",
    "X-Objstore-Crc",
    "X-Objstore-Targets",
    "X-Objstore-Dates",
)


def mime_preamble(boundary: str) -> bytes:
    """Returns the bytes that precede the object."""
    return f"--{boundary}\r\nX-Document: object body\r\n\r\n".encode("latin-1")


def mime_epilogue(boundary: str, footers: Mapping[str, str], *, is_last: bool = True) -> bytes:
    """Returns the bytes that follow the object. is_last is False if a commit follows in a second chunked body."""
    document = json.dumps(footers).encode()
    checksum = hashlib.md5(document, usedforsecurity=False).hexdigest().encode()
    return b"\r\n--%b\r\nX-Document: object metadata\r\nContent-MD5: %b\r\n\r\n%b\r\n--%b%b" % (
        boundary.encode("latin-1"), checksum, document, boundary.encode("latin-1"), b"--" if is_last else _CRLF,
    )  # fmt: skip


def commit_document(boundary: str) -> bytes:
    """Returns the second chunked body of a PUT with two phases."""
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
    """Reads a body with footers. Call readinto() until it returns 0, then footers(), then finish()."""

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

    def await_commit(self, headers: Iterable[tuple[str, str]]) -> None:
        """Acknowledges the body and footers, and waits for the sender's commit in a second chunked body.

        `headers` are added to the 100 Continue. Raises ClientDisconnected if the commit does not arrive.
        """
        self.finish()
        self._source.begin_next_sequence([*UploadCapabilities(commit=True, footers=True).headers(), *headers])
        self._is_source_done = False
        self._buffer.clear()
        try:
            head = self._take_head()
        except BadFooters:
            raise ClientDisconnected from None
        if head.get("x-document") != "put commit":
            raise BadFooters("the second phase is not a put commit")

    def finish(self) -> None:
        """Reads the rest of the request, so that the connection can be reused."""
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
