"""A small request body that can be sent again, for a version whose id has turned out to be taken."""

from typing import Any

from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.subrequest import BytesInput

_BYTES_MAX = 65536
"""The proxy reads a body up to this size into memory, with one read()."""


class RepeatableBody:
    """Records the body of a PUT while it is read. A large body, or one of unknown length, is passed on untouched."""

    def __init__(self, environ: Environ) -> None:
        self._source = environ["wsgi.input"]
        self._length = Request(environ).content_length
        self._data = b""

    @property
    def is_complete(self) -> bool:
        return len(self._data) == self._length

    def open(self) -> object:
        """Returns the wsgi.input for the first attempt or, if the recording is complete, for a further one."""
        if self._length is None or not 0 < self._length <= _BYTES_MAX:
            return self._source
        return BytesInput(self._data) if self.is_complete else self

    def read(self, size: int = -1) -> bytes:
        piece: bytes = self._source.read(size)
        self._data += piece
        return piece

    def __getattr__(self, name: str) -> Any:  # The other methods of RequestBody, which record nothing.
        return getattr(self._source, name)
