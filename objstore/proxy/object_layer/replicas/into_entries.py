"""The merge into a bucket with versions. It writes one entry, and the current one follows from that.

The null entry is a register like an unversioned object. Another cluster may know it by its time as an id, so both names
mean the same version. The null entry gets that id here too if the other cluster sends the version under it, or if a
later null version arrives that must not destroy it.
"""

import logging
from contextlib import closing
from random import randrange

from objstore.client.copying.version import VersionKind
from objstore.core.entries import HIDDEN, SHOWN_HIDDEN
from objstore.core.names import ClientPath
from objstore.core.replicas import JITTER_OFFSETS, METADATA_CHANGED
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL, NULL_WRITTEN, is_deleted
from objstore.proxy.adapter.contents import ClientUpload, DeleteMarker, ExactCopy, WriteContent
from objstore.proxy.adapter.errors import StoreUnavailable, contended
from objstore.proxy.adapter.order import REPLICA_BACKDATE_S, Correcting, Exactly, Replicating
from objstore.proxy.adapter.request import is_enabled
from objstore.proxy.adapter.store import Applied, NameState, WriteResult
from objstore.proxy.adapter.subrequests import path_of, with_version
from objstore.proxy.adapter.terms import NO_TERMS, WriteTerms
from objstore.proxy.authz.admission import VersionEffect
from objstore.proxy.object_layer.entries.key import KeyEntries
from objstore.proxy.object_layer.parts import PartCleanup, uploaded_object
from objstore.proxy.object_layer.replicas.null_entry import null_deletion_of, null_time_of
from objstore.proxy.object_layer.replicas.steps import MergeSteps, check_applied, is_recorded, is_used
from objstore.proxy.object_layer.replicas.terms import state_of

_log = logging.getLogger("objstore.uploads")


class EntryMerge:
    """The merge of one version into the entries of its key."""

    def __init__(self, steps: MergeSteps) -> None:
        self._steps, self._version, self._store = steps, steps.version, steps.store
        self._key = KeyEntries(steps.store, steps.request.path)
        self._null = self._key.name_of(None)

    # Versions

    def add(self, *, is_null: bool) -> None:
        """Merges an object or a delete marker. Without `is_null`, a new version gets its time as its id."""
        steps, version, time = self._steps, self._version, self._version.time
        null, name = steps.head(self._null), self._key.name_of(time)
        if null_time_of(null) == time:
            if version.id == NULL or version.is_update:
                return self._merge_into(self._null, null)
            steps.admit(VersionEffect.CREATE, state_of(version))
            if not self._copy_to_id(null):
                return self._merge_into(self._null, null)
            self._drop_copied_null(null)
        elif version.id == NULL and null_deletion_of(null) >= time:
            return
        found = steps.head(name)
        if not is_null or is_recorded(found):
            if found.is_there or not is_recorded(found):
                self._merge_into(name, found)
        elif (null_time_of(null) or time) <= time and steps.wants_body(None):
            self._replace_null(null)

    def _merge_into(self, name: ClientPath, found: NameState) -> None:
        if self._steps.has_content(found):
            self._steps.merge_attributes(name, found)
        elif self._steps.wants_body(self._steps.state(name, found)):
            self._add(name, found, NO_TERMS)

    def _replace_null(self, null: NameState) -> None:
        terms = WriteTerms(bypasses_governance=self._steps.bypasses_governance())
        if null_time_of(null) is not None and not self._may_replace(null, terms):
            if self._copy_to_id(null):
                terms = terms._replace(keeps_content=True)
            else:
                self._steps.admit(VersionEffect.REMOVE, state_of(self._version), self._steps.state(self._null, null))
        self._add(self._null, null, terms)
        # A concurrent removal by the id has not found the null entry yet.
        by_id = self._steps.head(self._key.name_of(self._version.time))
        if not by_id.is_there and is_recorded(by_id):
            self._remove_null_at(self._version.time)

    def _may_replace(self, null: NameState, terms: WriteTerms) -> bool:
        return self._steps.may_supersede(self._null, null) and not self._store.is_locked(self._null, terms)

    def _add(self, name: ClientPath, found: NameState, terms: WriteTerms) -> None:
        steps, version, is_null = self._steps, self._version, name == self._null
        order = Replicating(version.time, found.changed, keeps_position=is_null)
        if is_null and (found.is_there or not order.keeps_time(self._store.clock, is_deletion=False)):
            terms = terms._replace(condition=steps.unchanged(name, found))
        content: WriteContent = ClientUpload(steps.request.path)
        if version.kind is VersionKind.MARKER:
            # The row of a null marker may be the first by which a database learns of entries.
            content, terms = DeleteMarker(), terms._replace(headers={HIDDEN: "true"} if is_null else {})

        def write() -> WriteResult:
            result = steps.write(name, content, order, terms)
            shown_id = NULL if is_null else version.time.normal
            return Applied(with_version(result.response, shown_id)) if isinstance(result, Applied) else result

        steps.add(name, write)
        self._release_parts(found)

    def _release_parts(self, replaced: NameState) -> None:
        """ObjectService.change() omits this while versioning is enabled, when a client's PUT replaces nothing."""
        request, uploaded = self._steps.request, uploaded_object(replaced.headers)
        if uploaded is not None and is_enabled(request.info):
            try:
                PartCleanup(self._store).release_soon(request.path, request.info, uploaded)
            except StoreUnavailable as error:
                where = path_of(request.path), uploaded.upload
                _log.warning("path=%r upload=%s: the parts were not deleted: %s", *where, error)

    # Giving the null entry an id

    def _drop_copied_null(self, null: NameState) -> None:
        """The tombstone has an offset, so it does not travel as a deletion of the null version."""
        order, unchanged = Correcting(null.changed, REPLICA_BACKDATE_S), self._steps.unchanged(self._null, null)
        check_applied(self._store.delete(self._null, order, WriteTerms(unchanged, rolls_back=True)))

    def _copy_to_id(self, null: NameState) -> bool:
        """Stores the null entry under its time as an id. Returns False if that id has a tombstone."""
        at = null_time_of(null)
        assert at is not None
        name = self._key.name_of(at)
        found = self._steps.head(name)
        if is_used(found) and not (found.is_there and found.changed.ticks < null.changed.ticks):
            return found.is_there
        opened = self._store.open(self._null)
        with closing(opened.response):
            if not opened.is_there or opened.changed != null.changed:
                raise contended()
            headers = {
                METADATA_CHANGED: opened.headers.get(METADATA_CHANGED, opened.changed.normal),
                NULL_WRITTEN: at.normal,
            }
            if SHOWN_HIDDEN in opened.headers and not is_deleted(opened.headers["content-type"]):
                headers[HIDDEN] = opened.headers[SHOWN_HIDDEN]
            copy = ExactCopy(opened.response, headers=headers)
            stamp = Timestamp(max(null.changed.ticks, found.changed.ticks + 1), randrange(2, JITTER_OFFSETS))
            check_applied(self._store.write(name, copy, Exactly(stamp), WriteTerms(keeps_content=True)))
        return True

    # Permanent deletions

    def remove(self, at: Timestamp) -> None:
        """Merges the permanent deletion of the version with this id, or of the null version with this time."""
        steps, name = self._steps, self._key.name_of(at)
        # The id gets no tombstone while the null entry is protected, because that would travel to other clusters.
        self._remove_null_at(at)
        steps.remove(name, steps.head(name), at)
        self._remove_null_at(at)

    def _remove_null_at(self, at: Timestamp) -> None:
        """The tombstone records the time of the removed version, so that it covers no later null version."""
        null = self._steps.head(self._null)
        if null_time_of(null) == at:
            self._delete_null(null, at)

    def remove_null(self) -> None:
        """Merges the permanent deletion of all null versions up to the time of the removal."""
        steps, time, null = self._steps, self._version.time, self._steps.head(self._null)
        if (written := null_time_of(null)) is not None:
            if written <= time:
                self._delete_null(null, time)
        elif null_deletion_of(null) < time:
            steps.leave_tombstone(self._null, null.changed, steps.if_postponed(self._null, null))

    def _delete_null(self, null: NameState, time: Timestamp) -> None:
        steps = self._steps
        lifted = steps.admit_removal(self._null, null)
        stamp = self._store.stamp_of(Replicating(time, null.changed), "DELETE")
        terms = WriteTerms(steps.unchanged(self._null, null), stamp=stamp, lifted_hold=lifted)
        steps.note(steps.delete_version(NULL, terms))
