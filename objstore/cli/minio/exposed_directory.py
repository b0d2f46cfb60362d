"""Takes a directory off the drives, where its secrets lie unsealed, once MINIO_KMS_SECRET_KEY is set.

The exposed directory stays the valid one until the drives have a sealed copy. A start that ends earlier therefore
changes nothing, and the next one copies the directory again.
"""

import shutil
from pathlib import Path

from objstore.cli.cluster.options.kms_key import VARIABLE
from objstore.cli.terminal import CommandError
from objstore.cluster.directory import ON_DRIVE, ClusterDirectory
from objstore.cluster.recovery.drive_places import node_places
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs

_LEFTOVER = f"{ON_DRIVE}.unsealed"


def copy_to(exposed: ClusterDirectory, target: ClusterDirectory) -> None:
    """Replaces the target with a copy of a stopped directory. Raises CommandError or ConfigError."""
    for path in (path for node in node_places(exposed) for path in node.paths):
        if path.resolve().is_relative_to(exposed.root):
            raise CommandError(
                f"{VARIABLE} needs the directory {exposed.root} off the drives, but it contains the drive "
                f"{path.name}; start without the variable, and drain and remove that drive"
            )
    try:
        shutil.rmtree(target.root, ignore_errors=True)
        target.root.mkdir(mode=0o700, parents=True)
        shutil.copytree(
            exposed.root,
            target.root,
            symlinks=True,
            ignore=lambda folder, _: [exposed.run.name] if Path(folder) == exposed.root else [],
            dirs_exist_ok=True,
        )
    except OSError as error:
        raise CommandError(f"cannot copy {exposed.root} to {target.root}: {error}") from None


def remove(exposed: ClusterDirectory) -> None:
    """Removes the directory in one step, because a part of it would look like a damaged one. Raises OSError."""
    remove_leftover(exposed.root.parent)
    Fs().rename_durable(str(exposed.root), str(exposed.root.with_name(_LEFTOVER)))
    remove_leftover(exposed.root.parent)


def remove_leftover(folder: Path) -> None:
    """Finishes an interrupted remove() in a folder. Raises OSError."""
    if presence.is_usable_dir(folder / _LEFTOVER):
        shutil.rmtree(folder / _LEFTOVER)
        Fs().sync_directory(str(folder))
