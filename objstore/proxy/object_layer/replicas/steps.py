"""The steps of a merge: admitting an effect, and writing or deleting one name."""

from collections.abc import Callable
from dataclasses import replace
from enum import Enum
from functools import partial
from typing import Protocol

from objstore.client.copying.version import ObjectVersion, VersionKind
from objstore.core.entries import entry_id, names_entry, stored_name
from objstore.core.imported_ids import IMPORTED_ID
from objstore.core.names import ClientPath, wsgi_of
from objstore.core.object_lock import (
    BUCKET_LOCK,
    LOCK,
    OFF,
    DefaultRetention,
    LockRefused,
    VersionLock,
    lock_of,
)
from objstore.core.replicas import REPLICA, SENDER, is_converted, is_void
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL, NULL_WRITTEN
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_change import READ_AT
from objstore.core.wire.object_read import WRITTEN
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.contents import WriteContent
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable
from objstore.proxy.adapter.order import Exactly, Replicating
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import Applied, NameState, ObjectStore, Refused, WriteResult
from objstore.proxy.adapter.terms import NO_TERMS, Check, WriteTerms
from objstore.proxy.authz.admission import REPLICATE_DELETE, VersionEffect, VersionState
from objstore.proxy.authz.object_lock import BYPASS_ACTION
from objstore.proxy.authz.request_parser import VERSION_PARAMETER
from objstore.proxy.object_layer import imported_ids
from objstore.proxy.object_layer.replicas.attributes import content_rank, merged
from objstore.proxy.object_layer.replicas.headers import (
    DELETE_AT,
    attribute_headers,
    described,
    replica_mark,
    without_expiry,
)
from objstore.proxy.object_layer.replicas.holds import hold_mark
from objstore.proxy.object_layer.replicas.terms import SenderTerms, state_of, stored_state


class MergeOutcome(Enum):
    APPLIED = "applied"
    PRESENT = "present"
    MISSING = "missing"
    """The bucket needs the object, and the request has no body."""


class BucketRules(Protocol):
    """The operations of ObjectService on which a merge builds."""

    store: ObjectStore

    def change(self, request: ObjectRequest, execute: Callable[[], SubResponse]) -> SubResponse: ...

    def delete(self, request: ObjectRequest) -> SubResponse: ...


class MergeSteps:
    """The steps of one merge of `version`. They raise OperationRefused and LockRefused.

    denial: Returns the response that refuses the sender an action on the version's key, or None.
    outcome: The result of the steps so far.
    """

    def __init__(
        self,
        rules: BucketRules,
        request: ObjectRequest,
        version: ObjectVersion,
        terms: SenderTerms,
        denial: Callable[[str], Response | None],
    ) -> None:
        self.request, self.version, self.outcome = request, version, MergeOutcome.PRESENT
        self.store = BoundStore.of(rules.store, request)
        self._rules = rules
        self._terms, self._denial = terms, denial

    # Reading

    def head(self, name: ClientPath) -> NameState:
        return self.store.head(name, if_expired=_has_own_expiry(name))

    def has_content(self, found: NameState) -> bool:
        """Returns whether a name has the version's content, or content that wins against it."""
        version = self.version
        return found.is_there and content_rank(described(version.key, version.id, found.headers)) >= content_rank(
            version
        )

    def state(self, name: ClientPath, found: NameState) -> VersionState | None:
        is_null = stored_name(name.obj or "") == self.request.path.obj
        return stored_state(_replicated_headers(name, found), is_null=is_null) if found.is_there else None

    def unchanged(self, name: ClientPath, found: NameState) -> Check:
        """Returns the condition that a name is still as it was `found`. Otherwise the sender repeats the merge."""
        return self.store.unchanged(name, found, HTTPStatus.SERVICE_UNAVAILABLE, if_expired=_has_own_expiry(name))

    def if_postponed(self, name: ClientPath, found: NameState) -> Check | None:
        """Returns the condition for a write whose timestamp is not its time, and so cannot decide a race."""
        order, is_deletion = Replicating(self.version.time, found.changed), self.version.kind is not VersionKind.OBJECT
        return None if order.keeps_time(self.store.clock, is_deletion=is_deletion) else self.unchanged(name, found)

    # Admitting

    def admit(self, effect: VersionEffect, wanted: VersionState | None, stored: VersionState | None = None) -> None:
        if (refused := self._terms.refusal(effect, wanted, stored)) is not None:
            raise OperationRefused(refused)

    def admit_removal(self, name: ClientPath, found: NameState) -> str | None:
        """Also admits the end of a legal hold that the deletion stands for (holds.py). Returns that hold or None."""
        stored = self.state(name, found)
        self.admit(VersionEffect.REMOVE, None, stored)
        lifted = self._terms.lifted_hold(found.headers)
        if lifted is not None and stored is not None:
            self.admit(VersionEffect.CHANGE, replace(stored, lock=VersionLock(stored.lock.retention, OFF)), stored)
        return lifted

    def may_supersede(self, name: ClientPath, found: NameState) -> bool:
        """Returns whether the sender may remove a null version that the incoming one replaces or covers."""
        successor = None if self.version.kind is VersionKind.REMOVAL else state_of(self.version)
        refused = self._terms.refusal(VersionEffect.REMOVE, successor, self.state(name, found))
        if refused is not None and refused.status != HTTPStatus.FORBIDDEN:
            raise OperationRefused(refused)
        return refused is None

    def wants_body(self, replaced: VersionState | None) -> bool:
        """Returns whether the request can store the version that the bucket lacks."""
        if self.version.is_update:
            return False
        wanted = state_of(self.version)
        self.admit(VersionEffect.CREATE, wanted)
        if replaced is not None:
            self.admit(VersionEffect.REMOVE, wanted, replaced)
        if self.request.method == "POST":
            self.outcome = MergeOutcome.MISSING
        return self.outcome is not MergeOutcome.MISSING

    def bypasses_governance(self) -> bool:
        """Returns whether a removal passes a retention in governance mode."""
        return self.request.info.has_object_lock and self._may_bypass()

    def _may_bypass(self) -> bool:
        return self._denial(BYPASS_ACTION) is None

    # Writing

    def add(self, name: ClientPath, write: Callable[[], WriteResult]) -> None:
        """Stores the version, and raises its timestamp to its last change, which a client's POST must then follow."""
        self.change(write)
        if self.version.is_modified and (found := self.head(name)).is_there:
            self.merge_attributes(name, found)

    def write(
        self, name: ClientPath, content: WriteContent, order: Replicating, terms: WriteTerms = NO_TERMS
    ) -> WriteResult:
        version, headers = self.version, dict(terms.headers)
        if not order.keeps_time(self.store.clock, is_deletion=False):
            headers[NULL_WRITTEN] = version.time.normal
        if self._terms.sender:
            headers[SENDER] = self._terms.sender
        if self._keeps_imported_id():
            headers[IMPORTED_ID] = version.imported_id
        if version.kind is VersionKind.MARKER:
            headers[REPLICA] = replica_mark(version)
        elif (lock := self._initial_lock()) != VersionLock():
            headers |= {LOCK: lock.dump(), **hold_mark(version, self._terms.sender)}
        return self.store.write(name, content, order, terms._replace(headers=headers))

    def _keeps_imported_id(self) -> bool:
        """A sender chooses the times of its versions, so it could otherwise take the id from an existing one."""
        version, key, info = self.version, self.request.path, self.request.info
        if not version.imported_id or version.id == NULL:
            return False
        imported_ids.flag_bucket(self.store, key, info)
        holder = imported_ids.find(self.store, key, version.imported_id)
        if holder is None or holder.at == version.time:
            return True
        # The import copies a version again, with a later time, before it deletes the first copy.
        if holder.found is None or holder.at > version.time:
            return False
        return described(version.key, holder.at.normal, holder.found.headers).listed.etag == version.listed.etag

    def _initial_lock(self) -> VersionLock:
        """Returns the version's lock. The bucket's default retention applies if the source has never set one."""
        version, retention = self.version, self.version.retention.value
        default = DefaultRetention.load(self.request.info.sysmeta.get(BUCKET_LOCK, ""))
        if self.request.is_from_paired_site:
            default = None  # Both sites have the same default, so a version without a retention is older than it.
        if (
            default is not None
            and retention is None
            and not (version.retention.changed.is_set() or version.is_reference)
        ):
            retention = default.starting_at(version.time.seconds)
        return VersionLock(retention, version.hold.value)

    def change(self, write: Callable[[], WriteResult]) -> None:
        """Executes a write with its event, and releases the parts of what it has replaced."""

        def execute() -> SubResponse:
            try:
                result = write()
                check_applied(result)
            except OperationRefused as refused:
                return self.request.respond(refused.response)
            return SubResponse("200 OK", result.response.header_list, ())

        self.note(self._rules.change(self.request, execute))

    def note(self, response: SubResponse) -> None:
        """Records that a change has been applied, or raises its refusal."""
        body = response.read(1 << 16)
        if not response.is_success:
            raise OperationRefused(Response(response.status, response.headers, body))
        self.outcome = MergeOutcome.APPLIED

    # Deleting

    def delete_version(self, version_id: str, terms: WriteTerms = NO_TERMS) -> SubResponse:
        """Deletes a version as a client would, with its event, the removal check and the release of its parts."""
        delete = self.request.of_system("DELETE", version_id, f"{VERSION_PARAMETER}={version_id}")
        delete.add_terms(terms._replace(bypasses_governance=self.bypasses_governance()))
        return self._rules.delete(delete)

    def remove(self, name: ClientPath, found: NameState, at: Timestamp) -> None:
        """Deletes the version with an id, or makes sure that it is never stored."""
        if found.is_there:
            self.note(self.delete_version(at.normal, WriteTerms(lifted_hold=self.admit_removal(name, found))))
        elif not is_recorded(found) and not (self.version.is_withdrawn and self._denial(REPLICATE_DELETE)):
            self.leave_tombstone(name, max(at, found.changed))

    def leave_tombstone(self, name: ClientPath, after: Timestamp, condition: Check | None = None) -> None:
        self.admit(VersionEffect.REMOVE, None)
        check_applied(self.store.delete(name, Replicating(self.version.time, after), WriteTerms(condition)))
        self.outcome = MergeOutcome.APPLIED

    # Attributes

    def merge_attributes(self, name: ClientPath, found: NameState) -> None:
        version = self.version
        own = described(version.key, version.id, _replicated_headers(name, found))
        if content_rank(own) != content_rank(version) or own.kind is not VersionKind.OBJECT:
            return
        now = partial(self.store.replica_time, name)
        wanted = merged(own, version, lambda each: each.objection(now, bypasses=self._may_bypass()) is not None)
        if wanted == own and own.last_change.ticks <= found.changed.ticks:
            return
        self.admit(VersionEffect.CHANGE, state_of(wanted), self.state(name, found))
        is_rewritten = (wanted.headers, wanted.metadata, wanted.native) != (own.headers, own.metadata, own.native)
        if is_rewritten and (why := lock_of(found.headers).objection(now)) is not None:
            raise LockRefused("AccessDenied", f"The metadata cannot be changed. {why}")
        self._post(name, found, own, wanted)

    def _post(self, name: ClientPath, found: NameState, own: ObjectVersion, wanted: ObjectVersion) -> None:
        stamp = Timestamp(max(wanted.last_change.ticks, found.changed.ticks + 1))
        headers = attribute_headers(wanted, found.headers) | {READ_AT: timestamp_in(found.headers, WRITTEN).normal}
        if wanted.headers.get("content-type") != own.headers["content-type"]:
            headers["content-type"] = wsgi_of(wanted.headers.get("content-type", ""))
        if wanted.hold != own.hold:
            headers |= hold_mark(wanted, self._terms.sender)
        if _has_own_expiry(name) and DELETE_AT in found.headers:
            # The proxy refuses an expiry time that precedes the timestamp of the request.
            headers[DELETE_AT] = str(max(int(found.headers[DELETE_AT]), int(stamp.seconds) + 1))
        lock = VersionLock(wanted.retention.value, wanted.hold.value)
        # Of a key's entries, only the current one expires.
        terms = WriteTerms(
            self.unchanged(name, found), headers, opens_expired=names_entry(name.obj or ""), merged_lock=lock
        )
        check_applied(self.store.post(name, Exactly(stamp), terms))
        self.outcome = MergeOutcome.APPLIED


def check_applied(result: WriteResult) -> None:
    """Raises OperationRefused for any other result. After a race, the repeated merge compares again."""
    if isinstance(result, Refused):
        raise result.as_error()
    if not isinstance(result, Applied):
        raise StoreUnavailable("The replica was not stored, because of a concurrent write or a lack of servers.")


def is_recorded(found: NameState) -> bool:
    """Returns whether a name has an object, or a tombstone that is not void."""
    return found.is_there or (found.changed.is_set() and not is_void(found.changed))


def is_used(found: NameState) -> bool:
    """Returns whether a name has a version or its deletion. The upgrade may have given the version another name."""
    return is_recorded(found) and not is_converted(found.changed)


def _has_own_expiry(name: ClientPath) -> bool:
    """Returns whether a name is an entry with an id. Its expiry time is not replicated."""
    return entry_id(name.obj or "") is not None


def _replicated_headers(name: ClientPath, found: NameState) -> dict[str, str]:
    return without_expiry(found.headers) if _has_own_expiry(name) else found.headers
