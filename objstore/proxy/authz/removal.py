"""The check that every removal of an object passes: a DELETE, or a PUT that replaces it.

Permissions decide whether a user may remove an object. The rules in RULES decide whether the object may be removed at
all, so they also bind owners, filters and daemons. A feature that protects objects adds its rule to RULES.

    path                                    where check_removal() runs
    both APIs, and the filters' requests    the proxy (proxy/server/consistency/removal_check.py)
    reconciler, upload reaper, sync         the proxy, which they call like a client
    lifecycle                               the proxy, which it calls like a client
    expirer                                 the proxy; it does not batch the objects of a guarded container
    account reaper                          the reaper (jobs/reap/accounts.py), because the account is already gone

Object servers do not run the check, although they back it up (core/wire/object_lock.py). A replica that has missed the
object or its protection would accept a tombstone, and replication would spread that to the replicas that refused it.
The decision is therefore made once, on the version that a quorum has, before any server gets the write.

Removing one copy of an object, as replicators and auditors do, is not a removal in this sense. See
doc/decisions/0029-removal-check.md.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Protocol

from objstore.core.entries import names_entry
from objstore.core.errors import ClocksUnavailable, DomainError
from objstore.core.info import ContainerInfo
from objstore.core.names import VERSIONS_PREFIX
from objstore.core.object_lock import LOCK, Now, VersionLock, lock_of
from objstore.core.replicas import HOLD_CHANGED
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import INFO, Environ, InfoService, client_path_of
from objstore.http.wsgi.response import Response, page, response_for_error
from objstore.proxy.authz.object_lock import BYPASSES, LIFTED_HOLD, ROLLS_BACK
from objstore.proxy.authz.snapshots import PinsUnavailable, snapshot_objection

REMOVAL_HEADER = "x-objstore-removal"
"""The response header that distinguishes a refused removal from a lack of permission. Its value is `refused`."""
KEEPS_CONTENT = "objstore.keeps_content"
"""Present if this write stores the content and the metadata that the object already has, and so removes nothing."""
_POLICY_KEY = "HTTP_X_BACKEND_STORAGE_POLICY_INDEX"


def _no_time() -> float:
    raise ClocksUnavailable("The time of the object's replicas is unknown.")


@dataclass(frozen=True, slots=True)
class ObjectRemoval:
    """The removal of an object that exists, or that has expired but is still stored.

    names: The account, container and object. Versions and parts have the names of their hidden containers.
    container: The container's info.
    policy_index: The policy of this object, which differs from the container's if the object is misplaced.
    headers: The object's stored headers by lower-case name, including system metadata.
    is_replacement: Whether a PUT replaces the object.
    environ: The request, or None for the account reaper.
    now: Queries the time that a majority of the object's replicas has reached. Raises ClocksUnavailable.
    """

    names: tuple[str, str, str]
    container: ContainerInfo
    policy_index: int
    headers: Mapping[str, str]
    is_replacement: bool = False
    environ: Environ | None = None
    now: Now = _no_time


class RemovalRule(Protocol):
    """A reason to keep objects. Its methods may be called several times for one removal, and have no side effects."""

    def guards(self, account: str, container: str, info: ContainerInfo) -> bool:
        """Returns whether the rule may protect objects of this container. Other containers pay nothing for it."""

    def objection(self, removal: ObjectRemoval) -> str | None:
        """Returns a message for the client if the object must be kept, or else None.

        Raises ClocksUnavailable or PinsUnavailable.
        """


class RemovalRefused(DomainError):
    """A rule protects the object. The error's message is the rule's objection."""


class RemovalUndecided(RemovalRefused):
    """A rule may protect the object, and too few servers have responded to decide that."""


class ObjectLockRule:
    """Keeps the versions that have a legal hold or a retention (core/object_lock.py)."""

    def guards(self, account: str, container: str, info: ContainerInfo) -> bool:
        return info.holds_locks

    def objection(self, removal: ObjectRemoval) -> str | None:
        environ = removal.environ or {}
        if ROLLS_BACK in environ or _has_been_moved(removal):
            return None
        lock = lock_of(removal.headers)
        if environ.get(LIFTED_HOLD) == removal.headers.get(HOLD_CHANGED, ""):
            lock = VersionLock(lock.retention)
        return lock.objection(removal.now, bypasses=BYPASSES in environ)


class SnapshotRule:
    """Keeps the versions that a snapshot contains. Snapshots end with their account, so the reaper is exempt."""

    def guards(self, account: str, container: str, info: ContainerInfo) -> bool:
        return info.has_snapshots and (info.has_versions or container.startswith(VERSIONS_PREFIX))

    def objection(self, removal: ObjectRemoval) -> str | None:
        if removal.environ is None or _has_been_moved(removal):
            return None
        return snapshot_objection(removal.environ, removal.names, removal.container, removal.headers)


def _has_been_moved(removal: ObjectRemoval) -> bool:
    """Returns whether the object is in the wrong storage policy, and the right one has it with the same lock."""
    if removal.environ is None or removal.policy_index == removal.container.policy_index:
        return False
    if removal.container.move is not None:
        return False  # Either policy can have the current form. A move retires old forms itself (proxy/server/moves/).
    infos: InfoService = removal.environ[INFO]
    moved = infos.stored_object({**removal.environ, _POLICY_KEY: ""}, *removal.names)
    return is_success(moved.status) and all(
        moved.headers.get(key) == removal.headers.get(key) for key in ("etag", LOCK)
    )


RULES: list[RemovalRule] = [ObjectLockRule(), SnapshotRule()]
"""The rules, which are the same in every process of a cluster."""


def is_guarded(account: str, container: str, info: ContainerInfo) -> bool:
    """Returns whether removals in a container must be checked, or may have to be because its info is unavailable."""
    return is_unavailable(info) or any(rule.guards(account, container, info) for rule in RULES)


def is_unavailable(info: ContainerInfo) -> bool:
    """Returns whether the container's settings are unknown, in which case none of its objects may be removed."""
    return not info.exists and info.status not in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE)


def check_removal(removal: ObjectRemoval, rules: Sequence[RemovalRule] = RULES) -> RemovalRefused | None:
    """Returns the first objection of a rule, or None if the object may be removed."""
    if removal.is_replacement and KEEPS_CONTENT in (removal.environ or {}):
        return None
    for rule in rules:
        if rule.guards(*removal.names[:2], removal.container):
            try:
                objection = rule.objection(removal)
            except (ClocksUnavailable, PinsUnavailable) as error:
                return RemovalUndecided(str(error))
            if objection is not None:
                return RemovalRefused(objection)
    return None


def removal_refusal(removal: ObjectRemoval, rules: Sequence[RemovalRule] = RULES) -> Response | None:
    """Returns a 403 if check_removal() refuses the removal, a 503 if it cannot decide, or else None."""
    error = check_removal(removal, rules)
    return None if error is None else removal_response(error)


def removal_response(error: RemovalRefused) -> Response:
    if isinstance(error, RemovalUndecided):
        return response_for_error(HTTPStatus.SERVICE_UNAVAILABLE, error)
    response = response_for_error(HTTPStatus.FORBIDDEN, error)
    response.headers[REMOVAL_HEADER] = "refused"
    return response


def expected_refusal(write: Environ, rules: Sequence[RemovalRule] = RULES) -> Response | None:
    """Returns the 403 or 503 with which the check would refuse this PUT or DELETE of an object now, or None.

    A filter calls it before steps that would be wrong if the object stayed. The proxy still checks the write itself.
    """
    path = client_path_of(write) if write["REQUEST_METHOD"] in ("PUT", "DELETE") else None
    if path is None or not (path.account and path.container and path.obj):
        return None
    infos: InfoService = write[INFO]
    names = path.account, path.container, path.obj
    info = infos.container(write, *names[:2])
    if is_unavailable(info):
        return page(HTTPStatus.SERVICE_UNAVAILABLE)
    if not is_guarded(*names[:2], info) or (info.has_versions and info.keeps_versions and not names_entry(path.obj)):
        return None
    stored = infos.stored_object(write, *names)
    if not is_success(stored.status):
        return None if stored.status == HTTPStatus.NOT_FOUND else page(HTTPStatus.SERVICE_UNAVAILABLE)
    is_replacement = write["REQUEST_METHOD"] == "PUT"
    now = partial(infos.replica_time, write, *names)
    removal = ObjectRemoval(names, info, info.policy_index, stored.headers, is_replacement, write, now)
    return removal_refusal(removal, rules)
