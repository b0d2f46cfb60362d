"""The state of a ring builder: its drives, its settings, and the table from the last rebalance.

objstore-ring-builder and objstore init call create(), add_device(), rebalance() and to_ring(), in this order. Every
change increments the version. This module uses no files and no clock: file.py stores a builder, and the caller supplies
the time.
"""

import math
from array import array
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass, field, replace
from random import Random
from typing import Any

from objstore.core.errors import DomainError
from objstore.core.part_power import HASH_BITS, PowerState
from objstore.ring.builder.dispersion import device_balance, dispersion_graph, dispersion_percent
from objstore.ring.builder.new_device import NewDevice, check_device
from objstore.ring.builder.plan import TierPlan
from objstore.ring.builder.rebalance import rebalance
from objstore.ring.formats.table import MAX_TABLE_BYTES
from objstore.ring.lookup import partitions_of
from objstore.ring.model import Device, Ring, RingHeader, Row

HOURS_MAX = 255  # The hours since a partition moved are stored in one byte.
_HOUR_S = 3600
_ID_TYPECODES = {2: "H", 4: "I"}
TWO_BYTE_IDS = 0xFFFF  # This id means "no drive".


class BuilderError(DomainError):
    """A change is invalid for this ring. The message states the problem and the valid choices."""


@dataclass(frozen=True, slots=True)
class RebalanceReport:
    """The result of a rebalance. Counts are of replicas unless stated otherwise. Balance and dispersion are
    percentages.

    misplaced_count: The partitions that a later rebalance could disperse better, once they may move again.
    surplus_count: The replicas that a later rebalance could move to drives that have too few.
    """

    changed_partitions: int
    moved_count: int
    placed_count: int
    removed_devices: tuple[int, ...]
    misplaced_count: int
    surplus_count: int
    balance_before: float
    balance: float
    dispersion_before: float
    dispersion: float


@dataclass(slots=True)
class RingBuilder:
    """The state from which a ring is built. The fields match those of builder files; change them through the methods.

    removed: The drives that the next rebalance removes.
    rows: The table, or None before the first rebalance.
    last_moves: For each partition, the hours between its last move and last_moves_epoch_s, at most 255.
    """

    part_power: int
    replicas: float
    min_part_hours: int
    devices: list[Device | None] = field(default_factory=list)
    removed: set[int] = field(default_factory=set)
    overload: float = 0.0
    version: int = 0
    rows: list[Row[int]] | None = None
    last_moves: array[int] | None = None
    last_moves_epoch_s: int = 0
    next_part_power: int | None = None
    is_changed: bool = False
    dispersion: float = 0.0
    graph: dict[Any, list[int]] = field(default_factory=dict)  # Any, because tiers are tuples of int and str.
    id: str | None = None
    gather_start: int = 0  # Used only by Swift's tools, and preserved for them.
    wanted_part_power: int | None = None

    @classmethod
    def create(cls, part_power: int, replicas: float, min_part_hours: int) -> RingBuilder:
        """Creates an empty builder. Raises BuilderError for values that no ring can have."""
        if not 0 <= part_power <= HASH_BITS:
            raise BuilderError(f"partition power is {part_power}: expected 0 to {HASH_BITS}")
        builder = cls(part_power, 1.0, 0)
        builder.set_replicas(replicas)
        builder.set_min_part_hours(min_part_hours)
        builder.version, builder.is_changed = 0, False
        return builder

    @classmethod
    def from_ring(cls, ring: Ring, min_part_hours: int) -> RingBuilder:
        """Recovers a builder from a ring. A ring does not record move times, the overload or pending removals."""
        builder = cls(
            ring.part_power,
            ring.replica_count,
            min_part_hours,
            list(ring.devices),
            version=ring.version or 0,
            rows=[row[:] for row in ring.rows],
            next_part_power=ring.next_part_power,
            wanted_part_power=ring.wanted_part_power,
        )
        builder.set_min_part_hours(min_part_hours)
        builder.version, builder.is_changed = ring.version or 0, False
        if any(device.weight > 0 for device in builder.live_devices()):
            builder.recalculate_dispersion()
        return builder

    # Queries

    @property
    def partition_count(self) -> int:
        return 1 << self.part_power

    @property
    def power_state(self) -> PowerState:
        return PowerState(self.part_power, self.next_part_power)

    @property
    def id_bytes(self) -> int:
        """The size of a drive id in bytes. A ring that needs more than two has to be written in format version 2."""
        return 2 if len(self.devices) <= TWO_BYTE_IDS else 4

    def live_devices(self) -> Iterator[Device]:
        """Yields all drives, including those that the next rebalance removes."""
        return (device for device in self.devices if device is not None)

    def device(self, device_id: int) -> Device:
        """Returns the drive with this id. Raises BuilderError."""
        if 0 <= device_id < len(self.devices):
            device = self.devices[device_id]
            if device is not None:
                return device
        raise BuilderError(f"there is no device with id {device_id}")

    def part_counts(self) -> list[int]:
        """Returns the number of partition replicas on each drive, by id, as of the last rebalance."""
        counts: Counter[int] = Counter()
        for row in self.rows or ():
            counts.update(row)
        return [counts[device] for device in range(len(self.devices))]

    def parts_per_weight(self) -> float:
        """Returns the number of partition replicas for one unit of weight, or 0 if no drive has a weight."""
        weight = math.fsum(device.weight for device in self.live_devices())
        return sum(self.row_lengths()) / weight if weight else 0.0

    def balance(self) -> float:
        """Returns the largest deviation of a drive from its weighted share, in percent."""
        per_weight, counts = self.parts_per_weight(), self.part_counts()
        values = (device_balance(counts[device.id], device.weight, per_weight) for device in self.live_devices())
        return max((abs(value) for value in values), default=0.0)

    def plan(self) -> TierPlan:
        """Returns the target share of every tier. Raises BuilderError if no drive has a weight."""
        try:
            return TierPlan(self.live_devices(), sum(self.row_lengths()) / self.partition_count, self.overload)
        except ValueError as error:
            raise BuilderError(f"{error}: add one, or give one a weight") from None

    def seconds_until_moves(self, now_s: int) -> int:
        """Returns the time until the partitions that the last rebalance moved may move again."""
        if self.last_moves is None:
            return 0
        return max(0, self.min_part_hours * _HOUR_S - max(0, now_s - self.last_moves_epoch_s))

    def waiting_count(self, now_s: int, device_ids: Collection[int] | None = None) -> int:
        """Counts the partitions that min_part_hours keeps in place, or only those with a replica on `device_ids`."""
        if self.last_moves is None or self.rows is None:
            return 0
        hours, moves = self._hours_since_moves(now_s)
        if device_ids is None:
            return sum(count for was, count in Counter(moves).items() if was + hours < self.min_part_hours)
        held = {p for row in self.rows for p, device in enumerate(row) if device in device_ids}
        return sum(moves[partition] + hours < self.min_part_hours for partition in held)

    # Changes

    def add_devices(self, drives: Iterable[NewDevice]) -> None:
        """Works like add_device() for each drive, without comparing every pair of them. Raises BuilderError."""
        by_name: dict[tuple[str, str], list[Device]] = {}
        for device in self.live_devices():
            by_name.setdefault((device.ip, device.device), []).append(device)
        for new in drives:
            device = new.with_id(0)
            similar = by_name.setdefault((device.ip, device.device), [])
            similar.append(self._add(new, similar))

    def add_device(self, new: NewDevice) -> Device:
        """Adds a drive with the requested id, or else with the first free one. Raises BuilderError."""
        return self._add(new, self.live_devices())

    def _add(self, new: NewDevice, others: Iterable[Device]) -> Device:
        device_id = new.id
        if device_id is None:
            device_id = next((i for i, device in enumerate(self.devices) if device is None), len(self.devices))
        elif device_id < len(self.devices) and self.devices[device_id] is not None:
            raise BuilderError(f"there is a device with id {device_id} already")
        device = new.with_id(device_id)
        self._check(device, others)
        self.devices.extend([None] * (device_id + 1 - len(self.devices)))
        self.devices[device_id] = device
        self._change()
        return device

    def change_device(self, device_id: int, **changes: Any) -> Device:
        """Replaces fields of a drive. `changes` holds values for the fields of Device. Raises BuilderError."""
        device = self.device(device_id)
        if device_id in self.removed:
            raise BuilderError(f"device {device_id} is marked for removal: it can no longer be changed")
        changed = replace(device, **changes)
        self._check(changed, self.live_devices())
        self.devices[device_id] = changed
        # Only tiers and weight affect the assignment. A new name or port needs no rebalance.
        self._change(for_rebalance=(changed.tiers, changed.weight) != (device.tiers, device.weight))
        return changed

    def remove_device(self, device_id: int) -> None:
        """Marks a drive for removal. The next rebalance reassigns its partitions and drops it."""
        device = self.device(device_id)
        self.devices[device_id] = replace(device, weight=0.0)
        self.removed.add(device_id)
        self._change()

    def replace_device(self, device_id: int, name: str, *, now_s: int) -> Device:
        """Gives all partitions of a drive to another drive of the same node, which has the name `name`.

        The partitions count as just moved, because none of their other replicas may move until the new drive is filled.
        Raises BuilderError.
        """
        device = self.change_device(device_id, device=name)
        if self.rows is not None:
            changed = bytearray(self.partition_count)
            for row in self.rows:
                for partition, assigned_id in enumerate(row):
                    changed[partition] |= assigned_id == device_id
            self._note_moves(changed, now_s)
        return device

    def transfer_device(self, device_id: int, name: str, *, now_s: int) -> Device:
        """Does the same as replace_device(), but the old drive stays in the ring, without weight or partitions.

        It can therefore be the source of moves (ring/moves.py). Returns the new drive. Raises BuilderError.
        """
        old = self.device(device_id)
        new_id = next((i for i, device in enumerate(self.devices) if device is None), len(self.devices))
        new = replace(old, id=new_id, device=name)
        self._check(new, self.live_devices())
        self.change_device(device_id, weight=0.0)
        self.devices[new_id : new_id + 1] = [new]
        if self.rows is not None:
            self.hold(set(partitions_of(self.rows, device_id)), now_s)
            typecode = _ID_TYPECODES[self.id_bytes]
            self.rows = [array(typecode, (new_id if each == device_id else each for each in row)) for row in self.rows]
        return new

    def set_replicas(self, replicas: float) -> None:
        if not math.isfinite(replicas) or not 1 <= replicas <= 1024:
            raise BuilderError(f"replica count is {replicas:g}: expected 1 to 1024")
        self.replicas = float(replicas)
        self._change()

    def set_overload(self, overload: float) -> None:
        """Sets the overload. With 0.1, a drive may take 10 % more than its weighted share to keep replicas apart."""
        if not math.isfinite(overload) or overload < 0:
            raise BuilderError(f"overload is {overload:g}: expected 0 or more")
        self.overload = float(overload)
        self._change()

    def set_min_part_hours(self, hours: int) -> None:
        if not 0 <= hours <= HOURS_MAX:
            raise BuilderError(f"min_part_hours is {hours}: expected 0 to {HOURS_MAX}")
        self.min_part_hours = hours
        self._change(for_rebalance=False)

    def advance_part_power(self, expected: str) -> None:
        """Enters the next state of an increase of the partition power (core/part_power.py). Raises BuilderError.

        expected: The name of the state that the ring must be in.
        """
        self._check_power_state(expected)
        if self.rows is None:
            raise BuilderError("the ring has no assignments yet: rebalance it first")
        if expected == "settled":
            self.check_part_power(self.part_power + 1)
        state = self.power_state.following
        if state.power > self.part_power:
            self.rows = [_doubled(row) for row in self.rows]
            self.last_moves = None if self.last_moves is None else _doubled(self.last_moves)
            self.graph = {tier: [2 * count for count in counts] for tier, counts in self.graph.items()}
        self.part_power, self.next_part_power = state
        self.want_part_power(self.wanted_part_power)

    def want_part_power(self, power: int | None) -> None:
        """Records the power to which the ring coordinator raises the ring, unless the ring has reached it."""
        is_reached = power is None or (self.next_part_power is None and self.part_power >= power)
        self.wanted_part_power = None if is_reached else power
        self._change(for_rebalance=False)

    def cancel_part_power(self) -> None:
        """Abandons a prepared increase, which must then be finished like a completed one. Raises BuilderError."""
        self._check_power_state("prepared")
        self.next_part_power = self.part_power
        self.want_part_power(self.wanted_part_power and self.part_power)

    def check_part_power(self, power: int) -> None:
        """Raises BuilderError if servers could not read this ring with that partition power."""
        if power > HASH_BITS or self.replicas * self.id_bytes * 2**power > MAX_TABLE_BYTES:
            raise BuilderError(f"with partition power {power}, the table would take more than {MAX_TABLE_BYTES} bytes")

    def _check_power_state(self, expected: str) -> None:
        if (found := self.power_state.name) != expected:
            raise BuilderError(f"the partition power is {found}, but this step needs it to be {expected}")

    def pretend_min_part_hours_passed(self) -> None:
        """Allows every partition to move at the next rebalance. This can lose replicas that are still being moved."""
        if self.last_moves is not None:
            self.last_moves = array("B", bytes([HOURS_MAX]) * self.partition_count)
        self.last_moves_epoch_s = 0
        self._change(for_rebalance=False)

    def note_all_moved(self, now_s: int) -> None:
        """Counts every partition as just moved, for a caller that does not know the real move times."""
        self._note_moves(b"\x01" * self.partition_count, now_s)

    def hold_all(self, now_s: int) -> None:
        """Limits the next rebalance to the replicas that have no drive, or that share a host with another."""
        self.min_part_hours = max(1, self.min_part_hours)
        self.note_all_moved(now_s)

    def hold(self, partitions: Collection[int], now_s: int) -> None:
        """Counts these partitions as just moved, so that min_part_hours keeps their other replicas in place."""
        self._note_moves(bytes(partition in partitions for partition in range(self.partition_count)), now_s)

    # Rebalance

    def rebalance(self, *, now_s: int, seed: int | str | None = None, is_strict: bool = False) -> RebalanceReport:
        """Assigns every replica to a drive, and moves replicas as needed. Raises BuilderError if there is no usable
        drive.

        now_s: The wall-clock time, for min_part_hours.
        seed: The same builder and seed produce the same table.
        is_strict: min_part_hours also holds back a replica that shares its host with another.
        """
        balance_before, dispersion_before = self.balance(), self.dispersion
        # 1. Make the plan before anything changes, because it rejects a ring without weights.
        plan = self.plan()
        if sum(self.row_lengths()) * self.id_bytes > MAX_TABLE_BYTES:
            raise BuilderError(f"the table would take more than {MAX_TABLE_BYTES} bytes: no server reads such a ring")
        # 2. Prepare rows of the right number and length, without removed drives.
        rows = self._prepared_rows()
        hours, moves = self._hours_since_moves(now_s)
        outcome = rebalance(
            rows, plan, lambda p: moves[p] + hours < self.min_part_hours, Random(seed), is_strict=is_strict
        )
        # 3. Adopt the result. The hours of all partitions are now relative to the current time.
        removed, changed_count = tuple(sorted(self.removed)), sum(outcome.changed)
        if changed_count:
            self._note_moves(outcome.changed, now_s)
        if changed_count or removed or self.rows is None or list(map(len, self.rows)) != list(map(len, outcome.rows)):
            self.version += 1
        self.rows = outcome.rows
        for device_id in removed:
            self.devices[device_id] = None
        self.removed.clear()
        self.is_changed = False
        self.recalculate_dispersion()
        return RebalanceReport(
            changed_count,
            outcome.moved_count,
            outcome.placed_count,
            removed,
            outcome.misplaced_count,
            outcome.surplus_count,
            balance_before,
            self.balance(),
            dispersion_before,
            self.dispersion,
        )

    def keep_assignments(self) -> None:
        """Accepts the current table for the changed drives, in place of a rebalance. No drive may await removal."""
        assert not self.removed and self.rows is not None
        self.is_changed = False
        self.recalculate_dispersion()

    def recalculate_dispersion(self) -> None:
        """Updates the dispersion and its graph from the table."""
        if self.rows is not None:
            plan = self.plan()
            self.graph = dispersion_graph(self.rows, plan)
            self.dispersion = dispersion_percent(self.graph, plan)

    def to_ring(self) -> Ring:
        """Returns the ring that servers use. Raises BuilderError before the first rebalance."""
        if self.rows is None:
            raise BuilderError("the ring has no assignments yet: rebalance it first")
        header = RingHeader(HASH_BITS - self.part_power, self.version, self.next_part_power, self.wanted_part_power)
        return Ring(header, [row[:] for row in self.rows], self.devices)

    def row_lengths(self) -> list[int]:
        """Returns the length of each row: a full row for each whole replica, and a shorter one for a fraction."""
        whole = int(self.replicas)
        part = int((self.replicas - whole) * self.partition_count + 1e-6)
        return [self.partition_count] * whole + ([part] if part else [])

    def _hours_since_moves(self, now_s: int) -> tuple[int, array[int]]:
        """Returns the hours since the epoch, and each partition's hours before it. Their sum is the time since its
        move."""
        moves = self.last_moves or array("B", bytes([HOURS_MAX]) * self.partition_count)
        return max(0, now_s - self.last_moves_epoch_s) // _HOUR_S, moves

    def _note_moves(self, changed: bytes | bytearray, now_s: int) -> None:
        """Records moves. `changed` has a 1 for every partition that has just moved."""
        hours, moves = self._hours_since_moves(now_s)
        self.last_moves = array(
            "B",
            (0 if moved else min(HOURS_MAX, was + hours) for was, moved in zip(moves, changed, strict=True)),
        )
        self.last_moves_epoch_s = now_s

    def _prepared_rows(self) -> list[Row[int]]:
        unassigned = (1 << 8 * self.id_bytes) - 1
        rows = []
        old = self.rows or []
        for number, length in enumerate(self.row_lengths()):
            held = old[number][:length] if number < len(old) else []
            ids = (unassigned if device in self.removed or device >= len(self.devices) else device for device in held)
            row: Row[int] = array(_ID_TYPECODES[self.id_bytes], ids)
            row.extend([unassigned] * (length - len(row)))
            rows.append(row)
        return rows

    def _check(self, device: Device, others: Iterable[Device]) -> None:
        try:
            check_device(device)
        except ValueError as error:
            raise BuilderError(str(error)) from None
        for other in others:
            same = (other.ip, other.port, other.device) == (device.ip, device.port, device.device)
            if same and other.id != device.id and other.id not in self.removed:
                raise BuilderError(f"device {other.id} is at {other.ip}:{other.port}/{other.device} already")

    def _change(self, *, for_rebalance: bool = True) -> None:
        self.version += 1
        self.is_changed = self.is_changed or for_rebalance


def _doubled(values: array[int]) -> array[int]:
    """Returns an array with each value twice in succession."""
    doubled = values * 2
    doubled[0::2] = doubled[1::2] = values
    return doubled
