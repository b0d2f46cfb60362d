"""The drives of a single-machine cluster that are mounted anywhere, for `objstore up DIR --drives PATH…`.

    DIR/nodes/n1/<name> -> PATH/objstore-data

The servers see the links as ordinary drives. The data is in a subdirectory, so the link dangles while the drive is not
mounted, and nothing is written to the empty mount point. That holds for mount points and for directories inside them
alike. These clusters replicate without rsync, which does not follow links.
"""

import os
from collections.abc import Collection, Sequence
from itertools import count
from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.setup.drives import DriveError, NodeDrives, check_data
from objstore.cluster.setup.init import InitError, check_directory
from objstore.core.hashing import HashSecrets
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import LINKED_DATA, is_safe_name
from objstore.runtime.disk.fs import Fs

_DRIVES_MAX = 1000
_NO_CLUSTER = HashSecrets(b"no cluster", b"has these secrets")


def prepare(paths: Sequence[Path], fs: Fs) -> tuple[tuple[str, Path], ...]:
    """Checks the drives of a new cluster, and returns the name and the data directory of each. Raises DriveError."""
    if not 0 < len(paths) <= _DRIVES_MAX:
        raise DriveError(f"{len(paths)} drives: expected 1 to {_DRIVES_MAX}")
    found: dict[str, Path] = {}
    for path in paths:
        data = data_directory(path)
        if data in found.values():
            raise DriveError(f"{path}: this drive was given twice")
        found[name_for(data, found)] = data
    for data in found.values():
        create(data, fs)
        try:
            check_data(NodeDrives(data.parent, (data.name,), is_mounted=False), _NO_CLUSTER)
        except OSError as error:
            raise DriveError(f"{data}: cannot be read ({error.strerror})") from None
    return tuple(found.items())


def data_directory(path: Path) -> Path:
    """Returns the directory that holds the data of the drive at `path`."""
    return Path(os.path.realpath(path.expanduser())) / LINKED_DATA


def name_for(data: Path, taken: Collection[str]) -> str:
    """Returns the last component of the drive's path if it can be a drive's name, and otherwise d1, d2 and so on."""
    own = data.parent.name
    if is_safe_name(own) and not own.startswith((".", "-")) and own not in taken:
        return own
    return next(name for number in count(len(taken) + 1) if (name := f"d{number}") not in taken)


def create(data: Path, fs: Fs) -> None:
    """Creates a drive's data directory and checks its file system. Raises DriveError."""
    try:
        check_directory(data, fs)
    except InitError as error:
        raise DriveError(str(error)) from None
    except OSError as error:
        raise DriveError(f"{data}: cannot be used ({error.strerror})") from None


def links(directory: ClusterDirectory) -> dict[Path, Path]:
    """Returns the data directory of every linked drive, by the path of its link."""
    found = {link: link.readlink() for link in sorted(directory.nodes.glob("*/*")) if presence.is_symlink(link)}
    # A node of a multi-node cluster has links only if its drives have moved (cluster/recovery/drive_places.py).
    return {
        link: data
        for link, data in found.items()
        if data.name == LINKED_DATA or presence.exists(directory.members_file)
    }
