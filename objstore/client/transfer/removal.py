"""Deletion of objects, in bulk if the cluster supports it. Large objects are deleted with their segments.

Segments are kept in a container with versioning, where they may still be read.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache, partial
from urllib.parse import unquote

from objstore.client.account import Account, ListingEntry
from objstore.client.errors import ClientError, RequestRefused
from objstore.client.location import S3_SCHEME, RemoteLocation
from objstore.client.transfer.object_info import info_of_headers, keeps_versions
from objstore.client.transfer.workers import JobResult, JobStatus, TransferJob
from objstore.core.uploads import swift_upload_container
from objstore.http.status import HTTPStatus


@dataclass(frozen=True, slots=True)
class Removed:
    """The number of objects that were deleted, and a (name, reason) pair for each that was not.

    A large object counts once, whatever the number of its segments.
    """

    count: int
    errors: tuple[tuple[str, str], ...] = ()


class Remover:
    """The deletion of objects from one container, whose headers are passed as `container`."""

    def __init__(self, account: Account, container: Mapping[str, str], *, keeps_segments: bool = False) -> None:
        self._account = account
        self._with_segments = not keeps_segments and not keeps_versions(container)

    def one(self, place: RemoteLocation) -> Removed | None:
        """Deletes one object. Returns None if it does not exist. Raises ClientError."""
        headers = self._account.head(place.path, {"symlink": "get"})  # The target of a symlink may be unreadable.
        if headers is None:
            return None
        if self._with_segments and info_of_headers(headers).is_manifest:
            return self._large(place.path)
        self._account.delete(place.path)
        return Removed(1)

    def jobs(self, container: str, rows: Iterable[ListingEntry]) -> Iterator[TransferJob]:
        """Yields one job per request, in listing order.

        The size of a job's result is the number of deleted objects, and its `failures` name all that remain.
        """
        waiting: list[str] = []
        most = max(1, self._account.bulk_lines)
        has_swifts_parts = cache(partial(self._has_swifts_parts, container))
        for row in rows:
            place = RemoteLocation(container, row.name)
            # objstore frees the parts of its own uploads, which needs no permission to read the object.
            if row.is_manifest and self._with_segments and (not row.is_multipart or has_swifts_parts()):
                yield _job([place.path], partial(self._large, place.path))
                continue
            waiting.append(place.path)
            if len(waiting) >= most:
                yield self._many(waiting)
                waiting = []
        if waiting:
            yield self._many(waiting)

    def _has_swifts_parts(self, container: str) -> bool:
        """Returns whether the user can see the container in which Swift's own S3 API stores a bucket's parts."""
        try:
            return self._account.head(f"/{swift_upload_container(container)}") is not None
        except RequestRefused as error:
            if error.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
                raise
            return False  # The name may also be too long.

    def _many(self, paths: list[str]) -> TransferJob:
        return _job(paths, partial(self._bulk, paths) if self._account.bulk_lines else partial(self._single, paths[0]))

    def _bulk(self, paths: list[str]) -> Removed:
        """A proxy ends a bulk request after a number of failures, so the names that it has not tried are sent again."""
        count, errors = 0, list[tuple[str, str]]()
        while paths:
            try:
                result = self._account.delete_many(paths)
            except ClientError as error:
                return Removed(count, (*errors, *_failures(paths, str(error))))
            count += result.deleted
            errors += [(_shown(unquote(path)), status) for path, status in result.errors]
            if not (tried := result.deleted + result.missing + len(result.errors)):
                return Removed(count, (*errors, *_failures(paths, "the bulk request had no effect")))
            paths = paths[tried:]
        return Removed(count, tuple(errors))

    def _large(self, path: str) -> Removed:
        """The manifest is deleted last, so the object remains after any error."""
        result = self._account.delete_large(path)
        if not result.errors:
            return Removed(min(result.deleted, 1))
        (name, status), more = result.errors[0], len(result.errors) - 1
        why = status if unquote(name) == path else f"its segment {unquote(name).lstrip('/')}: {status}"
        return Removed(0, _failures([path], why + (f", and {more} more" if more else "")))

    def _single(self, path: str) -> Removed:
        return Removed(int(self._account.delete(path)))


def remove_container(account: Account, container: str, tries: int = 5) -> bool:
    """Deletes an empty container, and returns whether it existed. Raises ClientError.

    A 409 is retried, because deleted objects may stay in the listing for a moment.
    """
    pause = account.session.pause
    for attempt in range(tries):
        try:
            return account.delete(f"/{container}")
        except RequestRefused as error:
            if error.status != HTTPStatus.CONFLICT or attempt == tries - 1:
                raise
        pause(1.0)
    raise ClientError(f"{S3_SCHEME}{container}: the bucket is not empty")


def _job(paths: Sequence[str], do: Callable[[], Removed]) -> TransferJob:
    source = _shown(paths[0]) if len(paths) == 1 else f"{len(paths)} objects"

    def run() -> JobResult:
        try:
            removed = do()
        except ClientError as error:
            removed = Removed(0, _failures(paths, str(error)))
        why = "; ".join(f"{name}: {reason}" for name, reason in removed.errors)
        kind = JobStatus.FAILED if removed.errors else JobStatus.COPIED
        return JobResult(kind, source, "", removed.count, why, failures=removed.errors)

    return TransferJob(source, "", 0, run)


def _failures(paths: Iterable[str], why: str) -> tuple[tuple[str, str], ...]:
    return tuple((_shown(path), why) for path in paths)


def _shown(path: str) -> str:
    return S3_SCHEME + path.removeprefix("/")
