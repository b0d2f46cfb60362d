"""Damage markers, by which a drive remembers what it has stored and can no longer read.

    <drive>/damaged/<datadir>/<prefix>/<hash>/<name>       an empty file

The prefix is the first half of the hash, which the entries of a key share (core/hashing.py). The name is that of the
lost file or record. A drive with a marker never reports the data as absent. A marker ends with an intact copy, with a
later write of the same name, or when an operator accepts the loss. Empty directories are removed, so a healthy drive
pays for one failed lookup.
"""

import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress

from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

DIRECTORY = "damaged"
UNKNOWN_HASH, UNIDENTIFIED = "0" * 32, "unidentified"
"""The hash and the name of the marker of a drive that has lost data, and does not know which."""
_PREFIX_DIGITS = 16
_ADD_ATTEMPTS = 5


class DamageMarkers:
    """The markers of one data directory of a drive. Any process may use them. The methods raise OSError."""

    def __init__(self, fs: Fs, drive: str, datadir: str) -> None:
        self._fs = fs
        self._top = f"{drive}/{DIRECTORY}/{datadir}"

    def exist(self) -> bool:
        """Returns False if there is no marker. It is much faster than the other methods."""
        return presence.exists(self._top)

    def hashes(self) -> list[str]:
        """Returns the sorted hashes that may have markers."""
        return list(self.hashes_after(""))

    def hashes_after(self, start: str) -> Iterator[str]:
        """Lazily yields those of hashes() that are greater than `start`."""
        prefixes = (each for each in _names(self._top) if each >= start[:_PREFIX_DIGITS])
        return (each for prefix in prefixes for each in _names(f"{self._top}/{prefix}") if each > start)

    def of(self, hash_hex: str) -> list[str]:
        """Returns the sorted names of the markers of one hash."""
        return _names(self._directory(hash_hex)) if self.exist() else []

    def path(self, hash_hex: str, name: str) -> str:
        return f"{self._directory(hash_hex)}/{name}"

    def with_prefix_of(self, hash_hex: str) -> dict[str, list[str]]:
        """Returns the names of the markers of each hash that has the same prefix."""
        if not self.exist():
            return {}
        return {each: _names(self._directory(each)) for each in _names(os.path.dirname(self._directory(hash_hex)))}

    def add(self, hash_hex: str, names: Iterable[str]) -> None:
        """Creates markers durably. The caller must leave the damaged data in place if this fails."""
        for name in names:
            for attempts_left in reversed(range(_ADD_ATTEMPTS)):
                try:
                    self._add(self._directory(hash_hex), name)
                    break
                except FileNotFoundError:  # Another process has just removed an empty directory.
                    if not attempts_left:
                        raise

    @contextmanager
    def marking(self, hash_hex: str, names: Sequence[str]) -> Iterator[None]:
        """Creates markers before its block removes the data. It does so again afterwards, because another process
        may have found the data still in place, and ended them."""
        self.add(hash_hex, names)
        yield
        self.add(hash_hex, names)

    def _add(self, directory: str, name: str) -> None:
        self._fs.make_directories(directory)
        try:
            self._fs.create_file(f"{directory}/{name}", b"")
        except FileExistsError:
            self._fs.sync_directory(directory)

    def remove(self, hash_hex: str, names: Iterable[str]) -> None:
        """Ends markers durably. Whatever replaces them must already be durable."""
        directory = self._directory(hash_hex)
        for name in names:
            self._fs.unlink(f"{directory}/{name}")
        for _ in range(4):  # The directories of the hash, the prefix, the data directory, and all markers.
            if not self._fs.remove_directory(directory):
                break
            directory = os.path.dirname(directory)
        with suppress(FileNotFoundError):
            self._fs.sync_directory(directory)

    def _directory(self, hash_hex: str) -> str:
        return f"{self._top}/{hash_hex[:_PREFIX_DIGITS]}/{hash_hex}"


def marked_datadirs(drive: str) -> list[str]:
    """Returns the sorted data directories of a drive that may have markers. Raises OSError."""
    return _names(f"{drive}/{DIRECTORY}")


def _names(directory: str) -> list[str]:
    try:
        return sorted(os.listdir(directory))
    except FileNotFoundError, NotADirectoryError:
        return []
