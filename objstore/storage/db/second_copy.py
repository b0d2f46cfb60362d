"""The second copy of a database's settings, outside its directory. See doc/decisions/0084-lost-databases.md.

    <drive>/settings/<datadir>/<hash>      1 <CRC-32 of the rest, as 8 hex digits>
                                           <JSON list of the fields of SavedSettings, except the last>
                                           <JSON list of shard ranges, or nothing>

A copy is written after the change that it describes is durable, and is removed durably before its database. It is
therefore never ahead of an intact database, and proves a loss if the database is missing or lacks what the copy has.
It is overwritten in place and not synced. A power failure can thus leave it outdated or invalid, until the database is
next inspected (storage/db/losses.py). Its path does not depend on the partition.

The functions block. Writers hold the lock of the database's directory, or that of the row journal while the database is
unbuilt. Readers need none.
"""

import json
import os
import zlib
from typing import NamedTuple

from objstore.core.part_power import HASH_BITS, is_partition_of
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.storage.db import damage
from objstore.storage.db import metadata as meta
from objstore.storage.db.location import SETTINGS, Location
from objstore.storage.db.pending.journal import journal_of

DIRECTORY = SETTINGS
_VERSION = b"1"


class SavedSettings(NamedTuple):
    """What a replica knows besides its rows. Timestamps and metadata are in their stored form.

    container: "" for an account.
    id, max_row: The ID of the replica's file and its last committed ROWID, which reveal an older copy of that file.
    generation: That of the shard map, or "".
    ranges_key: A value that changes with the shard ranges, but not with their counts.
    """

    account: str
    container: str
    created_at: str
    put_timestamp: str
    delete_timestamp: str
    status_changed_at: str
    metadata: str
    policy_index: int
    id: str
    max_row: int
    generation: str = ""
    ranges_key: str = ""
    ranges: str = ""

    def has_rows_of(self, other: SavedSettings) -> bool:
        """Returns False if this is an earlier state of the same file."""
        return self.id != other.id or self.max_row >= other.max_row

    def has_settings_of(self, other: SavedSettings) -> bool:
        """Returns whether a merge of the other settings would add nothing, except removals that may be reclaimed."""
        times = zip(
            (self.put_timestamp, self.delete_timestamp, self.generation),
            (other.put_timestamp, other.delete_timestamp, other.generation),
            strict=True,
        )
        if self[:2] != other[:2] or any(str(own) < theirs for own, theirs in times):
            return False
        if self.metadata == other.metadata:
            return True
        try:
            own, theirs = meta.parse(self.metadata), meta.parse(other.metadata)
        except TypeError, ValueError:
            return False
        return meta.merged(own, {name: entry for name, entry in theirs.items() if entry[0] or name in own}) == own

    def covers(self, other: SavedSettings) -> bool:
        return self.has_rows_of(other) and self.has_settings_of(other)


def read(fs: Fs, location: Location) -> SavedSettings | None:
    """Returns None if the copy is missing, unreadable or damaged."""
    try:
        check, _, body = (fs.content(_path(location)) or b"").partition(b"\n")
        if check != _check(location, body):
            return None
        head, _, ranges = body.decode().partition("\n")
        return SavedSettings._make((*json.loads(head), ranges))
    except OSError, TypeError, ValueError:
        return None


def exists(location: Location) -> bool:
    """Returns whether there is a copy. Even a damaged one shows that the drive has had the database."""
    return presence.exists(_path(location))


def update(fs: Fs, location: Location, settings: SavedSettings) -> None:
    """Stores the durable state of a database, unless the copy has more than that.

    A replica that has lost its settings gets no new copy, which would vouch for them. If the write fails, the outdated
    copy is removed. Raises OSError only if that fails too.
    """
    saved = read(fs, location)
    if saved is None:
        if not is_partition_of(location.partition, location.hash) or damage.loss_of(fs, location) > damage.Loss.ROWS:
            return
    elif saved == settings or not settings.covers(saved):
        return
    try:
        meta.parse(settings.metadata)
        body = f"{json.dumps(settings[:-1])}\n{settings.ranges}".encode()
    except TypeError, ValueError:
        return  # The database is damaged, and the auditor will find that.
    try:
        _overwrite(fs, _path(location), _check(location, body) + b"\n" + body, is_valid=saved is not None)
    except OSError:
        fs.unlink(_path(location))


def remove(fs: Fs, location: Location) -> None:
    """Removes the copy durably. This must precede the removal of the database. Raises OSError."""
    if fs.unlink(path := _path(location)):
        fs.sync_directory(os.path.dirname(path))


def hashes(drive: str, datadir: str) -> list[str]:
    """Returns the names of a drive's copies, and that of the row journal's witness, in any order. Raises OSError."""
    try:
        return os.listdir(f"{drive}/{DIRECTORY}/{datadir}")
    except FileNotFoundError, NotADirectoryError:
        return []


def has_vanished(location: Location) -> bool:
    """Returns whether the drive has a copy, but no database. It looks twice, because databases come and go."""

    def is_present() -> bool:
        return bool(journal_of(location).unbuilt_place(location) or location.files() or has_twin(location))

    return all(exists(location) and not is_present() for _ in range(2))


def has_twin(location: Location) -> bool:
    """Returns whether the drive has the database in another partition too. The copy may then describe that one."""
    others = (location.under(power) for power in range(HASH_BITS + 1))
    return any(other != location and other.files() for other in others)


def _path(location: Location) -> str:
    return f"{location.device_path}/{DIRECTORY}/{location.datadir}/{location.hash}"


def _check(location: Location, body: bytes) -> bytes:
    """Returns the first line. The checksum covers the hash, so that another database's copy does not pass."""
    return b"%s %08x" % (_VERSION, zlib.crc32(body, zlib.crc32(location.hash.encode())))


def _overwrite(fs: Fs, path: str, data: bytes, *, is_valid: bool) -> None:
    """A rename would make ext4 flush the file. An invalid copy may be unreadable, and is therefore created anew."""
    if is_valid:
        fd = fs.open_update(path)
    else:
        try:
            fd = fs.open_new(path, 0o600)
        except FileExistsError, FileNotFoundError:
            fs.unlink(path)
            fs.create_directories(os.path.dirname(path))
            fd = fs.open_new(path, 0o600)
    try:
        fs.write(fd, data)
        if is_valid:
            fs.truncate(fd, len(data))
    finally:
        os.close(fd)
