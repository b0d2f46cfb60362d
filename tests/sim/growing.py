"""The mix `growth`: all rings grow from one or two replicas to three, one replica in each step.

The clients, the distribution of the rings and the evidence for a step are those of moving.py. Without faults, every
request must succeed and the growth must complete. With faults, only consistency is checked, because fewer than three
replicas tolerate no failure. They begin at a time that the seed chooses. The fault `left-behind` keeps the first rings
in one proxy, whose quorums would miss those of the last rings.
"""

from collections.abc import Iterator, Sequence

import eventlet

from tests.sim import moving
from tests.sim.conversation import Request
from tests.sim.host import HOST
from tests.sim.world import World

FINAL_REPLICAS = 3
_BEGINS_S = 25.0
_FAULTS_WITHIN_S = 140.0
_ROUNDS_AT_MOST = 40
_STEPS = 32
_DESTRUCTIVE = ("emptied", "restored", "in-turns")
"""These faults would destroy the only replica."""


def script(seed: int, client: int) -> Iterator[tuple[float, list[Request]]]:
    """The requests of moving.py, for long enough to outlast two steps."""
    return moving.script(seed, client, _STEPS)


def begin_small(world: World, seed: int) -> None:
    """Sets the first replica count. Call it before the world starts."""
    for builder in world.builders.values():
        builder.set_replicas(1 if seed % 4 else 2)


class Growth(moving.Change):
    """run() carries out the growth. troubles: Faults of troubles.py."""

    def __init__(self, world: World, seed: int, troubles: Sequence[str]) -> None:
        super().__init__(world, seed, [name for name in troubles if name not in _DESTRUCTIVE])
        if "left-behind" in troubles:
            self._recipients = [name for name in self._recipients if name != world.proxies[1].name]

    def run(self) -> bool:
        builders = self._world.builders.values()
        eventlet.sleep(_BEGINS_S)
        faults = eventlet.spawn_after(self._chance.uniform(0, _FAULTS_WITHIN_S), self._troubles.begin, self._names)
        try:
            for _ in range(_ROUNDS_AT_MOST):
                if not self._is_settled_after_round():
                    continue
                if all(builder.replicas == FINAL_REPLICAS for builder in builders):
                    HOST.trace("the growth is complete")
                    return True
                for builder in builders:
                    builder.set_replicas(builder.replicas + 1)
                self._step()
            return False
        finally:
            faults.wait()
            self._troubles.end()
