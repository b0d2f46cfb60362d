"""Reads the rows of a bucket's databases from all their replicas (core/wire/row_feed.py).

An acknowledged row is on a majority, so a reader that has reached the end of a majority has seen it. A row that the
reader has passed on one replica is not new when it arrives on another. That also holds for a replica with a new id,
whose rows are therefore compared once and not sent again. A new shard leaves out the rows that the reader has passed in
the database from which it was copied (storage/db/container/origins.py).
"""

import json
import random
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple

from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.consistency.joint_quorum import replica_slots_of
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import NodeClient, Reply
from objstore.core.bucket_replication.progress import CopierHeartbeat
from objstore.core.change_tokens import UNSTABLE
from objstore.core.entries import WAS_UPGRADED
from objstore.core.format_conversion import CONVERSION
from objstore.core.hashing import HashSecrets
from objstore.core.http.headers import title
from objstore.core.info import ContainerInfo
from objstore.core.names import quoted
from objstore.core.timestamp import decode
from objstore.core.version_names import versions_container
from objstore.core.wire.consistency.times import WANTS_DIGEST
from objstore.core.wire.replication import change_tokens
from objstore.core.wire.row_feed import FEED, Cursors, FeedRow, RowQuery, RowReply, row_id_of
from objstore.http.status import HTTPStatus
from objstore.proxy.bucket_replication.state import REGISTRY_PATH, REVISION, ReplicationUnavailable, registry_of
from objstore.ring.model import ReplicaLocation, Ring

_HEADERS = ((title(WANTS_DIGEST), "no"),)
"""Makes a server state whether its replica is in sync."""
_REPLY_BYTES_MAX = 64 << 20
_ONE_REPLICA_S = 0.5


class DatabaseReplies(NamedTuple):
    """The replies of the replicas of one database, which include a majority.

    has_all: Every replica has replied.
    is_complete: A majority of replicas that are in sync has reached its end.
    """

    path: str
    replies: list[RowReply]
    has_all: bool
    is_complete: bool

    def share_of(self, cursors: Cursors) -> dict[str, int]:
        """Returns the cursors of these replicas. Those of all shards together would not fit into a header."""
        return {each.id: cursors[each.id] for each in self.replies if each.id in cursors}


@dataclass(slots=True)
class FeedPage:
    """The next rows of a bucket.

    rows: The rows that the reader has not passed on any replica, each of them once.
    cursors: The cursors after them.
    now_s: The earliest time that a server has stated, so that one clock which is ahead does not matter.
    is_complete: The reader has then seen every row that was acknowledged at now_s.
    has_more: A replica has further rows.
    has_all: Every replica has replied.
    paths: The databases that were read, including shards.
    """

    rows: list[FeedRow] = field(default_factory=list)
    cursors: dict[str, int] = field(default_factory=dict)
    now_s: float = float("inf")
    is_complete: bool = True
    has_more: bool = False
    has_all: bool = True
    paths: list[str] = field(default_factory=list)


def databases_of(account: str, bucket: str, info: ContainerInfo) -> list[str]:
    """Returns the databases of a bucket as account/container. Their replies name any shards.

    The upgrade deletes the hidden container, whose database may still have the rows of deletions that were not sent.
    """
    has_hidden = info.has_links or info.sysmeta.keys() & {CONVERSION, WAS_UPGRADED}
    hidden = [versions_container(bucket)] if has_hidden else []
    return [f"{account}/{name}" for name in (bucket, *hidden)]


@dataclass(frozen=True, slots=True)
class BucketFeed:
    """`ring` returns the container ring. The methods raise ReplicationUnavailable."""

    peers: NodeClient
    ring: Callable[[], Ring]
    secrets: HashSecrets

    def page(self, databases: Sequence[str], cursors: Cursors, lanes: int, limit: int) -> FeedPage:
        page = FeedPage()
        origins: set[str] = set()
        for database in self.ask(databases, RowQuery(cursors, lanes, limit)):
            page.rows += self._new_rows(database, cursors)
            page.cursors |= {each.id: each.through for each in database.replies if each.id}
            origins.update(name for each in database.replies for name in each.origins)
            page.now_s = min(page.now_s, *(each.now_s for each in database.replies))
            page.is_complete &= database.is_complete
            page.has_more |= any(not each.is_complete and each.through != each.start for each in database.replies)
            page.has_all &= database.has_all
            page.paths.append(database.path)
        kept = {name: each for name, each in cursors.items() if name in origins or not page.has_all}
        page.cursors = kept | page.cursors
        return page

    def tokens_of(self, paths: Iterable[str]) -> dict[str, list[tuple[int, bytes]]]:
        """Returns the drive and the change token of each replica of some databases, with one request for each drive.

        A database is left out unless all its replicas have a token. This method does not raise.
        """
        ring = self.ring()
        if ring.next_part_power is not None:
            return {}  # A drive may have the database in another partition.
        partitions = {path: ring.partition(self.secrets.digest(*path.split("/", 1))) for path in paths}
        members = {partition: ring.members(partition) for partition in partitions.values()}
        drives: dict[int, tuple[ReplicaLocation, list[int]]] = {}
        for partition, nodes in members.items():
            for node in nodes:
                drives.setdefault(node.id, (node, []))[1].append(partition)
        tokens = {drive: self._tokens_on(node, numbers) for drive, (node, numbers) in drives.items()}
        found = {
            path: [(node.id, tokens[node.id].get(partition, UNSTABLE)) for node in members[partition]]
            for path, partition in partitions.items()
        }
        return {path: each for path, each in found.items() if all(token != UNSTABLE for _, token in each)}

    def ask(
        self, databases: Sequence[str], query: RowQuery, *, with_destinations: bool = False
    ) -> Iterator[DatabaseReplies]:
        """Yields the replies for the databases and for their shards.

        A shard may be retired before it replies, so its root is asked for any successors afterwards.
        """
        asked = set(databases)

        def new_shards(found: DatabaseReplies) -> list[str]:
            named = {path for each in found.replies for path in each.shards}
            named.update(path for each in found.replies for path in each.destinations if with_destinations)
            named -= asked
            asked.update(named)
            return sorted(named)

        for root in databases:
            yield (found := self._ask(root, query))
            while paths := new_shards(found):
                for path in paths:
                    yield (found := self._ask(path, query))
                    paths += new_shards(found)
                found = self._ask(root, RowQuery())

    def find(self, path: str, name: str, cursors: Cursors) -> Iterator[RowReply]:
        """Asks one replica after the other for the row of a name, and then those of the name's shard."""
        paths = [path]
        for each in paths:
            target, members = self._place(each)
            for node in members:
                reply = _parsed(self.peers.request(node, FEED, target, (), RowQuery(cursors, names=[name]).encode()))
                if reply is not None:
                    yield reply
                    paths += [shard for shard in reply.shards if shard not in paths]

    def registry_of_one_replica(self) -> tuple[object, dict[str, CopierHeartbeat]] | None:
        """Returns the revision and the heartbeats of a random replica, which may be stale, or None if it fails."""
        target, members = self._place(REGISTRY_PATH)
        (response,) = self.peers.request_all(
            [random.choice(members)], "GET", f"{target}?format=json&marker=node", answer_s=_ONE_REPLICA_S
        )
        if isinstance(response, Reply) and response.status == HTTPStatus.OK:
            with suppress(ValueError, KeyError, TypeError):
                rows = {row["name"]: json.loads(row["hash"]) for row in json.loads(response.body)}
                return rows.get(REVISION), registry_of(rows.items())[1]
        return None

    def _tokens_on(self, node: ReplicaLocation, partitions: Sequence[int]) -> dict[int, bytes]:
        found: dict[int, bytes] = {}
        for first in range(0, len(partitions), change_tokens.PARTITIONS_MAX):
            some = partitions[first : first + change_tokens.PARTITIONS_MAX]
            query = change_tokens.ChangeTokenQuery.about(dict.fromkeys(some, UNSTABLE))
            headers = [("Content-Type", change_tokens.CONTENT_TYPE)]
            response = self.peers.request(node, "REPLICATE", f"/{some[0]}", headers, query.encode())
            if isinstance(response, Reply) and response.status == HTTPStatus.OK:
                found |= change_tokens.tokens_in(some, response.headers, response.body)
        return found

    def _new_rows(self, database: DatabaseReplies, cursors: Cursors) -> list[FeedRow]:
        seen: dict[tuple[str, str, bool], list[FeedRow]] = {}
        for reply in database.replies:
            for row in reply.rows:
                seen.setdefault((row.name, row.created_at, row.is_deleted), []).append(row)
        doubtful = sorted({rows[0].name for rows in seen.values() if len(rows) < len(database.replies)})
        passed: dict[str, list[FeedRow]] = {}
        for reply in self._ask(database.path, RowQuery(cursors, names=doubtful)).replies if doubtful else ():
            for row in reply.rows:
                if row.row_id <= row_id_of(reply.start):
                    passed.setdefault(row.name, []).append(row)
        return [row for row, *_ in seen.values() if not any(_includes(each, row) for each in passed.get(row.name, ()))]

    def _ask(self, path: str, query: RowQuery) -> DatabaseReplies:
        target, members = self._place(path)
        slots = replica_slots_of(members)
        in_sync, replies = InSyncReplicas(slots), {}
        responses = self.peers.request_all(
            members, FEED, target, _HEADERS, query.encode(), answer_bytes_max=_REPLY_BYTES_MAX
        )
        for response in responses:
            if isinstance(response, Reply) and (reply := _parsed(response)) is not None:
                in_sync.record(response.node, response.headers)
                replies[response.node.index or 0] = reply
        if not slots.is_majority(replies, replies):
            raise ReplicationUnavailable(
                f"Only {len(replies)} of {len(members)} replicas of the database {quoted(path)} are available."
            )
        counted = in_sync.indexes if len(members) > 1 else replies.keys()
        is_complete = slots.is_majority([index for index in counted if replies[index].is_complete], counted)
        return DatabaseReplies(path, list(replies.values()), len(replies) == len(members), is_complete)

    def _place(self, path: str) -> tuple[str, Sequence[ReplicaLocation]]:
        ring = self.ring()
        partition = ring.partition(self.secrets.digest(*path.split("/", 1)))
        return quoted(f"/{partition}/{path}"), ring.members(partition)


def _parsed(response: Reply | NodeFailure) -> RowReply | None:
    if isinstance(response, Reply) and response.status == HTTPStatus.OK:
        with suppress(ValueError):
            return RowReply.decode(response.body)
    return None


def _includes(row: FeedRow, other: FeedRow) -> bool:
    """Returns whether a row describes the state of another row, or a later one."""
    (written, _, changed), (other_written, _, other_changed) = decode(row.created_at), decode(other.created_at)
    return (written, row.is_deleted) >= (other_written, other.is_deleted) and changed >= other_changed
