"""The two formats of versions, and the one interface through which features use either.

    entries/     the native format, in which a key's versions are entries in its own partition
    versions/    Swift's format, with a hidden container and a link to the current version

A bucket has one of them from the moment at which it gets versioning, until it is converted.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from objstore.core.info import ContainerInfo
from objstore.core.names import ClientPath
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.request import ObjectRequest
from objstore.object_access.store import ObjectStore
from objstore.object_layer import listings
from objstore.object_layer.entries import listing, requests
from objstore.object_layer.entries.key import KeyEntries
from objstore.object_layer.snapshots.entry_reads import EntrySnapshotReader
from objstore.object_layer.snapshots.reads import SnapshotReader
from objstore.object_layer.version_history import VersionHistory
from objstore.object_layer.versions import deletions, reads, writes
from objstore.object_layer.versions.key import KeyVersions

Operation = Callable[[ObjectStore, ObjectRequest], SubResponse]


class VersionFormat(NamedTuple):
    """The operations of clients on a bucket with versions. They raise OperationRefused and BadRequest."""

    get: Operation
    put: Operation
    post: Operation
    delete: Operation
    list_objects: Operation
    list_versions: Operation
    history: Callable[[ObjectStore, Environ, ClientPath], VersionHistory]
    snapshot_reader: type[SnapshotReader]


_NATIVE = VersionFormat(
    requests.get, requests.put, requests.post, requests.delete, listing.of_objects, listing.of_versions, KeyEntries,
    EntrySnapshotReader,
)  # fmt: skip
_SWIFT = VersionFormat(
    reads.get, writes.put, writes.post, deletions.delete, listings.of_objects, listings.of_versions, KeyVersions,
    SnapshotReader,
)  # fmt: skip


def format_of(info: ContainerInfo) -> VersionFormat:
    return _NATIVE if info.has_entries else _SWIFT


def history_of(store: ObjectStore, request: ObjectRequest) -> VersionHistory:
    """Returns the history of the request's key."""
    return format_of(request.info).history(store, request.environ, request.path)
