"""Applies a bucket's trash, snapshots and Denies to the objects in BUCKET_segments.

While the bucket has a trash or snapshots, a segment that one of its versions needs cannot be deleted, given an expiry
or replaced by other content. The removal check (authz/removal.py) cannot decide that, because a delete marker or a new
version in BUCKET_segments breaks the large object too.

authz/check.py applies the Denies of the key that a segment's name reveals. For other names, the manifests decide here.
"""

from __future__ import annotations

from collections.abc import Iterator

from objstore.authz.check import denial, is_exempt, own_policy_denial, policy_denial
from objstore.authz.operation import KeyCoverage
from objstore.authz.removal import RemovalRefused, is_unavailable, removal_response
from objstore.authz.segment_requests import request_for_key
from objstore.core.encryption import ENCRYPTION_KEY
from objstore.core.info import ContainerInfo
from objstore.core.lifecycle.trash import TRASH_SYSMETA
from objstore.core.segment_names import bucket_of, stated_key
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.subrequest import child_environ
from objstore.object_access.bound import BoundStore
from objstore.object_access.errors import OperationRefused, StoreUnavailable
from objstore.object_access.permissions import require
from objstore.object_access.request import ObjectRequest
from objstore.object_access.segment_users import SearchIncomplete, SegmentUsers

DELETED_WITH = "objstore.deleted_with"
"""The environ key of the bucket and the key of the manifest with which a segment is deleted, as its last version."""
_REFERENCES = ("HTTP_X_OBJECT_MANIFEST", "HTTP_X_SYMLINK_TARGET", "HTTP_X_STATIC_LARGE_OBJECT")
_UNSEARCHABLE = "The name of this segment does not state its object, and the bucket is too large to search for it."


def check(store: BoundStore, users: SegmentUsers, request: ObjectRequest) -> None:
    """Checks a request for an object of a container with segments. Raises OperationRefused."""
    name = bucket_of(request.path.container or "")
    is_read = request.method in ("GET", "HEAD")
    if name is None or request.is_from_paired_site or (is_read and stated_key(request.path.obj or "") is not None):
        return
    if request.method == "GET" and request.environ.get(keys.SOURCE) == "SLO":
        return  # The reader of a static manifest was authorized for that, and its writer for this segment.
    bucket = request.path._replace(container=name, obj=None)
    info = store.info(bucket)
    if is_unavailable(info):
        raise StoreUnavailable("The settings of this segment's bucket could not be read.")
    if not info.exists:
        return
    segment = _Segment(store, users, request, info)
    try:
        segment.check_denies()
        if not is_read:
            segment.check_removal()
    except SearchIncomplete:
        raise OperationRefused(removal_response(RemovalRefused(_UNSEARCHABLE))) from None


class _Segment:
    """The checks of one request. `info` describes the bucket."""

    def __init__(self, store: BoundStore, users: SegmentUsers, request: ObjectRequest, info: ContainerInfo) -> None:
        self._store, self._users, self._request, self._info = store, users, request, info
        self._bucket = bucket_of(request.path.container or "") or ""

    def check_denies(self) -> None:
        environ = self._request.environ
        if stated_key(self._request.path.obj or "") is not None or is_exempt(environ):
            return
        if own_policy_denial(Request(request_for_key(environ, self._bucket, self._info, "*", KeyCoverage.PREFIX))):
            if self._stored_etag() is not None:
                for key in self._keys():
                    require(own_policy_denial(Request(request_for_key(environ, self._bucket, self._info, key))))

    def check_removal(self) -> None:
        request, environ = self._request, self._request.environ
        changes_kind = request.sets_expiry or any(environ.get(key) for key in _REFERENCES)
        if not self._info.has_versions or (request.method == "POST" and not changes_kind):
            return
        keeper = self._keeper()
        if not (keeper or self._is_deletion_denied()) or (etag := self._stored_etag()) is None:
            return
        leaving = environ.get(DELETED_WITH)
        key = next((key for key in self._keys() if leaving != (self._bucket, key)), None)
        if key is None:
            return
        is_plain = not (changes_kind or request.is_s3 or request.version_id or ENCRYPTION_KEY in environ)
        if request.method == "PUT" and is_plain and environ.setdefault("HTTP_ETAG", etag).strip('"') == etag:
            return  # Clients upload the segments of an unchanged file again. The ETag excludes other content.
        why = f"{keeper or 'A policy'} of the bucket {self._bucket} keeps this segment while a version needs it."
        raise OperationRefused(removal_response(RemovalRefused(why)))

    def _keeper(self) -> str:
        if self._info.has_snapshots:
            return "A snapshot"
        # A trash that is off may still have contents.
        return "The trash" if self._info.sysmeta.get(TRASH_SYSMETA) else ""

    def _is_deletion_denied(self) -> bool:
        """Replacing a segment destroys a version, which a write of its key would have kept."""
        environ = self._request.environ
        if self._request.method == "DELETE" or is_exempt(environ):
            return False
        deletion = child_environ(environ, "DELETE", environ["PATH_INFO"], source="VW")
        deletion.pop(keys.S3_REQUEST, None)
        return policy_denial(Request(deletion)) is not None

    def _stored_etag(self) -> str | None:
        """Returns None if the segment does not exist. It authorizes the client, so that a stranger causes no search."""
        request = self._request
        acl = request.info.read_acl if request.method in ("GET", "HEAD") else request.info.write_acl
        require(denial(Request(request.environ), acl))
        found = self._store.head(request.path)
        return found.headers.get("etag", "").strip('"') if found.is_there else None

    def _keys(self) -> Iterator[str]:
        path = self._request.path
        return self._users.keys(self._store, path._replace(container=self._bucket, obj=None), self._info, path)
