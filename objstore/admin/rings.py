"""Rings and drives as administrators see them: which nodes there are, who plans changes, what is on a drive.

Where the directory is one node among others, the holder's agent plans, and the agent of each node looks at its drives.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from objstore.cluster.admission import address_of
from objstore.cluster.change_plan import Usage
from objstore.cluster.changes import NodeAddress
from objstore.cluster.client import HolderClient, connect, is_of_several
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.holder import Holder, Planner
from objstore.cluster.local_drives import LocalDrives, Look
from objstore.cluster.members import Member
from objstore.cluster.node_addresses import of_servers
from objstore.cluster.node_state import ClusterFacts
from objstore.cluster.ring_manifest import RING_SUFFIX
from objstore.cluster.servers import PROXY_NODE, ServerFile, glance, read_servers
from objstore.cluster.usage import measured
from objstore.core.errors import DomainError
from objstore.ring.fileformat import load
from objstore.ring.model import Ring


class UnknownNode(DomainError):
    """No node has that name or address, or several have the address."""


class Unseen(DomainError):
    """Nobody can look at a drive, so nobody knows whether it is empty."""


@dataclass(frozen=True)
class Rings:
    """Everything is read when it is first asked for, once. All raises DomainError, ConfigError and OSError."""

    directory: ClusterDirectory

    @cached_property
    def servers(self) -> list[ServerFile]:
        """The storage servers of this machine."""
        return [server for server in read_servers(self.directory) if server.node != PROXY_NODE]

    @cached_property
    def _with_removed(self) -> list[ServerFile]:
        removed = set(self.directory.node_names()) - {server.node for server in self.servers}
        files = glance(self.directory, with_removed=True) if removed else []
        return [*self.servers, *(server for server in files if server.node in removed)]

    @cached_property
    def nodes(self) -> Mapping[str, NodeAddress]:
        """Every node by name."""
        if self.client is not None:
            return {node.name: address_of(node) for node in self.client.members.nodes}
        return of_servers(self.servers)

    @cached_property
    def client(self) -> HolderClient | None:
        """Of the node that holds the builders, where the directory is one node among others."""
        return connect(self.directory) if is_of_several(self.directory) else None

    @cached_property
    def cluster(self) -> tuple[ClusterFacts | None, str]:
        """(what the holder knows of every node, ""), or (None, why nobody can tell); (None, "") on one machine."""
        if self.client is None:
            return None, ""
        try:
            return self.client.facts(), ""
        except DomainError as error:
            return None, f"the state of the other nodes is unknown: {error}"

    @property
    def has_builders(self) -> bool:
        """Whether the builders here are the ones: on other nodes there may be some of earlier days."""
        return self.client is None or self.client.is_holder

    @cached_property
    def rings(self) -> Mapping[str, Ring]:
        """The rings of this machine by name."""
        paths = sorted(self.directory.etc.glob(f"*{RING_SUFFIX}"))
        return {path.name.removesuffix(RING_SUFFIX): load(path) for path in paths}

    def planner(self) -> Planner:
        """The holder of this cluster's rings: it plans changes and carries them out."""
        return self.client or Holder(self.directory.etc)

    def node(self, name: str) -> NodeAddress:
        """By its name, or by its address where only one has that. Raises UnknownNode."""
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
        """A node's server when it is on this machine."""
        role = f"{kind}-server"
        return next((each for each in self._with_removed if (each.node, each.role) == (node.name, role)), None)

    def look(self, node: NodeAddress, held: Iterable[str] = (), new: str = "") -> Look:
        """At drives of a node, by its agent where that is another machine. held, new: see LocalDrives.look."""
        local = self._local_drives(node)
        if local is not None:
            return local.look(list(held), new)
        client, member = self._remote(node)
        return client.look(member, list(held), new)

    def left_on(self, node: NodeAddress, drives: Iterable[str]) -> int | None:
        """Partitions and container rows still on drives of a node; None when one cannot be looked at. Raises Unseen."""
        try:
            return self.look(node, drives).left
        except (DomainError, OSError) as error:
            raise Unseen(
                f"{error}; cannot inspect the drives of {node.name}; if the node is permanently lost, add --lost"
            ) from None

    def prepare(self, node: NodeAddress, drive: str, *, may_have_data: bool) -> None:
        """The rings may name the drive then."""
        local = self._local_drives(node)
        if local is not None:
            local.prepare(drive, may_have_data=may_have_data)
            return
        client, member = self._remote(node)
        client.prepare(member, drive, may_have_data=may_have_data)

    def usage(self, new_drives: Iterable[Path] = ()) -> Usage:
        return measured(self.servers, self.rings, new_drives)

    def _local_drives(self, node: NodeAddress) -> LocalDrives | None:
        return None if self.server(node) is None else LocalDrives(self.directory, node.name)

    def _remote(self, node: NodeAddress) -> tuple[HolderClient, Member]:
        assert self.client is not None, "all nodes of one directory are on this machine"
        return self.client, self.client.members.named(node.name)
