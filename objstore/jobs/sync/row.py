"""Syncs one row of a container to the remote cluster, unless that cluster already has it.

The object that is sent is the newest version that any replica has now, with its own timestamp. A copy that is older
than the row is not sent, because the newer one is on a node that is down. Manifests and symlinks are sent as such, so
the remote cluster also needs their segments and targets. An S3 multipart object is sent with its content, because
another cluster would not look in the hidden container that holds its parts.

In a bucket with versions (core/entries.py), a row only names a key, whose current object or absence is sent. Its
timestamp is that of the latest entry, or that of the removal that has made this entry the latest.

A local 404 is trusted only if its timestamp shows that the object was deleted or has expired since. A deletion has its
own row, and an expiry needs none. After any other 404 the row is retried. The row of a deletion is likewise sent only
if the object servers have its tombstone, because no checksum covers a row. See doc/formats/servers.md and
doc/formats/objects.md.
"""

import logging
from collections.abc import Callable, Mapping, Set

from objstore.core.encryption import needs_customer_key
from objstore.core.entries import LATEST_MARKER, entry_id, key_of, names_entry, null_name, null_position
from objstore.core.errors import DomainError
from objstore.core.http.headers import RESPONSE_HEADERS
from objstore.core.info import ObjectInfo
from objstore.core.reference_limits import DYNAMIC_READS, EVERYTHING, LIMITED_WRITER, READS
from objstore.core.timestamp import ZERO, InvalidTimestamp, Timestamp, decode
from objstore.core.uploads import UPLOAD_ID, is_id
from objstore.core.version_names import NULL
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import CHANGED, WRITTEN
from objstore.http.client.errors import PeerError
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import INFO, InfoService
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.subrequest import SubResponse
from objstore.jobs.sync.peer import KNOWN, RemoteCluster, RowSyncResult, RowSyncStatus
from objstore.jobs.sync.target import SyncTarget
from objstore.proxy.adapter.kept_keys import OF_BUCKET
from objstore.proxy.authz.removal import is_unavailable
from objstore.storage.db.container.shards import root_of
from objstore.storage.db.container.stat import ContainerStat
from objstore.storage.db.container.sync_rows import SyncRow

_log = logging.getLogger("objstore.container-sync")
_AS_STORED = "multipart-manifest=get&format=raw&symlink=get"
_PUT_MANIFEST = "?multipart-manifest=put"
_FLAG = "x-static-large-object"
_STILL_ENCRYPTED = ("x-object-sysmeta-crypto-", "x-object-transient-sysmeta-crypto-")
_ENCRYPTED = "the object is encrypted: internal_client_conf_path must name a pipeline with keymaster and encryption"
_OLDER = "only an older copy is available locally"
_NO_TOMBSTONE = "the row records a deletion that the local object servers do not confirm"
_NOT_SENT = RESPONSE_HEADERS | {_FLAG}
_NOT_SENT_PREFIXES = ("x-backend-", "x-object-sysmeta-", "x-object-transient-sysmeta-", "x-container-", "x-account-")


class RowSync:
    """Syncs the rows of one container.

    client: The pipeline that reads local objects.
    removal_before: Works like the function of this name in storage/db/container/sync_rows.py, on the container's
    database.
    """

    def __init__(
        self,
        client: InternalClient,
        peer: RemoteCluster,
        target: SyncTarget,
        info: ContainerStat,
        removal_before: Callable[[str, int], Timestamp],
    ) -> None:
        self._removal_before = removal_before
        self._client = client
        self._peer = peer
        self._target = target
        self._account, _, self._container = root_of(info).partition("/")
        self._root = f"/v1/{root_of(info)}/"

    def bring(self, row: SyncRow) -> RowSyncResult:
        """Syncs one row. Failures are returned, so an exception indicates a bug."""
        try:
            times = decode(row.created_at)
        except InvalidTimestamp as error:
            return RowSyncResult(RowSyncStatus.FAILED, f"the row cannot be read: {error}")
        at = _without_offset(max(times))
        environ = self._client.services()
        infos: InfoService = environ[INFO]
        info = infos.container(environ, self._account, self._container)
        if is_unavailable(info):
            return RowSyncResult(RowSyncStatus.FAILED, f"the local container cannot be read (status {info.status})")
        if info.has_links:
            return RowSyncResult(RowSyncStatus.FAILED, OF_BUCKET)
        has_entries = info.has_versions or names_entry(row.name)
        if row.is_deleted:
            name = null_name(row.name) if has_entries and not names_entry(row.name) else row.name
            found = infos.stored_object(environ, self._account, self._container, name)
            is_known = is_success(found.status) or found.status == HTTPStatus.NOT_FOUND
            if not is_known or (_newest(found.headers) or ZERO) < at:
                return RowSyncResult(RowSyncStatus.FAILED, f"{_NO_TOMBSTONE} (status {found.status})")
            row = row._replace(is_deleted=not is_success(found.status))
        if has_entries:
            return self._bring_key(
                row, at, infos.stored_object(environ, self._account, self._container, key_of(row.name))
            )
        if row.is_deleted:
            return self._peer.delete(self._target, row.name, at)
        return self._bring_object(row.name, at, at)

    def _bring_key(self, row: SyncRow, at: Timestamp, current: ObjectInfo) -> RowSyncResult:
        """Syncs the key of an entry's row, which was changed or removed `at` that time."""
        key, exists = key_of(row.name), is_success(current.status)
        if not exists and current.status != HTTPStatus.NOT_FOUND:
            return RowSyncResult(RowSyncStatus.FAILED, f"the local HEAD returned {current.status}")
        changed = _newest(current.headers) or ZERO
        if not row.is_deleted:
            if changed < at:
                return self._behind_row(row, at)
            # A slow upload, or a POST that hides a version, can have an earlier timestamp than a removal before it.
            if changed == at:
                at = Timestamp(self._removal_before(key, row.row_id).ticks + 1)
        elif self._was_noncurrent(row, current.headers):
            return KNOWN
        at = max(at, changed)
        return self._bring_object(key, changed, at) if exists else self._peer.delete(self._target, key, at)

    def _behind_row(self, row: SyncRow, at: Timestamp) -> RowSyncResult:
        """Returns the result for a live row that has changed later than the latest entry of its key."""
        name = row.name if names_entry(row.name) else null_name(row.name)
        environ = self._client.services()
        found = environ[INFO].stored_object(environ, self._account, self._container, name)
        if (_newest(found.headers) or ZERO) >= at:
            return KNOWN  # A noncurrent entry has got new metadata, or the entry has been removed since.
        return RowSyncResult(RowSyncStatus.FAILED, _OLDER)

    def _was_noncurrent(self, row: SyncRow, current: Mapping[str, str]) -> bool:
        """Returns whether a removed entry is known to precede the latest one. The null entry has lost its position."""
        if (version_id := entry_id(row.name)) is None:
            return False
        if WRITTEN in current:
            return Timestamp.parse(version_id) < null_position(timestamp_in(current, WRITTEN))
        absent = self._client.request("HEAD", self._root + key_of(row.name), query=_AS_STORED)
        absent.discard()
        marker = absent.headers.get(LATEST_MARKER, NULL)
        return marker != NULL and version_id < marker

    def _bring_object(self, name: str, changed: Timestamp, at: Timestamp) -> RowSyncResult:
        """Sends an object that is at least as new as `changed`, with at least the timestamp `at`."""
        remote = self._peer.newest(self._target, name, at)
        if isinstance(remote, RowSyncResult):
            return remote
        if remote >= at:
            return KNOWN
        try:
            return self._send(name, changed, at)
        except (DomainError, PeerError) as error:
            return RowSyncResult(RowSyncStatus.FAILED, f"the local object cannot be read: {error}")

    def _send(self, name: str, at: Timestamp, least: Timestamp) -> RowSyncResult:
        path = self._root + name
        source = self._open(path)
        try:
            newest = _newest(source.headers)
            if source.status == HTTPStatus.NOT_FOUND and newest is not None and newest >= at:
                return KNOWN  # The object was deleted or has expired since.
            if source.is_success and (newest is None or newest < at):
                return RowSyncResult(RowSyncStatus.FAILED, _OLDER)
            if needs_customer_key(source.headers):
                _log.warning("object=%r: not synced, because only its client has its key (SSE-C)", self._root + name)
                return KNOWN
            if not source.is_success or newest is None:
                return RowSyncResult(RowSyncStatus.FAILED, f"the local GET returned {source.status}")
            if any(header.startswith(_STILL_ENCRYPTED) for header in source.headers):
                return RowSyncResult(RowSyncStatus.FAILED, _ENCRYPTED)
            stamp = max(newest, least)
            is_manifest = source.headers.get(_FLAG, "").lower() == "true"
            if is_manifest and is_id(source.headers.get(UPLOAD_ID, "")):
                source.close()
                source = self._client.request("GET", path, headers={"X-Newest": "true"})
                if not source.is_success or _newest(source.headers) != newest:
                    return RowSyncResult(
                        RowSyncStatus.FAILED, f"the GET of the object's parts returned {source.status}"
                    )
                return self._put(name, stamp, source, {"etag"})
            if is_manifest:
                # The local ETag is that of the manifest's text, but the remote cluster would expect that of the
                # segments.
                return self._put(name, stamp, source, {"etag"}, _PUT_MANIFEST)
            return self._put(name, stamp, source)
        finally:
            source.close()

    def _put(
        self, name: str, at: Timestamp, source: SubResponse, unsent: Set[str] = frozenset(), query: str = ""
    ) -> RowSyncResult:
        """Uploads a local response. `unsent` names further headers that do not apply in the remote cluster."""
        headers = source.headers
        length = headers.get("content-length", "")
        if not (length.isascii() and length.isdigit()):
            return RowSyncResult(RowSyncStatus.FAILED, "the local GET returned no Content-Length")
        sent = {name: value for name, value in headers.items() if _is_sent(name) and name not in unsent}
        if any(headers.get(name, EVERYTHING) != EVERYTHING for name in (READS, DYNAMIC_READS)):
            sent[LIMITED_WRITER] = "true"
        return self._peer.put(self._target, name, at, sent, source.body, int(length), query)

    def _open(self, path: str) -> SubResponse:
        return self._client.request("GET", path, query=_AS_STORED, headers={"X-Newest": "true"})


def _newest(headers: Mapping[str, str]) -> Timestamp | None:
    """Returns the timestamp of an object or its tombstone, without the offset, which client requests do not carry."""
    try:
        return _without_offset(Timestamp.parse(headers.get(CHANGED) or headers.get("x-timestamp", "")))
    except InvalidTimestamp:
        return None


def _without_offset(at: Timestamp) -> Timestamp:
    return Timestamp(at.ticks)


def _is_sent(name: str) -> bool:
    return name not in _NOT_SENT and not name.startswith(_NOT_SENT_PREFIXES)
