"""Runs the soak test on a private network of four nodes, each with a proxy and every daemon, and cuts their links.

It requires network namespaces (tests/support/namespaces.py). Each request is sent from a random node to that node's own
proxy, so its client sees what a client on that side of a network partition would see.
"""

import random
from collections.abc import Callable, Mapping
from pathlib import Path

from tests.replay.client import Answer
from tests.soak.on_cluster import configure, consistency_of, node_count, policies_of
from tests.soak.run import Outcome, soak
from tests.support.lying_there import Disks
from tests.support.namespaces import Network
from tests.support.network_cluster import NetworkCluster


def nodes_for(scheme: str) -> tuple[str, ...]:
    return tuple(f"n{number + 1}" for number in range(node_count(scheme)))


def soak_on_network(
    directory: Path,
    seconds: float,
    seed: int,
    say: Callable[[str], None] = lambda text: None,
    *,
    scheme: str = "",
) -> Outcome:
    with (
        Network(nodes_for(scheme)) as network,
        _Target(
            directory,
            network,
            options=(),
            configure=lambda template: configure(template.configure),
            policies=policies_of(scheme),
            consistency=consistency_of(scheme),
        ) as target,
    ):
        target.log_in(seed)
        return soak(target, target, target.ask, seconds=seconds, seed=seed, splitting=target, say=say)


class _Target(NetworkCluster):
    """Adapts a NetworkCluster to the interface that the soak test needs."""

    def log_in(self, seed: int) -> None:
        self._random = random.Random(f"{seed}/proxies")
        self._tokens = {node: machine.token() for node, machine in self.machines.items()}
        self._disks = super().disks()

    def disks(self) -> Disks:
        return self._disks

    def ask(self, method: str, path: str, headers: Mapping[str, str], body: bytes) -> Answer:
        node = self._random.choice(self.nodes)
        headers = {"X-Auth-Token": self._tokens[node], **headers}
        return self.machines[node].ask(method, f"/v1/AUTH_admin{path}", headers, body)
