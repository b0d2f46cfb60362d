"""The PUTs and POSTs of objects that may have a lock, an ACL or changed tags.

A POST replaces all of an object's metadata, except that each replica keeps its own lock, ACL and tags. A replica that
had missed a change of these would keep the old values under the newest timestamp, where no repair finds them. Such a
POST is therefore a conditional write that carries the values which a majority has.
"""

from dataclasses import dataclass

from objstore.core.entries import HIDDEN, HIDES_VERSIONS, SHARES_BODIES
from objstore.core.errors import ClocksUnavailable
from objstore.core.http.headers import environ_key
from objstore.core.info import ContainerInfo
from objstore.core.names import RESERVED
from objstore.core.object_lock import LOCK, LOCK_KEY, OFF, LockChange, LockRefused, check_lockable, lock_of
from objstore.core.object_tags import CHANGED_TAGS, TAGS_HEADER
from objstore.core.replicas import ACL_CHANGED, HOLD_CHANGED, RETENTION_CHANGED, TAGS_CHANGED
from objstore.core.timestamp import Timestamp
from objstore.core.uploads import bucket_of, parse_upload
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import CONDITION, INFO, S3_REQUEST, Environ
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.bucket_access import OBJECT_ACL, OBJECT_ACLS
from objstore.proxy.authz.object_lock import BYPASSES, LOCK_APPLIED, LOCK_CHANGE, MERGED_LOCK, lock_refusal
from objstore.proxy.authz.removal import KEEPS_CONTENT
from objstore.proxy.authz.request_parser import visible_container
from objstore.proxy.server.consistency.removal_check import read_stored
from objstore.proxy.server.handlers.object_change import ObjectChange
from objstore.proxy.server.lock_servers import replica_time
from objstore.proxy.server.moves.forms import object_reader
from objstore.proxy.server.responses import failure
from objstore.proxy.server.services import Services
from objstore.storage.metadata_merge import S3_ATTRIBUTES

_POLICY_KEY = "HTTP_X_BACKEND_STORAGE_POLICY_INDEX"
_UNGUARDED = LockRefused(
    "ServiceUnavailable",
    "The object would be stored without the bucket's object lock. Try again, or set the lock configuration again.",
)


def put_refusal(environ: Environ, container: ContainerInfo) -> Response | None:
    """Refuses a PUT whose lock would not be enforced, or that has passed the object layer without becoming a
    version. Both happen if a filter had outdated container info. The reconciler, which names a policy, is exempt."""
    is_unguarded = LOCK_KEY in environ and not container.holds_locks
    has_passed = container.has_versions and (LOCK_APPLIED in environ or RESERVED in environ["PATH_INFO"])
    is_unversioned = container.has_object_lock and not has_passed and _POLICY_KEY not in environ
    return lock_refusal(_UNGUARDED) if is_unguarded or is_unversioned else None


def is_post_guarded(change: ObjectChange) -> bool:
    """Returns whether the object's bucket has locks, object ACLs, or changed tags that the POST does not replace."""
    environ, (account, container, _), info = change.request.environ, change.names, change.container
    if info.holds_locks or not change.is_strictly_ordered:
        return info.holds_locks
    if bucket_of(container) is not None and parse_upload(change.names[2]) is not None:
        return False  # The attributes in the record of an upload never change.
    if (bucket := visible_container(container)) != container and INFO in environ:
        info = environ[INFO].container(environ, account, bucket)
    tags = environ.get(environ_key(TAGS_HEADER))
    if CHANGED_TAGS in info.sysmeta and (tags is None or isinstance(tags, _Carried)):
        return True
    if info.has_versions and (HIDES_VERSIONS in info.sysmeta or SHARES_BODIES in info.sysmeta):
        return True
    return OBJECT_ACLS in info.sysmeta or environ_key(OBJECT_ACL) in environ


def guard_post(services: Services, change: ObjectChange) -> Response | None:
    """Makes a POST conditional if is_post_guarded(). Refuses a change of a lock in a container without locks."""
    environ = change.request.environ
    if LOCK_CHANGE in environ and not change.container.holds_locks:
        return lock_refusal(_UNGUARDED)
    if is_post_guarded(change):
        environ[CONDITION] = _PostCondition(services, change, environ.get(CONDITION)).refusal
    return None


def stamp_attributes(environ: Environ, stamp: Timestamp) -> None:
    """Makes a client's POST record its time for each attribute that it sets. Replication orders them separately."""
    for name, changed in ((TAGS_HEADER, TAGS_CHANGED), (OBJECT_ACL, ACL_CHANGED)):
        if type(environ.get(environ_key(name))) is str:
            environ[environ_key(changed)] = stamp.normal
    if LOCK_CHANGE in environ:
        environ[environ_key(HOLD_CHANGED if environ[LOCK_CHANGE].hold else RETENTION_CHANGED)] = stamp.normal


class _Carried(str):
    """A header value that the proxy has read and not the client has sent. Each further read replaces it."""


@dataclass(frozen=True, slots=True)
class _PostCondition:
    """The condition of a guarded POST. It also puts the values that the POST must store into the request."""

    services: Services
    change: ObjectChange
    others: BeforeCommit | None

    def refusal(self) -> Response | None:
        change, environ = self.change, self.change.request.environ
        reader = object_reader(self.services, environ, change.container, change.names, change.place)
        read = read_stored(reader, change.place.path, change.policy_index, environ)
        if not is_success(read.status):
            is_gone = read.status == HTTPStatus.NOT_FOUND
            return failure(HTTPStatus.NOT_FOUND if is_gone else HTTPStatus.SERVICE_UNAVAILABLE)
        try:
            text = self._new_lock(read.headers) if change.container.holds_locks else ""
        except LockRefused as error:
            return lock_refusal(error)
        except ClocksUnavailable as error:
            return lock_refusal(LockRefused("ServiceUnavailable", str(error)))
        for key in [key for key, value in environ.items() if isinstance(value, _Carried)]:
            del environ[key]
        for name, value in read.headers.items():
            if name.startswith(S3_ATTRIBUTES):
                environ.setdefault(environ_key(name), _Carried(value))
        if HIDES_VERSIONS in change.container.sysmeta:
            # A replica that has missed a PUT would otherwise report a hidden row.
            environ.setdefault(environ_key(HIDDEN), _Carried())
        if text:
            environ[LOCK_KEY] = text
        return None if self.others is None else self.others()

    def _new_lock(self, stored: dict[str, str]) -> str:
        """Returns the value of LOCK after this POST. Raises LockRefused or ClocksUnavailable."""
        environ, lock = self.change.request.environ, lock_of(stored)
        if MERGED_LOCK in environ:
            return str(environ[MERGED_LOCK].dump())
        wanted: LockChange | None = environ.get(LOCK_CHANGE)
        if wanted is not None:
            if wanted.retention is not None or wanted.hold not in ("", OFF):
                check_lockable(stored.get)
            return wanted.applied_to(lock, self._now_s, bypasses=BYPASSES in environ).dump()
        # S3 changes only tags and ACLs. A POST of the Swift API replaces the metadata, and can replace the content
        # with X-Object-Manifest.
        if (
            S3_REQUEST not in environ
            and KEEPS_CONTENT not in environ
            and (why := lock.objection(self._now_s)) is not None
        ):
            raise LockRefused("AccessDenied", why)
        return stored.get(LOCK, "")

    def _now_s(self) -> float:
        return replica_time(self.services, self.change.place, self.change.is_replicated)
