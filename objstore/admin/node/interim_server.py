"""Responds at the real addresses of a store that is still closed: liveness succeeds, and all else gets 503.

It is a process of its own, because the caller must have no threads when it forks the cluster.
"""

import mmap
import os
import select
import signal
import socket
import ssl
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from functools import partial

from objstore.http.protocol.head import HeadError, HeadLimits, HeadScanner, head_bytes, parse_request
from objstore.http.s3_documents import document
from objstore.runtime.net.listen import Address, listen
from objstore.runtime.process.children import fork_child

_LIVENESS = ("/health/live", "/minio/health/live")
_STATUS_BYTES = 512
_TIMEOUT_S = 5.0
_CONNECTIONS_MAX = 256
_DRAINED_BYTES_MAX = 16 << 20


@contextmanager
def interim_server(
    addresses: Sequence[Address], tls: ssl.SSLContext | None, work: str
) -> Iterator[Callable[[str], None]]:
    """Yields the function that sets the progress in the responses. Raises CannotListen.

    work: Completes the sentence "objstore is …".
    """
    with ExitStack() as resources:
        status = resources.enter_context(mmap.mmap(-1, _STATUS_BYTES))
        with ExitStack() as sockets:
            listeners = [sockets.enter_context(listen(each, is_dual_stack=True)) for each in addresses]
            pid = fork_child(partial(_serve, listeners, tls, work, status))
        resources.callback(os.waitpid, pid, 0)
        resources.callback(os.kill, pid, signal.SIGKILL)

        def show(text: str) -> None:
            status[:] = text.encode()[:_STATUS_BYTES].ljust(_STATUS_BYTES)

        show("")
        yield show


def _serve(listeners: Sequence[socket.socket], tls: ssl.SSLContext | None, work: str, status: mmap.mmap) -> int:
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    slots = threading.BoundedSemaphore(_CONNECTIONS_MAX)

    def respond(sock: socket.socket) -> None:
        with suppress(OSError, HeadError), closing(sock):
            sock.settimeout(_TIMEOUT_S)
            with tls.wrap_socket(sock, server_side=True) if tls else sock as connection:
                _exchange(connection, work, status[:].decode(errors="replace").strip("\0 "))
        slots.release()

    while True:
        for listener in select.select(listeners, [], [])[0]:
            with suppress(OSError):
                sock = listener.accept()[0]
                slots.acquire()
                threading.Thread(target=respond, args=(sock,), daemon=True).start()


def _exchange(sock: socket.socket, work: str, progress: str) -> None:
    limits = HeadLimits()
    scanner, found = HeadScanner(limits), None
    while found is None:
        if not (data := sock.recv(1 << 16)):
            return
        found = scanner.feed(data)
    request = parse_request(found[0], limits)
    first_line, body, headers = "HTTP/1.1 200 OK", b"", [("Cache-Control", "no-store"), ("Connection", "close")]
    if request.path not in _LIVENESS or request.method not in ("GET", "HEAD", "OPTIONS"):
        first_line = "HTTP/1.1 503 Service Unavailable"
        message = f"objstore is {work}, and serves clients when it has finished{progress and f' ({progress})'}."
        body = document("Error", [("Code", "ServiceUnavailable"), ("Message", message)], namespace="")
        headers += [("Content-Type", "application/xml"), ("Retry-After", "10")]
    headers.append(("Content-Length", str(len(body))))
    sock.sendall(head_bytes(first_line, headers) + body * (request.method != "HEAD"))
    # Closing with unread data would reset the connection, and the client would miss the response.
    left_bytes = _DRAINED_BYTES_MAX if request.method in ("PUT", "POST") else 0
    while left_bytes > 0 and (data := sock.recv(1 << 16)):
        left_bytes -= len(data)
