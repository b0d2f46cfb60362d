"""A protocol of one-line requests and responses on a persistent connection that many exchanges share. It is pure.

A connection begins with an HTTP request and is upgraded (RFC 9110, 7.8). A server that declines the upgrade
responds with another status, and the client continues with HTTP:

    TIMES / HTTP/1.1                    HTTP/1.1 101 Switching Protocols
    Connection: Upgrade                 Connection: Upgrade
    Upgrade: objstore-times/2           Upgrade: objstore-times/2

After the upgrade the client may pipeline any number of requests, and the server responds to them in order.
"""

from collections.abc import Callable, Iterator

LINE_BYTES_AT_MOST = 16384
"""The same limit as for the request line between servers."""


class LineError(Exception):
    """The received bytes are not ASCII, or a line is too long."""


class LineScanner:
    """Splits received bytes into complete lines."""

    __slots__ = ("_held",)

    def __init__(self) -> None:
        self._held = b""

    def feed(self, data: bytes) -> list[str]:
        """Returns the lines that this data completes, without their line ends. Raises LineError."""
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


class LineResponder:
    """The body of the 101 response with which a handler accepts the line protocol.

    answer: Returns the response line for a request line. It runs in a green thread of the server, and later requests on
    the connection wait for it.
    """

    __slots__ = ("answer", "_scanner")

    def __init__(self, answer: Callable[[str], str]) -> None:
        self.answer = answer
        self._scanner = LineScanner()

    def __iter__(self) -> Iterator[bytes]:
        return iter(())

    def respond(self, data: bytes) -> bytes:
        """Returns the responses to all requests that this data completes. Raises LineError."""
        return "".join([f"{self.answer(line)}\n" for line in self._scanner.feed(data)]).encode("ascii")
