"""Sampling of the data on a drive, to determine whether it was written with a cluster's hash secrets."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from pathlib import Path

from objstore.core.hashing import HashSecrets
from objstore.db.maintenance.check import names_in
from objstore.runtime.disk.fs import Fs
from objstore.storage.files import metadata

_FILES_CHECKED = 3
"""Number of files sampled for each kind of data. It is more than one, so that a stray file does not decide."""
_DATABASES = ("accounts/*/*/*/*.db", "containers/*/*/*/*.db")
_OBJECTS = ("objects/*/*/*/*.data", "objects-*/*/*/*/*.data")


def sampled(drive: Path, secrets: HashSecrets) -> Iterator[tuple[Path, bool]]:
    """Yields each sampled file and whether its stored name hashes to its path. Unreadable files are skipped."""
    for pattern in (*_DATABASES, *_OBJECTS):
        for file in islice(drive.glob(pattern), _FILES_CHECKED):
            try:
                if pattern in _DATABASES:
                    yield file, secrets.hash_path(*names_in(file)) == file.stem.partition("_")[0]
                else:
                    yield file, secrets.hash_path(*_object_names(file)) == file.parent.name
            except (OSError, ValueError, metadata.BadMetadata):
                continue


def foreign_file(drive: Path, secrets: HashSecrets) -> Path | None:
    """Returns a file of another cluster, but only if the sample has no file of this one, so that a few stray files do
    not disqualify a drive."""
    first = None
    for file, is_ours in sampled(drive, secrets):
        if is_ours:
            return None
        first = first or file
    return first


def _object_names(file: Path) -> tuple[str, str, str]:
    with file.open("rb") as opened:
        name = metadata.read(Fs(), opened.fileno(), lambda _: None).name
    account, container, obj = name.removeprefix("/").split("/", 2)
    return account, container, obj
