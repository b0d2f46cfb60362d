"""The faults of the mix `reads`, which affect one node, its links, the rings and the clocks. Each can be used alone.

Despite these faults, every read must see every acknowledged write. Each fault has its own random generator, so removing
some faults does not change the others.
"""

import random
from collections import defaultdict
from collections.abc import Callable, Collection, Sequence
from itertools import cycle, product
from typing import Any

import eventlet

from objstore.object.context import ObjectContext
from objstore.storage.resolve import resolve
from tests.sim.host import HOST
from tests.sim.network import Weather
from tests.sim.nodes import RECONSTRUCTOR, REPLICATORS, Node
from tests.sim.operations import CLOCKS_APART_S
from tests.sim.stores import PackedStore
from tests.sim.world import Proxy, World

_BEGINS_S = (0.5, 10.0)
_LASTS_S = (1.0, 5.0, 15.0)
RINGS_KNOWN_S = 6.0
"""The time within which every node receives a new ring."""
_PASSES = ("object-replicator", "container-replicator", "object-updater", "account-replicator", "container-updater")
_BETWEEN_PASSES_S = 4.0
_PASSES_TO_CATCH_UP = 4
_PREPARE_S = 0.004
"""The usual time from the arrival of a PUT's first fragment to its commits."""
_LAST_MESSAGES_S = 0.004
_ROTTEN = 4
_NEWEST = 4
_PASSES_TO_MOVE, _BETWEEN_PASSES_TO_MOVE_S = 3, 21.0


class Troubles:
    """The faults of one run. victim: The node that they affect."""

    def __init__(self, world: World, seed: int) -> None:
        self._world = world
        self._seed = seed
        self._is_over = self._has_moved = False
        self.interruption_rate = 0.3
        self.victim: Node = self._chance("victim").choice(world.nodes)

    def begin(self, names: Sequence[str]) -> None:
        """Starts the named faults of TROUBLES, and the daemons."""
        HOST.trace(f"{self.victim.name} will be {' and '.join(names) or 'fine'}")
        if "left-behind" in names:
            self._leave_behind()
        for name in names:
            eventlet.spawn(ALL_TROUBLES[name], self, self._chance(name))
        eventlet.spawn(self._run_daemons)
        if self._world.scheme is not None:
            eventlet.spawn(self._run_reconstructors, self._chance("reconstructors"))

    def end(self) -> None:
        """Stops starting new passes."""
        self._is_over = True

    def _chance(self, name: str) -> random.Random:
        return random.Random(f"{name} of {self._seed}")

    def _run_daemons(self) -> None:
        """Runs daemon passes, so that handoffs return their data to the primaries."""
        nodes = cycle(self._world.nodes)
        for name in cycle(_PASSES):
            eventlet.sleep(_BETWEEN_PASSES_S)
            if self._is_over:
                return
            next(nodes).run_pass(name)

    def _run_reconstructors(self, chance: random.Random) -> None:
        """Runs reconstructors side by side, so that they race with the clients and with each other."""
        while not self._is_over:
            eventlet.spawn(chance.choice(self._world.nodes).run_pass, RECONSTRUCTOR)
            eventlet.sleep(chance.uniform(0, _BETWEEN_PASSES_S))

    def _begin(self, chance: random.Random) -> None:
        eventlet.sleep(chance.uniform(*_BEGINS_S))

    def _catch_up(self) -> None:
        """Runs the victim's replicators every few seconds, until its replicas are in sync again."""
        for name in REPLICATORS * _PASSES_TO_CATCH_UP:
            eventlet.sleep(1.0)
            if not self._is_over:
                self.victim.run_pass(name)

    def _weigh(self, weight: float) -> None:
        """Builds rings in which the victim's drives have this weight. With odd seeds they list the moving replicas."""
        for builder in self._world.builders.values():
            for device in [each for each in builder.live_devices() if each.ip == self.victim.ip]:
                builder.change_device(device.id, weight=weight)
        self._world.rebalance(lists_moves=self._seed % 2 == 1)
        self._has_moved = True

    def _leave_behind(self) -> None:
        """Moves all partitions off the victim until the new replicas are in sync.

        This runs before the clients start, because it takes longer than their workload.
        """
        world = self._world
        self._weigh(0.0)
        others = [node for node in world.nodes if node is not self.victim]
        for each in (*others, world.proxies[0]):
            world.push_rings(each.name)
        for _ in range(_PASSES_TO_MOVE):
            eventlet.sleep(_BETWEEN_PASSES_TO_MOVE_S)
            for node, name in product(others, REPLICATORS):
                node.run_pass(name)

    def _last(self, chance: random.Random) -> None:
        eventlet.sleep(chance.choice(_LASTS_S))

    # Faults

    def busy(self, chance: random.Random) -> None:
        """Nothing fails, but some messages are slow, from the start of the run."""
        self._world.network.weather = Weather(late=chance.choice((0.03, 0.1, 0.2)))

    def killed(self, chance: random.Random) -> None:
        self._begin(chance)
        self.victim.crash(has_power_cut=False)
        self._last(chance)
        self.victim.start()

    def frozen(self, chance: random.Random) -> None:
        self._begin(chance)
        names = {process.name for process in self.victim.processes.values()}
        self._world.network.frozen |= names
        self._last(chance)
        self._world.network.frozen -= names

    def deaf(self, chance: random.Random) -> None:
        """Blocks one direction between the node and some or all proxies."""
        self._cut_off(chance, [chance.choice((0, 1))])

    def cut_off(self, chance: random.Random) -> None:
        """Blocks both directions between the node and some or all proxies."""
        self._cut_off(chance, [0, 1])

    def _cut_off(self, chance: random.Random, ways: list[int]) -> None:
        own = self.victim.name
        proxies = chance.sample([proxy.name for proxy in self._world.proxies], chance.choice((1, 2)))
        self._begin(chance)
        self._block(chance, {((own, proxy), (proxy, own))[way] for proxy in proxies for way in ways})

    def _block(self, chance: random.Random, pairs: set[tuple[str, str]]) -> None:
        self._world.network.blocked |= pairs
        self._last(chance)
        self._world.network.blocked -= pairs

    def full(self, chance: random.Random) -> None:
        self._begin(chance)
        self.victim.is_full = True
        self._last(chance)
        self.victim.is_full = False

    def restored(self, chance: random.Random) -> None:
        """Restarts the node with an older snapshot of its data."""
        self._begin(chance)
        saved = self.victim.saved()
        self._last(chance)
        self.victim.crash(has_power_cut=True)
        self.victim.restore(saved)
        self.victim.start()
        self._catch_up()

    def emptied(self, chance: random.Random) -> None:
        """Restarts the node with empty drives."""
        self._begin(chance)
        self.victim.crash(has_power_cut=True)
        self._last(chance)
        for disk in self.victim.disks:
            self.victim.empty(disk)
        self.victim.start()
        self._catch_up()

    def in_turns(self, chance: random.Random) -> None:
        """Fails three nodes in sequence.

        The first misses some writes. The victim then loses them, because its drives are emptied or restored, or lose
        a part of their log. The node that still has them is then unresponsive.
        """
        behind, silent = chance.sample([node for node in self._world.nodes if node is not self.victim], 2)
        proxies = [proxy.name for proxy in self._world.proxies]
        self._begin(chance)
        saved = self.victim.saved()
        self._block(chance, {(proxy, behind.name) for proxy in proxies})
        self.victim.crash(has_power_cut=True)
        if isinstance(store := self.victim.store, PackedStore) and chance.random() < 0.6:
            for disk in self.victim.disks:
                store.lose_records(self.victim.root / disk, chance)
        elif chance.random() < 0.5:
            self.victim.restore(saved)
        else:
            for disk in self.victim.disks:
                self.victim.empty(disk)
        self.victim.start()
        self._block(chance, {(proxy, silent.name) for proxy in proxies})
        self._catch_up()

    def databases_lost(self, chance: random.Random) -> None:
        """Works like in_turns(), but the victim loses its accounts and containers while its servers run.

        The victim's replicators must not heal them while the only node with some of their rows is cut off.
        """
        behind, silent = chance.sample([node for node in self._world.nodes if node is not self.victim], 2)
        self._begin(chance)
        self._block(chance, self._links_of(behind))
        for disk in self.victim.disks:
            self.victim.damage_databases(disk, chance)
        eventlet.spawn(self._catch_up)
        self._block(chance, self._links_of(silent))
        while not self._is_over:
            self._catch_up()

    def objects_lost(self, chance: random.Random) -> None:
        """Quarantines recent objects on as many drives as leave them readable, while one node after another is cut off.

        A read may then fail, but must not pass over a write whose intact copies are out of reach.
        """
        world = self._world
        needed = 1 if world.scheme is None else world.scheme.data_fragments
        eventlet.spawn(self.flapping, self._chance("flapping"))
        while not self._is_over:
            eventlet.sleep(chance.uniform(0.05, 1.0))
            copies = defaultdict(list)
            for node in world.nodes:
                for disk in node.disks:
                    for each in node.store.replicas(node.root / disk, 0):
                        live, members = resolve(each.names), world.ring("object").primaries(int(each.partition))
                        if len(live.fragments) < 2 and live.timestamp and disk in (one.name for one in members):
                            written = (live.data or live.tombstone).timestamp
                            copies[live.timestamp, written, each.partition, each.hash_hex].append((node, disk))
            if copies and not self._is_over:
                _, written, *place = key = chance.choice(sorted(copies)[-_NEWEST:])
                for node, disk in chance.sample(copies[key], len(copies[key]))[needed:]:
                    node.quarantine_object(disk, *place, written)

    def _links_of(self, node: Node) -> set[tuple[str, str]]:
        others = [name for name in self._world.directories if name != node.name]
        return {pair for name in others for pair in ((name, node.name), (node.name, name))}

    def moved(self, chance: random.Random) -> None:
        """Distributes new rings that move one replica of some partitions. The nodes receive them at different times."""
        self._begin(chance)
        weight = chance.choice((0.0, 30.0, 300.0))
        if not self._has_moved:  # A plan takes its next step only when all nodes have the previous rings.
            self._weigh(weight)
        for name in self._world.directories:
            HOST.hub.schedule_plainly(chance.uniform(0, RINGS_KNOWN_S), self._world.push_rings, name)

    def left_behind(self, chance: random.Random) -> None:
        """The victim and one proxy have missed the rings that removed all its partitions (_leave_behind).

        Each proxy is cut off from a different node, so that their majorities would not intersect.
        """
        others = chance.sample([node.name for node in self._world.nodes if node is not self.victim], 2)
        self._begin(chance)
        self._block(chance, set(zip((proxy.name for proxy in self._world.proxies), others, strict=True)))

    def clocks(self, chance: random.Random) -> None:
        """Sets one proxy's clock back, from the start of the run."""
        chance.choice(self._world.proxies).process.skew_s = -CLOCKS_APART_S

    def interrupted(self, chance: random.Random) -> None:
        """Kills a proxy during some PUTs. Its last messages, such as its commits, reach only some of the nodes."""
        network = self._world.network

        def kill(proxy: Proxy) -> None:
            deaf = chance.sample(self._world.nodes, len(self._world.nodes) - chance.choice((0, 1, 1, 2, 3)))
            pairs = {(proxy.name, node.name) for node in deaf} - network.blocked
            network.blocked |= pairs
            eventlet.sleep(_LAST_MESSAGES_S)
            HOST.trace(f"{proxy.name} is killed")
            skew_s = proxy.process.skew_s
            proxy.process.kill()
            network.cut(proxy.process)
            proxy.start()
            proxy.process.skew_s = skew_s
            network.blocked -= pairs

        def on_put(proxy: Proxy) -> None:
            if chance.random() < self.interruption_rate:
                chosen[:] = [proxy]

        def on_prepare(*arguments: Any, **options: Any) -> Any:
            if chosen:
                HOST.hub.schedule_plainly(chance.uniform(0, _PREPARE_S), eventlet.spawn, kill, chosen.pop())
            return describe(*arguments, **options)

        chosen: list[Proxy] = []
        describe = ObjectContext.fragment
        self._world.on_put, ObjectContext.fragment = on_put, on_prepare

    def second_down(self, chance: random.Random) -> None:
        """Cuts the power of a node other than the victim, so that two may be away at once."""
        node = chance.choice([node for node in self._world.nodes if node is not self.victim])
        self._begin(chance)
        node.crash(has_power_cut=True)
        self._last(chance)
        node.start()

    def flapping(self, chance: random.Random) -> None:
        """Cuts off one node after another from the proxies, so that consecutive requests meet different quorums."""
        while not self._is_over:
            name, network = chance.choice(self._world.nodes).name, self._world.network
            pairs = {(proxy.name, name) for proxy in self._world.proxies} - network.blocked
            network.blocked |= pairs
            eventlet.sleep(chance.uniform(0.5, 4.0))
            network.blocked -= pairs

    def rotten(self, chance: random.Random) -> None:
        """Silently corrupts fragments on one drive of the victim."""
        for _ in range(_ROTTEN):
            self._begin(chance)
            if not self._is_over and (drive := self.victim.root / self.victim.disks[0]).is_dir():
                HOST.trace(f"damaged {drive.name} {self.victim.store.corrupt(drive, chance)}")


Trouble = Callable[[Troubles, random.Random], None]
TROUBLES: dict[str, Trouble] = {
    "busy": Troubles.busy,
    "killed": Troubles.killed,
    "frozen": Troubles.frozen,
    "deaf": Troubles.deaf,
    "cut-off": Troubles.cut_off,
    "full": Troubles.full,
    "restored": Troubles.restored,
    "emptied": Troubles.emptied,
    "in-turns": Troubles.in_turns,
    "moved": Troubles.moved,
    "left-behind": Troubles.left_behind,
    "clocks": Troubles.clocks,
}
ERASURE_TROUBLES: dict[str, Trouble] = {
    **TROUBLES,
    "interrupted": Troubles.interrupted,
    "second-down": Troubles.second_down,
    "flapping": Troubles.flapping,
    "rotten": Troubles.rotten,
}
"""The faults from which a run with erasure coding chooses."""
ALL_TROUBLES: dict[str, Trouble] = {
    **ERASURE_TROUBLES,
    "databases-lost": Troubles.databases_lost,
    "objects-lost": Troubles.objects_lost,
}
"""The faults that a run can name."""


def troubles_of(text: str, seed: int = 0, known: Collection[str] = TROUBLES) -> list[str]:
    """Parses a list of faults: none, all, comma-separated names, or a number of faults to choose by the seed."""
    if text.isdecimal():
        return random.Random(f"troubles of {seed}").sample([*known], min(int(text), len(known)))
    return {"": [], "none": [], "all": [*known]}.get(text, text.split(","))
