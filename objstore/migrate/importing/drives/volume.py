"""The buckets, keys and versions on all drives of one installation of MinIO.

    DRIVE/BUCKET/KEY/xl.meta                          a key; __XLDIR__ takes the place of a final slash
    DRIVE/.minio.sys/buckets/BUCKET/.metadata.bin/    the bucket's settings, as an object
    DRIVE/.minio.sys/pool.bin/                        the list of the pools, as an object

A key belongs to one erasure set of a pool, but all sets are searched, so the rule for its placement is not needed.
"""

import os
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from pathlib import Path
from typing import Any, NamedTuple

from objstore.client.copying.errors import NotCopyable
from objstore.client.errors import ClientError
from objstore.migrate.importing.drives.bodies import DriveVersion, ShardPlace, read_body
from objstore.migrate.importing.drives.erasure_sets import ErasureSet, deployment_on, half_of
from objstore.migrate.importing.drives.quorum import agreed_versions, unknown_versions
from objstore.migrate.importing.drives.read_ahead import KEYS_AHEAD, read_ahead
from objstore.migrate.importing.drives.xl_meta import (
    FILE_NAME,
    OLD_FILE_NAME,
    OLD_FORMAT,
    XlMeta,
    read_xl_meta,
    unpacked,
)
from objstore.migrate.importing.minio_admin import parsing
from objstore.proxy.s3.protocol.target import is_bucket_name
from objstore.runtime.disk import presence
from objstore.runtime.disk.minio_drives import SYSTEM_FOLDER

_FINAL_SLASH = "__XLDIR__"
_HEADER_BYTES = 4
"""The format and its version precede the MessagePack of a bucket's settings and of the list of pools."""
_SYSTEM_OBJECT_BYTES_MAX = 64 << 20
_HELD_NAMES = 100
"""A folder with more subfolders is read twice, so that the memory of a listing stays bounded."""
_ABSENT = (FileNotFoundError, NotADirectoryError, IsADirectoryError)
_BROKEN_LINK = "the bucket's folder is a symbolic link whose target is missing"
_INNER_LINK = "it is a symbolic link, which MinIO does not list either; put the folder itself in its place"
UNLISTABLE = "the keys in this folder cannot be listed"
"""The beginning of the refusal of a name that stands for a whole folder."""


class VolumeKey(NamedTuple):
    """versions: Newest first. has_remnant: Some drives have a version that MinIO has deleted or not acknowledged."""

    name: str
    versions: Sequence[DriveVersion]
    has_remnant: bool = False


@dataclass(frozen=True, slots=True)
class MinioVolume:
    """A version that cannot be read has a refusal. The methods that return anything else raise ClientError."""

    id: str
    sets: Sequence[ErasureSet]

    @classmethod
    def open(cls, paths: Sequence[Path], notice: Callable[[str], None], *, may_be_moved: bool = False) -> MinioVolume:
        """The arguments are those of deployment_on()."""
        deployment = deployment_on(paths, notice, may_be_moved=may_be_moved)
        volume = cls(deployment.id, deployment.sets)
        try:
            with parsing("the file"):
                pools = volume._settings("pool.bin").get("pls") or ()
                in_use = [pool["cl"] for pool in pools if not (pool.get("dec") or {}).get("cmp")]
        except ClientError as error:
            notice(f"make sure that you have named the drives of all pools, because their list is unknown: {error}")
            return volume
        if deployment.pool_count < len(in_use):
            raise NotCopyable(f"MinIO has {len(in_use)} pools ({' '.join(in_use)}); name the drives of all of them")
        return volume

    @property
    def drives(self) -> list[Path]:
        return [drive for members in self.sets for drive in members if drive is not None]

    def buckets(self) -> list[str]:
        """Returns the buckets that at least half of the drives of some set have or may have, also as a link."""
        found: set[str] = set()
        for members in self.sets:
            listable = [str(drive) for drive in members if drive is not None and _scan(str(drive)) is not None]
            if len(listable) < half_of(members):
                raise NotCopyable(f"too few drives can be read: {', '.join(listable) or 'none'}")
            counts = Counter(entry.name for drive in listable for entry in _folders_in(drive))
            unknown = len(members) - len(listable)
            found |= {name for name, count in counts.items() if count + unknown >= half_of(members)}
        return sorted(name for name in found if is_bucket_name(name) or self._has_settings(name))

    def bucket_settings(self, bucket: str) -> Mapping[str, Any]:
        """Returns the documents of a bucket, as MinIO has received them. A folder that it did not create has none."""
        with parsing("the file with the bucket's settings"):
            return self._settings(_settings_key(bucket))

    def keys(self, bucket: str, folder: str = "") -> Iterator[VolumeKey]:
        """Yields the keys below a folder, in no order. Its memory does not grow with their number.

        folder: '', or a path that ends with a slash.
        """
        walks = [self._walk(bucket, folder)]
        while walks:
            try:
                path, is_link = next(walks[-1], (None, False))
            except _UnlistableFolder as error:
                yield _unreadable(error.folder or "/", f"{UNLISTABLE} ({error.reason})")
                path, is_link = None, False
            if path is None:
                walks.pop()
                continue
            if is_link:  # It may lead into a loop, or into another bucket.
                yield _unreadable(f"{path}/", f"{UNLISTABLE} ({_INNER_LINK})")
                continue
            key = self.key(bucket, f"{path.removesuffix(_FINAL_SLASH)}/" if path.endswith(_FINAL_SLASH) else path)
            if key.versions or key.has_remnant:
                yield key
            walks.append(self._walk(bucket, f"{path}/"))

    def key(self, bucket: str, name: str) -> VolumeKey:
        path = key_folder(bucket, name)
        found: list[DriveVersion] = []
        has_remnant = False
        for members in self.sets:
            files = [_read(drive, bucket, path) if drive else "too many drives are missing" for drive in members]
            agreed = agreed_versions([each if isinstance(each, str) else each.versions for each in files])
            has_remnant |= agreed.has_remnant
            for version, positions in agreed.positions.items():
                indexes = dict(enumerate(version.layout.indexes if version.layout else ()))
                shards = {
                    indexes[at]: ShardPlace(f"{members[at]}/{path}", file.inline.get(version.id))
                    for at in positions
                    if at in indexes and isinstance(file := files[at], XlMeta)
                }
                found.append(DriveVersion(version, shards))
        found.sort(key=lambda each: (-each.described.time_ns, bool(each.described.refusal)))
        newest: dict[str, DriveVersion] = {}
        for each in found:  # While MinIO moves a key to another pool, both have it.
            newest.setdefault(each.described.id, each)
        if newest and name != (printable := name.encode(errors="replace").decode()):
            return _unreadable(printable, "its name is not UTF-8")
        return VolumeKey(name, list(newest.values()), has_remnant)

    def read_ahead(self, bucket: str, names: Iterable[str]) -> None:
        """Prepares slow drives for the calls of key() with these names."""
        read_ahead(list(map(str, self.drives)), [key_folder(bucket, name) for name in names])

    def content(self, key: VolumeKey) -> bytes | None:
        """Returns the verified body of one of MinIO's own objects, or None if there is none."""
        if not key.versions:
            return None
        try:
            if key.versions[0].described.size_bytes > _SYSTEM_OBJECT_BYTES_MAX:
                raise NotCopyable(f"it exceeds {_SYSTEM_OBJECT_BYTES_MAX >> 20} MiB")
            return b"".join(read_body(key.versions[0], is_strict=True))
        except NotCopyable as error:
            raise NotCopyable(f"{SYSTEM_FOLDER}/{key.name} cannot be read: {error}") from None

    def _settings(self, name: str) -> dict[str, Any]:
        content = self.content(self.key(SYSTEM_FOLDER, name))
        return dict(unpacked(content[_HEADER_BYTES:])) if content else {}

    def _has_settings(self, bucket: str) -> bool:
        return not bucket.startswith(".") and bool(self.key(SYSTEM_FOLDER, _settings_key(bucket)).versions)

    def _walk(self, bucket: str, folder: str) -> Iterator[tuple[str, bool]]:
        """Like _subfolders(), but lets all drives read the metadata of the next keys at the same time."""
        subfolders = self._subfolders(bucket, folder)
        while batch := list(islice(subfolders, KEYS_AHEAD)):
            self.read_ahead(bucket, [path for path, is_link in batch if not is_link])
            yield from batch

    def _subfolders(self, bucket: str, folder: str) -> Iterator[tuple[str, bool]]:
        """Yields each folder that any drive has in a folder once: its path, and whether it is a symbolic link.

        Raises _UnlistableFolder.
        """
        path = _file_name(f"{bucket}/{folder}")
        scans: list[_FolderScan] = []
        for members in self.sets:
            folders = (f"{drive}/{path}" for drive in members if drive is not None)
            listable = [scan for scan in map(_scan, folders) if scan is not None]
            if len(listable) < half_of(members):
                is_link = any(_is_broken_link(f"{drive}/{_file_name(bucket)}") for drive in members if drive)
                raise _UnlistableFolder(folder, _BROKEN_LINK if is_link else "too many drives fail or refuse access")
            scans += listable
        for position, scan in enumerate(scans):
            try:
                for name, is_link in scan.entries():
                    if not any(each.has(name) for each in reversed(scans[:position])):
                        yield folder + os.fsencode(name).decode(errors="surrogateescape"), is_link
            except OSError as error:
                raise _UnlistableFolder(folder, error.strerror or str(error)) from None


class _FolderScan(NamedTuple):
    """A folder of one drive. `held` has whether each subfolder is a link, or is None if there are too many."""

    path: str
    held: Mapping[str, bool] | None

    def entries(self) -> Iterable[tuple[str, bool]]:
        if self.held is not None:
            return self.held.items()
        return ((entry.name, entry.is_symlink()) for entry in _folders_in(self.path))

    def has(self, name: str) -> bool:
        return _is_folder(f"{self.path}/{name}") if self.held is None else name in self.held


class _UnlistableFolder(Exception):
    def __init__(self, folder: str, reason: str) -> None:
        super().__init__(folder, reason)
        self.folder, self.reason = folder, reason


def key_folder(bucket: str, key: str) -> str:
    """Returns the path of a key's folder on a drive."""
    return _file_name(f"{bucket}/{key[:-1]}{_FINAL_SLASH}" if key.endswith("/") else f"{bucket}/{key}")


def _unreadable(name: str, reason: str) -> VolumeKey:
    return VolumeKey(name.encode(errors="replace").decode(), [DriveVersion(unknown_versions(reason), {})])


def _settings_key(bucket: str) -> str:
    return f"buckets/{bucket}/.metadata.bin"


def _file_name(text: str) -> str:
    """MinIO's names are UTF-8, whatever the locale of this process is."""
    return os.fsdecode(text.encode(errors="surrogateescape"))


def _read(drive: Path, bucket: str, path: str) -> XlMeta | str:
    """Returns a drive's versions of a key, or the reason why they cannot be read."""
    folder = f"{drive}/{path}"
    try:
        with open(f"{folder}/{FILE_NAME}", "rb", buffering=0) as file:
            return read_xl_meta(file)
    except _ABSENT:
        if _is_broken_link(f"{drive}/{_file_name(bucket)}"):
            return _BROKEN_LINK
        return OLD_FORMAT if presence.is_file(f"{folder}/{OLD_FILE_NAME}") else XlMeta([], {})
    except OSError as error:
        return f"its {FILE_NAME} cannot be read ({error.strerror})"
    except NotCopyable as error:
        return str(error)


def _folders_in(folder: str) -> Iterator[os.DirEntry[str]]:
    """Yields the folders, and the links that may lead to one. Raises OSError, unless the folder is missing."""
    try:
        with os.scandir(folder) as entries:
            yield from (
                entry
                for entry in entries
                if entry.is_dir(follow_symlinks=False) or (entry.is_symlink() and not presence.is_file(entry.path))
            )
    except _ABSENT:
        if _is_broken_link(folder.rstrip("/")):
            raise


def _scan(folder: str) -> _FolderScan | None:
    """Returns None unless the folder can be read to its end. A later failure would leave open which names are due."""
    entries = _folders_in(folder)
    try:
        held = {entry.name: entry.is_symlink() for entry in islice(entries, _HELD_NAMES)}
        return _FolderScan(folder, None if sum(1 for _ in entries) else held)
    except OSError:
        return None


def _is_folder(path: str) -> bool:
    """Returns whether _folders_in() yields a path."""
    return presence.is_dir(path) or (presence.is_symlink(path) and not presence.is_file(path))


def _is_broken_link(path: str) -> bool:
    return presence.is_symlink(path) and not presence.is_dir(path)
