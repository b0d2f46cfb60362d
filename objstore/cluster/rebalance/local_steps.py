"""The automatic steps of changes in a cluster whose nodes are all in one directory, where there are no agents.

The evidence is the same as with agents (cluster/health/convergence.py), but is read directly from each node's files.
steps.py has the rules. A process under `objstore up` (admin/node/steps.py) applies the steps, and `objstore ring
status` only reports them.
"""

import socket
from dataclasses import replace
from functools import partial

from objstore.cluster.directory import STORAGE_KINDS, ClusterDirectory
from objstore.cluster.fan_out import ParallelCaller
from objstore.cluster.health.backfill import NodeDriveMonitor
from objstore.cluster.health.convergence import Convergence
from objstore.cluster.local.servers import scan_servers
from objstore.cluster.rebalance.changes import NodeAddress
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.cluster.rebalance.node_addresses import of_servers
from objstore.cluster.rebalance.steps import StepScheduler
from objstore.cluster.state.node_state import ClusterView, ObservedNode
from objstore.cluster.state.ring_install import RingState
from objstore.cluster.state.ring_manifest import read_manifest
from objstore.core.errors import DomainError
from objstore.runtime.clock import Clock, SystemClock
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import Address

_PROBE_TIMEOUT_S = 2.0


class LocalStepScheduler:
    """The step scheduler of one directory. Every method can raise OSError, LockTimeout, ConfigError or DomainError."""

    def __init__(
        self, directory: ClusterDirectory, at_once: ParallelCaller, fs: Fs | None = None, clock: Clock | None = None
    ) -> None:
        self._directory = directory
        self._at_once = at_once
        self._fs = fs or Fs()
        self._clock = clock or SystemClock()
        self._coordinator = RingCoordinator(directory.etc, self._fs, self._clock)
        self._steps = StepScheduler(self._coordinator)

    def go_on(self) -> bool:
        """Applies the next step if it is due, and returns whether the rings changed."""
        if not self._is_in_progress():
            return False
        facts, known = self._view()
        return self._steps.go_on(
            self._with_outages(facts) if self._coordinator.following().is_growing else facts, known
        )

    def text(self) -> str:
        """Describes what the next step is waiting for, or returns "" if there is no next step."""
        if not self._is_in_progress():
            return ""
        facts, known = self._view()
        return self._steps.foreseen(self._with_outages(facts), known)

    def _with_outages(self, facts: ClusterView) -> ClusterView:
        """Adds what agents would report: nodes that do not respond, and drives that are missing."""
        addresses = of_servers(scan_servers(self._directory))
        found = self._at_once({name: partial(self._outage, node) for name, node in addresses.items()}, _PROBE_TIMEOUT_S)
        # If no node is up, the cluster is stopped, which the caller reports.
        is_running = any(is_up for is_up, _ in found.values())
        nodes = []
        for node in facts.nodes:
            is_up, drives = found.get(node.name, (True, ()))
            nodes.append(replace(node, age_s=None if is_running and not is_up else 0.0, unavailable=drives))
        return replace(facts, nodes=tuple(nodes))

    def _outage(self, node: NodeAddress) -> tuple[bool, tuple[str, ...]]:
        """Returns whether the node's object server accepts connections, and the node's unavailable drives."""
        try:
            drives = NodeDriveMonitor(self._directory, self._clock).unavailable(node.name)
        except DomainError, ConfigError, OSError:
            drives = ()
        try:
            socket.create_connection((node.ip, node.port("object")), _PROBE_TIMEOUT_S).close()
        except OSError:
            return False, drives
        return True, drives

    def _is_in_progress(self) -> bool:
        """Returns whether a change is in progress. Usually none is, and only the manifest is read."""
        manifest = read_manifest(self._directory.etc, self._fs)
        return manifest is not None and manifest.change is not None

    def _view(self) -> tuple[ClusterView, frozenset[Address]]:
        """Returns the state of the local nodes and the addresses of their servers."""
        version = self._coordinator.version()
        servers = of_servers(scan_servers(self._directory)).values()
        nodes = tuple(self._observed(node, version) for node in servers)
        known = frozenset((node.ip, node.port(kind)) for node in servers for kind in STORAGE_KINDS)
        return ClusterView("", version, {}, nodes), known

    def _observed(self, node: NodeAddress, version: int) -> ObservedNode:
        own = Convergence(
            self._directory, node.name, self._fs, self._clock, NodeDriveMonitor(self._directory, self._clock)
        )
        return ObservedNode(node.name, node.ip, 0.0, RingState(version, {}), "", own.version(), layout=own.layout())
