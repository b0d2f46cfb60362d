"""The faults of the mix `deep`. Each sets up a case that would expose one specific bug and that random faults rarely
produce. tests/sim/mutations.py lists those bugs.

They are separate from faults.py so that the seeds of the mix `plain` keep producing the same runs.
"""

from collections.abc import Callable
from functools import partial
from typing import Any

import eventlet

from objstore.proxy.server.write.batched_write import BatchedWrite
from tests.sim.clients import ACCOUNT, CONTAINERS, OBJECTS, Clients
from tests.sim.faults import Fault, Faults
from tests.sim.history import Fate
from tests.sim.host import HOST, current_process
from tests.sim.world import World

_READS = 8
_WRITES = 5
_ROWS_SAFE_S = 10.0
"""Longer than the time for which a handoff keeps a new object whose container row may not be durable yet."""
_NAMES = 12
"""The number of container names to choose from."""


_WEIGHT = 3


class Losses:
    def __init__(self, world: World, clients: Clients, faults: Faults) -> None:
        self._world = world
        self._clients = clients
        self._faults = faults
        self.kinds: dict[str, Fault] = {
            "rot is read": self._rot,
            "written into the dark": self._write_and_black_out,
            "database lent and lost": self._lend_and_lose_database,
            "killed in mid-write": self._kill_in_mid_write,
            "lent and lost": self._lend_and_lose_object,
            "rows wait": self._freeze_containers,
        }
        if world.store.has_write_channels:
            self.kinds["proxy killed before a row"] = self._kill_proxy_before_row
        self.weights = dict.fromkeys(self.kinds, _WEIGHT)

    def finish(self) -> None:
        """Injects the faults whose effects a later write of the same name would hide."""
        if self._world.store.has_write_channels:
            self._world.heal()
            eventlet.sleep(_ROWS_SAFE_S)
            for node in self._world.nodes:
                node.run_pass("object-updater")  # An abandoned intent marker would recover the row too.
            self._kill_proxy_before_row()

    def _rot(self) -> None:
        """Corrupts a file, and has clients read that object before any auditor does."""
        damaged = self._faults.flip()
        if damaged is None:
            return
        for container in CONTAINERS:
            for name in OBJECTS:
                if self._world.secrets.hash_path("AUTH_a", container, name) == damaged:
                    self._clients.get_again(f"{ACCOUNT}/{container}/{name}", _READS)

    def _write_and_black_out(self) -> None:
        """Cuts the power of all nodes immediately after some writes were acknowledged."""
        for _ in range(_WRITES):
            self._clients.put()
        self._faults.blackout()

    def _kill_in_mid_write(self) -> None:
        """Kills all object servers during a write, possibly between the object's commit and its container update."""
        for _ in range(_WRITES):
            writing = eventlet.spawn(self._clients.put)
            eventlet.sleep(HOST.random.uniform(0.0, 0.03))
            for node in self._world.nodes:
                node.restart_server("object")
            writing.wait()

    def _kill_proxy_before_row(self) -> None:
        """Kills a proxy after the records of a write were stored, and before it has sent the row."""
        proxy, send_row, stopped = self._clients.any_proxy(), BatchedWrite.send_row, []

        def stop(*arguments: Any) -> Any:
            if current_process() is proxy.process and not stopped:
                stopped.append(current_process())
                eventlet.sleep(1.0)
            return send_row(*arguments)

        def write() -> None:
            # A proxy opens its write channels during its first writes, and large bodies do not use them.
            for _ in range(2 * _WRITES):
                if not stopped:
                    self._clients.put(proxy, may_expire=False)

        BatchedWrite.send_row = stop
        writing = eventlet.spawn(write)
        while not stopped and not writing.dead:
            eventlet.sleep(0.1)
        stopped.append(None)
        if stopped[0] is proxy.process and proxy.process.is_alive:
            proxy.process.kill()
            self._world.network.cut(proxy.process)
            proxy.start()
        writing.wait()

    def _freeze_containers(self) -> None:
        """Freezes all container servers, so that the object servers must queue their updates."""
        network = self._world.network
        names = {node.processes["container"].name for node in self._world.nodes if node.is_up}
        network.frozen |= names
        for _ in range(_WRITES):
            self._clients.put()
        network.frozen -= names

    def _lend_and_lose_object(self) -> None:
        """Stores an object on the victim and on handoffs."""
        paths = [(container, name) for container in CONTAINERS for name in OBJECTS]
        for container, name in HOST.random.sample(paths, len(paths)):
            homes = self._homes("object", container, name)
            if homes:
                self._lend_and_lose(homes, partial(self._store_and_lose, f"{ACCOUNT}/{container}/{name}"), "object")
                return

    def _store_and_lose(self, path: str) -> None:
        write = self._clients.put(path=path, may_expire=False)
        if write.fate is Fate.ACKNOWLEDGED:
            self._faults.victim.lose_object(self._faults.victim_disk, write.timestamp)
            HOST.trace(f"{self._faults.victim.name} loses {path}")

    def _lend_and_lose_database(self) -> None:
        """Creates a container on the victim and on handoffs."""
        for name in (f"l{number}" for number in range(_NAMES)):
            homes = self._homes("container", name)
            if homes and name not in self._clients.churned:
                self._clients.churned.append(name)
                self._lend_and_lose(homes, partial(self._make_and_lose, name), "container")
                return

    def _make_and_lose(self, name: str) -> None:
        if self._clients.put_container(name).fate is Fate.ACKNOWLEDGED:
            hash_hex = self._world.secrets.hash_path("AUTH_a", name)
            self._faults.victim.lose_database(self._faults.victim_disk, "container", hash_hex)
            HOST.trace(f"{self._faults.victim.name} loses {name}")

    def _lend_and_lose(self, homes: set[str], write_and_lose: Callable[[], None], kind: str) -> None:
        """Makes the victim lose a write. The handoffs then have the only copies and reach no primary, so they must keep
        them.

        homes: The addresses of the primaries.
        """
        world, victim = self._world, self._faults.victim
        away = [node for node in world.nodes if node.ip in homes and node is not victim]
        pairs = [pair for node in away for pair in self._faults.all_about(node.name)]
        world.network.blocked.update(pairs)
        write_and_lose()
        pairs += self._faults.all_about(victim.name)
        world.network.blocked.update(pairs)
        if kind == "object":
            eventlet.sleep(_ROWS_SAFE_S)
        for node in world.nodes:
            if node is not victim and node not in away:
                node.run_pass(f"{kind}-replicator")
        world.network.blocked.difference_update(pairs)

    def _homes(self, kind: str, *names: str) -> set[str]:
        """Returns the addresses of the primary nodes of a container or object.

        The result is empty unless the victim drive is a primary, no other drive of its node is, and some node is not a
        primary.
        """
        ring, victim = self._world.ring(kind), self._faults.victim
        primaries = ring.primaries(ring.partition(self._world.secrets.digest("AUTH_a", *names)))
        homes = {node.device.ip for node in primaries}
        here = [node.name for node in primaries if node.device.ip == victim.ip]
        return homes if here == [self._faults.victim_disk] and len(homes) < len(self._world.nodes) else set()
