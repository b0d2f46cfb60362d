"""Read repair and backfill on an account or container server.

TIMES returns the digest of a database, and SPREAD pushes the database to other replicas while a client's read waits
(core/wire/consistency/times.py). The push is the replicator's usual exchange, run immediately for one database. A
replica that is far behind is repaired in the background, while the proxy uses the others.

Backfill pushes all databases of some partitions to a replica that may have lost data
(core/wire/consistency/backfill.py). An incomplete replica cannot do that alone (healing.py).
"""

import logging
from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from operator import attrgetter

import apsw

from objstore.backend.dbserver.server import DatabaseServer, digest_of, latest_timestamp
from objstore.backend.peers.database_replication import DatabaseLocation, DatabasePeers
from objstore.core.errors import BadRequest, Damaged, DomainError, NotFound
from objstore.core.names import BackendPath
from objstore.core.part_power import partition_at
from objstore.core.timestamp import ZERO
from objstore.core.wire.consistency import backfill
from objstore.core.wire.consistency.times import (
    DIGEST,
    EXHAUSTIVE,
    LATEST,
    NO_DATABASE,
    SPREAD,
    STALE_HEADERS,
    TIMES,
    TO,
    URGENT,
    devices_in,
)
from objstore.core.wire.container_change import CLOSED, is_closed
from objstore.core.wire.part_power import stated_power
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.dispatch import Handler
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.replication.databases.file_transfer import DatabaseFileSender
from objstore.replication.databases.healing import DatabaseHealer, Refill
from objstore.replication.databases.lost_partitions import LostPartitions
from objstore.replication.databases.plan import PeerStatus
from objstore.replication.databases.sender import DatabaseSender
from objstore.replication.databases.summaries import SummaryReader
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green
from objstore.runtime.concurrency.stalls import unless_stalled
from objstore.storage.db import damage, losses, on_disk, second_copy
from objstore.storage.db import metadata as meta
from objstore.storage.db.database import Database
from objstore.storage.db.location import Location, is_hash
from objstore.storage.db.replication import outbound

PEER_TIMEOUT_S = 5.0
"""The timeout for one response from another server. It is short because a client is waiting."""
_CONNECT_S = 0.5
_ROUNDS_MAX = 3
"""The first round may send a whole file. Later rounds send the rows that arrived in the meantime."""
_log = logging.getLogger("objstore.replication")


@dataclass(frozen=True, slots=True)
class DatabaseRepairHandlers:
    """The handlers of TIMES, SPREAD and backfill requests.

    segments: The number of segments in the path of a database of this type.
    """

    node: DatabaseServer
    sender: DatabaseSender
    segments: int
    partitions: LostPartitions
    _in_background: set[tuple[Database, int]] = field(default_factory=set)

    @classmethod
    def of(cls, node: DatabaseServer) -> DatabaseRepairHandlers:
        peers = DatabasePeers(
            ConnectionPool(current_identity()), conn_timeout_s=_CONNECT_S, node_timeout_s=PEER_TIMEOUT_S
        )
        sender = DatabaseSender(peers, DatabaseFileSender(peers), node.policies, node.clock, secrets=node.secrets)
        return cls(node, sender, 3 if node.databases.kind.server == "account" else 4, LostPartitions(node, peers))

    @property
    def handlers(self) -> Mapping[str, Handler]:
        return {TIMES: self.times, SPREAD: self.spread}

    def times(self, request: Request) -> Response:
        database, _ = self._database(request)
        datadir = database.location.datadir
        try:
            state = database.view(lambda connection, _: outbound.local_state(connection, datadir), is_complete=True)
        except NotFound:
            return Response(HTTPStatus.NOT_FOUND, {DIGEST: str(NO_DATABASE), LATEST: ZERO.internal})
        metadata = meta.parse(state.metadata)
        digest = digest_of(replace(state, hash=state.layout) if state.layout else state, state.managed.generation)
        headers = {DIGEST: digest, LATEST: latest_timestamp(state)}
        if is_closed(dict(meta.live(metadata))):
            headers |= dict([CLOSED])
        return Response(HTTPStatus.NOT_FOUND if state.is_deleted else HTTPStatus.OK, headers)

    def spread(self, request: Request) -> Response:
        """Pushes the database to the drives that the request names. Raises BadRequest or NotFound."""
        database, path = self._database(request)
        targets = devices_in(request.header(TO))
        if not targets:
            raise BadRequest(f"{TO}: expected drive IDs")
        check = partial(self.node.databases.threads.check, database.location.device_path)
        terms = bool(request.header(URGENT)), bool(request.header(EXHAUSTIVE))
        return unless_stalled(partial(self._repair, database, path, targets, *terms), check)

    def _repair(
        self, database: Database, path: BackendPath, targets: Iterable[int], is_urgent: bool, is_exhaustive: bool
    ) -> Response:
        state, repaired, status = self._state(database), [], HTTPStatus.OK
        for node in self.node.ring.drives(targets):
            if is_urgent and (database, node.id) in self._in_background:
                status = HTTPStatus.ACCEPTED
                continue
            fate = self._push_database(database, state, node, path.partition, is_for_read=True, is_urgent=is_urgent)
            if fate is PeerStatus.CONFIRMED:
                place = DatabaseLocation(node, int(path.partition), database.location.hash)
                if not is_exhaustive or self._has_all_rows(database, state, place):
                    repaired.append(str(node.id))
            elif fate is PeerStatus.POSTPONED and is_urgent:
                status = HTTPStatus.ACCEPTED
                if (database, node.id) not in self._in_background:
                    self._in_background.add((database, node.id))
                    green.spawn(self._repair_in_background, database, node, path.partition)
        return Response(status, {TO: ",".join(repaired)})

    def _has_all_rows(self, database: Database, state: outbound.LocalState, place: DatabaseLocation) -> bool:
        """Completes a confirmed push. A database that has been retired meanwhile has pushed only its shard ranges."""
        return not self._state(database).managed.is_retired and self.sender.send_rest(database, state, place)

    def _repair_in_background(self, database: Database, node: ReplicaLocation, partition: str) -> None:
        try:
            self._push_database(database, self._state(database), node, partition)
        except (DomainError, OSError, apsw.Error) as error:
            _log.warning("hash=%s problem=%s: left to the replicator", database.location.hash, error)
        finally:
            self._in_background.discard((database, node.id))

    def replicating(self, replicate: Handler) -> Handler:
        """Returns a REPLICATE handler that also serves backfill requests, and queries of summaries and losses."""
        other = SummaryReader(self.node.databases, self.node.clock).replicating(self.node.devices, replicate)
        other = self.partitions.replicating(other)
        return lambda request: self.catch_up(request) if backfill.is_request(request.header) else other(request)

    def catch_up(self, request: Request) -> Response:
        """Serves a backfill request. Raises BadRequest or DeviceUnavailable."""
        device_path = self.node.devices.path(request.backend_path(2, 2).device)
        target, partitions = backfill.parse_request(request.header, request.body.read(backfill.BYTES_MAX + 1))
        until_s = green.monotonic() + backfill.TIME_BUDGET_S
        check = partial(self.node.databases.threads.check, device_path)
        ring, done, first = self.node.ring.find(), list[int](), partitions[0]
        power = stated_power(request.header)
        if power is None:
            power = 0 if ring is None else ring.part_power
        if (hash_hex := request.header(backfill.DATABASE)) is not None:
            return unless_stalled(partial(self._refill, device_path, partitions[0], hash_hex, target), check)
        databases = self.node.databases
        copied = databases.threads.run(device_path, _copies_by_partition, device_path, databases.kind.datadir, power)
        has_lost = partial(damage.has_unidentified, databases.fs, device_path, databases.kind.datadir)
        if ring is not None and ring.moves and databases.threads.run(device_path, has_lost):
            # The destination of a move would deny the lost databases, so the move waits until their loss is accepted.
            partitions = [each for each in partitions if each not in ring.moves]
        for partition in partitions:
            node = self.node.ring.established_primary(partition, target, power)
            if node is not None:
                after = (request.header(backfill.AFTER) or "") if partition == first else ""
                push = partial(self._push_partition, node, device_path, partition, power, copied[partition])
                is_complete, last = unless_stalled(partial(push, after, until_s), check)
                done += [partition] * is_complete
                if last and partition == first:
                    return _confirming((), last)
            if green.monotonic() > until_s:
                break
        return _confirming(done)

    def _refill(self, device_path: str, partition: int, hash_hex: str, target: int) -> Response:
        """Pushes one database to an incomplete replica. Raises BadRequest or Damaged."""
        if not is_hash(hash_hex):
            raise BadRequest(f"{backfill.DATABASE}: expected a hash")
        database, nodes = self.node.databases.at(device_path, str(partition), hash_hex), self.node.ring.drives([target])
        # A replica that finishes its backfill during the push must not vouch for what it has read before.
        vouches = database.read_in_thread(self._vouches, database)
        if losses.inspect(database):
            raise Damaged("The database")
        if not vouches:
            return Response(HTTPStatus.CONFLICT, STALE_HEADERS)
        is_pushed = bool(nodes) and self._push_whole(database, nodes[0], partition)
        return _confirming([partition] if is_pushed and not losses.inspect(database) else [])

    def _vouches(self, database: Database) -> bool:
        """Returns whether the drive is in sync, or is stale but has kept this database. Blocks."""
        location, ring = database.location, self.node.ring.find()
        if self.node.votes.covers(location.device, location.hash):
            return True
        return ring is not None and bool(location.files()) and not self.partitions.is_new(location, ring)

    def _push_partition(
        self,
        node: ReplicaLocation,
        device_path: str,
        partition: int,
        power: int,
        copied: Iterable[str],
        after: str,
        until_s: float,
    ) -> tuple[bool, str]:
        """Pushes a partition's databases to a replica, beginning after a hash.

        Returns whether the replica now has all of them, and the last hash if only the time has run out.

        copied: The partition's databases that have a second copy of their settings, and may have vanished.
        """
        databases, datadir = self.node.databases, self.node.databases.kind.datadir

        def find() -> list[Location]:
            found = list(on_disk.locations_under_any_power(device_path, datadir, partition, power))
            # The markers are listed last, because a database gets its marker before it leaves.
            marked = damage.marked_databases(databases.fs, device_path, datadir)
            known = {*copied, *(name for name in marked if partition_at(name, power) == partition)}
            gone = known - {each.hash for each in found}
            return [*found, *(Location(device_path, datadir, str(partition), name) for name in sorted(gone))]

        last = after
        for location in sorted(databases.threads.run(device_path, find), key=attrgetter("hash")):
            if location.hash > after:
                if after < last < location.hash and green.monotonic() > until_s:
                    return False, last
                if not self._backfill(Database(databases, location, follows=True), node, partition):
                    return False, ""
                last = location.hash
        return True, ""

    def _backfill(self, database: Database, node: ReplicaLocation, partition: int) -> bool:
        """Returns whether a stale replica has received all that this one has acknowledged, or else its marker."""
        try:
            if not (loss := losses.inspect(database)):
                return self._push_whole(database, node, partition) and not losses.inspect(database)
            result = DatabaseHealer(self.sender.peers).backfill(database, loss, self.node.ring.current, node)
        except (DomainError, OSError, apsw.Error) as error:
            _log.warning("hash=%s problem=%s: backfill failed", database.location.hash, error)
            return False
        if result is Refill.NO_SOURCE:
            return self._push_whole(database, node, partition, is_peer_marked=True)
        return result is Refill.COMPLETE

    def _push_whole(
        self, database: Database, node: ReplicaLocation, partition: int, *, is_peer_marked: bool = False
    ) -> bool:
        """Returns whether a replica now has all that this one has. That is also true if there is no database."""
        try:
            state = self._state(database)
            fate = self._push_database(database, state, node, str(partition), is_peer_marked=is_peer_marked)
        except NotFound:
            return True
        except (DomainError, OSError, apsw.Error) as error:
            location = database.location
            _log.warning("hash=%s device=%r problem=%s: backfill failed", location.hash, location.device, error)
            return False
        return fate is PeerStatus.CONFIRMED

    def _push_database(
        self,
        database: Database,
        state: outbound.LocalState,
        node: ReplicaLocation,
        partition: str,
        *,
        is_for_read: bool = False,
        is_urgent: bool = False,
        is_peer_marked: bool = False,
    ) -> PeerStatus:
        """Pushes one database to a replica, and returns the replica's state.

        is_for_read: Whether the shard ranges suffice. A listing reads the remaining rows from a majority.
        """
        place = DatabaseLocation(node, int(partition), database.location.hash)
        for _ in range(_ROUNDS_MAX):
            # The peer may have lost rows since the last push, so use its own sync point instead of ours.
            report = self.sender.send(
                database,
                state,
                place,
                is_handoff=True,
                is_urgent=is_urgent,
                is_awaited=is_for_read,
                is_peer_marked=is_peer_marked,
            )
            # The shards have all acknowledged rows of a retired database.
            if report.has_ranges_only and (is_for_read or state.managed.is_retired):
                return PeerStatus.CONFIRMED
            if report.fate is not PeerStatus.BEHIND:
                break
        if report.fate not in (PeerStatus.CONFIRMED, PeerStatus.POSTPONED):
            _log.warning("hash=%s peer=%s problem=%r: push failed", place.hash, place, report.reason)
        return report.fate

    def _database(self, request: Request) -> tuple[Database, BackendPath]:
        path = request.backend_path(self.segments, self.segments)
        names = [name for name in (path.account, path.container) if name is not None]
        return self.node.database(path, *names), path

    def _state(self, database: Database) -> outbound.LocalState:
        datadir = database.location.datadir
        database.flush()
        return database.read(lambda connection: outbound.local_state(connection, datadir))


def _copies_by_partition(device_path: str, datadir: str, power: int) -> defaultdict[int, list[str]]:
    found = defaultdict(list)
    for name in filter(is_hash, second_copy.hashes(device_path, datadir)):
        found[partition_at(name, power)].append(name)
    return found


def _confirming(partitions: Iterable[int], after: str = "") -> Response:
    headers = {"content-type": backfill.CONTENT_TYPE} | ({backfill.AFTER: after} if after else {})
    return Response(HTTPStatus.OK, headers, backfill.encode(partitions))
