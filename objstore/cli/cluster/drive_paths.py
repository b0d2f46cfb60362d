"""Drives that `objstore drive` names by their paths, in a cluster that was created with --drives.

Such a cluster reaches its drives through links (cluster/setup/linked_drives.py). A new drive is linked before the
change is planned, and the link is removed again unless the change was applied.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path

from objstore.admin.drive_changes import ChangeRequest
from objstore.admin.rings import RingAdmin
from objstore.cli.terminal import FAILED, CommandError
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.setup import drive_weights, linked_drives
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs


@contextmanager
def with_linked_names(rings: RingAdmin, request: ChangeRequest) -> Iterator[ChangeRequest]:
    """Yields the request with names instead of the paths of linked drives. Raises CommandError or DriveError."""
    directory = rings.directory
    links = linked_drives.links(directory)
    if not links or not request.node or rings.server(rings.node(request.node)) is None:
        yield request
        return
    devices = directory.nodes / rings.node(request.node).name
    names = {data: link.name for link, data in links.items() if link.parent == devices}
    given = request.drive if request.action == "add" else request.by
    request = replace(request, drive=_known(request.drive, devices, names), by=_known(request.by, devices, names))
    if request.action != "add" and "/" in request.drive:
        raise CommandError(f"{request.drive}: is not a drive of {devices.name}; see: objstore status", code=FAILED)
    new = request.drive if request.action == "add" else request.by
    if "/" not in new:
        is_removed = devices / new in links and new not in _in_rings(directory)
        if is_removed and "/" in given and linked_drives.data_directory(Path(given)) in names:
            linked_drives.create(links[devices / new], Fs())  # It has kept its link, but may have been emptied.
        yield request
        return
    data = linked_drives.data_directory(Path(new))
    link = devices / linked_drives.name_for(data, {path.name for path in devices.iterdir()} | _in_rings(directory))
    linked_drives.create(data, Fs())
    link.symlink_to(data)
    try:
        Fs().sync_directory(str(devices))
        if request.action == "add":
            yield replace(request, drive=link.name, weight=request.weight or _weight(data, names))
        else:
            yield replace(request, by=link.name)
    finally:
        if link.name not in _in_rings(directory):
            link.unlink()
            with suppress(OSError):
                data.rmdir()


def _known(text: str, devices: Path, names: dict[Path, str]) -> str:
    """Returns the name of the drive at a path, or the text itself if it is a name or the path of no drive."""
    if "/" not in text:
        return text
    path = Path(text).expanduser().absolute()
    return path.name if path.parent == devices else names.get(linked_drives.data_directory(path), text)


def _weight(data: Path, others: Iterable[Path]) -> int | None:
    """Returns a new drive's weight by size, or None for the average if it shares a file system with another drive."""
    is_shared = any(presence.is_usable_dir(other) and other.stat().st_dev == data.stat().st_dev for other in others)
    return None if is_shared else drive_weights.in_order([data])[0]


def _in_rings(directory: ClusterDirectory) -> set[str]:
    return {device.device for ring in RingAdmin(directory).rings.values() for device in ring.devices if device}
