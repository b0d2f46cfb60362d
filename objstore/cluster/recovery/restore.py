"""The replacement of a missing or outdated DIR/etc with the newest copy on the drives.

An older copy is never used while a newer one is intact, even if only the older one can be opened. The files are
written to a draft that is renamed to DIR/etc, so a crash leaves the old state or the new one. An outdated DIR/etc is
kept under another name.
"""

import shutil
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from objstore.cluster.agent.client import connect
from objstore.cluster.agent.succession import jump_version
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.recovery.drive_copies import mark_as_deliberate
from objstore.cluster.recovery.etc_files import extract
from objstore.cluster.recovery.sealed_copy import CopyHeader, SealedCopy, SealingSecret, UnusableCopy, read_copy
from objstore.cluster.recovery.survey import FoundDrive
from objstore.cluster.state.members import ClusterMember
from objstore.cluster.state.ring_install import InstalledRings
from objstore.cluster.state.ring_manifest import RingSet
from objstore.core.errors import DomainError
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.disk.fs import Fs
from objstore.storage.db.usage_ledger import UsageLedger

_DRAFT = ".restore"
_PEERS_S = 5.0


class RestoreError(DomainError):
    """The configuration cannot be restored, and nothing was changed. The message is one line for the user."""


class WrongSecret(RestoreError):
    """None of the given secrets opens the newest copy. `kinds` names the kinds of secret that would."""

    def __init__(self, drive: Path, kinds: Sequence[str]) -> None:
        super().__init__(f"{drive}: no given secret opens its copy of the configuration")
        self.drive = drive
        self.kinds = kinds


def written_at(header: CopyHeader) -> str:
    return datetime.fromtimestamp(header.generation / 1e6, UTC).strftime("%Y-%m-%d %H:%M:%S UTC")


def check_one_origin(drives: Mapping[Path, FoundDrive]) -> None:
    """Raises RestoreError if the drives are of several clusters or nodes, or if a later release has used one."""
    for path, drive in drives.items():
        if drive.has_later_format:
            raise RestoreError(f"{path}: {drive.problem}; start this cluster with that release")
    groups: dict[tuple[str, str], list[str]] = {}
    for path, drive in drives.items():
        if drive.copy is not None:
            groups.setdefault((drive.copy.cluster, drive.copy.node), []).append(str(path))
    if len(groups) > 1:
        what = "clusters" if len({cluster for cluster, _ in groups}) > 1 else "nodes"
        listed = "; ".join(" ".join(paths) for paths in groups.values())
        raise RestoreError(f"these drives belong to different {what} ({listed}); name only those of one in --drives")


def open_newest(
    drives: Mapping[Path, FoundDrive], secrets: Sequence[SealingSecret], warn: Callable[[str], None]
) -> tuple[CopyHeader, bytes]:
    """Returns the header and the content of the newest copy that is intact. Raises RestoreError."""
    generations = {path: drive.copy.generation for path, drive in drives.items() if drive.copy is not None}
    refused: tuple[Path, SealedCopy] | None = None
    for path in sorted(generations, key=generations.__getitem__, reverse=True):
        if refused and generations[path] < refused[1].header.generation:
            break
        try:
            copy = read_copy(Path(drives[path].data))
            if copy is not None and (content := copy.unseal(secrets)) is not None:
                return copy.header, content
            if copy is not None and refused is None:
                refused = path, copy
        except UnusableCopy as error:
            warn(f"{path}: its copy of the configuration {error}, and is ignored")
        except OSError as error:
            warn(f"{path}: its copy of the configuration cannot be read ({error.strerror}), and is ignored")
    if refused:
        raise WrongSecret(refused[0], list(refused[1].keys))
    raise RestoreError("no drive has an intact copy of the configuration; restore DIR/etc from a backup")


def install(directory: ClusterDirectory, content: bytes, fs: Fs) -> Path | None:
    """Makes a copy's content DIR/etc, and returns the new name of the previous DIR/etc, if there was one.

    Raises UnusableCopy or OSError.
    """
    draft = directory.root / _DRAFT
    shutil.rmtree(draft, ignore_errors=True)
    draft.mkdir(mode=0o700)
    try:
        extract(content, draft, fs)
        UsageLedger(directory.usage_ledger).note_if_missing()
        previous = set_aside(directory, fs) if directory.exists else None
        draft.chmod(0o755)
        fs.rename_durable(str(draft), str(directory.etc))
    finally:
        shutil.rmtree(draft, ignore_errors=True)
    return previous


def save_beside(directory: ClusterDirectory, header: CopyHeader, content: bytes, fs: Fs) -> Path:
    """Writes a copy's content to a folder beside DIR/etc, and returns it. Raises UnusableCopy or OSError."""
    path = directory.root / f"etc.diverged-{header.generation // 1000}"
    path.mkdir(mode=0o700, exist_ok=True)
    extract(content, path, fs)
    fs.sync_directory(str(directory.root))
    return path


def set_aside(directory: ClusterDirectory, fs: Fs) -> Path:
    """Renames DIR/etc, and returns its new path. Raises OSError."""
    path = directory.root / f"etc.replaced-{time.time_ns() // 1_000_000}"
    fs.rename_durable(str(directory.etc), str(path))
    mark_as_deliberate(path, fs)
    return path


def adopt_newer_rings(directory: ClusterDirectory, fs: Fs) -> str:
    """Makes a restored ring coordinator continue from any newer rings of the running nodes, because it would otherwise
    have to overrule them. Other nodes receive their rings from the coordinator. Returns a message, or ""."""
    client = connect(directory)
    if not client.is_coordinator:
        return ""

    def rings_of(node: ClusterMember) -> RingSet | None:
        with suppress(DomainError, OSError):
            return client.rings_of(node)
        return None

    calls = {node.name: partial(rings_of, node) for node in client.most_recent()}
    found = {name: rings for name, rings in call_with_timeout(calls, _PEERS_S).items() if rings is not None}
    source = max(found, key=lambda name: found[name].version, default="")
    installed = InstalledRings(directory.etc, fs)
    if not source or found[source].version <= installed.state().version:
        return ""
    installed.install(found[source], is_forced=True)
    jump_version(directory.etc, fs)
    RingCoordinator(directory.etc, fs).rebuild_from_rings()
    return f"adopted the newer rings of {source}"
