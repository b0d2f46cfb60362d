"""Drives that count as separate disks, although the tests have only one."""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from tests.support.cluster import Cluster
from tests.support.mounts import Mount


@contextmanager
def own_disks(cluster: Cluster, size_bytes: int = 512 << 20) -> Iterator[Cluster]:
    """Moves each node of a cluster that has not started to a tmpfs, and closes the cluster afterwards. Needs root."""
    with ExitStack() as stack:
        for node in cluster.init().directory.node_names():
            point = cluster.device_path(node).parent
            content = point.rename(point.with_name("content"))
            stack.enter_context(Mount(point.parent, point, "tmpfs", size_bytes))
            subprocess.run(["cp", "-a", f"{content}/.", point], check=True)
            shutil.rmtree(content)
        stack.callback(cluster.close)
        yield cluster
