"""A byte range of a download, with its position and the verification of its segments.

This module does no network I/O. feed() takes the data in order, and raises an error if a segment does not match its
checksum. After an interruption, the download resumes at `position`.
"""

import hashlib
from collections.abc import Callable, Iterable, Sequence

from objstore.client.errors import ClientError
from objstore.client.transfer.download_directory import PartialFile
from objstore.client.transfer.file_content import pieces as read_pieces
from objstore.client.transfer.segments import ManifestSegment

RANGE_BYTES_MAX = 64 << 20
"""The maximum number of bytes in one request that covers several small segments."""


class DownloadCorrupt(ClientError):
    """The received bytes do not match the expected checksum."""


def group_segments(parts: Iterable[ManifestSegment]) -> list[list[ManifestSegment]]:
    """Groups adjacent segments up to RANGE_BYTES_MAX. A larger segment forms its own group. Empty ones are omitted."""
    groups: list[list[ManifestSegment]] = []
    size = 0
    for part in parts:
        if not part.size_bytes:
            continue
        if not groups or size + part.size_bytes > RANGE_BYTES_MAX:
            groups.append([])
            size = 0
        groups[-1].append(part)
        size += part.size_bytes
    return groups


class DownloadRange:
    """The range that is covered by `parts`, which are adjacent, non-empty segments."""

    def __init__(self, parts: Sequence[ManifestSegment]) -> None:
        self._parts = parts
        self._index = 0
        self._digest = hashlib.md5(usedforsecurity=False)
        self.position = parts[0].start
        self.end = parts[-1].start + parts[-1].size_bytes

    @property
    def left_bytes(self) -> int:
        return self.end - self.position

    def feed(self, data: bytes) -> None:
        """Consumes the bytes at `position`. Raises DownloadCorrupt on a checksum mismatch or on excess data."""
        view = memoryview(data)
        if len(view) > self.left_bytes:
            raise DownloadCorrupt("the server sent more bytes than were requested")
        while view:
            part = self._parts[self._index]
            stop = part.start + part.size_bytes
            some = view[: stop - self.position]
            self._digest.update(some)
            self.position += len(some)
            view = view[len(some) :]
            if self.position == stop:
                self._end_piece(part)

    def _end_piece(self, part: ManifestSegment) -> None:
        if part.etag and self._digest.hexdigest() != part.etag:
            raise DownloadCorrupt(
                f"bytes {part.start} to {part.start + part.size_bytes - 1} do not match their stored checksum"
            )
        self._index += 1
        self._digest = hashlib.md5(usedforsecurity=False)

    def resume_from(self, file: PartialFile, check: Callable[[], None]) -> None:
        """Advances past the data that an earlier attempt has left in the file.

        A single segment at offset 0 was written sequentially, so it resumes at the file's length. Otherwise only
        leading segments that are complete and match their checksums are skipped.
        """
        size = file.size_bytes
        if len(self._parts) == 1 and self._parts[0].start == 0:
            for data in read_pieces(file.descriptor, 0, min(size, self.end)):
                check()
                self.feed(data)
            return
        while self._index < len(self._parts):
            part = self._parts[self._index]
            if not part.etag or part.start + part.size_bytes > size or not self._is_whole(part, file, check):
                return

    def _is_whole(self, part: ManifestSegment, file: PartialFile, check: Callable[[], None]) -> bool:
        digest = hashlib.md5(usedforsecurity=False)
        for data in read_pieces(file.descriptor, part.start, part.size_bytes):
            check()
            digest.update(data)
        if digest.hexdigest() != part.etag:
            return False
        self.position, self._index = part.start + part.size_bytes, self._index + 1
        return True
