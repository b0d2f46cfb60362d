"""The walk of a local directory tree in the order of object names, with a reason for each file that is excluded."""

import os
import stat
from collections.abc import Iterator
from dataclasses import dataclass

from objstore.client.transfer.download_directory import PART_NAME
from objstore.client.transfer.file_names import InvalidFileName, name_of


@dataclass(frozen=True, slots=True)
class LocalFile:
    """A regular file. `relative` is its path below the root of the walk, as an object name."""

    path: str
    relative: str
    size_bytes: int
    mtime_ns: int


@dataclass(frozen=True, slots=True)
class ExcludedFile:
    """A file that is not copied. is_error means that it should have been copied but cannot be."""

    path: str
    why: str
    is_error: bool


def file_at(path: str, relative: str) -> LocalFile | ExcludedFile:
    """Returns a file that is named on the command line. A symbolic link is followed."""
    try:
        status = os.stat(path)
    except OSError as error:
        return ExcludedFile(path, error.strerror or str(error), is_error=True)
    return _classify(path, relative, status)


def walk(root: str, *, follows_links: bool = False) -> Iterator[LocalFile | ExcludedFile]:
    """Yields the files below a directory, sorted by `relative`. A directory sorts as its name followed by a slash.

    Symbolic links are excluded unless follows_links is set. A link to one of its own ancestors is always excluded.
    """
    yield from _walk(root, "", follows_links, frozenset())


def _walk(
    path: str, prefix: str, follows_links: bool, ancestors: frozenset[tuple[int, int]]
) -> Iterator[LocalFile | ExcludedFile]:
    try:
        here = os.stat(path)
        with os.scandir(path) as found:
            entries = sorted((entry for entry in found), key=lambda entry: _sort_key(entry, follows_links))
    except OSError as error:
        yield ExcludedFile(path, error.strerror or str(error), is_error=True)
        return
    if (here.st_dev, here.st_ino) in ancestors:
        yield ExcludedFile(path, "a link to one of its parent directories", is_error=False)
        return
    for entry in entries:
        if PART_NAME.fullmatch(entry.name):
            yield ExcludedFile(entry.path, "the partial file of an interrupted download", is_error=False)
        elif entry.is_symlink() and not follows_links:
            yield ExcludedFile(entry.path, "a symbolic link", is_error=False)
        elif _is_directory(entry, follows_links):
            inside = ancestors | {(here.st_dev, here.st_ino)}
            yield from _walk(entry.path, f"{prefix}{entry.name}/", follows_links, inside)
        else:
            yield _entry(entry, prefix, follows_links)


def _sort_key(entry: os.DirEntry[str], follows_links: bool) -> str:
    return f"{entry.name}/" if _is_directory(entry, follows_links) else entry.name


def _is_directory(entry: os.DirEntry[str], follows_links: bool) -> bool:
    try:
        return entry.is_dir(follow_symlinks=follows_links)
    except OSError:
        return False


def _entry(entry: os.DirEntry[str], prefix: str, follows_links: bool) -> LocalFile | ExcludedFile:
    try:
        status = entry.stat(follow_symlinks=follows_links)
    except OSError as error:
        return ExcludedFile(entry.path, error.strerror or str(error), is_error=True)
    return _classify(entry.path, prefix + entry.name, status)


def _classify(path: str, relative: str, status: os.stat_result) -> LocalFile | ExcludedFile:
    if not stat.S_ISREG(status.st_mode):
        return ExcludedFile(path, "not a regular file", is_error=False)
    try:
        return LocalFile(path, name_of(relative), status.st_size, status.st_mtime_ns)
    except InvalidFileName as error:
        return ExcludedFile(path, str(error), is_error=True)
