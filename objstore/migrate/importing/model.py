"""The values and the interface that the import's passes share with the code for each API."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Protocol

from objstore.client.copying.errors import NotCopyable
from objstore.client.copying.version import ListedObject
from objstore.core.timestamp import Timestamp

REHEARSED = "rehearsed"
"""The id of a version that a dry run would have written."""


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
    """The journal's RecordedWrite. `destination_id` is '' until the destination has acknowledged the write."""

    number: int
    key: str
    source_id: str
    identity: str
    destination_id: str
    content: ObjectContent
    twins: Sequence[str] = ()

    @property
    def id(self) -> str:
        return self.destination_id

    @property
    def etag(self) -> str:
        return self.content.etag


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


class MissingDependency(NotCopyable):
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

    def has_object(self, key: str) -> bool:
        """Returns whether the destination's listing of current objects has a key."""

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

    def restrict(self, *, has_foreign: bool) -> list[str]:
        """Copies whatever restricts access, and returns what it could not copy. No object may be copied if it raises.

        The pass calls it after the listings, so that the restrictions are at least as recent as each listed version.
        """

    def read_ahead(self, keys: Iterable[str]) -> Iterator[str]:
        """Yields the same keys. A source that reads many keys together much faster yields each once it has read it."""
        return iter(keys)

    def hidden_keys(self, gaps: list[str]) -> Iterator[str]:
        """Yields each key that may exist although the journal's listing of the source lacks it.

        gaps: Receives a reason for whatever the source may have, but does not reveal.
        """
        return iter(())
