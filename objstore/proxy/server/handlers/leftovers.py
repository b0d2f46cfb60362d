"""What a deleted container has left under the names of a container that was created again.

An ordinary write follows all of that. One that keeps its time, such as an import or a replica, may not: the object of a
failed PUT would supersede it, and so would a tombstone in another policy once the container is moved there.
"""

from dataclasses import dataclass

from objstore.backend.consistency.conflicts import ATTEMPTS
from objstore.backend.consistency.object_forms import copy_timestamp
from objstore.core.entries import entry_name
from objstore.core.info import ADMITTED
from objstore.core.replicas import is_void, void_tombstone
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import WRITTEN
from objstore.http.status import HTTPStatus
from objstore.proxy.server.consistency.removal_check import read_stored
from objstore.proxy.server.entries.survey import EntriesUnavailable, name_at
from objstore.proxy.server.handlers.entry_additions import key_reader
from objstore.proxy.server.handlers.object_change import ObjectChange, ObjectChanges
from objstore.proxy.server.moves.forms import FormUnavailable, PolicyForm, SpanningReader
from objstore.proxy.server.policy_types.table import reader_of
from objstore.proxy.server.services import Services


@dataclass(frozen=True, slots=True)
class Leftovers:
    services: Services
    changes: ObjectChanges

    def remove_outlived(self, change: ObjectChange, *, is_of_key: bool) -> bool:
        """Rolls back an object that reads hide, but conditions see. Returns False if there certainly is none."""
        if not change.container.is_deletion_confirmed:
            return False
        if is_of_key:
            try:
                latest = key_reader(self.services, change).stored()
            except EntriesUnavailable:
                return True
            change, found = self.changes.of_name(change, name_at(change.key, latest.position)), latest.found
        else:
            reader = reader_of(self.services, change.place, change.is_replicated)
            found = read_stored(reader, change.place.path, change.policy_index, change.request.environ)
        if not change.container.has_outlived(found.headers.get(ADMITTED)):
            return found.status >= HTTPStatus.INTERNAL_SERVER_ERROR
        self.changes.void(change, timestamp_in(found.headers, WRITTEN))
        return True

    def cleared(self, change: ObjectChange) -> ObjectChange | None:
        """Prepares a PUT that keeps its time, so that only void tombstones in its own policy are in its way.

        Returns the change to execute, or None if too few servers respond.
        """
        if change.container.has_versions and all(self.remove_outlived(change, is_of_key=True) for _ in range(ATTEMPTS)):
            return None
        addition, named = change.addition, change
        if addition is not None and not addition.is_null and (wanted := addition.fixed or addition.original):
            named = self.changes.of_name(change, entry_name(change.key, wanted))
        try:
            own = self._form(named, change.policy_index)
            if not own.times.is_known or _is_void(own):
                own = self._after_other_policies(named, own)
        except FormUnavailable:
            return None
        if not _is_void(own):
            return change
        if addition is not None and addition.is_null and addition.fixed is not None:
            following = Timestamp(own.times.data.ticks + 1)  # The entries of a key are ordered without their offsets.
            return change._replace(addition=addition._replace(fixed=max(addition.fixed, following)))
        if change.own_timestamp is None or own.times.data.ticks != change.stamp.ticks:
            return change
        return change._replace(stamp=copy_timestamp(change.stamp, (own.times,)))

    def _after_other_policies(self, change: ObjectChange, own: PolicyForm) -> PolicyForm:
        """Gives the policy of the change a void tombstone that covers the other policies, and returns its form."""
        others = [each.index for each in self.services.cluster.policies if each.index not in _in_use(change)]
        forms = [form for index in others if (form := self._form(change, index)).times.is_known]
        ticks = max((form.times.data.ticks + (not _is_void(form)) for form in forms), default=0)
        return self._voided(change, Timestamp(ticks)) if ticks > own.times.data.ticks else own

    def _form(self, change: ObjectChange, policy_index: int) -> PolicyForm:
        """Reads a policy after rolling back its outlived object, which a minority may have. Raises FormUnavailable."""
        form = self._read(change, policy_index)
        if not change.container.has_outlived(form.headers.get(ADMITTED)):
            return form
        return self._voided(self.changes.in_policy(change, policy_index), form.times.data)

    def _voided(self, change: ObjectChange, stamp: Timestamp) -> PolicyForm:
        self.changes.void(change, stamp)
        form = self._read(change, change.policy_index)
        if form.times.data < void_tombstone(stamp):
            raise FormUnavailable(change.policy_index, HTTPStatus.SERVICE_UNAVAILABLE)
        return form

    def _read(self, change: ObjectChange, policy_index: int) -> PolicyForm:
        reader = SpanningReader(self.services, change.request.environ, change.names, ())
        return reader.form(policy_index, is_thorough=True, may_be_lost=True)


def _is_void(form: PolicyForm) -> bool:
    return not form.times.is_there and is_void(form.times.data)


def _in_use(change: ObjectChange) -> set[int]:
    """Returns the policies that the write itself considers."""
    return {change.policy_index, *change.container.policy_indexes}
