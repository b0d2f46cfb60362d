"""TIMES by lines (http/lines.py): one lasting connection for each server that is asked, and all reads share it.

Where there is none yet, or the server does not know how, the question goes by HTTP. So it does once more when the
connection breaks before the answer. A server that leaves somebody without an answer is asked nothing more on that
connection: after a cut network is whole again the kernel would go on trying for minutes.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Sequence
from functools import partial

from objstore.http.head import ResponseHead
from objstore.http.lines import LINE_BYTES_AT_MOST, LineError, LineScanner
from objstore.http.peer_connection import Address, Connection, Watched
from objstore.http.peer_errors import BadResponse, PeerBroken, PeerError
from objstore.http.stream import PeerStream
from objstore.runtime import green
from objstore.runtime.green import monotonic
from objstore.runtime.watch import Signal, wait_any_readable
from objstore.wire.times import PROTOCOL, TIMES, parse_answer, question_line

IDLE_S = 20.0
"""Less than the servers' keep-alive timeout."""
RETRY_S = 600.0
"""How long a server that does not know the protocol is not asked for it."""
AGAIN_S = 1.0
"""The same for one that could not be reached."""
_SILENT_S = 0.1
"""Who is given up after less has done nothing wrong."""
_RECEIVE_BYTES = 65536


class TimesLines:
    """The connections of a pool."""

    def __init__(self, connect: Callable[[str, int, float], Connection]) -> None:
        self._connect = connect
        self._lines: dict[Address, _Line] = {}
        self._opening: dict[Address, green.Task] = {}
        self._not_before_s: dict[Address, float] = {}

    def call(self, address: Address, timeout_s: float) -> TimesCall | None:
        """For one question; None where it is to go by HTTP. timeout_s: for a new connection, which is made beside."""
        line = self._lines.get(address)
        if line is not None:
            return TimesCall(line)
        if address not in self._opening and self._not_before_s.get(address, 0.0) <= monotonic():
            self._opening[address] = green.spawn(self._open, address, timeout_s)
        return None

    def _open(self, address: Address, timeout_s: float) -> None:
        pause_s = AGAIN_S
        try:
            stream = self._changed_over(address, timeout_s)
            if stream is not None:
                self._lines[address] = _Line(stream, partial(self._forget, address))
                return
            pause_s = RETRY_S
        except PeerError:
            pass  # So will be whoever asks by HTTP, who is answerable for telling.
        finally:
            del self._opening[address]
        self._not_before_s[address] = monotonic() + pause_s

    def _changed_over(self, address: Address, timeout_s: float) -> PeerStream | None:
        connection = self._connect(*address, timeout_s)
        try:
            return connection.change_over(TIMES, PROTOCOL, timeout_s)
        except BaseException:
            connection.close()
            raise

    def _forget(self, address: Address, line: _Line) -> None:
        if self._lines.get(address) is line:
            del self._lines[address]

    def close(self) -> None:
        for task in list(self._opening.values()):
            task.kill()
        for line in list(self._lines.values()):
            line.close()


class _Line:
    """One connection. The hub calls switch() and throw()."""

    __slots__ = ("_stream", "_forget", "_scanner", "_asked", "_received_s", "_is_left", "is_closed")

    def __init__(self, stream: PeerStream, forget: Callable[[_Line], None]) -> None:
        """forget: called when nothing more is to be asked here."""
        self._stream = stream
        self._forget = forget
        self._scanner = LineScanner()
        self._asked: deque[TimesCall] = deque()
        self._received_s = monotonic()
        self._is_left = False
        self.is_closed = False
        self._listen()

    def ask(self, call: TimesCall, question: str) -> None:
        """Raises PeerBroken."""
        data = f"{question}\n".encode("ascii")
        if len(data) > LINE_BYTES_AT_MOST:
            raise PeerBroken("the request is too long for the line protocol")
        try:
            is_sent = not self.is_closed and self._stream.try_send(data) == len(data)
        except OSError:
            is_sent = False
        if not is_sent:
            # Who does not read what he is asked, megabytes of it, will not answer.
            self.close()
            raise PeerBroken("the shared connection is closed")
        self._asked.append(call)

    def give_up(self, call: TimesCall) -> None:
        """Its answer is not waited for any more."""
        if monotonic() - max(self._received_s, call.asked_s) >= _SILENT_S:
            self._is_left = True
            self._forget(self)

    def switch(self) -> None:
        """There is something to read."""
        try:
            while (data := self._stream.try_recv(_RECEIVE_BYTES)) is not None:
                if not data:
                    self.close()
                    return
                self._received_s = monotonic()
                for line in self._scanner.feed(data):
                    self._asked.popleft().complete(line)
        except (OSError, LineError, IndexError):
            self.close()
            return
        self._listen()

    def throw(self, _: BaseException) -> None:
        """Nothing has come for long."""
        if self._asked and not self._is_left:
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
        asked, self._asked = self._asked, deque()
        for call in asked:
            # Whoever closes may be a green thread that has to go on.
            green.call_after(0, partial(call.complete, None))


class TimesCall:
    """One question, as the Connection of an exchange (http/peer_connection.py)."""

    __slots__ = ("asked_s", "watch", "_line", "_answer", "_is_complete")

    is_reused = True
    has_answer_begun = False

    def __init__(self, line: _Line) -> None:
        self.watch = Signal()
        self.asked_s = 0.0
        self._line = line
        self._answer: str | None = None
        self._is_complete = False

    def send_request(
        self, method: str, target: str, headers: Iterable[tuple[str, str]], body: bytes = b"", *, timeout_s: float
    ) -> None:
        assert method == TIMES
        self.asked_s = monotonic()
        self._line.ask(self, question_line(target, headers))

    def complete(self, answer: str | None) -> None:
        """None: there will be none. In the hub."""
        self._answer = answer
        self._is_complete = True
        self.watch.tell()

    @property
    def is_quiet(self) -> bool:
        return self.watch.is_quiet

    def try_read_head(self) -> ResponseHead | None:
        # A wait that was in vain leaves a false edge, which would end the next one at once.
        self.watch.is_readable = False
        if not self._is_complete:
            return None
        if self._answer is None:
            raise PeerBroken("closed before it responded")
        try:
            status, headers = parse_answer(self._answer)
        except ValueError as error:
            raise BadResponse(str(error)) from None
        return ResponseHead(status, "", headers, 0, False, True)

    def wait_for_head(self, deadline_s: float, others: Sequence[Watched] = ()) -> bool:
        return wait_any_readable([self.watch, *[other.watch for other in others]], deadline_s)

    def read_all(self, limit_bytes: int, timeout_s: float) -> bytes:
        return b""

    def release(self) -> None:
        """Others go on using it."""

    def close(self) -> None:
        if not self._is_complete:
            self._is_complete = True
            self._line.give_up(self)

    abort = close
