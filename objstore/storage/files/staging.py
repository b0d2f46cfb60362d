"""Bodies that wait on a drive for the writes that name them (core/wire/staging.py).

A body is received into an anonymous file. When it is complete, it gets a name in tmp[-N], through which every worker of
the server can reach it, and a second file there holds its block checksums. Neither name is durable.

The first write takes the file itself, and the removal of the second file decides which write that is. Any later one
gets a copy, because the first has put its own metadata on the file.
"""

import os
from collections.abc import Callable
from types import TracebackType

from objstore.core.wire.staging import StagedBody
from objstore.runtime.disk.errors import disk_errors
from objstore.runtime.disk.fs import Fs
from objstore.storage.block_checksums import BlockChecksums
from objstore.storage.engine import Writer, WriteSettings
from objstore.storage.files.writer import AnonymousFile, DiskWriter
from objstore.storage.promises import BootTime
from objstore.storage.reclaim import CleaningRules

_CHECKSUMS = ".blocks"
_COPY_BYTES = 1 << 20


class DiskStagingWriter(DiskWriter):
    """The StagingWriter of a drive. `path` is the name that the body gets."""

    def __init__(
        self,
        file: AnonymousFile,
        settings: WriteSettings,
        rules: Callable[[], CleaningRules],
        machine: Callable[[], BootTime],
        path: str,
    ) -> None:
        super().__init__(file, settings, rules, machine)
        self._path = path
        self._names: list[str] = []

    def share(self) -> None:
        file, fs = self._file, self._file.fs
        with disk_errors(file.address.device):
            if self._in_cache > self._settings.past_cache_from_bytes:
                fs.sync_data(file.fd)  # The write syncs the rest while it holds the partition's lock.
            try:
                file.link(self._path)
            except FileNotFoundError:
                fs.make_directories(os.path.dirname(self._path))
                file.link(self._path)
            self._names = [self._path + _CHECKSUMS, self._path]
            fd = fs.open_new(self._path + _CHECKSUMS, 0o600)
            try:
                fs.write(fd, self._hasher.checksums.encode(b""))
            finally:
                os.close(fd)

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        try:
            while self._names:
                self._file.fs.unlink(self._names.pop())
        finally:
            self._file.close()


def claim(fs: Fs, path: str, staged: StagedBody) -> BlockChecksums | None:
    """Returns the checksums of a staged body if the caller may take its file. Raises OSError."""
    checksums = BlockChecksums.decode(fs.content(path + _CHECKSUMS), staged.size, b"")
    return checksums if checksums is not None and fs.unlink(path + _CHECKSUMS) else None


def copy_staged(fs: Fs, path: str, writer: Writer) -> None:
    """Appends a staged body to an upload. Raises OSError, which is FileNotFoundError if the body is gone."""
    fd = fs.open_read(path)
    try:
        while block := fs.read_at(fd, _COPY_BYTES, writer.size):
            writer.write(block)
    finally:
        os.close(fd)
