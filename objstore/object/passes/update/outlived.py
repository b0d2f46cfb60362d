"""Keeps the row of a failed PUT out of a container that was created after the deletion of the one that admitted it.

Proxies hide such an object (ContainerInfo.has_outlived). The updater finds it by its pending row, and rolls it back.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from objstore.backend.peers.deletion_proof import is_majority
from objstore.backend.peers.fragment_calls import NamedObject
from objstore.core.info import ADMITTED
from objstore.core.timestamp import Timestamp
from objstore.core.wire import container_info
from objstore.replication.fragments.containers import ContainerChecks
from objstore.ring.model import Ring
from objstore.storage.outbox.pending_scan import AsyncPending


class SiftedRows(NamedTuple):
    """The rows that may be sent, and those whose objects are rolled back. Any others must wait for the next pass."""

    sendable: list[AsyncPending]
    rolled_back: list[AsyncPending]


@dataclass(frozen=True, slots=True)
class OutlivedWrites:
    """object_ring: Returns the current ring of a policy index. It may raise RingFileError."""

    containers: ContainerChecks
    object_ring: Callable[[int], Ring]

    def sift(self, policy_index: int, rows: Sequence[AsyncPending]) -> SiftedRows:
        """Takes rows of one container. It queries the container only if one of them states its admission."""
        if not any(ADMITTED in row.update.headers for row in rows):
            return SiftedRows(list(rows), [])
        container = f"/{rows[0].update.account}/{rows[0].update.container}"
        replies, members = self.containers.query(NamedObject(policy_index, "", container))
        infos = [container_info.decode(reply.status, reply.headers) for reply in replies]
        # The reconciler would apply the row of a deletion in another policy to the new container's object.
        with_row = all(info.policy_index == policy_index for info in infos)
        sifted = SiftedRows([], [])
        for row in rows:
            admitted = row.update.headers.get(ADMITTED, "")
            proof = [reply for reply, info in zip(replies, infos, strict=True) if info.has_outlived(admitted)]
            if not proof:
                sifted.sendable.append(row)
            elif is_majority(proof, members):
                name, written_at = f"{container}/{row.update.obj}", Timestamp.parse(row.update.headers["x-timestamp"])
                if self.containers.roll_back(
                    self.object_ring(policy_index), policy_index, name, written_at, admitted, with_row=with_row
                ):
                    sifted.rolled_back.append(row)
        return sifted
