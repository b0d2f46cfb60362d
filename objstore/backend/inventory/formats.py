"""The CHECK operation that precedes the adding of checksums to a database, and the auditor's side of it.

A checksum would certify a damaged size, ETag or setting for good, and only another replica can reveal such damage. A
replica therefore gets checksums only if a majority confirms its settings and each of its rows. A later write of the
same name confirms a row too, so the replicas of a busy bucket need not be equal at any moment. See
doc/formats/check.md.
"""

import json
import re
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from typing import Any

from objstore.backend.consistency.quorum import majority
from objstore.backend.dbserver.server import DatabaseServer
from objstore.backend.peers.failure import NodeFailure, name_of
from objstore.backend.peers.node_client import NodeClient, Timeouts
from objstore.core.errors import BadRequest, Corrupt, NotFound
from objstore.core.part_power import partition_at
from objstore.core.wire.check import CHECK, CheckOperation, encode_request
from objstore.core.wire.request import OF_A_DAEMON
from objstore.http.client.peer_identity import ClusterIdentity
from objstore.http.client.pool import ConnectionPool
from objstore.http.client.refusals import PeerRefusals
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green
from objstore.runtime.config.cluster import Cluster
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.account import broker as accounts
from objstore.storage.db.connection import read_transaction
from objstore.storage.db.container import shards
from objstore.storage.db.container import stat as container_stat
from objstore.storage.db.database import Database
from objstore.storage.db.location import ACCOUNTS
from objstore.storage.db.maintenance.audit import READING_SHARE
from objstore.storage.db.stat_times import valid_time
from objstore.storage.db.sync_points import max_row

ROWS_AT_ONCE = 500
_TIMEOUTS = Timeouts(connect_s=5.0, answer_s=60.0)
_SETTLING_S = 1.0
"""The time in which a row that has just arrived here also reaches the other replicas."""
_POSTED = re.compile(r"[-+].*")
"""What a POST appends to the timestamp of a row's data."""
_COLUMNS = "name, storage_policy_index, deleted, created_at, size, content_type, etag"
_PAGE = f"SELECT ROWID, {_COLUMNS} FROM object WHERE ROWID > ? AND ROWID <= ? ORDER BY ROWID LIMIT ?"
_SAME_NAME = f"SELECT {_COLUMNS} FROM object WHERE deleted IN (0, 1) AND name = ? AND storage_policy_index IS ?"

Row = Sequence[Any]


@dataclass(frozen=True, slots=True)
class PeerConfirmation:
    """Asks the primaries of a database whether they confirm a local replica. One that fails does not."""

    ring: ReloadingRing
    identity: ClusterIdentity

    @classmethod
    def of(cls, cluster: Cluster, kind: str, identity: ClusterIdentity) -> PeerConfirmation:
        return cls(ReloadingRing(cluster.swift_dir / f"{kind}.ring.gz"), identity)

    def __call__(self, database: Database) -> bool:
        if (ring := self.ring.find()) is None:
            return False
        location = database.location
        primaries = ring.primaries(partition_at(location.hash, ring.part_power))
        if len(primaries) == 1:
            return True
        client = NodeClient("objstore-auditor", _TIMEOUTS, ConnectionPool(self.identity), headers=OF_A_DAEMON)
        with closing(client):
            ask = partial(_ask, client, self.identity.refusals, location.hash)
            own_id, settings = database.query(partial(_state, datadir=location.datadir))
            replies = {node: reply for node in primaries if (reply := ask(node, [])) and reply[1] == settings}
            peers = [node for node, reply in replies.items() if reply[0] != own_id]
            if len(replies) < majority(len(primaries)):
                database.shared.logger.warning(
                    "hash=%s: no majority confirms the settings, so the database gets no checksums yet", location.hash
                )
                return False
            needed = majority(len(primaries)) - (len(replies) - len(peers))
            # The replication hash, which the audit has checked, covers the whole of an account's rows.
            return location.datadir == ACCOUNTS or _are_rows_confirmed(database, partial(_doubted, ask, peers, needed))


def _are_rows_confirmed(database: Database, doubted: Callable[[list[Row]], list[Row]]) -> bool:
    after, last = -1, database.read(lambda connection: max_row(connection, "object"))

    def page(connection: Connection) -> list[Row]:
        return connection.execute(_PAGE, (after, last, ROWS_AT_ONCE)).fetchall()

    while rows := database.read(page, fresh=False):
        started_s, after = green.monotonic(), rows[-1][0]
        if left := doubted([row[1:] for row in rows]):
            green.sleep(_SETTLING_S)
            if left := doubted(left):
                database.shared.logger.warning(
                    "hash=%s name=%r: no majority confirms this row, so the database gets no checksums yet",
                    database.location.hash, left[0][0],
                )  # fmt: skip
                return False
        elif len(rows) == ROWS_AT_ONCE:
            green.sleep((green.monotonic() - started_s) * (1 / READING_SHARE - 1))
    return True


def _doubted(
    ask: Callable[[ReplicaLocation, list[Row]], Any], peers: Sequence[ReplicaLocation], needed: int, rows: list[Row]
) -> list[Row]:
    """Returns the rows that fewer than `needed` peers confirm."""
    votes = [0] * len(rows)
    for peer in peers:
        asked = [index for index, count in enumerate(votes) if count < needed]
        if asked and (reply := ask(peer, [rows[index] for index in asked])):
            for index, is_confirmed in zip(asked, reply[2], strict=True):
                votes[index] += is_confirmed
    return [row for row, count in zip(rows, votes, strict=True) if count < needed]


def _ask(client: NodeClient, refusals: PeerRefusals, hash_hex: str, node: ReplicaLocation, rows: list[Row]) -> Any:
    body = encode_request(CheckOperation.COMPARE, {"hash_hex": hash_hex, "rows": rows})
    reply = client.request(node, CHECK, "/0", (), body, answer_bytes_max=1 << 26)
    if isinstance(reply, NodeFailure):
        return None
    if reply.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
        refusals.note(name_of(node), f"the server responded to a comparison with {reply.status}")
    return json.loads(reply.body) if reply.status == HTTPStatus.OK else None


def compare(server: DatabaseServer, device: str, hash_hex: str, rows: Sequence[Row]) -> object:
    """Returns the replica's ID, its settings and whether it confirms each row, or None if there is no replica."""
    if not (isinstance(hash_hex, str) and len(hash_hex) == 32 and set(hash_hex) <= set("0123456789abcdef")):
        raise BadRequest(f"{CHECK} {CheckOperation.COMPARE} needs the hash of a database.")
    datadir, partition = server.databases.kind.datadir, partition_at(hash_hex, server.ring.current.part_power)

    def read(connection: Connection) -> object:
        with read_transaction(connection):
            return [*_state(connection, datadir), [_confirms(connection, row) for row in rows]]

    try:
        return server.databases.at(server.devices.path(device), str(partition), hash_hex).query(read)
    except NotFound, Corrupt:
        return None


def _state(connection: Connection, datadir: str) -> tuple[str, list[Any]]:
    """Returns the replica's ID, and its settings as JSON values. Each replica reclaims removed items by itself."""
    info = accounts.read_info(connection) if datadir == ACCOUNTS else container_stat.read_info(connection)
    items = {name: list(entry) for name, entry in meta.parse(info.metadata).items() if entry[0]}
    settings: list[Any] = [valid_time(info.put_timestamp), valid_time(info.delete_timestamp), items]
    if isinstance(info, accounts.AccountStat):
        return info.id, [*settings, info.is_marked_deleted]
    ranges = [[each.name, each.lower, each.upper] for each in shards.read_ranges(connection)]
    return info.id, [*settings, info.storage_policy_index, ranges]


def _confirms(connection: Connection, row: Row) -> bool:
    """A missing row confirms a tombstone, which the replica may have reclaimed."""
    name, policy_index, is_deleted, times, size, _, etag = row
    own = connection.execute(_SAME_NAME, (name, policy_index)).fetchone()
    if own is None:
        return bool(is_deleted)
    if own[3] == times:
        return list(own) == list(row)
    own_time, time = (_POSTED.sub("", each) for each in (own[3], times))
    return own_time > time or (own_time == time and (own[2], own[4], own[6]) == (is_deleted, size, etag))
