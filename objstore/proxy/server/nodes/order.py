"""The order in which a request tries replicas: primaries first, then handoffs in ring order.

A read tries at most request_node_count replicas. A write gets one slot per replica, and a sequence of handoffs that
replace failed servers. Error-limited replicas are skipped at first. They are tried last, if the others cannot serve the
request, because a server may recover long before its error limit ends.

See doc/formats/rings.md and doc/formats/servers.md.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from itertools import islice
from typing import Any, NamedTuple, Protocol

from objstore.proxy.server.nodes.error_limit import ErrorLimiter
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime.clock import Clock

_AFFINITY = re.compile(r"r(\d+)(?:z(\d+))?(?:=(\d+))?\Z")
_LAST = 1 << 30

Place = tuple[int, int | None]
Key = Callable[[ReplicaLocation], float]


@dataclass(frozen=True, slots=True)
class Affinity:
    """Regions and zones with their priorities; the lowest number is the nearest. An empty list means no affinity."""

    places: tuple[tuple[Place, int], ...]

    @classmethod
    def parse(cls, text: str, *, with_priority: bool) -> Affinity:
        """Parses `r1z1=100, r2=200`, or `r1, r2z1` without priorities. Raises ValueError."""
        places: dict[Place, int] = {}
        for item in filter(None, (part.strip() for part in text.split(","))):
            matched = _AFFINITY.match(item)
            if matched is None or (matched[3] is not None) != with_priority:
                raise ValueError(f"{item!r} is not {'r1z2=100' if with_priority else 'r1z2'}")
            places[int(matched[1]), int(matched[2]) if matched[2] else None] = int(matched[3] or 0)
        return cls(tuple(places.items()))

    def priority(self) -> Key:
        """Returns a sort key: the priority of a replica's zone, or else of its region, or else the last place."""
        places = dict(self.places)
        return lambda node: places.get((node.region, node.zone), places.get((node.region, None), _LAST))

    def locality(self) -> Callable[[ReplicaLocation], bool] | None:
        """Returns a test for whether a replica is in a listed region or zone, or None if none is listed."""
        places = dict(self.places)
        if not places:
            return None
        return lambda node: (node.region, node.zone) in places or (node.region, None) in places


class Shuffler(Protocol):
    """An instance of random.Random, or the random module itself."""

    def shuffle(self, x: Any) -> None: ...


@dataclass(frozen=True, slots=True)
class NodeCount:
    """A number of replicas to try, given as a number or as a multiple such as `2 * replicas`."""

    number: int
    per_replica: bool

    @classmethod
    def parse(cls, text: str) -> NodeCount:
        matched = re.fullmatch(r"\s*(\d+)\s*(\*\s*replicas\s*)?", text)
        if matched is None:
            raise ValueError(f"{text!r} is neither a number nor a number * replicas")
        return cls(int(matched[1]), bool(matched[2]))

    def of(self, replica_count: int) -> int:
        return self.number * replica_count if self.per_replica else self.number


@dataclass(slots=True)
class Timings:
    """The latest response time of each address, for sorting_method = timing. Measurements expire."""

    clock: Clock
    expiry_s: float
    _readings: dict[tuple[str, int], tuple[float, float]] = field(default_factory=dict)

    def record(self, node: ReplicaLocation, elapsed_s: float) -> None:
        self._readings[node.address] = (round(elapsed_s, 3), self.clock.monotonic() + self.expiry_s)

    def of(self, node: ReplicaLocation) -> float:
        """Returns the response time in seconds, or -1 if it is unknown, so that every server gets measured."""
        elapsed, expires = self._readings.get(node.address, (-1.0, 0.0))
        return elapsed if expires > self.clock.monotonic() else -1.0


@dataclass(frozen=True, slots=True)
class Ordering:
    """The ordering options of one policy. key is None for a plain shuffle; is_local is None without write affinity."""

    request_node_count: NodeCount
    key: Key | None = None
    is_local: Callable[[ReplicaLocation], bool] | None = None
    write_affinity_node_count: NodeCount = NodeCount(2, True)
    handoff_delete_count: int | None = 0


class ReadCandidates(NamedTuple):
    """The replicas that can serve a read.

    nodes: The usable replicas, nearest first. The iterator is lazy, because most reads need only one.
    doubtful: The error-limited replicas that were skipped, to be tried if all others fail.
    """

    nodes: Iterator[ReplicaLocation]
    doubtful: Iterable[ReplicaLocation]


class WriteCandidates(NamedTuple):
    """The replicas that can serve a write.

    slots: The replica for each slot, or None if it is error-limited. The source of a moving replica has an extra slot.
    handoffs: The handoffs, in order.
    doubtful: The error-limited replicas that were skipped, primaries first, to be tried if all others fail.
    """

    slots: list[ReplicaLocation | None]
    handoffs: Iterator[ReplicaLocation]
    doubtful: Iterable[ReplicaLocation]


class NodeOrder:
    """Orders the replicas of a partition.

    Each replica appears once, as usable or as error-limited, even if its state changes during the request. Two slots of
    a write must never be filled by the same drive.
    """

    def __init__(self, ordering: Ordering, errors: ErrorLimiter, chooser: Shuffler) -> None:
        self._ordering = ordering
        self._errors = errors
        self._random = chooser

    def reading(self, ring: Ring, partition: int) -> ReadCandidates:
        skipped: list[ReplicaLocation] = []
        return ReadCandidates(self._reading(ring, partition, skipped), skipped)

    def _reading(self, ring: Ring, partition: int, skipped: list[ReplicaLocation]) -> Iterator[ReplicaLocation]:
        all_primaries = ring.primaries(partition)
        limit = self._ordering.request_node_count.of(len(all_primaries))
        primaries = list(self._usable(all_primaries, skipped))
        self._random.shuffle(primaries)
        if self._ordering.key is not None:
            primaries.sort(key=self._ordering.key)
        yield from primaries[:limit]
        # The source of a moving replica has what its destination still lacks.
        yield from self._usable(
            (ReplicaLocation(node.device, handoff_index=0) for node in _source(ring, partition)), skipped
        )
        handoffs = self._usable(self._sorted_handoffs(ring, partition, limit), skipped)
        yield from islice(handoffs, max(0, limit - len(primaries)))

    def nearest(self, ring: Ring, partition: int) -> list[ReplicaLocation]:
        """Returns, in random order, the primaries that reading() could try first."""
        primaries = list(self._usable(ring.primaries(partition), []))
        key = self._ordering.key
        if key is not None and primaries:
            best = min(map(key, primaries))
            primaries = [node for node in primaries if key(node) == best]
        self._random.shuffle(primaries)
        return primaries

    def voting(self, ring: Ring, partition: int) -> list[ReplicaLocation]:
        """Returns all members in read order, with the error-limited ones last.

        The two members of a shared slot follow the others, because that slot costs two requests. The source comes
        first.
        """
        skipped: list[ReplicaLocation] = []
        primaries = list(self._usable(ring.members(partition), skipped))
        self._random.shuffle(primaries)
        if self._ordering.key is not None:
            primaries.sort(key=self._ordering.key)
        if (move := ring.moves.get(partition)) is not None:
            primaries.sort(key=lambda node: (node.id in move, node.id == move.destination))
        return primaries + skipped

    def lending(self, ring: Ring, partition: int) -> ReadCandidates:
        """Returns the handoffs that a read tries if no primary has a record of the name."""
        count = len(ring.primaries(partition))
        limit = self._ordering.request_node_count.of(count)
        skipped: list[ReplicaLocation] = []
        handoffs = self._usable(self._sorted_handoffs(ring, partition, limit), skipped)
        return ReadCandidates(islice(handoffs, max(0, limit - count)), skipped)

    def _sorted_handoffs(self, ring: Ring, partition: int, limit: int) -> Iterator[ReplicaLocation]:
        handoffs = _handoffs(ring, partition)
        if self._ordering.key is None:
            yield from handoffs
        else:
            yield from sorted(islice(handoffs, limit), key=self._ordering.key)

    def writing(self, ring: Ring, partition: int, *, needs_primaries: bool = False) -> WriteCandidates:
        """Returns the replicas for a write.

        With write affinity, local drives come before remote primaries, and replication moves the copies later.
        needs_primaries disables affinity, for writes in which only primaries count.
        """
        primaries = list(ring.primaries(partition))
        handoffs = _handoffs(ring, partition)
        if self._ordering.is_local is not None and not needs_primaries:
            primaries, handoffs = self._local_first(primaries, handoffs)
        skipped: list[ReplicaLocation] = []
        slots = self._slots(primaries, skipped)
        if partition in ring.moves:
            slots += self._written_source(ring, partition, skipped)
        return WriteCandidates(slots, self._usable(handoffs, skipped), skipped)

    def _written_source(self, ring: Ring, partition: int, skipped: list[ReplicaLocation]) -> list[ReplicaLocation]:
        """Returns the source of a moving replica. If it is error-limited, it is skipped unless another member is
        too."""
        return [node for node in _source(ring, partition) if skipped or not self._errors.is_limited(node)]

    def _slots(self, nodes: Iterable[ReplicaLocation], skipped: list[ReplicaLocation]) -> list[ReplicaLocation | None]:
        slots: list[ReplicaLocation | None] = []
        for node in nodes:
            is_limited = self._errors.is_limited(node)
            if is_limited:
                skipped.append(node)
            slots.append(None if is_limited else node)
        return slots

    def _usable(self, nodes: Iterable[ReplicaLocation], skipped: list[ReplicaLocation]) -> Iterator[ReplicaLocation]:
        for node in nodes:
            if self._errors.is_limited(node):
                skipped.append(node)
            else:
                yield node

    def _local_first(
        self, primaries: list[ReplicaLocation], handoffs: Iterator[ReplicaLocation]
    ) -> tuple[list[ReplicaLocation], Iterator[ReplicaLocation]]:
        is_local = self._ordering.is_local
        assert is_local is not None
        wanted = len(primaries)
        most = self._ordering.write_affinity_node_count.of(wanted)
        others = list(handoffs)
        local = [node for node in (*primaries, *others) if is_local(node)][:most]
        chosen = {node.id for node in local}
        rest = [node for node in (*primaries, *others) if node.id not in chosen]
        order = local + rest
        return order[:wanted], iter(order[wanted:])

    def deleting(self, ring: Ring, partition: int) -> WriteCandidates:
        """Returns the replicas for a DELETE: the primaries, and extra slots for handoffs that write affinity may have
        used."""
        primaries = list(ring.primaries(partition))
        handoffs = _handoffs(ring, partition)
        skipped: list[ReplicaLocation] = []
        slots = self._slots(primaries, skipped)
        is_local = self._ordering.is_local
        if is_local is not None:
            count = self._ordering.handoff_delete_count
            if count is None:
                count = len(primaries) - sum(map(is_local, primaries))
            slots += list(islice((node for node in handoffs if is_local(node)), count))
        slots += self._written_source(ring, partition, skipped)
        return WriteCandidates(slots, self._usable(handoffs, skipped), skipped)


def _source(ring: Ring, partition: int) -> tuple[ReplicaLocation, ...]:
    """Returns the source of the partition's moving replica, if it has one."""
    return ring.members(partition)[-1:] if partition in ring.moves else ()


def _handoffs(ring: Ring, partition: int) -> Iterator[ReplicaLocation]:
    """Yields the handoffs, except the source of a moving replica. This is lazy, because few requests need a handoff."""
    move = ring.moves.get(partition)
    yield from (node for node in ring.handoffs(partition) if move is None or node.id != move.source)
