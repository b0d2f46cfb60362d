"""Restores the damaged files of DIR/etc (cluster/etc_checksums.py) from the copies on the drives.

Any copy serves if it has the content with the recorded checksum. The damaged file is kept in DIR/etc.damaged-<time>.
"""

import os
import shutil
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.etc_checksums import RECORD_FILE, DamagedFile, digest_of
from objstore.cluster.recovery.drive_places import node_places
from objstore.cluster.recovery.etc_files import contents_of
from objstore.cluster.recovery.sealed_copy import SealedCopy, SealingSecret, UnusableCopy, read_copy
from objstore.core.errors import DomainError
from objstore.runtime.concurrency.timed_calls import call_on_drives
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import LINKED_DATA
from objstore.runtime.disk.fs import Fs

_DRIVES_S = 10.0


def restore_files(
    directory: ClusterDirectory,
    damaged: Sequence[DamagedFile],
    secrets: Sequence[SealingSecret],
    fs: Fs,
    given: Sequence[Path] = (),
) -> tuple[list[str], list[str]]:
    """Returns the messages for the files that it has restored, and for the others. `given` has further drives."""
    etc, aside = directory.etc, directory.root / f"etc.damaged-{time.time_ns() // 1_000_000}"
    intact = _intact_contents(damaged, [*given, *_drives_of(directory)], secrets)
    restored, failed = [], []
    for each in damaged:
        if each.name not in intact:
            failed.append(
                f"{each.describe(etc)}, and no drive has a copy of it that can be opened. Mount the drives, set "
                "OBJSTORE_RECOVERY_KEY, or put the file back from a backup. To accept the files as they are, delete "
                f"{etc / RECORD_FILE}."
            )
            continue
        try:
            is_kept = _keep(etc / each.name, aside / each.name)
            fs.replace_file(os.path.realpath(etc / each.name), intact[each.name], each.recorded.mode)
        except OSError as error:
            failed.append(f"{each.describe(etc)}, and cannot be replaced by its copy on the drives: {error.strerror}")
        else:
            kept = f"; the damaged file is now {aside / each.name}" if is_kept else ""
            restored.append(f"{each.describe(etc)}, and has been restored from the drives{kept}")
    return restored, failed


def _drives_of(directory: ClusterDirectory) -> list[Path]:
    """The files that name the drives may be the damaged ones."""
    usual = sorted([*directory.nodes.glob("*/*"), *directory.root.glob("drives/*")])
    try:
        return [*usual, *(path for node in node_places(directory) for path in node.paths)]
    except ConfigError, DomainError, OSError:
        return usual


def _intact_contents(
    damaged: Sequence[DamagedFile], drives: Iterable[Path], secrets: Sequence[SealingSecret]
) -> dict[str, bytes]:
    found: dict[str, bytes] = {}
    for files in _opened_copies(drives, secrets):
        for name, _, recorded in damaged:
            if name in files and digest_of(files[name]) == recorded.digest:
                found[name] = files[name]
        if len(found) == len(damaged):
            break
    return found


def _opened_copies(drives: Iterable[Path], secrets: Sequence[SealingSecret]) -> Iterator[Mapping[str, bytes]]:
    for copy in call_on_drives({str(drive): partial(_copy_on, drive) for drive in drives}, _DRIVES_S).values():
        with suppress(UnusableCopy):
            if copy is not None and (content := copy.unseal(secrets)) is not None:
                yield contents_of(content)


def _copy_on(drive: Path) -> SealedCopy | None:
    try:
        return read_copy(drive) or read_copy(drive / LINKED_DATA)
    except UnusableCopy, OSError:
        return None


def _keep(path: Path, target: Path) -> bool:
    """Copies what can be read of a damaged file, in case it was an edit after all. Returns whether it did."""
    try:
        if not presence.exists(path):
            return False
        target.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        target.touch(0o600)
        shutil.copyfile(path, target)
    except OSError:
        return False
    return True
