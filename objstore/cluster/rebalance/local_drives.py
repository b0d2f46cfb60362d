"""Inspection and preparation of a node's drives, by a local command or by the agent on behalf of a remote one.

Inspection changes nothing. A drive is prepared before it is added to the rings: its directory must be at a plausible
place (new_drive_place.py), be mounted if the node's drives are mount points, be writable, support extended attributes,
and hold no data that could resurrect deleted objects.
"""

import os
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from objstore.backend.consistency.sync_state import mark_stale
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.drive_state import inspect_drive
from objstore.cluster.local.identity import places_of
from objstore.cluster.local.servers import PROXY_NODE, ServerFile, scan_servers
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.rebalance.messages import usage_of, usage_to_json
from objstore.cluster.rebalance.new_drive_place import DrivePlace, NodeDrivePlaces, safe_name
from objstore.cluster.rebalance.plan import DriveUsage
from objstore.cluster.rebalance.usage import measure_usage
from objstore.cluster.setup import drive_weights, linked_drives, replaced_drives
from objstore.cluster.setup.drives import DriveError, NodeDrives, check_data, check_unused
from objstore.cluster.setup.init import InitError, check_directory, check_not_minios
from objstore.cluster.state.ring_manifest import RING_SUFFIX
from objstore.cluster.strict_json import Fields
from objstore.ring.formats.ring_file import load
from objstore.ring.identity.drive_label import DriveLabel, remove_labels
from objstore.ring.identity.places import Places
from objstore.ring.model import Ring
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import LINKED_DATA, is_mounted
from objstore.runtime.disk.features import OF_NEW_PLACES, OF_PACKED_ENGINE
from objstore.runtime.disk.fs import Fs

PATH_MAX = 4096


@dataclass(frozen=True, slots=True)
class DriveInspection:
    """The result of inspecting drives.

    left: The number of partitions and async pendings on the drives, or None if a drive could not be inspected.
    weight: The new drive's weight by size, or None if it has no file system of its own.
    name: The new drive's name.
    linked_path: The new drive's path if the node reaches it through a link, and otherwise "".
    """

    left: int | None
    weight: int | None
    usage: DriveUsage = field(default_factory=DriveUsage)
    name: str = ""
    linked_path: str = ""

    def to_json(self) -> dict[str, Any]:
        """Returns the result as JSON values."""
        new = {"name": self.name, "linked_path": self.linked_path} if self.name else {}
        return {"left": self.left, "weight": self.weight, "usage": usage_to_json(self.usage), **new}


def inspection_of(fields: Fields) -> DriveInspection:
    """Parses the output of to_json() from another node. Raises BadFields."""
    left = None if fields.plain().get("left") is None else fields.number("left")
    is_weighed = fields.plain().get("weight") is not None
    weight = fields.number("weight", 1, drive_weights.WEIGHT_MAX) if is_weighed else None
    name, linked_path = (fields.text(each, PATH_MAX) if each in fields else "" for each in ("name", "linked_path"))
    return DriveInspection(left, weight, usage_of(fields.object("usage")), name, linked_path)


@dataclass(frozen=True)
class LocalDrives:
    """The drives of the node named `node`, whose servers run on this machine. Every method can raise ConfigError."""

    directory: ClusterDirectory
    node: str

    def inspect(self, held: Sequence[str] = (), new: str = "", reserved: Collection[str] = ()) -> DriveInspection:
        """Inspects the node's drives. Blocks for as long as the drives do. Raises DriveError.

        held: The drives whose partitions are counted.
        new: The name or the path of a drive to be added, or "".
        reserved: The names of other drives that are being added.
        """
        servers = [server for server in scan_servers(self.directory) if server.node != PROXY_NODE]
        if not new:
            return DriveInspection(self.left_on(held), None, measure_usage(servers, self._rings()))
        with _as_drive_error(new):
            places = self.places()
            place, weight = places.for_new(new, reserved=reserved), None
            if place.path.name not in places.used:  # Otherwise the plan refuses it.
                self._check_place(places, place)
                weight = places.weight(place)
        usage = measure_usage(servers, self._rings(), {place.path: place.root})
        linked_path = str(place.root) if place.is_linked else ""
        return DriveInspection(self.left_on(held), weight, usage, place.path.name, linked_path)

    def left_on(self, drives: Sequence[str]) -> int | None:
        """Returns the number of partitions and async pendings on the drives, or None if a drive cannot be inspected."""
        server, total = self._server(), 0
        for drive in drives:
            fact = inspect_drive(self.node, self.path(drive), server.settings.mount_check)
            if fact.problem:
                return None
            total += fact.partitions + fact.pending
        return total

    def prepare(self, drive: str, *, may_have_data: bool, path: str = "") -> None:
        """Prepares a drive for use. Raises ChangeRefused or DriveError.

        may_have_data: It may hold data of this cluster.
        path: The path for which inspect() has returned the name `drive`, or "".
        """
        with _as_drive_error(path or drive):
            places = self.places()
            place = places.for_new(path or safe_name(drive), drive)
            # The plan refuses this too, but it may be outdated, and the steps below erase the sync state.
            if drive in places.used:
                raise ChangeRefused(f"{self.node}/{drive} is already in the rings; choose another drive")
            self._check_place(places, place)
            self._check_contents(place, may_have_data)
            remove_labels(Fs(), place.data)
            mark_stale(Fs(), place.data)
            replaced_drives.record_addition(self.directory, self.node, drive, Fs())
            if not presence.lexists(place.path):
                place.path.symlink_to(place.data)
                Fs().sync_directory(str(place.path.parent))

    def places(self) -> NodeDrivePlaces:
        devices = Path(os.path.abspath(self._server().devices))
        links = {link: data for link, data in linked_drives.links(self.directory).items() if link.parent == devices}
        used = {name for each in self._servers() for name in places_of(each).current.own_names}
        return NodeDrivePlaces(self.directory, self.node, devices, links, used)

    def path(self, drive: str) -> Path:
        """Returns the path of a drive. Raises DriveError for an unsafe name."""
        return Path(os.path.abspath(self._server().devices)) / safe_name(drive)

    def _check_place(self, places: NodeDrivePlaces, place: DrivePlace) -> None:
        if self._server().settings.mount_check and place.data.name != LINKED_DATA and not is_mounted(place.data):
            raise DriveError(f"{place.root}: nothing is mounted there; mount the drive first")
        if presence.is_symlink(place.path) and not place.is_linked:
            raise DriveError(f"{place.path}: is a symbolic link, which rsync does not follow; mount the drive there")
        check_not_minios(place.data)
        places.check(place)

    def _check_contents(self, place: DrivePlace, may_have_data: bool) -> None:
        cluster, data = load_cluster(self._server().swift_dir), place.data
        is_blank = place.is_linked and not presence.lexists(data)
        check_directory(data.parent if is_blank else data, Fs(), (*OF_NEW_PLACES, *OF_PACKED_ENGINE))
        if is_blank:
            data.mkdir(mode=0o700)
        check_data(NodeDrives(data.parent, (data.name,), is_mounted=False), cluster.secrets)
        check_unused(data, partial(_is_in_use, [places_of(each).current for each in self._servers()], may_have_data))
        fact = inspect_drive(self.node, data, False)
        if fact.partitions + fact.pending and not may_have_data:
            raise DriveError(
                f"{data}: already holds partitions, which could bring back deleted objects; use --keep-data if "
                "it left the rings less than reclaim_age (a week) ago, or erase it if the cluster is healthy without it"
            )

    def _server(self) -> ServerFile:
        """Returns the node's object server. All three storage servers use the same drives."""
        server = next((each for each in self._servers() if each.role == "object-server"), None)
        if server is None:
            raise DriveError(f"{self.node}: {self.directory.root} has no object server for this node")
        return server

    def _servers(self) -> list[ServerFile]:
        return [each for each in scan_servers(self.directory, with_removed=True) if each.node == self.node]

    def _rings(self) -> Mapping[str, Ring]:
        paths = presence.matching(self.directory.etc, f"*{RING_SUFFIX}")
        return {path.name.removesuffix(RING_SUFFIX): load(path) for path in paths}


@contextmanager
def _as_drive_error(drive: str) -> Iterator[None]:
    try:
        yield
    except InitError as error:
        raise DriveError(str(error)) from None
    except OSError as error:
        raise DriveError(f"{drive}: cannot be used ({error.strerror})") from None


def _is_in_use(places: Sequence[Places], may_have_data: bool, label: DriveLabel) -> bool:
    """Returns whether a label names a drive in the rings. With --keep-data, a drive may take another name on its own
    node, as in `drive replace OLD NEW`."""
    address = label.addresses[0]
    return any(
        each.has(address, label.name) and not (may_have_data and address in each.own_addresses) for each in places
    )
