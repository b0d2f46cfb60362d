"""The systemd units in etc/systemd: their commands start, work and stop under the units' own restrictions.

A whole node runs once, with every command started as its unit specifies except for paths and ports. One test per unit
then reports the result. The servers listen on all addresses, as by default, in an isolated network. Without root, that
network cannot be created and they listen on loopback.
"""

import errno
import os
import re
import socket
import subprocess
import sys
from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from urllib.request import urlopen

import pytest

from objstore.backend.daemon import recon
from objstore.cluster.local.servers import PROXY_NODE, scan_server
from objstore.cluster.setup import console_file
from objstore.runtime.config.factories import DAEMON_GROUP, installed
from objstore.runtime.disk.fs import Fs
from tests.support import seccomp
from tests.support.cluster import STORAGE_KINDS, until
from tests.support.machines import Machine, Machines
from tests.support.namespaces import Network, why_not
from tests.support.packages import programs
from tests.support.packed import LARGE
from tests.support.unit_limits import service_settings

pytestmark = pytest.mark.cluster

ROOT = Path(__file__).parents[2]
FILES = {path.stem: path for path in sorted((ROOT / "etc" / "systemd").glob("*.service"))}
AGENT, CONSOLE = "objstore-agent", "objstore-console"
SERVERS = ["objstore-proxy-server", *(f"objstore-{kind}-server" for kind in STORAGE_KINDS)]
DAEMONS = {f"objstore-{name}": name for name in installed().names(DAEMON_GROUP)}
REFUSALS = [os.strerror(code) for code in (errno.EPERM, errno.EACCES, errno.EROFS, errno.EAFNOSUPPORT)]
"""What a log says of something that the restrictions do not allow, also where the process goes on without it."""


class Unit:
    """A unit's command under tests/support/unit_limits.py. text: of the unit. folder: where its files go. problem: what
    went wrong first; "" so far."""

    def __init__(self, name: str, text: str, folder: Path, within: Sequence[str]) -> None:
        self.problem = ""
        self._name = name
        self._settings = service_settings(text)
        self._log = folder / f"{name}.log"
        self._heard: set[str] = set()
        file, notify = folder / f"{name}.service", folder / name
        file.write_text(text)
        self._manager = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        self._manager.bind(str(notify))
        script, argument = self._settings["ExecStart"].split()
        # What the script in bin/ runs once there is an environment, which the tests have.
        module = re.search(
            r'OBJSTORE_MODULE=(\S+) .*/objstore" (.*)"\$@"', (ROOT / "bin" / Path(script).name).read_text()
        )
        assert module
        watchdog_us = int(self._settings["WatchdogSec"]) * 1_000_000
        (folder / "tmp").mkdir(exist_ok=True)
        environ = {"NOTIFY_SOCKET": str(notify), "WATCHDOG_USEC": str(watchdog_us), "TMPDIR": str(folder / "tmp")}
        # What is compiled already is read; else the first process compiles for all of them, also where the environment
        # has each compile everything itself.
        compiled = sys.pycache_prefix or str(folder / "tmp" / "compiled")
        environ |= {"PYTHONPYCACHEPREFIX": compiled, "PYTHONDONTWRITEBYTECODE": ""}
        limits = [*within, sys.executable, "-m", "tests.support.unit_limits", str(file)]
        with open(self._log, "wb") as log:
            self._process = subprocess.Popen(
                [*limits, sys.executable, "-P", "-m", module[1], *module[2].split(), argument],
                env={**os.environ, **environ},
                cwd=ROOT,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def failed(self, problem: str) -> None:
        """Only the first counts: others follow from it."""
        if not self.problem:
            lines = self._log.read_text().splitlines()
            # A traceback is one line, and what was raised is its end.
            ends = [line[-300:] for line in self.refusals()[:1] + lines[-5:]]
            self.problem = "\n".join([f"{self._name}.service: {problem}; its log (first what was refused):", *ends])

    def refusals(self) -> list[str]:
        """Lines of the log."""
        return [line for line in self._log.read_text().splitlines() if any(refusal in line for refusal in REFUSALS)]

    def is_ready(self) -> bool:
        """Whether its service manager knows that it serves, and that its loop turns."""
        while True:
            try:
                self._heard.add(self._manager.recv(1000).decode())
            except BlockingIOError:
                return self._heard >= {"READY=1", "WATCHDOG=1"}

    def has_ended(self) -> bool:
        code = self._process.poll()
        if code is not None:
            self.failed(f"ended by itself with exit code {code}")
        return code is not None

    def ask_to_stop(self) -> None:
        if not self.has_ended():
            self._process.terminate()

    def wait_for_end(self) -> None:
        limit_s = int(self._settings["TimeoutStopSec"])
        try:
            code = self._process.wait(limit_s)
        except subprocess.TimeoutExpired:
            self.failed(f"still there {limit_s} s after SIGTERM")
        else:
            if code:
                self.failed(f"exit code {code} after SIGTERM")
            if self.refusals():
                self.failed("works, but not everything is allowed")

    def close(self) -> None:
        if self._process.poll() is None:
            self._process.kill()
        self._process.wait()
        self._manager.close()


class Node:
    """A machine whose agent, servers and daemons are units."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self.units: dict[str, Unit] = {}
        self._folder = folder
        self._stack = stack
        self._machine: Machine = stack.enter_context(Machines(folder)).add(is_started=False)
        self._within: Sequence[str] = ()
        self._call: Callable[[Callable[[], object]], object] = lambda function: function()
        if not why_not():
            network = stack.enter_context(Network(["node"]))
            self._within = network.within("node")
            self._call = partial(network.call, "node")
            for kind in ("proxy", *STORAGE_KINDS):
                self._machine.configure("DEFAULT", "bind_ip", "0.0.0.0", kind=kind)
        console_file.make(self._machine.directory, Fs())
        for name in DAEMONS.values():
            self._machine.configure(name, "interval", 1, kind=name.partition("-")[0])
        # As doc/operations/maintenance.md has it.
        (folder / "swift").mkdir()
        etc = self._machine.directory.etc
        for file in (etc / "proxy-server.conf", self._machine.directory.console_conf, *etc.glob("*/*-server.conf")):
            (folder / "swift" / file.name).symlink_to(file)

    def start(self, names: Iterable[str]) -> None:
        """Starts these units together, and waits until each is ready or has ended."""
        started = {name: Unit(name, self._text(name), self._folder, self._within) for name in names}
        self.units |= started
        for unit in started.values():
            self._stack.callback(unit.close)
        self._wait(started, lambda name: started[name].is_ready(), "ready")

    def use(self) -> None:
        """Sends one request to every server."""
        self._try([AGENT], self._machine.join_token)
        self._try(SERVERS, self._write_and_read)
        self._try([CONSOLE], self._open_page)

    def _open_page(self) -> None:
        _, port = scan_server(self._machine.directory.console_conf, "console", PROXY_NODE).address
        with urlopen(f"http://127.0.0.1:{port}/", timeout=20) as page:
            assert b"objstore" in page.read()

    def _write_and_read(self) -> None:
        writes = [("PUT", "/c", b""), ("PUT", "/c/small", b"packed"), ("PUT", "/c/large", LARGE)]
        for method, path, body in (*writes, ("GET", "/c/small", b""), ("GET", "/c/large", b"")):
            status, _, answer = self._machine.request(method, path, body)
            assert status in (200, 201), f"{method} {path}: {status} {answer[:200]!r}"

    def _try(self, names: Iterable[str], use: Callable[[], object]) -> None:
        try:
            self._call(use)
        except (OSError, AssertionError) as error:
            for name in names:
                self.units[name].failed(repr(error))

    def wait_for_passes(self) -> None:
        """Until every daemon has had one, and everything in it was done."""
        file = recon.recon_file(self._machine.directory.cache(self._machine.name), recon.DAEMONS)

        def has_had_one(name: str) -> bool:
            entry = recon.read(file).get(DAEMONS[name], {})
            return bool(entry.get("passes") and entry["is_complete"] and not entry["failures"])

        self._wait(DAEMONS, has_had_one, "a complete pass")

    def stop(self) -> None:
        for unit in self.units.values():
            unit.ask_to_stop()
        for unit in self.units.values():
            unit.wait_for_end()

    def _wait(self, names: Iterable[str], is_done: Callable[[str], bool], what: str) -> None:
        """For each that has no problem yet; what is not done in time has one."""
        left = {name for name in names if not self.units[name].problem}

        def is_over() -> bool:
            left.difference_update([name for name in left if is_done(name) or self.units[name].has_ended()])
            return not left

        try:
            until(is_over, what)
        except AssertionError as error:
            for name in left:
                self.units[name].failed(str(error))

    def _text(self, name: str) -> str:
        """Of its unit, with the places of this machine."""
        directory = self._machine.directory.root
        places = {
            "/etc/swift": self._folder / "swift",
            "/srv/node": self._machine.drives[0].parent,
            "/var/lib/objstore": directory,
            "StateDirectory=objstore": f"StateDirectory={directory}",
        }
        text = FILES[name].read_text()
        for place, here in places.items():
            text = text.replace(place, str(here))
        return text


@pytest.fixture(scope="module")
def units(tmp_path_factory):
    """Every unit, after the life of a node."""
    programs({"systemd-analyze": "systemd"})
    seccomp.library()
    with ExitStack() as stack:
        node = Node(tmp_path_factory.mktemp("units"), stack)
        # The others are ordered after it.
        node.start([AGENT])
        node.start([CONSOLE, *SERVERS])
        # The daemons have a low priority, so all of them together would miss one deadline on a busy machine.
        for first in range(0, len(DAEMONS), 4):
            node.start(list(DAEMONS)[first : first + 4])
        node.use()
        node.wait_for_passes()
        node.stop()
        return node.units


def test_every_unit_is_a_server_or_a_daemon():
    assert FILES.keys() == {AGENT, CONSOLE, *SERVERS, *DAEMONS}


@pytest.mark.long
@pytest.mark.parametrize("name", FILES)
def test_a_unit_lets_its_command_start_work_and_stop(units, name):
    assert not units[name].problem, units[name].problem
