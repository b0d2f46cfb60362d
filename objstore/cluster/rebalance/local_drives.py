"""Inspection and preparation of a node's drives, by a local command or by the agent on behalf of a remote one.

Inspection changes nothing. A drive is prepared before it is added to the rings: its directory must exist, be mounted if
the node's drives are mount points, be writable, support extended attributes, and hold no data that could resurrect
deleted objects.
"""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health.drive_state import inspect_drive
from objstore.cluster.local.identity import places_of
from objstore.cluster.local.servers import PROXY_NODE, ServerFile, scan_servers
from objstore.cluster.rebalance.device_changes import ChangeRefused
from objstore.cluster.rebalance.messages import usage_of, usage_to_json
from objstore.cluster.rebalance.plan import DriveUsage
from objstore.cluster.rebalance.usage import measure_usage
from objstore.cluster.setup import drive_weights, linked_drives
from objstore.cluster.setup.drives import DriveError, NodeDrives, check_data, check_unused, engine_features
from objstore.cluster.setup.init import InitError, check_directory
from objstore.cluster.state.ring_manifest import RING_SUFFIX
from objstore.cluster.strict_json import Fields
from objstore.config.cluster import load_cluster
from objstore.consistency.sync_state import mark_stale
from objstore.ring.formats.ring_file import load
from objstore.ring.identity.drive_label import DriveLabel, remove_labels
from objstore.ring.identity.places import Places
from objstore.ring.model import Ring
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import is_mounted, is_safe_name
from objstore.runtime.disk.features import OF_NEW_PLACES
from objstore.runtime.disk.fs import Fs


@dataclass(frozen=True, slots=True)
class DriveInspection:
    """The result of inspecting drives.

    left: The number of partitions and async pendings on the drives, or None if a drive could not be inspected.
    weight: The new drive's weight by size, or None if it has no file system of its own.
    """

    left: int | None
    weight: int | None = None
    usage: DriveUsage = field(default_factory=DriveUsage)

    def to_json(self) -> dict[str, Any]:
        """Returns the result as JSON values."""
        return {"left": self.left, "weight": self.weight, "usage": usage_to_json(self.usage)}


def inspection_of(fields: Fields) -> DriveInspection:
    """Parses the output of to_json() from another node. Raises BadFields."""
    left = None if fields.plain().get("left") is None else fields.number("left")
    is_weighed = fields.plain().get("weight") is not None
    weight = fields.number("weight", 1, drive_weights.WEIGHT_MAX) if is_weighed else None
    return DriveInspection(left, weight, usage_of(fields.object("usage")))


@dataclass(frozen=True)
class LocalDrives:
    """The drives of the node named `node`, whose servers run on this machine. Every method can raise ConfigError."""

    directory: ClusterDirectory
    node: str

    def inspect(self, held: Sequence[str] = (), new: str = "") -> DriveInspection:
        """Inspects the node's drives. Blocks for as long as the drives do. Raises DriveError.

        held: The drives whose partitions are counted.
        new: The name of a drive to be added, or "".
        """
        servers = [server for server in scan_servers(self.directory) if server.node != PROXY_NODE]
        path = self.path(new) if new else None
        usage = measure_usage(servers, self._rings(), [] if path is None else [path])
        return DriveInspection(
            self.left_on(held), None if path is None else drive_weights.dedicated_drive_weight(path), usage
        )

    def left_on(self, drives: Sequence[str]) -> int | None:
        """Returns the number of partitions and async pendings on the drives, or None if a drive cannot be inspected."""
        server, total = self._server(), 0
        for drive in drives:
            fact = inspect_drive(self.node, self.path(drive), server.settings.mount_check)
            if fact.problem:
                return None
            total += fact.partitions + fact.pending
        return total

    def prepare(self, drive: str, *, may_have_data: bool) -> None:
        """Prepares a drive for use. With `may_have_data`, it may hold data of this cluster. Raises
        ChangeRefused, DriveError or OSError."""
        server, path = self._server(), self.path(drive)
        places = [places_of(each).current for each in self._servers()]
        # The plan refuses this too, but a console prepares without planning, and the steps below erase the sync state.
        if any(drive in each.own_names for each in places):
            raise ChangeRefused(f"{self.node}/{drive} is already in the rings; choose another drive")
        if server.settings.mount_check and not is_mounted(path):
            raise DriveError(f"{path}: nothing is mounted there; mount the drive first")
        if presence.is_symlink(path) and path not in linked_drives.links(self.directory):
            raise DriveError(f"{path}: is a symbolic link, which rsync does not follow; mount the drive there")
        if not presence.is_dir(path.parent) and self.directory.nodes not in path.parents:
            raise DriveError(f"{path.parent}: the directory does not exist; create it, or mount the drive at {path}")
        cluster = load_cluster(server.swift_dir)
        try:
            check_directory(path, Fs(), (*OF_NEW_PLACES, *engine_features(cluster.policies)))
        except InitError as error:
            raise DriveError(str(error)) from None
        check_data(NodeDrives(path.parent, (drive,), server.settings.mount_check), cluster.secrets)
        check_unused(path, partial(_is_in_use, places, may_have_data))
        if self.left_on([drive]) and not may_have_data:
            raise DriveError(
                f"{path}: already holds partitions, which could bring back deleted objects; use --keep-data if "
                "it left the rings less than reclaim_age (a week) ago, or erase it if the cluster is healthy without it"
            )
        remove_labels(Fs(), path)
        mark_stale(Fs(), path)
        linked_drives.record_addition(self.directory, self.node, drive, Fs())

    def path(self, drive: str) -> Path:
        """Returns the path of a drive. The name may come from another node, so an unsafe one raises DriveError."""
        if not is_safe_name(drive):
            raise DriveError(f"{drive!r:.80}: expected the name of a drive: letters, digits and any of _.-~")
        return Path(os.path.abspath(self._server().devices)) / drive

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


def _is_in_use(places: Sequence[Places], may_have_data: bool, label: DriveLabel) -> bool:
    """Returns whether a label names a drive in the rings. With --keep-data, a drive may take another name on its own
    node, as in `drive replace OLD NEW`."""
    address = label.addresses[0]
    return any(
        each.has(address, label.name) and not (may_have_data and address in each.own_addresses) for each in places
    )
