"""Merges one version from another cluster into a bucket. See doc/decisions/0062-replicas.md.

The result does not depend on the order of the merges, and a merge that changes nothing writes nothing:

    the bucket has                  the merge
    a tombstone of the id           ends, because an id is never used again
    a later write of the null id    ends; without versioning, every object has that id
    the same content                merges the attributes (attributes.py)
    other content with that time    keeps the greater one
    nothing                         stores the version (into_entries.py)

A merge that fails is repeated by its sender, and then completes the steps that are missing.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace

from objstore.client.copying.version import ObjectVersion, VersionKind
from objstore.core.errors import BadRequest
from objstore.core.object_lock import (
    ON,
    LockRefused,
)
from objstore.core.replicas import deletion_time, is_void
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response, response_for_error
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.contents import UnchangedUpload
from objstore.proxy.adapter.errors import OperationRefused
from objstore.proxy.adapter.order import Replicating
from objstore.proxy.adapter.request import ObjectRequest, is_enabled
from objstore.proxy.adapter.terms import WriteTerms
from objstore.proxy.authz.admission import (
    AccessRoute,
    Admission,
    VersionAccess,
    VersionEffect,
)
from objstore.proxy.authz.admission_check import bucket_terms
from objstore.proxy.authz.operation import GrantedBy
from objstore.proxy.object_layer.replicas.headers import described
from objstore.proxy.object_layer.replicas.into_entries import EntryMerge
from objstore.proxy.object_layer.replicas.steps import BucketRules, MergeOutcome, MergeSteps
from objstore.proxy.object_layer.replicas.terms import SenderTerms

MERGED = "x-backend-objstore-merged"
"""The response header with the value of the MergeOutcome."""
AHEAD_S_MAX = 3600
"""A later time is refused, because all further writes of the key would have to follow it."""


@dataclass(frozen=True, slots=True)
class IncomingReplica:
    """A version, and the rights of its sender.

    denial: Returns the response that refuses the sender an action on the version's key, or None.
    terms: Admits each effect of the merge. Without it, only `denial` is consulted, which knows no Denies.
    """

    version: ObjectVersion
    denial: Callable[[str], Response | None]
    terms: SenderTerms | None

    def first_denial(self, admission: Admission) -> Response | None:
        needed = (each.action for each in admission.permissions if each.granted_by is not GrantedBy.DEFAULT)
        return next(filter(None, map(self.denial, needed)), None)


class ReplicaMerge:
    """One merge. Its request has the system's permissions.

    The request of an object is a PUT with written_headers() and the body, or a POST without either. That of a deletion
    is a DELETE. The methods raise OperationRefused and LockRefused.
    """

    def __init__(self, rules: BucketRules, request: ObjectRequest, replica: IncomingReplica) -> None:
        self._store, self._request, self._version = BoundStore.of(rules.store, request), request, replica.version
        if request.is_from_paired_site and request.has_versions and not replica.version.is_versioned:
            # Paired sites share their settings, so versioning has overtaken this change. It concerns the null version.
            is_deletion = replica.version.kind is VersionKind.MARKER
            kind = VersionKind.REMOVAL if is_deletion else replica.version.kind
            self._version = replace(replica.version, is_versioned=True, kind=kind)
        terms = replica.terms or SenderTerms(
            VersionAccess(VersionEffect.CREATE, AccessRoute.SENDER, bucket_terms(request.path, request.info)),
            replica.first_denial,
        )
        self._steps = MergeSteps(rules, request, self._version, terms, replica.denial)

    def run(self) -> SubResponse:
        version, request = self._version, self._request
        if version.kind is VersionKind.REMOVAL and version.id != NULL and not request.has_versions:
            # The bucket has no such version. It may have replaced a bucket of the same name that had.
            return request.respond(Response(HTTPStatus.OK, {MERGED: MergeOutcome.PRESENT.value}))
        self._check()
        if request.has_versions:
            self._merge_version()
        else:
            self._merge_unversioned()
        return request.respond(Response(HTTPStatus.OK, {MERGED: self._steps.outcome.value}))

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

    def _merge_version(self) -> None:
        version, merge = self._version, EntryMerge(self._steps)
        if version.kind is not VersionKind.REMOVAL:
            # A bucket with versioning keeps every state of an unversioned source.
            merge.add(is_null=version.id == NULL and (version.is_versioned or not is_enabled(self._request.info)))
        elif version.id == NULL:
            merge.remove_null()
        else:
            merge.remove(Timestamp.parse(version.id))

    def _merge_unversioned(self) -> None:
        steps, version, name = self._steps, self._version, self._request.path
        found = steps.head(name)
        if not (found.is_there or is_void(found.changed)) and deletion_time(found.changed) >= version.time:
            return
        order, terms = Replicating(version.time, found.changed), WriteTerms(steps.if_postponed(name, found))
        if version.kind is not VersionKind.OBJECT:
            if not found.is_there or described(version.key, NULL, found.headers).time <= version.time:
                steps.admit(VersionEffect.REMOVE, None, steps.state(name, found))
                steps.change(lambda: self._store.delete(name, order, terms))
        elif steps.has_content(found):
            steps.merge_attributes(name, found)
        elif steps.wants_body(steps.state(name, found)):
            # The object becomes the null entry if the bucket gets versioning.
            if found.changed.ticks > version.time.ticks:
                order = replace(order, keeps_position=True)
            steps.add(name, lambda: steps.write(name, UnchangedUpload(), order, terms))
