"""Drive labels: the cluster and the ring device that a drive belongs to, recorded on the drive itself.

    <drive>/identity/<ring>      one line: <cluster ID> <device name> <device id> <address> <replication address>

A drive has one label for each ring that names it. Swift and earlier releases ignore the directory. The rsync daemon's
check (cluster/rsyncd.py) reads the same line.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from objstore.ring.model import Device
from objstore.ring.places import Places, addresses_of, kind_of
from objstore.runtime.fs import Fs

DIRECTORY = "identity"
_LINE_CHARS_MAX = 2048


@dataclass(frozen=True, slots=True)
class Label:
    cluster: str
    name: str
    device_id: int
    addresses: tuple[str, str]

    @classmethod
    def of(cls, cluster: str, device: Device) -> Label:
        return cls(cluster, device.device, device.id, addresses_of(device))

    @property
    def place(self) -> str:
        return f"{self.addresses[0]}/{self.name}"

    def describes(self, device: Device) -> bool:
        """Either the id or the place identifies a device: set_info keeps the id, and a new ring keeps the place."""
        is_same_place = self.name == device.device and not set(self.addresses).isdisjoint(addresses_of(device))
        return is_same_place or self.device_id == device.id


def foreign_label(labels: Mapping[str, Label], cluster: str) -> Label | None:
    """A label that another cluster wrote."""
    return next((label for label in labels.values() if label.cluster != cluster), None)


def misplaced_label(labels: Mapping[str, Label], name: str, places: Places) -> Label | None:
    """A label which shows that the drive mounted under this name is another device of the cluster. Pure."""
    if name not in places.own_names:
        return None
    for ring_name, label in labels.items():
        ring = places.all_rings.get(ring_name)
        if ring is None:
            continue
        if ring_name in places.rings and name in ring.own:
            if not label.describes(ring.own[name]):
                return label
        # The label is of a ring that does not name this server's drive: of another kind, or of another policy.
        elif (label.addresses[0], label.name) in ring.places and not (label.name == name and name in ring.on_machine):
            return label
    return None


def read_labels(drive: Path | str) -> dict[str, Label]:
    """By ring name. A damaged label counts as absent. Raises OSError if the drive cannot be read."""
    try:
        names = sorted(os.listdir(f"{drive}/{DIRECTORY}"))
    except (FileNotFoundError, NotADirectoryError):
        return {}
    labels = {}
    for ring_name in names:
        if kind_of(ring_name) not in ("account", "container", "object"):
            continue
        try:
            with open(f"{drive}/{DIRECTORY}/{ring_name}", encoding="ascii") as file:
                cluster, name, device_id, address, replication, *_ = file.readline(_LINE_CHARS_MAX).split()
            labels[ring_name] = Label(cluster, name, int(device_id), (address, replication))
        except (ValueError, FileNotFoundError, IsADirectoryError):
            continue
    return labels


def write_label(fs: Fs, drive: Path | str, ring_name: str, label: Label) -> None:
    """Atomic and durable. Raises OSError."""
    directory = f"{drive}/{DIRECTORY}"
    try:
        # Only the last level: a drive whose directory is gone must not be created again.
        os.mkdir(directory)
    except FileExistsError:
        pass
    else:
        fs.sync_directory(str(drive))
    line = " ".join([label.cluster, label.name, str(label.device_id), *label.addresses])
    fs.replace_file(f"{directory}/{ring_name}", f"{line}\n".encode())


def remove_labels(fs: Fs, drive: Path) -> None:
    """The drive then takes on the identity of the place where it is used next. Raises OSError."""
    labels = read_labels(drive)
    for ring_name in labels:
        fs.unlink(f"{drive}/{DIRECTORY}/{ring_name}")
    if labels:
        fs.sync_directory(f"{drive}/{DIRECTORY}")
