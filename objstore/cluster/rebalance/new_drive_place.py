"""Finds the place of a new drive from the name or the path that an operator has typed. Nothing is changed.

    the node's drives are               the new drive is                        its directory
    links (setup/linked_drives.py)      any path                                must exist
    siblings, such as /srv/node/d1      a sibling, by its name or its path      must exist
    folders in DIR                      a sibling, by its name or its path      is created

A typo or a forgotten mount must not put data on the system's disk, or two replicas on one disk.
"""

import os
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.rebalance.usage import DRIVE_S
from objstore.cluster.setup import drive_weights, linked_drives
from objstore.cluster.setup.drives import DriveError
from objstore.runtime.concurrency.timed_calls import call_on_drives
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import LINKED_DATA, is_safe_name
from objstore.runtime.disk.minio_drives import OWN_FOLDER


@dataclass(frozen=True, slots=True)
class DrivePlace:
    """A drive of a node.

    path: Where the servers reach it, in their `devices` directory.
    data: The directory for its data. It differs from `path` if that is a link, or will be one.
    """

    path: Path
    data: Path

    @property
    def is_linked(self) -> bool:
        return self.data != self.path

    @property
    def root(self) -> Path:
        """The directory by which the operator knows the drive."""
        return root_of(self.data)


@dataclass(frozen=True, slots=True)
class NodeDrivePlaces:
    """The drives of one node. Methods raise DriveError or OSError.

    links: The data directory of each linked drive, by the path of its link.
    used: The names that the node's drives have in the rings.
    """

    directory: ClusterDirectory
    node: str
    devices: Path
    links: Mapping[Path, Path]
    used: Collection[str]

    def named(self, name: str) -> DrivePlace:
        path = self.devices / safe_name(name)
        return DrivePlace(path, self.links.get(path, path))

    def known(self, text: str) -> DrivePlace | None:
        """Returns the place for a name, a sibling's path or a linked drive's path, and None for any other path."""
        if "/" not in text:
            return self.named(text)
        if not (os.path.isabs(text) and text.isprintable()):
            raise DriveError(f"{text!r:.200}: expected the full path on {self.node}, such as /mnt/e")
        path = Path(os.path.normpath(text))
        if os.path.realpath(path.parent) == os.path.realpath(self.devices):
            return self.named(path.name)
        real = Path(os.path.realpath(text))
        found = (link for link, data in self.links.items() if real in (data, data.parent, root_of(data)))
        return next((self.named(link.name) for link in found), None)

    def for_new(self, text: str, name: str = "", reserved: Collection[str] = ()) -> DrivePlace:
        """Returns the place of a new drive, which check() has yet to accept.

        name: The name that an earlier call has chosen for this path, or "".
        reserved: The names of other drives that are being added.
        """
        place = self.known(text)
        if place is None:
            if not self.links:
                raise DriveError(f"{text}: drives of {self.node} are directories of {self.devices}")
            data, taken = linked_drives.data_directory(Path(text)), {*os.listdir(self.devices), *self.used}
            free = name if name and name not in taken else linked_drives.name_for(data, {*taken, *reserved})
            place = DrivePlace(self.named(free).path, data)
        if name not in ("", place.path.name):
            raise DriveError(f"{text}: the drives of {self.node} have changed since the plan; plan again")
        return place

    def check(self, new: DrivePlace) -> None:
        """Raises DriveError unless a drive seems to be at the place."""
        if not presence.is_dir(new.root):
            if self.links and not new.is_linked:
                raise DriveError(
                    f"{new.path.name}: {self.node} has no such drive; give the path at which the new drive is mounted, "
                    f"such as /mnt/{new.path.name}"
                )
            if new.is_linked or self.directory.root not in new.path.parents:
                raise DriveError(f"{new.root}: the directory does not exist on {self.node}; mount the drive there")
        others = self._others(new)
        for outer in (self.directory.etc, self.directory.nodes, *(each.data for each in others)):
            if new.is_linked and new.root.is_relative_to(outer) and not os.path.ismount(new.root):
                raise DriveError(f"{new.root}: is inside {outer}, which the cluster already uses")
        if is_bare(new.root, [each.data for each in others], self.directory):
            raise DriveError(f"{new.root}: nothing is mounted there; mount the drive first")
        for other in self._sharing(new):
            if os.path.ismount(other.root) and not os.path.ismount(new.root):
                raise DriveError(
                    f"{new.root}: is on the drive {self.node}/{other.path.name}, and would fail with it; mount a new "
                    "drive there"
                )

    def weight(self, new: DrivePlace) -> int | None:
        """Returns a new drive's weight by size, or None if it has no file system of its own."""
        if not new.is_linked:
            return drive_weights.dedicated_drive_weight(new.path)
        return None if self._sharing(new) else drive_weights.in_order([new.root])[0]

    def _others(self, new: DrivePlace) -> list[DrivePlace]:
        return [self.named(name) for name in sorted(self.used) if name != new.path.name]

    def _sharing(self, new: DrivePlace) -> list[DrivePlace]:
        """Returns the node's drives that are on the file system of a new one."""
        others = self._others(new)
        found = _file_systems([new.root, *(each.data for each in others)])
        return [each for each in others if each.data in found and found[each.data] == found.get(new.root)]


def safe_name(name: str) -> str:
    """Returns a drive's name, which may come from another node. Raises DriveError for an unsafe one."""
    if not is_safe_name(name):
        raise DriveError(f"{name!r:.80}: expected the name of a drive: letters, digits and any of _.-~")
    return name


def root_of(data: Path) -> Path:
    """Returns the directory that the operator gave for the drive with this data directory."""
    if data.name != LINKED_DATA:
        return data
    return data.parent.parent if data.parent.name == OWN_FOLDER else data.parent


def is_bare(path: Path, others: Iterable[Path], directory: ClusterDirectory) -> bool:
    """Returns whether a path, which need not exist, looks like an empty mount point.

    It does if it is on the file system of the system or of DIR, while the node's other drives are not.
    """
    here = next(each for each in (path, *path.parents) if presence.exists(each)).stat().st_dev
    used, is_on_system = _file_systems(others).values(), here in (os.stat("/").st_dev, directory.root.stat().st_dev)
    return is_on_system and bool(used) and here not in used and not os.path.ismount(path)


def _file_systems(paths: Iterable[Path]) -> dict[Path, int]:
    """Returns the device number of each path. A drive that has failed or hangs is left out."""
    calls = {str(path): path for path in paths}
    found = call_on_drives({key: partial(_file_system, path) for key, path in calls.items()}, DRIVE_S)
    return {calls[key]: device for key, device in found.items() if device is not None}


def _file_system(path: Path) -> int | None:
    try:
        return path.stat().st_dev
    except OSError:
        return None
