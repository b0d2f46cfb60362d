"""A second cluster that takes over the ports of a stopped node, and helpers for tests of cluster identity."""

import json
from pathlib import Path

from objstore.cluster.local.servers import scan_servers
from objstore.runtime.net.listen import is_free
from tests.support.cluster import Cluster, objstore, until
from tests.support.drive_objects import DriveObjects


def address_of(cluster: Cluster, node: str, kind: str = "object") -> tuple[str, int]:
    (found,) = [
        each.address for each in scan_servers(cluster.directory) if (each.node, each.role) == (node, f"{kind}-server")
    ]
    return found


def neighbour(directory: Path, first: Cluster, node: str, **options) -> Cluster:
    """A cluster of one node that listens on the ports of `node`, which must be stopped."""
    ip, port = address_of(first, node)
    until(lambda: all(is_free((ip, port + offset)) for offset in range(3)), "the ports are free")
    return Cluster(directory, nodes=1, replicas=1, options=["--node-port", str(port)], **options)


def stored(drive: Path) -> list[object]:
    """Returns the objects and databases on a drive."""
    return [*DriveObjects(drive).all(), *sorted(drive.glob("*/*/*/*/*.db"))]


def reasons(cluster: Cluster, what: str = "") -> list[dict[str, str]]:
    """Returns the problems that `objstore status` reports, or those of one kind."""
    found = json.loads(objstore("status", cluster.directory.root, "--json")[1])["reasons"]
    return [reason for reason in found if what in ("", reason["what"])]


def swap(one: Path, other: Path) -> None:
    """Swaps two drives."""
    aside = one.with_name(f"{one.name}.aside")
    one.rename(aside)
    other.rename(one)
    aside.rename(other)
