"""OpenStack Swift's sharder, its shard-range command and its servers, run as programs on the drives and rings of one of
our clusters. This is the situation of an operator who replaces Swift's servers with ours, node by node.
"""

from collections.abc import Sequence
from contextlib import AbstractContextManager
from pathlib import Path

from objstore.config.cluster import load_cluster
from objstore.ring.reload import ReloadingRing
from tests.clients.swift_programs import SwiftPrograms
from tests.support.cluster import Cluster
from tests.support.packages import programs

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


class SwiftSharder:
    """Raises ToolsMissing. close() releases its ports."""

    def __init__(self, folder: Path, cluster: Cluster) -> None:
        programs({"rsync": "rsync"})
        self._programs, self._cluster = SwiftPrograms(folder, cluster), cluster
        ours, conf, logging = cluster.directory.swift_conf.parent, self._programs.conf, self._programs.logging
        self._secrets = load_cluster(ours).secrets
        self._ring = ReloadingRing(ours / "container.ring.gz").current
        (folder / "ports").mkdir()
        self._node_ports = dict(
            zip(cluster.nodes, sorted(each.port for each in self._ring.devices if each), strict=True)
        )
        for node, port in self._node_ports.items():
            devices = cluster.device_path(node).parent
            (folder / "ports" / str(port)).symlink_to(devices)
            (conf / f"{node}.conf").write_text(NODE.format(port=port, devices=devices, folder=folder, logging=logging))

    def close(self) -> None:
        self._programs.close()

    def files(self, path: str) -> list[Path]:
        """The database files of account/container on all nodes."""
        digest = self._secrets.hash_path(*path.split("/"))
        return sorted(self._cluster.directory.nodes.glob(f"*/*/containers/*/*/{digest}/*.db"))

    def manage(self, path: str, *arguments: object) -> str:
        """Run swift-manage-shard-ranges on one replica of account/container, and return its output."""
        return self._programs.run("swift-manage-shard-ranges", self.files(path)[-1], *arguments)

    def shard(self, nodes: Sequence[str] = ()) -> None:
        """One pass of the sharder on each of these nodes, or on all, one after the other."""
        for node in nodes or self._cluster.nodes:
            self._programs.run("swift-container-sharder", f"/etc/swift/{node}.conf", "--once", "--verbose")

    def proxy(self) -> AbstractContextManager[tuple[str, int]]:
        return self._programs.proxy()

    def container_server(self, node: str) -> AbstractContextManager[None]:
        """Runs Swift's container server on the port of a node, whose own servers must be stopped."""
        return self._programs.serving([("swift-container-server", node, self._node_ports[node])])
