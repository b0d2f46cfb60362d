"""Administrative operations on nodes and on the remaining steps of ring changes. Each is recorded with its author."""

from dataclasses import dataclass
from typing import Protocol

from objstore.admin import journal
from objstore.admin.rings import RingAdmin
from objstore.admin.supervisor import request_supervisor
from objstore.cluster.agent.client import CoordinatorClient, connect, is_multi_node
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.local.servers import current_nodes
from objstore.cluster.rebalance.coordinator import RingCoordinator
from objstore.core.errors import DomainError


class SingleHostCluster(DomainError):
    """The operation needs a multi-machine cluster. This one has not been opened yet (opening.py)."""


class NodeRemoved(DomainError):
    """The node cannot be started, because `objstore node remove` has taken it out of the rings."""


@dataclass(frozen=True, slots=True)
class JoinToken:
    """A token that lets one machine join within an hour. `holder` is the address of the ring coordinator to contact."""

    token: str
    holder: str


class AnyNodes(Protocol):
    """The node operations of a local directory (LocalNodes) or of a remote cluster (RemoteNodes)."""

    def stop(self, node: str, *, is_killed: bool) -> None:
        """Stops a node of the directory and keeps it stopped. is_killed sends SIGKILL."""
        ...

    def start(self, node: str) -> None: ...

    def new_token(self) -> JoinToken: ...

    def take_over(self, *, is_lost: bool) -> str:
        """Makes the directory's node the ring coordinator and returns a message about the outcome."""
        ...

    def rotate_key(self) -> str:
        """Rotates the cluster key with which all nodes sign, and returns a message about the progress."""
        ...

    def pause(self, *, is_paused: bool) -> None:
        """Pauses or resumes the automatic steps of ring changes."""
        ...


@dataclass(frozen=True, slots=True)
class LocalNodes:
    """The node operations of a local directory. `author` is recorded in the journal.

    Every method may raise DomainError, ChangeRefused or OSError.
    """

    directory: ClusterDirectory
    author: str

    def stop(self, node: str, *, is_killed: bool) -> None:
        request_supervisor(self.directory, {"do": "stop-node", "node": node, "kill": is_killed})
        self._note("node", "stop", node, *(["--kill"] if is_killed else []))

    def start(self, node: str) -> None:
        if node in self.directory.node_names() and node not in current_nodes(self.directory):
            raise NodeRemoved(
                f"{self.directory.root}: node {node} was removed from the cluster; to bring it back, add a drive: "
                f"objstore drive add --cluster {self.directory.root} {node} DRIVE --zone ZONE"
            )
        request_supervisor(self.directory, {"do": "start-node", "node": node})
        self._note("node", "start", node)

    def new_token(self) -> JoinToken:
        client = self._client()
        token = JoinToken(client.new_token(), str(client.coordinator))
        self._note("node", "token")
        return token

    def take_over(self, *, is_lost: bool) -> str:
        message = self._client().take_over(is_lost=is_lost)
        self._note("node", "holder", *(["--lost"] if is_lost else []))
        return message

    def rotate_key(self) -> str:
        message = self._client().rotate_key()
        self._note("node", "rotate-key")
        return message

    def pause(self, *, is_paused: bool) -> None:
        client = RingAdmin(self.directory).client
        if client is None:
            RingCoordinator(self.directory.etc).pause(is_paused)
        else:
            client.pause(is_paused=is_paused)
        self._note("ring", "pause" if is_paused else "resume")

    def _client(self) -> CoordinatorClient:
        if not is_multi_node(self.directory):
            raise SingleHostCluster(
                f"{self.directory.root}: all nodes are on one machine; to let other machines join, run this there: "
                f"objstore node token --cluster {self.directory.root}"
            )
        return connect(self.directory)

    def _note(self, *words: str) -> None:
        journal.note(self.directory, self.author, *words)
