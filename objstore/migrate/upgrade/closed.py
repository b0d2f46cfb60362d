"""The processes of a store that is closed for its upgrade.

The calling process later becomes the supervisor, so it must have no threads and no event loop. It holds the directory's
lock, responds on the control socket, and leaves all work to children. These are killed on a stop request.
"""

import mmap
import os
import selectors
import signal
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial

from objstore.admin.node import daemons, rsync_daemon, shared_processes
from objstore.admin.node.interim_server import interim_server
from objstore.admin.node.serve import programs, tls_context
from objstore.cluster.agent.client import connect, is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import PROXY_NODE, read_servers, scan_server
from objstore.cluster.local.upgrade_record import read_record
from objstore.migrate.upgrade.machine import ROLE, UpgradeRefused
from objstore.migrate.upgrade.members import serve_record
from objstore.runtime.net.listen import CannotListen, listen
from objstore.runtime.process import current, lock
from objstore.runtime.process.children import fork_child
from objstore.runtime.process.control import ControlServer, Message
from objstore.runtime.process.supervisor import CannotStart, Supervisor, SupervisorOptions
from objstore.runtime.process.worker import Program
from objstore.runtime.telemetry import logs

_WORK = "upgrading its store"
_REPAIRING = ("-replicator", "-reconstructor", "-updater")
"""The daemons that run meanwhile. The others act as clients, and would meet half-converted buckets."""
_PROGRESS_BYTES = 1024
_TICK_S = 0.05
_START_S = 120
"""The time that systemd is asked to allow, again and again."""
_STOP_S = 40.0


class UpgradeStopped(Exception):
    """The upgrade has received a stop request."""


class StepFailed(Exception):
    """A child has reported a problem, and ended with this exit code."""

    def __init__(self, code: int) -> None:
        super().__init__(code)
        self.code = code


class ClosedStore:
    """guarded: Calls a function, reports its expected errors, and returns an exit code. Only children call it."""

    def __init__(
        self, directory: ClusterDirectory, resources: ExitStack, guarded: Callable[[Callable[[], object]], int]
    ) -> None:
        self._directory, self._resources, self._guarded = directory, resources, guarded
        self._progress = resources.enter_context(mmap.mmap(-1, _PROGRESS_BYTES))
        self._show_to_clients: Callable[[str], None] = lambda text: None
        self._selector = resources.enter_context(selectors.DefaultSelector())
        self._control = ControlServer(directory.run, self._respond)
        self._control.open(self._selector)
        resources.callback(self._control.close)
        self._is_stopping = False
        self._helpers: list[int] = []
        for number in (signal.SIGTERM, signal.SIGINT):
            resources.callback(signal.signal, number, signal.signal(number, lambda *_: self._stop()))
        resources.callback(signal.signal, signal.SIGHUP, signal.signal(signal.SIGHUP, signal.SIG_IGN))

    def show(self, text: str) -> None:
        """Sets the progress, from any process. Clients see only the name of the step."""
        self._progress[:] = text.encode()[:_PROGRESS_BYTES].ljust(_PROGRESS_BYTES)
        self._show_to_clients(_for_clients(text))

    def respond_to_probes(self, port: int) -> None:
        """Listens in the proxy's place. `port` replaces that of its file unless it is 0."""
        if not self._directory.has_proxy:
            return
        proxy = scan_server(self._directory.proxy_conf, "proxy-server", PROXY_NODE)
        try:
            server = interim_server([(proxy.address[0], port or proxy.address[1])], tls_context(proxy), _WORK)
            self._show_to_clients = self._resources.enter_context(server)
        except CannotListen as error:
            if error.is_taken:
                raise UpgradeRefused(f"cannot listen on {error}; stop the proxy or whatever else uses it") from None
        except CannotStart:  # The start may replace the certificate, and reports it otherwise.
            return

    def serve_members(self) -> None:
        if is_multi_node(self._directory):
            me = connect(self._directory).me
            try:
                with listen((me.ip, me.agent_port)) as sock:
                    self._start(partial(serve_record, self._directory, sock), signal.SIGKILL)
            except CannotListen as error:
                raise UpgradeRefused(f"cannot listen on {error}; stop the agent of the earlier release") from None

    def start_servers(self) -> None:
        self._start(partial(_supervise_servers, self._directory), signal.SIGTERM)

    def run(self, step: Callable[[], object]) -> None:
        """Calls a function in a child process. Raises UpgradeStopped or StepFailed."""
        pid = self._fork(step)
        try:
            while (code := _exit_code(pid)) is None:
                if self._is_stopping:
                    raise UpgradeStopped
                for helper in self._helpers:
                    if (failure := _exit_code(helper)) is not None:
                        raise StepFailed(failure or 1)
                current.notify_systemd(f"EXTEND_TIMEOUT_USEC={_START_S * 1_000_000}")
                for key, _ in self._selector.select(_TICK_S):
                    key.data()
        finally:
            _end(pid, signal.SIGKILL)
        if self._is_stopping:
            raise UpgradeStopped
        if code:
            raise StepFailed(code)

    def _start(self, function: Callable[[], object], stop: signal.Signals) -> None:
        self._helpers.append(self._fork(function))
        self._resources.callback(_end, self._helpers[-1], stop)

    def _fork(self, function: Callable[[], object]) -> int:
        def run() -> int:
            self._control.close_descriptors()
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            signal.signal(signal.SIGINT, signal.SIG_IGN)
            current.set_title(ROLE, "-", str(self._directory.root))
            logs.log_to_file(self._directory.log_file(ROLE, "-"))
            return self._guarded(function)

        return fork_child(run)

    def _stop(self) -> None:
        self._is_stopping = True

    def _respond(self, message: Message) -> Message:
        if message.get("do") == "stop":
            self._stop()
            return {"ok": True, "pid": os.getpid(), "timeout_s": _STOP_S}
        progress = self._progress[:].decode(errors="replace").strip("\0 ")
        return {"ok": False, "state": "upgrading", "processes": [], "error": f"the store is being upgraded: {progress}"}


@contextmanager
def closed_store(directory: ClusterDirectory, guarded: Callable[[Callable[[], object]], int]) -> Iterator[ClosedStore]:
    """Raises UpgradeRefused or OSError."""
    with ExitStack() as resources:
        if (held := lock.take(directory.run)) is None:
            raise UpgradeRefused(f"{directory.root}: is running; stop it with: objstore down {directory.root}")
        resources.callback(os.close, held)
        yield ClosedStore(directory, resources, guarded)


def _for_clients(text: str) -> str:
    """Leaves out the names of nodes, drives and buckets, and the commands."""
    return text if text.startswith(("restoring", "converting the versions", "converting the uploads")) else ""


def _supervise_servers(directory: ClusterDirectory) -> None:
    def plan() -> Sequence[Program]:
        servers = read_servers(directory)
        storage = [each for each in servers if each.node != PROXY_NODE]
        found = programs(storage, directory.log)
        if read_record(directory.etc).converts:  # A drive that is still being filled may be needed for a quorum.
            repairing = [name for name in daemons.names() if name.endswith(_REPAIRING)]
            found += daemons.node_programs(storage, directory.log, repairing)
            found += filter(None, [rsync_daemon.program(directory, servers)])
        return shared_processes.arranged(found, servers, directory.log)

    try:
        Supervisor(plan, SupervisorOptions(str(directory.root)), say=lambda text: None).run()
    except CannotStart as error:
        raise UpgradeRefused(*error.lines) from None


def _exit_code(pid: int) -> int | None:
    """Returns None while a child runs. It is not reaped."""
    found = os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
    return found and (found.si_status if found.si_code == os.CLD_EXITED else 128 + found.si_status)


def _end(pid: int, number: signal.Signals) -> None:
    os.kill(pid, number)
    os.waitpid(pid, 0)
