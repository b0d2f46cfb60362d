"""A complete cluster of real processes in a directory, for cluster, functional and client tests and for benchmarks.

    def test_x(tmp_path):
        with Cluster(tmp_path, policies=("gold:3", "tin:2")) as cluster:
            cluster.kill_node("n2")
            status, headers, body = cluster.request("PUT", "/c")
            answer = cluster.ask("GET", "/healthcheck")

Users and settings that are configured before start() apply from the first request. The cluster dies with the test
process, however that process ends.
"""

import functools
import io
import os
import re
import signal
import subprocess
import sys
import time
import warnings
import weakref
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any
from unittest import mock
from urllib.parse import quote, urlsplit

from objstore.cli.cluster.options import owner_key
from objstore.cli.main import main
from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.cluster.setup.init import InitPlan
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.process import control, current
from tests.replay.client import Answer, Outgoing, exchange, head_bytes
from tests.replay.placeholders import to_bytes
from tests.support import small_shards, warm
from tests.support.ports import PortBlock
from tests.support.proof import proven

PATIENCE_S = 120.0
"""The timeout for work that normally takes a second. It is long enough for a very busy machine."""
_POLL_S = 0.02
_DEFAULT = InitPlan()
TODAY = (sys.executable, "-m", "objstore.cli.main")
_NODES_FROM = 10
"""The proxy uses the first port of the block. The ports of the nodes start at this offset."""
_ROOT = Path(__file__).parents[2]
_started: weakref.WeakSet[Cluster] = weakref.WeakSet()


@dataclass(frozen=True, slots=True)
class Process:
    """A running process. role is supervisor, proxy, object and so on. node is "" if it belongs to no node."""

    pid: int
    role: str
    node: str
    ports: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Login:
    """The administrator's token and account path (/v1/AUTH_x)."""

    token: str
    path: str


def until[T](condition: Callable[[], T], what: str, patience_s: float = PATIENCE_S, poll_s: float = _POLL_S) -> T:
    """Polls until condition() is true and returns its value. Raises AssertionError after patience_s."""
    deadline = time.monotonic() + patience_s
    while True:
        found = condition()
        if found:
            return found
        assert time.monotonic() < deadline, f"not within {patience_s:g} s: {what}"
        time.sleep(poll_s)


def is_alive(pid: int) -> bool:
    """Returns whether a process exists and is not a zombie."""
    try:
        stat = Path(f"/proc/{pid}/stat").read_text()
    except FileNotFoundError, ProcessLookupError:
        return False
    return stat.rpartition(")")[2].split()[0] != "Z"


def process_deaths() -> list[str]:
    """Returns what the supervisors of the existing clusters have reported about processes that died."""
    lines = []
    for cluster in _started:
        with suppress(OSError):
            lines += [f"{cluster.directory.root}: {line}" for line in cluster.output().splitlines() if "died (" in line]
    return lines


def objstore(*arguments: object, environ: Mapping[str, str] | None = None) -> tuple[int, str, str]:
    """Runs the `objstore` command in this process. Returns (exit code, standard output, standard error)."""
    stdout, stderr = io.StringIO(), io.StringIO()
    code = main([str(argument) for argument in arguments], stdout=stdout, stderr=stderr, environ=environ or {})
    return code, stdout.getvalue(), stderr.getvalue()


class Cluster:
    """A cluster in a directory. The `with` statement or start() starts it; init() only creates the directory.

    nodes, replicas, part_power, proxy_workers, policies ("gold:3", "cold:2+2"): As for `objstore init`.
    options: Additional flags for `objstore init`.
    has_console: Whether to start the browser console.
    within: A command prefix to run the cluster under, such as `ip netns exec …`.
    program: The `objstore` command to run, for example that of another release.
    """

    def __init__(
        self,
        directory: Path,
        *,
        nodes: int = 4,
        replicas: float = 3,
        part_power: int = 6,
        proxy_workers: int = 1,
        policies: Sequence[str] = (),
        options: Sequence[str] = (),
        has_console: bool = False,
        within: Sequence[str] = (),
        program: Sequence[str | Path] = TODAY,
        consistency: str = "",
        reads_drives: bool = False,
        combines_daemons: bool = False,
    ) -> None:
        """Stores the options.

        consistency: "available" for tests that fail more replicas than a majority tolerates, or "" for the default.
        reads_drives: Whether the proxy reads local drives directly, as in a new cluster. Otherwise it sends every read
        to the object servers, as if each node were a separate machine, so that their faults are visible.
        combines_daemons: Whether the daemons of all nodes share a process, as in a new cluster. Otherwise freezing or
        killing a node leaves the daemons of the others alone.
        """
        self.directory = ClusterDirectory(directory.resolve())
        self._arguments: list[object] = ["--nodes", nodes, "--replicas", replicas, "--part-power", part_power]
        self._arguments += ["--proxy-workers", proxy_workers]
        for policy in policies:
            self._arguments += ["--policy", policy]
        self._arguments += options
        self.within = tuple(within)
        self.program = program
        self._consistency = consistency
        self._reads_drives = reads_drives
        self._combines_daemons = combines_daemons
        # Earlier releases do not have this option.
        self._up = ("up",) if has_console or program != TODAY else ("up", "--no-console")
        self._ports: PortBlock | None = None
        self._process: subprocess.Popen[bytes] | warm.Command | None = None
        self._tokens: dict[str, str] = {}

    def objstore(self, *arguments: object) -> tuple[int, str, str]:
        """Runs a command of the cluster's own release. Returns (exit code, standard output, standard error)."""
        if self.program == TODAY:
            return objstore(*arguments)
        words = [str(word) for word in (*self.program, *arguments)]
        done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE_S)
        return done.returncode, done.stdout, done.stderr

    # Life cycle

    def __enter__(self) -> Cluster:
        with ExitStack() as on_failure:
            on_failure.callback(self.close)
            self.start()
            on_failure.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def init(self) -> Cluster:
        """Creates the directory unless it exists."""
        if not self.directory.exists:
            self._ports = PortBlock()
            ports = ["--port", self._ports.first, "--node-port", self._ports.first + _NODES_FROM]
            code, _, error = self.objstore("init", self.directory.root, *ports, *self._arguments)
            assert code == 0, error
            if self._consistency:
                self.configure_cluster("objstore", "consistency", self._consistency)
            if not self._reads_drives and self.program == TODAY:
                self.configure("app:proxy-server", "read_local_drives", "no")
            if not self._combines_daemons and self.program == TODAY:
                self.configure("DEFAULT", "combine_daemons", "no")
            if small_shards.size is not None and self.program == TODAY:
                small_shards.configure(self, small_shards.size)
        return self

    def start(self, *options: str) -> Cluster:
        """Creates the directory if necessary, starts the cluster and waits until it is ready. options: Flags for
        `up`."""
        self.init()
        self.start_unready(*options)
        self.wait_ready()
        return self

    def start_unready(self, *options: str) -> subprocess.Popen[bytes] | warm.Command:
        """Starts the supervisor without waiting for it, for tests of start-up failures."""
        assert self._process is None or self._process.poll() is not None, "running already"
        words = [*self._up, self.directory.root, *options]
        _started.add(self)
        with (
            open(self.output_file, "wb") as output,
            warnings.catch_warnings(),
            mock.patch.dict(os.environ, self._root_keys()),
        ):
            if self.program == TODAY and not self.within:
                self._process = warm.start(words, output.fileno())
                return self._process
            # eventlet warns at every fork of a process that has imported it, and preexec_fn implies a fork.
            warnings.simplefilter("ignore", DeprecationWarning)
            self._process = subprocess.Popen(
                [*self.within, *self.program, *words],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                cwd=_ROOT,
                preexec_fn=functools.partial(current.die_with_parent, os.getpid()),
            )
        return self._process

    def _root_keys(self) -> dict[str, str]:
        """Returns the variables for the keys that the test has given to set_owner_key(), which every start needs."""
        pair = owner_key.stored_pair(self.directory)
        if pair is None or not pair.secret or any(name in os.environ for name, _ in owner_key.VARIABLES):
            return {}
        return dict(zip(owner_key.VARIABLES[0], (pair.id, pair.secret), strict=True))

    def wait_ready(self) -> None:
        """Waits until every process is ready, except those of stopped nodes."""
        assert self._process is not None

        def is_ready() -> bool:
            assert self._process is not None
            assert self._process.poll() is None, f"the supervisor ended:\n{self.output()}{self.logs()}"
            status = self.status()
            return status is not None and status["state"] == "ready" and "ready: " in self.output()

        until(lambda: is_ready() or "upgrade: " in self.output(), "the cluster is ready")
        # An upgrade starts all servers twice, and runs the daemons in between.
        until(is_ready, "the upgraded cluster is ready", patience_s=3 * PATIENCE_S)

    def stop(self) -> int:
        """Stops the cluster gracefully and returns the supervisor's exit code."""
        assert self._process is not None
        if self._process.poll() is None:
            self._process.send_signal(signal.SIGTERM)
        return self._process.wait(PATIENCE_S)

    def crash(self) -> None:
        """Kills all processes at once with SIGKILL. start() restarts the cluster."""
        assert self._process is not None
        pids = self.pids()
        self._process.kill()
        self._process.wait()
        until(lambda: not any(map(is_alive, pids)), "every process is gone")

    def close(self) -> None:
        """Ensures that no process of the cluster is left, whatever its state."""
        if self._process is not None:
            if self._process.poll() is None:
                self._process.send_signal(signal.SIGTERM)
                try:
                    self._process.wait(10)
                except subprocess.TimeoutExpired:
                    self._process.kill()
            self._process.wait()
        if small_shards.size is not None:
            small_shards.note_splits(self)
        if self._ports is not None:
            self._ports.release()

    @property
    def output_file(self) -> Path:
        return self.directory.root / "output"

    def output(self) -> str:
        """Returns the supervisor's terminal output."""
        return self.output_file.read_text()

    def logs(self) -> str:
        """Returns the contents of all log files, for failure messages and to search for leaked secrets."""
        files = sorted(self.directory.log.glob("*")) if self.directory.log.is_dir() else []
        return "".join(f"--- {file.name}\n{file.read_text()}" for file in files)

    def assert_no_traceback(self) -> None:
        """Fails with the first traceback in the output or the logs, whose files may not outlast the test."""
        before, word, after = (self.output() + self.logs()).partition("Traceback")
        if word:
            raise AssertionError(f"{before[-500:]}{word}{after[:6000]}")

    # Configuration, before start() (or followed by reload())

    def configure(self, section: str, key: str, value: object, *, kind: str = "proxy") -> None:
        """Sets a key in the proxy's file or in that of every node. kind is proxy, object, container or account."""
        if kind == "proxy":
            files = [self.init().directory.proxy_conf]
        else:
            files = [self.directory.server_conf(node, kind) for node in self.init().directory.node_names()]
        for file in files:
            file.write_text(_with_setting(file.read_text(), section, key, str(value)))

    def setting(self, section: str, key: str) -> str:
        """Returns the value of a key in the proxy's file."""
        return read_ini(self.init().directory.proxy_conf).entries(section)[key].value

    def separate_servers(self) -> None:
        """Gives each storage server its own process, so that a test can freeze, kill or measure it alone."""
        self.configure("DEFAULT", "combine_servers", "no")

    def wait_for_slow_nodes(self) -> None:
        """Raises the proxy's timeouts, so that a node that is slow on a busy machine is not replaced by another."""
        for patience in ("concurrency_timeout", "lend_timeout", "post_quorum_timeout"):
            self.configure("app:proxy-server", patience, 8)

    def wait_for_slow_rows(self) -> None:
        """Raises the object servers' timeout for rows, so that a slow container server causes no async pending."""
        self.configure("app:object-server", "container_update_timeout", 8, kind="object")

    def configure_cluster(self, section: str, key: str, value: object) -> None:
        """Sets a key in swift.conf."""
        file = self.init().directory.swift_conf
        file.write_text(_with_setting(file.read_text(), section, key, str(value)))

    def use_engine(self, module: str) -> None:
        """Sets the diskfile_module of every policy."""
        for section in read_ini(self.init().directory.swift_conf).sections:
            if section.startswith("storage-policy:"):
                self.configure_cluster(section, "diskfile_module", module)

    def add_user(self, name: str, key: str, *groups: str) -> None:
        """Adds the user ACCOUNT:USER with exactly these groups. A running cluster applies it within a second."""
        arguments: list[object] = ["--no-groups"]
        for group in groups:
            arguments += ["--group", group]
        code, _, error = self.objstore("user", "add", self.init().directory.root, name, "--key", key, *arguments)
        assert code == 0, error

    def reload(self) -> None:
        """Reloads the configuration and waits until all processes have been replaced."""
        old = set(self.pids())
        reply = control.send_command(self.directory.run, {"do": "reload"})
        assert reply["ok"], reply
        until(lambda: not old & set(self.pids()) and not any(map(is_alive, old)), "the old processes are gone")

    # Processes

    def status(self) -> dict[str, Any] | None:
        """Returns the supervisor's status, or None if the cluster is not running."""
        try:
            return control.send_command(self.directory.run, {"do": "status"})
        except control.NotRunning, FileNotFoundError:
            return None

    def pids(self, node: str | None = None, role: str | None = None) -> list[int]:
        """Returns the pids of a node ("-" for the proxy), of a role ("object-server"), or of all but the supervisor."""
        status = self.status()
        assert status is not None, self.output()
        found = (
            row["pid"]
            for row in status["processes"]
            if row["pid"]
            and row["role"] != "supervisor"
            and node in (None, row["node"])
            and role in (None, row["role"])
        )
        return list(dict.fromkeys(found))

    def processes(self) -> list[Process]:
        """Returns all running programs, including the supervisor. Those that share a process have the same pid."""
        status = self.status()
        assert status is not None, self.output()
        return [
            Process(row["pid"], row["role"].removesuffix("-server"), row["node"].replace("-", ""), tuple(row["ports"]))
            for row in status["processes"]
            if row["pid"]
        ]

    def pids_by_role(self) -> dict[str, list[int]]:
        """Returns every pid once. A process with several programs is listed under the first, such as "object"."""
        found: dict[str, list[int]] = {}
        for each in {each.pid: each for each in reversed(self.processes())}.values():
            found.setdefault(each.role, []).insert(0, each.pid)
        return found

    @property
    def supervisor_pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    @property
    def nodes(self) -> list[str]:
        return self.directory.node_names()

    def device_path(self, node: str, device: str = "d1") -> Path:
        return self.directory.nodes / node / device

    def kill_node(self, node: str) -> None:
        """Kills all processes of a node with SIGKILL. Its ports refuse connections, and it is not restarted."""
        reply = control.send_command(self.directory.run, {"do": "stop-node", "node": node, "kill": True})
        assert reply["ok"], reply
        until(lambda: not any(map(is_alive, reply["pids"])), f"{node} is dead")

    def start_node(self, node: str) -> None:
        """Starts a killed node and waits until it is ready."""
        until(
            lambda: control.send_command(self.directory.run, {"do": "start-node", "node": node})["ok"], f"{node} starts"
        )
        self.wait_ready()

    @contextmanager
    def killed(self, *nodes: str) -> Iterator[None]:
        """Keeps these nodes down for the duration of a `with` block."""
        for node in nodes:
            self.kill_node(node)
        try:
            yield
        finally:
            for node in nodes:
                self.start_node(node)

    def freeze(self, node: str | None, role: str | None = None) -> list[int]:
        """Sends SIGSTOP, so that the kernel still accepts connections but no process responds.

        node and role are as in pids(). Returns the pids, for thaw().
        """
        pids = self.pids(node, role)
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        return pids

    def freeze_daemons(self, role: str = "daemons") -> list[int]:
        """Freezes every node's daemons at a moment when they hold no lock for which a server would then wait."""
        pids = self.pids(None, role)
        for pid in pids:
            until(functools.partial(_freeze_unless_locking, pid), f"process {pid} holds no lock")
        return pids

    def thaw(self, pids: Sequence[int]) -> None:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)

    @contextmanager
    def frozen(self, *nodes: str) -> Iterator[None]:
        """Freezes the processes of these nodes for the duration of a `with` block."""
        pids = [pid for node in nodes for pid in self.freeze(node)]
        try:
            yield
        finally:
            self.thaw(pids)

    # Requests

    @property
    def address(self) -> tuple[str, int]:
        """The proxy's address."""
        text = self.directory.proxy_conf.read_text()
        ip, port = (re.search(rf"^\s*{key}\s*=\s*(\S+)", text, re.M) for key in ("bind_ip", "bind_port"))
        assert ip and port
        return ip[1], int(port[1])

    @property
    def endpoint(self) -> str:
        """The proxy's URL, as http://127.0.0.1:PORT."""
        return "http://{}:{}".format(*self.address)

    @property
    def console_url(self) -> str:
        """The URL of the browser console, once it has been started."""
        ip, port = (read_ini(self.directory.console_conf).pairs("DEFAULT")[key] for key in ("bind_ip", "bind_port"))
        return f"http://{ip}:{port}"

    @property
    def auth_url(self) -> str:
        return f"{self.endpoint}/auth/v1.0"

    def storage_url(self, account: str = "admin") -> str:
        return f"{self.endpoint}/v1/AUTH_{account}"

    def key(self, user: str = "admin:admin") -> str:
        code, output, error = self.objstore("user", "key", self.directory.root, user)
        assert code == 0, error
        return output.strip()

    def token(self, user: str = "admin:admin") -> str:
        """Returns a token for a user. Each user logs in only once per test."""
        if user not in self._tokens:
            headers = {"X-Storage-User": user, "X-Storage-Pass": self.key(user)}
            status, found, body = self.raw_request("GET", "/auth/v1.0", headers=headers)
            assert status == 200, (status, body)
            self._tokens[user] = found["x-auth-token"]
        return self._tokens[user]

    def request(
        self,
        method: str,
        path: str = "",
        body: Any = None,
        headers: Mapping[str, str] | None = None,
        *,
        user: str = "admin:admin",
        account: str | None = None,
        query: str = "",
    ) -> tuple[int, dict[str, str], bytes]:
        """Sends an authorized request to the user's own account, or to `account`.

        path: '', '/container' or '/container/object', not percent-encoded.
        query: '' or '?…', as in the request line.

        Returns the status, the headers with lower-case names, and the body.
        """
        prefix = f"/v1/AUTH_{account or user.partition(':')[0]}"
        return self.raw_request(
            method, prefix + quote(path) + query, body, {"X-Auth-Token": self.token(user), **(headers or {})}
        )

    def raw_request(
        self, method: str, target: str, body: Any = None, headers: Mapping[str, str] | None = None
    ) -> tuple[int, dict[str, str], bytes]:
        """Sends a request as given, with `target` as in the request line. Raises ConnectionError without a response."""
        answer = self.ask(method, target, headers, body or b"")
        if answer.status is None or answer.is_truncated:
            raise ConnectionError(f"{method} {target}: no whole answer ({answer.problem})")
        return answer.status, {name.lower(): value for name, value in answer.headers}, answer.body

    def ask(
        self,
        method: str,
        target: str,
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
        *,
        timeout_s: float = PATIENCE_S,
        address: tuple[str, int] | None = None,
    ) -> Answer:
        """Sends one request on a new connection and returns whatever arrives, even an incomplete response.

        address: The address of a storage server to use instead of the proxy. The connection proves the cluster key.
        """
        connect = functools.partial(proven, self.directory.etc) if address else None
        address = address or self.address
        pairs = [(b"Host", b"%s:%d" % (address[0].encode(), address[1]))]
        pairs += [(to_bytes(name), to_bytes(value)) for name, value in (headers or {}).items()]
        if body or method in ("PUT", "POST"):
            pairs.append((b"Content-Length", b"%d" % len(body)))
        head = head_bytes(to_bytes(method), to_bytes(target), b"HTTP/1.1", pairs)
        return exchange(address, Outgoing(head, body, is_head=method == "HEAD"), timeout_s=timeout_s, connect=connect)

    def login(self, user: str = "admin:admin") -> Login:
        return Login(self.token(user), urlsplit(self.storage_url(user.partition(":")[0])).path)


def node_count(scheme: str) -> int:
    """Returns the number of nodes that gives each fragment of a scheme such as "4+2" its own, or 0 for ""."""
    return sum(int(count) for count in scheme.split("+") if count)


def like_a_newcomers(directory: Path, *options: str, program: Sequence[str | Path] = TODAY) -> Cluster:
    """Returns a cluster with the defaults of `objstore up` plus these flags, for benchmarks and client tests."""
    return Cluster(
        directory,
        part_power=_DEFAULT.part_power,
        proxy_workers=int(_DEFAULT.proxy_workers),
        options=options,
        program=program,
        reads_drives=True,
        combines_daemons=True,
    )


def _freeze_unless_locking(pid: int) -> bool:
    """Stops a process and returns True, or lets it continue if it holds an exclusive flock() on a file."""
    os.kill(pid, signal.SIGSTOP)
    threads = Path(f"/proc/{pid}/task")

    def has_stopped() -> bool:
        with suppress(FileNotFoundError, ProcessLookupError):  # A thread has just ended.
            return all("(stopped)" in status.read_text() for status in threads.glob("*/status"))
        return False

    until(has_stopped, f"process {pid} has stopped")
    if any(re.search("FLOCK.*WRITE", each.read_text()) for each in Path(f"/proc/{pid}/fdinfo").iterdir()):
        os.kill(pid, signal.SIGCONT)
        return False
    return True


def _with_setting(text: str, section: str, key: str, value: str) -> str:
    """Returns the text of an ini file with one key set. The section is added if it is missing."""
    lines = text.split("\n")
    header = f"[{section}]"
    if header not in lines:
        return f"{text.rstrip()}\n\n{header}\n{key} = {value}\n"
    start = lines.index(header) + 1
    end = next((i for i in range(start, len(lines)) if lines[i].startswith("[")), len(lines))
    for i in range(start, end):
        if re.match(rf"{re.escape(key)}\s*[=:]", lines[i]):
            # An indented line continues a value.
            last = next(
                j for j in range(i + 1, len(lines) + 1) if j == len(lines) or not lines[j].startswith((" ", "\t"))
            )
            lines[i:last] = [f"{key} = {value}"]
            return "\n".join(lines)
    lines.insert(start, f"{key} = {value}")
    return "\n".join(lines)


__all__ = [
    "PATIENCE_S",
    "STORAGE_KINDS",
    "Cluster",
    "Login",
    "Process",
    "is_alive",
    "like_a_newcomers",
    "node_count",
    "objstore",
    "until",
]
