"""The administrative view of rings and drives: the nodes, the planner of changes and the contents of drives.

In a multi-machine cluster, the ring coordinator's agent plans changes, and each node's agent inspects its own drives.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from pathlib import Path

from objstore.cluster.agent.client import CoordinatorClient, connect, is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import PROXY_NODE, ServerFile, read_servers, scan_servers
from objstore.cluster.rebalance.changes import NodeAddress
from objstore.cluster.rebalance.coordinator import Planner, RingCoordinator
from objstore.cluster.rebalance.local_drives import DriveInspection, LocalDrives
from objstore.cluster.rebalance.node_addresses import address_of, of_servers
from objstore.cluster.rebalance.plan import DriveUsage
from objstore.cluster.rebalance.usage import measure_usage
from objstore.cluster.setup.drives import DriveError
from objstore.cluster.state.members import ClusterMember
from objstore.cluster.state.node_state import ClusterView
from objstore.cluster.state.ring_manifest import RING_SUFFIX
from objstore.core.errors import DomainError
from objstore.ring.formats.ring_file import load_shared
from objstore.ring.model import Ring
from objstore.runtime.disk import presence


class UnknownNode(DomainError):
    """No node has this name or address, or several nodes have the address."""


class DriveUnreachable(DomainError):
    """A drive cannot be inspected, so it is unknown whether the drive is empty."""


@dataclass(frozen=True)
class RingAdmin:
    """Access to the rings and nodes of a cluster directory. Each property is loaded on first use and then cached.

    Every member may raise DomainError, ConfigError or OSError.
    """

    directory: ClusterDirectory

    @cached_property
    def servers(self) -> list[ServerFile]:
        """The local storage servers."""
        return [server for server in read_servers(self.directory) if server.node != PROXY_NODE]

    @cached_property
    def _with_removed(self) -> list[ServerFile]:
        removed = set(self.directory.node_names()) - {server.node for server in self.servers}
        files = scan_servers(self.directory, with_removed=True) if removed else []
        return [*self.servers, *(server for server in files if server.node in removed)]

    @cached_property
    def nodes(self) -> Mapping[str, NodeAddress]:
        """The address of every node, by name."""
        if self.client is not None:
            return {node.name: address_of(node) for node in self.client.members.nodes}
        return of_servers(self.servers)

    @cached_property
    def client(self) -> CoordinatorClient | None:
        """The client of the ring coordinator, or None in a single-machine cluster."""
        return connect(self.directory) if is_multi_node(self.directory) else None

    @cached_property
    def cluster(self) -> tuple[ClusterView | None, str]:
        """The ring coordinator's view of all nodes and "", or None and the error.

        A single-machine cluster has (None, "").
        """
        if self.client is None:
            return None, ""
        try:
            return self.client.facts(), ""
        except DomainError as error:
            return None, f"the state of the other nodes is unknown: {error}"

    @property
    def has_builders(self) -> bool:
        """Whether the local builders are authoritative. A former ring coordinator may still have outdated ones."""
        return self.client is None or self.client.is_coordinator

    @cached_property
    def rings(self) -> Mapping[str, Ring]:
        """The local rings, by name."""
        paths = presence.matching(self.directory.etc, f"*{RING_SUFFIX}")
        return {path.name.removesuffix(RING_SUFFIX): load_shared(path) for path in paths}

    def planner(self) -> Planner:
        """Returns the ring coordinator, which plans and applies changes."""
        return self.client or RingCoordinator(self.directory.etc)

    def node(self, name: str) -> NodeAddress:
        """Returns a node by name, or by address if the address is unique. Raises UnknownNode."""
        found = [node for node in self.nodes.values() if name == node.name or name == node.ip]
        if not found and self.client is None:
            # A node that was removed can be given drives again.
            found = [node for node in of_servers(self._with_removed).values() if name == node.name]
        exact = [node for node in found if node.name == name]
        if len(exact or found) == 1:
            return (exact or found)[0]
        known = ", ".join(self.nodes)
        raise UnknownNode(f"{name}: {'several nodes have' if found else 'no node has'} that name or address ({known})")

    def server(self, node: NodeAddress, kind: str = "object") -> ServerFile | None:
        """Returns a node's server of the given kind, or None if the node is remote."""
        role = f"{kind}-server"
        return next((each for each in self._with_removed if (each.node, each.role) == (node.name, role)), None)

    def drive_name(self, node: NodeAddress, text: str) -> str:
        """Returns the name of a node's drive, given either that name or the drive's path."""
        local = self._local_drives(node)
        if "/" not in text or local is None:
            return Path(text).name if "/" in text else text
        if (place := local.places().known(text)) is None:
            raise DriveError(f"{text}: is not a drive of {node.name}; see: objstore status")
        return place.path.name

    def inspect_drives(
        self, node: NodeAddress, held: Iterable[str] = (), new: str = "", reserved: Collection[str] = ()
    ) -> DriveInspection:
        """Inspects drives of a node, through its agent if it is remote. LocalDrives describes the parameters."""
        local = self._local_drives(node)
        if local is not None:
            return local.inspect(list(held), new, reserved)
        client, member = self._remote(node)
        found = client.inspect_drives(member, list(held), new)
        return replace(found, name=found.name or Path(new).name)

    def left_on(self, node: NodeAddress, drives: Iterable[str]) -> int | None:
        """Returns the number of partitions and container rows that remain on the drives, or None if a drive is
        unreadable.

        Raises DriveUnreachable if the node cannot be queried.
        """
        try:
            return self.inspect_drives(node, drives).left
        except (DomainError, OSError) as error:
            raise DriveUnreachable(
                f"{error}; cannot inspect the drives of {node.name}; if the node is permanently lost, add --lost"
            ) from None

    def prepare(self, node: NodeAddress, drive: str, *, may_have_data: bool, path: str = "") -> None:
        """Prepares a drive, after which the rings may include it."""
        local = self._local_drives(node)
        if local is not None:
            local.prepare(drive, may_have_data=may_have_data, path=path)
            return
        client, member = self._remote(node)
        client.prepare(member, drive, may_have_data=may_have_data, path=path)

    def usage(self) -> DriveUsage:
        return measure_usage(self.servers, self.rings)

    def _local_drives(self, node: NodeAddress) -> LocalDrives | None:
        return None if self.server(node) is None else LocalDrives(self.directory, node.name)

    def _remote(self, node: NodeAddress) -> tuple[CoordinatorClient, ClusterMember]:
        assert self.client is not None, "all nodes of one directory are on this machine"
        return self.client, self.client.members.named(node.name)
