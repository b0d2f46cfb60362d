"""A simulated storage node: its drives, its servers and daemons, and the ways in which it can fail."""

import os
import random
import shutil
from collections import Counter
from contextlib import suppress
from pathlib import Path
from typing import Any

import eventlet
import eventlet.semaphore

from objstore.account.app import app_factory as account_factory
from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.runner import Runner, Schedule
from objstore.container.app import app_factory as container_factory
from objstore.core.errors import DomainError
from objstore.core.timestamp import Timestamp
from objstore.object.app import app_factory as object_factory
from objstore.object.passes.replicate.transfer import SmallTransferLimits
from objstore.proxy.server.app import app_factory as proxy_factory
from objstore.ring.part_powers import part_powers
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.factories import DAEMON_GROUP, installed
from objstore.runtime.disk.devices import Devices
from objstore.storage.address import ObjectAddress
from objstore.storage.db import second_copy
from objstore.storage.db.location import Location
from objstore.storage.db.quarantine import quarantine
from objstore.storage.engines import EngineContext, engines_for
from tests.sim.disk import SimFs
from tests.sim.host import HOST, Ended, Process
from tests.sim.network import Network, SimServer
from tests.sim.stores import Store

PORTS = {"object": 6200, "container": 6201, "account": 6202}
_FACTORIES = {"object": object_factory, "container": container_factory, "account": account_factory}
SERVER_SETTINGS = {
    "object": {"fallocate_reserve": "0", "replication_lock_timeout": "1", "container_update_timeout": "1"},
    "container": {"fallocate_reserve": "0", "report_interval": "5"},
    "account": {"fallocate_reserve": "0"},
}
_DAEMON_SETTINGS = {
    "object-replicator": {"sync_method": "ssync", "http_timeout": "20", "node_timeout": "10"},
    "account-replicator": {"rsync_module": ""},
    "container-replicator": {"rsync_module": ""},
    "object-auditor": {"files_per_second": "0"},
    "object-updater": {},
    # The window is so short that the reconstructor races with the proxies.
    "object-reconstructor": {"http_timeout": "20", "commit_window": "1"},
}
DAEMONS = (
    "object-auditor",
    "container-auditor",
    "account-auditor",
    "object-updater",
    "container-updater",
    "container-replicator",
    "account-replicator",
    "object-replicator",
    "object-expirer",
    "account-reaper",
)
REPLICATORS = ("account-replicator", "container-replicator", "object-replicator")
_TRANSPORT = ("rsync", "rsyncd")
"""The additional processes that rsync.py uses."""
RECONCILER, MOVER, SHARDER = "container-reconciler", "container-mover", "container-sharder"
RECONSTRUCTOR, LIFECYCLE, COPIER = "object-reconstructor", "container-lifecycle", "container-copier"
UPLOAD_REAPER = "account-upload-reaper"
_PASSES = {
    name: installed().load(DAEMON_GROUP, name)
    for name in (*DAEMONS, RECONCILER, MOVER, SHARDER, RECONSTRUCTOR, LIFECYCLE, COPIER, UPLOAD_REAPER)
}
"""The daemons are loaded at import time, so that every run starts with the same modules in memory."""
PROXY_SETTINGS = {"account_autocreate": "yes", "allow_account_management": "yes", "sorting_method": "shuffle"}


class Node:
    """A storage node. Its `name` is also the name of its directory, and `disks` holds the names of its drives."""

    def __init__(self, world: Path, number: int, disks: list[str], network: Network, store: Store) -> None:
        self.store = store
        self.name = f"n{number}"
        self.ip = f"192.0.2.{number + 1}"
        self.root = world / self.name / "devices"
        self.swift_dir = world / self.name / "etc"
        self.disks = disks
        self.skew_s = 0.0
        self.error_rate = 0.0
        self.is_full = False
        self.has_fragments = False
        self.boots = 1
        self.travels_in_band = SmallTransferLimits()
        self.daemon_settings = dict(_DAEMON_SETTINGS)
        self.pipeline: Any = lambda path, filters=(), without=(): make_proxy(self.swift_dir)
        self.processes: dict[str, Process] = {}
        self._network = network
        self._passes: dict[str, Runner[Any]] = {}
        self._running: set[str] = set()
        self._incarnation = 0
        self._turn = eventlet.semaphore.Semaphore()

    def make(self) -> None:
        for disk in self.disks:
            (self.root / disk).mkdir(parents=True)
            (self.root.parent / "cache").mkdir(exist_ok=True)
            SimFs.shadow.all_synced(str(self.root / disk))
        self.swift_dir.mkdir()

    # Starting and stopping

    @property
    def is_up(self) -> bool:
        return bool(self.processes)

    def start(self) -> None:
        with self._turn:
            if not self.is_up:
                self._start()

    def _start(self) -> None:
        self._incarnation += 1
        for kind in (*PORTS, "daemons", *_TRANSPORT):
            self.processes[kind] = Process(f"{self.name}/{kind}#{self._incarnation}", self, self.skew_s)
        for kind, port in PORTS.items():
            self._serve(kind, port)
        self._passes = {}

    def restart_server(self, kind: str) -> None:
        """Simulates kill -9 of one server, and its restart by the service manager."""
        with self._turn:
            if self.is_up:
                self._replace(kind)
                self._serve(kind, PORTS[kind])

    def stop_server(self, kind: str) -> None:
        """Kills one server, which refuses connections until restart_server() is called."""
        with self._turn:
            self._end(self.processes[kind])

    def restart_daemons(self) -> None:
        with self._turn:
            if self.is_up:
                self._replace("daemons")
                self._passes = {}

    def end_transfers(self) -> None:
        """Kills all rsync senders and receivers on this node."""
        with self._turn:
            if self.is_up:
                for kind in _TRANSPORT:
                    self._replace(kind)

    def _replace(self, kind: str) -> None:
        self._end(self.processes[kind])
        self._incarnation += 1
        self.processes[kind] = Process(f"{self.name}/{kind}#{self._incarnation}", self, self.skew_s)

    def crash(self, *, has_power_cut: bool) -> None:
        """Kills all processes of the node at once. After a power cut, only synced data is certain to survive."""
        with self._turn:
            self._crash(has_power_cut)

    def _crash(self, has_power_cut: bool) -> None:
        processes, self.processes = self.processes, {}
        for process in processes.values():
            process.is_alive = False
        for process in processes.values():
            self._end(process)
        for address in [(self.ip, port) for port in PORTS.values()]:
            if has_power_cut:
                self._network.servers.pop(address, None)
        if has_power_cut:
            self.boots += 1
            for disk in self.disks:
                if (self.root / disk).is_dir():
                    self.store.power_cut(self.root / disk)

    def _end(self, process: Process) -> None:
        process.kill()
        self._network.cut(process)

    def _serve(self, kind: str, port: int) -> None:
        app = _FACTORIES[kind](
            {
                "swift_dir": str(self.swift_dir),
                "bind_ip": self.ip,
                "bind_port": str(port),
                "recon_cache_path": str(self.root.parent / "cache"),
            },
            devices=str(self.root),
            mount_check="no",
            **SERVER_SETTINGS[kind],
        )
        if not self.store.has_write_channels:
            app.stands_behind(["backend_ratelimit"])
        self._network.servers[self.ip, port] = SimServer(_traced(app, f"{self.name}/{kind}"), self.processes[kind])

    # Drives

    def disk_fails(self, kind: str) -> bool:
        return bool(self.error_rate) and kind != "sync" and HOST.random.random() < self.error_rate

    def empty(self, disk: str) -> None:
        """Replaces the drive with an empty one while the servers are running."""
        path = self.root / disk
        os.rename(path, self.root.parent / f"removed-{disk}-{HOST.random.randrange(1 << 30)}")
        path.mkdir()
        SimFs.shadow.all_synced(str(path))

    def saved(self) -> Path:
        """Copies the current contents of all drives, and returns the directory of the copy."""
        target = self.root.parent / f"saved-{HOST.random.randrange(1 << 30)}"
        shutil.copytree(self.root, target)
        for disk in self.disks:
            self.store.save(self.root / disk, target / disk)
        return target

    def restore(self, saved: Path) -> None:
        """Replaces the drives with a copy from saved(). The node must be down."""
        self.root.rename(self.root.parent / f"replaced-{saved.name}")
        saved.rename(self.root)
        for disk in self.disks:
            SimFs.shadow.all_synced(str(self.root / disk))

    def lose_object(self, disk: str, timestamp: Timestamp) -> None:
        """Permanently removes the file of one upload, and the cached hashes that cover it."""
        self.store.lose(self.root / disk, timestamp)

    def lose_database(self, disk: str, kind: str, hash_hex: str) -> None:
        """Permanently removes the directory of a container or account database."""
        for path in (self.root / disk / f"{kind}s").glob(f"*/*/{hash_hex}"):
            shutil.rmtree(path)
            SimFs.shadow.directory_synced(str(path.parent))

    def damage_databases(self, disk: str, chance: random.Random) -> None:
        """Quarantines each database of a drive. One with a second copy of its settings may simply vanish instead."""
        drive = self.root / disk
        for path in sorted([*drive.glob("accounts/*/*/*"), *drive.glob("containers/*/*/*")]):
            location = Location(str(drive), path.parts[-4], path.parts[-3], path.name)
            if second_copy.exists(location) and chance.random() < 0.5:
                self.lose_database(disk, location.datadir.removesuffix("s"), location.hash)
            elif location.files():
                quarantine(SimFs(), location)
        HOST.trace(f"{self.name}/{disk} loses its databases")

    def quarantine_object(self, disk: str, partition: str, hash_hex: str, seen: Timestamp) -> None:
        """Quarantines an object of policy 0, as the auditor does when it finds damage."""
        cluster, devices = load_cluster(self.swift_dir), Devices(self.root, mount_check=False)
        powers = part_powers(self.swift_dir, cluster.policies)
        context = EngineContext(devices, cluster.secrets, SystemClock(), SimFs(), part_power=powers)
        address = ObjectAddress(disk, partition, 0, "", hash_hex)
        if self.is_up:
            with suppress(Ended, DomainError):
                self.processes["daemons"].run(engines_for(cluster.policies, context)[0].quarantine, address, seen)
                HOST.trace(f"{self.name}/{disk} loses {hash_hex}")

    def has_waiting_rows(self, disk: str) -> bool:
        return any((self.root / disk / "async_pending").glob("*/*"))

    # Daemons

    def run_pass(self, name: str) -> dict[str, int]:
        """Runs one full pass of a daemon and returns its counts, or {} if the node is down or a pass is running.

        With erasure coding, a pass of the reconstructor precedes each one of the object replicator.
        """
        if name == "object-replicator" and self.has_fragments:
            return dict(Counter(self._run_alone(RECONSTRUCTOR)) + Counter(self._run_alone(name)))
        return self._run_alone(name)

    def _run_alone(self, name: str) -> dict[str, int]:
        if not self.is_up or name in self._running:
            return {}
        self._running.add(name)
        try:
            report = self.processes["daemons"].run(self._run_pass, name)
        except Ended:
            return {"killed": 1}
        finally:
            self._running.remove(name)
        return dict(report.counts)

    def _run_pass(self, name: str) -> Any:
        runner = self._passes.get(name)
        if runner is None:
            runner = self._passes[name] = self.runner(name)
        return runner.run_once()

    def runner(self, name: str) -> Runner[Any]:
        settings_class = installed().settings_class(DAEMON_GROUP, name)
        assert settings_class is not None
        pairs = {"recon_cache_path": str(self.root.parent / "cache"), **self.daemon_settings.get(name, {})}
        settings: Any = settings_class.from_pairs(pairs)[0]
        kind = name.partition("-")[0]
        clock = SystemClock()
        factory: Any = _PASSES[name]
        made = factory(
            DaemonContext(
                name,
                settings,
                load_cluster(self.swift_dir),
                Devices(self.root, mount_check=False),
                (self.ip, PORTS[kind]),
                clock,
                lambda section: {},
                self.pipeline,
            )
        )
        if name == "object-replicator":
            made.deliverer.small = self.travels_in_band
        return Runner(made, Schedule(settings.interval, settings.concurrency, settings.rate, None), clock)


def _traced(app: Any, name: str) -> Any:
    """Wraps a server so that every request and response is recorded in the trace."""

    def traced(environ: dict[str, Any], start_response: Any) -> Any:
        what = f"{name} {environ['REQUEST_METHOD']} {environ['PATH_INFO']} {environ.get('HTTP_X_TIMESTAMP', '')}"
        HOST.trace(f"> {what}")

        def started(status: str, headers: Any) -> Any:
            HOST.trace(f"< {what} {status[:3]}")
            return start_response(status, headers)

        return app(environ, started)

    return traced


def make_proxy(swift_dir: Path) -> Any:
    return proxy_factory({"swift_dir": str(swift_dir)}, **PROXY_SETTINGS)


def settle(seconds: float) -> None:
    eventlet.sleep(seconds)
