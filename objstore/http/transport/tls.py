"""TLS on top of a PlainStream, using the ssl module's memory BIOs, so that the underlying sockets stay the same.

A server performs the handshake during its first reads, under the deadline of the first head. A client completes the
handshake before it sends anything. sendfile and splice fall back to reading and sending, because the bytes must be
encrypted.
"""

import contextlib
import os
import ssl
from collections.abc import Sequence

from objstore.http.transport.stream import PlainStream
from objstore.runtime.green import monotonic

_CIPHERTEXT_BYTES = 65536
_PLAINTEXT_BYTES = 65536


def server_context(cert_file: str, key_file: str | None) -> ssl.SSLContext:
    """Returns a server context for TLS 1.2 and later with HTTP/1.1. Raises OSError if the files are not a valid
    pair."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.load_cert_chain(cert_file, key_file)
    context.set_alpn_protocols(["http/1.1"])
    return context


class TlsStream:
    """A PeerStream over TLS. SSLError is an OSError, so callers see a TLS failure as a broken connection."""

    __slots__ = (
        "fd",
        "watch",
        "_plain",
        "_received",
        "_produced",
        "_session",
        "_unsent",
        "_unreported",
        "_is_client",
        "_is_ended",
    )

    def __init__(self, plain: PlainStream, context: ssl.SSLContext, server_name: str | None = None) -> None:
        """server_name is the DNS name or IP address of the server for a client's stream, and None for a server's."""
        self.fd = plain.fd
        self.watch = plain.watch
        self._plain = plain
        self._received = ssl.MemoryBIO()
        self._produced = ssl.MemoryBIO()
        self._is_client = server_name is not None
        self._session = context.wrap_bio(
            self._received, self._produced, server_side=not self._is_client, server_hostname=server_name
        )
        self._unsent: bytes | memoryview = b""
        self._unreported = 0
        self._is_ended = False

    @property
    def version(self) -> str:
        """The negotiated protocol, such as TLSv1.3, or '' before the handshake."""
        return self._session.version() or ""

    def perform_handshake(self, deadline: float) -> None:
        """Performs the client's handshake, so that no request is sent before the server has been verified.

        The deadline is in monotonic seconds. Raises OSError, including ssl.SSLError, or TimedOut.
        """
        while not self.try_handshake(deadline):
            self.watch.wait_readable(deadline)

    def try_handshake(self, deadline: float) -> bool:
        """Works like perform_handshake(), but returns False instead of waiting for the server."""
        while True:
            is_done = False
            try:
                self._session.do_handshake()
                is_done = True
            except ssl.SSLWantReadError:
                pass
            except ssl.SSLError:
                # This sends the alert that tells the server the reason.
                self._flush()
                raise
            while not self._flush():
                self.watch.wait_writable(deadline)
            if is_done:
                return True
            data = self._plain.try_recv(_CIPHERTEXT_BYTES)
            if data is None:
                return False
            if not data:
                raise ConnectionResetError("closed during the TLS handshake")
            self._received.write(data)

    def try_recv(self, size: int) -> bytes | None:
        if self._is_ended:
            return self._plain.try_recv(size)
        buffer = bytearray(size)
        count = self.try_recv_into(memoryview(buffer))
        return None if count is None else bytes(buffer[:count])

    def try_recv_into(self, view: memoryview) -> int | None:
        if not view:
            return 0
        while True:
            try:
                return int(self._session.read(len(view), view))
            except ssl.SSLWantReadError:
                pass
            except ssl.SSLZeroReturnError:
                return 0
            except ssl.SSLEOFError:
                # Without a close_notify, a body may have been truncated. A request's framing detects that, but a
                # response may be delimited only by the end of its connection.
                if self._is_client:
                    raise
                return 0
            finally:
                self._flush()
            data = self._plain.try_recv(_CIPHERTEXT_BYTES)
            if data is None:
                return None
            if data:
                self._received.write(data)
            else:
                self._received.write_eof()

    def try_send(self, data: bytes | bytearray | memoryview, flags: int = 0) -> int:
        if not self._flush():
            return 0
        try:
            taken = self._session.write(memoryview(data)[:_PLAINTEXT_BYTES]) if len(data) else 0
        except ssl.SSLWantReadError:
            return 0
        self._flush()
        return taken

    def try_send_pieces(self, pieces: Sequence[bytes | memoryview]) -> int:
        """Reports bytes as sent only when the kernel has all of their ciphertext, so that the caller keeps waiting for
        the socket until then. After a result of 0, the next call must begin with the same bytes."""
        if not self._unreported:
            self._unreported = self.try_send(next((piece for piece in pieces if piece), b""))
        if not self._flush():
            return 0
        sent, self._unreported = self._unreported, 0
        return sent

    def is_silent(self) -> bool:
        # Session tickets arrive between responses, and would look like data below TLS.
        try:
            return self.try_recv(1) is None
        except OSError:
            return False

    def _flush(self) -> bool:
        """Sends the session's pending output and returns whether all of it was sent."""
        if self._produced.pending:
            self._unsent = bytes(self._unsent) + self._produced.read()
        if self._unsent:
            view = memoryview(self._unsent)
            self._unsent = view[self._plain.try_send(view) :]
        return not self._unsent

    def wait_readable(self, deadline: float) -> None:
        self.watch.wait_readable(deadline)

    def wait_writable(self, deadline: float) -> None:
        self.watch.wait_writable(deadline)

    def recv(self, size: int, timeout_s: float) -> bytes:
        while True:
            data = self.try_recv(min(size, _PLAINTEXT_BYTES))
            if data is not None:
                return data
            self.watch.wait_readable(monotonic() + timeout_s)

    def recv_into(self, view: memoryview, timeout_s: float) -> int:
        while True:
            count = self.try_recv_into(view)
            if count is not None:
                return count
            self.watch.wait_readable(monotonic() + timeout_s)

    def send(self, data: bytes | bytearray | memoryview, timeout_s: float, flags: int = 0) -> None:
        view = memoryview(data)
        while view or self._unsent:
            taken = self.try_send(view)
            view = view[taken:]
            if self._unsent:
                self.watch.wait_writable(monotonic() + timeout_s)
            elif view and not taken:
                raise ConnectionError("the TLS session accepts no data")

    def sendfile(self, fd: int, offset: int, count: int, timeout_s: float) -> None:
        while count:
            data = os.pread(fd, min(count, _PLAINTEXT_BYTES), offset)
            if not data:
                raise EOFError(f"the file ends {count} bytes early")
            self.send(data, timeout_s)
            offset += len(data)
            count -= len(data)

    def send_pipe(self, pipe_fd: int, count: int, timeout_s: float) -> None:
        while count:
            data = os.read(pipe_fd, min(count, _PLAINTEXT_BYTES))
            if not data:
                raise EOFError(f"the pipe ends {count} bytes early")
            self.send(data, timeout_s)
            count -= len(data)

    def shut_down_writing(self) -> None:
        """Ends the session. try_recv() then returns ciphertext for the caller to discard, because OpenSSL fails on data
        that follows a close_notify, and the resulting reset could destroy the response."""
        self._is_ended = True
        with contextlib.suppress(ssl.SSLError):
            self._session.unwrap()
        self._flush()
        self._plain.shut_down_writing()

    def shut_down(self) -> None:
        self._plain.shut_down()

    def close(self) -> None:
        self._plain.close()

    def abort(self) -> None:
        self._plain.abort()
