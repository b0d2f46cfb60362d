"""The mix `moves`: a planned change of drives, from its first ring to its last, while one drive or node is lost.

The seed chooses the change (a drive is added, drained or given another weight), what is lost, when, and whether it
returns or is removed from the rings. Rings reach the nodes up to RINGS_KNOWN_S apart, and each step starts on the same
evidence as in a real cluster (objstore/cluster/health/convergence.py). Three properties are checked:

    availability   every request gets a response that is not a 5xx
    consistency    judge.py finds an order that explains the responses
    progress       the change completes once the lost drive is back or removed

Each client has its own names, because clients that compete for a name may get a 503 from a healthy cluster. With
--faults, those faults replace the loss. They may affect more than one replica, so only consistency is checked then.
"""

import random
from collections.abc import Iterator, Sequence

import eventlet

from objstore.backend.consistency.sync_state import mark_stale
from objstore.cluster.health.convergence import clean_jobs
from objstore.ring.builder.new_device import NewDevice
from objstore.ring.reload import CHECK_INTERVAL_S
from tests.sim.conversation import STAYS, Request
from tests.sim.disk import SimFs
from tests.sim.host import HOST
from tests.sim.nodes import PORTS, REPLICATORS, Node
from tests.sim.operations import ACCOUNT, Condition, Operation, Verb
from tests.sim.troubles import RINGS_KNOWN_S, Troubles
from tests.sim.world import World

_STEPS = 24
_PAUSES_S = (0.0, 3.0, 10.0, 16.0)
_SIZES = (40, 40, 6000, 70_000)
_BEGINS_S = 25.0
"""The clients have stored something by then."""
_LOST_WITHIN_S = 110.0
"""The time after the first ring within which the loss occurs. A step takes about that long."""
_LOST_FOR_S = (20.0, 70.0)
_BETWEEN_ROUNDS_S = 11.0
_ROUNDS_AT_MOST = 70


def script(seed: int, client: int, steps: int = _STEPS) -> Iterator[tuple[float, list[Request]]]:
    """Requests of every kind, each followed by a read through the other proxy."""
    chance = random.Random(f"client {client} of {seed}")
    own = f"k{client}"
    objects = [*(f"{STAYS}/o{client}{letter}" for letter in "abc"), f"{own}/o"]
    yield 0.0, [Request(Verb.PUT, own, 0, "first"), *(Request(Verb.PUT, each, 1, each, 40) for each in objects)]
    for step in range(steps):
        here, there = chance.sample((0, 1), 2)
        path, tag, size = chance.choice(objects), f"{client}.{step}", chance.choice(_SIZES)
        writes = chance.choice(
            (
                [],
                [Request(Verb.PUT, path, here, tag, size)],
                [Request(Verb.POST, path, here, tag)],
                [Request(Verb.DELETE, path, here)],
                [Request(Verb.PUT, path, here, tag, size, condition=Condition(is_none=True))],
                [Request(Verb.PUT, path, here, tag, size, is_swap=True)],
                [Request(Verb.POST, own, here, tag), Request(Verb.HEAD, own, there)],
                [
                    Request(Verb.DELETE, f"{own}/o", here),
                    Request(Verb.DELETE, own, here),
                    Request(Verb.GET, ACCOUNT, there, is_listing=True),
                    Request(Verb.PUT, own, there, tag),
                ],
            )
        )
        listed = chance.choice((path.partition("/")[0], ACCOUNT))
        reads = [Request(Verb.GET, path, there), Request(Verb.GET, listed, there, is_listing=True)]
        yield chance.choice(_PAUSES_S) + chance.uniform(0, 0.05), [*writes, *reads]


def failed_requests(operations: Sequence[Operation]) -> list[str]:
    return [f"a request failed: {each}" for each in operations if not 0 < (each.status or 0) < 500]


class Change:
    """run() carries out the change and the loss. troubles: Faults of troubles.py that replace the loss."""

    def __init__(self, world: World, seed: int, troubles: Sequence[str]) -> None:
        self._world = world
        self._chance = random.Random(f"change of {seed}")
        self._names = [name for name in troubles if name not in ("moved", "left-behind")]
        self._troubles = Troubles(world, seed)
        self._removed: set[Node] = set()
        self._recipients = list(world.directories)
        self._pushed_s = 0.0

    def run(self) -> bool:
        """Runs the scenario and returns whether the change has completed."""
        eventlet.sleep(_BEGINS_S)
        self._chance.choice((self._add, self._add, self._drain, self._weigh))()
        self._step()
        loss = eventlet.spawn_after(self._chance.uniform(0, _LOST_WITHIN_S), self._lose)
        try:
            for _ in range(_ROUNDS_AT_MOST):
                if self._is_settled_after_round():
                    if not self._is_moving():
                        return True
                    self._step()
            return False
        finally:
            loss.wait()
            self._troubles.end()

    # The change

    def _add(self) -> None:
        node = self._chance.choice(self._world.nodes)
        disk = f"d{node.name[1:]}n{len(node.disks)}"
        HOST.trace(f"{node.name}/{disk} is added")
        (node.root / disk).mkdir()
        SimFs.shadow.all_synced(str(node.root / disk))
        mark_stale(SimFs(), node.root / disk)
        node.disks.append(disk)
        for kind, builder in self._world.builders.items():
            builder.add_device(NewDevice(int(node.name[1:]) + 1, node.ip, PORTS[kind.partition("-")[0]], disk, 200.0))

    def _drain(self) -> None:
        self._weigh(0.0)

    def _weigh(self, weight: float = 400.0) -> None:
        number = self._chance.randrange(len(self._world.builders["object"].devices))
        HOST.trace(f"device {number} gets weight {weight}")
        for builder in self._world.builders.values():
            builder.change_device(number, weight=weight)

    def _step(self, *, has_arrived: bool = True) -> None:
        world = self._world
        world.rebalance(lists_moves=True, has_arrived=has_arrived)
        HOST.trace(f"new rings: { {kind: dict(world.ring(kind).moves) for kind in world.builders} }")
        self._distribute()

    def _distribute(self) -> None:
        self._pushed_s = HOST.now_s + RINGS_KNOWN_S
        for name in self._recipients:
            HOST.hub.schedule_plainly(self._chance.uniform(0, RINGS_KNOWN_S), self._world.push_rings, name)

    def _is_moving(self) -> bool:
        return any(self._world.ring(kind).moves for kind in self._world.builders)

    def _is_settled_after_round(self) -> bool:
        eventlet.sleep(_BETWEEN_ROUNDS_S)
        started_s = HOST.now_s
        nodes = [node for node in self._world.nodes if node not in self._removed]
        passes = [eventlet.spawn(self._is_clean, node, name, started_s) for node in nodes for name in REPLICATORS]
        return all([each.wait() for each in passes])

    def _is_clean(self, node: Node, name: str, started_s: float) -> bool:
        was_up, counts = node.is_up, node.run_pass(name)
        entry = {
            "started": started_s,
            "counts": counts,
            "failures": counts.get("failures", 0),
            "is_complete": was_up and "killed" not in counts,
            "is_everything": True,
        }
        return clean_jobs({name: entry}, name, self._pushed_s + CHECK_INTERVAL_S, HOST.now_s) is not None

    # The loss

    def _lose(self) -> None:
        if self._names:
            return self._troubles.begin(self._names)
        chance = self._chance
        node = chance.choice(self._world.nodes)
        is_node = chance.random() < 0.5
        disks = list(node.disks) if is_node else [chance.choice(node.disks)]
        HOST.trace(f"{node.name if is_node else disks[0]} is lost")
        if is_node:
            node.crash(has_power_cut=chance.random() < 0.5)
        else:
            (node.root / disks[0]).rename(node.root.parent / "away")
        eventlet.sleep(chance.choice(_LOST_FOR_S))
        if chance.random() < 0.4 and self._remove(node, disks):
            self._removed.update([node] if disks == node.disks else [])
        elif is_node:
            node.start()
        else:
            (node.root.parent / "away").rename(node.root / disks[0])
        return HOST.trace("the loss is over")

    def _remove(self, node: Node, disks: Sequence[str]) -> bool:
        """Acts like `objstore drive remove --lost`. Returns False if too few nodes would be left."""
        devices = list(self._world.builders["object"].live_devices())
        lost = {device.id for device in devices if device.ip == node.ip and device.device in disks}
        if len({device.ip for device in devices if device.weight and device.id not in lost}) < self._world.width:
            return False
        HOST.trace(f"devices {sorted(lost)} are removed")
        for kind, builder in self._world.builders.items():
            builder.set_min_part_hours(1)
            builder.hold(self._world.ring(kind).moves, now_s=0)
            for number in lost:
                builder.remove_device(number)
        self._step(has_arrived=False)
        for builder in self._world.builders.values():
            builder.set_min_part_hours(0)
        return True
