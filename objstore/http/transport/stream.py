"""A connected socket for the server and the client. Each call tries first, and waits only if it would block.

The sockets are instances of the C class `_socket.socket`. The standard library's class may have been patched for other
libraries (green.patch_sockets), and would then wait in its own, more expensive way. Methods raise OSError if the peer
is gone, or TimedOut. timeout_s limits each single wait for progress and is used only if a wait is needed.
"""

import _socket
import os
import struct
from collections.abc import Sequence
from contextlib import suppress
from typing import Protocol

from objstore.runtime.concurrency.watch import Watch
from objstore.runtime.green import TimedOut, monotonic
from objstore.runtime.net.listen import format_address

_NO_LINGER = struct.pack("ii", 1, 0)
MORE = _socket.MSG_MORE
"""The flag for a send that another follows at once, so that the kernel can put both into one packet."""

_SENDFILE_BYTES = 1 << 20
"""The most bytes per sendfile call, so that a green thread with a large cached file lets others run in between."""

_BULK_BYTES, _BULK_BYTES_MAX = 1 << 18, 1 << 21
"""A reader that wants at least the first number of bytes is not woken for every packet, but when all of them or the
second number have arrived."""
_BULK_WAIT_S = 0.2
"""The longest time that such a reader waits for them."""


class Stream(Protocol):
    """The interface that TLS and plain connections share."""

    fd: int
    watch: Watch

    def try_recv(self, size: int) -> bytes | None:
        """Returns the available bytes, b"" if the peer has closed, or None if nothing is available."""

    def try_recv_into(self, view: memoryview) -> int | None: ...

    def try_send(self, data: bytes | bytearray | memoryview, flags: int = 0) -> int:
        """Returns how many bytes the kernel accepted, which is 0 if its buffer is full."""

    def wait_readable(self, deadline: float) -> None: ...

    def wait_writable(self, deadline: float) -> None: ...

    def recv(self, size: int, timeout_s: float) -> bytes: ...

    def recv_into(self, view: memoryview, timeout_s: float) -> int: ...

    def send(self, data: bytes | bytearray | memoryview, timeout_s: float, flags: int = 0) -> None:
        """Sends all of the data."""

    def sendfile(self, fd: int, offset: int, count: int, timeout_s: float) -> None:
        """Sends count bytes of a file. Raises EOFError if the file is shorter."""

    def send_pipe(self, pipe_fd: int, count: int, timeout_s: float) -> None:
        """Sends count bytes that are already in a pipe."""

    def shut_down_writing(self) -> None: ...

    def shut_down(self) -> None:
        """Makes every current and future wait or call on the stream fail."""

    def close(self) -> None: ...


class PeerStream(Stream, Protocol):
    """A Stream with the additional methods that the pooled client needs."""

    def abort(self) -> None:
        """Closes the stream and discards the data that the kernel has not delivered yet."""

    def try_send_pieces(self, pieces: Sequence[bytes | memoryview]) -> int: ...

    def is_silent(self) -> bool:
        """Returns whether the peer has neither closed nor sent anything.

        Otherwise the stream must be discarded, because this check may have consumed data.
        """


class RequestStream(Protocol):
    """The part of a Stream that reading a request body needs. Wrappers such as MinimumRateBody implement it too."""

    def recv(self, size: int, timeout_s: float) -> bytes: ...

    def recv_into(self, view: memoryview, timeout_s: float) -> int: ...

    def send(self, data: bytes | bytearray | memoryview, timeout_s: float) -> None: ...


class PlainStream:
    __slots__ = ("fd", "watch", "_socket")

    def __init__(self, connected: _socket.socket) -> None:
        """Takes ownership of a connected, non-blocking socket."""
        self._socket = connected
        self.fd = connected.fileno()
        self.watch = Watch(self.fd)

    def error_code(self) -> int:
        """Returns the socket's pending errno, or 0 if there is none."""
        return int(self._socket.getsockopt(_socket.SOL_SOCKET, _socket.SO_ERROR))

    def local_address(self) -> str:
        """Returns host:port of this end of a TCP connection."""
        host, port = self._socket.getsockname()[:2]
        return format_address((host.removeprefix("::ffff:"), port))

    def try_recv(self, size: int) -> bytes | None:
        try:
            return self._socket.recv(size)
        except BlockingIOError, InterruptedError:
            return None

    def try_recv_into(self, view: memoryview) -> int | None:
        try:
            return self._socket.recv_into(view)
        except BlockingIOError, InterruptedError:
            return None

    def peek(self, size: int = 1) -> bytes | None:
        """Works like try_recv(), but does not consume the bytes."""
        try:
            return self._socket.recv(size, _socket.MSG_PEEK)
        except BlockingIOError, InterruptedError:
            return None

    def is_silent(self) -> bool:
        try:
            return self.peek() is None
        except OSError:
            return False

    def try_send(self, data: bytes | bytearray | memoryview, flags: int = 0) -> int:
        try:
            return self._socket.send(data, flags)
        except BlockingIOError, InterruptedError:
            return 0

    def try_send_pieces(self, pieces: Sequence[bytes | memoryview]) -> int:
        """Works like try_send() on several pieces in one call, so that chunk framing needs no packets of its own."""
        try:
            return self._socket.sendmsg(pieces)
        except BlockingIOError, InterruptedError:
            return 0

    def wait_readable(self, deadline: float) -> None:
        self.watch.wait_readable(deadline)

    def wait_writable(self, deadline: float) -> None:
        self.watch.wait_writable(deadline)

    def recv(self, size: int, timeout_s: float) -> bytes:
        while True:
            data = self.try_recv(size)
            if data is not None:
                return data
            self.watch.wait_readable(monotonic() + timeout_s)

    def recv_into(self, view: memoryview, timeout_s: float) -> int:
        count = self.try_recv_into(view)
        if count is None and len(view) >= _BULK_BYTES:
            count = self._recv_bulk_into(view)
        while count is None:
            self.watch.wait_readable(monotonic() + timeout_s)
            count = self.try_recv_into(view)
        return count

    def _recv_bulk_into(self, view: memoryview) -> int | None:
        """Reads once enough bytes have arrived or _BULK_WAIT_S has passed. Returns None if nothing has arrived.

        Every wake-up of a reader costs the sender an interrupt and this process an iteration of the hub, so a fast
        sender's bytes are read in large pieces. The low-water mark is always reset before this method returns.
        """
        low_water_mark = self._socket.setsockopt
        low_water_mark(_socket.SOL_SOCKET, _socket.SO_RCVLOWAT, min(len(view), _BULK_BYTES_MAX))
        # The last read found nothing, so a remembered edge is stale.
        self.watch.is_readable = False
        try:
            with suppress(TimedOut):
                self.watch.wait_readable(monotonic() + _BULK_WAIT_S)
            return self.try_recv_into(view)
        finally:
            low_water_mark(_socket.SOL_SOCKET, _socket.SO_RCVLOWAT, 1)

    def send(self, data: bytes | bytearray | memoryview, timeout_s: float, flags: int = 0) -> None:
        sent = self.try_send(data, flags)
        if sent == len(data):
            return
        view = memoryview(data)[sent:]
        while view:
            self.watch.wait_writable(monotonic() + timeout_s)
            view = view[self.try_send(view, flags) :]

    def sendfile(self, fd: int, offset: int, count: int, timeout_s: float) -> None:
        while count:
            try:
                sent = os.sendfile(self.fd, fd, offset, min(count, _SENDFILE_BYTES))
            except BlockingIOError, InterruptedError:
                self.watch.wait_writable(monotonic() + timeout_s)
                continue
            if not sent:
                raise EOFError(f"the file ends {count} bytes early")
            offset += sent
            count -= sent

    def send_pipe(self, pipe_fd: int, count: int, timeout_s: float) -> None:
        while count:
            try:
                sent = os.splice(pipe_fd, self.fd, count, flags=os.SPLICE_F_NONBLOCK | os.SPLICE_F_MOVE)
            except BlockingIOError, InterruptedError:
                self.watch.wait_writable(monotonic() + timeout_s)
                continue
            if not sent:
                raise EOFError(f"the pipe ends {count} bytes early")
            count -= sent

    def shut_down_writing(self) -> None:
        self._socket.shutdown(_socket.SHUT_WR)

    def shut_down(self) -> None:
        self._socket.shutdown(_socket.SHUT_RDWR)

    def close(self) -> None:
        self.watch.close()
        self._socket.close()

    def abort(self) -> None:
        try:
            self._socket.setsockopt(_socket.SOL_SOCKET, _socket.SO_LINGER, _NO_LINGER)
        except OSError:
            pass  # The socket is closed or was never connected.
        self.close()


def prepare(connected: _socket.socket) -> None:
    """Configures a TCP or Unix socket for use as a stream: non-blocking, and without Nagle's delay."""
    connected.setblocking(False)
    if connected.family in (_socket.AF_INET, _socket.AF_INET6):
        connected.setsockopt(_socket.IPPROTO_TCP, _socket.TCP_NODELAY, 1)
