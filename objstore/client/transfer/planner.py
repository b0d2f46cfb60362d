"""The planning of a copy, which turns sources and a destination into one job for each file or object.

A file or object is copied to the destination, or below it if the destination is a directory: a container, a name with a
trailing slash, or a local directory. If the only source is a directory, its contents are copied below the destination
whether or not that exists, so that repeating the command resumes the copy. With several sources, each keeps its name.
"""

import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial

from objstore.client.account import Account, ListingEntry
from objstore.client.errors import ClientError, RequestRefused
from objstore.client.location import S3_SCHEME, RemoteLocation, is_remote, parse
from objstore.client.transfer.download import Downloader
from objstore.client.transfer.download_directory import DownloadDirectory
from objstore.client.transfer.file_names import InvalidFileName, parts_of
from objstore.client.transfer.local_tree import ExcludedFile, LocalFile, file_at, walk
from objstore.client.transfer.merge_join import merge_join
from objstore.client.transfer.object_info import RemoteObjectInfo, head_object, info_of_row
from objstore.client.transfer.server_copy import ServerCopier
from objstore.client.transfer.upload import Uploader, UploadOptions
from objstore.client.transfer.workers import JobResult, JobStatus, TransferJob, Workers
from objstore.http.status import HTTPStatus
from objstore.runtime.disk import presence

Jobs = Iterator[TransferJob | JobResult]
_DIRECTORY_TYPES = ("application/directory", "application/x-directory")


@dataclass(frozen=True, slots=True)
class CopyOptions:
    is_recursive: bool
    follows_links: bool = False
    always: bool = False
    upload: UploadOptions = field(default_factory=UploadOptions)
    at: str = ""
    """The time as of which remote sources are read, as in Account."""


class CopyPlanner:
    def __init__(self, account: Account, workers: Workers, options: CopyOptions) -> None:
        self._account = account
        self._sources = Account(account.session, options.at) if options.at else account
        self._options = options
        self._uploader = Uploader(account, workers, options.upload)
        self._downloader = Downloader(self._sources, workers, always=options.always)
        self._server = ServerCopier(account, workers, always=options.always, uses_parts=options.upload.uses_parts)

    def jobs(self, sources: Sequence[str], destination: str) -> Jobs:
        """Returns the jobs of a copy.

        Raises ClientError immediately for invalid arguments. An item that cannot be copied for another reason yields a
        JobResult.
        """
        try:
            to = parse(destination) if is_remote(destination) else None
            places = [parse(source) if is_remote(source) else None for source in sources]
        except ValueError as error:
            raise ClientError(str(error)) from None
        if to is not None and not to.container:
            raise ClientError(f"{destination}: the destination must include a bucket")
        if to is None and not all(places):
            raise ClientError(f"neither side is in the cluster; write a remote location as {S3_SCHEME}BUCKET/KEY")
        for source, place in zip(sources, places, strict=True):
            self._check(source, place, to)
        is_one = len(sources) == 1
        streams = [
            self._jobs_of(source, place, to, destination, is_one) for source, place in zip(sources, places, strict=True)
        ]
        return (job for stream in streams for job in stream)

    def _check(self, source: str, place: RemoteLocation | None, to: RemoteLocation | None) -> None:
        is_tree = presence.is_dir(source) if place is None else place.is_directory
        if is_tree and not self._options.is_recursive:
            raise ClientError(f"{source}: is a directory; copy it with -r")
        if self._options.at and not (place and place.container):
            raise ClientError(f"{source}: only a bucket or its objects can be copied as of an earlier time")
        if place is None and not presence.exists(source):
            raise ClientError(f"{source}: no such file or directory")
        if place is not None and to is not None and self._options.is_recursive:
            if not place.container:
                raise ClientError("an account can be copied only to a local directory; copy each bucket separately")
            if place.container == to.container and to.below.startswith(place.below):
                raise ClientError(f"{to} is inside {place}: cannot copy a directory into itself")

    def _jobs_of(
        self, source: str, place: RemoteLocation | None, to: RemoteLocation | None, destination: str, is_one: bool
    ) -> Jobs:
        if place is None:
            assert to is not None
            return self._uploads(source, to, is_one)
        if to is not None:
            return self._server_copies(place, to, is_one)
        return self._downloads(place, destination, is_one)

    # Uploads

    def _uploads(self, source: str, to: RemoteLocation, is_one: bool) -> Jobs:
        name = os.path.basename(os.path.abspath(source))
        if not presence.is_dir(source):
            found = file_at(source, name)
            if isinstance(found, ExcludedFile):
                yield _left_out(found)
            else:
                place = to.child(name) if to.is_directory or not is_one else to
                yield TransferJob(source, str(place), found.size_bytes, partial(self._upload_one, found, place))
            return
        base = to if is_one else to.child(name)
        rows = self._account.objects(base.container, base.below, is_unseen_empty=True)
        files = walk(source, follows_links=self._options.follows_links)
        offset = len(base.below)
        for item, row in merge_join(files, rows, _relative, lambda row: row.name[offset:]):
            if isinstance(item, ExcludedFile):
                yield _left_out(item)
                continue
            place = base.child(item.relative)
            existing = info_of_row(row) if row is not None else None
            yield TransferJob(
                item.path, str(place), item.size_bytes, partial(self._uploader.upload, item, place, existing)
            )

    def _upload_one(self, file: LocalFile, place: RemoteLocation) -> JobResult:
        try:
            existing = head_object(self._account, place)
        except RequestRefused as error:
            if error.status != HTTPStatus.FORBIDDEN:
                raise
            existing = None  # In a write-only container, there is nothing to compare with.
        return self._uploader.upload(file, place, existing)

    # Downloads

    def _downloads(self, place: RemoteLocation, destination: str, is_one: bool) -> Jobs:
        if not place.container:
            for row in self._account.containers():
                yield from self._tree_downloads(
                    RemoteLocation(row.name), DownloadDirectory(destination), f"{row.name}/"
                )
            return
        is_inside = not is_one or destination.endswith("/") or presence.is_dir(destination)
        if self._options.is_recursive:
            above = "" if is_one else f"{_last_part(place)}/"
            is_any = False
            for job in self._tree_downloads(place, DownloadDirectory(destination), above):
                is_any = True
                yield job
            if is_any or place.is_directory:
                return
        name = _last_part(place)
        try:
            if is_inside:
                landing, parts = DownloadDirectory(destination), parts_of(name)
            else:
                landing, parts = (
                    DownloadDirectory(os.path.dirname(destination) or "."),
                    (os.path.basename(destination),),
                )
        except InvalidFileName as error:
            yield JobResult(JobStatus.FAILED, str(place), destination, 0, str(error))
            return
        yield TransferJob(str(place), landing.shown(parts), 0, partial(self._download_one, place, landing, parts))

    def _download_one(self, place: RemoteLocation, landing: DownloadDirectory, parts: Sequence[str]) -> JobResult:
        return self._downloader.download(place, None, landing, parts)

    def _tree_downloads(self, base: RemoteLocation, landing: DownloadDirectory, above: str) -> Jobs:
        """Yields a download for each object below `base`.

        `above` is the prefix of each path in the download directory.
        """
        for row in self._sources.objects(base.container, base.below):
            place = RemoteLocation(base.container, row.name)
            try:
                is_directory = row.name.endswith("/") or row.content_type in _DIRECTORY_TYPES
                parts = parts_of((above + row.name[len(base.below) :]).removesuffix("/" if is_directory else ""))
            except InvalidFileName as error:
                if above + row.name[len(base.below) :]:
                    yield JobResult(JobStatus.FAILED, str(place), "", row.size_bytes, str(error))
                continue
            if is_directory and not row.size_bytes:
                yield TransferJob(str(place), landing.shown(parts), 0, partial(_make_directory, place, landing, parts))
                continue
            if is_directory:
                yield JobResult(
                    JobStatus.FAILED,
                    str(place),
                    "",
                    row.size_bytes,
                    "the object is marked as a directory but is not empty",
                )
                continue
            do = partial(self._downloader.download, place, info_of_row(row), landing, parts)
            yield TransferJob(str(place), landing.shown(parts), row.size_bytes, do)

    # Server-side copies

    def _server_copies(self, source: RemoteLocation, to: RemoteLocation, is_one: bool) -> Jobs:
        name = _last_part(source)
        if self._options.is_recursive:
            base = to if is_one else to.child(name)
            rows = self._sources.objects(source.container, source.below)
            others = self._account.objects(base.container, base.below, is_unseen_empty=True)
            cut, other_cut = len(source.below), len(base.below)
            is_any = False
            pairs = merge_join(rows, others, lambda row: row.name[cut:], lambda row: row.name[other_cut:])
            for row, other in pairs:
                is_any = True
                yield self._server_copy_job(
                    RemoteLocation(source.container, row.name), base.child(row.name[cut:]), row, other
                )
            if is_any or source.is_directory:
                return
        place = to.child(name) if to.is_directory or not is_one else to
        yield TransferJob(str(source), str(place), 0, partial(self._copy_one, source, place))

    def _server_copy_job(
        self, source: RemoteLocation, to: RemoteLocation, row: ListingEntry, other: ListingEntry | None
    ) -> TransferJob:
        existing: RemoteObjectInfo | None = info_of_row(other) if other is not None else None
        return TransferJob(
            str(source), str(to), row.size_bytes, partial(self._server.copy, source, to, existing, self._sources)
        )

    def _copy_one(self, source: RemoteLocation, to: RemoteLocation) -> JobResult:
        return self._server.copy(source, to, head_object(self._account, to), self._sources)


def _last_part(place: RemoteLocation) -> str:
    return place.name.rstrip("/").rpartition("/")[2] or place.container


def _relative(item: LocalFile | ExcludedFile) -> str:
    return item.relative if isinstance(item, LocalFile) else ""


def _left_out(item: ExcludedFile) -> JobResult:
    return JobResult(JobStatus.FAILED if item.is_error else JobStatus.LEFT_OUT, item.path, "", 0, item.why)


def _make_directory(place: RemoteLocation, landing: DownloadDirectory, parts: Sequence[str]) -> JobResult:
    landing.make_directory(parts)
    return JobResult(JobStatus.SKIPPED, str(place), landing.shown(parts))
