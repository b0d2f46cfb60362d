"""Questions and answers of a line each, on a lasting connection that many exchanges share. Pure.

A connection begins with a request of HTTP and changes over (RFC 9110, 7.8); a server that does not know the protocol
answers in some other way, and all goes on by HTTP:

    TIMES / HTTP/1.1                    HTTP/1.1 101 Switching Protocols
    Connection: Upgrade                 Connection: Upgrade
    Upgrade: objstore-times/2           Upgrade: objstore-times/2

From there on the client sends questions, any number before it has heard, and gets an answer to each in their order.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

LINE_BYTES_AT_MOST = 16384
"""As long as the first line of a request between servers may be."""


class LineError(Exception):
    """What came is no line of ASCII text, or too long for one."""


class LineScanner:
    """Finds whole lines in what comes."""

    __slots__ = ("_held",)

    def __init__(self) -> None:
        self._held = b""

    def feed(self, data: bytes) -> list[str]:
        """Without their ends. Raises LineError."""
        whole, end, rest = data.rpartition(b"\n")
        if not end:
            self._hold(self._held + data)
            return []
        whole = self._held + whole
        self._hold(rest)
        if not whole.isascii():
            raise LineError("a line that is not ASCII")
        lines = whole.decode("ascii").split("\n")
        if len(whole) > LINE_BYTES_AT_MOST and max(map(len, lines)) > LINE_BYTES_AT_MOST:
            raise LineError(f"a line over {LINE_BYTES_AT_MOST} bytes")
        return lines

    def _hold(self, data: bytes) -> None:
        if len(data) > LINE_BYTES_AT_MOST:
            raise LineError(f"a line over {LINE_BYTES_AT_MOST} bytes")
        self._held = data


class LineAnswers:
    """The body of a 101 by which a handler takes up the protocol. answer: the line to a question, called in a green
    thread of the server; who asks next waits for it."""

    __slots__ = ("answer", "_scanner")

    def __init__(self, answer: Callable[[str], str]) -> None:
        self.answer = answer
        self._scanner = LineScanner()

    def __iter__(self) -> Iterator[bytes]:
        return iter(())

    def respond(self, data: bytes) -> bytes:
        """The answers to all questions that are whole with this. Raises LineError."""
        return "".join([f"{self.answer(line)}\n" for line in self._scanner.feed(data)]).encode("ascii")
