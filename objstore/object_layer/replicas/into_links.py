"""The merge into a bucket in Swift's format. It stores the version, and then settles the link (current.py).

A key may have several null versions for a while. The latest one counts, and the merge deletes the others.
"""

from objstore.authz.admission import VersionEffect
from objstore.authz.removal import REMOVAL_HEADER
from objstore.copying.version import VersionKind
from objstore.core.names import ClientPath
from objstore.core.replicas import NULL_DELETION, deletion_time, is_follow_up
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL
from objstore.object_access.contents import ClientUpload, DeleteMarker, StoredVersion, mark_null
from objstore.object_access.order import Replicating
from objstore.object_access.request import is_enabled, version_of
from objstore.object_access.store import Applied, NameState, WriteResult
from objstore.object_access.subrequests import with_version
from objstore.object_layer.replicas.current import settle_link, version_plain
from objstore.object_layer.replicas.headers import described
from objstore.object_layer.replicas.steps import MergeOutcome, MergeSteps, is_used
from objstore.object_layer.versions import promotion
from objstore.object_layer.versions.key import KeyVersions


class LinkMerge:
    """The VersionMerge of Swift's format."""

    def __init__(self, steps: MergeSteps) -> None:
        self._steps, self._version, self._info = steps, steps.version, steps.request.info
        self._key = KeyVersions.of(steps.store, steps.request.path)

    # Versions

    def add(self, *, is_null: bool) -> None:
        steps, version, key = self._steps, self._version, self._key
        name = self._null_place(is_null) if version.id == NULL else version_of(key.path, version.time)
        if name is None:
            return
        found = steps.head(name)
        if not found.is_there and found.changed.is_set():
            return
        if steps.has_content(found):
            # Only a version can have a lock.
            if not steps.merge_attributes(name, found, may_lock=name != key.path or not self._info.has_object_lock):
                return self._add_to_versioned_plain(is_null)
            if name != version_of(key.path, version.time):
                return
            if not described(version.key, version.id, found.headers).is_replica:
                return
            self._settle(None)
        elif steps.wants_body(steps.state(name, found)):
            if name == key.path:
                return self._add_to_versioned_plain(is_null)
            steps.add(name, lambda: self._store(name, found, is_null))
        else:
            return
        if is_null:
            self._prune_nulls()

    def _add_to_versioned_plain(self, is_null: bool) -> None:
        version_plain(self._key, self._key.current(), self._version.time)
        self.add(is_null=is_null)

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

    def _store(self, name: ClientPath, found: NameState, is_null: bool) -> WriteResult:
        version, environ, order = self._version, self._key.environ, Replicating(self._version.time, found.changed)
        if version.kind is VersionKind.MARKER:
            result = self._steps.write(name, DeleteMarker(is_null), order)
            stored = None
        else:
            if is_null:
                mark_null(environ, "")
            upload = ClientUpload(environ, self._key.path, is_imported=False)
            result = self._steps.write(name, upload, order)
            stored = upload.as_stored(version.time, result.response)
        if isinstance(result, Applied):
            self._settle(stored)
            return Applied(with_version(result.response, NULL if is_null else version.time.normal))
        return result

    def _settle(self, stored: StoredVersion | None) -> None:
        if (stored := stored or self._key.stored(self._version.time)) is not None:
            settle_link(self._key, stored, is_suspended=not is_enabled(self._info))

    # Permanent deletions

    def remove(self, at: Timestamp) -> None:
        steps, key, name = self._steps, self._key, version_of(self._key.path, at)
        found = steps.head(name)
        if not is_used(found) and version_plain(key, key.current(), at):
            found = steps.head(name)
        if not is_used(found) and (null := next((row for row in key.listed() if row.written == at), None)):
            if null.at != at:  # This cluster has kept the null version under the time of its last POST.
                self.remove(null.at)
            found = steps.head(name)
        steps.remove(name, found, at)
        # The version may have arrived meanwhile, or an earlier merge may have ended before it corrected the link.
        if key.current().version == at or found.is_there or steps.outcome is MergeOutcome.APPLIED:
            promotion.after_removal(key, at, revives=True)

    def remove_null(self) -> None:
        steps, key, time = self._steps, self._key, self._version.time
        name = version_of(key.path, NULL_DELETION)
        found = steps.head(name)
        # The tombstone covers these versions at every other destination too, so they are admitted before it.
        covered = [version_of(key.path, row.at) for row in key.listed() if row.is_null and row.written <= time]
        if (current := key.current()).is_plain and current.written <= time:
            covered.append(key.path)
        for each in covered:
            steps.admit(VersionEffect.REMOVE, None, steps.state(each, steps.head(each)))
        if deletion_time(found.changed) < time:
            steps.leave_tombstone(name, found.changed, steps.if_postponed(name, found))
        version_plain(key, key.current(), time)
        self._prune_nulls()

    def _null_deletion(self) -> Timestamp:
        return deletion_time(self._steps.head(version_of(self._key.path, NULL_DELETION)).changed)

    def _prune_nulls(self) -> None:
        """Deletes the null versions that a later one has replaced, or that a deletion covers, if the sender may."""
        steps, rows = self._steps, [row for row in self._key.listed() if row.is_null]
        if not rows:
            return
        newest, deleted = max(self._key.current().written, *(row.written for row in rows)), self._null_deletion()
        for row in rows:
            name = version_of(self._key.path, row.at)
            if (row.written < newest or row.written <= deleted) and steps.may_supersede(name, steps.head(name)):
                response = steps.delete_version(row.at.normal)
                if row.written > deleted and REMOVAL_HEADER in response.headers:
                    response.discard()  # It is protected. As after a client's write, the newer null version counts.
                else:
                    steps.note(response)
