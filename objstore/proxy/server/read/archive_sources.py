"""The two ways in which a read gets the fragments of one archive: from a response, or from a file on its own node."""

from objstore.backend.peers.exchange import SMALL_BODY_BYTES, BackendExchange, CachedFile, LocalResponse
from objstore.core.wire.fragments import FRAGMENT_INDEX, OBJECT_RANGE
from objstore.http.client.errors import PeerBroken
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation


class RemoteArchive:
    """The unread part of a server's response, which is the archive from `position` up to but excluding `stop`."""

    __slots__ = ("_buffer", "_exchange", "_position", "_stop", "index", "node")

    def __init__(self, exchange: BackendExchange, index: int, position: int, stop: int) -> None:
        self.node = exchange.node
        self.index = index
        self._exchange = exchange
        self._position = position
        self._stop = stop
        self._buffer: memoryview | None = None

    def read(self, offset: int, size: int, timeout_s: float) -> memoryview | None:
        """Returns bytes that are valid until the next call, or None if they are not the next ones. Raises PeerError."""
        if offset != self._position or offset + size > self._stop:
            return None
        if self._buffer is None or len(self._buffer) < size:
            self._buffer = memoryview(bytearray(size))
        found, got = self._buffer[:size], 0
        while got < size:
            count = self._exchange.connection.readinto(found[got:], timeout_s)
            if not count:
                raise PeerBroken(f"the fragment ends {size - got} bytes early")
            got += count
        self._position += size
        return found

    def close(self) -> None:
        if 0 < self._stop - self._position <= SMALL_BODY_BYTES and self._buffer is None:
            self._exchange.read_body(0)  # A small body has usually arrived, and the connection can then be reused.
        else:
            self._exchange.connection.release()


class OpenedArchive:
    """An archive on this node, which is either in memory or an open file."""

    __slots__ = ("_body", "_buffer", "file", "index", "node")

    def __init__(self, node: ReplicaLocation, index: int, response: LocalResponse) -> None:
        self.node = node
        self.index = index
        self.file: CachedFile | None = response.file
        self._body = response.body
        self._buffer: memoryview | None = None

    def read(self, offset: int, size: int, timeout_s: float) -> memoryview | None:
        """Returns bytes that are valid until the next call, or None if reading them would wait for the drive."""
        if self.file is None:
            return memoryview(self._body)[offset : offset + size]
        if self._buffer is None or len(self._buffer) < size:
            self._buffer = memoryview(bytearray(size))
        found = self._buffer[:size]
        return found if self.file.read_cached(found, offset) else None

    def close(self) -> None:
        if self.file is not None:
            self.file.close()


ArchiveSource = RemoteArchive | OpenedArchive


def source_of(exchange: BackendExchange) -> ArchiveSource | None:
    """Returns the source for a response, or None if its body is not an archive or a plain range of one."""
    head = exchange.head
    assert head is not None
    if OBJECT_RANGE in head.headers:
        return None
    index, first = head.headers.get(FRAGMENT_INDEX, ""), "0"
    if head.status == HTTPStatus.PARTIAL_CONTENT:
        first = head.headers.get("content-range", "").removeprefix("bytes ").partition("-")[0]
    elif head.status != HTTPStatus.OK:
        return None
    if not (index.isdecimal() and first.isdecimal() and head.length) or exchange.request.method != "GET":
        return None
    connection: object = exchange.connection
    if isinstance(connection, LocalResponse):
        return OpenedArchive(exchange.node, int(index), connection)
    return RemoteArchive(exchange, int(index), int(first), int(first) + head.length)
