"""Compares an object's damage markers with its remaining copies. Pure."""

import re
from collections.abc import Iterable
from typing import NamedTuple

from objstore.admin.check.copies import ObjectCopies
from objstore.admin.check.drives import RingDrive
from objstore.core.timestamp import InvalidTimestamp, Timestamp, decode
from objstore.core.wire.check import ListedRow, RowContents
from objstore.storage.losses import UNREADABLE
from objstore.storage.resolve import DATA, META, TOMBSTONE, resolve

_TIMESTAMP = re.compile(r"[0-9]{10}\.[0-9]{5}(?:_[0-9a-f]{1,16})?")


class MarkedWrite(NamedTuple):
    """The write that a marker stands for.

    timestamp: In the internal form, or "" if the marker's name has none.
    kind: DATA, META or TOMBSTONE. Fragments and their commits count as DATA.
    """

    timestamp: str
    kind: str

    @classmethod
    def of(cls, name: str) -> MarkedWrite:
        kind = next((each for each in (META, TOMBSTONE) if name.endswith(each)), DATA)
        try:
            return cls(Timestamp.parse(found[0]).internal if (found := _TIMESTAMP.match(name)) else "", kind)
        except InvalidTimestamp:
            return cls("", kind)


def lost_writes(marker_names: Iterable[str], state: ObjectCopies | None, *, is_listed: bool) -> list[MarkedWrite]:
    """Returns the writes, oldest first, that no drive has and that nothing supersedes.

    state: The newest data or deletion on any drive. The caller judges whether it has enough intact copies.
    is_listed: Whether the name has a live row.
    """
    writes = sorted({MarkedWrite.of(each) for each in marker_names if each != UNREADABLE})
    if state is None:
        # A deletion or a POST matters only while there is something that it applies to.
        return writes if is_listed or any(each.kind == DATA for each in writes) else []

    def is_lost(write: MarkedWrite) -> bool:
        if write.kind == META:
            return state.is_live and write.timestamp > max(state.timestamp, last_post(state))
        if write.kind == TOMBSTONE:
            return state.is_live and write.timestamp >= state.timestamp
        return not write.timestamp or write.timestamp > state.timestamp

    return list(filter(is_lost, writes))


def last_post(copies: ObjectCopies) -> str:
    """Returns the timestamp of the newest POST on any drive, or ""."""
    posted = [each.names for each in copies.holdings.values() if META in each.names]
    meta = resolve(name for names in posted for name in names.split()).meta if posted else None
    return "" if meta is None else meta.timestamp.internal


def post_in(row: ListedRow) -> str:
    """Returns the timestamp of the POST that a row has recorded, or "".

    An object with an offset has been rewritten, and its new form may have taken in what a POST had changed.
    """
    if not row.contents or "_" in row.timestamp or (times := RowContents(*row.contents).times) == row.timestamp:
        return ""
    try:
        written, _, posted = decode(times)
    except InvalidTimestamp:
        return ""
    return posted.internal if posted > written else ""


def prepared_count(copies: ObjectCopies, timestamp: str) -> int:
    """Returns the number of different fragments of a write that the drives have, whether or not it is committed."""
    return len({index for _, index in fragments_of(copies, timestamp)})


def fragments_of(copies: ObjectCopies, timestamp: str) -> list[tuple[RingDrive, int | None]]:
    """Returns the drive and the index of each fragment of a write, whether or not it is committed."""
    files = ((drive, file) for drive, each in copies.holdings.items() for file in resolve(each.names.split()).fragments)
    return [(drive, file.fragment_index) for drive, file in files if file.timestamp.internal == timestamp]
