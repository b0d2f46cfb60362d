"""The candidates of a bucket with versions (core/entries.py)."""

from itertools import islice
from typing import NamedTuple

from objstore.core.entries import entry_name, null_name, null_position
from objstore.core.lifecycle.plan import DueRemoval, LifecycleAction, ListedVersion
from objstore.core.lifecycle.rules import LifecycleRule
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL, VERSION_ID
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import CHANGED, WRITTEN
from objstore.jobs.lifecycle.candidate import CandidateKept, Headers, StoredBucket, check_kind
from objstore.jobs.lifecycle.listing import entries_of_key

_SHOWN_ID = VERSION_ID.lower()


class EntryCandidate(NamedTuple):
    """An entry, which is noncurrent for as long as its successor exists.

    The methods raise CandidateKept, RulesNotApplied or ListingFailed.
    """

    stored: StoredBucket
    due: DueRemoval

    def read(self) -> Headers:
        """Returns the candidate's headers if it is as it was listed, and still current if that matters."""
        due, version = self.due, self.due.version
        assert version is not None
        current: Headers = {}
        if due.successor is None and due.action is not LifecycleAction.REMOVE_MARKER:
            current = self._current()
            if current.get(_SHOWN_ID) != (due.current and due.current.version_id):
                raise CandidateKept
        headers = _as_listed(version, current) if current else self._read_entry(version)
        if timestamp_in(headers, CHANGED).ticks != version.changed:
            raise CandidateKept
        return headers

    def check_noncurrent(self, rule: LifecycleRule) -> None:
        """Requires that the newer versions that make the candidate due still exist."""
        due = self.due
        assert due.successor is not None
        kept = due.newer[: rule.kept_versions or 0]
        for version in {*kept, due.successor}:
            self._read_entry(version)
        if kept and self._current().get(_SHOWN_ID) in [version.id for version in kept]:
            raise CandidateKept

    def check_lone(self) -> None:
        """Requires that the candidate is the key's only entry, also on the drives. Another one would become current."""
        stored, key, marker = self.stored, self.due.key, self.due.version
        assert marker is not None
        if list(islice(entries_of_key(stored.listings, stored.bucket, key), 2)) != [marker]:
            raise CandidateKept
        others = sorted(at.normal for at in stored.held_ids(key) if at.normal != marker.id)
        if not all(stored.has_tombstone(*self.location(version_id)) for version_id in others):
            raise CandidateKept
        if marker.id != NULL and stored.read(stored.bucket.name, null_name(key)):
            raise CandidateKept

    def location(self, version_id: str) -> tuple[str, str]:
        """Returns the container and the name under which a version of the key is stored."""
        key = self.due.key
        return self.stored.bucket.name, key if version_id == NULL else entry_name(key, Timestamp.parse(version_id))

    def _current(self) -> Headers:
        return self.stored.read(self.stored.bucket.name, self.due.key)

    def _read_entry(self, version: ListedVersion) -> Headers:
        container, name = self.location(version.id)
        return _as_listed(version, self.stored.read(container, null_name(name) if version.id == NULL else name))


def _as_listed(version: ListedVersion, headers: Headers) -> Headers:
    """Returns the headers of an entry. Raises CandidateKept if it is gone, or is not the one that its row describes."""
    check_kind(version, headers)
    if version.id == NULL and null_position(timestamp_in(headers, WRITTEN)).ticks != version.written:
        raise CandidateKept
    return headers
