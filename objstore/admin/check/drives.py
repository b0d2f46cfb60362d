"""The drives of a cluster's rings, and the CHECK requests to their servers (core/wire/check.py).

A drive whose server fails to respond is *silent* from then on. It gets no further requests, and what it does not show
proves nothing.
"""

import json
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.core.part_power import partition_at
from objstore.core.policy import policy_directory
from objstore.core.wire.check import CHECK, CheckOperation, encode_request
from objstore.core.wire.request import OF_A_DAEMON
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import HTTPStatus
from objstore.ring.lookup import partitions_of
from objstore.ring.model import Device, ReplicaLocation, Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.runtime.config.cluster import Cluster
from objstore.runtime.net.listen import format_address

ACCOUNT_RING, CONTAINER_RING = "account", "container"
RESPONSE_S = 60.0
_PING_S, _CONNECT_S = 10.0, 5.0
_RETRY_PAUSES_S = (0.5, 2.0, 5.0)
"""They cover the restart of a server."""
_CALLS_AT_ONCE = 32
_RESPONSE_BYTES_MAX = 256 << 20

NodeNames = Mapping[tuple[str, int], str]
"""The name of the node of each server that is known, by the server's address."""


class RingDrive(NamedTuple):
    """A drive as one ring names it. `label` has its name, its node if that is known, and its server's address."""

    ring: str
    id: int
    label: str


class ClusterDrives:
    """`silent` has the reason for each silent drive, by its label. The constructor raises RingFileError."""

    def __init__(self, cluster: Cluster, silent: dict[str, str], node_names: NodeNames) -> None:
        self.unidentified: Collection[Sequence[str]] = ()
        self._stale: dict[str, dict[RingDrive, set[int]]] = {}
        self._node_names = node_names
        self.cluster = cluster
        self.silent = silent
        timeouts = Timeouts(_CONNECT_S, RESPONSE_S)
        self.client = NodeClient(
            "objstore-check", timeouts, ConnectionPool(current_identity()), headers=OF_A_DAEMON, use_replication=False
        )
        names = (ACCOUNT_RING, CONTAINER_RING, *(policy.ring_name for policy in cluster.policies))
        self._rings = {name: ReloadingRing(cluster.swift_dir / f"{name}.ring.gz") for name in names}
        self._devices: dict[RingDrive, Device] = {}
        self._drives: dict[tuple[str, Device], RingDrive] = {}
        self.all()  # A resumed check takes drives from its spool, without asking a ring first.

    # The rings

    def ring(self, name: str) -> Ring:
        """Raises RingFileError."""
        return self._rings[name].current

    def of_ring(self, name: str) -> list[RingDrive]:
        """Returns [] for a ring that the cluster does not have."""
        devices = self.ring(name).devices if name in self._rings else ()
        return [self._drive(name, each) for each in devices if each is not None]

    def all(self) -> list[RingDrive]:
        return [drive for name in self._rings for drive in self.of_ring(name)]

    def partition(self, name: str, hash_hex: str) -> int:
        return partition_at(hash_hex, self.ring(name).part_power)

    def members(self, name: str, hash_hex: str) -> list[RingDrive]:
        """Returns the primaries of a hash, followed by the source of a moving replica."""
        return [self._drive(name, each.device) for each in self.ring(name).members(self.partition(name, hash_hex))]

    def replica_count(self, name: str, hash_hex: str) -> int:
        return len(self.ring(name).primaries(self.partition(name, hash_hex)))

    def location(self, drive: RingDrive) -> ReplicaLocation:
        return ReplicaLocation(self._devices[drive])

    def hash_of(self, path: str) -> str:
        """Returns the hash of account[/container[/object]]."""
        return self.cluster.secrets.hash_path(*path.split("/", 2))

    def count_silent(self, drives: Iterable[RingDrive]) -> int:
        return sum(drive.label in self.silent for drive in drives) if self.silent else 0

    # Sync states (backend/consistency/sync_state.py). They are read when they are first needed.

    def stale_members(self, name: str, hash_hex: str) -> list[RingDrive]:
        partition = self.partition(name, hash_hex)
        return [drive for drive, own in self._being_filled(name) if partition in own]

    def has_stale_drives(self) -> bool:
        return any(own for each in self.cluster.policies for _, own in self._being_filled(each.ring_name))

    def doubt_about(self, name: str, hash_hex: str) -> str:
        """Returns why the drives of a ring cannot prove that they have no copy of a hash, or "" if they can."""
        if name not in self._rings:
            return ""
        if stale := self.stale_members(name, hash_hex):
            return f"{stale[0].label} is not in sync yet, so that is not certain until its backfill has ended"
        return "a silent drive may have a copy" if self.count_silent(self.of_ring(name)) else ""

    def forget_sync_states(self) -> None:
        self._stale.clear()

    def stale_partitions(self, name: str) -> dict[RingDrive, set[int]]:
        """Returns those of each drive. The destination of a move does not count, because its source is a member."""
        ring = self.ring(name)

        def read(drive: RingDrive) -> set[int]:
            found = self.call(
                drive, CheckOperation.IN_SYNC, datadir=datadir_of(name), partition_count=ring.partition_count
            )
            is_tracked, in_sync = found or (False, ())
            assigned = partitions_of(ring.rows, drive.id) if is_tracked else ()
            return {each for each in assigned if drive.id not in ring.moves.get(each, ())} - set(in_sync)

        if name not in self._stale:
            self._stale[name] = self.each(self.of_ring(name), read)
        return self._stale[name]

    def _being_filled(self, name: str) -> list[tuple[RingDrive, set[int]]]:
        """A drive that is stale because of its own damage is still the drive that had the data."""
        damaged = {label for ring, label in self.unidentified if ring == name}
        return [each for each in self.stale_partitions(name).items() if each[0].label not in damaged]

    # Requests

    def call(
        self, drive: RingDrive, operation: CheckOperation, *, response_s: float = RESPONSE_S, **arguments: object
    ) -> Any:
        """Returns the result of an operation as JSON values, or None if the drive is silent."""
        body, is_ping = encode_request(operation, arguments), operation is CheckOperation.PING
        pauses_s = iter(_RETRY_PAUSES_S[:1] if is_ping else _RETRY_PAUSES_S)
        if drive not in self._devices:
            self.silent.setdefault(drive.label, "it has been replaced since the check began; use --restart")
        while drive.label not in self.silent:
            reply = self.client.request(
                self.location(drive), CHECK, "/0", (), body,
                answer_s=_PING_S if is_ping else response_s, answer_bytes_max=_RESPONSE_BYTES_MAX,
            )  # fmt: skip
            if isinstance(reply, NodeFailure):
                reason, may_pass = reply.reason.partition(": ")[2], not reply.is_timeout
            elif reply.status == HTTPStatus.OK:
                try:
                    return json.loads(reply.body)
                except ValueError:
                    reason, may_pass = "its server's response is not JSON", False
            else:
                reason, may_pass = _reason_of(reply.status), reply.status >= HTTPStatus.INTERNAL_SERVER_ERROR
            pause_s = next(pauses_s, None)
            if may_pass and pause_s is not None:
                green.sleep(pause_s)
            else:
                self.silent.setdefault(drive.label, reason)
        return None

    def each[T](self, drives: Iterable[RingDrive], function: Callable[[RingDrive], T | None]) -> dict[RingDrive, T]:
        """Calls a function for the drives that are not silent, concurrently. Returns the results other than None."""
        asked = [drive for drive in drives if drive.label not in self.silent]
        results = bounded_map(_CALLS_AT_ONCE, function, asked)
        return {drive: result for drive, result in zip(asked, results, strict=True) if result is not None}

    def scatter[T](
        self, operation: CheckOperation, argument: str, items: Mapping[T, Iterable[RingDrive]]
    ) -> dict[T, dict[RingDrive, Any]]:
        """Sends each drive its items in one request. Returns the result of each item from each drive that responds."""
        by_drive = defaultdict[RingDrive, list[T]](list)
        for item, drives in items.items():
            for drive in drives:
                by_drive[drive].append(item)

        def call(drive: RingDrive) -> Sequence[Any] | None:
            arguments: dict[str, Any] = {argument: by_drive[drive]}
            results: Sequence[Any] | None = self.call(drive, operation, **arguments)
            return results

        found: dict[T, dict[RingDrive, Any]] = {item: {} for item in items}
        for drive, results in self.each(by_drive, call).items():
            for item, result in zip(by_drive[drive], results, strict=True):
                found[item][drive] = result
        return found

    def _drive(self, ring: str, device: Device) -> RingDrive:
        drive = self._drives.get((ring, device))
        if drive is None:
            node, address = self._node_names.get((device.ip, device.port)), format_address((device.ip, device.port))
            label = f"{address}/{device.device}" if node is None else f"{node}/{device.device} ({address})"
            drive = self._drives[ring, device] = RingDrive(ring, device.id, label)
            self._devices[drive] = device
        return drive


def object_ring(policy_index: int) -> str:
    return policy_directory("object", policy_index)


def database_ring(path: str) -> str:
    return CONTAINER_RING if "/" in path else ACCOUNT_RING


def datadir_of(ring: str) -> str:
    return "{}s{}{}".format(*ring.partition("-"))


def ring_of_datadir(datadir: str) -> str:
    kind, dash, index = datadir.partition("-")
    return f"{kind.removesuffix('s')}{dash}{index}"


def _reason_of(status: int) -> str:
    if status == HTTPStatus.INSUFFICIENT_STORAGE:
        return "the drive is not mounted, or cannot be read; see objstore status"
    return f"its server responded with status {status}; see the server's log"
