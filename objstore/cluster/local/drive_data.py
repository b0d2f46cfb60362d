"""Sampling of the data on a drive, to determine whether it was written with a cluster's hash secrets."""

from collections.abc import Iterator
from itertools import islice
from pathlib import Path

from objstore.core.hashing import HashSecrets
from objstore.storage.db.maintenance.check import names_in
from objstore.storage.inspection import sample_names

_FILES_CHECKED = 3
"""Number of files sampled for each kind of data. It is more than one, so that a stray file does not decide."""
_DATABASES = ("accounts/*/*/*/*.db", "containers/*/*/*/*.db")


def sample_files(drive: Path, secrets: HashSecrets) -> Iterator[tuple[Path, bool]]:
    """Yields each sampled file and whether its stored name hashes to its path. Unreadable files are skipped."""
    for pattern in _DATABASES:
        for file in islice(drive.glob(pattern), _FILES_CHECKED):
            try:
                yield file, secrets.hash_path(*names_in(file)) == file.stem.partition("_")[0]
            except OSError, ValueError:
                continue
    for file, name, hash_hex in sample_names(drive, _FILES_CHECKED):
        try:
            account, container, obj = name.removeprefix("/").split("/", 2)
            yield file, secrets.hash_path(account, container, obj) == hash_hex
        except ValueError:
            continue


def foreign_file(drive: Path, secrets: HashSecrets) -> Path | None:
    """Returns a file of another cluster, but only if the sample has no file of this one, so that a few stray files do
    not disqualify a drive."""
    first = None
    for file, is_ours in sample_files(drive, secrets):
        if is_ours:
            return None
        first = first or file
    return first
