"""Applies a bucket's trash, snapshots and Denies to the objects in BUCKET_segments.

While the bucket has a trash or snapshots, a segment that one of its versions needs cannot be deleted or replaced by
other content, no segment can be added to a dynamic manifest, and none gets an expiry. The removal check
(proxy/authz/removal.py) cannot decide that, because a delete marker or a new version in BUCKET_segments breaks the
large object too.

proxy/authz/check.py applies the Denies of the key that a segment's name reveals. For other names, the manifests decide
here. If none needs the segment, a client to whom any key is denied can read it only as its uploader.
"""

import hashlib
import math
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from itertools import islice

from objstore.core.encryption import ENCRYPTION_KEY
from objstore.core.http.headers import environ_key
from objstore.core.info import ContainerInfo
from objstore.core.lifecycle.trash import TRASH_SYSMETA, stored_trash
from objstore.core.names import ClientPath
from objstore.core.reference_limits import Scope
from objstore.core.segment_names import HAS_MANIFESTS, MARKS_SEGMENTS, PROTECTING, bucket_of, stated_key
from objstore.core.snapshots import catalog_of
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import child_environ
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable, unavailable
from objstore.proxy.adapter.permissions import require
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.segment_users import SearchIncomplete, SegmentUse, SegmentUsers
from objstore.proxy.authz.check import denial, is_exempt, own_policy_denial, policy_denial
from objstore.proxy.authz.evaluation import names_of
from objstore.proxy.authz.operation import KeyCoverage
from objstore.proxy.authz.removal import RemovalRefused, is_unavailable, removal_response
from objstore.proxy.authz.segment_requests import request_for_key
from objstore.runtime.clock import SystemClock

DELETED_WITH = "objstore.deleted_with"
"""The environ key of the bucket and the key of the manifest with which a segment is deleted, as its last version."""
Review = Callable[[int], Response | None]
"""Takes the status of a guarded request, and returns the response that replaces its own, if any."""
BEING_PROTECTED = "The bucket is getting a trash or snapshots, which could not keep this."
_REFERENCES = ("HTTP_X_OBJECT_MANIFEST", "HTTP_X_SYMLINK_TARGET", "HTTP_X_STATIC_LARGE_OBJECT")
_UPLOADER = "x-object-sysmeta-objstore-uploader"
"""A digest of the names of the client that has stored a segment whose name does not state its key."""
_JOINED_MAX = 10_000
_UNREADABLE = "The settings of this segment's bucket could not be read."
_UNSEARCHABLE = "The bucket is too large to search for the objects that need this segment."
_UNATTRIBUTED = "No object needs this segment, so it may be that of a key which a policy denies to you."
_NONCURRENT = "A policy denies you the earlier version that one of these segments belongs to."


def protected_since_s(info: ContainerInfo) -> float:
    """Returns the time since which a bucket has had its trash or its oldest snapshot, or infinity without them."""
    times = [float(each.created_s) for each in catalog_of(info.sysmeta).snapshots]
    with suppress(ValueError):
        times += [trash.since_s] if (trash := stored_trash(info.sysmeta)) is not None and trash.is_on else []
    return min(times, default=math.inf)


def is_protected(info: ContainerInfo) -> bool:
    """A schedule counts before its first snapshot, because that is taken without another search."""
    return protected_since_s(info) < math.inf or catalog_of(info.sysmeta).schedule is not None


def is_being_protected(info: ContainerInfo) -> bool:
    """Returns whether protection_check.py has announced a trash or snapshots."""
    ends = (until for name, until in info.sysmeta.items() if name.startswith(PROTECTING) and until.isdecimal())
    return any(SystemClock().now().seconds < int(until) for until in ends)


def mark_for_manifest(store: BoundStore, path: ClientPath) -> None:
    """Marks a bucket before the object layer itself copies a manifest into it. Raises StoreUnavailable."""
    info = store.info(path)
    is_needed = MARKS_SEGMENTS in info.sysmeta and not info.sysmeta.get(HAS_MANIFESTS)
    if is_unavailable(info) or (is_needed and not store.set_sysmeta(path, {HAS_MANIFESTS: "true"})):
        raise StoreUnavailable("The bucket could not be prepared for a manifest.")


def check(store: BoundStore, users: SegmentUsers, request: ObjectRequest) -> Review | None:
    """Checks a request for an object of a container with segments. Raises OperationRefused."""
    is_read, is_stated = request.method in ("GET", "HEAD"), stated_key(request.path.obj or "") is not None
    if request.is_from_paired_site or (is_read and is_stated):
        return None
    if request.method == "GET" and request.environ.get(keys.SOURCE) == "SLO":
        return None  # The reader of a static manifest was authorized for that, and its writer for this segment.
    with _searching(store, users, request) as segments:
        if segments is None:
            return None
        if not is_stated:
            segments.check_denies()
        review = None if is_read else segments.check_change()
    if request.method == "PUT" and not is_stated:
        request.environ[environ_key(_UPLOADER)] = _caller(request)
    return review


def check_reference(store: BoundStore, users: SegmentUsers, request: ObjectRequest, scopes: Sequence[Scope]) -> None:
    """Checks the writer of a manifest or a symlink, whose readers are not checked again. Raises OperationRefused.

    request: The writer's GET in the container of the scopes.
    """
    direct = request._replace(environ={**request.environ, keys.SOURCE: "VW"})
    with _searching(store, users, direct) as segments:
        if segments is not None:
            segments.check_reference(scopes)


@contextmanager
def _searching(store: BoundStore, users: SegmentUsers, request: ObjectRequest) -> Iterator[_Segments | None]:
    """Provides the checks, or None if the container belongs to no bucket."""
    name = bucket_of(request.path.container or "")
    bucket = request.path._replace(container=name, obj=None)
    info = None if name is None else store.info(bucket)
    if info is not None and is_unavailable(info):
        raise StoreUnavailable(_UNREADABLE)
    try:
        yield _Segments(store, users, request, bucket, info) if info is not None and info.exists else None
    except SearchIncomplete:
        raise _refusal(_UNSEARCHABLE) from None


@dataclass(frozen=True, slots=True)
class _Segments:
    """The checks of one request. `info` describes the bucket."""

    store: BoundStore
    users: SegmentUsers
    request: ObjectRequest
    bucket: ClientPath
    info: ContainerInfo

    def check_denies(self) -> None:
        if self._may_be_denied() and (stored := self._stored()) is not None:
            is_needed = False
            for use in self._uses([self._name]):
                is_needed = True
                require(self._denial(use.key))
            if not is_needed and self.request.method in ("GET", "HEAD"):
                self._require_uploader(stored)

    def check_reference(self, scopes: Sequence[Scope]) -> None:
        if not self._may_be_denied():
            return
        container, names = self.request.path._replace(obj=None), {each.name for each in scopes if not each.is_prefix}
        for prefix in (each.name for each in scopes if each.is_prefix):
            found = [row["name"] for row in islice(self.store.rows(container, prefix), _JOINED_MAX + 1)]
            if len(found) > _JOINED_MAX:
                raise SearchIncomplete
            names.update(found)
        needed: dict[str, set[str]] = {}
        for use in self._uses(names) if names else ():
            needed.setdefault(use.key, set()).update(use.names)
        for key, own in needed.items():
            if self._denial(key) is not None:
                require(self._denial(key, as_joined=True))
                if not own <= self.users.needed_now(self.store, self.bucket, key, own):
                    raise _refusal(_NONCURRENT)
        for name in names.difference(*needed.values()):
            if stated_key(name) is None and (state := self.store.head(container._replace(obj=name))).is_there:
                self._require_uploader(state.headers)

    def check_change(self) -> Review | None:
        if not self.request.sets_expiry or self.request.method == "DELETE":
            return self._check_users()
        self._check_expiry()
        self._check_users()
        self.request.before_commit(lambda: self._with_current_info()._check_expiry())
        return self._review_expiry

    def _check_users(self) -> Review | None:
        request, environ, keeper = self.request, self.request.environ, self._keeper()
        changes_kind = request.sets_expiry or any(environ.get(key) for key in _REFERENCES)
        if not self.info.has_versions or (request.method == "POST" and not changes_kind):
            return None
        if not (keeper or self._is_deletion_denied()):
            return None
        subject, stored = f"{keeper or 'A policy'} of the bucket {self.bucket.container}", self._stored()
        if stored is None:
            if is_protected(self.info) and request.method == "PUT":
                if self.users.would_join(self.store, self.bucket, self.info, self._name):
                    raise _refusal(f"{subject} keeps a dynamic large object that this segment would change.")
            return None
        leaving = environ.get(DELETED_WITH)
        uses = self.users.uses(self.store, self.bucket, self.info, [self._name], is_removal=True)
        if all(leaving == (self.bucket.container, use.key) for use in uses):
            return None
        is_plain = not (changes_kind or request.is_s3 or request.version_id or ENCRYPTION_KEY in environ)
        etag = stored.get("etag", "").strip('"')
        if request.method != "PUT" or not is_plain:
            raise _refusal(f"{subject} keeps this segment while a version needs it.")
        # Clients upload the segments of an unchanged file again. The ETag excludes other content.
        changed = _refusal(
            f"{subject} keeps this segment while a version needs it, so it cannot be replaced with other content."
        )
        if "HTTP_ETAG" not in environ:
            environ["HTTP_ETAG"] = etag
            return lambda status: changed.response if status == HTTPStatus.UNPROCESSABLE_ENTITY else None
        if environ["HTTP_ETAG"].strip('"') != etag:
            raise changed
        return None

    def _with_current_info(self) -> _Segments:
        if is_unavailable(info := self.store.info(self.bucket)):
            raise StoreUnavailable(_UNREADABLE)
        return replace(self, info=info)

    def _review_expiry(self, status: int) -> Response | None:
        """The search of a protection that was announced meanwhile may have missed the expiry."""
        info = self.store.info(self.bucket)
        is_missed = is_success(status) and (is_unavailable(info) or is_protected(info) or is_being_protected(info))
        return unavailable(f"{BEING_PROTECTED} The expiry may be stored; remove it.") if is_missed else None

    def _check_expiry(self) -> None:
        if not (is_protected(self.info) or is_being_protected(self.info)):
            return
        require(denial(Request(self.request.environ), self.request.info.write_acl))
        if not is_protected(self.info):
            raise StoreUnavailable(BEING_PROTECTED)
        subject = f"{self._keeper() or 'The next snapshot'} of the bucket {self.bucket.container}"
        raise _refusal(f"{subject} keeps this segment while a version needs it, so it cannot have an expiry.")

    @property
    def _name(self) -> str:
        return self.request.path.obj or ""

    def _keeper(self) -> str:
        if self.info.has_snapshots:
            return "A snapshot"
        # A trash that is off may still have contents.
        return "The trash" if self.info.sysmeta.get(TRASH_SYSMETA) else ""

    def _may_be_denied(self) -> bool:
        return not is_exempt(self.request.environ) and self._denial("*", KeyCoverage.PREFIX) is not None

    def _denial(
        self, key: str, extent: KeyCoverage = KeyCoverage.OBJECT, *, as_joined: bool = False
    ) -> Response | None:
        """as_joined: Leaves out the permissions for versions."""
        environ = {**self.request.environ, keys.SOURCE: "SLO"} if as_joined else self.request.environ
        return own_policy_denial(Request(request_for_key(environ, self.bucket.container or "", self.info, key, extent)))

    def _require_uploader(self, stored: Mapping[str, str]) -> None:
        if not (caller := _caller(self.request)) or stored.get(_UPLOADER) != caller:
            raise _refusal(_UNATTRIBUTED)

    def _is_deletion_denied(self) -> bool:
        """Replacing a segment destroys a version, which a write of its key would have kept."""
        environ = self.request.environ
        if self.request.method == "DELETE" or is_exempt(environ):
            return False
        deletion = child_environ(environ, "DELETE", environ["PATH_INFO"], source="VW")
        deletion.pop(keys.S3_REQUEST, None)
        return policy_denial(Request(deletion)) is not None

    def _stored(self) -> Mapping[str, str] | None:
        """Returns None if the segment does not exist. It authorizes the client, so that a stranger causes no search."""
        request = self.request
        acl = request.info.read_acl if request.method in ("GET", "HEAD") else request.info.write_acl
        require(denial(Request(request.environ), acl))
        found = self.store.head(request.path)
        return found.headers if found.is_there else None

    def _uses(self, names: Collection[str]) -> Iterator[SegmentUse]:
        return self.users.uses(self.store, self.bucket, self.info, names)


def _caller(request: ObjectRequest) -> str:
    """Returns the value of _UPLOADER, which is "" for an anonymous client."""
    names = ",".join(names_of(request.environ, request.path.account or ""))
    return names and hashlib.sha256(names.encode("utf-8", "surrogateescape")).hexdigest()[:32]


def _refusal(why: str) -> OperationRefused:
    return OperationRefused(removal_response(RemovalRefused(why)))
