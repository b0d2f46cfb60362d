"""Runs a cluster directory in the simulator. Import it only after tests.sim.host.install().

The directory is the one that `objstore init` creates, and the servers and daemons are built from its files as
`objstore up` builds them. Damage to a ring or a key therefore has its real effect. The supervisor, the console, the
handshake between servers, rsync and uploads through shared memory do not run.
"""

import io
from collections import Counter
from collections.abc import Callable, Iterable
from concurrent.futures import Executor, Future
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from urllib.parse import unquote

import eventlet

from objstore.admin.node import daemons, drive_keeper, identity
from objstore.admin.node.assembly import build
from objstore.admin.node.checks import check_cluster_directory
from objstore.backend.peers.local.objects import LocalObjects
from objstore.cli.cluster import recovery
from objstore.cli.terminal import CommandError, Terminal
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import PROXY_NODE, ServerFile
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.setup import init
from objstore.cluster.status import collect
from objstore.cluster.status.report import cluster_status
from objstore.core.errors import DomainError
from objstore.core.policy import ErasureScheme
from objstore.http.client import pool
from objstore.proxy.server.write import local_staging
from objstore.replication import backfill
from objstore.ring.formats.ring_file import RingFileError
from objstore.runtime.concurrency import timed_calls
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import prepared
from objstore.runtime.disk.fs import Fs
from objstore.runtime.process import expendable
from objstore.runtime.process.supervisor import CannotStart
from objstore.storage.packed import log
from tests.damage.layouts import Layout
from tests.model.driver import POLICIES, Response
from tests.sim import host
from tests.sim.host import EPOCH_S, HOST, Process
from tests.sim.network import Network, SimServer
from tests.support.storage_nodes import ProxyClient
from tests.support.store_check import accept_all_losses, check_store

KEYS = ("admin:owner", "secret")
REPLICATORS = ("account-replicator", "container-replicator", "object-replicator", "object-reconstructor")
BROKEN_OFF = 599
"""The status that stands for a response whose body has ended early, or which has not arrived."""
_PART_POWER = 1
"""The daemons and the check work on each partition, so more of them would only cost time."""
_VOLUME_BYTES = 8192
"""The store is so small that a log would otherwise have no sealed volume."""
_PATIENCE_S = 600.0


class StartRefused(Exception):
    """`objstore up` has named a problem instead of starting."""


class _Machine:
    """The machine of all processes, with the attributes that the simulator reads."""

    name, ip, boots, is_full = "machine", init.STORAGE_IP, 1, False

    def disk_fails(self, kind: str) -> bool:
        return False


class SimulatedDirectory:
    """The processes of one directory. It is as much of a Driver as the model's client needs.

    reads_drives: The proxy reads the drives directly, as on one machine. Otherwise it sends every read to the servers.
    """

    keys = KEYS
    NAMED_ERRORS = (CommandError, ConfigError, DomainError, CannotStart, RingFileError)
    """The errors that a command reports with their cause instead of a traceback."""

    def __init__(self, root: Path, *, reads_drives: bool = True) -> None:
        self.directory = ClusterDirectory(root)
        self._machine, self._network = _Machine(), Network()
        self._servers: list[ServerFile] = []
        self._processes: list[Process] = []
        self._daemons: list[tuple[str, Process, Any]] = []
        _simulate(self._network)
        if not reads_drives:
            LocalObjects.beside = lambda *arguments: None

    def create(self, layout: Layout) -> None:
        scheme = ErasureScheme(*layout.fragments) if layout.fragments else None
        policies = tuple(init.PolicyPlan(name, layout.drives, erasure=scheme) for name in POLICIES)
        plan = init.InitPlan(
            layout.drives, min(layout.drives, 3), _PART_POWER, proxy_workers="1", policies=policies, has_rsync=False
        )
        init.initialise(self.directory, plan, Fs())

    def start(self) -> None:
        """Takes the steps of `objstore up`. Raises StartRefused."""
        try:
            self._servers = self._process("supervisor").run(self._prepare)
            for server in self._servers:
                process = self._process(f"{server.node}/{server.role}")
                app = process.run(_application, server)
                self._network.servers[server.address] = SimServer(app, process)
                if server.node == PROXY_NODE:
                    self._proxy = process, ProxyClient(app)
            for node in self.directory.node_names():
                process = self._process(f"{node}/daemons")
                plans = daemons.plans(each for each in self._servers if each.node == node)
                self._daemons += [(plan.name, process, process.run(daemons.runner, plan)) for plan in plans]
        except self.NAMED_ERRORS as error:
            raise StartRefused(str(error)) from None

    def stop(self) -> None:
        for process in self._processes:
            process.kill()
            self._network.cut(process)
        self._processes, self._daemons = [], []

    def _prepare(self) -> list[ServerFile]:
        terminal = Terminal(io.StringIO(), io.StringIO(), {})
        recovery.recover(self.directory, (), terminal, has_peers=False)
        RingCoordinator(self.directory.etc).repair()
        recovery.announce_recovery_key(self.directory, terminal, shows_key=False)
        servers, problems, _ = check_cluster_directory(self.directory)
        if problems:
            raise StartRefused("; ".join(problems))
        drive_keeper.keep_now(self.directory)
        return servers

    def _process(self, name: str) -> Process:
        self._processes.append(Process(name, self._machine))
        return self._processes[-1]

    # The driver of tests/model/client.py

    def host(self, site: int = 0) -> str:
        return "objstore.test"

    def now_s(self) -> float:
        return EPOCH_S + HOST.now_s

    def request(
        self, site: int, method: str, target: str, headers: dict[str, str], body: bytes, hold: None = None
    ) -> Response:
        process, client = self._proxy
        path, _, query = target.partition("?")
        environ = {"objstore.raw_target": target}
        try:
            with eventlet.Timeout(_PATIENCE_S):
                answer = process.run(
                    client.request, method, unquote(path, "latin-1"), headers, body, query, None, environ
                )
        except (Exception, eventlet.Timeout) as error:  # A server would close the connection.
            response = Response(BROKEN_OFF, {}, repr(error).encode())
        else:
            response = Response(answer.status, {k.lower(): v for k, v in answer.headers.items()}, answer.body)
            if method != "HEAD" and len(answer.body) < int(response.headers.get("content-length", 0)):
                response = Response(BROKEN_OFF, {}, b"the body has ended early")
        HOST.trace(f"client {method} {target}: {response.status}")
        return response

    # Daemons and commands

    def wait(self, seconds: float) -> None:
        eventlet.sleep(seconds)

    def skip(self, seconds: float) -> None:
        """Advances the clocks at once, so that periodic timers fire only once."""
        HOST.now_s += seconds
        eventlet.sleep(1.0)

    def run_daemons(self, names: Iterable[str] | None = None) -> Counter[str]:
        """Runs a pass of these daemons, or of all that are installed, on every node. Returns their counts."""
        counts: Counter[str] = Counter()
        for wanted in self._daemon_order() if names is None else names:
            for name, process, runner in self._daemons:
                if name == wanted:
                    found = {f"{name} {each}": count for each, count in process.run(runner.run_once).counts.items()}
                    HOST.trace(f"{process.name}: {name} {found}")
                    counts.update(found)
        return counts

    def _daemon_order(self) -> list[str]:
        """The order of real daemons is arbitrary, so it differs in each round."""
        return HOST.random.sample(sorted(daemons.names()), len(daemons.names()))

    def keep_configuration(self) -> None:
        self._process("supervisor").run(drive_keeper.keep_now, self.directory)

    def check(self, **options: object) -> dict[str, Any]:
        """Returns the report of `objstore check --read-data`."""
        return self._process("check").run(partial(check_store, self.directory.etc, **options))

    def accept_losses(self) -> tuple[list[dict[str, Any]], dict[str, Any]]:
        """Returns the plan and the report of `objstore check --read-data --accept-loss --yes`."""
        return self._process("check").run(accept_all_losses, self.directory.etc)

    def status(self) -> list[tuple[str, str]]:
        """Returns the kind and the text of each problem that `objstore status` reports."""
        rows = [{"role": each.role, "node": each.node, "state": "ready", "pid": 4711} for each in self._servers]
        found = self._process("status").run(lambda: cluster_status(self.directory, {"processes": rows}, probed="none"))
        return [(each.what, each.text) for each in found.reasons]


def _application(server: ServerFile) -> Any:
    with identity.server_identity(server) as with_gate:
        return with_gate(build(server.ini, server.role)[0])


class _InlineThread:
    def __init__(self, target: Callable[..., Any], args: tuple[Any, ...], daemon: bool) -> None:
        self.start = partial(target, *args)


class _InlineExecutor(Executor):
    def __init__(self, workers: int) -> None:
        pass

    def submit(self, function: Callable[..., Any], /, *arguments: Any) -> Future[Any]:
        future: Future[Any] = Future()
        future.set_result(function(*arguments))
        return future


def _simulate(network: Network) -> None:
    """Replaces what `objstore up` and its commands need of the real machine, beyond tests.sim.host."""
    pool.connected = pool.connected_to_peer = network.dial
    timed_calls.threading = SimpleNamespace(Thread=_InlineThread)
    collect.ThreadPoolExecutor = _InlineExecutor
    collect._wrong_servers = lambda *arguments: {}  # It would probe real addresses.
    expendable.result_of = lambda function: function()
    init.is_free = lambda address: True
    local_staging._local_channels = lambda *arguments: []  # A server would look for the memory of a real process.
    backfill.RING_KNOWN_S = 0.0  # The age of a ring is that of a real file.
    log.VOLUME_BYTES_MIN = prepared.BYTES_MIN = _VOLUME_BYTES
    host.SECONDS_AT_MOST = float("inf")
