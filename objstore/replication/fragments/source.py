"""The source from which an SSYNC session sends one object of an erasure-coded partition as a subrequest."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial

from objstore.backend.peers.fragment_calls import FragmentCalls, NamedObject
from objstore.core.policy import ErasureScheme
from objstore.core.wire.fragments import NO_COMMIT, Fragment
from objstore.replication.fragments.rebuild import ArchiveRebuild, LocalArchive, rebuilt_headers
from objstore.replication.objects.drive_source import DriveSource
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.runtime.disk.read_ahead import ReadAhead
from objstore.storage.replicas import OpenReplica


@dataclass
class FragmentSource:
    """An SsyncSource for a tombstone or one fragment. open() and read() raise CannotRebuild.

    fragment: The local fragment, or None for the tombstone.
    index: The index to send, which is rebuilt unless it is the local one. None if no body is sent.
    sources: The other members from which it may be rebuilt.
    has_begun: Whether any of the body has been read, so that a failure leaves the session in mid-body.
    """

    scheme: ErasureScheme
    drive: DriveSource
    calls: FragmentCalls
    fragment: Fragment | None
    index: int | None
    sources: Sequence[ReplicaLocation]
    has_begun: bool = field(default=False, init=False)
    _rebuild: ArchiveRebuild | None = field(default=None, init=False)
    _unsent: memoryview = field(default=memoryview(b""), init=False)
    _opening: green.Task | None = field(default=None, init=False)

    def open_ahead(self, hash_hex: str) -> None:
        """Begins to open the object and its sources in the background. open() or abandon() must follow."""
        self._opening = self._opening or green.spawn(self._try_open, hash_hex)

    def size_ahead(self) -> int:
        """Waits for open_ahead(), and returns the size of the body."""
        found = self._opening and self._opening.join()
        return found.size if isinstance(found, OpenReplica) else 0

    def abandon(self) -> None:
        """Closes what open_ahead() has opened in vain. It does not wait for a drive that may hang."""

        def close(opening: green.Task) -> None:
            if isinstance(opened := opening.join(), OpenReplica):
                with suppress(OSError):
                    self.close(opened)

        if (opening := self._opening) is not None:
            self._opening = None
            green.spawn(close, opening)

    def open(self, hash_hex: str) -> OpenReplica | None:
        if self._opening is None:
            return self._open(hash_hex)
        found: OpenReplica | Exception | None = self._opening.join()
        self._opening = None
        if isinstance(found, Exception):
            raise found
        return found

    def _try_open(self, hash_hex: str) -> OpenReplica | Exception | None:
        try:
            return self._open(hash_hex)
        except Exception as error:  # open() raises it. A green thread would log it as a crash.
            return error

    def _open(self, hash_hex: str) -> OpenReplica | None:
        opened = self.drive.open(hash_hex, self.fragment)
        if opened is None or opened.data is None:
            return opened
        if self.fragment is None or opened.fragment is None:
            self.close(opened)  # A new version has replaced the tombstone.
            return None
        if not opened.fragment.is_committed:
            opened.data, opened.meta = {**opened.data, NO_COMMIT: "True"}, None
        if self.index is not None and self.index != opened.fragment.index:
            try:
                self._begin_rebuild(opened, self.index)
            except BaseException:
                self.close(opened)
                raise
        return opened

    def read(self, opened: OpenReplica, count: int, offset: int) -> bytes | memoryview:
        self.has_begun = True
        if self._rebuild is None:
            return self.drive.read(opened, count, offset)
        if not self._unsent:
            self._unsent = memoryview(self._rebuild.next_fragment())
        count = min(count, len(self._unsent))
        if self.drive.throttle is not None:
            count = self.drive.throttle.take(count)
        data, self._unsent = self._unsent[:count], self._unsent[count:]
        return data

    def close(self, opened: OpenReplica) -> None:
        rebuild, self._rebuild = self._rebuild, None
        try:
            if rebuild is not None:
                rebuild.close()
        finally:
            self.drive.close(opened)

    def damaged(self, opened: OpenReplica) -> None:
        self.drive.damaged(opened)

    def _begin_rebuild(self, opened: OpenReplica, index: int) -> None:
        assert opened.data is not None and opened.body is not None and opened.fragment is not None
        drive = self.drive
        subject = NamedObject(drive.subject.policy_index, drive.subject.partition, opened.name)
        pread = partial(ReadAhead(opened.body.fd, opened.size).pread, opened.body.pread)

        def read(count: int, offset: int) -> bytes:
            return drive.threads.run(drive.device, pread, count, offset)

        local = LocalArchive(subject, opened.fragment, opened.data, read, partial(drive.damaged, opened))
        self._rebuild = ArchiveRebuild(self.scheme, local, index, self.sources, self.calls)
        opened.data, opened.size = rebuilt_headers(opened.data, index), self._rebuild.size
        self._rebuild.start()
        if opened.body.fd is not None:
            read(1, 0)  # A hard disk then begins to transfer, while an earlier object is still being sent.
