"""The typed REPLICATE calls from a replicator to another node's account or container server.

A call returns the peer's validated response, or a NodeFailure with the reason; a peer's failure raises no exception. A
response that no replica of the database could give is also a NodeFailure, and none of it is used. Examples are the
names of another container, invalid metadata or numbers, and an oversized body. See
core/wire/replication/replicate_database.py.
"""

import json
import time
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from typing import Any

from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.loss_query import query_losses
from objstore.backend.peers.node_client import Headers, NodeClient, Reply, Timeouts
from objstore.backend.peers.recent_timeouts import RecentTimeouts
from objstore.core.change_tokens import UNSTABLE
from objstore.core.errors import BadRequest
from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.core.wire.replication import change_tokens, database_summaries
from objstore.core.wire.replication import replicate_database as wire
from objstore.core.wire.replication.database_summaries import PartitionDatabases
from objstore.core.wire.replication.losses import LossQuery, LossReport
from objstore.core.wire.replication.summaries import encode_request
from objstore.core.wire.shard_range import ShardRange, shard_range_of
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation
from objstore.runtime.net.listen import format_address
from objstore.storage.db import metadata as meta

REPLY_BYTES_MAX = 16 * 1024 * 1024
"""The largest response to `sync`. A container's metadata is far smaller."""
RANGES_BYTES_MAX = 64 * 1024 * 1024
"""The largest response to `get_shard_ranges`, enough for about 100,000 ranges, and to a request for summaries."""
BACKFILL_TIMEOUT_S = 30.0
"""The timeout of a backfill request. The peer pushes databases for some seconds, and then finishes the last one."""
TURN_WAIT_S = 20.0
"""How long a sender waits for its turn. It is less than BACKFILL_TIMEOUT_S."""
FILE_TIMEOUT_S = 300.0
"""The timeout for a peer that checks and merges a whole file."""


@dataclass(frozen=True, slots=True)
class DatabaseLocation:
    """The location of a database replica: its drive, its partition and its hash."""

    node: ReplicaLocation
    partition: int
    hash: str

    @property
    def path(self) -> str:
        return f"/{self.partition}/{self.hash}"

    def __str__(self) -> str:
        return f"{format_address(self.node.replication_address)}/{self.node.name}"


@dataclass(frozen=True, slots=True)
class DatabaseMissing:
    """The peer has no such database."""


@dataclass(frozen=True, slots=True)
class CallSucceeded:
    """The peer has executed the call."""


@dataclass(frozen=True, slots=True)
class SyncResponse:
    """The response to `sync`.

    point: The last local ROWID that the peer has merged.
    shard_max_row: -1 if there are no shard ranges.
    stamp: The change token of the peer's partition from before the call; UNSTABLE if it provides none.
    """

    state: wire.DatabaseState
    point: int
    shard_max_row: int
    stamp: bytes = UNSTABLE


class DatabasePeers:
    """Calls peers over a connection pool. A server that has timed out is skipped for a while."""

    def __init__(
        self,
        pool: ConnectionPool,
        *,
        conn_timeout_s: float,
        node_timeout_s: float,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        timeouts = Timeouts(conn_timeout_s, node_timeout_s)
        headers = [("Accept-Encoding", "identity")]
        self._client = NodeClient(
            "db-replicator", timeouts, headers=headers, unresponsive=RecentTimeouts(monotonic), pool=pool
        )

    def sync(
        self, place: DatabaseLocation, arguments: Sequence[Any], names: tuple[str, str | None]
    ) -> SyncResponse | DatabaseMissing | NodeFailure:
        """Sends the local state and returns the peer's, which must belong to `names` (account, container)."""
        response = self._call(place, ["sync", *arguments], REPLY_BYTES_MAX, more=(change_tokens.WANTED,))
        if isinstance(response, Reply):
            try:
                found = _replica(response.body, names)
                return replace(found, stamp=change_tokens.token_in(response.headers))
            except (BadRequest, ValueError, TypeError, KeyError, AttributeError, RecursionError) as error:
                return NodeFailure(f"the response to sync is not from a replica of this database: {error!r}")
        return response

    def stamps(self, node: ReplicaLocation, partition: int, question: bytes) -> Reply | NodeFailure:
        """Queries whether the peer's partitions have changed (replication/in_sync_cache.py). Any status is returned."""
        return self._client.request(
            node, "REPLICATE", f"/{partition}", [("Content-Type", change_tokens.CONTENT_TYPE)], question
        )

    def summaries(
        self, node: ReplicaLocation, partitions: Sequence[int]
    ) -> dict[int, PartitionDatabases] | NodeFailure:
        """Returns the peer's summaries by partition. A peer that responds in any other way has none."""
        found: dict[int, PartitionDatabases] = {}
        headers = [("Content-Type", database_summaries.CONTENT_TYPE)]
        while left := partitions[len(found) :]:
            reply = self._client.request(
                node, "REPLICATE", f"/{left[0]}", headers, encode_request(left), answer_bytes_max=RANGES_BYTES_MAX
            )
            if isinstance(reply, NodeFailure):
                return reply
            some = database_summaries.parse_response(left, reply.headers, reply.body) if reply.is_success else {}
            if not some:
                break
            found |= some
        return found

    def catch_up(self, node: ReplicaLocation, partition: int, headers: Headers, body: bytes) -> Reply | NodeFailure:
        """Requests a backfill from the peer (core/wire/consistency/backfill.py). Any status is returned."""
        return self._client.request(node, "REPLICATE", f"/{partition}", headers, body, answer_s=BACKFILL_TIMEOUT_S)

    def losses(self, node: ReplicaLocation, query: LossQuery) -> LossReport | NodeFailure:
        """Returns the peer's report on some partitions."""
        return query_losses(self._client, node, query)

    def offer_items(
        self, place: DatabaseLocation, keys: Sequence[tuple[str, str, int]], first: int, last: int
    ) -> list[int] | None:
        """Returns the indexes of the offered rows that the peer needs, or None if it has given no valid response."""
        response = self._call(place, ["offer_items", keys, first, last], REPLY_BYTES_MAX)
        try:
            found = json.loads(response.body) if isinstance(response, Reply) else None
        except ValueError, RecursionError:
            return None
        is_valid = isinstance(found, list) and all(type(index) is int and 0 <= index < len(keys) for index in found)
        return found if is_valid else None

    def merge_items(
        self, place: DatabaseLocation, rows: Sequence[dict[str, Any]], sender_id: str
    ) -> CallSucceeded | DatabaseMissing | NodeFailure:
        return self._execute(place, ["merge_items", rows, sender_id])

    def merge_syncs(
        self, place: DatabaseLocation, points: Sequence[dict[str, Any]]
    ) -> CallSucceeded | DatabaseMissing | NodeFailure:
        return self._execute(place, ["merge_syncs", points])

    def merge_shard_ranges(
        self, place: DatabaseLocation, ranges: Sequence[ShardRange], sender_id: str
    ) -> CallSucceeded | DatabaseMissing | NodeFailure:
        return self._execute(place, ["merge_shard_ranges", [item._asdict() for item in ranges], sender_id])

    def shard_ranges(self, place: DatabaseLocation) -> list[ShardRange] | DatabaseMissing | NodeFailure:
        response = self._call(place, ["get_shard_ranges"], RANGES_BYTES_MAX)
        if not isinstance(response, Reply):
            return response
        try:
            items = json.loads(response.body)
            if not isinstance(items, list):
                raise BadRequest("not a list")
            return [shard_range_of(item) for item in items]
        except (ValueError, BadRequest, RecursionError) as error:
            return NodeFailure(f"the peer's shard ranges are invalid: {error}")

    def complete_rsync(
        self, place: DatabaseLocation, temporary: str, final_name: str
    ) -> CallSucceeded | DatabaseMissing | NodeFailure:
        """Makes the file in the peer's tmp/ its database. DatabaseMissing means that it has one, or lacks the file."""
        return self._execute(place, ["complete_rsync", temporary, final_name], FILE_TIMEOUT_S)

    def rsync_then_merge(
        self, place: DatabaseLocation, temporary: str, final_name: str
    ) -> CallSucceeded | DatabaseMissing | NodeFailure:
        """Makes the peer merge its rows into the file in its tmp/, which then replaces its database."""
        return self._execute(place, ["rsync_then_merge", temporary, final_name], FILE_TIMEOUT_S)

    def mark_incomplete(
        self, place: DatabaseLocation, *, has_settings: bool, if_missing: bool
    ) -> CallSucceeded | DatabaseMissing | NodeFailure:
        """Gives the peer a damage marker. With if_missing, a peer that has the database gets none."""
        return self._execute(place, ["mark_incomplete", has_settings, if_missing])

    def turn(self, place: DatabaseLocation, size_bytes: int = 0) -> AbstractContextManager[bool]:
        """Returns a context manager that holds the turn for sending a large file to the peer's drive.

        It gives False if other senders have kept the drive busy for TURN_WAIT_S.
        """
        headers = [("Content-Type", wire.TURN_TYPE)]
        headers += [(title(wire.TURN_BYTES), str(size_bytes))] if size_bytes else []
        return self._client.held_open(place.node, "REPLICATE", place.path, headers, TURN_WAIT_S)

    def upload(
        self, place: DatabaseLocation, temporary: str, offset: int, data: bytes
    ) -> CallSucceeded | DatabaseMissing | NodeFailure:
        """Sends a piece of a file to the peer's tmp/, in order from offset 0."""
        response = self._send(place, "REPLICATE", place.path, wire.FilePiece(temporary, offset).headers(), data)
        return CallSucceeded() if isinstance(response, Reply) else response

    def put(
        self, place: DatabaseLocation, path: str, headers: Sequence[tuple[str, str]]
    ) -> CallSucceeded | DatabaseMissing | NodeFailure:
        """Sends an ordinary PUT. `path` is /account[/container], as text."""
        response = self._send(place, "PUT", quoted(f"/{place.partition}{path}"), headers)
        return CallSucceeded() if isinstance(response, Reply) else response

    def _execute(
        self, place: DatabaseLocation, call: list[Any], timeout_s: float | None = None
    ) -> CallSucceeded | DatabaseMissing | NodeFailure:
        response = self._call(place, call, REPLY_BYTES_MAX, timeout_s)
        return CallSucceeded() if isinstance(response, Reply) else response

    def _call(
        self,
        place: DatabaseLocation,
        call: list[Any],
        reply_bytes_max: int,
        timeout_s: float | None = None,
        more: Sequence[tuple[str, str]] = (),
    ) -> Reply | DatabaseMissing | NodeFailure:
        body = wire.encode(*call)
        headers = [("Content-Type", "application/json"), *more]
        return self._send(place, "REPLICATE", place.path, headers, body, timeout_s, reply_bytes_max)

    def _send(
        self,
        place: DatabaseLocation,
        method: str,
        path: str,
        headers: Sequence[tuple[str, str]],
        body: bytes = b"",
        timeout_s: float | None = None,
        reply_bytes_max: int = REPLY_BYTES_MAX,
    ) -> Reply | DatabaseMissing | NodeFailure:
        """Sends a request. Returns a Reply only for a 2xx status."""
        response = self._client.request(
            place.node, method, path, headers, body, answer_s=timeout_s, answer_bytes_max=reply_bytes_max
        )
        if isinstance(response, NodeFailure):
            return response
        if response.is_success:
            return response
        if response.status == HTTPStatus.NOT_FOUND:
            return DatabaseMissing()
        return NodeFailure.of_status(place.node, response.status, method)


def _replica(body: bytes, names: tuple[str, str | None]) -> SyncResponse:
    """Parses the response to `sync`. Raises BadRequest, ValueError, TypeError, KeyError or AttributeError."""
    reply = json.loads(body)
    if (reply["account"], reply.get("container")) != names:
        raise ValueError(f"it names {reply['account']!r} {reply.get('container')!r} instead of {names!r}")
    fields = {name: reply[name] for name in (wire.STATE if names[1] is not None else wire.STATE[: wire.OF_ALL])}
    state = wire.state_of(fields, meta.parse(reply["metadata"]))
    return SyncResponse(state, wire.row_id(reply["point"]), wire.row_id(reply.get("shard_max_row", -1)))
