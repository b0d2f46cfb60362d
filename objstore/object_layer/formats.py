"""The two formats of versions, and the one table through which features use either.

    entries/     the native format, in which a key's versions are entries in its own partition
    versions/    Swift's format, with a hidden container and a link to the current version

A bucket has one of them from the moment at which it gets versioning, until it is converted. A feature that needs
only the versions of one key uses VersionHistory (version_history.py).
"""

from collections.abc import Callable
from typing import NamedTuple

from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.bound import BoundStore
from objstore.object_access.request import ObjectRequest
from objstore.object_access.store import ObjectStore
from objstore.object_layer import listings
from objstore.object_layer.entries import listing, requests
from objstore.object_layer.entries.history import EntryHistory
from objstore.object_layer.replicas.from_entries import EntryFinder
from objstore.object_layer.replicas.from_links import LinkFinder
from objstore.object_layer.replicas.into_entries import EntryMerge
from objstore.object_layer.replicas.into_links import LinkMerge
from objstore.object_layer.replicas.steps import MergeSteps, VersionMerge
from objstore.object_layer.replicas.stored_reader import StoredReader, VersionFinder
from objstore.object_layer.snapshots.entry_reads import EntrySnapshotReader
from objstore.object_layer.snapshots.reads import SnapshotReader
from objstore.object_layer.versions import deletions, locked, reads, writes
from objstore.object_layer.versions.history import BucketHistory

Operation = Callable[[ObjectStore, ObjectRequest], SubResponse]


class VersionFormat(NamedTuple):
    """The operations of clients on a bucket with versions, and the readers and writers of its features.

    They raise OperationRefused and BadRequest.
    """

    get: Operation
    put: Operation
    post: Operation
    delete: Operation
    post_with_locks: Operation
    delete_with_locks: Operation
    check_version_removal: Callable[[ObjectStore, ObjectRequest], None]
    list_objects: Operation
    list_versions: Operation
    bucket_history: type[BucketHistory]
    snapshot_reader: type[SnapshotReader]
    merge: Callable[[MergeSteps], VersionMerge]
    finder: Callable[[StoredReader], VersionFinder]
    mark_hidden: Callable[[BoundStore, ClientPath, float], None]


_NATIVE = VersionFormat(
    get=requests.get,
    put=requests.put,
    post=requests.post,
    delete=requests.delete,
    post_with_locks=requests.post,
    delete_with_locks=requests.delete,
    check_version_removal=requests.check_removal,
    list_objects=listing.of_objects,
    list_versions=listing.of_versions,
    bucket_history=EntryHistory,
    snapshot_reader=EntrySnapshotReader,
    merge=EntryMerge,
    finder=EntryFinder,
    mark_hidden=requests.mark_hidden,
)
_SWIFT = VersionFormat(
    get=reads.get,
    put=writes.put,
    post=writes.post,
    delete=deletions.delete,
    post_with_locks=locked.post,
    delete_with_locks=locked.delete,
    check_version_removal=deletions.check_removal,
    list_objects=listings.of_objects,
    list_versions=listings.of_versions,
    bucket_history=BucketHistory,
    snapshot_reader=SnapshotReader,
    merge=LinkMerge,
    finder=LinkFinder,
    mark_hidden=lambda store, key, expired_before_s: None,
)


def format_of(info: ContainerInfo) -> VersionFormat:
    return _NATIVE if info.has_entries else _SWIFT
