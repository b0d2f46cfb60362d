"""The values and the interface that the import's passes share with the code for each API."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import NamedTuple, Protocol, runtime_checkable

from objstore.client.errors import ClientError, RequestRefused
from objstore.core.timestamp import TICKS_PER_SECOND, Timestamp
from objstore.core.version_names import NULL, is_plain_time
from objstore.http.status import RATE_LIMITED, HTTPStatus

MARKER = "delete marker"
"""Takes the place of the ETag of a delete marker."""
REHEARSED = "rehearsed"
"""The id of a version that a dry run would have written."""
_TRANSIENT = frozenset({
    HTTPStatus.NOT_FOUND, HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED,
    HTTPStatus.TOO_MANY_REQUESTS, RATE_LIMITED,
})  # fmt: skip


class ListedObject(NamedTuple):
    """An object, version or delete marker in a listing. Without versioning the id is `null`.

    ticks: The modification time, in ticks of core/timestamp.py.
    """

    key: str
    id: str
    etag: str
    size_bytes: int
    ticks: int
    is_latest: bool = True

    @property
    def is_marker(self) -> bool:
        return self.etag == MARKER

    @property
    def identity(self) -> str:
        """A text that changes when the version is replaced, which is possible only for the null version."""
        return self.id if self.id != NULL else f"{NULL} {self.etag} {self.size_bytes} {self.ticks}"


@dataclass(frozen=True, slots=True)
class ObjectContent:
    """What a write stores.

    etag: The ETag that the destination's listing will show.
    attributes: The values that can change without a new version, such as tags, as they are in the destination.
    lost: What the destination cannot store, or ''.
    is_complete: Whether the attributes are those of the source. Otherwise BucketPair.refresh() must follow.
    """

    etag: str
    attributes: Mapping[str, str] = field(default_factory=dict)
    lost: str = ""
    is_complete: bool = True


@dataclass(frozen=True, slots=True)
class ImportRecord:
    """The journal's record of a write. `destination_id` is '' until the destination has acknowledged the write."""

    number: int
    key: str
    source_id: str
    identity: str
    destination_id: str
    content: ObjectContent


@dataclass(frozen=True, slots=True)
class ImportWrite:
    """The circumstances of one write.

    time: The modification time to request.
    replaces: The record of the unversioned object that the write may replace, or None if there must be no such object.
    announce: Must be called before the request that makes the version visible. A resumed import recognizes the version
        by the announced ETag.
    """

    time: Timestamp
    replaces: ImportRecord | None
    announce: Callable[[ObjectContent], None]


class NotImportable(ClientError):
    """A failure that a retry will not resolve."""


class MissingDependency(NotImportable):
    """A manifest or a symlink refers to an object that the destination does not have yet."""


class BucketPair(Protocol):
    """A bucket in the source and its counterpart in the destination. All methods raise ClientError.

    No method retries a write whose outcome is unknown. The caller lists the key again instead. In a dry run, the
    methods check their writes instead of sending them, and report the same refusals.
    """

    source_name: str
    name: str

    def prepare(self) -> list[str]:
        """Creates the bucket and copies the settings that must precede the objects. Returns what it could not copy."""

    def finish(self, *, is_final: bool, has_foreign: bool) -> list[str]:
        """Copies the other settings, and returns what it could not copy.

        has_foreign: The destination has objects that are not from the source.
        """

    def source_versions(self, key: str | None = None) -> Iterator[ListedObject]:
        """Yields the versions of one key or of all keys. Those of a key are in order, newest first."""

    def destination_versions(self, key: str | None = None) -> Iterator[ListedObject]: ...

    def copy(self, version: ListedObject, write: ImportWrite) -> str:
        """Copies and verifies a version or a delete marker, and returns its id in the destination."""

    def refresh(self, version: ListedObject, record: ImportRecord, save: Callable[[ObjectContent], None]) -> None:
        """Copies the attributes that have changed, and calls save() after each change.

        It raises if an attribute is unknown or cannot be copied, but only after it has copied the others.
        """

    def is_in_source(self, record: ImportRecord) -> bool:
        """Returns whether the source still has a version that its listing has omitted."""

    def remove(self, record: ImportRecord) -> None:
        """Deletes a version that the import has written. It lifts only a lock that the import has set."""


@runtime_checkable
class RestrictingPair(Protocol):
    """A BucketPair whose buckets have access settings."""

    def restrict(self, *, has_foreign: bool) -> list[str]:
        """Copies whatever restricts access, and returns what it could not copy. No object may be copied if it raises.

        The pass calls it after the listings, so that the restrictions are at least as recent as each listed version.
        """


@runtime_checkable
class HidingPair(Protocol):
    """A BucketPair whose source may omit keys from its listing."""

    def hidden_keys(self) -> Iterator[str]:
        """Yields each key that may exist although the journal's listing of the source lacks it."""


def is_transient(error: ClientError) -> bool:
    """Returns whether listing the key again and repeating the work may resolve an error."""
    if not isinstance(error, RequestRefused):
        return not isinstance(error, NotImportable)
    is_fault = error.status >= HTTPStatus.INTERNAL_SERVER_ERROR and error.status != HTTPStatus.NOT_IMPLEMENTED
    return is_fault or error.status in _TRANSIENT


def listed_ticks(version_id: str, modified: str) -> int:
    """Returns the time of a listed version. objstore's and Swift's ids are exact times. Raises ValueError."""
    time = datetime.fromisoformat(modified)
    seconds = time.replace(tzinfo=time.tzinfo or UTC).timestamp()
    if is_plain_time(version_id) and float(version_id) < seconds + 1:
        return Timestamp.parse(version_id).ticks
    return max(round(seconds * TICKS_PER_SECOND), 0)
