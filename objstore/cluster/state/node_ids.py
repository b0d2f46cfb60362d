"""Which member has which storage server, according to the members file. Requests name it (core/wire/identity.py)."""

from contextlib import suppress
from pathlib import Path

from objstore.cluster.directory import MEMBERS_FILE
from objstore.cluster.state import members
from objstore.runtime.net.listen import Address

ADDRESSES_FILE = "addresses.json"
"""It exists in DIR/etc while the members and the rings may disagree (cluster/formation/readdressing.py)."""


class NodeIds:
    """Follows the members file of a directory. Thread-safe, because its table is replaced as a whole.

    The table always suits the rings that a process has loaded, because a running node accepts no change of an address.
    """

    def __init__(self, etc: Path) -> None:
        self._etc = etc
        self._known: tuple[tuple[int, ...], dict[Address, str]] = (), {}

    def at(self, address: Address) -> str:
        """Returns the id of the member with a storage server at this address, or "". It costs one stat()."""
        # A single machine has no such file, and status reports one that cannot be read.
        with suppress(OSError, members.MembersError):
            status = (self._etc / MEMBERS_FILE).stat()
            signature = status.st_ino, status.st_mtime_ns, status.st_size
            if signature != self._known[0] and (found := members.read(self._etc)) is not None:
                ids = {(node.ip, port): node.id for node in found.nodes for port in node.ports.values()}
                self._known = signature, ids
        return self._known[1].get(address, "")
