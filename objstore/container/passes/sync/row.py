"""Syncs one row of a container to the remote cluster, unless that cluster already has it.

The object that is sent is the newest version that any replica has now, with its own timestamp. A copy that is older
than the row is not sent, because the newer one is on a node that is down. Manifests and symlinks are sent as such, so
the remote cluster also needs their segments and targets. A link that object versioning created is sent as the version
that it points to, and an S3 multipart object is sent with its content, because another cluster would not look in the
hidden containers that hold their data.

A local 404 is trusted only if its timestamp shows that the object was deleted or has expired since. A deletion has its
own row, and an expiry needs none. After any other 404 the row is retried. See doc/formats/servers.md and
doc/formats/objects.md.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping, Set
from urllib.parse import unquote

from objstore.container.passes.sync.peer import KNOWN, RemoteCluster, RowSyncResult, RowSyncStatus
from objstore.container.passes.sync.target import SyncTarget
from objstore.core.encryption import needs_customer_key
from objstore.core.errors import DomainError, InvalidTimestamp
from objstore.core.http.headers import RESPONSE_HEADERS
from objstore.core.names import RESERVED
from objstore.core.reference_limits import DYNAMIC_READS, EVERYTHING, LIMITED_WRITER, READS
from objstore.core.timestamp import Timestamp, decode
from objstore.core.uploads import UPLOAD_ID, is_id
from objstore.db.container.broker import ContainerStat
from objstore.db.container.shards import root_of
from objstore.db.container.sync_rows import SyncRow
from objstore.http.client.api import PeerError
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.internal_client import InternalClient
from objstore.http.wsgi.subrequest import SubResponse
from objstore.wire.object_read import CHANGED

_log = logging.getLogger("objstore.container-sync")
_AS_STORED = "multipart-manifest=get&format=raw&symlink=get"
_PUT_MANIFEST = "?multipart-manifest=put"
_FLAG = "x-static-large-object"
_LINK = "x-symlink-target"
_STILL_ENCRYPTED = ("x-object-sysmeta-crypto-", "x-object-transient-sysmeta-crypto-")
_ENCRYPTED = "the object is encrypted: internal_client_conf_path must name a pipeline with keymaster and encryption"
_NOT_SENT = RESPONSE_HEADERS | {_FLAG}
_NOT_SENT_PREFIXES = ("x-backend-", "x-object-sysmeta-", "x-object-transient-sysmeta-", "x-container-", "x-account-")


class RowSync:
    """Syncs the rows of one container. `client` is the pipeline that reads local objects."""

    def __init__(self, client: InternalClient, peer: RemoteCluster, target: SyncTarget, info: ContainerStat) -> None:
        self._client = client
        self._peer = peer
        self._target = target
        self._account = root_of(info).partition("/")[0]
        self._root = f"/v1/{root_of(info)}/"

    def bring(self, row: SyncRow) -> RowSyncResult:
        """Syncs one row. Failures are returned, so an exception indicates a bug."""
        try:
            times = decode(row.created_at)
        except InvalidTimestamp as error:
            return RowSyncResult(RowSyncStatus.FAILED, f"the row cannot be read: {error}")
        at = _without_offset(max(times))
        if row.is_deleted:
            return self._peer.delete(self._target, row.name, at)
        remote = self._peer.newest(self._target, row.name, at)
        if isinstance(remote, RowSyncResult):
            return remote
        if remote >= at:
            return KNOWN
        try:
            return self._send(row, at)
        except (DomainError, PeerError) as error:
            return RowSyncResult(RowSyncStatus.FAILED, f"the local object cannot be read: {error}")

    def _send(self, row: SyncRow, at: Timestamp) -> RowSyncResult:
        path = self._root + row.name
        source = self._open(path)
        try:
            newest = _newest(source.headers)
            if source.status == HTTPStatus.NOT_FOUND and newest is not None and newest >= at:
                return KNOWN  # The object was deleted or has expired since.
            if source.is_success and (newest is None or newest < at):
                return RowSyncResult(RowSyncStatus.FAILED, "only an older copy is available locally")
            version = _version_name(source.headers)
            if source.is_success and version is not None:
                source.close()
                # The version is read by its own name, because the link may have changed meanwhile.
                path = f"/v1/{self._account}/{version}"
                source = self._open(path)
            if needs_customer_key(source.headers):
                _log.warning(
                    "object=%r: not synced, because only its client has its key (SSE-C)", self._root + row.name
                )
                return KNOWN
            if not source.is_success or newest is None:
                return RowSyncResult(RowSyncStatus.FAILED, f"the local GET returned {source.status}")
            if any(name.startswith(_STILL_ENCRYPTED) for name in source.headers):
                return RowSyncResult(RowSyncStatus.FAILED, _ENCRYPTED)
            is_manifest = source.headers.get(_FLAG, "").lower() == "true"
            if is_manifest and is_id(source.headers.get(UPLOAD_ID, "")):
                source.close()
                source = self._client.request("GET", path, headers={"X-Newest": "true"})
                if not source.is_success or _newest(source.headers) != newest:
                    return RowSyncResult(
                        RowSyncStatus.FAILED, f"the GET of the object's parts returned {source.status}"
                    )
                return self._put(row.name, newest, source, {"etag"})
            if is_manifest:
                # The local ETag is that of the manifest's text, but the remote cluster would expect that of the
                # segments.
                return self._put(row.name, newest, source, {"etag"}, _PUT_MANIFEST)
            return self._put(row.name, newest, source)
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


def _version_name(headers: Mapping[str, str]) -> str | None:
    """Returns container/object of the version that a versioning link points to, or None for any other object."""
    target = unquote(headers.get(_LINK, ""), errors="surrogateescape")
    return target if target.startswith(RESERVED) else None


def _is_sent(name: str) -> bool:
    return name not in _NOT_SENT and not name.startswith(_NOT_SENT_PREFIXES)
