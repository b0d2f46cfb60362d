"""The state for which a test waits before it stops a node."""

import json

from tests.support.cluster import Cluster


def is_in_sync(cluster: Cluster) -> bool:
    """Returns whether status is OK, and the replicas that a change has added are filled too."""
    code, output, _ = cluster.objstore("status", cluster.directory.root, "--json")
    nodes = json.loads(output).get("nodes", ()) if code == 0 else ()
    return code == 0 and not any(drive["stale_partitions"] for node in nodes for drive in node["drives"])
