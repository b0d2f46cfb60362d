"""One replica of a partition as replication sees it: hash directories, the names in them, and the files.

The functions here take paths and may block, so they must run in a native thread of the drive. See
doc/formats/objects.md and doc/formats/replication.md.
"""

import os
from collections.abc import Collection, Iterable

from objstore.core.hashing import HashSecrets
from objstore.runtime.disk.fs import Fs
from objstore.storage.address import is_hash, is_suffix
from objstore.storage.engine import CONTENT_LENGTH, CONTENT_TYPE, CONTENT_TYPE_TIMESTAMP
from objstore.storage.files import metadata
from objstore.storage.files.metadata import BadMetadata, OverflowMissing
from objstore.storage.files.reader import MAX_LISTINGS, FileBody, read_metadata
from objstore.storage.fragments import focused, fragment_in, parts_to_verify
from objstore.storage.replicas import DamagedObject, ObjectReplica, ObjectTimestamps, OpenReplica, replica_of, times_of
from objstore.storage.resolve import NOTHING, LiveSet, ObjectFile, overflow_owner, resolve
from objstore.wire.fragments import Fragment


def inventory(partition_path: str, suffix: str) -> list[ObjectReplica]:
    """Returns every object of one suffix directory, sorted by hash, without opening a file. Raises OSError."""
    found = []
    for hash_hex in sorted(_listed(f"{partition_path}/{suffix}")):
        if is_hash(hash_hex) and hash_hex.endswith(suffix):
            names = _listed(f"{partition_path}/{suffix}/{hash_hex}")
            if (replica := replica_of(hash_hex, tuple(sorted(names)))) is not None:
                found.append(replica)
    return found


def body_bytes(partition_path: str, replicas: Iterable[ObjectReplica]) -> int:
    """Returns the total size of the objects' bodies. An object that has been removed counts as 0. Raises OSError."""
    total = 0
    for replica in replicas:
        live = resolve(replica.names)
        if live.data is not None:
            try:
                path = f"{partition_path}/{replica.hash_hex[-3:]}/{replica.hash_hex}/{live.data.name}"
                total += os.stat(path).st_size
            except FileNotFoundError:
                continue
    return total


def suffixes(partition_path: str) -> list[str]:
    """Returns the sorted suffix directories of a partition."""
    return sorted(name for name in _listed(partition_path) if is_suffix(name))


def live_sets(partition_path: str, hashes: Iterable[str]) -> list[LiveSet]:
    """Returns the live set of each hash directory, or NOTHING for one that does not exist. Raises OSError."""
    return [_live(f"{partition_path}/{hash_hex[-3:]}/{hash_hex}") for hash_hex in hashes]


def open_replica(
    fs: Fs, partition_path: str, hash_hex: str, secrets: HashSecrets, fragment: Fragment | None = None
) -> OpenReplica | None:
    """Opens the live files of one object. Returns None if it has been removed. Raises DamagedObject or OSError."""
    directory = f"{partition_path}/{hash_hex[-3:]}/{hash_hex}"
    for attempt in range(MAX_LISTINGS):
        live = _live(directory)
        shown = focused(live, fragment)
        times = times_of(shown)
        if times is None:
            return None
        try:
            opened = _open(fs, directory, shown, times, hash_hex, secrets)
            opened.fragment = fragment_in(live, shown.data)
            return opened
        except (FileNotFoundError, OverflowMissing) as error:
            if attempt == MAX_LISTINGS - 1:  # So many replacements are unlikely: a file is really missing.
                raise DamagedObject(str(error)) from None
        except BadMetadata as error:
            raise DamagedObject(error.reason) from None
    raise AssertionError("the last attempt returns or raises")


def confirm(fs: Fs, partition_path: str, hash_hex: str, secrets: HashSecrets) -> bool:
    """Verifies an object, without reading its body, and makes it durable. Returns False if it does not exist.

    This is called before another replica is removed in reliance on this one. Raises DamagedObject or OSError.
    """
    directory = f"{partition_path}/{hash_hex[-3:]}/{hash_hex}"
    for fragment in parts_to_verify(_live(directory)):
        opened = open_replica(fs, partition_path, hash_hex, secrets, fragment)
        if opened is None:
            return False
        opened.close()
    sync_files(fs, directory)
    return True


def sync_files(fs: Fs, directory: str) -> None:
    """Syncs a hash directory and its files. Their writer may not have done so; rsync does not."""
    for name in _listed(directory):
        try:
            fd = fs.open_read(f"{directory}/{name}")
        except FileNotFoundError:
            continue
        try:
            fs.sync(fd)
        finally:
            os.close(fd)
    fs.sync_directory(directory)


def sync_parents(fs: Fs, partition_path: str, hashes: Iterable[str]) -> None:
    """Syncs the parent directories of confirmed objects, up to the top of the drive."""
    for suffix in sorted({hash_hex[-3:] for hash_hex in hashes}):
        fs.sync_directory(f"{partition_path}/{suffix}")
    fs.sync_directory(partition_path)
    fs.sync_directory(os.path.dirname(partition_path))
    fs.sync_directory(os.path.dirname(os.path.dirname(partition_path)))


def removal_order(names: Collection[str]) -> list[str]:
    """Returns the names of a directory in a safe order of removal.

    The data goes before the .meta files, so that a reader finds no object instead of an object without its POST.
    Overflow files go after their owners.
    """
    live = resolve(names)
    data = [file.name for file in live.fragments or filter(None, [live.data])]
    others = [name for name in live.names if name not in data]
    owned = [name for name in names if overflow_owner(name) in live.names]
    # Obsolete files go first. They are harmless only while the files that supersede them exist.
    return [*live.obsolete, *data, *others, *owned]


def _open(
    fs: Fs, directory: str, live: LiveSet, times: ObjectTimestamps, hash_hex: str, secrets: HashSecrets
) -> OpenReplica:
    if live.data is None:
        assert live.tombstone is not None, "there are times, so there is a file"
        found = read_metadata(fs, directory, live.tombstone.name)
        return OpenReplica(_checked_name(found.name, hash_hex, secrets), times)
    opened = _open_data(fs, directory, live.data, times, hash_hex, secrets)
    try:
        opened.meta = _posted(fs, directory, live)
    except BaseException:
        opened.close()
        raise
    return opened


def _open_data(
    fs: Fs, directory: str, file: ObjectFile, times: ObjectTimestamps, hash_hex: str, secrets: HashSecrets
) -> OpenReplica:
    fd = fs.open_read(f"{directory}/{file.name}")
    try:
        size = os.fstat(fd).st_size
        found = metadata.read(fs, fd, lambda checksum: fs.content(f"{directory}/.{file.name}.{checksum}"))
        _checked_name(found.name, hash_hex, secrets)
        if found.headers.get(CONTENT_LENGTH) != str(size):
            raise DamagedObject(
                f"{file.name} holds {size} bytes, but its metadata says {found.headers.get(CONTENT_LENGTH)}"
            )
    except BaseException:
        os.close(fd)
        raise
    return OpenReplica(found.name, times, found.headers, None, FileBody(fd, size), size)


def _posted(fs: Fs, directory: str, live: LiveSet) -> dict[str, str] | None:
    """Headers of the POST in effect, with the content type of another one where that is newer."""
    if live.meta is None:
        return None
    headers = dict(read_metadata(fs, directory, live.meta.name).headers)
    if live.content_type_meta is not None:
        typed = read_metadata(fs, directory, live.content_type_meta.name).headers
        for key in (CONTENT_TYPE, CONTENT_TYPE_TIMESTAMP):
            if key in typed:
                headers[key] = typed[key]
    return headers


def _checked_name(name: str, hash_hex: str, secrets: HashSecrets) -> str:
    parts = name.split("/", 3)
    if len(parts) != 4 or parts[0] or secrets.hash_path(*parts[1:]) != hash_hex:
        raise DamagedObject(f"holds {name!r}, which belongs elsewhere")
    return name


def _live(directory: str) -> LiveSet:
    names = _listed(directory)
    return resolve(names) if names else NOTHING


def _listed(directory: str) -> list[str]:
    try:
        return os.listdir(directory)
    except FileNotFoundError, NotADirectoryError:
        return []
