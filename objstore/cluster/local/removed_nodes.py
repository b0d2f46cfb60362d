"""Nodes of a single-machine cluster that `objstore node remove` has taken out of the rings.

Their configuration and data stay in place, and the file DIR/etc/<node>/removed marks them. A marked node is neither
started nor reported. The marker applies only while no ring names the node, so adding a drive brings the node back. A
node without the marker is started even if it has no drives, because it may be waiting for its first one.
"""

from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.ring.formats.ring_file import RingFileError, load
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import Address

_MARK = "removed"
_TEXT = b"This node was removed from the rings and is not started. `objstore drive add` brings it back.\n"


def is_marked(directory: ClusterDirectory, node: str) -> bool:
    return presence.exists(_mark_of(directory, node))


def mark(directory: ClusterDirectory, node: str, fs: Fs) -> None:
    """Raises OSError."""
    fs.replace_file(str(_mark_of(directory, node)), _TEXT)


def unmark(directory: ClusterDirectory, node: str, fs: Fs) -> None:
    """Raises OSError."""
    fs.unlink(str(_mark_of(directory, node)))


def ring_addresses(directory: ClusterDirectory) -> set[Address] | None:
    """Returns the addresses of all devices in all rings, or None if a ring cannot be read."""
    try:
        rings = [load(path) for path in presence.matching(directory.etc, "*.ring.gz")]
    except RingFileError:
        return None
    return {(device.ip, device.port) for ring in rings for device in ring.devices if device is not None}


def _mark_of(directory: ClusterDirectory, node: str) -> Path:
    return directory.etc / node / _MARK
