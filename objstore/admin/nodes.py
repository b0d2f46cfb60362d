"""What administrators do to nodes, and to the further steps of changes. Each is noted with its author."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Protocol

from objstore.admin import journal
from objstore.admin.rings import Rings
from objstore.admin.supervisor import ask_supervisor
from objstore.cluster.client import HolderClient, connect, is_of_several
from objstore.cluster.directory import MEMBERS_FILE, ClusterDirectory
from objstore.cluster.holder import Holder
from objstore.core.errors import DomainError


class OneMachine(DomainError):
    """All nodes are in one directory: no other machine can join, and nobody else holds builders or keys."""


@dataclass(frozen=True, slots=True)
class JoinToken:
    """Lets one machine join, once, within an hour. holder: whom that machine asks."""

    token: str
    holder: str


class AnyNodes(Protocol):
    """Of a cluster in a directory (Nodes), or elsewhere (remote_nodes.RemoteNodes)."""

    def stop(self, node: str, *, is_killed: bool) -> None:
        """Hold a node of the directory down. is_killed: by SIGKILL."""
        ...

    def start(self, node: str) -> None: ...

    def new_token(self) -> JoinToken: ...

    def take_over(self, *, is_lost: bool) -> str:
        """Make the directory's node the holder of the builders; says how it went."""
        ...

    def rotate_key(self) -> str:
        """Have all nodes sign with another key; says how far that is."""
        ...

    def pause(self, *, is_paused: bool) -> None:
        """Whether further steps of changes wait, or follow by themselves."""
        ...


@dataclass(frozen=True, slots=True)
class Nodes:
    """author: who does it. Everything raises DomainError, ChangeRefused and OSError."""

    directory: ClusterDirectory
    author: str

    def stop(self, node: str, *, is_killed: bool) -> None:
        ask_supervisor(self.directory, {"do": "stop-node", "node": node, "kill": is_killed})
        self._note("node", "stop", node, *(["--kill"] if is_killed else []))

    def start(self, node: str) -> None:
        ask_supervisor(self.directory, {"do": "start-node", "node": node})
        self._note("node", "start", node)

    def new_token(self) -> JoinToken:
        client = self._client()
        token = JoinToken(client.new_token(), str(client.holder))
        self._note("node", "token")
        return token

    def take_over(self, *, is_lost: bool) -> str:
        said = self._client().take_over(is_lost=is_lost)
        self._note("node", "holder", *(["--lost"] if is_lost else []))
        return said

    def rotate_key(self) -> str:
        said = self._client().rotate_key()
        self._note("node", "rotate-key")
        return said

    def pause(self, *, is_paused: bool) -> None:
        client = Rings(self.directory).client
        if client is None:
            Holder(self.directory.etc).pause(is_paused)
        else:
            client.pause(is_paused=is_paused)
        self._note("ring", "pause" if is_paused else "resume")

    def _client(self) -> HolderClient:
        if not is_of_several(self.directory):
            raise OneMachine(
                f"{self.directory.root}: all nodes are on one machine ({self.directory.etc / MEMBERS_FILE} is "
                "missing); create a cluster that other nodes can join with: objstore init DIR --zone z1 "
                "--drives PATH ..."
            )
        return connect(self.directory)

    def _note(self, *words: str) -> None:
        journal.note(self.directory, self.author, *words)
