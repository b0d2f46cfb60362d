"""The supervisor's control socket: a UNIX socket of mode 0600 that carries one JSON object per line.

    {"do": "status"}                            -> {"ok": true, …}
    {"do": "stop"} {"do": "reload"}
    {"do": "stop-node", "node": "n2", "kill": true}   {"do": "start-node", "node": "n2"}
    a request that fails                        -> {"ok": false, "error": "why"}

The socket is addressed through /proc/self/fd, because a UNIX socket address holds only 107 bytes and the directory's
path may be longer. If the file system is full or has no socket files, the socket gets a name in the abstract namespace
instead. Any user can take or reach such a name, so each end checks the user of the other.
"""

import errno
import json
import os
import selectors
import socket
import struct
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

SOCKET_NAME = "control.sock"
_LINE_LIMIT = 64 << 10
_CONNECTIONS_MAX = 16
_CREDENTIALS = struct.Struct("3i")
Message = dict[str, Any]


class NotRunning(Exception):
    """No supervisor responds on the control socket of a directory."""


class ControlServer:
    """The supervisor's end of the socket. Its selector drives this class, and no method blocks."""

    def __init__(self, directory: Path, answer: Callable[[Message], Message]) -> None:
        self._directory = directory
        self._handler = answer
        self._listener: socket.socket | None = None
        self._received: dict[socket.socket, bytes] = {}

    def open(self, selector: selectors.BaseSelector) -> None:
        """Starts listening. The caller holds the directory's lock, so an existing socket file is stale."""
        self._selector = selector
        (self._directory / SOCKET_NAME).unlink(missing_ok=True)
        sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        mask = os.umask(0o177)
        try:
            with _short_path(self._directory) as path:
                sock.bind(path)
        except OSError:  # File systems refuse a socket with many different errors, and some leave a plain file.
            with suppress(OSError):
                (self._directory / SOCKET_NAME).unlink()
            sock.bind(_abstract_name(self._directory))
        finally:
            os.umask(mask)
        sock.listen(_CONNECTIONS_MAX)
        sock.setblocking(False)
        selector.register(sock, selectors.EVENT_READ, self._accept)
        self._listener = sock

    def close(self) -> None:
        """Stops listening and removes the socket file. A forked child calls close_descriptors() instead."""
        self.close_descriptors()
        (self._directory / SOCKET_NAME).unlink(missing_ok=True)

    def close_descriptors(self) -> None:
        for sock in (*self._received, *([self._listener] if self._listener else [])):
            sock.close()
        self._received.clear()
        self._listener = None

    def _accept(self) -> None:
        assert self._listener is not None
        try:
            sock, _ = self._listener.accept()
        except OSError:
            return
        if len(self._received) >= _CONNECTIONS_MAX or _user_of(sock) not in (0, os.geteuid()):
            sock.close()
            return
        sock.setblocking(False)
        self._received[sock] = b""
        self._selector.register(sock, selectors.EVENT_READ, lambda: self._receive(sock))

    def _receive(self, sock: socket.socket) -> None:
        try:
            data = sock.recv(_LINE_LIMIT)
        except BlockingIOError:
            return
        except OSError:
            data = b""
        lines = (self._received[sock] + data).split(b"\n")
        self._received[sock] = lines.pop()
        if not data or len(self._received[sock]) > _LINE_LIMIT:
            self._drop(sock)
            return
        for line in lines:
            self._reply(sock, line)

    def _reply(self, sock: socket.socket, line: bytes) -> None:
        try:
            message = json.loads(line)
            reply = self._handler(message) if isinstance(message, dict) else {"ok": False, "error": "not an object"}
        except ValueError:
            reply = {"ok": False, "error": "not a line of JSON"}
        try:
            sock.sendall(json.dumps(reply).encode() + b"\n")
        except OSError:
            # The client has disconnected, or has left 200 KiB of responses unread.
            self._drop(sock)

    def _drop(self, sock: socket.socket) -> None:
        if self._received.pop(sock, None) is not None:
            self._selector.unregister(sock)
            sock.close()


def send_command(directory: Path, message: Message, timeout_s: float = 10.0) -> Message:
    """Sends one message to the supervisor of a directory and returns its response.

    Raises NotRunning, or PermissionError if this user cannot find out whether it runs.
    """
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as sock:
        sock.settimeout(timeout_s)
        try:
            _connect(sock, directory)
            sock.sendall(json.dumps(message).encode() + b"\n")
            received = b""
            while not received.endswith(b"\n"):
                data = sock.recv(_LINE_LIMIT)
                if not data:
                    raise NotRunning(f"{directory}: the supervisor closed the connection")
                received += data
        except OSError as error:
            if error.errno == errno.EACCES:
                raise PermissionError(error.errno, error.strerror, str(directory)) from None
            raise NotRunning(
                f"{directory}: no supervisor responds on {SOCKET_NAME} ({error.strerror or error})"
            ) from None
    reply = json.loads(received)
    assert isinstance(reply, dict)
    return reply


def _connect(sock: socket.socket, directory: Path) -> None:
    try:
        with _short_path(directory) as path:
            sock.connect(path)
    except FileNotFoundError:
        # Some file systems show one owner for all files, so the supervisor's user may not own the directory.
        trusted = (0, os.geteuid(), directory.stat().st_uid)
        if sock.connect_ex(_abstract_name(directory)) or _user_of(sock) not in trusted:
            raise


def _abstract_name(directory: Path) -> str:
    status = directory.stat()
    return f"\0objstore/{status.st_dev}/{status.st_ino}"


@contextmanager
def _short_path(directory: Path) -> Iterator[str]:
    """Yields a short path to the socket, however long the directory's path is."""
    fd = os.open(directory, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield f"/proc/self/fd/{fd}/{SOCKET_NAME}"
    finally:
        os.close(fd)


def _user_of(sock: socket.socket) -> int:
    """Returns the user ID of the peer process."""
    data = sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
    _, user, _ = _CREDENTIALS.unpack(data)
    return int(user)
