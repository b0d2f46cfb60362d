"""Drive labels: the cluster and the ring device that a drive belongs to, recorded on the drive itself.

    <drive>/identity/<ring>      one line: <cluster ID> <device name> <device id> <address> <replication address> <CRC>

A drive has one label for each ring that names it. The rsync daemon's check (cluster/local/rsyncd.py) reads the same
line. The CRC-32 of the other fields, as 8 hex digits, keeps a damaged label from passing for another cluster's.
"""

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from zlib import crc32

from objstore.ring.identity.places import Places, addresses_of, kind_of
from objstore.ring.model import Device
from objstore.runtime.disk.bad_blocks import beginning_around
from objstore.runtime.disk.fs import Fs

DIRECTORY = "identity"
COPY_PATH = "configuration/sealed"
"""The copy of its node's configuration that a drive carries beside the labels (cluster/recovery/)."""
_LINE_CHARS_MAX = 2048
_NODE_IN_COPY = re.compile(rb'"node": "([0-9a-f]{16})"')


@dataclass(frozen=True, slots=True)
class DriveLabel:
    cluster: str
    name: str
    device_id: int
    addresses: tuple[str, str]
    has_checksum: bool = field(default=True, compare=False)

    @classmethod
    def of(cls, cluster: str, device: Device) -> DriveLabel:
        return cls(cluster, device.device, device.id, addresses_of(device))

    @property
    def place(self) -> str:
        return f"{self.addresses[0]}/{self.name}"

    def describes(self, device: Device) -> bool:
        """Returns whether the id or the place matches. set_info keeps a drive's id, and a new ring keeps its place."""
        is_same_place = self.name == device.device and not set(self.addresses).isdisjoint(addresses_of(device))
        return is_same_place or self.device_id == device.id


def foreign_label(labels: Mapping[str, DriveLabel], cluster: str) -> DriveLabel | None:
    """Returns a label that another cluster wrote, if there is one."""
    return next((label for label in labels.values() if label.cluster != cluster), None)


def misplaced_label(labels: Mapping[str, DriveLabel], name: str, places: Places) -> DriveLabel | None:
    """Returns a label which shows that the drive mounted under this name is another drive of the cluster, if any."""
    if name not in places.own_names:
        return None
    for ring_name, label in labels.items():
        ring = places.all_rings.get(ring_name)
        if ring is None:
            continue
        if ring_name in places.rings and name in ring.own:
            if not label.describes(ring.own[name]):
                return label
        # The label's ring does not name this server's drive, because it is of another kind or another policy.
        elif (label.addresses[0], label.name) in ring.places and not (label.name == name and name in ring.on_machine):
            return label
    return None


def has_other_id(labels: Mapping[str, DriveLabel], name: str, places: Places) -> bool:
    """Returns whether the rings give the drive under this name another id than its labels do.

    Such a label fits by its place alone, which proves nothing if two nodes have swapped their addresses.
    """
    own = ((labels[ring_name], ring.own.get(name)) for ring_name, ring in places.rings.items() if ring_name in labels)
    return any(device is not None and device.id != label.device_id for label, device in own)


def read_labels(drive: Path | str) -> dict[str, DriveLabel]:
    """Returns a drive's labels by ring name, without damaged ones. Raises OSError if the drive cannot be read."""
    try:
        names = sorted(os.listdir(f"{drive}/{DIRECTORY}"))
    except FileNotFoundError, NotADirectoryError:
        return {}
    labels = {}
    for ring_name in names:
        if kind_of(ring_name) not in ("account", "container", "object"):
            continue
        try:
            line = beginning_around(f"{drive}/{DIRECTORY}/{ring_name}", _LINE_CHARS_MAX).partition(b"\n")[0]
            cluster, name, device_id, address, replication, *more = fields = line.decode("ascii").split()
            if not more or more[0] == _checksum(fields[:5]):
                labels[ring_name] = DriveLabel(cluster, name, int(device_id), (address, replication), bool(more))
        except ValueError, FileNotFoundError, IsADirectoryError:
            continue
    return labels


def node_of_copy(drive: Path) -> str:
    """Returns the member's id in the header of a drive's copy of the configuration, or "". Raises OSError.

    The copy is not verified, because damage cannot turn one random id into another.
    """
    try:
        found = _NODE_IN_COPY.search(beginning_around(f"{drive}/{COPY_PATH}", _LINE_CHARS_MAX))
    except FileNotFoundError, NotADirectoryError, IsADirectoryError:
        return ""
    return found[1].decode() if found else ""


def write_label(fs: Fs, drive: Path | str, ring_name: str, label: DriveLabel) -> None:
    """Writes a label atomically and durably. Raises OSError."""
    directory = f"{drive}/{DIRECTORY}"
    try:
        # Only the last level is created, so that the directory of a missing drive is not created again.
        os.mkdir(directory)
    except FileExistsError:
        pass
    else:
        fs.sync_directory(str(drive))
    fields = [label.cluster, label.name, str(label.device_id), *label.addresses]
    fs.replace_file(f"{directory}/{ring_name}", f"{' '.join(fields)} {_checksum(fields)}\n".encode())


def _checksum(fields: list[str]) -> str:
    return f"{crc32(' '.join(fields).encode()):08x}"


def remove_labels(fs: Fs, drive: Path) -> None:
    """Removes all labels, so that the drive adopts the identity of the place where it is used next. Raises OSError."""
    labels = read_labels(drive)
    for ring_name in labels:
        fs.unlink(f"{drive}/{DIRECTORY}/{ring_name}")
    if labels:
        fs.sync_directory(f"{drive}/{DIRECTORY}")
