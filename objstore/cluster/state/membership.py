"""An agent's copy of the members file, DIR/etc/cluster.json, and this node's role in it.

The coordinator changes the file, and the other nodes adopt newer versions. A node refuses a file that is older, belongs
to another cluster, or names a different coordinator for the same term, so that it never follows two coordinators. It
also refuses one that would undo a removal, or that changes an address, which its running servers could not follow.
"""

import threading
from collections.abc import Callable
from pathlib import Path

from objstore.cluster.state import members as files
from objstore.cluster.state.members import ClusterMember, Members
from objstore.core.errors import DomainError
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import format_address


class NotCoordinator(DomainError):
    """The node that received the request is not the ring coordinator."""


class MembersRefused(DomainError):
    """A members file was not adopted."""


class SplitBrain(MembersRefused):
    """Two nodes claim to be the ring coordinator in the same term."""


class Membership:
    """The members as the node `node_id` knows them, shared by the threads of its agent."""

    def __init__(self, etc: Path, node_id: str, fs: Fs, members: Members) -> None:
        self.node_id = node_id
        self._etc = etc
        self._fs = fs
        self._lock = threading.Lock()
        self._members = members

    @property
    def members(self) -> Members:
        return self._members

    @property
    def me(self) -> ClusterMember | None:
        """This node's entry, or None if the node has been removed."""
        return self._members.by_id(self.node_id)

    @property
    def is_coordinator(self) -> bool:
        return self._members.holder == self.node_id

    def require_coordinator(self) -> Members:
        """Returns the members if this node is the coordinator. Otherwise raises NotCoordinator, which names the
        coordinator."""
        members = self._members
        if members.holder != self.node_id:
            holder = members.holding
            raise NotCoordinator(
                f"the ring coordinator is {holder.name} ({format_address((holder.ip, holder.agent_port))})"
            )
        return members

    def change(self, change: Callable[[Members], Members]) -> Members:
        """Applies a change on the coordinator and writes it durably. Raises NotCoordinator, MembersError or OSError."""
        with self._lock:
            return self._written(change(self.require_coordinator()))

    def take_over(self) -> Members:
        """Makes this node the coordinator of the next term. Raises MembersError or OSError."""
        with self._lock:
            return self._written(self._members.with_coordinator(self.node_id))

    def adopt(self, new: Members) -> bool:
        """Stores members received from another node. Returns False if they are unchanged. Raises MembersRefused,
        MembersError or OSError."""
        with self._lock:
            if not self.is_newer(new):
                return False
            self._written(new)
            return True

    def is_newer(self, new: Members) -> bool:
        """Returns whether adopt() would store these members. Raises MembersRefused or MembersError."""
        old = self._members
        if new.cluster != old.cluster:
            raise MembersRefused("the members file belongs to another cluster")
        old.require_same_addresses(new, "the received members file")
        if new.term == old.term and new.holder != old.holder:
            raise SplitBrain(
                f"two nodes claim to be the ring coordinator in term {new.term}: {new.holding.name} and "
                f"{old.holding.name}; choose one and run there: objstore node holder --cluster DIR --lost"
            )
        if new.term_and_version < old.term_and_version:
            raise MembersRefused(
                f"the received members file ({_shown(new)}) is older than the local one ({_shown(old)})"
            )
        if new.term_and_version == old.term_and_version and new != old:
            raise MembersRefused(
                f"the received members file differs from the local one, but has the same version ({_shown(old)})"
            )
        if new.missed_removals(old):
            raise MembersRefused(f"the received members file ({_shown(new)}) lacks the removal of a node")
        return new.term_and_version > old.term_and_version

    def _written(self, members: Members) -> Members:
        files.write(self._etc, members, self._fs)
        self._members = members
        return members


def _shown(members: Members) -> str:
    return f"term {members.term} version {members.version}"
