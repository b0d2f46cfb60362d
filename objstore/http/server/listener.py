"""The HTTP/1.1 server, which accepts connections and assigns green threads to those that have work.

There is one server per listening socket and process, and any number of preforked processes may serve the same socket. A
server accepts one connection per iteration of the hub, and defers to processes that have fewer. At max_connections it
evicts the connection that has waited longest for a head. If all connections are busy, it pauses accepting.
"""

import _socket
import logging
import os
import socket
import ssl
import sys
from collections.abc import Callable
from typing import Any

from objstore.http.server.connection import ServerConnection
from objstore.http.server.gateways import TrustedGateways
from objstore.http.server.handshake import ConnectionAdmission, ConnectionGate
from objstore.http.server.limits import ServerLimits
from objstore.http.transport.stream import PlainStream, prepare
from objstore.http.transport.tls import TlsStream
from objstore.http.wsgi.environ import IS_STOPPING, Environ, Recorder, WSGIApp
from objstore.runtime import green
from objstore.runtime.concurrency.watch import compact
from objstore.runtime.net.listen import unmapped
from objstore.runtime.process.current import release_memory
from objstore.runtime.shared_memory.connection_shares import DEFER_S, ConnectionShare

_FIRST_REQUEST_S = 0.5
_POLL_S = 0.01
_ACCEPT_PAUSE_S = 0.25
_PEAK_CONNECTIONS = 1000
"""After a peak of this many connections, enough memory is freed to be worth returning to the system."""
_AFTER_PEAK_S = 1.0
_WORKERS_KEPT = 64


class Server:
    """The server for one listening socket.

    parked: The connections that are waiting for a head, longest wait first.
    environ: The entries that every request's environ starts with.
    """

    def __init__(
        self,
        sock: socket.socket,
        app: WSGIApp,
        *,
        limits: ServerLimits | None = None,
        logger: logging.Logger,
        tls: ssl.SSLContext | None = None,
        requires_proxy_line: bool = False,
        gateways: TrustedGateways | None = None,
        admits: Callable[[str], bool] | None = None,
        note: Recorder | None = None,
        admission: ConnectionAdmission | None = None,
        share: ConnectionShare | None = None,
    ) -> None:
        """Prepares the server. It accepts no connection before serve() is called.

        sock: A bound, listening socket. The caller remains responsible for closing it.
        tls: The result of server_context(), or None for plain HTTP.
        requires_proxy_line: Whether every connection must begin with a PROXY line (http/protocol/proxy_line.py).
        gateways: The peers that may name the client. If it is None, forwarding headers are ignored.
        admits: Returns whether a peer with this address may connect. If it is None, all may.
        note: Receives the statistics of every exchange.
        admission: The rules of a storage server for proofs of the cluster key. They take the place of `admits`.
        share: This process's share of the connections, if several processes serve the socket.
        """
        self.app = app
        self.limits = limits or ServerLimits()
        self.logger = logger
        self.note = note
        self.gateways = gateways
        self.is_draining = False
        self.discard_bytes = self.limits.discard_bytes
        self.parked: dict[ServerConnection, None] = {}
        self._listener = _socket.socket(fileno=sock.fileno())
        self.environ = _shared_environ(sock.getsockname(), "http" if tls is None else "https")
        self.environ[IS_STOPPING] = lambda: self.is_draining
        self._tls = tls
        self._requires_proxy_line = requires_proxy_line
        self._admission = admission
        self._share = share
        self._admits = admits if admission is None else admission.may_connect
        self._connections: set[ServerConnection] = set()
        self._peak = 0
        self._workers: list[Any] = []
        self._stop_accepting: Callable[[], None] | None = None
        self._done = green.Future()

    @property
    def connection_count(self) -> int:
        return len(self._connections)

    def serve(self) -> None:
        """Serves connections until drain() has finished."""
        self._listener.setblocking(False)
        self._resume()
        try:
            self._done.wait()
        finally:
            self._pause()
            self._listener.detach()

    def drain(self, grace_s: float) -> None:
        """Stops accepting, gives running exchanges grace_s to finish, and then aborts them. serve() returns
        afterwards."""
        if self.is_draining:
            return
        self.is_draining = True
        self._pause()
        for connection in list(self.parked):
            if connection.is_between_requests:
                connection.evict()
        if self._connections:
            # A newly accepted connection has a request in flight, which closing it now would drop.
            # The second timer lets the hub first see the requests that have arrived while this process was stalled.
            green.call_after(min(_FIRST_REQUEST_S, grace_s), lambda: green.call_after(_POLL_S, self._evict_parked))
            green.call_after(grace_s, self._abort_all)
        else:
            self._end()

    def _evict_parked(self) -> None:
        for connection in list(self.parked):
            connection.evict()

    def _abort_all(self) -> None:
        for connection in list(self._connections):
            connection.abort()
        self._end()

    def _end(self) -> None:
        if not self._done.is_set:
            self._done.set()
            # A parked green thread is never collected, and would keep the application's files and threads open.
            green.call_after(0, self._end_idle_workers)

    # Accepting, in the hub

    def _resume(self) -> None:
        if self._stop_accepting is None and not self.is_draining and not self._done.is_set:
            self._stop_accepting = green.on_readable(self._listener.fileno(), self._accept)

    def _pause(self) -> None:
        if self._stop_accepting is not None:
            self._stop_accepting()
            self._stop_accepting = None

    def _pause_for(self, seconds: float) -> None:
        self._pause()
        green.call_after(seconds, self._resume)

    def _accept(self) -> None:
        if self._share is not None and self._share.should_defer(green.monotonic()):
            self._pause_for(DEFER_S)
            return
        if len(self._connections) >= self.limits.max_connections and not self._evict_oldest():
            return
        try:
            fd, address = self._listener._accept()  # type: ignore[attr-defined]  # Not in typeshed; accept() is built on it.
        except BlockingIOError, InterruptedError, ConnectionAbortedError:
            return
        except OSError as error:
            self.logger.error("cannot accept: %s; trying again in %g s", error.strerror, _ACCEPT_PAUSE_S)
            self._evict_oldest()
            self._pause_for(_ACCEPT_PAUSE_S)
            return
        if self._admits is not None and isinstance(address, tuple) and not self._admits(unmapped(address[0])):
            os.close(fd)
            return
        connected = _socket.socket(self._listener.family, self._listener.type, self._listener.proto, fd)
        try:
            prepare(connected)
            connection = self._connection(connected, address)
        except OSError:
            connected.close()
            return
        self._connections.add(connection)
        self._note_count()
        self._peak = max(self._peak, len(self._connections))
        connection.park()

    def _connection(self, connected: _socket.socket, address: Any) -> ServerConnection:
        client = (unmapped(address[0]), str(address[1])) if isinstance(address, tuple) else ("", "")
        plain = PlainStream(connected)
        stream = plain if self._tls is None else TlsStream(plain, self._tls)
        gate = None if self._admission is None else ConnectionGate(self._admission, plain, client[0])
        return ServerConnection(self, stream, client, plain if self._requires_proxy_line else None, gate)

    def _evict_oldest(self) -> bool:
        for connection in self.parked:
            connection.evict()
            return True
        self._pause()
        return False

    def closed(self, connection: ServerConnection) -> None:
        """Forgets a connection that has been closed."""
        self._connections.discard(connection)
        self._note_count()
        if self._peak >= _PEAK_CONNECTIONS and len(self._connections) < self._peak // 8:
            self._peak = 0
            green.call_after(_AFTER_PEAK_S, self._release)
        if self.is_draining:
            if not self._connections:
                self._end()
        elif self._stop_accepting is None:
            self._resume()

    def _note_count(self) -> None:
        # After a reload, the successor of a draining process owns its share.
        if self._share is not None and not self.is_draining:
            self._share.note(len(self._connections))

    # Workers

    def work_on(self, connection: ServerConnection) -> None:
        """Runs a connection in a green thread. The hub calls this."""
        if self._workers:
            self._workers.pop().switch(connection)
        else:
            green.spawn(self._work, connection)

    def _work(self, connection: ServerConnection) -> None:
        current = green.current()
        while True:
            try:
                connection.run()
            except Exception:  # This is the boundary of a connection. Its green thread goes on to serve the next one.
                self.logger.exception("a connection failed")
            if len(self._workers) >= _WORKERS_KEPT or self.is_draining:
                return
            self._workers.append(current)
            connection = green.park()
            if connection is None:
                return

    def _end_idle_workers(self) -> None:
        """Ends the green threads that wait for a connection. Runs in the hub."""
        while self._workers:
            self._workers.pop().switch(None)

    def _release(self) -> None:
        """Frees what a peak of connections left behind: green threads, hash tables, and the C library's free memory.

        It runs in the hub. The tables are rebuilt because they never shrink, and because one surviving object from the
        peak can pin a megabyte.
        """
        self._end_idle_workers()
        self._connections = set(self._connections)
        self.parked = dict(self.parked)
        compact()
        release_memory()


def _shared_environ(address: Any, scheme: str) -> Environ:
    """Returns the environ entries that all requests of a server share. address is the listening address."""
    is_inet = isinstance(address, tuple)
    return {
        "SCRIPT_NAME": "",
        "SERVER_NAME": str(address[0]) if is_inet else "localhost",
        "SERVER_PORT": str(address[1]) if is_inet else "",
        "wsgi.version": (1, 0),
        "wsgi.url_scheme": scheme,
        "wsgi.errors": sys.stderr,
        "wsgi.multithread": True,
        "wsgi.multiprocess": True,
        "wsgi.run_once": False,
        "wsgi.input_terminated": True,
    }
