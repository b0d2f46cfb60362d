"""The auditor's work on the directories of a partition. These functions must run in a native thread of the drive."""

import os
from contextlib import suppress

from objstore.runtime.disk.fs import Fs
from objstore.storage.files.metadata import BadMetadata, add_checksum
from objstore.storage.reclaim import CleaningRules
from objstore.storage.resolve import is_rsync_temporary, resolve

_HEX = frozenset("0123456789abcdef")


def remove_rsync_temporaries(fs: Fs, directory: str, rules: CleaningRules, age_s: float) -> int:
    """Removes the leftovers of interrupted rsyncs that are older than age_s, and returns their number."""
    removed = 0
    for name in resolve(os.listdir(directory)).unexpected:
        path = f"{directory}/{name}"
        if is_rsync_temporary(name) and _age_s(path, rules) > age_s:
            removed += fs.unlink(path)
    return removed


def _age_s(path: str, rules: CleaningRules) -> float:
    try:
        return rules.now.seconds - os.lstat(path).st_mtime
    except FileNotFoundError:
        return 0.0


def hash_directories(partition: str) -> tuple[list[str], list[OSError]]:
    """Returns the names of a partition's hash directories in their order on the drive, and any listing errors."""
    found: list[tuple[int, str]] = []
    errors: list[OSError] = []
    for _, suffix in sorted(_entries(partition, 3, errors)):
        found += [each for each in _entries(f"{partition}/{suffix}", 32, errors) if each[1].endswith(suffix)]
    return [name for _, name in sorted(found)], errors


def _entries(path: str, length: int, errors: list[OSError]) -> list[tuple[int, str]]:
    """Returns the names in a directory that consist of `length` hex digits, each after its inode's number.

    XFS and ext4 derive that number from the inode's place on the drive.
    """
    try:
        with os.scandir(path) as entries:
            return [(it.inode(), it.name) for it in entries if len(it.name) == length and _HEX.issuperset(it.name)]
    except FileNotFoundError, NotADirectoryError:
        return []
    except OSError as error:
        errors.append(error)
        return []


def add_missing_checksum(fs: Fs, path: str) -> None:
    """Adds the missing checksum to metadata that an old release has written."""
    with suppress(FileNotFoundError, BadMetadata):
        fd = fs.open_read(path)
        try:
            add_checksum(fs, fd)
        finally:
            os.close(fd)
