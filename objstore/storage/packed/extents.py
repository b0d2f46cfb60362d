"""Extents: the pieces in which the auditor reads a log from its start to its end.

An extent is a fixed range of positions, and holds the records that begin in it. Its number stays valid across restarts,
and it can be read without the preceding ones, because a scan finds the first record by the volume's salt.
"""

from collections.abc import Iterator
from itertools import chain

from objstore.storage.packed.records import ADDED, FILLER, HEADER_BYTES, ONLY
from objstore.storage.packed.rows import ENTRY, OFFSET_BITS, OFFSET_MASK, entries_of
from objstore.storage.packed.view import LogView
from objstore.storage.packed.volumes import GAP, Volume, scan

EXTENT_BITS = 19


def numbers(view: LogView, first: int) -> Iterator[int]:
    """Returns the extents of the log as it is now, from `first` on. The result does not keep the view."""
    ranges = []
    for volume in sorted(view.volumes.values()):
        base, (start, end) = volume.number << OFFSET_BITS, _used(view, volume)
        if start < end:
            ranges.append(range(max(first, base + start >> EXTENT_BITS), (base + end - 1 >> EXTENT_BITS) + 1))
    return chain.from_iterable(ranges)


def keys_in(view: LogView, extent: int, power: int) -> list[bytes]:
    """Returns the keys whose first live record begins in an extent, and those that have one in a damaged range."""
    number, start = extent << EXTENT_BITS >> OFFSET_BITS, extent << EXTENT_BITS & OFFSET_MASK
    volume, file = view.volumes.get(number), view.volume_file(number)
    if volume is None or file is None:
        return []
    base, end, (used_from, size) = number << OFFSET_BITS, start + (1 << EXTENT_BITS), _used(view, volume)
    if used_from >= end:
        return []
    keys, gaps = {}, []
    # A scan that begins within a record resumes one header later. Damage that follows the extent's last record belongs
    # to this extent, because the next one cannot tell it from the end of a record.
    for offset, length, kind, key, *_ in scan(file.fd, volume.salt, max(used_from, start - HEADER_BYTES), size):
        if kind == GAP and offset >= start and length >= HEADER_BYTES:
            gaps.append(range(base + offset, base + offset + length))
        if offset >= end:
            break
        if kind in (ONLY, ADDED) and offset >= start:
            keys[base + offset] = key
    rows = view.rows_of(list(keys.values()))
    live = [key for at, key in keys.items() if (row := rows.get(key)) and ENTRY.unpack_from(row)[0] == at]
    return list(dict.fromkeys(chain(live, _keys_within(view, gaps, power))))


def _used(view: LogView, volume: Volume) -> tuple[int, int]:
    """Returns the offsets between which a volume has records. Compaction covers its beginning with a filler."""
    end, file = view.head.end, view.volume_file(volume.number)
    size = end & OFFSET_MASK if volume.number == end >> OFFSET_BITS else volume.size
    first = None if file is None else next(scan(file.fd, volume.salt, 0, size), None)
    if first is None:
        return 0, 0
    return first[1] if first[2] == FILLER else 0, size


def _keys_within(view: LogView, gaps: list[range], power: int) -> Iterator[bytes]:
    """Searches the whole index, because a damaged header no longer names its key."""
    for partition in view.partitions(power) if gaps else ():
        for key, row in view.partition_rows(partition, power).items():
            if any(entry.position in gap for entry in entries_of(row).values() for gap in gaps):
                yield key
