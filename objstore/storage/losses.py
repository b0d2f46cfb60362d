"""What the damage markers of an object mean (runtime/disk/damage_markers.py). Pure.

A marker has the name of a write that the drive has stored and lost. Quorums and conflicts go by the *true state* of the
object, which is the live set of its stored and its marked names together, so their arguments hold as without damage.
Replication sees only the stored names, and therefore brings the lost ones back. See decision 82.
"""

import re
from collections.abc import Collection

from objstore.storage.resolve import META, LiveSet, ObjectFile, resolve

UNREADABLE = "unreadable"
"""The marker of an object that is still in place, but whose read has failed with an I/O error."""

_INDEX = re.compile(r"#[0-9]+")


def true_state(live: LiveSet, marked: Collection[str]) -> LiveSet | None:
    """Returns the true state of an object, or None if its stored names make up for all marked ones."""
    if not marked:
        return None
    state = resolve({*live.names, *marked})
    return None if _writes_in(state) == _writes_in(live) else state


def lost_names(live: LiveSet, marked: Collection[str]) -> list[str]:
    """Returns the marked names that are neither restored nor superseded."""
    state = true_state(live, marked)
    return [] if state is None else [name for name in state.names if name not in live.names]


def has_reached(live: LiveSet, name: str) -> bool:
    """Returns whether a replica has any part of the write with this name, or something that supersedes it."""
    write = file_named(name)
    later = (live.data, live.tombstone, live.meta if name.endswith(META) else None)
    if any(file is not None and file.timestamp >= write.timestamp for file in later):
        return True
    return any(file.timestamp == write.timestamp for file in live.fragments)


def with_index(name: str, index: int) -> str:
    """Returns the name that another member has for the same write."""
    return _INDEX.sub(f"#{index}", name, count=1)


def file_named(name: str) -> ObjectFile:
    """Parses one of the names of a live set."""
    alone = resolve((name,))
    return next(filter(None, (alone.data, alone.meta, alone.tombstone, *alone.fragments, *alone.markers)))


def _writes_in(live: LiveSet) -> object:
    """Returns a value that is equal for replicas with the same writes, whatever their fragment indexes are."""
    base = live.data or live.tombstone
    typed = live.content_type if live.data else None
    return (
        base and base.timestamp,
        live.data is None,
        live.timestamp,
        typed,
        {each.timestamp for each in live.fragments},
    )
