"""The mix `power`: the partition power of all rings rises twice, while one drive or node is lost.

The clients, the distribution of the rings and the checks are those of moving.py. A step follows when every available
drive has recorded the rings' state, as in a real cluster (objstore/cluster/rebalance/steps.py). In every third run, the
drive or node is lost before the first step and returns after the last one, a node even with its first rings. In the
end, all data must be in the partitions of the new power.
"""

from collections.abc import Iterator, Sequence

import eventlet

from objstore.core.part_power import partition_at
from objstore.ring import moves
from objstore.ring.formats.ring_file import save
from objstore.ring.reload import CHECK_INTERVAL_S
from objstore.runtime.disk.drive_layout import is_record_due
from tests.sim import moving
from tests.sim.conversation import Request
from tests.sim.host import HOST
from tests.sim.nodes import Node
from tests.sim.troubles import RINGS_KNOWN_S
from tests.sim.world import PART_POWER, World

FINAL_POWER = PART_POWER + 2
_BEGINS_S = 25.0
_LOST_WITHIN_S = 140.0
_ROUNDS_AT_MOST = 50
_STEPS = 40


def script(seed: int, client: int) -> Iterator[tuple[float, list[Request]]]:
    """The requests of moving.py, for long enough to outlast the steps and a late return."""
    return moving.script(seed, client, _STEPS)


class PowerGrowth(moving.Change):
    """run() carries out the growth and the loss. troubles: Faults of troubles.py that replace the loss."""

    def __init__(self, world: World, seed: int, troubles: Sequence[str]) -> None:
        super().__init__(world, seed, troubles)
        self._is_absent_throughout = not troubles and seed % 3 == 0
        if "left-behind" in troubles:
            self._recipients.remove(world.proxies[1].name)

    def run(self) -> bool:
        eventlet.sleep(_BEGINS_S)
        if self._is_absent_throughout:
            return self._grow_without(self._chance.choice(self._world.nodes)) and self._settle()
        loss = eventlet.spawn_after(self._chance.uniform(0, _LOST_WITHIN_S), self._lose)
        try:
            has_grown = self._grow()
        finally:
            loss.wait()
            self._troubles.end()
        return has_grown and (bool(self._names) or self._settle())

    def _grow_without(self, node: Node) -> bool:
        if self._chance.random() < 0.5:
            drive = node.root / self._chance.choice(node.disks)
            HOST.trace(f"{drive.name} is absent")
            drive.rename(node.root.parent / "away")
            has_grown = self._grow()
            (node.root.parent / "away").rename(drive)
            return has_grown
        HOST.trace(f"{node.name} is absent")
        node.crash(has_power_cut=self._chance.random() < 0.5)
        self._recipients.remove(node.name)
        has_grown = self._grow()
        node.start()
        eventlet.sleep(RINGS_KNOWN_S)
        self._world.push_rings(node.name)
        return has_grown

    def _grow(self) -> bool:
        for _ in range(_ROUNDS_AT_MOST):
            self._is_settled_after_round()
            if self._is_step_due() and self._advance_power() == (FINAL_POWER, None):
                return True
        return False

    def _is_step_due(self) -> bool:
        return HOST.now_s >= self._pushed_s + CHECK_INTERVAL_S and self._has_finished_state()

    def _advance_power(self) -> tuple[int, int | None]:
        """Distributes the rings of the next state, and returns that."""
        world = self._world
        for kind, builder in world.builders.items():
            builder.advance_part_power(builder.power_state.name)
            before, ring = world.ring(kind), builder.to_ring()
            save(ring.with_moves(moves.moves_between(before, ring, before.moves)), world.root / f"{kind}.ring.gz")
        HOST.trace(f"new rings: {ring.power_state}")
        self._distribute()
        return ring.power_state

    def _step(self, *, has_arrived: bool = True) -> None:
        for builder in self._world.builders.values():
            builder.hold_all(now_s=0)
        super()._step(has_arrived=has_arrived)

    def _drives(self) -> Iterator[tuple[Node, str]]:
        """Yields the available drives that are in the rings."""
        places = {(device.ip, device.device) for device in self._world.builders["object"].live_devices()}
        for node in self._world.nodes:
            for disk in node.disks:
                if node.is_up and (node.ip, disk) in places and (node.root / disk).is_dir():
                    yield node, disk

    def _has_finished_state(self) -> bool:
        return not any(
            is_record_due(node.root / disk, _directory(kind), builder.power_state)
            for node, disk in self._drives()
            for kind, builder in self._world.builders.items()
        )

    def _settle(self) -> bool:
        """Returns whether replication converges, with all data in the partitions of the new power."""
        for _ in range(_ROUNDS_AT_MOST):
            if self._is_settled_after_round() and self._has_finished_state() and not any(self._misplaced()):
                return True
        HOST.trace(f"misplaced: {list(self._misplaced())}")
        return False

    def _misplaced(self) -> Iterator[str]:
        for node, disk in self._drives():
            found = [(each.partition, each.hash_hex) for each in node.store.replicas(node.root / disk, 0)]
            found += [(each.parts[-4], each.parts[-2]) for each in (node.root / disk).glob("[ac]*s/*/*/*/*.db")]
            yield from (f"{disk}/{at}/{name}" for at, name in found if int(at) != partition_at(name, FINAL_POWER))


class StepwiseGrowth(PowerGrowth):
    """Adds a drive (with an even seed) or doubles the partitions, one round at a time, for tests/model."""

    def __init__(self, world: World, seed: int) -> None:
        super().__init__(world, seed, ())
        self.is_complete = False
        self._adds_drive = seed % 2 == 0
        if self._adds_drive:
            self._add()
            moving.Change._step(self)
        else:
            self._advance_power()

    def advance(self) -> None:
        """Runs the replicators, and takes the next step if they allow it."""
        is_settled = self._is_settled_after_round()
        if self._adds_drive and is_settled:
            self.is_complete = not self._is_moving()
            if not self.is_complete:
                moving.Change._step(self)
        elif not self._adds_drive and self._is_step_due():
            self.is_complete = self._world.builders["object"].power_state[1] is None
            if not self.is_complete:
                self._advance_power()


def _directory(kind: str) -> str:
    """Returns the directory on a drive for a ring such as `object-1`."""
    name, dash, index = kind.partition("-")
    return f"{name}s{dash}{index}"
