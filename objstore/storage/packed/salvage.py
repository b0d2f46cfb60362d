"""Finds and reads the writes in a packed log (storage/salvage.py) by replaying its volumes.

The index is not used, because it may be damaged, and SQLite would write to its directory.
"""

import os
from collections.abc import Iterator

from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.prepared import is_unused
from objstore.storage.engine import TIMESTAMP, data_headers
from objstore.storage.files.salvage import read_part
from objstore.storage.packed.head import HEAD, Head
from objstore.storage.packed.records import ADDED, ALL_BUT, HEADER, HEADER_BYTES, KEEP, ONLY, decode_head, is_complete
from objstore.storage.packed.rows import OFFSET_BITS
from objstore.storage.packed.volumes import GAP, UnknownVersion, Volume, present_volumes, read_manifest, scan
from objstore.storage.replicas import DamagedObject
from objstore.storage.resolve import DATA, resolve
from objstore.storage.salvage import LogRemoval, SalvagedWrite, ScanItem, UnreadablePart, WritePlace


def scan_log(directory: str, policy_index: int) -> Iterator[ScanItem]:
    """Yields the records of a log in the order in which they were written."""
    try:
        volumes = present_volumes(directory)
        listed, head = read_manifest(Fs(), directory) or {}, Head.decode(Fs().content(f"{directory}/{HEAD}") or b"")
    except FileNotFoundError:
        return
    except (OSError, UnknownVersion) as error:
        yield UnreadablePart(directory, str(error))
        return
    for volume in listed.values():
        if volume.number not in volumes or volumes[volume.number].size < volume.size:
            yield UnreadablePart(f"{directory}/{volume.name}", "the volume is missing or truncated")
    for volume in volumes.values():
        file = f"{directory}/{volume.name}"
        # Bytes beyond the head were never acknowledged, so they may be an interrupted write.
        durable = volume.size if head is None else head.end - (volume.number << OFFSET_BITS)
        if head is not None and head.end >> OFFSET_BITS == volume.number and durable > volume.size:
            yield UnreadablePart(file, "the volume is truncated")
        try:
            with open(file, "rb", buffering=0) as opened:
                yield from _replay(opened.fileno(), file, volume, durable, policy_index)
        except OSError as error:
            yield UnreadablePart(file, f"the rest of the volume cannot be read ({error.strerror})")


def _replay(fd: int, file: str, volume: Volume, durable: int, policy_index: int) -> Iterator[ScanItem]:
    for offset, size, kind, key, raw_name, _, _, is_erased in scan(fd, volume.salt, 0, volume.size):
        name = raw_name.decode("ascii", "replace")
        # Without a head, `durable` is the volume's size, which includes its prepared space.
        if (
            kind == GAP
            and offset < durable
            and not (durable == volume.size and is_unused(fd, volume.salt, offset, durable))
        ):
            yield UnreadablePart(file, f"{size} bytes at offset {offset} are damaged")
        elif kind == KEEP and name.startswith(ALL_BUT):
            yield LogRemoval(policy_index, key.hex(), only=name.removeprefix(ALL_BUT))
        elif kind == KEEP:
            yield LogRemoval(policy_index, key.hex(), tuple(name.split()))
        elif kind in (ONLY, ADDED):
            if (is_erased or offset >= durable) and not is_complete(os.pread(fd, size, offset)):
                continue
            if kind == ONLY:
                yield LogRemoval(policy_index, key.hex())
            yield WritePlace(policy_index, key.hex(), name, file, offset, size)


def open_record(place: WritePlace) -> SalvagedWrite:
    """Raises DamagedObject or OSError."""
    header = read_part(place.file, place.offset, HEADER_BYTES)
    if len(header) < HEADER_BYTES:
        raise DamagedObject("the record is incomplete")
    *_, size, _, crc, _, _ = HEADER.unpack(header)
    body_at = place.offset + max(HEADER_BYTES, place.size - size)
    data = read_part(place.file, place.offset, body_at - place.offset)
    path, headers, _ = decode_head(data, place.offset, bytes.fromhex(place.hash_hex), place.name.encode())
    live = resolve([place.name])
    written = live.data or live.meta or live.fragments[0]
    if place.name.endswith(DATA):
        headers = data_headers(written.timestamp, headers, size, crc)

    def read(offset: int, count: int) -> bytes:
        return read_part(place.file, body_at + offset, max(0, min(count, size - offset)))

    return SalvagedWrite(path, {TIMESTAMP: written.timestamp.internal, **headers}, size, read)
