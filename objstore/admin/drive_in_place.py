"""Takes a new drive into use at the place of a failed one, for `objstore drive replace` and the console.

The rings stay as they are, and nothing is deleted. Only the drive's directory is created, which the servers never
do, because its place may be the empty mount point of a drive that is merely not mounted.
"""

import os
from dataclasses import dataclass
from pathlib import Path

from objstore.admin import journal
from objstore.admin.drive_changes import ChangeRequest
from objstore.admin.rings import RingAdmin
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.identity import drive_problem, inspecting_guards
from objstore.cluster.rebalance.new_drive_place import is_bare, root_of
from objstore.cluster.recovery.drive_places import NodePlaces, node_places, restore_links
from objstore.cluster.setup import linked_drives, replaced_drives
from objstore.cluster.setup.drives import DriveError
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import LINKED_DATA, is_mounted
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.minio_drives import minio_refusal


@dataclass(frozen=True, slots=True)
class InPlaceOutcome:
    """is_new: The drive was not in use before. message: What follows, for the operator."""

    is_new: bool
    message: str


def is_in_place(rings: RingAdmin, request: ChangeRequest) -> bool:
    """Returns whether a request replaces a drive, and names no new one or the place of the old one."""
    if request.action != "replace" or not request.by:
        return request.action == "replace"
    node = _local_node(rings, request.node)
    old = node and _named(node, request.drive)
    return node is not None and old is not None and old == _named(node, request.by)


def replace_in_place(rings: RingAdmin, request: ChangeRequest, author: str, *, is_dry: bool) -> InPlaceOutcome:
    """Raises DriveError, and the errors of RingAdmin."""
    directory, node = rings.directory, _local_node(rings, request.node)
    if node is None:
        raise DriveError(f"{request.node}: run this command on that node, with its directory")
    if not is_dry:
        restore_links(directory, [node], Fs(), replaces=False)
    drive = _named(node, request.drive)
    if drive is None:
        raise DriveError(f"{request.drive}: is not a drive of {node.name}, which has {', '.join(node.drives)}")
    data = Path(os.path.realpath(drive))
    _check_mounted(directory, node, drive, data)
    is_new = not presence.is_usable_dir(data)
    if is_new and (refusal := minio_refusal(data)):
        raise DriveError(refusal)
    if is_new and not is_dry:
        linked_drives.create(data.parent, Fs())
        replaced_drives.record_absence(directory, node.name, drive.name, Fs())
        replaced_drives.create_stale(data, Fs())
        journal.note(directory, author, "drive", "replace", node.name, drive.name)
    if problem := drive_problem(inspecting_guards(node.servers), drive.name):
        raise DriveError(problem)
    name, place = f"{node.name}/{drive.name}", root_of(data)
    if not is_new:
        return InPlaceOutcome(
            False, f"{name} is already in use at {place}; to move it to another drive, name that as NEW"
        )
    text = f"replication {'would' if is_dry else 'will'} fill the new {name} at {place}"
    has_single_replicas = any(ring.replica_count < 2 for ring in rings.rings.values())
    return InPlaceOutcome(
        True, text + "; data that had its only replica on the old drive is lost" * has_single_replicas
    )


def _local_node(rings: RingAdmin, name: str) -> NodePlaces | None:
    name = rings.node(name).name
    return next((node for node in node_places(rings.directory) if node.name == name), None)


def _named(node: NodePlaces, text: str) -> Path | None:
    """Returns the drive that has this name or is at this full path."""
    if not os.path.isabs(text):
        return next((path for path in node.paths if path.name == text), None)
    wanted = root_of(Path(os.path.realpath(text)))
    return next((path for path in node.paths if root_of(Path(os.path.realpath(path))) == wanted), None)


def _check_mounted(directory: ClusterDirectory, node: NodePlaces, drive: Path, data: Path) -> None:
    """Raises DriveError if the drive's place looks like an empty mount point."""
    if any(server.settings.mount_check for server in node.servers) and data.name != LINKED_DATA:
        is_missing = not is_mounted(drive)
    else:
        others = [path for path in node.paths if path != drive]
        is_missing = not presence.is_usable_dir(data) and is_bare(root_of(data), others, directory)
    if is_missing:
        raise DriveError(f"{root_of(data)}: nothing is mounted there; mount the drive first")
