"""The pure rules that every engine applies to the fragments of an erasure-coded object. See doc/formats/fragments.md.

resolve.py decides which fragments are live, and which version is committed. This module selects one for a reader, and
decides what a commit or a removal has to change.
"""

from collections.abc import Callable, Sequence

from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import CommitResult, Fragment, Preference
from objstore.storage.resolve import LiveSet, ObjectFile, is_marked_committed, versions_of

Wanted = Fragment | Sequence[Preference] | None
"""What a reader wants: exactly one fragment, the best by its preferences, or with None the committed version."""


def focused(live: LiveSet, wanted: Wanted) -> LiveSet:
    """Returns the live set as if the wanted fragment were the object's data. It has no data if there is none."""
    if wanted is None:
        return live
    if isinstance(wanted, Fragment):
        found: Fragment | None = wanted
        live = live._replace(tombstone=None)
    elif live.fragments:
        found = versions_of(live).select(wanted)
    else:
        return live
    files = [] if found is None else files_of(live, found.timestamp, found.index)
    if not files:
        return live._replace(data=None)
    meta, typed = (
        each if each is not None and each.timestamp > files[0].timestamp else None
        for each in (live.meta, live.content_type_meta)
    )
    return live._replace(data=files[0], meta=meta, content_type_meta=typed, tombstone=None)


def fragment_in(live: LiveSet, file: ObjectFile | None) -> Fragment | None:
    """Returns the fragment that a live file holds, or None if it holds none."""
    if file is None or file.fragment_index is None:
        return None
    return Fragment(file.timestamp, file.fragment_index, is_committed(live, file.timestamp))


def files_of(live: LiveSet, timestamp: Timestamp, index: int | None = None) -> list[ObjectFile]:
    """Returns the fragments of a version, or only the one with an index."""
    return [each for each in live.fragments if each.timestamp == timestamp and index in (None, each.fragment_index)]


def is_committed(live: LiveSet, timestamp: Timestamp) -> bool:
    return live.data is not None and live.data.timestamp == timestamp


def commit_result(live: LiveSet, timestamp: Timestamp, is_aborted: Callable[[], bool]) -> CommitResult:
    """Returns the result that a commit must have. If it is COMMITTED, the engine must mark unmarked()."""
    if is_committed(live, timestamp):
        return CommitResult.COMMITTED
    base = live.data or live.tombstone
    if base is not None and base.timestamp >= timestamp:
        return CommitResult.SUPERSEDED
    if not files_of(live, timestamp):
        return CommitResult.MISSING
    return CommitResult.REFUSED if is_aborted() else CommitResult.COMMITTED


def unmarked(live: LiveSet, timestamp: Timestamp) -> list[ObjectFile]:
    """Returns the fragments of a version whose own names do not say that they are committed."""
    return [each for each in files_of(live, timestamp) if not is_marked_committed(each.name)]


def discarded_names(live: LiveSet, timestamp: Timestamp) -> list[str]:
    """Returns the names that go when a version is discarded. A committed version stays."""
    return [] if is_committed(live, timestamp) else removed_names(live, timestamp, None)


def removed_names(live: LiveSet, timestamp: Timestamp, index: int | None) -> list[str]:
    """Returns the names that go with a fragment, or with all of a version. The commit marker goes with the last."""
    files = files_of(live, timestamp, index)
    if len(files) == len(files_of(live, timestamp)):
        files += [each for each in live.markers if each.timestamp == timestamp]
    return [each.name for each in files]


def is_one_of_several(live: LiveSet, timestamp: Timestamp | None, index: int | None) -> bool:
    """Returns whether other fragments remain without these, so that a quarantine must not take the whole object."""
    return timestamp is not None and len(files_of(live, timestamp, index)) < len(live.fragments)


def holds_only(live: LiveSet, timestamp: Timestamp, index: int | None) -> bool:
    """Returns whether the object's data is that of this version, and no other fragment is stored beside it."""
    return not is_one_of_several(live, timestamp, index) and (bool(live.fragments) or is_committed(live, timestamp))


def parts_to_verify(live: LiveSet) -> Sequence[Fragment | None]:
    """Returns what to open in order to see all of an object: its fragments, and None for a whole body or tombstone."""
    if not live.fragments:
        return (None,)
    return (*versions_of(live).fragments, *([None] if live.tombstone else []))
