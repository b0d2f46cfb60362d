"""The interface through which the server and the daemons read the stored bytes of an object."""

from typing import Protocol

from objstore.runtime.checksum import crc32c


class StoredBody(Protocol):
    """The stored bytes of one object, open for reading."""

    @property
    def fd(self) -> int | None:
        """A descriptor for sendfile, or None unless the body is the whole content of a file."""

    def pread(self, count: int, offset: int) -> bytes: ...

    def preadinto(self, view: memoryview, offset: int) -> int:
        """Reads like pread(), but into the caller's buffer. Returns the number of bytes read."""

    def pread_cached(self, count: int, offset: int) -> bytes | None:
        """Reads like pread(), but returns None instead of waiting for the disk."""

    def readinto_cached(self, buffer: memoryview, offset: int) -> int | None:
        """Reads into a buffer and returns the number of bytes read, or None instead of waiting for the disk."""

    def crc32c(self) -> int:
        """Reads the whole body and returns its CRC32C. Raises OSError."""

    def close(self) -> None: ...


class VolatileBody:
    """The base of the bodies that StoredObject.is_volatile describes. Their reads raise Corrupt or OSError."""

    __slots__ = ()


class BodyInMemory:
    """A body that is in memory."""

    __slots__ = ("_content",)

    def __init__(self, content: bytes) -> None:
        self._content = content

    @property
    def fd(self) -> int | None:
        return None

    def pread(self, count: int, offset: int) -> bytes:
        return self._content[offset : offset + count]

    def preadinto(self, view: memoryview, offset: int) -> int:
        data = self.pread(len(view), offset)
        view[: len(data)] = data
        return len(data)

    def pread_cached(self, count: int, offset: int) -> bytes | None:
        return self.pread(count, offset)

    def readinto_cached(self, buffer: memoryview, offset: int) -> int | None:
        return self.preadinto(buffer, offset)

    def crc32c(self) -> int:
        return crc32c(self._content)

    def close(self) -> None:
        return None
