"""The values through which replication and audit see the objects of a partition.

Clients work with whole objects. Replicas are compared and repaired part by part, because the data of an object and its
later POSTs have separate timestamps. See doc/formats/replication.md.
"""

from dataclasses import dataclass
from typing import NamedTuple

from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import Fragment, FragmentVersions
from objstore.storage.body import StoredBody
from objstore.storage.resolve import LiveSet, ObjectFile, resolve, versions_of


class ObjectTimestamps(NamedTuple):
    """The timestamp of each part of an object.

    data: The timestamp of the .data file or the tombstone.
    meta, content_type: The timestamp of a later POST that changed them, or None if those of the PUT apply.
    """

    data: Timestamp
    meta: Timestamp | None = None
    content_type: Timestamp | None = None


@dataclass(frozen=True, slots=True)
class ObjectReplica:
    """One object in one replica of its partition. `names` holds the sorted names of all its files or records.

    If the object has nothing but prepared fragments, `times` is that of the newest.
    """

    hash_hex: str
    times: ObjectTimestamps
    names: tuple[str, ...]

    @property
    def is_understood(self) -> bool:
        """Whether every name is recognized. An object with an unexpected name is never removed."""
        return not resolve(self.names).unexpected

    @property
    def is_deleted(self) -> bool:
        return resolve(self.names).tombstone is not None

    @property
    def versions(self) -> FragmentVersions:
        return versions_of(resolve(self.names))


@dataclass(slots=True)
class OpenReplica:
    """The files of one object, open for sending. The caller must close it.

    name: The path /account/container/object.
    data, meta: The unmerged headers of each file, in lower case and with timestamps, or None if there is no such file.
    body: The body of the .data file.
    fragment: The fragment that the .data file holds, on an erasure-coded policy.
    """

    name: str
    times: ObjectTimestamps
    data: dict[str, str] | None = None
    meta: dict[str, str] | None = None
    body: StoredBody | None = None
    size: int = 0
    fragment: Fragment | None = None

    def close(self) -> None:
        if self.body is not None:
            self.body.close()


class ScrubResult(NamedTuple):
    """The result of a scrub.

    suffixes: The suffixes to rehash.
    looks: The number of directories that were checked, as a measure of the cost.
    """

    suffixes: tuple[str, ...] = ()
    looks: int = 0


class DamagedObject(Exception):
    """The stored object differs from what was written. `reason` is the text for the log."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


class NameMismatch(Exception):
    """The stored object has a different name, because of a hash collision or a misplaced file. `name` is that name."""

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.name = name


class AuditFailure(Exception):
    """The stored object differs from what was written.

    data: The .data file that was live when the corruption was found.
    reason: The text for the log.
    """

    def __init__(self, data: ObjectFile, reason: str) -> None:
        super().__init__(reason)
        self.data = data
        self.reason = reason


def replica_of(hash_hex: str, names: tuple[str, ...]) -> ObjectReplica | None:
    """Returns the entry of an inventory for an object with these sorted names, or None if it has nothing to send."""
    live = resolve(names)
    times = times_of(live) or (ObjectTimestamps(live.fragments[0].timestamp) if live.fragments else None)
    return None if times is None else ObjectReplica(hash_hex, times, names)


def times_of(live: LiveSet) -> ObjectTimestamps | None:
    """Returns the timestamps of a live set, or None if it is empty or has only a POST, which cannot be sent alone."""
    if live.data is None:
        return None if live.tombstone is None else ObjectTimestamps(live.tombstone.timestamp)
    return ObjectTimestamps(live.data.timestamp, live.meta.timestamp if live.meta else None, live.content_type)
