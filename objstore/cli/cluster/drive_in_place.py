"""objstore drive replace NODE DRIVE: takes a new drive into use at the place of a failed one.

The rings stay as they are, and nothing is deleted. The command only creates the drive's directory, which the servers
never do, because its place may be the empty mount point of a drive that is merely not mounted.
"""

from __future__ import annotations

import argparse
import json
import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from objstore.admin import journal
from objstore.admin.rings import RingAdmin
from objstore.cli.cluster.arguments import existing_directory
from objstore.cli.cluster.ring_changes import as_command_errors
from objstore.cli.terminal import FAILED, OK, CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.identity import drive_problem, inspecting_guards
from objstore.cluster.recovery.drive_places import NodePlaces, node_places, restore_links
from objstore.cluster.setup import linked_drives
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import LINKED_DATA, is_mounted
from objstore.runtime.disk.fs import Fs
from objstore.runtime.disk.minio_drives import minio_refusal


def is_in_place(arguments: argparse.Namespace) -> bool:
    """Returns whether a `drive replace` names no new drive, or the place of the old one."""
    if arguments.by is None or not isinstance(arguments.directory, Path):
        return arguments.by is None
    directory = existing_directory(arguments)
    with as_command_errors():
        node = _local_node(directory, arguments.node)
    old = node and _named(node, arguments.drive)
    return node is not None and old is not None and old == _named(node, arguments.by)


def run(arguments: argparse.Namespace, terminal: Terminal) -> int:
    directory = existing_directory(arguments)
    with as_command_errors():
        node = _local_node(directory, arguments.node)
        if node is None:
            raise CommandError(f"{arguments.node}: run this command on that node, with its directory", code=FAILED)
        if not arguments.plan:
            restore_links(directory, [node], Fs(), replaces=False)
        drive = _named(node, arguments.drive)
        if drive is None:
            known = ", ".join(node.drives)
            raise CommandError(f"{arguments.drive}: is not a drive of {node.name}, which has {known}", code=FAILED)
        data = Path(os.path.realpath(drive))
        _check_mounted(directory, node, drive, data)
        is_new = not presence.is_usable_dir(data)
        if is_new and (refusal := minio_refusal(data)):
            raise CommandError(refusal, code=FAILED)
        if is_new and not arguments.plan:
            linked_drives.create(data.parent, Fs())
            linked_drives.record_absence(directory, node.name, drive.name, Fs())
            linked_drives.create_stale(data, Fs())
            words = ("drive", "replace", node.name, drive.name)
            journal.note(directory, journal.current_author(terminal.environ), *words)
        has_single_replicas = any(ring.replica_count < 2 for ring in RingAdmin(directory).rings.values())
        if problem := drive_problem(inspecting_guards(node.servers), drive.name):
            raise CommandError(problem, code=FAILED)
    name, place = f"{node.name}/{drive.name}", _place(data)
    text = f"{name} is already in use at {place}; to move it to another drive, name that as NEW"
    if is_new:
        text = f"replication {'would' if arguments.plan else 'will'} fill the new {name} at {place}"
        text += "; data that had its only replica on the old drive is lost" * has_single_replicas
    terminal.say(json.dumps({"applied": is_new and not arguments.plan, "message": text}) if arguments.json else text)
    return OK


def _local_node(directory: ClusterDirectory, name: str) -> NodePlaces | None:
    name = RingAdmin(directory).node(name).name
    return next((node for node in node_places(directory) if node.name == name), None)


def _named(node: NodePlaces, text: str) -> Path | None:
    """Returns the drive that has this name or is at this path."""
    wanted = Path(os.path.realpath(os.path.expanduser(text)))
    by_name = (path for path in node.paths if path.name == text)
    by_place = (path for path in node.paths if _place(Path(os.path.realpath(path))) == _place(wanted))
    return next(by_name, None) or next(by_place, None)


def _check_mounted(directory: ClusterDirectory, node: NodePlaces, drive: Path, data: Path) -> None:
    """Raises CommandError if the drive's place looks like an empty mount point.

    It does if it is on the file system of the system or of DIR, while the node's other drives are not.
    """
    if any(server.settings.mount_check for server in node.servers) and data.name != LINKED_DATA:
        is_bare = not is_mounted(drive)
    else:
        here = _file_systems([next(path for path in (data, *data.parents) if presence.exists(path))])
        others = _file_systems(path for path in node.paths if path != drive)
        is_on_system = here <= _file_systems([Path("/"), directory.root])
        is_bare = not presence.is_usable_dir(data) and is_on_system and bool(others) and here.isdisjoint(others)
    if is_bare:
        raise CommandError(f"{_place(data)}: nothing is mounted there; mount the drive first", code=FAILED)


def _file_systems(paths: Iterable[Path]) -> set[int]:
    found = set()
    for path in paths:
        with suppress(OSError):
            found.add(path.stat().st_dev)
    return found


def _place(data: Path) -> Path:
    return data.parent if data.name == LINKED_DATA else data
