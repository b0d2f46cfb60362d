"""Runs the soak test on a new cluster of four nodes on loopback, with every daemon at short intervals."""

import json
import random
from collections.abc import Callable, Mapping
from pathlib import Path

from tests.replay.client import Answer
from tests.soak.run import Outcome, soak
from tests.support.cluster import Cluster, objstore
from tests.support.healing import OneDirectory
from tests.support.lying_there import Disks

_INTERVALS = {
    "object-replicator": 2,
    "object-reconstructor": 2,
    "object-updater": 1,
    "object-auditor": 4,
    "object-expirer": 5,
    "container-replicator": 2,
    "container-updater": 1,
    "container-auditor": 5,
    "account-replicator": 2,
    "account-auditor": 5,
}


def soak_on_loopback(
    directory: Path,
    seconds: float,
    seed: int,
    say: Callable[[str], None] = lambda text: None,
    *,
    scheme: str = "",
    changes_drives: bool = False,
) -> Outcome:
    """scheme: Such as "2+2", for erasure coding. changes_drives: Whether drives are added meanwhile."""
    options = {"nodes": node_count(scheme), "policies": policies_of(scheme), "consistency": consistency_of(scheme)}
    cluster = Cluster(directory / "c", part_power=4, proxy_workers=2, **options).init()
    cluster.separate_servers()
    configure(cluster.configure)
    with cluster:
        target = _Target(cluster)
        changes = target if changes_drives else None
        return soak(target, target, target.ask, seconds=seconds, seed=seed, changes=changes, say=say)


def node_count(scheme: str) -> int:
    """Returns the number of nodes, which is one for each fragment of a scheme."""
    return sum(map(int, scheme.split("+"))) if scheme else 4


def policies_of(scheme: str) -> tuple[str, ...]:
    return (f"cold:{scheme}",) if scheme else ()


def consistency_of(scheme: str) -> str:
    """With a node for each fragment there are no handoffs, so "available" would test nothing more."""
    return "strong" if scheme else "available"


def configure(set_: Callable[..., None]) -> None:
    """Shortens the daemons' intervals. set_ has the signature of Cluster.configure."""
    for daemon, interval in _INTERVALS.items():
        set_(daemon, "interval", interval, kind=daemon.partition("-")[0])
    set_("container-updater", "tell_again_after", 2, kind="container")
    set_("object-reconstructor", "commit_window", 3, kind="object")
    set_("object-auditor", "cpu_percent", 0, kind="object")  # A busy process would use up its share at once.
    set_("object-auditor", "files_per_second", 0, kind="object")
    set_("app:proxy-server", "error_suppression_interval", 1)


class _Target(OneDirectory):
    """Adapts a Cluster to the interface that the soak test needs."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.nodes = cluster.nodes
        self.kill_node = cluster.kill_node
        self.start_node = cluster.start_node
        self.pids = cluster.pids
        self.freeze = cluster.freeze
        self.thaw = cluster.thaw
        self.device_path = cluster.device_path
        self._token = cluster.token()
        self._disks = super().disks()
        self._change_count = 0

    def disks(self) -> Disks:
        return super().disks() if self._change_count else self._disks

    def change_drives(self, chance: random.Random) -> str:
        self._change_count += 1
        words = ["add", self.cluster.directory.root, chance.choice(self.nodes), f"added{self._change_count}", "--yes"]
        code, output, error = objstore("drive", *words)
        assert code == 0, output + error
        return f"drive {words[2]}/{words[3]} added"

    def is_changing(self) -> bool:
        manifest = json.loads((self.cluster.directory.etc / "rings.json").read_text()) if self._change_count else {}
        return bool(manifest.get("has_more") or manifest.get("is_moving"))

    def ask(self, method: str, path: str, headers: Mapping[str, str], body: bytes) -> Answer:
        return self.cluster.ask(method, f"/v1/AUTH_admin{path}", {"X-Auth-Token": self._token, **headers}, body)
