"""The ring as servers use it: read-only, and shared by all requests of a process.

A Ring consists of a list of drives and a table of their ids, with one row for each replica and one entry for each
partition. It comes from load() in formats/ring_file.py or from a builder's to_ring(). Both validate it, so this module
does not.
"""

from array import array
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from objstore.core.hashing import partition_of
from objstore.core.part_power import HASH_BITS, PowerState
from objstore.ring.lookup import TierIndex, handoff_ids, primary_ids

_PARTITIONS_REMEMBERED = 8192

Row = array  # An array of unsigned integers, with type code "H", "I" or "Q".


class InvalidRing(ValueError):
    """The data is not a valid ring. The message gives the reason, without a path."""


@dataclass(frozen=True, slots=True)
class Device:
    """One drive of the cluster.

    id: The drive's position in the ring's list of drives.
    ip, port: The address for client requests. `ip` may be a host name.
    replication_ip, replication_port: The address for the daemons' requests.
    device: The name of the drive's directory.
    weight: The drive's share of the partitions, relative to the other drives.
    """

    id: int
    region: int
    zone: int
    ip: str
    port: int
    replication_ip: str
    replication_port: int
    device: str
    weight: float
    meta: str = ""

    @property
    def tiers(self) -> tuple[int, tuple[int, int], tuple[int, int, str], int]:
        """The drive's failure domains, widest first. The host is identified by its address for client traffic."""
        return self.region, (self.region, self.zone), self.machine, self.id

    @property
    def machine(self) -> tuple[int, int, str]:
        """The node that holds the drive. The zone distinguishes the nodes of a test cluster, which share one
        address."""
        return self.region, self.zone, self.ip


@dataclass(frozen=True, slots=True)
class ReplicaLocation:
    """A drive together with its role for one partition, as a ring lookup returns it.

    index: The position of a primary, from 0. The source of a moving replica has the index after the last primary.
    handoff_index: The position of a handoff, from 0.
    shares: For the source of a moving replica, the index of its destination.
    """

    device: Device
    index: int | None = None
    handoff_index: int | None = None
    shares: int | None = None

    @property
    def id(self) -> int:
        return self.device.id

    @property
    def name(self) -> str:
        """The drive's directory name, which is the first segment of a backend path."""
        return self.device.device

    @property
    def region(self) -> int:
        return self.device.region

    @property
    def zone(self) -> int:
        return self.device.zone

    @property
    def address(self) -> tuple[str, int]:
        return self.device.ip, self.device.port

    @property
    def replication_address(self) -> tuple[str, int]:
        return self.device.replication_ip, self.device.replication_port


class Move(NamedTuple):
    """The ids of the drives between which a replica is moving (moves.py)."""

    source: int
    destination: int


class RingHeader(NamedTuple):
    """The properties of a ring apart from its table and drives. `version` is None if the file does not record one."""

    part_shift: int
    version: int | None = None
    next_part_power: int | None = None
    wanted_part_power: int | None = None


class Ring:
    """An immutable mapping from partitions to drives.

    rows: One row for each replica, with 2^(32 - part_shift) drive ids. The last row may be shorter.
    devices: The drives by id, with None for a removed drive.
    device_count: The number of drives that have not been removed.
    next_part_power: Set while the partition power is being increased.
    wanted_part_power: The power to which the ring coordinator is raising the ring, if it is.
    moves: The replicas whose source is still a member of the quorum, by partition.
    """

    __slots__ = (
        "part_shift",
        "partition_count",
        "replica_count",
        "devices",
        "rows",
        "version",
        "next_part_power",
        "wanted_part_power",
        "device_count",
        "moves",
        "_nodes",
        "_primaries",
        "_tiers",
        "__weakref__",
    )

    def __init__(
        self,
        header: RingHeader,
        rows: Sequence[Row[int]],
        devices: Sequence[Device | None],
        moves: Mapping[int, Move] | None = None,
    ) -> None:
        self.moves = moves or {}
        self.part_shift, self.version, self.next_part_power, self.wanted_part_power = header
        self.rows = tuple(rows)
        self.devices = tuple(devices)
        self.partition_count = 1 << (HASH_BITS - self.part_shift)
        self.replica_count: float = len(self.rows) - 1 + len(self.rows[-1]) / len(self.rows[0])
        self.device_count = sum(device is not None for device in self.devices)
        # Replica locations are immutable, so all partitions share one instance for each drive and position.
        self._nodes: dict[tuple[int, int], ReplicaLocation] = {}
        self._primaries: dict[int, tuple[ReplicaLocation, ...]] = {}
        self._tiers: TierIndex | None = None

    @property
    def part_power(self) -> int:
        return HASH_BITS - self.part_shift

    @property
    def power_state(self) -> PowerState:
        return PowerState(self.part_power, self.next_part_power)

    @property
    def header(self) -> RingHeader:
        return RingHeader(self.part_shift, self.version, self.next_part_power, self.wanted_part_power)

    def partition(self, digest: bytes) -> int:
        """Returns the partition of a name's digest (core.hashing.HashSecrets.digest)."""
        return partition_of(digest, self.part_shift)

    def primaries(self, partition: int) -> tuple[ReplicaLocation, ...]:
        """Returns the primaries of a partition. Raises IndexError.

        There are fewer than replica_count if a drive holds the partition twice.
        """
        found = self._primaries.get(partition)
        if found is None:
            found = self._find_primaries(partition)
            # A request looks up its partition several times. The cache holds only the partitions that are currently
            # busy.
            if len(self._primaries) >= _PARTITIONS_REMEMBERED:
                self._primaries.clear()
            self._primaries[partition] = found
        return found

    def members(self, partition: int) -> tuple[ReplicaLocation, ...]:
        """Returns the drives that store a partition and form its quorums. Raises IndexError.

        These are the primaries, followed by the source of a moving replica.
        """
        primaries = self.primaries(partition)
        move = self.moves.get(partition)
        if move is None:
            return primaries
        shares = next(node.index for node in primaries if node.id == move.destination)
        return (*primaries, ReplicaLocation(self._device(move.source), index=len(primaries), shares=shares))

    def with_moves(self, moves: Mapping[int, Move]) -> Ring:
        return Ring(self.header, self.rows, self.devices, moves)

    def _find_primaries(self, partition: int) -> tuple[ReplicaLocation, ...]:
        self._check(partition)
        known, index = self._nodes, 0
        nodes: list[ReplicaLocation] = []
        for device in primary_ids(self.rows, partition):
            node = known.get((device, index))
            if node is None:
                node = known[device, index] = ReplicaLocation(self._device(device), index=index)
            nodes.append(node)
            index += 1
        return tuple(nodes)

    def handoffs(self, partition: int) -> Iterator[ReplicaLocation]:
        """Yields every other drive in use, lazily and best handoff first. Raises IndexError for an invalid
        partition."""
        self._check(partition)
        ids = handoff_ids(self.rows, self.part_shift, partition, self._tier_index())
        return (ReplicaLocation(self._device(device), handoff_index=position) for position, device in enumerate(ids))

    def _check(self, partition: int) -> None:
        if not 0 <= partition < self.partition_count:
            raise IndexError(f"partition {partition}: the ring has 0 to {self.partition_count - 1}")

    def _device(self, device_id: int) -> Device:
        device = self.devices[device_id]
        assert device is not None, f"device {device_id} is assigned but removed: the ring was not checked"
        return device

    def _tier_index(self) -> TierIndex:
        # The index is built on first use, because that reads the whole table and most processes never need a handoff.
        if self._tiers is None:
            used: set[int] = set().union(*self.rows)
            self._tiers = TierIndex.of({device: self._device(device).tiers for device in used})
        return self._tiers
