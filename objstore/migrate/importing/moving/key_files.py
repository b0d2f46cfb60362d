"""MinIO's files of one key: its xl.meta, and the parts in the data directories that this names.

MinIO keeps the key a/b inside the folder of the key a, and even a data directory can have keys in it. No folder is
therefore removed unless it is empty, and no symbolic link is followed.
"""

import errno
import os
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path

from objstore.client.copying.errors import NotCopyable
from objstore.migrate.importing.drives.volume import key_folder
from objstore.migrate.importing.drives.xl_meta import FILE_NAME, read_xl_meta
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.shared_space import SpacePool

_is_part = re.compile(r"part\.[0-9]+").fullmatch
_ABSENT = (FileNotFoundError, NotADirectoryError)


def is_elsewhere(drives: Iterable[Path], bucket: str) -> bool:
    """Returns whether a bucket's folder is a link or a mount point, so that its files may belong to something else."""
    return any(presence.is_symlink(drive / bucket) or os.path.ismount(drive / bucket) for drive in drives)


def data_directories(drives: Iterable[Path], bucket: str, key: str) -> list[str]:
    """Returns the names that any drive's xl.meta has. A stale drive names others than the rest."""
    names: set[str] = set()
    for drive in drives:
        with suppress(OSError, NotCopyable), open(f"{drive}/{key_folder(bucket, key)}/{FILE_NAME}", "rb") as file:
            meta = read_xl_meta(file)
            names.update(each.layout.folder for each in meta.versions if each.layout and each.id not in meta.inline)
    return sorted(names)


def freed_bytes(drive: Path, pool: SpacePool, bucket: str, key: str, directories: Sequence[str]) -> int:
    """Returns the space that remove_key() would free."""
    folder, total = f"{drive}/{key_folder(bucket, key)}", 0
    with suppress(OSError):
        for path in _files(folder, directories):
            total += pool.freed_bytes(path)
        total += os.lstat(folder).st_blocks * 512 * (not pool.has_snapshots)
    return total


def remove_key(drive: Path, bucket: str, key: str, directories: Sequence[str], fs: Fs) -> None:
    """Removes whatever is left of a key on a drive, except the bucket's folder, without a sync. Raises OSError."""
    folder = f"{drive}/{key_folder(bucket, key)}"
    names = folder.removeprefix(f"{drive}/").split("/")
    upwards = ["/".join((str(drive), *names[:count])) for count in range(len(names), 0, -1)]
    if any(map(presence.is_symlink, upwards)):
        return
    for path in list(_files(folder, directories)):
        fs.unlink(path)
    for name in directories:
        remove_if_empty(f"{folder}/{name}", fs)
    for path in upwards[:-1]:
        if not remove_if_empty(path, fs) and presence.lexists(path):
            break


def remove_if_empty(folder: str, fs: Fs) -> bool:
    try:
        return fs.remove_directory(folder)
    except OSError as error:
        if error.errno not in (errno.ENOTDIR, errno.EBUSY):  # It is a link, or a mount point.
            raise
    return False


def _files(folder: str, directories: Sequence[str]) -> Iterator[str]:
    for directory in (f"{folder}/{name}" for name in directories):
        if not presence.is_symlink(directory):
            with suppress(*_ABSENT), os.scandir(directory) as entries:
                yield from (entry.path for entry in entries if _is_part(entry.name) and not entry.is_dir())
    if presence.is_file(f"{folder}/{FILE_NAME}"):
        yield f"{folder}/{FILE_NAME}"
