"""Damage markers, by which a drive remembers what it has stored and can no longer read.

    <drive>/damaged/<datadir>/<hash>/<name>       an empty file

The name is that of the lost file or record. A drive with a marker never reports the data as absent. A marker does not
expire: it ends with an intact copy, with a later write of the same name, or when an operator accepts the loss. Empty
directories are removed, so a healthy drive pays for one failed lookup. Earlier releases and Swift ignore the directory.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress

from objstore.runtime.disk.fs import Fs

DIRECTORY = "damaged"
_ADD_ATTEMPTS = 5


class DamageMarkers:
    """The markers of one data directory of a drive. Any process may use them. The methods raise OSError."""

    def __init__(self, fs: Fs, drive: str, datadir: str) -> None:
        self._fs = fs
        self._top = f"{drive}/{DIRECTORY}/{datadir}"

    def exist(self) -> bool:
        """Returns False if there is no marker. It is much faster than the other methods."""
        return os.access(self._top, os.F_OK)

    def hashes(self) -> list[str]:
        """Returns the sorted hashes that may have markers."""
        return _names(self._top)

    def of(self, hash_hex: str) -> list[str]:
        """Returns the sorted names of the markers of one hash."""
        return _names(f"{self._top}/{hash_hex}") if self.exist() else []

    def add(self, hash_hex: str, names: Iterable[str]) -> None:
        """Creates markers durably. The caller must leave the damaged data in place if this fails."""
        for name in names:
            for attempts_left in reversed(range(_ADD_ATTEMPTS)):
                try:
                    self._add(f"{self._top}/{hash_hex}", name)
                    break
                except FileNotFoundError:  # Another process has just removed an empty directory.
                    if not attempts_left:
                        raise

    def _add(self, directory: str, name: str) -> None:
        self._fs.make_directories(directory)
        try:
            self._fs.create_file(f"{directory}/{name}", b"")
        except FileExistsError:
            self._fs.sync_directory(directory)

    def remove(self, hash_hex: str, names: Iterable[str]) -> None:
        """Ends markers durably. Whatever replaces them must already be durable."""
        directory = f"{self._top}/{hash_hex}"
        for name in names:
            self._fs.unlink(f"{directory}/{name}")
        for _ in range(3):  # The directories of the hash, of the data directory, and of all markers.
            if not self._fs.remove_directory(directory):
                break
            directory = os.path.dirname(directory)
        with suppress(FileNotFoundError):
            self._fs.sync_directory(directory)


def marked_datadirs(drive: str) -> list[str]:
    """Returns the sorted data directories of a drive that may have markers. Raises OSError."""
    return _names(f"{drive}/{DIRECTORY}")


def _names(directory: str) -> list[str]:
    try:
        return sorted(os.listdir(directory))
    except (FileNotFoundError, NotADirectoryError):
        return []
