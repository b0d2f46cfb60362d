"""The download of one object to a file.

1. If the file already has the same size and checksum, the download is skipped.
2. The data is written to a partial file (download_directory.py) and verified against the object's MD5, or against the
   MD5 of each segment in its manifest. Several segments are fetched at a time. An interrupted response is resumed with
   Range. An interrupted command is resumed in the same way, if the object is unchanged (If-Match).
3. When the file is complete and verified, it is renamed to its final name.

Data without a checksum (dynamic large objects and nested manifests) is verified only by its length.
"""

import http.client
import os
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from objstore.client.account import Account
from objstore.client.errors import ClientError, RequestRefused
from objstore.client.location import RemoteLocation
from objstore.client.transfer.download_directory import DownloadDirectory, PartialFile
from objstore.client.transfer.download_range import DownloadCorrupt, DownloadRange, group_segments
from objstore.client.transfer.file_content import CHUNK_BYTES, md5_of
from objstore.client.transfer.object_info import (
    RemoteObjectInfo,
    fetch_segments,
    head_object,
    info_of_headers,
    mtime_ns_of,
)
from objstore.client.transfer.segments import ManifestSegment
from objstore.client.transfer.workers import JobResult, JobStatus, Workers
from objstore.http.status import HTTPStatus

INTERRUPTIONS_MAX = 10
"""A download fails after this many consecutive interruptions without any progress."""


class _UnexpectedObject(Exception):
    """The object is not what the download assumed. It has changed, or it is a symlink or a large object."""


class Downloader:
    def __init__(self, account: Account, workers: Workers, *, always: bool = False) -> None:
        """With `always`, an object is downloaded even if the file appears to be identical."""
        self.account = account
        self.workers = workers
        self.always = always

    def download(
        self, place: RemoteLocation, known: RemoteObjectInfo | None, landing: DownloadDirectory, parts: Sequence[str]
    ) -> JobResult:
        """Downloads an object. Raises ClientError or OSError.

        known: The information from a listing, if any.
        parts: The components of the file's path in the download directory.
        """
        info = known or self._head(place)
        try:
            return _Download(self, place, info, landing, parts).run()
        except _UnexpectedObject:
            try:
                return _Download(self, place, self._head(place), landing, parts).run()
            except _UnexpectedObject:
                raise ClientError(f"{place}: the object is being modified; copy it again") from None

    def _head(self, place: RemoteLocation) -> RemoteObjectInfo:
        info = head_object(self.account, place)
        if info is None:
            raise ClientError(f"{place}: no such object")
        return info


class _Download:
    def __init__(
        self,
        owner: Downloader,
        place: RemoteLocation,
        info: RemoteObjectInfo,
        landing: DownloadDirectory,
        parts: Sequence[str],
    ) -> None:
        self._owner = owner
        self._account = owner.account
        self._place = place
        self._info = info
        self._directory = landing
        self._parts = parts
        self._headers: Mapping[str, str] = info.headers or {}
        self._count: Callable[[int], None] = owner.workers.progress.counter()

    def run(self) -> JobResult:
        """Runs the download. Raises _UnexpectedObject, ClientError or OSError."""
        if self._info.is_manifest and not self._info.is_sure:
            raise _UnexpectedObject  # Its ETag in a listing differs from its own ETag.
        self._owner.workers.progress.resize(self._info.size_bytes)
        pieces = self._pieces()
        is_verified = all(piece.etag for piece in pieces)
        shown = self._directory.shown(self._parts)
        if is_verified and not self._owner.always and self._is_identical(pieces):
            return JobResult(JobStatus.SKIPPED, str(self._place), shown, self._info.size_bytes)
        with self._directory.part(self._parts, self._info.etag) as part:
            self._fill(part, pieces, can_resume=is_verified)
            part.commit(self._info.size_bytes, mtime_ns_of(self._headers))
        return JobResult(JobStatus.COPIED, str(self._place), shown, self._info.size_bytes, is_verified=is_verified)

    def _pieces(self) -> list[ManifestSegment]:
        if self._info.is_manifest:
            pieces = fetch_segments(self._account, self._place)
            if sum(piece.size_bytes for piece in pieces) != self._info.size_bytes:
                raise _UnexpectedObject
            return pieces
        return [ManifestSegment(0, self._info.size_bytes, self._info.md5)]

    def _is_identical(self, pieces: Sequence[ManifestSegment]) -> bool:
        with self._directory.existing(self._parts) as descriptor:
            if descriptor is None:
                return False
            if os.fstat(descriptor).st_size != self._info.size_bytes:
                return False
            check = self._account.session.check
            return all(md5_of(descriptor, piece.start, piece.size_bytes, check) == piece.etag for piece in pieces)

    def _fill(self, part: PartialFile, pieces: Sequence[ManifestSegment], *, can_resume: bool) -> None:
        """Fills the partial file. Raises DownloadCorrupt if the data is wrong even after a fresh start."""
        has_earlier_data = part.size_bytes > 0
        if not can_resume:
            part.restart()
        try:
            self._fetch_all(part, pieces)
        except DownloadCorrupt:
            # The corruption may be in the data of an earlier attempt, so start again without it.
            part.restart()
            if not (has_earlier_data and can_resume):
                with suppress(OSError):
                    part.discard()
                raise
            self._fetch_all(part, pieces)

    def _fetch_all(self, part: PartialFile, pieces: Sequence[ManifestSegment]) -> None:
        byte_ranges = [DownloadRange(group) for group in group_segments(pieces)]
        if not byte_ranges:
            self._fetch_empty()
            return
        self._owner.workers.pieces(byte_ranges, lambda byte_range: self._fetch(part, byte_range))

    def _fetch_empty(self) -> None:
        """Confirms that an object is empty. A symlink or a large object may only appear empty in a listing."""
        if self._info.is_sure:
            return
        with self._owner.workers.slots:
            info = head_object(self._account, self._place)
        if info is None or info.size_bytes or info.etag != self._info.etag:
            raise _UnexpectedObject
        self._headers = info.headers or {}

    def _fetch(self, part: PartialFile, byte_range: DownloadRange) -> None:
        before = byte_range.position
        byte_range.resume_from(part, self._account.session.check)
        self._count(byte_range.position - before)
        interruptions = 0
        while byte_range.left_bytes:
            before = byte_range.position
            problem = self._request_rest(part, byte_range)
            self._account.session.check()
            interruptions = interruptions + 1 if byte_range.position == before else 0
            if problem and interruptions >= INTERRUPTIONS_MAX:
                raise ClientError(f"{self._place}: the download was interrupted repeatedly ({problem})")

    def _request_rest(self, part: PartialFile, byte_range: DownloadRange) -> str:
        """Requests the remaining bytes once. Returns the reason for an interruption, or '' if there was none."""
        headers = {}
        if self._info.etag and not self._info.is_joined:
            headers["If-Match"] = f'"{self._info.etag}"'
        if byte_range.position or byte_range.end != self._info.size_bytes:
            headers["Range"] = f"bytes={byte_range.position}-{byte_range.end - 1}"
        try:
            with self._account.reading(self._place.path, headers) as response:
                self._check_head(response.status, response.headers, "Range" in headers, byte_range)
                for data in response.pieces(CHUNK_BYTES):
                    position = byte_range.position
                    byte_range.feed(data)
                    part.write(data, position)
                    self._count(len(data))
        except RequestRefused as error:
            if error.status in (HTTPStatus.PRECONDITION_FAILED, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE):
                raise _UnexpectedObject from None
            raise
        except http.client.HTTPException as error:
            return str(error) or type(error).__name__
        except (ConnectionError, TimeoutError) as error:
            return str(error)
        return "the response ended early" if byte_range.left_bytes else ""

    def _check_head(self, status: int, headers: Mapping[str, str], is_range: bool, byte_range: DownloadRange) -> None:
        """Raises _UnexpectedObject unless the response has the requested range of the expected object."""
        received = info_of_headers(headers)
        if (received.is_manifest, received.is_joined) != (self._info.is_manifest, self._info.is_joined):
            raise _UnexpectedObject
        if received.etag != self._info.etag or is_range != (status == HTTPStatus.PARTIAL_CONTENT):
            raise _UnexpectedObject
        if is_range and not headers.get("content-range", "").startswith(f"bytes {byte_range.position}-"):
            raise _UnexpectedObject
        if not is_range and received.size_bytes != self._info.size_bytes:
            raise _UnexpectedObject
        self._headers = headers
