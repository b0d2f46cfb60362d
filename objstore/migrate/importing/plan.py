"""Compares the versions of one key in both stores with the journal's records. The module is pure."""

from collections import defaultdict, deque
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import NamedTuple

from objstore.client.copying.recovery import owners_of
from objstore.client.copying.s3.attributes import ACL
from objstore.client.copying.version import MARKER, ListedObject
from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.core.version_names import NULL
from objstore.migrate.importing.model import ImportRecord, ObjectContent

STAND_IN = "left out"
"""The source's id in the record of a stand_in(). No store has such an id."""
_TICKS_PER_MS = TICKS_PER_SECOND // 1000


class PlannedVersion(NamedTuple):
    """A version of the source.

    copy: The version in the destination that corresponds to it, or None.
    record: The record of that copy, or None if the import did not write it.
    """

    version: ListedObject
    copy: ListedObject | None = None
    record: ImportRecord | None = None


@dataclass(frozen=True, slots=True)
class KeyPlan:
    """The state of a key.

    versions: The versions of the source, oldest first.
    recovered: The records of writes that succeeded although their acknowledgement was lost.
    surplus: The records of copies that correspond to no version of the source, or are out of order.
    void: The records for which the destination has no version.
    has_foreign: The destination has a version that is neither the import's nor equal to one of the source.
    newest_ticks: The time of the newest version in the destination, or 0 if it has no versions with ids.
    """

    versions: Sequence[PlannedVersion]
    recovered: Sequence[ImportRecord]
    surplus: Sequence[ImportRecord]
    void: Sequence[ImportRecord]
    has_foreign: bool
    newest_ticks: int

    @property
    def missing(self) -> list[ListedObject]:
        return [each.version for each in self.versions if each.copy is None]

    @property
    def adopted(self) -> list[ListedObject]:
        """The copies that equal a version of the source, although the import did not write them."""
        return [each.copy for each in self.versions if each.copy is not None and each.record is None]

    @property
    def has_grants(self) -> bool:
        """Whether the import has given a copy an ACL. No listing shows that the source has withdrawn it."""
        return any(each.record is not None and each.record.content.attributes.get(ACL) for each in self.versions)

    def has_work(self, *, rechecks: bool) -> bool:
        """Returns whether the key needs a request, a change of the journal, or a line in the report."""
        records = [each.record for each in self.versions if each.record is not None]
        if any(rechecks or record.content.lost or not record.content.is_complete for record in records):
            return True
        return bool(self.missing or self.recovered or self.surplus or any(each.destination_id for each in self.void))


def plan_key(
    source: Sequence[ListedObject], destination: Sequence[ListedObject], records: Sequence[ImportRecord]
) -> KeyPlan:
    """Returns the plan for a key, given its versions in the order of the listings, which is newest first."""
    # Some stores list delete markers apart from versions. Times within a second are less reliable than the order.
    history = sorted(reversed(source), key=lambda each: (each.is_latest, each.ticks // TICKS_PER_SECOND))
    copies = list(reversed(destination))
    # The newest match is preferred, because the records of releases before 0.5 have no twins.
    owners = owners_of(destination, records)
    owned = {index: replace(owners[it], destination_id=it.id) for index, it in enumerate(copies) if it in owners}
    candidates: dict[object, deque[int]] = defaultdict(deque)
    for index, copy in enumerate(copies):
        candidates[owned[index].identity if index in owned else (copy.etag, copy.size_bytes)].append(index)
    versions, used, position = [], set(), -1
    for version in history:
        found = _next_after(candidates[version.identity], position)
        if found is None:
            found = _next_after(candidates[version.etag, version.size_bytes], position)
        if found is None:
            versions.append(PlannedVersion(version))
        else:
            versions.append(PlannedVersion(version, copies[found], owned.get(found)))
            used.add(found)
            position = found
    # Another state file, as for the same store's drives, has no record of a stand-in.
    times = {stand_in(each.version).ticks for each in versions if each.copy is None}
    for index, copy in enumerate(copies):
        if copy.is_marker and copy.ticks in times and index not in used:
            owned.setdefault(index, ImportRecord(-1, copy.key, STAND_IN, STAND_IN, copy.id, ObjectContent(MARKER)))
    numbers = {record.number for record in owned.values()}
    return KeyPlan(
        versions,
        [replace(record, destination_id=copy.id) for copy, record in owners.items() if not record.destination_id],
        [record for index, record in owned.items() if index not in used],
        [record for record in records if record.number not in numbers],
        has_foreign=len(used | owned.keys()) < len(copies),
        newest_ticks=max((copy.ticks for copy in copies if copy.id != NULL), default=0),
    )


def stand_in(version: ListedObject) -> ListedObject:
    """Returns the delete marker that keeps older versions from being current while this one has no copy.

    It precedes the version, whose copy can thus keep its time, and is the same if a listing shows only milliseconds.
    """
    return ListedObject(version.key, STAND_IN, MARKER, 0, version.ticks // _TICKS_PER_MS * _TICKS_PER_MS - 1)


def _next_after(indexes: deque[int], position: int) -> int | None:
    while indexes and indexes[0] <= position:
        indexes.popleft()
    return indexes[0] if indexes else None
