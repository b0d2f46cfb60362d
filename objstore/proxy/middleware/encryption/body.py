"""Streaming encryption of request bodies as the proxy reads them, and decryption of response bodies as they are sent.

An encrypted body cannot be spliced from socket to socket. It still arrives in pipe-sized pieces, and each piece is
decrypted in one buffer per request and sent from there.
"""

import hashlib
import os
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Protocol

from objstore.core.errors import EtagMismatch
from objstore.http.body import BodySink, RequestBody
from objstore.proxy.middleware.encryption.crypto import KeyStream

BUFFER_BYTES = 1 << 17
"""Small enough to stay in a core's L2 cache, and large enough to amortize the cost of a call."""


class Transform(Protocol):
    """A streaming transformation that preserves the length of the data."""

    def update(self, data: bytes | memoryview) -> bytes: ...

    def apply(self, view: memoryview) -> None:
        """Transforms the bytes in place."""


class EncryptingBody:
    """The wsgi.input of a PUT. It returns the client's body encrypted, and tracks the plaintext's size and MD5.

    It also serves as the request's UploadFooters. seal(MD5 of the plaintext) returns the headers to store. It is not
    called for an empty body, which is stored unencrypted.
    """

    __slots__ = ("_source", "_stream", "_etag", "_seal", "_unsealed", "_md5", "size")

    def __init__(
        self,
        source: RequestBody,
        stream: KeyStream,
        etag: str,
        seal: Callable[[str], Mapping[str, str]],
        unsealed: Mapping[str, str],
    ) -> None:
        """Wraps `source`.

        etag: The ETag that the client declared, or ''.
        unsealed: The headers to store if the body is empty.
        """
        self._source = source
        self._stream = stream
        self._etag = etag
        self._seal = seal
        self._unsealed = unsealed
        self._md5 = hashlib.md5(usedforsecurity=False)
        self.size = 0

    @property
    def etag(self) -> str:
        """The MD5 of the plaintext that has been read so far."""
        return self._md5.hexdigest()

    def footers(self) -> Mapping[str, str]:
        """Implements UploadFooters. Raises EtagMismatch if the plaintext does not match the client's ETag."""
        etag = self.etag
        if self._etag and self._etag != etag:
            raise EtagMismatch(self._etag, etag)
        return self._seal(etag) if self.size else self._unsealed

    def read(self, size: int = -1) -> bytes:
        return self._encrypt(self._source.read(size))

    def read_some(self, size: int) -> bytes:
        return self._encrypt(self._source.read_some(size))

    def readline(self, limit: int = -1) -> bytes:
        return self._encrypt(self._source.readline(limit))

    def readinto(self, buffer: memoryview) -> int:
        count = self._source.readinto(buffer)
        if count:
            view = buffer[:count]
            self._md5.update(view)
            self.size += count
            self._stream.apply(view)
        return count

    def begin_next_sequence(self, headers: list[tuple[str, str]]) -> None:
        self._source.begin_next_sequence(headers)

    def continue_with(self, headers: list[tuple[str, str]]) -> None:
        self._source.continue_with(headers)

    def _encrypt(self, data: bytes) -> bytes:
        self._md5.update(data)
        self.size += len(data)
        return self._stream.update(data)


class DecryptingBody:
    """A TransferBody that decrypts another body, which is ciphertext or ranges of ciphertext (multipart.py)."""

    __slots__ = ("_body", "_transform")

    def __init__(self, body: Iterable[bytes], transform: Transform) -> None:
        self._body = body
        self._transform = transform

    def transfer(self, sink: BodySink) -> None:
        transfer = getattr(self._body, "transfer", None)
        if transfer is not None:
            transfer(_DecryptingSink(sink, self._transform))
            return
        for piece in self:
            sink.send(piece)

    def __iter__(self) -> Iterator[bytes]:
        for piece in self._body:
            yield self._transform.update(piece)

    def close(self) -> None:
        close = getattr(self._body, "close", None)
        if close is not None:
            close()


class _DecryptingSink:
    """A BodySink that decrypts the bytes and passes them to the client's sink."""

    __slots__ = ("_sink", "_transform", "_buffer")

    def __init__(self, sink: BodySink, transform: Transform) -> None:
        self._sink = sink
        self._transform = transform
        self._buffer: memoryview | None = None

    def send(self, data: bytes | bytearray | memoryview) -> None:
        self._sink.send(self._transform.update(memoryview(data)))

    def sendfile(self, fd: int, offset: int, count: int) -> None:
        buffer = self._get_buffer()
        while count:
            received = os.preadv(fd, [buffer[: min(count, len(buffer))]], offset)
            if not received:
                raise EOFError(f"the file ends {count} bytes early")
            self._decrypt_and_send(buffer[:received])
            offset += received
            count -= received

    def splice(self, pipe_fd: int, count: int) -> None:
        buffer = self._get_buffer()
        while count:
            # All `count` bytes are already in the pipe (see BodySink), so this never blocks.
            received = os.readv(pipe_fd, [buffer[: min(count, len(buffer))]])
            if not received:
                raise EOFError(f"the pipe ends {count} bytes early")
            self._decrypt_and_send(buffer[:received])
            count -= received

    def _decrypt_and_send(self, view: memoryview) -> None:
        self._transform.apply(view)
        self._sink.send(view)

    def _get_buffer(self) -> memoryview:
        if self._buffer is None:
            self._buffer = memoryview(bytearray(BUFFER_BYTES))
        return self._buffer
