"""OpenStack Swift's sharder, its shard-range command and its servers, run as programs on the drives and rings of one of
our clusters. This is the situation of an operator who replaces Swift's servers with ours, node by node.

As in swift_peer.py, each program runs in a mount namespace whose /etc/swift is ours, so this needs root.
"""

from __future__ import annotations

import os
import shutil
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from objstore.config.cluster import load_cluster
from objstore.ring.reload import ReloadingRing
from tests.clients.swift_peer import START_S
from tests.clients.tools import ToolsMissing, python_with
from tests.replay.client import wait_for_port
from tests.support.cluster import Cluster
from tests.support.packages import programs
from tests.support.ports import PortBlock

LOGGING = "log_udp_host = 127.0.0.1\nlog_udp_port = {log_port}\n"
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
pipeline = container-server
[app:container-server]
use = egg:swift#container
[container-sharder]
rsync_module = {folder}/ports/{{replication_port}}
cleave_batch_size = 2
internal_client_conf_path = /etc/swift/proxy-server.conf
"""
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


class SwiftSharder:
    """Raises ToolsMissing. close() releases its ports."""

    def __init__(self, folder: Path, cluster: Cluster) -> None:
        if os.geteuid() != 0 or shutil.which("unshare") is None:
            raise ToolsMissing("a mount namespace of its own, which only root may make")
        programs({"rsync": "rsync"})
        self._scripts = python_with("swift").parent
        self._cluster, self._folder, self._ports = cluster, folder, PortBlock()
        ours = cluster.directory.swift_conf.parent
        self._secrets = load_cluster(ours).secrets
        self._ring = ReloadingRing(ours / "container.ring.gz").current
        conf = folder / "etc" / "swift"
        conf.mkdir(parents=True)
        (folder / "ports").mkdir()
        for name in ("passwd", "group", "hosts", "nsswitch.conf", "protocols", "services"):
            if Path("/etc", name).exists():
                shutil.copy(Path("/etc", name), conf.parent)
        for file in (ours / "swift.conf", *ours.glob("*.ring.gz")):
            shutil.copy(file, conf)
        logging = LOGGING.format(log_port=self._ports.first + 1)
        (conf / "proxy-server.conf").write_text(PROXY.format(port=self._ports.first, logging=logging))
        self._node_ports = dict(
            zip(cluster.nodes, sorted(each.port for each in self._ring.devices if each), strict=True)
        )
        for node, port in self._node_ports.items():
            devices = cluster.device_path(node).parent
            (folder / "ports" / str(port)).symlink_to(devices)
            (conf / f"{node}.conf").write_text(NODE.format(port=port, devices=devices, folder=folder, logging=logging))

    def close(self) -> None:
        self._ports.release()

    def files(self, path: str) -> list[Path]:
        """The database files of account/container on all nodes."""
        digest = self._secrets.hash_path(*path.split("/"))
        return sorted(self._cluster.directory.nodes.glob(f"*/*/containers/*/*/{digest}/*.db"))

    def manage(self, path: str, *arguments: object) -> str:
        """Run swift-manage-shard-ranges on one replica of account/container, and return its output."""
        return self._finished(self._start("swift-manage-shard-ranges", self.files(path)[-1], *arguments))

    def shard(self, nodes: Sequence[str] = ()) -> None:
        """One pass of the sharder on each of these nodes, or on all, one after the other."""
        for node in nodes or self._cluster.nodes:
            self._finished(self._start("swift-container-sharder", f"/etc/swift/{node}.conf", "--once", "--verbose"))

    @contextmanager
    def proxy(self) -> Iterator[tuple[str, int]]:
        """Swift's proxy, without authentication or cache; yields its address."""
        with self._serving("swift-proxy-server", "proxy-server", self._ports.first):
            yield "127.0.0.1", self._ports.first

    @contextmanager
    def container_server(self, node: str) -> Iterator[None]:
        """Swift's container server on the port of a node, whose own servers must be stopped."""
        with self._serving("swift-container-server", node, self._node_ports[node]):
            yield

    @contextmanager
    def _serving(self, program: str, conf: str, port: int) -> Iterator[None]:
        with self._start(program, f"/etc/swift/{conf}.conf") as child:
            try:
                wait_for_port(("127.0.0.1", port), START_S)
                yield
            finally:
                child.terminate()
                child.communicate(timeout=30)

    def _start(self, program: str, *arguments: object) -> subprocess.Popen[str]:
        within = ["unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc && exec "$@"', str(self._folder / "etc")]
        return subprocess.Popen(
            [*within, str(self._scripts / program), *map(str, arguments)],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env=os.environ | {"PYTHONWARNINGS": "ignore"},
        )

    def _finished(self, child: subprocess.Popen[str]) -> str:
        output, _ = child.communicate(timeout=START_S)
        with (self._folder / "log").open("a") as log:
            log.write(f"--- {child.args}\n{output}")
        assert child.returncode == 0, output
        return output
