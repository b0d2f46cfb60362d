"""Nodes that form a cluster with --peers, on loopback addresses or in the namespaces of a Network."""

import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from tests.replay.client import Answer
from tests.support.cluster import PATIENCE_S, Cluster, until
from tests.support.health import is_in_sync
from tests.support.namespaces import Network
from tests.support.network_cluster import with_clock
from tests.support.ports import PortBlock

_SECRET = ("env", "OBJSTORE_CLUSTER_SECRET=a secret for this test")


class Peer(Cluster):
    """The node with this number, whose list has the peers from 1 to `count`.

    network: Has the namespaces n1, n2 and so on. Requests and commands then run in the node's own.
    """

    def __init__(
        self, root: Path, number: int, ports: PortBlock, count: int = 3, network: Network | None = None, **options: Any
    ) -> None:
        self.name, self._network = f"n{number}", network
        super().__init__(root / f"m{number}" / "node", **options)
        self.set_clock(0)
        self.drive = root / f"m{number}" / "d1"
        for path in (self.drive, self.directory.root):
            path.mkdir(parents=True)
        hosts = [network.address(f"n{each}") if network else f"127.0.0.{each}" for each in range(1, count + 1)]
        self._up += ("--peers", ",".join(hosts), "--peer-name", hosts[number - 1])
        self._up += ("--port", str(ports.first), "--node-port", str(ports.first + 2), "--part-power", "3")
        self._up += ("--drives", str(self.drive), "--proxy-workers", "1")

    def set_clock(self, ahead_s: int) -> None:
        """Offsets the node's clock from its next start. Raises ToolsMissing."""
        namespace = self._network.within(self.name) if self._network else ()
        self.within = (*namespace, *_SECRET, *(with_clock(ahead_s) if ahead_s else ()))

    def init(self) -> Peer:
        return self

    def wait_ready(self) -> None:
        # The formation waits for all peers, which start at the same time.
        until(lambda: "ready: " in self.output() or self._process.poll() is not None, "a start", 5 * PATIENCE_S)
        super().wait_ready()

    def objstore(self, *arguments: object) -> tuple[int, str, str]:
        if self.within == _SECRET:
            return super().objstore(*arguments)
        words = [str(word) for word in (*self.within, *self.program, *arguments)]
        done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=4 * PATIENCE_S)
        return done.returncode, done.stdout, done.stderr

    def ask(self, *arguments: Any, **options: Any) -> Answer:
        if self._network is None:
            return super().ask(*arguments, **options)
        return self._network.call(self.name, super().ask, *arguments, **options)


@contextmanager
def three_peers(root: Path, **options: Any) -> Iterator[list[Peer]]:
    """Yields three nodes that have founded a cluster together, so that no data has to move before one may stop."""
    with ExitStack() as stack:
        ports = PortBlock()
        stack.callback(ports.release)
        peers = [Peer(root, number, ports, **options) for number in (1, 2, 3)]
        for peer in peers:
            stack.callback(peer.close)
            peer.start_unready()
        for peer in peers:
            peer.wait_ready()
        yield peers


def wait_until_settled(peers: Sequence[Peer], patience_s: float = 3 * PATIENCE_S) -> None:
    for peer in peers:
        until(lambda: is_in_sync(peer), "health is OK", patience_s, 1)  # noqa: B023
