"""Merges one version from another cluster into a bucket. See doc/decisions/0062-replicas.md.

The result does not depend on the order of the merges, and a merge that changes nothing writes nothing:

    the bucket has                  the merge
    a tombstone of the id           ends, because an id is never used again
    a later write of the null id    ends; without versioning, every object has that id
    the same content                merges the attributes (attributes.py)
    other content with that time    keeps the greater one
    nothing                         stores the version, and settles the link (current.py)

A merge that fails is repeated by its sender, and then completes the steps that are missing.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from enum import Enum
from functools import partial
from typing import Protocol

from objstore.authz.admission import REPLICATE_DELETE as REPLICATE_DELETE
from objstore.authz.admission import REPLICATE_OBJECT as REPLICATE_OBJECT
from objstore.authz.admission import REPLICATE_TAGS as REPLICATE_TAGS
from objstore.authz.admission import AccessRoute, Admission, VersionAccess, VersionEffect, VersionState
from objstore.authz.admission_check import bucket_terms
from objstore.authz.object_lock import BYPASS_ACTION, BYPASSES, LIFTED_HOLD, MERGED_LOCK
from objstore.authz.operation import GrantedBy
from objstore.authz.removal import REMOVAL_HEADER
from objstore.authz.request_parser import VERSION_PARAMETER
from objstore.copying.version import ObjectVersion, VersionKind
from objstore.core.errors import BadRequest
from objstore.core.http.headers import environ_key
from objstore.core.names import ClientPath, wsgi_of
from objstore.core.object_lock import (
    BUCKET_LOCK,
    LOCK_KEY,
    OFF,
    ON,
    DefaultRetention,
    LockRefused,
    VersionLock,
    lock_of,
)
from objstore.core.replicas import NULL_DELETION, REPLICA, SENDER, SITE_PEER, deletion_time, is_follow_up
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL, NULL_MARK, NULL_WRITTEN
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.http.wsgi.response import Response, page, response_for_error
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_layer.contents import ClientUpload, DeleteMarker, StoredVersion, WriteContent, mark_null
from objstore.object_layer.errors import OperationRefused, StoreUnavailable
from objstore.object_layer.order import Exactly, Replicating
from objstore.object_layer.replicas.attributes import content_rank, merged
from objstore.object_layer.replicas.current import settle_link, version_plain
from objstore.object_layer.replicas.headers import attribute_headers, described, replica_mark
from objstore.object_layer.replicas.holds import hold_mark
from objstore.object_layer.replicas.terms import SenderTerms, state_of, stored_state
from objstore.object_layer.request import ObjectRequest, is_enabled, version_of
from objstore.object_layer.store import Applied, NameState, ObjectStore, Refused, WriteResult
from objstore.object_layer.subrequests import internal_environ, path_of
from objstore.object_layer.versions import promotion
from objstore.object_layer.versions.key import KeyVersions, with_version
from objstore.wire.consistency.times import timestamp_in
from objstore.wire.object_change import READ_AT
from objstore.wire.object_read import WRITTEN

MERGED = "x-backend-objstore-merged"
"""The response header with the value of the MergeOutcome."""
AHEAD_S_MAX = 3600
"""A later time is refused, because all further writes of the key would have to follow it."""


class MergeOutcome(Enum):
    APPLIED = "applied"
    PRESENT = "present"
    MISSING = "missing"
    """The bucket needs the object, and the request has no body."""


@dataclass(frozen=True, slots=True)
class IncomingReplica:
    """A version, and the rights of its sender.

    denial: Returns the response that refuses the sender an action on the version's key, or None.
    terms: Admits each effect of the merge. Without it, only `denial` is consulted, which knows no Denies.
    """

    version: ObjectVersion
    denial: Callable[[str], Response | None]
    terms: SenderTerms | None = None

    def first_denial(self, admission: Admission) -> Response | None:
        needed = (each.action for each in admission.permissions if each.granted_by is not GrantedBy.DEFAULT)
        return next(filter(None, map(self.denial, needed)), None)


class BucketRules(Protocol):
    """The operations of ObjectService on which a merge builds."""

    store: ObjectStore

    def change(self, request: ObjectRequest, execute: Callable[[], SubResponse]) -> SubResponse: ...

    def delete(self, request: ObjectRequest) -> SubResponse: ...


class ReplicaMerge:
    """One merge. Its request has the system's permissions.

    The request of an object is a PUT with written_headers() and the body, or a POST without either. That of a deletion
    is a DELETE. The methods raise OperationRefused and LockRefused.
    """

    def __init__(self, rules: BucketRules, request: ObjectRequest, replica: IncomingReplica) -> None:
        self._rules, self._store, self._request, self._environ = rules, rules.store, request, request.environ
        self._key = KeyVersions(rules.store, request.environ, request.path)
        self._version, self._denial = replica.version, replica.denial
        if request.environ.get(SITE_PEER) and request.has_versions and not replica.version.is_versioned:
            # Paired sites share their settings, so versioning has overtaken this change. It concerns the null version.
            is_deletion = replica.version.kind is VersionKind.MARKER
            kind = VersionKind.REMOVAL if is_deletion else replica.version.kind
            self._version = replace(replica.version, is_versioned=True, kind=kind)
        self._terms = replica.terms or SenderTerms(
            VersionAccess(VersionEffect.CREATE, AccessRoute.SENDER, bucket_terms(request.path, request.info)),
            replica.first_denial,
        )
        self._outcome = MergeOutcome.PRESENT

    def run(self) -> SubResponse:
        version, request = self._version, self._request
        if version.kind is VersionKind.REMOVAL and version.id != NULL and not request.has_versions:
            # The bucket has no such version. It may have replaced a bucket of the same name that had.
            return request.respond(Response(HTTPStatus.OK, {MERGED: MergeOutcome.PRESENT.value}))
        self._check()
        if not request.has_versions:
            self._merge_unversioned()
        elif version.kind is not VersionKind.REMOVAL:
            self._merge_version()
        elif version.id == NULL:
            self._remove_null()
        else:
            self._remove(Timestamp.parse(version.id))
        return request.respond(Response(HTTPStatus.OK, {MERGED: self._outcome.value}))

    def _check(self) -> None:
        version, info = self._version, self._request.info
        latest_s = max(version.last_change.seconds, 0 if version.id == NULL else float(version.id))
        if (ahead_s := latest_s - self._store.clock.now().seconds) > AHEAD_S_MAX:
            why = f"The version's time is {ahead_s:.0f} s ahead of the target's clock. Correct the wrong clock."
            raise OperationRefused(response_for_error(HTTPStatus.BAD_REQUEST, BadRequest(why)))
        if version.id != NULL and not self._request.has_versions:
            raise LockRefused("InvalidBucketState", "The source has versions. Enable versioning in the target bucket.")
        if (version.retention.value is not None or version.hold.value == ON) and not info.has_object_lock:
            raise LockRefused("InvalidRequest", "The version is locked. Enable object lock in the target bucket.")

    def _admit(self, effect: VersionEffect, wanted: VersionState | None, stored: VersionState | None = None) -> None:
        if (refused := self._terms.refusal(effect, wanted, stored)) is not None:
            raise OperationRefused(refused)

    def _state(self, name: ClientPath, found: NameState) -> VersionState | None:
        is_null = name == self._key.path or NULL_MARK in found.headers
        return stored_state(found.headers, is_null=is_null) if found.is_there else None

    # Without versions

    def _merge_unversioned(self) -> None:
        version, name = self._version, self._key.path
        found = self._store.head(self._environ, name)
        own = described(version.key, NULL, found.headers) if found.is_there else None
        if own is None and deletion_time(found.changed) >= version.time:
            return
        if version.kind is not VersionKind.OBJECT:
            if own is None or own.time <= version.time:
                self._admit(VersionEffect.REMOVE, None, self._state(name, found))
                order, unchanged = Replicating(version.time, found.changed), self._unchanged(name, found)
                self._change(lambda: self._store.delete(self._environ, name, order, condition=unchanged))
        elif own is not None and content_rank(own) >= content_rank(version):
            self._merge_attributes(name, found)
        elif self._wants_body(self._state(name, found)):
            self._change(lambda: self._write(name, found, _Upload(self._unchanged(name, found))))
            self._order_later_changes(name)

    def _unchanged(self, name: ClientPath, found: NameState, *, is_needed: bool = False) -> BeforeCommit | None:
        """Returns the condition for a write whose timestamp is not its time, and so cannot decide a race."""
        time = self._version.time
        is_deletion = self._version.kind is not VersionKind.OBJECT
        if not is_needed and Replicating(time, found.changed).keeps_time(self._store.clock, is_deletion=is_deletion):
            return None

        def refusal() -> Response | None:
            with suppress(StoreUnavailable):
                if self._store.head(self._environ, name).changed == found.changed:
                    return None
            return page(HTTPStatus.SERVICE_UNAVAILABLE)

        return refusal

    # Versions

    def _merge_version(self) -> None:
        version, key, info = self._version, self._key, self._request.info
        # A bucket with versioning keeps every state of an unversioned source.
        is_null = version.id == NULL and (version.is_versioned or not is_enabled(info))
        name = self._null_place(is_null) if version.id == NULL else version_of(key.path, version.time)
        if name is None:
            return
        found = self._store.head(self._environ, name)
        own = described(version.key, version.id, found.headers) if found.is_there else None
        if own is None and found.changed.is_set():
            return
        if own is not None and content_rank(own) >= content_rank(version):
            self._merge_attributes(name, found)
            if not own.is_replica or name != version_of(key.path, version.time):
                return
            self._settle(None)
        elif self._wants_body(self._state(name, found)):
            if name == key.path:
                version_plain(key, key.current(), version.time)
                return self._merge_version()
            self._change(lambda: self._add(name, found, is_null))
            self._order_later_changes(name)
        else:
            return
        if is_null:
            self._prune_nulls()

    def _null_place(self, is_null: bool) -> ClientPath | None:
        """Returns the name that has or gets an object with the id null, or None if a later write has replaced it."""
        key, time = self._key, self._version.time
        current = key.current()
        if current.is_plain and current.written == time:
            return key.path
        if not (current.is_there or is_follow_up(current.stamp)) and deletion_time(current.stamp) >= time:
            return None  # It was deleted before versioning was enabled.
        nulls = {row.written: row.at for row in key.listed() if row.is_null}
        if is_null:
            is_replaced = any(written > time for written in (current.written, *nulls))
            if is_replaced or self._null_deletion() >= time:
                return None
        return version_of(key.path, nulls.get(time, time))

    def _add(self, name: ClientPath, found: NameState, is_null: bool) -> WriteResult:
        version, environ = self._version, self._environ
        if version.kind is VersionKind.MARKER:
            result = self._write(name, found, _Marker(is_null, replica_mark(version)))
            stored = None
        else:
            if is_null:
                mark_null(environ, "")
            upload = ClientUpload(environ, self._key.path, is_imported=False)
            result = self._write(name, found, upload)
            stored = upload.as_stored(version.time, result.response)
        if isinstance(result, Applied):
            self._settle(stored)
            return Applied(with_version(result.response, NULL if is_null else version.time.normal))
        return result

    def _settle(self, stored: StoredVersion | None) -> None:
        if (stored := stored or self._key.stored(self._version.time)) is not None:
            settle_link(self._key, stored, is_suspended=not is_enabled(self._request.info))

    # Permanent deletions

    def _remove(self, at: Timestamp) -> None:
        key, name = self._key, version_of(self._key.path, at)
        found = self._store.head(self._environ, name)
        if not found.changed.is_set() and version_plain(key, key.current(), at):
            found = self._store.head(self._environ, name)
        if not found.changed.is_set() and (null := next((row for row in key.listed() if row.written == at), None)):
            if null.at != at:  # This cluster has kept the null version under the time of its last POST.
                self._remove(null.at)
            found = self._store.head(self._environ, name)
        if found.is_there:
            self._admit(VersionEffect.REMOVE, None, self._state(name, found))
            self._delete_version(at, lifted_hold=self._lifted_hold(name, found))
        elif not found.changed.is_set() and not (self._version.is_withdrawn and self._denial(REPLICATE_DELETE)):
            self._leave_tombstone(name, at)
        # The version may have arrived meanwhile, or an earlier merge may have ended before it corrected the link.
        if key.current().version == at or found.is_there or self._outcome is MergeOutcome.APPLIED:
            promotion.after_removal(key, at, revives=True)

    def _lifted_hold(self, name: ClientPath, found: NameState) -> str | None:
        """Admits the end of a legal hold that the deletion stands for (holds.py), and returns LIFTED_HOLD or None."""
        lifted, stored = self._terms.lifted_hold(found.headers), self._state(name, found)
        if lifted is not None and stored is not None:
            self._admit(VersionEffect.CHANGE, replace(stored, lock=VersionLock(stored.lock.retention, OFF)), stored)
        return lifted

    def _remove_null(self) -> None:
        key, time = self._key, self._version.time
        name = version_of(key.path, NULL_DELETION)
        found = self._store.head(self._environ, name)
        # The tombstone covers these versions at every other destination too, so they are admitted before it.
        covered = [version_of(key.path, row.at) for row in key.listed() if row.is_null and row.written <= time]
        if (current := key.current()).is_plain and current.written <= time:
            covered.append(key.path)
        for each in covered:
            self._admit(VersionEffect.REMOVE, None, self._state(each, self._store.head(self._environ, each)))
        if deletion_time(found.changed) < time:
            self._leave_tombstone(name, found.changed, self._unchanged(name, found))
        version_plain(key, key.current(), time)
        self._prune_nulls()

    def _null_deletion(self) -> Timestamp:
        return deletion_time(self._store.head(self._environ, version_of(self._key.path, NULL_DELETION)).changed)

    def _prune_nulls(self) -> None:
        """Deletes the null versions that a later one has replaced, or that a deletion covers."""
        rows = [row for row in self._key.listed() if row.is_null]
        if rows:
            newest = max(self._key.current().written, *(row.written for row in rows))
            deleted = self._null_deletion()
            for row in rows:
                if (row.written < newest or row.written <= deleted) and self._may_prune(row.at):
                    self._delete_version(row.at, is_replaced=row.written > deleted)

    def _may_prune(self, at: Timestamp) -> bool:
        """Returns whether the sender may remove a null version. Otherwise it stays, and the newer one counts."""
        name = version_of(self._key.path, at)
        stored = self._state(name, self._store.head(self._environ, name))
        successor = None if self._version.kind is VersionKind.REMOVAL else state_of(self._version)
        refused = self._terms.refusal(VersionEffect.REMOVE, successor, stored)
        if refused is not None and refused.status != HTTPStatus.FORBIDDEN:
            raise OperationRefused(refused)
        return refused is None

    def _delete_version(self, at: Timestamp, *, is_replaced: bool = False, lifted_hold: str | None = None) -> None:
        """Deletes a version as a client would, with its event, the removal check and the release of its parts."""
        request = self._request
        delete = internal_environ(self._environ, "DELETE", path_of(request.path), f"{VERSION_PARAMETER}={at.normal}")
        if request.info.has_object_lock and self._may_bypass():
            delete[BYPASSES] = True
        delete[LIFTED_HOLD] = lifted_hold
        response = self._rules.delete(request._replace(environ=delete, version_id=at.normal))
        if is_replaced and REMOVAL_HEADER in response.headers:
            response.discard()  # It is protected. As after a client's write, the newer null version counts.
        else:
            self._note(response)

    def _leave_tombstone(self, name: ClientPath, after: Timestamp, condition: BeforeCommit | None = None) -> None:
        self._admit(VersionEffect.REMOVE, None)
        order = Replicating(self._version.time, after)
        _check_applied(self._store.delete(self._environ, name, order, condition=condition))
        self._outcome = MergeOutcome.APPLIED

    # Writing

    def _wants_body(self, replaced: VersionState | None) -> bool:
        """Returns whether the request can store the version that the bucket lacks."""
        if self._version.is_update:
            return False
        wanted = state_of(self._version)
        self._admit(VersionEffect.CREATE, wanted)
        if replaced is not None:
            self._admit(VersionEffect.REMOVE, wanted, replaced)
        if self._environ["REQUEST_METHOD"] == "POST":
            self._outcome = MergeOutcome.MISSING
        return self._outcome is not MergeOutcome.MISSING

    def _write(self, name: ClientPath, found: NameState, content: WriteContent) -> WriteResult:
        version, environ, order = self._version, self._environ, Replicating(self._version.time, found.changed)
        if not order.keeps_time(self._store.clock, is_deletion=False):
            environ[environ_key(NULL_WRITTEN)] = version.time.normal
        if self._terms.sender:
            environ[environ_key(SENDER)] = self._terms.sender
        if version.kind is VersionKind.OBJECT and (lock := self._initial_lock()) != VersionLock():
            environ[LOCK_KEY] = lock.dump()
            environ |= {environ_key(header): text for header, text in hold_mark(version, self._terms.sender).items()}
        return self._store.write(environ, name, content, order)

    def _initial_lock(self) -> VersionLock:
        """Returns the version's lock. The bucket's default retention applies if the source has never set one."""
        version, retention = self._version, self._version.retention.value
        default = DefaultRetention.load(self._request.info.sysmeta.get(BUCKET_LOCK, ""))
        if self._environ.get(SITE_PEER):
            default = None  # Both sites have the same default, so a version without a retention is older than it.
        if (
            default is not None
            and retention is None
            and not (version.retention.changed.is_set() or version.is_reference)
        ):
            retention = default.starting_at(version.time.seconds)
        return VersionLock(retention, version.hold.value)

    def _change(self, write: Callable[[], WriteResult]) -> None:
        """Executes a write with its event, and releases the parts of what it has replaced."""

        def execute() -> SubResponse:
            try:
                result = write()
                _check_applied(result)
            except OperationRefused as refused:
                return self._request.respond(refused.response)
            return SubResponse("200 OK", result.response.header_list, ())

        self._note(self._rules.change(self._request, execute))

    def _note(self, response: SubResponse) -> None:
        body = response.read(1 << 16)
        if not response.is_success:
            raise OperationRefused(Response(response.status, response.headers, body))
        self._outcome = MergeOutcome.APPLIED

    # Attributes

    def _order_later_changes(self, name: ClientPath) -> None:
        """Raises the timestamp of a new replica to its last change, which a client's POST must then follow."""
        if self._version.is_modified and (found := self._store.head(self._environ, name)).is_there:
            self._merge_attributes(name, found)

    def _merge_attributes(self, name: ClientPath, found: NameState) -> None:
        version = self._version
        own = described(version.key, version.id, found.headers)
        if content_rank(own) != content_rank(version) or own.kind is not VersionKind.OBJECT:
            return
        now = partial(self._environ[keys.INFO].replica_time, self._environ, *name[1:])
        wanted = merged(own, version, lambda each: each.objection(now, bypasses=self._may_bypass()) is not None)
        if wanted == own and own.last_change.ticks <= found.changed.ticks:
            return
        self._admit(VersionEffect.CHANGE, state_of(wanted), self._state(name, found))
        changes_lock = (wanted.retention.value, wanted.hold.value) != (own.retention.value, own.hold.value)
        if changes_lock and name == self._key.path and self._request.info.has_object_lock:
            version_plain(self._key, self._key.current(), version.time)  # Only a version can have a lock.
            return self._merge_version()
        is_rewritten = (wanted.headers, wanted.metadata, wanted.native) != (own.headers, own.metadata, own.native)
        if is_rewritten and (why := lock_of(found.headers).objection(now)) is not None:
            raise LockRefused("AccessDenied", f"The metadata cannot be changed. {why}")
        headers = attribute_headers(wanted, found.headers) | {READ_AT: timestamp_in(found.headers, WRITTEN).normal}
        if wanted.headers.get("content-type") != own.headers["content-type"]:
            headers["content-type"] = wsgi_of(wanted.headers.get("content-type", ""))
        if wanted.hold != own.hold:
            headers |= hold_mark(wanted, self._terms.sender)
        facts = {
            keys.CONDITION: self._unchanged(name, found, is_needed=True),
            MERGED_LOCK: VersionLock(wanted.retention.value, wanted.hold.value),
        }
        stamp = Timestamp(max(wanted.last_change.ticks, found.changed.ticks + 1))
        _check_applied(self._store.post(self._environ, name, headers, Exactly(stamp), facts))
        self._outcome = MergeOutcome.APPLIED

    def _may_bypass(self) -> bool:
        return self._denial(BYPASS_ACTION) is None


@dataclass(frozen=True, slots=True)
class _Upload:
    """The request's own PUT of an unversioned object."""

    condition: BeforeCommit | None
    is_repeatable = False

    def request(self, environ: Environ, name: ClientPath) -> Environ:
        return dict(environ) if self.condition is None else {**environ, keys.CONDITION: self.condition}


@dataclass(frozen=True, slots=True)
class _Marker:
    is_null: bool
    mark: str
    is_repeatable = True

    def request(self, environ: Environ, name: ClientPath) -> Environ:
        written = {key: environ[key] for key in map(environ_key, (NULL_WRITTEN, SENDER)) if key in environ}
        return DeleteMarker(self.is_null).request(environ, name) | {environ_key(REPLICA): self.mark, **written}


def _check_applied(result: WriteResult) -> None:
    """Raises OperationRefused for any other result. After a race, the repeated merge compares again."""
    if isinstance(result, Refused):
        raise result.as_error()
    if not isinstance(result, Applied):
        raise StoreUnavailable("The replica was not stored, because of a concurrent write or a lack of servers.")
