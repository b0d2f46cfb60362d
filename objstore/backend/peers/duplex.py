"""A full-duplex request, whose response arrives line by line while its body is still being sent (SSYNC).

Small writes are buffered into chunks. read_line() flushes the buffer first, so that the two sides cannot deadlock. All
methods raise PeerError if the peer fails, and every wait has the timeout given to open_duplex().
"""

from collections.abc import Mapping, Sequence
from urllib.parse import quote

from objstore.backend.peers.exchange import BackendCaller
from objstore.backend.peers.failure import NodeFailure
from objstore.http.client.connection import PeerConnection
from objstore.http.client.errors import BadResponse, PeerBroken
from objstore.http.protocol.framing import LAST_CHUNK, chunk, chunk_head
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation

_GATHER_BYTES = 65536
_LINE_BYTES = 65536


class DuplexRequest:
    """One open duplex request. `sent` counts the body bytes sent so far, and `headers` are those of the response."""

    def __init__(self, connection: PeerConnection, timeout_s: float, headers: Mapping[str, str] | None) -> None:
        self.headers = headers or {}
        self._connection = connection
        self._timeout_s = timeout_s
        self._gathered: list[bytes] = []
        self._gathered_bytes = 0
        self._is_over = False
        self.sent = 0

    def send(self, data: bytes | memoryview) -> None:
        """Sends or buffers data. Large data is sent at once without copying, and its buffer can be reused
        afterwards."""
        if len(data) >= _GATHER_BYTES:
            self.flush()
            self._connection.send(chunk_head(len(data)), self._timeout_s)
            self._connection.send(data, self._timeout_s)
            self._connection.send(b"\r\n", self._timeout_s)
            self.sent += len(data)
            return
        self._gathered.append(bytes(data))
        self._gathered_bytes += len(data)
        if self._gathered_bytes >= _GATHER_BYTES:
            self.flush()

    def flush(self) -> None:
        if self._gathered_bytes:
            data = b"".join(self._gathered)
            self._gathered, self._gathered_bytes = [], 0
            self._connection.send(chunk(data), self._timeout_s)
            self.sent += len(data)

    def read_line(self) -> str:
        """Returns the next line as Latin-1 text without its line end. Raises PeerBroken at the end of the response."""
        self.flush()
        line = self._connection.readline(_LINE_BYTES, self._timeout_s)
        if not line.endswith(b"\n"):
            if len(line) >= _LINE_BYTES:
                raise BadResponse("a response line is too long")
            raise PeerBroken("the response ended in the middle of the conversation")
        return line.decode("latin-1").rstrip("\r\n")

    def end(self) -> None:
        """Ends a request that both sides have finished, and keeps the connection if it is reusable."""
        self.flush()
        self._connection.send(LAST_CHUNK, self._timeout_s)
        self._connection.mark_request_whole()
        if self._connection.read(1, self._timeout_s):
            raise BadResponse("the response continues after the end of the conversation")
        self._is_over = True
        self._connection.release()

    def close(self) -> None:
        """Closes the connection, unless the request has ended normally."""
        if not self._is_over:
            self._connection.close()


def open_duplex(
    caller: BackendCaller,
    node: ReplicaLocation,
    method: str,
    path: str,
    headers: Sequence[tuple[str, str]],
    timeout_s: float,
) -> DuplexRequest | NodeFailure:
    """Sends the request head and waits for a 200.

    The request gets a new connection, because an idle one may be dead and the request cannot be replayed.

    path: The path after the drive.
    timeout_s: The timeout for the response head and for every later wait.
    """
    address = node.replication_address
    connection = caller.pool.connect_new(*address, caller.connect_timeout_s)
    try:
        connection.send_request(
            method,
            node_target(node, path),
            [("Host", f"{address[0]}:{address[1]}"), ("Transfer-Encoding", "chunked"), *headers],
            timeout_s=caller.send_timeout_s,
        )
        head = connection.read_head(timeout_s)
    except BaseException:
        connection.close()
        raise
    if head.status != HTTPStatus.OK:
        connection.close()
        return NodeFailure.of_status(node, head.status, method)
    return DuplexRequest(connection, timeout_s, head.headers)


def node_target(node: ReplicaLocation, path: str) -> str:
    return f"/{quote(node.name)}{path}"
