"""A large fragment archive that a proxy has opened on its own node. The proxy verifies each fragment itself."""

from objstore.runtime import green
from objstore.runtime.host.kernel import read_cached
from objstore.storage.body import StoredBody


class OpenArchive:
    """A CachedFile (backend/peers/exchange.py). `closer` runs close(), which waits for the disk if the file is gone."""

    __slots__ = ("_body", "_closer")

    def __init__(self, body: StoredBody, closer: green.ThreadPool) -> None:
        self._body: StoredBody | None = body
        self._closer = closer

    @property
    def fd(self) -> int:
        assert self._body is not None and self._body.fd is not None
        return self._body.fd

    def read_cached(self, buffer: memoryview, offset: int) -> bool:
        assert self._body is not None
        try:
            if self._body.fd is None:
                return self._body.readinto_cached(buffer, offset) == len(buffer)
            return read_cached(self.fd, buffer, offset) == len(buffer)
        except OSError:  # The data is not cached, or the file system has no non-blocking reads.
            return False

    def close(self) -> None:
        body, self._body = self._body, None
        if body is not None and body.fd is None:
            body.close()  # A record shares the descriptor of its volume, which is never closed by the hub.
        elif body is not None:
            self._closer.start(body.close)

    def __del__(self) -> None:
        """Closes an archive that the reading thread has opened for a read that then failed or timed out."""
        if self._body is not None:
            self._body.close()
