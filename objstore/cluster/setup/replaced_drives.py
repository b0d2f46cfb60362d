"""Takes a new drive into service in the place of another, so that it is stale until it has been backfilled."""

import os
from contextlib import suppress
from pathlib import Path

from objstore.backend.consistency.sync_state import distrust, forget, mark_stale
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import recon_directories
from objstore.cluster.setup.linked_drives import links
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import LINKED_DATA
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.minio_drives import OWN_FOLDER, minio_refusal


def adopt_replacements(directory: ClusterDirectory) -> None:
    """Creates the data directory on each empty file system that was mounted in the place of a drive.

    A drive for which this fails stays missing, which the cluster tolerates and the status reports.
    """
    for link in links(directory):
        adopt_replacement(link, directory)


def adopt_replacement(link: Path, directory: ClusterDirectory | None = None) -> bool:
    """Does the same for one drive, and returns whether it was replaced. Other paths than links are left alone.

    directory: The directory that has the link, and that records the old drive's absence.
    """
    with suppress(ConfigError, OSError):
        if has_replacement(link):
            data = link.readlink()
            if directory is not None:
                record_absence(directory, link.parent.name, link.name, Fs())
            Fs().make_directories(str(data.parent))
            create_stale(data, Fs())
            return True
    return False


def has_replacement(link: Path) -> bool:
    """Returns whether an empty file system is mounted in the place of a linked drive."""
    with suppress(OSError):
        data = link.readlink()
        mount_point = data.parent.parent if data.parent.name == OWN_FOLDER else data.parent
        is_empty = data.name == LINKED_DATA and os.path.ismount(mount_point) and not presence.lexists(data)
        return is_empty and not minio_refusal(mount_point)
    return False


def record_absence(directory: ClusterDirectory, node: str, drive: str, fs: Fs) -> None:
    """Lets a node tell the next drive in this place from an added one, even if it has no record of the old drive.

    It has none before its first start, or after the loss of its cache. Raises ConfigError or OSError.
    """
    distrust(fs, _records(directory, node), drive, _datadirs(directory))


def record_addition(directory: ClusterDirectory, node: str, drive: str, fs: Fs) -> None:
    """Keeps a node from taking a stale, added drive for the replacement of an earlier one of its name.

    Raises ConfigError or OSError.
    """
    forget(fs, _records(directory, node), drive, _datadirs(directory))


def _records(directory: ClusterDirectory, node: str) -> Path:
    return recon_directories(directory).get(node, directory.cache(node))


def _datadirs(directory: ClusterDirectory) -> list[str]:
    return ["accounts", "containers", *(each.directory("objects") for each in load_cluster(directory.etc).policies)]


def create_stale(data: Path, fs: Fs) -> None:
    """Creates the data directory of a drive that replaces another, so that no server ever finds it in sync. Raises
    OSError."""
    draft = data.with_name(f".{data.name}.new")
    draft.mkdir(mode=0o700, exist_ok=True)
    mark_stale(fs, draft)
    fs.rename_durable(str(draft), str(data))
