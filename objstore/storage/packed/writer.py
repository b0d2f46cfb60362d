"""The Writer of the packed engine, which keeps an upload in memory until it turns out to be too large for a record."""

from collections.abc import Mapping
from contextlib import ExitStack
from types import TracebackType
from typing import Self

from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.fragments import Fragment
from objstore.runtime.checksum import crc32c
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import Engine, Writer
from objstore.storage.packed.drive import PolicyDrive
from objstore.storage.packed.records import BODY_BYTES_MAX
from objstore.storage.resolve import data_name


class PackedWriter:
    """One upload. `engine` stores it if it stays small."""

    def __init__(self, engine: Engine, drive: PolicyDrive, address: ObjectAddress) -> None:
        self._engine = engine
        self._drive = drive
        self._address = address
        self._body = bytearray()
        self._file: Writer | None = None
        self._resources = ExitStack()

    def use_file(self, size_bytes: int | None) -> Writer:
        """Continues the upload in a file."""
        return self.continue_in(self._drive.files.create(self._address, size_bytes))

    def continue_in(self, file: Writer) -> Writer:
        """Continues the upload in one that writes a file."""
        self._file = self._resources.enter_context(file)
        return self._file

    @property
    def size(self) -> int:
        return len(self._body) if self._file is None else self._file.size

    @property
    def crc32c(self) -> int:
        return crc32c(self._body) if self._file is None else self._file.crc32c

    @property
    def ends_quickly(self) -> bool:
        return (self._file is None or self._file.ends_quickly) and not self._engine.live(self._address).names

    def write(self, data: bytes | memoryview) -> None:
        file = self._file
        if file is None:
            if len(self._body) + len(data) <= BODY_BYTES_MAX:
                self._body += data
                return
            file = self.use_file(None)
            if self._body:
                file.write(bytes(self._body))
        file.write(data)

    def commit(
        self,
        timestamp: Timestamp,
        headers: Mapping[str, str],
        *,
        order: WriteOrder = WriteOrder.BY_DATE,
        fragment: Fragment | None = None,
    ) -> None:
        if self._file is None:
            self._engine.store(
                self._address, self._body, self.crc32c, timestamp, headers,
                order=order, fragment=fragment,
            )  # fmt: skip
        else:
            self._file.commit(timestamp, headers, order=order, fragment=fragment)
            self._drive.settle_after(self._address, data_name(timestamp, fragment))

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._resources.close()
