"""Runs programs of OpenStack Swift with the swift.conf and the rings of one of our clusters.

As in swift_peer.py, each program runs in a mount namespace whose /etc/swift is ours, so this needs root.
"""

import os
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from http.client import HTTPConnection
from pathlib import Path

from tests.clients.swift_peer import START_S
from tests.clients.tools import ToolsMissing, python_with
from tests.support.cluster import Cluster, until
from tests.support.ports import PortBlock

PROXY = """\
[DEFAULT]
bind_ip = 127.0.0.1
bind_port = {port}
user = root
workers = 0
{logging}
[pipeline:main]
pipeline = catch_errors proxy-server
[app:proxy-server]
use = egg:swift#proxy
account_autocreate = true
[filter:catch_errors]
use = egg:swift#catch_errors
"""


class SwiftPrograms:
    """Raises ToolsMissing. close() releases its ports.

    conf: The directory that the programs see as /etc/swift.
    logging: The settings that send a program's syslog messages to an unused port.
    """

    def __init__(self, folder: Path, cluster: Cluster) -> None:
        if os.geteuid() != 0 or shutil.which("unshare") is None:
            raise ToolsMissing("a mount namespace of its own, which only root may make")
        self._scripts = python_with("swift").parent
        self._folder, self._ports = folder, PortBlock()
        self.conf = folder / "etc" / "swift"
        self.conf.mkdir(parents=True)
        for name in ("passwd", "group", "hosts", "nsswitch.conf", "protocols", "services"):
            if Path("/etc", name).exists():
                shutil.copy(Path("/etc", name), self.conf.parent)
        ours = cluster.directory.swift_conf.parent
        for file in (ours / "swift.conf", *ours.glob("*.ring.gz")):
            shutil.copy(file, self.conf)
        self.logging = f"log_udp_host = 127.0.0.1\nlog_udp_port = {self._ports.first + 1}\n"
        (self.conf / "proxy-server.conf").write_text(PROXY.format(port=self._ports.first, logging=self.logging))

    def close(self) -> None:
        self._ports.release()

    def run(self, program: str, *arguments: object) -> str:
        """Runs a program to its end, and returns its output."""
        child = self._start(program, arguments, subprocess.PIPE)
        output, _ = child.communicate(timeout=START_S)
        with (self._folder / "log").open("a") as log:
            log.write(f"--- {child.args}\n{output}")
        assert child.returncode == 0, output
        return output

    @contextmanager
    def proxy(self) -> Iterator[tuple[str, int]]:
        """Runs Swift's proxy, without authentication or cache, and yields its address."""
        with self.serving([("swift-proxy-server", "proxy-server", self._ports.first)]):
            yield "127.0.0.1", self._ports.first

    @contextmanager
    def serving(self, servers: Sequence[tuple[str, str, int]]) -> Iterator[None]:
        """Runs servers, each given by its program, the name of its configuration file and its port."""
        with ExitStack() as stack:
            log = stack.enter_context((self._folder / "log").open("a"))
            for program, conf, _ in servers:
                child = stack.enter_context(self._start(program, [f"/etc/swift/{conf}.conf", "-v"], log.fileno()))
                stack.callback(child.terminate)
            for _, _, port in servers:
                until(partial(_responds, port), f"Swift responds on port {port}", START_S)
            yield

    def _start(self, program: str, arguments: Sequence[object], output: int) -> subprocess.Popen[str]:
        within = ["unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc && exec "$@"', str(self._folder / "etc")]
        return subprocess.Popen(
            [*within, str(self._scripts / program), *map(str, arguments)],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
            text=True,
            env=os.environ | {"PYTHONWARNINGS": "ignore"},
        )


def _responds(port: int) -> bool:
    """An open port is not enough, because a server that is starting may reset the connection."""
    with closing(HTTPConnection("127.0.0.1", port, timeout=START_S)) as connection:
        try:
            connection.request("OPTIONS", "/")
            connection.getresponse().read()
        except ConnectionError:
            return False
    return True
