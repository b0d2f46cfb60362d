"""The candidates of a plain bucket, and of one that has its versions in Swift's format."""

from itertools import islice
from typing import NamedTuple

from objstore.container.passes.lifecycle.candidate import CandidateKept, Headers, StoredBucket, check_kind
from objstore.container.passes.lifecycle.listing import linked_version, listed_versions
from objstore.core.entries import null_position
from objstore.core.lifecycle.plan import DueRemoval, ListedCurrent, ListedVersion
from objstore.core.lifecycle.rules import LifecycleRule
from objstore.core.names import RESERVED
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import LINK_TARGET, version_name, versions_container
from objstore.wire.consistency.times import timestamp_in
from objstore.wire.object_read import CHANGED, WRITTEN


class LinkedCandidate(NamedTuple):
    """A StoredCandidate whose key has a plain object, a link to the current version, or nothing."""

    stored: StoredBucket
    due: DueRemoval

    def read(self) -> tuple[Headers, Headers]:
        due = self.due
        entry = headers = self.stored.read(self.stored.bucket.name, due.key)
        if due.version is not None:
            headers = self._read_version(due.version)
            if timestamp_in(headers, CHANGED).ticks != due.version.changed:
                raise CandidateKept
        listed = due.current and ListedCurrent(due.current.changed, 0, due.current.version_id)
        if due.successor is None and self._current(entry) != listed:
            raise CandidateKept
        return entry, headers

    def check_noncurrent(self, entry: Headers, rule: LifecycleRule) -> None:
        due, current = self.due, self._current(entry)
        assert due.version is not None
        linked = current.version_id if current is not None else None
        if current is not None and linked is None and due.version.written >= timestamp_in(entry, WRITTEN).ticks:
            raise CandidateKept  # This may be the copy of an unversioned object that a client is replacing.
        kept = due.newer[: rule.kept_versions or 0]
        if any(version.id == linked for version in (due.version, *kept)):
            raise CandidateKept
        for version in {*kept, *([due.successor] if due.successor is not None else [])}:
            self._read_version(version)

    def check_lone(self) -> None:
        """Only the listing can find the versions of a key. One that it lacks has no link, so it stays noncurrent."""
        listed = listed_versions(self.stored.listings, self.stored.bucket, self.due.key + RESERVED, is_newest=True)
        if [version for _, version in islice(listed, 2)] != [self.due.version]:
            raise CandidateKept

    def location(self, version_id: str) -> tuple[str, str]:
        return versions_container(self.stored.bucket.name), version_name(self.due.key, Timestamp.parse(version_id))

    def _current(self, entry: Headers) -> ListedCurrent | None:
        """Returns the entry under the key as a listing would show it, without its size."""
        if not entry:
            return None
        version_id = linked_version(entry.get(LINK_TARGET, ""), self.stored.bucket, self.due.key)
        written, changed = null_position(timestamp_in(entry, WRITTEN)).ticks, timestamp_in(entry, CHANGED).ticks
        # The container servers of Swift and of earlier releases list the time of the last POST.
        is_listed = self.due.current is not None and self.due.current.changed == changed
        return ListedCurrent(changed if is_listed else written, 0, version_id)

    def _read_version(self, version: ListedVersion) -> Headers:
        """Returns the headers of a version. Raises CandidateKept if it is gone, or is not what its row describes."""
        headers = self.stored.read(*self.location(version.id))
        check_kind(version, headers)
        return headers
