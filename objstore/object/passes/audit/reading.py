"""The auditor's reads, which run in the threads of a drive: a large body in pieces, or many small objects at once."""

import hashlib
from collections.abc import Sequence
from contextlib import suppress

from objstore.core.errors import InsufficientStorage, LockTimeout
from objstore.object.passes.audit.archive import ArchiveChecker
from objstore.runtime.checksum import hasher
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.read_ahead import ReadAhead
from objstore.storage.address import ObjectAddress
from objstore.storage.block_checksums import BlockHasher
from objstore.storage.client_checksum import ClientChecksum, client_checksum
from objstore.storage.engine import Absent, Engine, StoredObject
from objstore.storage.replicas import AuditFailure

READ_AT_ONCE_BYTES = 4 << 20
"""The number of bytes that a thread reads between two checks of the rate limit."""
KEEP_CACHE_BYTES = 1 << 20
"""Larger bodies are dropped from the page cache after the audit, so that they do not evict data that clients read."""


class ChecksumReader:
    """Reads a body in pieces and computes its checksums. advance() runs in native threads, one call at a time."""

    def __init__(self, stored: StoredObject, chunk_bytes: int, fs: Fs) -> None:
        self.stored = stored
        self._chunk_bytes = chunk_bytes
        self._fs = fs
        self._ahead = ReadAhead(stored.body.fd)
        self._md5 = hashlib.md5(usedforsecurity=False)
        fragment = stored.fragment
        self._archive = None if fragment is None else ArchiveChecker(stored.headers, fragment.index, stored.size)
        self._given = client_checksum(stored.headers)
        self._hasher = hasher(self._given.algorithm) if self._given is not None else None
        self.blocks = BlockHasher()

    @property
    def size(self) -> int:
        return self.blocks.size

    @property
    def crc32c(self) -> int:
        return self.blocks.crc32c

    @property
    def md5_hex(self) -> str:
        return self._md5.hexdigest()

    @property
    def archive_problem(self) -> str | None:
        """The defect of a fragment archive that has been read to its end, or None."""
        return None if self._archive is None else self._archive.problem

    @property
    def client_checksum(self) -> ClientChecksum | None:
        """The body's checksum, computed with the algorithm of the S3 client that uploaded it."""
        if self._given is None or self._hasher is None:
            return None
        return ClientChecksum(self._given.algorithm, self._hasher.digest())

    def advance(self) -> int:
        """Reads the next piece, and returns its size, or 0 at the end. Raises OSError."""
        start, body = self.size, self.stored.body
        self._ahead.walk(start, start + READ_AT_ONCE_BYTES, self._read)
        if body.fd is not None and self.stored.size > KEEP_CACHE_BYTES and self.size > start:
            self._fs.drop_cache(body.fd, start, self.size - start)
        return self.size - start

    def _read(self, offset: int) -> int:
        if not (chunk := self.stored.body.pread(self._chunk_bytes, offset)):
            return 0
        if self.stored.etag:
            self._md5.update(chunk)
        if self._archive is not None:
            self._archive.update(chunk)
        if self._hasher is not None:
            self._hasher.update(chunk)
        self.blocks.update(chunk)
        return len(chunk)


def read_small(
    engine: Engine, fs: Fs, addresses: Sequence[ObjectAddress], chunk_bytes: int
) -> list[ChecksumReader | Absent | None]:
    """Examines objects and reads their bodies to the end. Raises DeviceUnavailable.

    The result is None for an object that is large, damaged, unreadable or has prepared or several fragments, and needs
    an audit of its own.
    """
    found: list[ChecksumReader | Absent | None] = [None] * len(addresses)
    for index, address in enumerate(addresses):
        with suppress(AuditFailure, OSError, InsufficientStorage, LockTimeout):
            stored = engine.partition(address.device, address.policy_index, address.partition).examine(address.hash_hex)
            if isinstance(stored, Absent):
                found[index] = stored if stored.versions is None else None
                continue
            with stored:
                if stored.size <= KEEP_CACHE_BYTES and (stored.versions is None or len(stored.versions.fragments) == 1):
                    reader = ChecksumReader(stored, chunk_bytes, fs)
                    reader.advance()
                    found[index] = reader
    return found
