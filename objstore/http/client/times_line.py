"""TIMES requests over the line protocol (http/protocol/lines.py). All reads share one connection to each server.

A request uses HTTP if that connection does not exist yet or the server has declined it. It is also repeated over
HTTP if the connection breaks before the response. After a server has left a request without a response, the connection
gets no further requests, because after a network partition the kernel's retransmissions could stall it for minutes.
"""

from collections import deque
from collections.abc import Callable, Iterable
from functools import partial

from objstore.core.wire.consistency.times import PROTOCOL, TIMES, parse_response, request_line
from objstore.http.client.connection import Address, PeerConnection
from objstore.http.client.errors import BadResponse, PeerBroken
from objstore.http.client.shared_call import SharedCall
from objstore.http.client.upgrades import IDLE_S, UpgradedConnections
from objstore.http.protocol.head import ResponseHead
from objstore.http.protocol.lines import LINE_BYTES_AT_MOST, LineError, LineScanner
from objstore.http.transport.stream import PeerStream
from objstore.runtime import green
from objstore.runtime.concurrency.watch import ManualWatch
from objstore.runtime.green import monotonic

_UNRESPONSIVE_S = 0.1
"""A request that is abandoned sooner than this does not count against its connection."""
_RECEIVE_BYTES = 65536


class TimesLines:
    """The shared connections of one pool."""

    def __init__(self, connect: Callable[[str, int, float], PeerConnection]) -> None:
        self._lines = UpgradedConnections(connect, TIMES, PROTOCOL, _Line)

    def call(self, address: Address, timeout_s: float) -> TimesCall | None:
        """Returns a call for one request, or None if the request must use HTTP.

        timeout_s: The timeout for a new connection, which is opened in the background.
        """
        line = self._lines.get(address, timeout_s)
        return None if line is None else TimesCall(line)

    def close(self) -> None:
        self._lines.close()


class _Line:
    """One shared connection. The hub calls switch() and throw()."""

    __slots__ = ("_stream", "_forget", "_scanner", "_pending", "_received_s", "_is_retired", "is_closed")

    def __init__(self, stream: PeerStream, forget: Callable[[_Line], None]) -> None:
        """forget is called when the connection must get no further requests."""
        self._stream = stream
        self._forget = forget
        self._scanner = LineScanner()
        self._pending: deque[TimesCall] = deque()
        self._received_s = monotonic()
        self._is_retired = False
        self.is_closed = False
        self._listen()

    def send_request(self, call: TimesCall, request_line: str) -> None:
        """Sends a request line. Raises PeerBroken."""
        data = f"{request_line}\n".encode("ascii")
        if len(data) > LINE_BYTES_AT_MOST:
            raise PeerBroken("the request is too long for the line protocol")
        try:
            is_sent = not self.is_closed and self._stream.try_send(data) == len(data)
        except OSError:
            is_sent = False
        if not is_sent:
            # A server that leaves megabytes of requests unread is not going to respond.
            self.close()
            raise PeerBroken("the shared connection is closed")
        self._pending.append(call)

    def give_up(self, call: TimesCall) -> None:
        """Abandons a call, and retires the connection if the server has been unresponsive."""
        if monotonic() - max(self._received_s, call.asked_s) >= _UNRESPONSIVE_S:
            self._is_retired = True
            self._forget(self)

    def switch(self) -> None:
        """Reads the available responses and completes their calls."""
        try:
            while (data := self._stream.try_recv(_RECEIVE_BYTES)) is not None:
                if not data:
                    self.close()
                    return
                self._received_s = monotonic()
                for line in self._scanner.feed(data):
                    self._pending.popleft().complete(line)
        except OSError, LineError, IndexError:
            self.close()
            return
        self._listen()

    def throw(self, _: BaseException) -> None:
        """Handles the idle timeout."""
        if self._pending and not self._is_retired:
            self._listen()
        else:
            self.close()

    def _listen(self) -> None:
        if not self.is_closed:
            self._stream.watch.when_readable(self, monotonic() + IDLE_S)

    def close(self) -> None:
        if self.is_closed:
            return
        self.is_closed = True
        self._forget(self)
        self._stream.watch.forget_reader()
        self._stream.close()
        pending, self._pending = self._pending, deque()
        for call in pending:
            # The calls are completed from the hub, because the closing green thread may have to continue.
            green.call_after(0, partial(call.complete, None))


class TimesCall(SharedCall):
    """One request, with the interface of a PeerConnection (http/client/connection.py)."""

    __slots__ = ("asked_s", "_line", "_response_line", "_is_complete")

    def __init__(self, line: _Line) -> None:
        self.watch = ManualWatch()
        self.asked_s = 0.0
        self._line = line
        self._response_line: str | None = None
        self._is_complete = False

    def send_request(
        self, method: str, target: str, headers: Iterable[tuple[str, str]], body: bytes = b"", *, timeout_s: float
    ) -> None:
        assert method == TIMES
        self.asked_s = monotonic()
        self._line.send_request(self, request_line(target, headers))

    def complete(self, answer: str | None) -> None:
        """Delivers the response line, or None if there will be none. It runs in the hub."""
        self._response_line = answer
        self._is_complete = True
        self.watch.notify()

    @property
    def is_quiet(self) -> bool:
        return self.watch.is_quiet

    def try_read_head(self) -> ResponseHead | None:
        # A fruitless wait leaves a stale edge, which would end the next wait at once.
        self.watch.is_readable = False
        if not self._is_complete:
            return None
        if self._response_line is None:
            raise PeerBroken("closed before it responded")
        try:
            status, headers = parse_response(self._response_line)
        except ValueError as error:
            raise BadResponse(str(error)) from None
        return ResponseHead(status, "", headers, 0, False, True)

    def close(self) -> None:
        if not self._is_complete:
            self._is_complete = True
            self._line.give_up(self)
