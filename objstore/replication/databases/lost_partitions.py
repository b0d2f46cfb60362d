"""The part of an account or container server in the inheritance of losses (replication/losses/inheritance.py).

Clients can reach a new drive before its replicator's first pass, so the server applies the rule too.
"""

from functools import partial

from objstore.backend.dbserver.server import DatabaseServer
from objstore.backend.peers.database_replication import DatabasePeers
from objstore.core.part_power import partition_at
from objstore.core.wire.replication import losses
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.dispatch import Handler
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.replication.losses.inheritance import LossInheritance
from objstore.ring.model import Ring
from objstore.runtime.disk.errors import disk_errors
from objstore.storage.db.database import Database
from objstore.storage.db.location import Location

_REMEMBERED_S = 2.0
"""How long a partition is not examined again. A member that is replaced meanwhile finds the loss by itself."""


class LostPartitions:
    def __init__(self, node: DatabaseServer, peers: DatabasePeers) -> None:
        self._node = node
        self._inheritance = LossInheritance(node.votes, node.databases.fs, peers.losses)
        self._tolerated: set[tuple[str, int]] = set()
        self._forgotten_s = 0.0

    def is_lost(self, database: Database) -> bool:
        """Returns whether the partition of a stale replica has lost more drives than it tolerates.

        The drive then has its marker. The destination of the only replica also counts as lost while its source is
        silent, because a proxy with a newer ring may already rely on it alone. Raises DomainError.
        """
        ring, location = self._node.ring.find(), database.location
        if ring is None:
            return False
        if (now_s := self._node.clock.monotonic()) - self._forgotten_s >= _REMEMBERED_S:
            self._tolerated, self._forgotten_s = set(), now_s
        partition = partition_at(location.hash, ring.part_power)
        is_handoff = all(each.device.device != location.device for each in ring.members(partition))
        if is_handoff or (location.device, partition) in self._tolerated:
            return False
        on_drive = partial(self._node.databases.threads.run_short, location.device_path)
        with disk_errors(location.device):
            verdicts = self._inheritance.examine(location.device, ring, [partition], on_drive)
        if verdicts.lost or (verdicts.undecided and len(ring.primaries(partition)) == 1):
            return True
        self._tolerated.add((location.device, partition))
        return False

    def is_new(self, location: Location, ring: Ring) -> bool:
        """Returns whether the drive is blank or added for the partition of a database. Blocks. Raises OSError."""
        query = losses.LossQuery(ring.part_power, [partition_at(location.hash, ring.part_power)])
        report = self._inheritance.report(location.device, query)
        return bool(report.blank or report.added)

    def replicating(self, replicate: Handler) -> Handler:
        """Returns a REPLICATE handler that also serves the query of losses."""

        def respond(request: Request) -> Response:
            if request.header("content-type") != losses.CONTENT_TYPE:
                return replicate(request)
            device = request.backend_path(2, 2).device
            path = self._node.devices.path(device)
            query = losses.LossQuery.decode(request.body.read(losses.QUERY_BYTES_MAX))
            with disk_errors(device):
                report = self._node.databases.threads.read_short(path, self._inheritance.report, device, query)
            return Response(HTTPStatus.OK, {"content-type": losses.CONTENT_TYPE}, report.encode())

        return respond
