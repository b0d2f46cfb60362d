"""Validation of the drives that an operator gives for a node: sibling directories, preferably mount points.

Their common parent becomes the servers' `devices` setting, and each directory's name becomes its device name. The rsync
modules therefore reach the drives without symbolic links, which rsync refuses to follow. All checks run before the
cluster is changed.
"""

import os
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from objstore.cluster.local.drive_data import sample_files
from objstore.cluster.setup.init import InitError, check_directory
from objstore.core.errors import DomainError
from objstore.core.hashing import HashSecrets
from objstore.core.wire.identity import cluster_id
from objstore.ring.identity.drive_label import COPY_PATH, DriveLabel, foreign_label, read_labels
from objstore.runtime.config.comments import has_comment
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import is_safe_name
from objstore.runtime.disk.fs import Fs

_DRIVES_MAX = 1000


class DriveError(DomainError):
    """A drive cannot be used. The message names the drive, the cause and the next step. Nothing was changed."""


@dataclass(frozen=True, slots=True)
class NodeDrives:
    """The drives of one node.

    root: Their parent directory.
    is_mounted: True if each drive is a mount point, in which case the servers must refuse it while it is unmounted.
    """

    root: Path
    names: tuple[str, ...]
    is_mounted: bool

    @property
    def paths(self) -> list[Path]:
        return [self.root / name for name in self.names]

    def notes(self) -> list[str]:
        """Says where the data goes if the drives are plain directories, as after a typo or a forgotten mount."""
        if self.is_mounted:
            return []
        mount_point = next(filter(os.path.ismount, (self.root, *self.root.parents)), self.root.anchor)
        paths = ", ".join(map(str, self.paths))
        return [f"note: no drive is mounted at {paths}, so the data goes to the file system of {mount_point}"]


def prepare_drives(paths: Sequence[Path], fs: Fs) -> NodeDrives:
    """Validates the paths of a node's drives, and creates the directories that are missing. Raises DriveError."""
    if not 0 < len(paths) <= _DRIVES_MAX:
        raise DriveError(f"{len(paths)} drives: expected 1 to {_DRIVES_MAX}")
    # Do not resolve the last component, because the name that the operator gave is the device name.
    absolute = [Path(os.path.abspath(path.expanduser())) for path in paths]
    roots = sorted({str(path.parent.resolve()) for path in absolute})
    if len(roots) > 1:
        raise DriveError(
            f"the drives are in different directories ({', '.join(roots)}); mount all drives of a node under one "
            "directory, such as /srv/node/d1 and /srv/node/d2"
        )
    root = Path(roots[0])
    # The path becomes a setting in ini files, where a percent sign begins a reference.
    if (
        not roots[0].isprintable()
        or "%" in roots[0]
        or roots[0] != roots[0].strip()
        or has_comment("devices", roots[0])
    ):
        raise DriveError(f"{roots[0]!r}: expected a path without % and control characters, ' #' and ' ;'")
    names = tuple(path.name for path in absolute)
    if len(set(names)) != len(names):
        raise DriveError("a drive was given twice")
    for path in absolute:
        _check(root / path.name, fs)
    mounted = [os.path.ismount(root / name) for name in names]
    if any(mounted) and not all(mounted):
        bare = root / names[mounted.index(False)]
        raise DriveError(f"{bare}: nothing is mounted there, although other drives are mount points; mount it first")
    return NodeDrives(root, names, all(mounted))


def check_data(drives: NodeDrives, secrets: HashSecrets) -> None:
    """Raises DriveError if a drive has a label or data of another cluster, and OSError if it cannot be read."""
    for path in drives.paths:
        foreign = next((file for file, is_ours in sample_files(path, secrets) if not is_ours), None)
        if foreign is not None:
            raise DriveError(
                f"{path}: holds data of another cluster ({foreign.relative_to(path)} was written with other hash "
                f"secrets); {_way_back(path)}"
            )
        label = foreign_label(read_labels(path), cluster_id(secrets))
        if label is not None:
            raise DriveError(
                f"{path}: is the drive {label.place} of another cluster ({label.cluster}); {_way_back(path)}"
            )


def check_unused(path: Path, is_in_use: Callable[[DriveLabel], bool]) -> None:
    """Raises DriveError if this cluster uses a new drive at another place, and OSError if the drive cannot be read."""
    label = next(filter(is_in_use, read_labels(path).values()), None)
    if label is not None:
        raise DriveError(
            f"{path}: is the drive {label.place}, which this cluster still uses; mount it at its own place, or take it "
            "out of the rings first: objstore drive remove"
        )


def _way_back(path: Path) -> str:
    """Returns the next step for a drive of another cluster, which may be one whose directory was lost."""
    if presence.exists(path / COPY_PATH):
        return "choose another drive, or restore that cluster in an empty DIR with: objstore up DIR --drives PATH ..."
    return (
        "choose another drive, or restore that cluster's DIR/etc from a backup; without one, objstore rescue copies "
        "its objects"
    )


def _check(path: Path, fs: Fs) -> None:
    if not is_safe_name(path.name):
        raise DriveError(
            f"{path}: the directory name is the drive's name, and may contain only letters, digits and any of _.-~"
        )
    if presence.is_symlink(path):
        raise DriveError(
            f"{path}: is a symbolic link, which rsync does not follow; use {path.resolve()} instead, or mount it"
        )
    try:
        check_directory(path, fs)
    except InitError as error:
        raise DriveError(str(error)) from None
    except OSError as error:
        raise DriveError(f"{path}: cannot be used ({error.strerror})") from None
