"""The values that describe one version of an object, independently of the store that holds it. The module is pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import Enum
from typing import NamedTuple

from objstore.core.body_checksum import Checksum
from objstore.core.encryption import ObjectEncryption
from objstore.core.object_lock import Retention
from objstore.core.timestamp import TICKS_PER_SECOND, ZERO, Timestamp
from objstore.core.version_names import NULL, is_plain_time

MARKER = "delete marker"
"""Takes the place of the ETag of a delete marker in a listing."""
CONTENT_HEADERS = frozenset({
    "cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires",
})  # fmt: skip


class VersionKind(Enum):
    OBJECT = "object"
    MARKER = "marker"
    """A delete marker. With the id `null`, it is also the deletion of an unversioned object."""
    REMOVAL = "removal"
    """The permanent deletion of the version or delete marker with this id."""


@dataclass(frozen=True, slots=True)
class Stamped[T]:
    """An attribute that can change without a new version. `changed` is ZERO if it was never set."""

    value: T
    changed: Timestamp = ZERO


@dataclass(frozen=True, slots=True)
class VersionPart:
    """A body that an objstore cluster stores under one name.

    etag: The MD5 of its plaintext.
    sealed: What describes its ciphertext if it needs a customer's key. It does not decrypt without that key.
    place: Its container and name in the source.
    """

    number: int
    size_bytes: int
    etag: str
    checksum: Checksum | None = None
    sealed: str = field(default="", repr=False)
    place: str = ""


@dataclass(frozen=True, slots=True)
class ObjectVersion:
    """The state of one version. Names and values are text, not WSGI strings.

    id: The version id, or `null` for an unversioned object.
    time: The time of the write, which orders the versions of a key. For a removal, the time of the deletion.
    etag: The unquoted ETag that S3 shows.
    headers: The headers of CONTENT_HEADERS, and x-amz-website-redirect-location, by lower-case name.
    metadata: The user's metadata, by lower-case name without a prefix.
    storage_class: The class, or '' for the default.
    part_sizes: The size of each part of a multipart object. It is empty for any other object.
    tags: The tags as a URL query, as in x-amz-tagging.
    acl: The object's own ACL in its stored form, or ''.
    hold: The legal hold: ON, OFF, or '' if it was never set.
    is_replica: Replication has written this version to the source.
    is_from_pair: It is a replica of what a client has written to the paired site.
    native: Further stored headers, which only another objstore cluster understands.
    metadata_changed: When `headers`, `metadata` or `native` were last changed, or ZERO.
    whole, parts: The stored body of an object in an objstore cluster, or those of a multipart object.
    body: A small body that was read together with the version.
    is_versioned: The source bucket has versions, so that the id `null` does not mean an unversioned bucket.
    is_withdrawn: This removal undoes a write that was refused or repeated with a later id. No client has asked for it.
    is_update: Only the attributes are to be merged, and only if the target has the version.
    is_expired: A lifecycle rule of the source has added this delete marker.
    imported_id: The id that the version had before it was imported (core/imported_ids.py), or ''.
    """

    key: str
    id: str
    time: Timestamp
    kind: VersionKind = VersionKind.OBJECT
    size_bytes: int = 0
    etag: str = ""
    checksum: Checksum | None = None
    headers: Mapping[str, str] = field(default_factory=dict)
    metadata: Mapping[str, str] = field(default_factory=dict)
    storage_class: str = ""
    part_sizes: tuple[int, ...] = ()
    tags: Stamped[str] = Stamped("")
    acl: Stamped[str] = Stamped("")
    retention: Stamped[Retention | None] = Stamped(None)
    hold: Stamped[str] = Stamped("")
    encryption: ObjectEncryption | None = None
    is_replica: bool = False
    is_from_pair: bool = False
    native: Mapping[str, str] = field(default_factory=dict)
    metadata_changed: Timestamp = ZERO
    whole: VersionPart | None = None
    parts: tuple[VersionPart, ...] = ()
    body: bytes | None = field(default=None, repr=False, compare=False)
    is_versioned: bool = True
    is_withdrawn: bool = False
    is_update: bool = False
    is_expired: bool = False
    imported_id: str = ""

    @property
    def last_change(self) -> Timestamp:
        attributes = (self.tags, self.acl, self.retention, self.hold)
        return max(self.time, self.metadata_changed, *(each.changed for each in attributes))

    @property
    def is_modified(self) -> bool:
        """Whether an attribute has been changed since the write."""
        return self.last_change > self.time

    @property
    def is_reference(self) -> bool:
        """Whether this is a symlink or a dynamic manifest, whose content is in other objects."""
        return "symlink" in self.native or "manifest" in self.native

    @property
    def listed(self) -> ListedObject:
        etag = self.etag if self.kind is VersionKind.OBJECT else MARKER
        return ListedObject(self.key, self.id, etag, self.size_bytes, self.time.ticks)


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


class StoredCopy(NamedTuple):
    """A version that a store has acknowledged. `id` is '' if the response names none."""

    id: str
    etag: str


def listed_ticks(version_id: str, modified: str) -> int:
    """Returns the time of a listed version. objstore's and Swift's ids are exact times. Raises ValueError."""
    time = datetime.fromisoformat(modified)
    seconds = time.replace(tzinfo=time.tzinfo or UTC).timestamp()
    if is_plain_time(version_id) and float(version_id) < seconds + 1:
        return Timestamp.parse(version_id).ticks
    return max(round(seconds * TICKS_PER_SECOND), 0)
