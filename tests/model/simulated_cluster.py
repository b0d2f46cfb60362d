"""One simulated cluster for the model: the simulator's World with a real pipeline, and its invisible changes."""

import random
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import eventlet

from objstore.admin.node.assembly import build, internal_pipeline
from objstore.runtime.config.inifile import IniFile, read_ini
from objstore.runtime.shared_memory import generations
from tests.model.driver import DAY_S
from tests.model.spec.store import PART_BYTES_MIN
from tests.sim.host import HOST, Process
from tests.sim.network import SimServer
from tests.sim.nodes import LIFECYCLE, MOVER, RECONCILER, REPLICATORS, SHARDER, UPLOAD_REAPER, Node
from tests.sim.power import StepwiseGrowth
from tests.sim.run import start_strong
from tests.sim.world import Proxy, World
from tests.support.store_check import check_simulated, data_left, problems_in

KEYS = ("admin:owner", "secret")
PORT = 8080
_PROXY_CONF = """[DEFAULT]
swift_dir = {directory}
[pipeline:main]
pipeline = catch_errors gatekeeper s3api listing_formats bulk tempauth copy container-quotas account-quotas slo dlo
    versioned_writes symlink keymaster encryption proxy-server
[app:proxy-server]
use = egg:objstore#proxy
account_autocreate = yes
sorting_method = shuffle
read_local_drives = no
[filter:s3api]
use = egg:objstore#s3api
min_segment_size = {part_bytes_min}
[filter:tempauth]
use = egg:objstore#tempauth
user_admin_owner = secret .admin .reseller_admin
[filter:keymaster]
use = egg:objstore#keymaster
encryption_root_secret = {root_secret}
[filter:encryption]
use = egg:objstore#encryption
encrypt = {encrypt}
"""
_ERROR_LIMIT_S = 61.0
"""For this long, a proxy avoids a node that has failed."""
_REPAIR_ROUNDS = 3
_FINAL_PAUSES_S = (61.0, 61.0, 61.0, DAY_S, DAY_S, 61.0)
"""Each node has its turn with the pins of snapshots on another day."""
_LIFECYCLE_ROUNDS_MAX = 12
_SHARD_SIZE = "2"


class SimCluster:
    """At most one node is down or has lost a drive at any time, so every request must succeed.

    guard: Wraps the pipeline of a proxy, whose directory is its second argument.
    clock_error_s: The most by which a clock has been wrong.
    counts: The totals of the daemons' passes, by `daemon counter`.
    """

    def __init__(self, world: World, *, encrypts: bool, guard: Callable[[Any, Path], Any]) -> None:
        self.world, self._guard = world, guard
        self.address = f"198.51.100.{int(world.nodes[0].name[1:]) + 1}"
        self.clock_error_s = 0.0
        self.counts: Counter[str] = Counter()
        self.daemons: dict[str, None] = {}
        """The daemons that have been given work."""
        self._is_damaged = False
        self._growth: StepwiseGrowth | None = None
        self._round: Any = None
        start_strong(world, has_moves=False)
        secret = HOST.random.randbytes(33).hex()[:43] + "="
        for directory in world.directories.values():
            values = {"directory": directory, "root_secret": secret, "encrypt": "all" if encrypts else "requested"}
            (directory / "proxy-server.conf").write_text(_PROXY_CONF.format(part_bytes_min=PART_BYTES_MIN, **values))
        for node in world.nodes:
            node.pipeline = partial(self.pipeline, node)
        for proxy in world.proxies:
            proxy.on_start = self._serve
            self._serve(proxy)

    def pipeline(self, node: Node, *arguments: Any, **options: Any) -> Any:
        """Builds a daemon's proxy."""
        generations._shared = None
        return internal_pipeline(IniFile(node.swift_dir, {}), node.swift_dir, *arguments, **options)

    def _serve(self, proxy: Proxy) -> None:
        generations._shared = None  # Each proxy is on its own machine.
        pipeline = build(read_ini(proxy.swift_dir / "proxy-server.conf"), "proxy-server")[0]
        proxy.app = self._guard(pipeline, proxy.swift_dir)
        if proxy is self.world.proxies[0]:
            self.world.network.servers[self.address, PORT] = SimServer(proxy.app, proxy.process)

    # Changes that clients must not notice

    def split(self, number: int) -> None:
        if SHARDER not in self.daemons:
            self.daemons[SHARDER] = None
            for node in self.world.nodes:
                node.daemon_settings[SHARDER] = {"shard_size": _SHARD_SIZE, "takeover_time": "3"}
        self.work(number)

    def grow(self, number: int) -> None:
        """Adds a drive, or raises the partition power. The steps follow in work()."""
        if self._growth is None or self._growth.is_complete:
            self.recover()
            self._growth = StepwiseGrowth(self.world, number)
        self.work(number)

    def lose_drive(self, number: int) -> None:
        self.recover()
        chance = random.Random(number)
        node = chance.choice(self.world.nodes)
        node.crash(has_power_cut=True)
        node.empty(chance.choice(node.disks))
        node.start()
        self._is_damaged = True

    def kill(self, number: int, *, spares_proxies: bool) -> None:
        """Kills a proxy, a node's daemons, or a node, which stays down until the next fault."""
        chance = random.Random(number)
        victim, node = chance.choice(("proxy", "daemons", "node", "node", "power")), chance.choice(self.world.nodes)
        if victim == "proxy" and not spares_proxies:
            proxy = chance.choice(self.world.proxies)
            proxy.process.kill()
            self.world.network.cut(proxy.process)
            proxy.start()
        elif victim in ("proxy", "daemons"):
            node.restart_daemons()
        else:
            self.recover()
            node.crash(has_power_cut=victim == "power")
            self._is_damaged = True

    def skew(self, number: int, error_s: float) -> None:
        chance = random.Random(number)
        machine = chance.choice([*self.world.proxies, *self.world.proxies, *self.world.nodes])
        machine.skew_s = error_s
        for process in [machine.process] if isinstance(machine, Proxy) else machine.processes.values():
            process.skew_s = machine.skew_s
        self.clock_error_s = max(self.clock_error_s, abs(machine.skew_s))

    def work(self, number: int) -> None:
        """Starts a round of the daemons that have work, which runs beside the next requests."""
        self._await_round()
        self._round = eventlet.spawn(self._work)
        eventlet.sleep(random.Random(number).choice((0.0, 0.02, 0.3, 3.0, 8.0)))

    def _work(self) -> None:
        self.run(list(self.daemons))
        if self._growth is not None and not self._growth.is_complete:
            self._growth.advance()
            self.counts["ring steps"] += 1

    def _await_round(self) -> None:
        if self._round is not None:
            self._round.wait()

    # Daemons

    def run(self, names: Sequence[str]) -> Counter[str]:
        """Runs a pass of each daemon on every node, and returns the counts."""
        counts: Counter[str] = Counter()
        for name in names:
            for node in self.world.nodes:
                counts.update({f"{name} {each}": value for each, value in node.run_pass(name).items()})
        HOST.trace(f"passes {dict(counts)}")
        self.counts.update(counts)
        return counts

    def recover(self) -> None:
        """Starts a node that is down, and repairs what it has missed."""
        self._await_round()
        if self._is_damaged:
            self._is_damaged = False
            self.world.heal()
            for _ in range(_REPAIR_ROUNDS):
                eventlet.sleep(_ERROR_LIMIT_S / 2)
                self.run(("object-updater", *REPLICATORS))

    def catch_up(self) -> None:
        """Replicas that no replicator has compared for days do not count as in sync."""
        self.run(REPLICATORS * (len(self.world.nodes) > 1))

    def finish_moves(self) -> None:
        """Transitions wait while a bucket moves."""
        self.recover()
        for _ in range(_LIFECYCLE_ROUNDS_MAX * (MOVER in self.daemons)):
            if not self.run([MOVER]):
                del self.daemons[MOVER]
                return
            eventlet.sleep(8.0)

    def apply_lifecycle(self) -> None:
        for _ in range(_LIFECYCLE_ROUNDS_MAX):
            counts = self.run([LIFECYCLE])
            if not {name.partition(" ")[2] for name in counts} - {"buckets", "scanned", "protected", "examined"}:
                return
            # A version that has just received a shared body must be replicated again before it can be removed.
            eventlet.sleep(10.0 if f"{LIFECYCLE} unreplicated" in counts else 1.0)

    def leftovers(self) -> list[str]:
        """Returns what `objstore check` finds after the daemons have had their time. Everything has been deleted."""
        self.finish_moves()
        node = self.world.nodes[0]
        for number, pause_s in enumerate(_FINAL_PAUSES_S):
            eventlet.sleep(pause_s)
            if pause_s == DAY_S:  # An abort leaves the parts to the reaper if a completion has failed before.
                self.run((UPLOAD_REAPER,))
            self.run(("object-expirer", LIFECYCLE, LIFECYCLE, *self.daemons))
            if self._growth is not None and not self._growth.is_complete:
                self._growth.advance()
            if number:
                self.run(("object-updater", "container-updater", *REPLICATORS, RECONCILER))
            report = Process("check", node).run(check_simulated, node.swift_dir)
            found = problems_in(report) + [f"data left in {use}: {count}" for use, count in data_left(report).items()]
            HOST.trace(f"check: {found}")
            if not found:
                break
        return found

    def spawn(self, name: str, function: Callable[[Node], None]) -> Process:
        """Runs a daemon that outlives the faults of its node."""
        node = self.world.nodes[0]
        process = Process(f"{node.name}/{name}", node, node.skew_s)
        process.spawn(function, node)
        return process

    def drives(self) -> Iterator[tuple[Node, Path]]:
        return ((node, node.root / disk) for node in self.world.nodes for disk in node.disks)
