"""Responds at the real addresses during a takeover: liveness succeeds, and everything else gets 503 with the reason.

It is a process of its own, because the one that imports must have no threads when it forks the cluster.
"""

import argparse
import mmap
import os
import select
import signal
import socket
import ssl
import tempfile
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from objstore.cli.cluster.options import tls_options
from objstore.cli.minio.private_cluster import fork_child
from objstore.cli.terminal import FAILED, CommandError
from objstore.cluster.local import self_signed
from objstore.http.protocol.head import HeadError, HeadLimits, HeadScanner, head_bytes, parse_request
from objstore.http.s3_documents import document
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import Address, CannotListen, listen
from objstore.runtime.net.server_certificate import load_pair

_LIVENESS = ("/health/live", "/minio/health/live")
_REASON = "objstore is taking over MinIO's data, and serves clients when it has finished"
_STATUS_BYTES = 512
_TIMEOUT_S = 5.0
_CONNECTIONS_MAX = 256
_DRAINED_BYTES_MAX = 16 << 20


@contextmanager
def interim_server(addresses: Sequence[Address], tls: ssl.SSLContext | None) -> Iterator[Callable[[str], None]]:
    """Yields the function that sets the progress in the responses. Raises CommandError."""
    with ExitStack() as resources:
        status = resources.enter_context(mmap.mmap(-1, _STATUS_BYTES))
        with ExitStack() as sockets:
            try:
                listeners = [sockets.enter_context(listen(each, is_dual_stack=True)) for each in addresses]
            except CannotListen as error:
                advice = "stop MinIO or whatever else uses it" if error.is_taken else "choose another address"
                raise CommandError(f"cannot listen on {error}; {advice}", code=FAILED) from None
            pid = fork_child(partial(_serve, listeners, tls, status))
        resources.callback(os.waitpid, pid, 0)
        resources.callback(os.kill, pid, signal.SIGKILL)

        def show(text: str) -> None:
            status[:] = text.encode()[:_STATUS_BYTES].ljust(_STATUS_BYTES)

        show("")
        yield show


def tls_context(options: argparse.Namespace) -> ssl.SSLContext | None:
    """Returns the context for the options of `up`, or None for plain HTTP. Raises CommandError."""
    tls_options.check(options)
    if options.tls_cert:
        return load_pair(options.tls_cert, options.tls_key or options.tls_cert)
    if not options.tls_self_signed:
        return None
    with tempfile.TemporaryDirectory() as folder:  # The cluster has no certificate yet, and probes accept any.
        files = self_signed.SelfSignedFiles.in_etc(Path(folder))
        self_signed.set_names(files, options.tls_names, Fs())
        self_signed.renew(files, options.bind, datetime.now(UTC), Fs())
        return load_pair(str(files.certificate), str(files.key))


def _serve(listeners: Sequence[socket.socket], tls: ssl.SSLContext | None, status: mmap.mmap) -> int:
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    slots = threading.BoundedSemaphore(_CONNECTIONS_MAX)

    def respond(sock: socket.socket) -> None:
        with suppress(OSError, HeadError), closing(sock):
            sock.settimeout(_TIMEOUT_S)
            with tls.wrap_socket(sock, server_side=True) if tls else sock as connection:
                _exchange(connection, status[:].decode(errors="replace").strip("\0 "))
        slots.release()

    while True:
        for listener in select.select(listeners, [], [])[0]:
            with suppress(OSError):
                sock = listener.accept()[0]
                slots.acquire()
                threading.Thread(target=respond, args=(sock,), daemon=True).start()


def _exchange(sock: socket.socket, progress: str) -> None:
    limits = HeadLimits()
    scanner, found = HeadScanner(limits), None
    while found is None:
        if not (data := sock.recv(1 << 16)):
            return
        found = scanner.feed(data)
    request = parse_request(found[0], limits)
    first_line, body, headers = "HTTP/1.1 200 OK", b"", [("Cache-Control", "no-store"), ("Connection", "close")]
    if request.path not in _LIVENESS or request.method not in ("GET", "HEAD", "OPTIONS"):
        first_line, message = (
            "HTTP/1.1 503 Service Unavailable",
            f"{_REASON} ({progress})." if progress else f"{_REASON}.",
        )
        body = document("Error", [("Code", "ServiceUnavailable"), ("Message", message)], namespace="")
        headers += [("Content-Type", "application/xml"), ("Retry-After", "10")]
    headers.append(("Content-Length", str(len(body))))
    sock.sendall(head_bytes(first_line, headers) + body * (request.method != "HEAD"))
    # Closing with unread data would reset the connection, and the client would miss the response.
    left_bytes = _DRAINED_BYTES_MAX if request.method in ("PUT", "POST") else 0
    while left_bytes > 0 and (data := sock.recv(1 << 16)):
        left_bytes -= len(data)
