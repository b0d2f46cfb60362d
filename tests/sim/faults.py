"""The faults of a run. The seed determines which faults occur, and when.

Faults that destroy replicas permanently (an emptied drive, flipped bits, a truncated file) affect only one drive, the
victim, because an acknowledged write is on at least two drives. All other faults can affect any node at any time, and
can overlap.
"""

from collections.abc import Callable

import eventlet

from objstore.storage.resolve import data_name
from tests.sim.history import Fate, History, Write
from tests.sim.host import HOST
from tests.sim.network import Weather
from tests.sim.nodes import DAEMONS, Node
from tests.sim.stores import PackedStore
from tests.sim.world import World

Fault = Callable[[], object]
_WEIGHTS = {"daemon pass": 6, "power cut": 2}
"""The relative frequency of each fault. The default is 1."""


class Faults:
    """Injects the faults.

    write: Makes a client write an object immediately.
    history: The clients' writes. Those that are not acknowledged may have only one replica, and are not corrupted.
    """

    def __init__(self, world: World, write: Callable[[], Write], history: History | None = None) -> None:
        self._world = world
        self._history = history or History()
        self._write = write
        self._chance = HOST.random
        self.victim = self._chance.choice(world.nodes)
        self.victim_disk = self._chance.choice(self.victim.disks)
        self.weights = dict(_WEIGHTS)
        self.kinds: dict[str, Fault] = {
            "power cut": lambda: self._crash(has_power_cut=True),
            "all killed": lambda: self._crash(has_power_cut=False),
            "server killed": self._kill_server,
            "daemons killed": self._kill_daemons,
            "proxy killed": self._kill_proxy,
            "blackout": self.blackout,
            "one way blocked": self._one_way,
            "node cut off": self._cut_off,
            "two cut off": self._two_cut_off,
            "halves": self._halves,
            "frozen": self._freeze,
            "swizzle": self._swizzle,
            "bad weather": self._weather,
            "disk errors": self._disk_errors,
            "disk emptied": self._empty,
            "lent and lost": self._lend_and_lose,
            "bit flipped": self.flip,
            "ring changed": self._change_ring,
            "daemon pass": self._daemon_pass,
        }
        if isinstance(store := world.store, PackedStore):
            self.kinds["records lost"] = lambda: store.lose_records(self.victim.root / self.victim_disk, self._chance)
            self.kinds["compaction interrupted"] = self._interrupt_compaction
            self.weights["compaction interrupted"] = 3

    def run(self, count: int, pause_s: float) -> None:
        """Starts `count` faults one after another; they may overlap. Returns when all have ended."""
        names = list(self.kinds)
        weights = [self.weights.get(name, 1) for name in names]
        begun = []
        for _ in range(count):
            eventlet.sleep(self._chance.uniform(0, 2 * pause_s))
            name = self._chance.choices(names, weights)[0]
            HOST.trace(f"fault: {name}")
            begun.append(eventlet.spawn(self.kinds[name]))
        for each in begun:
            each.wait()

    def _node(self) -> Node:
        return self._chance.choice(self._world.nodes)

    def _while(self) -> None:
        eventlet.sleep(self._chance.choice((0.3, 2.0, 8.0, 25.0)))

    # Processes

    def _crash(self, *, has_power_cut: bool) -> None:
        node = self._node()
        HOST.trace(f"{node.name} goes down")
        node.crash(has_power_cut=has_power_cut)
        self._while()
        HOST.trace(f"{node.name} comes back")
        node.start()

    def blackout(self) -> None:
        """Cuts the power of all nodes."""
        for node in self._world.nodes:
            node.crash(has_power_cut=True)
        self._while()
        for node in self._world.nodes:
            node.start()

    def _kill_server(self) -> None:
        self._node().restart_server(self._chance.choice(("object", "container", "account")))

    def _kill_daemons(self) -> None:
        node = self._node()
        eventlet.spawn(node.run_pass, self._chance.choice(DAEMONS))
        eventlet.sleep(self._chance.uniform(0, 0.2))
        node.restart_daemons()

    def _interrupt_compaction(self) -> None:
        """Kills the daemons or cuts the power while the replicator's pass is compacting, if it comes to that."""
        node, store = self._node(), self._world.store
        assert isinstance(store, PackedStore)
        running, before = eventlet.spawn(node.run_pass, "object-replicator"), store.events["compacts a volume"]
        while store.events["compacts a volume"] == before and not running.dead:
            eventlet.sleep(0.002)
        eventlet.sleep(self._chance.uniform(0, 0.01))
        if self._chance.random() < 0.5:
            node.restart_daemons()
        else:
            node.crash(has_power_cut=True)
            node.start()

    def bring_home_and_black_out(self) -> None:
        """Lets handoffs replicate objects that only they have to the primaries, then cuts the power of all nodes."""
        self._lend_and_lose()
        for node in self._world.nodes:
            node.run_pass("object-replicator")
        self.blackout()

    def kill_rsync(self) -> None:
        """Kills rsync on the sender or the receiver during a replicator pass, if a transfer is in progress."""
        node = self._node()
        begun = [
            eventlet.spawn(node.run_pass, self._chance.choice(("object-replicator", "container-replicator")))
            for node in self._world.nodes
        ]
        eventlet.sleep(self._chance.uniform(0, 0.3))
        node.end_transfers()
        for each in begun:
            each.wait()

    def _kill_proxy(self) -> None:
        proxy = self._chance.choice(self._world.proxies)
        proxy.process.kill()
        self._world.network.cut(proxy.process)
        eventlet.sleep(1.0)
        proxy.start()

    def _freeze(self) -> None:
        node = self._node()
        names = [process.name for process in node.processes.values()]
        self._world.network.frozen.update(names)
        self._while()
        self._world.network.frozen.difference_update(names)

    # The network

    def _places(self) -> list[str]:
        return [*self._world.directories]

    def block(self, pairs: list[tuple[str, str]]) -> None:
        network = self._world.network
        network.blocked.update(pairs)
        self._while()
        network.blocked.difference_update(pairs)

    def _one_way(self) -> None:
        source, target = self._chance.sample(self._places(), 2)
        self.block([(source, target)])

    def _cut_off(self) -> None:
        self.block(self.all_about(self._chance.choice(self._places())))

    def _two_cut_off(self) -> None:
        """Isolates two nodes. For most partitions, writes then reach one primary and otherwise go to handoffs."""
        nodes = self._chance.sample(self._world.nodes, 2)
        self.block([pair for node in nodes for pair in self.all_about(node.name)])

    def all_about(self, name: str) -> list[tuple[str, str]]:
        return [pair for other in self._places() for pair in ((name, other), (other, name)) if other != name]

    def _halves(self) -> None:
        places = self._places()
        self._chance.shuffle(places)
        cut = self._chance.randrange(1, len(places))
        self.block([pair for a in places[:cut] for b in places[cut:] for pair in ((a, b), (b, a))])

    def _swizzle(self) -> None:
        """Isolates the nodes one by one, and reconnects them in a different order."""
        names = [node.name for node in self._world.nodes]
        groups = {name: self.all_about(name) for name in names}
        self._chance.shuffle(names)
        for name in names:
            self._world.network.blocked.update(groups[name])
            eventlet.sleep(self._chance.uniform(0.2, 2.0))
        self._chance.shuffle(names)
        for name in names:
            self._world.network.blocked.difference_update(groups[name])
            eventlet.sleep(self._chance.uniform(0.2, 2.0))

    def _weather(self) -> None:
        chance = self._chance
        self._world.network.weather = Weather(
            chance.choice((0, 0.05, 0.3)),
            chance.choice((0, 0.05, 0.2)),
            chance.choice((0, 0.05, 0.2)),
            chance.choice((0, 0.1, 0.5)),
        )

    # Drives

    def _disk_errors(self) -> None:
        node = self._node()
        node.error_rate = self._chance.choice((0.02, 0.2, 1.0))
        self._while()
        node.error_rate = 0.0

    def _empty(self) -> None:
        """Empties the victim drive, unless it may hold the only copy of a row (see _lend_and_lose())."""
        for name in ("object-updater", "container-replicator", "account-replicator"):
            counts = self.victim.run_pass(name)
            if counts.get("failures") or not self.victim.is_up:
                return
        if not self.victim.has_waiting_rows(self.victim_disk):
            HOST.trace(f"{self.victim.name}/{self.victim_disk} is emptied")
            self.victim.empty(self.victim_disk)

    def _lend_and_lose(self) -> None:
        """Writes to the victim and to handoffs, then removes those objects from the victim, so only handoffs have them.

        The victim keeps its databases and queued updates. If a row is known only to this drive's object server and
        container database, the listing is repaired only after a day, which is longer than a run.
        """
        nodes = [node for node in self._world.nodes if node is not self.victim]
        away = self._chance.sample(nodes, 2)
        pairs = [pair for node in away for pair in self.all_about(node.name)]
        self._world.network.blocked.update(pairs)
        # Only acknowledged writes are lost. The row of an unacknowledged write would outlive its only replica.
        known = [write for write in [self._write() for _ in range(6)] if write.fate is Fate.ACKNOWLEDGED]
        for write in known:
            self.victim.lose_object(self.victim_disk, write.timestamp)
        # Handoffs that cannot reach any primary must keep their replicas.
        pairs += self.all_about(self.victim.name)
        self._world.network.blocked.update(pairs)
        for node in nodes:
            if node not in away:
                node.run_pass("object-replicator")
        self._world.network.blocked.difference_update(pairs)

    def flip(self) -> str | None:
        """Silently corrupts the body of one object on the victim, and returns the object's hash."""
        spared = {data_name(write.timestamp) for write in self._history.writes if write.fate is not Fate.ACKNOWLEDGED}
        found = self.victim.store.corrupt(self.victim.root / self.victim_disk, self._chance, spared)
        if found is None:
            return None
        hash_hex, name = found
        HOST.trace(f"damaged {self.victim.name} {hash_hex[-6:]} {name}")
        return hash_hex

    # Rings and daemons

    def _change_ring(self) -> None:
        """Changes the weight of one drive. Some nodes get the new rings immediately, and the others only at the end."""
        world = self._world
        number = self._chance.randrange(len(world.builders["object"].devices))
        weight = self._chance.choice((0.0, 50.0, 300.0))
        others = [each for each in world.builders["object"].devices if each and each.id != number and each.weight]
        if world.scheme is not None and len(others) < world.width:
            weight = weight or 50.0  # Servers refuse a ring that has fewer drives than fragments.
        for builder in world.builders.values():
            builder.change_device(number, weight=weight)
        world.rebalance()
        for name in world.directories:
            if self._chance.random() < 0.6:
                world.push_rings(name)

    def _daemon_pass(self) -> None:
        replicators = [name for name in DAEMONS if name.endswith("replicator")]
        self._node().run_pass(self._chance.choice((*DAEMONS, *replicators, *replicators)))
