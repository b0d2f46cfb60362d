"""Opens the object in a hash directory without knowing its name, as the auditor has to.

A reader derives the directory from the name. The auditor starts from the directory, and the stored name is one of the
things that it verifies. These functions must run in a native thread of the drive.
"""

import os
from contextlib import suppress

from objstore.core.hashing import HashSecrets
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import Absent, StoredObject
from objstore.storage.files.metadata import BadMetadata, OverflowMissing, add_checksum
from objstore.storage.files.reader import MAX_LISTINGS, live_in, open_object, read_metadata
from objstore.storage.fragments import focused
from objstore.storage.integrity import metadata_problem
from objstore.storage.reclaim import CleaningRules
from objstore.storage.replicas import AuditFailure, DamagedObject, NameMismatch
from objstore.storage.resolve import ObjectFile, is_rsync_temporary, resolve
from objstore.wire.fragments import Fragment

_HEX = frozenset("0123456789abcdef")


def data_size(directory: str) -> int | None:
    """Returns the size of the live .data file, or None if there is none. Raises OSError."""
    data = live_in(directory).data
    if data is None:
        return None
    try:
        return os.lstat(f"{directory}/{data.name}").st_size
    except FileNotFoundError:
        return None


def examine(
    fs: Fs, secrets: HashSecrets, directory: str, address: ObjectAddress, fragment: Fragment | None = None
) -> StoredObject | Absent:
    """Opens the object in a hash directory, and verifies everything except its body. `address.name` is ignored.

    Raises AuditFailure if the object is corrupt, and OSError if the drive cannot be read.
    """
    for attempt in range(MAX_LISTINGS):
        live = live_in(directory)
        data = focused(live, fragment).data
        if data is None:
            return Absent(None, Absent.of(live).versions)
        try:
            return _opened(fs, secrets, directory, address, data, fragment)
        except (FileNotFoundError, OverflowMissing) as error:
            # The object was replaced after the listing. On the last attempt, an overflow file is really missing.
            if attempt == MAX_LISTINGS - 1 and isinstance(error, OverflowMissing):
                raise AuditFailure(data, error.reason) from None
        except BadMetadata as error:
            raise AuditFailure(data, error.reason) from None
    # The object is replaced faster than it can be opened, so it is in active use and needs no audit now.
    return Absent()


def remove_rsync_temporaries(fs: Fs, directory: str, rules: CleaningRules, age_s: float) -> int:
    """Removes the leftovers of interrupted rsyncs that are older than age_s, and returns their number."""
    removed = 0
    for name in resolve(os.listdir(directory)).unexpected:
        path = f"{directory}/{name}"
        if is_rsync_temporary(name) and _age_s(path, rules) > age_s:
            removed += fs.unlink(path)
    return removed


def _opened(
    fs: Fs, secrets: HashSecrets, directory: str, address: ObjectAddress, data: ObjectFile, fragment: Fragment | None
) -> StoredObject | Absent:
    found = read_metadata(fs, directory, data.name)
    reason = metadata_problem(
        found.headers,
        os.stat(f"{directory}/{data.name}").st_size,
        hash_of_name=_hash_of(secrets, found.name),
        directory_hash=address.hash_hex,
    )
    if reason is not None:
        raise AuditFailure(data, reason)
    try:
        return open_object(fs, directory, address._replace(name=found.name), fragment)
    except DamagedObject as error:
        raise AuditFailure(data, error.reason) from None
    except NameMismatch:
        # An object with the same hash has just replaced it. That is not corruption, and the next pass audits it.
        return Absent()


def _hash_of(secrets: HashSecrets, name: str) -> str:
    parts = name.split("/", 3)
    return secrets.hash_path(*parts[1:]) if len(parts) == 4 and not parts[0] else ""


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
