"""Runs OpenStack Swift on the drives, the ports and the rings of one of our clusters, which then takes its data over.

As in swift_peer.py, each program runs in a mount namespace whose /etc/swift is ours, so this needs root.
"""

import itertools
import os
import re
import shutil
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import quote

from objstore.runtime.config.inifile import read_ini
from tests.clients.swift_peer import START_S
from tests.clients.tools import ToolsMissing, python_with
from tests.support.cluster import STORAGE_KINDS, Cluster, until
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
NODE = """\
[DEFAULT]
bind_ip = 127.0.0.1
bind_port = {port}
user = root
workers = 0
devices = {devices}
mount_check = false
recon_cache_path = {folder}
fallocate_reserve = 0
{logging}
[pipeline:main]
pipeline = {kind}-server
[app:{kind}-server]
use = egg:swift#{kind}
[container-replicator]
rsync_module = {folder}/ports/{{replication_port}}
[container-sharder]
rsync_module = {folder}/ports/{{replication_port}}
cleave_batch_size = 2
internal_client_conf_path = /etc/swift/proxy-server.conf
"""


class SwiftPrograms:
    """Raises ToolsMissing. The cluster has never run. close() releases the ports."""

    def __init__(self, folder: Path, cluster: Cluster) -> None:
        if os.geteuid() != 0 or shutil.which("unshare") is None:
            raise ToolsMissing("a mount namespace of its own, which only root may make")
        self._scripts = python_with("swift").parent
        self._folder, self._cluster, self._ports = folder, cluster, PortBlock()
        conf = folder / "etc" / "swift"
        conf.mkdir(parents=True)
        (folder / "ports").mkdir()
        for name in ("passwd", "group", "hosts", "nsswitch.conf", "protocols", "services"):
            if Path("/etc", name).exists():
                shutil.copy(Path("/etc", name), conf.parent)
        for file in cluster.directory.etc.glob("*.ring.gz"):
            shutil.copy(file, conf)
        (conf / "swift.conf").write_text(
            re.sub(r"(?m)^diskfile_module.*", "", cluster.directory.swift_conf.read_text())
        )
        logging = f"log_udp_host = 127.0.0.1\nlog_udp_port = {self._ports.first + 1}\n"  # Nobody listens there.
        (conf / "proxy-server.conf").write_text(PROXY.format(port=self._ports.first, logging=logging))
        self._servers = [("proxy", "proxy-server", self._ports.first)]
        for node, kind in itertools.product(cluster.nodes, STORAGE_KINDS):
            port = int(read_ini(cluster.directory.server_conf(node, kind)).pairs("DEFAULT")["bind_port"])
            devices = cluster.device_path(node).parent
            (folder / "ports" / str(port)).symlink_to(devices)
            text = NODE.format(port=port, kind=kind, devices=devices, folder=folder, logging=logging)
            (conf / f"{node}-{kind}.conf").write_text(text)
            self._servers.append((kind, f"{node}-{kind}", port))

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

    def run_daemon(self, name: str, nodes: Sequence[str] = ()) -> None:
        """Runs one pass of a daemon such as "container-sharder" on these nodes or on all, one after the other."""
        for node in nodes or self._cluster.nodes:
            self.run(f"swift-{name}", f"/etc/swift/{node}-{name.partition('-')[0]}.conf", "--once", "--verbose")

    @contextmanager
    def serving(self) -> Iterator[None]:
        """Runs the storage servers of all nodes, and a proxy without authentication or cache."""
        with ExitStack() as stack:
            log = stack.enter_context((self._folder / "log").open("a"))
            for kind, conf, _ in self._servers:
                child = self._start(f"swift-{kind}-server", [f"/etc/swift/{conf}.conf", "-v"], log.fileno())
                stack.callback(stack.enter_context(child).terminate)
            for _, _, port in self._servers:
                until(partial(_responds, port), f"Swift responds on port {port}", START_S)
            yield

    def request(
        self, method: str, path: str, body: bytes | None = None, headers: Mapping[str, str] | None = None
    ) -> tuple[int, dict[str, str], bytes]:
        """Works like Cluster.request(), through Swift's proxy."""
        with closing(HTTPConnection("127.0.0.1", self._ports.first, timeout=START_S)) as connection:
            connection.request(method, f"/v1/AUTH_admin{quote(path)}", body, headers or {})
            response = connection.getresponse()
            return response.status, {name.lower(): value for name, value in response.getheaders()}, response.read()

    def hand_over(self) -> None:
        """Removes the signs of a new cluster, upgrades the drives that Swift has left, and starts the cluster."""
        cluster = self._cluster
        cluster.configure_cluster("objstore", "upgrade_steps", "")
        for node in cluster.nodes:
            shutil.rmtree(cluster.device_path(node) / "identity", ignore_errors=True)
        code, output, error = cluster.objstore("upgrade", cluster.directory.root)
        assert code == 0, output + error
        cluster.start("--no-daemons")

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
