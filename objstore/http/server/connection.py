"""The server's side of a client connection, which reads request heads and runs one exchange after another.

A connection has no green thread while it waits for a head or the rest of one, for the end of an unread body, or for the
client to close. Its Watch wakes it, and the server assigns it a worker for as long as it has work. Every head has a
deadline, counted from its first byte.
"""

import itertools
from typing import Protocol

from objstore.core.errors import BadRequest, ClientDisconnected, ClientTooSlow
from objstore.core.wire.write_batches import BadFrame
from objstore.http.protocol.head import HeadError, HeadScanner, RequestHead, head_bytes, parse_request
from objstore.http.protocol.lines import LineError, LineResponder
from objstore.http.protocol.proxy_line import LINE_BYTES, client_address
from objstore.http.server.exchange import ExchangeOwner, ServerExchange, http_date
from objstore.http.server.gateways import TrustedGateways
from objstore.http.server.handshake import ConnectionGate, GateVerdict
from objstore.http.server.input import RequestInput
from objstore.http.server.limits import ServerLimits
from objstore.http.server.minimum_rate import MinimumRateBody
from objstore.http.server.sink import ClientSink
from objstore.http.server.yielding import YieldingBody
from objstore.http.status import HTTPStatus, status_line
from objstore.http.transport.queued_sender import QueuedSender
from objstore.http.transport.stream import PlainStream, RequestStream, Stream
from objstore.http.transport.tls import TlsStream
from objstore.http.wsgi.environ import FINISH, RAW_TARGET, REPEATED_HEADERS, TLS_VERSION, Environ, WSGIApp
from objstore.http.wsgi.write_channel import ServedChannel
from objstore.runtime import green
from objstore.runtime.green import TimedOut, monotonic

_RECEIVE_BYTES = 16384
_CHANNEL_RECEIVE_BYTES = 65536
_EXCHANGES_PER_YIELD = 8
"""The number of consecutive exchanges after which a connection yields to the others."""
_BARE = (HTTPStatus.BAD_REQUEST, HTTPStatus.REQUEST_URI_TOO_LONG)
"""The statuses that Swift's HTTP layer sends without a Date header or a body."""


class ConnectionOwner(ExchangeOwner, Protocol):
    """The part of the server that its connections use.

    environ: The entries that every request's environ starts with.
    parked: The connections that are waiting for a request head, longest wait first.
    """

    app: WSGIApp
    limits: ServerLimits
    gateways: TrustedGateways | None
    environ: Environ
    parked: dict[ServerConnection, None]

    def work_on(self, connection: ServerConnection) -> None:
        """Runs the connection in a green thread."""

    def closed(self, connection: ServerConnection) -> None:
        """Forgets a connection that has been closed."""


class ServerConnection:
    __slots__ = (
        "_server",
        "_stream",
        "_scanner",
        "_held",
        "_lines",
        "_channel",
        "_unread_bytes",
        "_is_lingering",
        "_ends_at",
        "_client",
        "_proxied",
        "_gate",
        "_head_deadline",
        "_is_late",
        "_is_drained",
        "_may_drain",
        "_has_responded",
        "is_closed",
    )

    def __init__(
        self,
        server: ConnectionOwner,
        stream: Stream,
        client: tuple[str, str],
        proxied: PlainStream | None,
        gate: ConnectionGate | None,
    ) -> None:
        """Takes over an accepted connection.

        client: The client's address and port.
        proxied: The plain socket, if the server requires a PROXY line as its first bytes.
        gate: Decides on each request to a storage server.
        """
        self._server = server
        self._stream = stream
        self._scanner = HeadScanner(server.limits.head)
        self._held = b""
        self._lines: LineResponder | None = None
        self._channel: ServedChannel | None = None
        self._unread_bytes = 0
        self._is_lingering = False
        self._ends_at = 0.0
        self._client = client
        self._proxied = proxied
        self._gate = gate
        self._head_deadline = monotonic() + server.limits.head_timeout_s
        self._is_late = False
        self._is_drained = False
        self._may_drain = isinstance(stream, PlainStream)
        self._has_responded = False
        self.is_closed = False

    # Waiting for a head. The hub calls switch() and throw().

    def park(self) -> None:
        """Waits for the next head without a green thread."""
        # The readiness edge that ends this wait is not recorded, so the worker must read before it assumes no data.
        self._is_drained = False
        self._server.parked[self] = None
        self._stream.watch.when_readable(self, self._head_deadline)

    def switch(self) -> None:
        """Resumes the connection because data is available."""
        self._server.parked.pop(self, None)
        self._server.work_on(self)

    def throw(self, _: BaseException) -> None:
        """Resumes the connection because the head's deadline has passed."""
        self._is_late = True
        self.switch()

    @property
    def is_between_requests(self) -> bool:
        """Whether the client has had a response and sent nothing since.

        This is false for a new connection, whose first request is on its way.
        """
        if self._gate is not None and self._gate.awaits_proof:
            return False
        if self._channel is not None and self._channel.unconfirmed:
            return False
        if not self._has_responded or not self._scanner.is_empty or self._unread_bytes or self._is_lingering:
            return False
        try:
            return not (isinstance(self._stream, PlainStream) and self._stream.peek())
        except OSError:
            # The client has disconnected, so no request will follow.
            return True

    def evict(self) -> None:
        """Closes a parked connection."""
        self._stream.watch.forget_reader()
        self._server.parked.pop(self, None)
        self.close()

    def abort(self) -> None:
        """Ends a running exchange by making its next read or write fail."""
        try:
            self._stream.shut_down()
        except OSError:
            pass

    def close(self) -> None:
        if not self.is_closed:
            self.is_closed = True
            if self._channel is not None:
                self._channel.is_closed = True
            self._stream.close()
            self._server.closed(self)

    # Serving requests, in a worker's green thread

    def run(self) -> None:
        """Serves the available requests. On return, the connection is parked or closed."""
        try:
            self._serve()
        except HeadError as error:
            self._refuse(error)
        except OSError:
            pass
        finally:
            if self not in self._server.parked:
                self.close()

    def _serve(self) -> None:
        for count in itertools.count(1):
            if self._lines is not None:
                if not self._serve_lines(self._lines):
                    return
            elif self._channel is not None:
                if not self._serve_channel(self._channel):
                    return
            elif (head := self._next_admitted_head()) is None or not self._exchange(head):
                return
            self._has_responded = True
            if count % _EXCHANGES_PER_YIELD == 0:
                # A client that pipelines, or always has its next request ready, must not starve the others.
                green.sleep(0)

    def _next_admitted_head(self) -> RequestHead | None:
        """Works like _next_head(), but performs the handshake and refuses the requests that the gate does not admit."""
        gate = self._gate
        if gate is None:
            return self._next_head()
        while not gate.awaits_proof or self._read_proof(gate):
            head = self._next_head()
            if head is None:
                break
            verdict = gate.examine(head)
            if verdict is GateVerdict.SERVE:
                return head
            if verdict is GateVerdict.CLOSE or (verdict is GateVerdict.CHALLENGE and self._held):
                break
            try:
                self._stream.send(gate.response, self._server.limits.linger_s)
            except TimedOut:
                break
            if verdict is GateVerdict.REFUSE:
                self._linger()
                break
        return None

    def _read_proof(self, gate: ConnectionGate) -> bool:
        """Returns whether the caller has proved the cluster key. The deadline of its hello still applies."""
        stream = None if self._is_late else gate.read_proof()
        if stream is None:
            if not self._is_late:
                self.park()
            return False
        self._stream, self._is_drained, self._may_drain = stream, False, isinstance(stream, PlainStream)
        return True

    def _next_head(self) -> RequestHead | None:
        """Returns the next head, or None if the connection has been parked or closed."""
        if self._proxied is not None and not self._read_proxy_line(self._proxied):
            return None
        while True:
            data: bytes | None = self._held
            if data:
                self._held = b""
            elif self._is_late:
                if not (self._scanner.is_empty or self._is_lingering):
                    raise HeadError(HTTPStatus.REQUEST_TIMEOUT, "the request head did not arrive in time")
                self.close()
                return None
            elif self._is_drained and self._stream.watch.is_quiet:
                self._park_or_end()
                return None
            else:
                data = self._stream.try_recv(_RECEIVE_BYTES)
                if data is None:
                    self._park_or_end()
                    return None
                # A short read emptied the socket, so any later data raises a new edge.
                self._is_drained = len(data) < _RECEIVE_BYTES and self._may_drain
                if not data:
                    self.close()
                    return None
            if self._is_lingering:
                if not self._extend_linger():
                    self.close()
                    return None
                # A client that sends faster than we read must not starve the others.
                green.sleep(0)
                continue
            if self._unread_bytes:
                self._skip_unread(data)
                if len(data) == _RECEIVE_BYTES:
                    green.sleep(0)  # A client that sends faster than we discard must not occupy the worker.
                continue
            if self._scanner.is_empty:
                self._head_deadline = monotonic() + self._server.limits.head_timeout_s
            found = self._scanner.feed(data)
            if found is not None:
                self._held = found[1]
                return parse_request(found[0], self._server.limits.head)

    def _serve_lines(self, lines: LineResponder) -> bool:
        """Serves the line requests that have arrived. Returns False if the connection has been parked or closed."""
        data = self._receive_upgraded(_RECEIVE_BYTES)
        if data is None:
            return False
        try:
            self._stream.send(lines.respond(data), self._server.limits.client_timeout_s)
        except (LineError, TimedOut) as error:
            self._server.logger.info("client=%s: %s", self._client[0], str(error) or "stopped reading responses")
            self.close()
            return False
        return True

    def _serve_channel(self, channel: ServedChannel) -> bool:
        """Queues the records that have arrived. Returns False if the connection has been parked or closed."""
        data = self._receive_upgraded(channel.missing_bytes or _CHANNEL_RECEIVE_BYTES)
        if data is None:
            return False
        try:
            channel.feed(data, is_draining=self._server.is_draining)
        except BadFrame as error:
            self._server.logger.info("client=%s: %s", self._client[0], error)
            self.close()
            return False
        return True

    def _receive_upgraded(self, size: int) -> bytes | None:
        """Returns the next bytes of an upgraded connection, or None if it has been parked or closed."""
        is_quiet = self._is_drained and self._stream.watch.is_quiet
        data = b"" if self._is_late else None if is_quiet else self._stream.try_recv(size)
        if data is None:
            self._head_deadline = monotonic() + self._server.limits.keepalive_timeout_s
            self._park_or_end()
            return None
        if not data or (self._gate is not None and not self._gate.is_still_admitted()):
            self.close()
            return None
        self._is_drained = len(data) < size and self._may_drain
        return data

    def _skip_unread(self, data: bytes) -> None:
        """Discards the bytes that belong to the unread body of the previous request."""
        self._held = data[self._unread_bytes :]
        self._unread_bytes = max(0, self._unread_bytes - len(data))
        if not self._unread_bytes:
            self._head_deadline = monotonic() + self._server.limits.keepalive_timeout_s

    def _park_or_end(self) -> None:
        if self._server.is_draining and self.is_between_requests:
            self.close()
        else:
            self.park()

    def _read_proxy_line(self, plain: PlainStream) -> bool:
        """Consumes the PROXY line. Returns False, with the connection parked or closed, if the line has not arrived."""
        seen = plain.peek(LINE_BYTES)
        end = 0 if seen is None else seen.find(b"\n") + 1
        if seen is not None and not end and (len(seen) == LINE_BYTES or not b"PROXY ".startswith(seen[:6])):
            raise HeadError(HTTPStatus.BAD_REQUEST, "no PROXY line, which this server requires from its load balancer")
        if seen == b"" or (not end and self._is_late):
            self.close()
            return False
        if not end:
            self._park_or_end()
            return False
        address = client_address(plain.try_recv(end) or b"")
        if self._server.gateways is not None and self._client[0] not in self._server.gateways:
            raise HeadError(HTTPStatus.BAD_REQUEST, "a PROXY line from an address that is not in trusted_gateways")
        if address is not None:
            self._client = address
        self._proxied = None
        return True

    def _exchange(self, head: RequestHead) -> bool:
        """Runs one exchange and returns whether the connection can continue."""
        limits = self._server.limits
        first, self._held = self._held, b""
        if first or head.content_length != 0:
            self._is_drained = False
        stream: RequestStream = self._stream
        rate = None
        if limits.body_bytes_per_s and head.content_length != 0:
            stream = rate = MinimumRateBody(stream, limits.body_bytes_per_s, limits.client_timeout_s)
        if head.content_length is None or head.content_length > _RECEIVE_BYTES:
            stream = YieldingBody(stream)
        body = RequestInput(
            stream,
            head.content_length,
            first,
            limits.framing,
            limits.client_timeout_s,
            expects_continue=head.expects_continue,
            rate=rate,
        )
        exchange = ServerExchange(
            head,
            body,
            ClientSink(self._stream, limits.client_timeout_s),
            self._server,
        )
        exchange.run(self._server.app, self._environ(head, body))
        if exchange.lines is not None:
            self._lines = exchange.lines
        elif exchange.lanes is not None:
            sender = QueuedSender(self._stream, limits.client_timeout_s, self.abort)
            self._channel = ServedChannel(exchange.lanes, sender, self._server.note)
        if self._lines is not None or self._channel is not None:
            return exchange.is_reusable and body.is_done and not body.rest
        if exchange.is_reusable and body.is_done:
            self._held = body.rest
            self._head_deadline = monotonic() + limits.keepalive_timeout_s
            return True
        if not body.is_done and exchange.is_reusable and (unwanted := body.unreceived_bytes):
            self._unread_bytes = unwanted
            self._head_deadline = monotonic() + limits.client_timeout_s
            return True
        if not exchange.is_reusable or not self._discard(body):
            if not body.is_done or body.rest:
                self._linger()
            return False
        self._held = body.rest
        self._head_deadline = monotonic() + limits.keepalive_timeout_s
        return True

    def _environ(self, head: RequestHead, body: RequestInput) -> Environ:
        """Builds the request's environ. Raises HeadError if its forwarding headers contradict each other."""
        environ = {
            **self._server.environ,
            **head.fields,
            "REMOTE_ADDR": self._client[0],
            "REMOTE_PORT": self._client[1],
            "REQUEST_METHOD": head.method,
            "PATH_INFO": head.path,
            "QUERY_STRING": head.query,
            "SERVER_PROTOCOL": "HTTP/1.1" if head.is_http11 else "HTTP/1.0",
            RAW_TARGET: head.target,
            "wsgi.input": body,
            FINISH: [],
        }
        if head.repeated:
            environ[REPEATED_HEADERS] = head.repeated
        if isinstance(self._stream, TlsStream):
            environ[TLS_VERSION] = self._stream.version
        if self._server.gateways is not None:
            self._server.gateways.resolve(environ)
        return environ

    def _discard(self, body: RequestInput) -> bool:
        """Discards the rest of the request body. Returns False if that is too large or arrives too slowly."""
        if body.is_done:
            return True
        left = self._server.limits.discard_bytes
        try:
            while left > 0:
                piece = body.read_some(left)
                if not piece:
                    return True
                left -= len(piece)
            return body.is_done
        except ClientDisconnected, ClientTooSlow, BadRequest:
            return False

    def _refuse(self, error: HeadError) -> None:
        """Sends the HTTP layer's own error response to a head that is not passed to the application."""
        headers = [("Connection", "close")]
        text = b""
        if error.status not in _BARE:
            text = f"<html><h1>{status_line(error.status)}</h1><p>{error.reason}</p></html>".encode(
                "latin-1", "replace"
            )
            headers += [("Content-Type", "text/html;charset=utf-8"), ("Date", http_date())]
        headers.append(("Content-Length", str(len(text))))
        self._server.logger.info("status=%d client=%s: %s", error.status, self._client[0], error.reason)
        try:
            response = head_bytes(f"HTTP/1.1 {status_line(error.status)}", headers) + text
            self._stream.send(response, self._server.limits.linger_s)
            self._linger()
        except OSError, TimedOut:
            pass

    def _linger(self) -> None:
        """Starts a lingering close: shuts down the sending side and keeps reading until the client closes.

        Closing with unread bytes would reset the connection, and the client could lose the response. Many clients send
        their whole request before they read. A client that sends nothing for linger_s has nothing in flight, and one
        that is still sending after linger_most_s is not going to read.
        """
        limits = self._server.limits
        self._stream.shut_down_writing()
        self._held, self._proxied = b"", None
        self._is_lingering, self._is_late = True, False
        self._ends_at = monotonic() + limits.linger_most_s
        self._extend_linger()
        self._next_head()

    def _extend_linger(self) -> bool:
        """Extends the lingering close after the client has sent more. Returns False once linger_most_s has passed."""
        now_s = monotonic()
        self._head_deadline = min(now_s + self._server.limits.linger_s, self._ends_at)
        return now_s < self._ends_at
