"""The plan for a change of drives: its moves, the bytes to copy, and any refusals. This module does no I/O.

cluster/rebalance/placement.py computes plans, nodes exchange them as JSON, and commands display them. Each step moves
at most one replica of a partition, and the next step waits for min_part_hours. A plan that has a refusal is never
applied.
"""

import dataclasses
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

Place = tuple[str, int, str]
"""The (ip, port, device) by which a ring identifies a drive."""


@dataclass(frozen=True, slots=True)
class DriveUsage:
    """Measured sizes of the stored data and of the free space.

    partition_bytes: The average size of one partition replica, by ring name. Rings of unknown size are omitted.
    room: The free bytes of each drive, listed under each of its ports.
    """

    partition_bytes: Mapping[str, int] = field(default_factory=dict)
    room: Mapping[Place, int] = field(default_factory=dict)

    def merged_with(self, other: DriveUsage) -> DriveUsage:
        """Merges another node's measurements with these. If both have a partition size, the larger one is kept."""
        sizes = {
            ring: max(self.partition_bytes.get(ring, 0), other.partition_bytes.get(ring, 0))
            for ring in {*self.partition_bytes, *other.partition_bytes}
        }
        return DriveUsage(sizes, {**self.room, **other.room})


@dataclass(frozen=True, slots=True)
class DriveMoves:
    """The number of partition replicas that one drive gains and loses in one ring, over all steps."""

    ip: str
    port: int
    device: str
    gains: int
    gives: int


@dataclass(frozen=True, slots=True)
class RebalanceStep:
    """One step of a rebalance.

    moves: The number of partition replicas that change their drive.
    wait_s: The delay after the previous step, or from now for the first step.
    """

    moves: int
    wait_s: int


@dataclass(frozen=True, slots=True)
class RingMoves:
    """The moves in one ring.

    steps: Applying the plan performs the first step, which has 0 moves if min_part_hours holds everything back.
    is_more: True if further steps follow the last one listed.
    partition_bytes: The average size of a partition replica, or None if it is unknown.
    """

    ring: str
    steps: tuple[RebalanceStep, ...]
    is_more: bool
    partition_bytes: int | None
    drives: tuple[DriveMoves, ...]

    @property
    def moves(self) -> int:
        return sum(step.moves for step in self.steps)

    @property
    def bytes(self) -> int:
        return self.moves * (self.partition_bytes or 0)

    @property
    def busiest_bytes(self) -> int:
        """The bytes that the busiest drive reads and writes."""
        return (self.partition_bytes or 0) * max((drive.gains + drive.gives for drive in self.drives), default=0)


@dataclass(frozen=True, slots=True)
class ChangePlan:
    """The plan for all rings.

    version: The ring version for which the plan was computed. Pass it to apply().
    released: The number of old replicas from earlier steps that leave their quorums without evidence that the new
    replicas are in sync.
    """

    version: int
    rings: tuple[RingMoves, ...]
    refusals: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    released: int = 0

    @property
    def moves(self) -> int:
        return sum(ring.moves for ring in self.rings)

    @property
    def bytes(self) -> int:
        return sum(ring.bytes for ring in self.rings)

    @property
    def step_count(self) -> int:
        return max((len(ring.steps) for ring in self.rings), default=0)

    @property
    def moves_by_step(self) -> list[int]:
        return [sum(ring.steps[i].moves for ring in self.rings if i < len(ring.steps)) for i in range(self.step_count)]

    @property
    def is_more(self) -> bool:
        return any(ring.is_more for ring in self.rings)

    @property
    def next_s(self) -> int | None:
        """The delay between the first and the second step, or None if there is no second step."""
        return max((ring.steps[1].wait_s for ring in self.rings if len(ring.steps) > 1), default=None)

    def copying_s(self, rate: float) -> float:
        """Estimates the seconds of copying, excluding waits, if a drive reads and writes `rate` bytes per second.

        The estimate assumes that drives work in parallel and, as the worst case, that rings are processed in sequence.
        """
        return sum(ring.busiest_bytes for ring in self.rings) / rate

    def to_json(self) -> dict[str, Any]:
        """Returns the plan as JSON values."""
        return dataclasses.asdict(self)


class InvalidPlan(ValueError):
    """The JSON value is not a valid plan."""


def plan_from_json(value: object) -> ChangePlan:
    """Parses the output of to_json(). Raises InvalidPlan for any other value."""
    try:
        return _plan(value)
    except (KeyError, TypeError, ValueError, AttributeError) as error:
        raise InvalidPlan(f"invalid change plan: {type(error).__name__} {error!s:.80}") from None


def _plan(value: Any) -> ChangePlan:
    return ChangePlan(
        _count(value["version"]),
        tuple(_ring(each) for each in value["rings"]),
        tuple(_text(each) for each in value["refusals"]),
        tuple(_text(each) for each in value["notes"]),
        _count(value.get("released", 0)),
    )


def _ring(value: Any) -> RingMoves:
    return RingMoves(
        _text(value["ring"]),
        tuple(RebalanceStep(_count(each["moves"]), _count(each["wait_s"])) for each in value["steps"]),
        bool(value["is_more"]),
        None if value["partition_bytes"] is None else _count(value["partition_bytes"]),
        tuple(_drive(each) for each in value["drives"]),
    )


def _drive(value: Any) -> DriveMoves:
    place = _text(value["ip"]), _count(value["port"]), _text(value["device"])
    return DriveMoves(*place, _count(value["gains"]), _count(value["gives"]))


def _count(value: object) -> int:
    if type(value) is not int or value < 0:
        raise ValueError(f"{value!r:.40} is not a count")
    return value


def _text(value: object) -> str:
    if not isinstance(value, str) or not value.isprintable():
        raise ValueError(f"{value!r:.40} is not a line of text")
    return value
