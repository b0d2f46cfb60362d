"""Finds and reads the writes that are files (storage/salvage.py)."""

import os
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from objstore.runtime.disk.fs import Fs
from objstore.storage.files.metadata import BadMetadata
from objstore.storage.files.reader import read_metadata
from objstore.storage.replicas import DamagedObject
from objstore.storage.resolve import resolve
from objstore.storage.salvage import SalvagedWrite, ScanItem, UnreadablePart, WritePlace

_LEVELS = 3
"""Partition, suffix and hash."""


def scan_files(folder: str, policy_index: int, level: int = 0) -> Iterator[ScanItem]:
    """Yields the live files below a policy's directory."""
    try:
        names = os.listdir(folder)
    except NotADirectoryError:
        return
    except OSError as error:
        yield UnreadablePart(folder, error.strerror or str(error))
        return
    if level == _LEVELS:
        for name in resolve(names).names:
            yield WritePlace(policy_index, os.path.basename(folder), name, f"{folder}/{name}")
        return
    for name in names:
        if level or name.isdecimal():
            yield from scan_files(f"{folder}/{name}", policy_index, level + 1)


def open_file(place: WritePlace) -> SalvagedWrite:
    """Raises DamagedObject or OSError."""
    try:
        path, headers = read_metadata(Fs(), os.path.dirname(place.file), place.name)
    except BadMetadata as error:
        raise DamagedObject(error.reason) from None
    return SalvagedWrite(path, headers, Path(place.file).stat().st_size, partial(read_part, place.file))


def read_part(file: str, offset: int, count: int) -> bytes:
    with open(file, "rb", buffering=0) as opened:
        return os.pread(opened.fileno(), count, offset)
