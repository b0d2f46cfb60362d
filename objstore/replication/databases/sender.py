"""The sending side of database replication, which brings one remote replica up to date.

    sync ─┬─ 404: the whole file (complete_rsync); if that fails, an empty database and then rows
          └─ 200: the peer's newer state is merged locally; shard ranges are exchanged; then
                equal, or all merged      nothing
                far behind                the whole file (rsync_then_merge)
                otherwise                 offer_items …, merge_items …, merge_syncs; the outgoing sync point is recorded

Each replica does this for the others, so after a round all have the same rows. Every step can be repeated or
interrupted, because a sync point is raised only after its rows are durable on the peer. See doc/formats/databases.md.
"""

import os
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any

from objstore.backend.peers.database_replication import (
    CallSucceeded,
    DatabaseLocation,
    DatabaseMissing,
    DatabasePeers,
    SyncResponse,
)
from objstore.backend.peers.failure import NodeFailure
from objstore.core.change_tokens import UNSTABLE
from objstore.core.errors import DomainError
from objstore.core.hashing import HashSecrets
from objstore.core.policy import Policies
from objstore.core.timestamp import ZERO, Timestamp
from objstore.core.wire.incomplete import NEEDS_NOTHING
from objstore.core.wire.request import of_policy
from objstore.replication.databases.file_transfer import DatabaseFileSender, TransferInProgress
from objstore.replication.databases.plan import (
    InSync,
    PeerStatus,
    RowState,
    SendFile,
    SendRows,
    is_far_behind,
    may_send_rows,
    plan,
)
from objstore.runtime.clock import Clock
from objstore.runtime.concurrency.keyed_lock import KeyedLock
from objstore.runtime.disk.sql import Connection
from objstore.storage.db import metadata as meta
from objstore.storage.db.connection import read_transaction
from objstore.storage.db.container import shards
from objstore.storage.db.container.broker import ContainerBroker
from objstore.storage.db.container.generations import MARKER
from objstore.storage.db.database import Database
from objstore.storage.db.live_copy import is_large
from objstore.storage.db.location import CONTAINERS
from objstore.storage.db.replication import inbound, outbound
from objstore.storage.db.replication.outbound import LocalState
from objstore.storage.db.sync_points import OUTGOING, original_of, raise_sync_points

_REMOVED = "the peer's database was removed during the exchange"
_QUICK_S = 0.5
"""A merge_items request that takes less than this time may be followed by a larger one. Otherwise the size is
halved."""
_URGENT_ROWS_MAX = 5000
"""The most rows for which a client waits while another replica could serve it. They take about 0.2 s."""
_URGENT_OFFERED_MAX = 30_000
"""The same for rows that the peer probably has, but has not confirmed."""
_OFFERED_MIN, _OFFERED_MAX = 200, 4000
"""The number of rows in one offer_items request. Fewer rows are simply sent."""
_OFFER_MARGIN = 500
"""The number of ROWIDs by which a row's position may differ between two replicas without the row being sent again."""
_QUEUED_S = 3600.0


class _NeedsTurn(Exception):
    """The exchange has to send a large file."""

    def __init__(self, size_bytes: int) -> None:
        self.size_bytes = size_bytes


@dataclass(frozen=True, slots=True)
class RowLimits:
    """The limits on the rows sent to one peer.

    per_diff: The number of rows in one merge_items request.
    max_diffs: The multiple of per_diff that one peer receives in one pass, at most.
    growth_max: The multiple of per_diff that a fast peer receives in one request, at most.

    Names are scattered over the index. In a larger transaction more of them share a page, which is written and synced
    only once. A server that pushes rows itself must also serve clients while it reads them, so it sends no more than
    per_diff.
    """

    per_diff: int = 1000
    max_diffs: int = 100
    growth_max: int = 1


@dataclass(slots=True)
class SendResult:
    """The result of an exchange with one peer.

    rows, files: The numbers sent.
    reason: The error, or "".
    stamp: The change token of the peer's partition if the peer had the same rows, and UNSTABLE otherwise.
    has_ranges_only: Whether the peer is BEHIND only by rows that go to shards and are not sent to replicas.
    """

    fate: PeerStatus
    rows: int = 0
    files: int = 0
    reason: str = ""
    stamp: bytes = UNSTABLE
    has_ranges_only: bool = False


@dataclass(frozen=True, slots=True)
class DatabaseSender:
    """A drive sends one large file at a time and receives one, so that threads and processors stay free for clients.

    secrets: With them, a database is only sent if the names in its stat row belong to its hash.
    """

    peers: DatabasePeers
    files: DatabaseFileSender
    policies: Policies
    clock: Clock
    limits: RowLimits = RowLimits()
    _turns: KeyedLock = field(default_factory=KeyedLock)
    secrets: HashSecrets | None = None

    def send(
        self,
        database: Database,
        state: LocalState,
        place: DatabaseLocation,
        *,
        is_handoff: bool = False,
        may_create: bool = True,
        is_far: bool = False,
        is_urgent: bool = False,
        is_awaited: bool = False,
        reclaimed_before: Timestamp = ZERO,
        is_peer_marked: bool = False,
    ) -> SendResult:
        """Brings the peer up to `state`, which the caller has just read from the database.

        is_handoff: Whether to ignore the outgoing sync point, and rely only on what the peer reports.
        may_create: Whether to create the database on a peer that lacks it.
        is_urgent: Whether to report POSTPONED instead of sending a large file or many rows.
        is_awaited: Whether a client waits, so that a large file is sent without the peer's turn.
        reclaimed_before: The time before which the caller has reclaimed the removals of metadata.
        is_peer_marked: Whether the peer has a damage marker. An incomplete replica creates the database on no other.
        """
        exchange = _Exchange(
            self, database, state, place, is_handoff, is_far, is_urgent, reclaimed_before, is_peer_marked
        )
        # A misplaced block can have the stat row of a deleted database, whose deletion the peers would accept.
        if self.secrets is not None and self.secrets.hash_path(*state.names) != database.location.hash:
            return exchange.failed(f"the database is damaged: its stat row has the names {state.names!r}")
        try:
            try:
                return exchange.run(may_create)
            except _NeedsTurn as needed:
                size_bytes = needed.size_bytes
            # The peer's turn comes first, so that waiting for it holds up no other file of this drive.
            with nullcontext(True) if is_awaited else self.peers.turn(place, size_bytes) as has_turn:
                if not has_turn:
                    return SendResult(PeerStatus.POSTPONED)
                with self._turns.held(database.location.device_path, _QUEUED_S):
                    return exchange.run_in_turn(may_create)
        except TransferInProgress:
            return SendResult(PeerStatus.POSTPONED)
        except DomainError as error:  # The local file is locked, full or has just been quarantined.
            return exchange.failed(str(error))

    def send_rest(self, database: Database, state: LocalState, place: DatabaseLocation) -> bool:
        """Sends the rows above those of `state`, which the peer has confirmed. Returns whether it has reached the end.

        A row that changes gets a new ROWID, so send() may have missed it in both its forms.
        """

        def read(connection: Connection, after: int) -> list[dict[str, Any]] | None:
            with read_transaction(connection):
                is_same = outbound.local_state(connection, datadir).id == state.id
                return outbound.rows_after(connection, datadir, after, self.limits.per_diff) if is_same else None

        after, datadir = state.max_row, database.location.datadir
        for _ in range(self.limits.max_diffs):
            rows = database.read(partial(read, after=after), fresh=False)
            if rows is None or (rows and not isinstance(self.peers.merge_items(place, rows, state.id), CallSucceeded)):
                break
            if len(rows) < self.limits.per_diff:
                return True
            after = rows[-1]["ROWID"]
        return False


@dataclass(slots=True)
class _Exchange:
    """One exchange of one database with one peer."""

    sender: DatabaseSender
    database: Database
    state: LocalState
    place: DatabaseLocation
    is_handoff: bool
    is_far: bool
    is_urgent: bool
    reclaimed_before: Timestamp
    is_peer_marked: bool = False
    has_turn: bool = False
    rows: int = 0
    files: int = 0

    def run(self, may_create: bool) -> SendResult:
        response = self._sync()
        if isinstance(response, DatabaseMissing):
            return self._create() if may_create else self._report(PeerStatus.ABSENT)
        report = self._update_peer(response)
        if (
            isinstance(response, SyncResponse)
            and report.fate is PeerStatus.CONFIRMED
            and response.state.hash == self.state.hash
        ):
            report.stamp = response.stamp
        return report

    def run_in_turn(self, may_create: bool) -> SendResult:
        """Starts again, because another replica may have sent the file meanwhile.

        The rows that arrive during the transfer follow at once, so that reads can use the new replica.
        """
        self.has_turn = True
        report = self.run(may_create)
        if self.files:
            self.state = self.database.read(partial(outbound.local_state, datadir=self.database.location.datadir))
            self._update_peer(self._sync(), with_file=False)
        return report

    def failed(self, reason: str, is_unmounted: bool = False) -> SendResult:
        return SendResult(PeerStatus.UNMOUNTED if is_unmounted else PeerStatus.FAILED, self.rows, self.files, reason)

    def _report(self, fate: PeerStatus) -> SendResult:
        return SendResult(fate, self.rows, self.files)

    def _sync(self, state: LocalState | None = None) -> SyncResponse | DatabaseMissing | NodeFailure:
        is_container = self.database.location.datadir == CONTAINERS
        with_policy = is_container and len(self.sender.policies) > 1
        state = state or self.state
        response = self.sender.peers.sync(self.place, state.sync_arguments(with_policy), state.names)
        if isinstance(response, SyncResponse) and is_container:
            index = response.state.policy_index
            if index is None or self.sender.policies.by_index(index) is None:
                return NodeFailure(f"the peer reports storage policy {index}, which this cluster does not have")
        return response

    def _create(self) -> SendResult:
        """Creates the database on a peer that lacks it."""
        if self.database.loss() and not self.is_peer_marked:
            return self._report(PeerStatus.ABSENT)
        files = self.database.files()
        if not files:
            return self.failed("the local database was removed during the exchange")
        if self.state.managed.is_retired and self._has_rows():
            return self._create_empty()
        if self.is_urgent and self.state.max_row > _URGENT_ROWS_MAX and not self.state.managed.is_retired:
            return self._report(PeerStatus.POSTPONED)
        # During sharding the older file has the rows. The peer's own sharder creates the newer file.
        sender_id = self.state.id
        if len(files) > 1:
            sender_id = self.database.read(
                lambda connection: outbound.local_state(connection, CONTAINERS).id, path=files[0], fresh=False
            )
        response = self._send_file(files[0], sender_id, is_merge=False)
        if isinstance(response, CallSucceeded):
            return self._report(PeerStatus.BEHIND)
        if isinstance(response, NodeFailure) and response.is_unmounted:
            return self.failed(response.reason, is_unmounted=True)
        return self._create_empty()

    def _create_empty(self) -> SendResult:
        made = self.sender.peers.put(self.place, "/" + "/".join(filter(None, self.state.names)), self._put_headers())
        if isinstance(made, NodeFailure):
            return self.failed(made.reason, made.is_unmounted)
        return self._update_peer(self._sync(), with_file=False)

    def _put_headers(self) -> list[tuple[str, str]]:
        put = self.state.put_timestamp
        timestamp = put if Timestamp.parse(put).is_set() else self.state.created_at
        headers = [("X-Timestamp", timestamp), NEEDS_NOTHING]
        if self.state.container is not None:
            headers.append(of_policy(self.state.policy_index))
        return headers

    def _update_peer(
        self, response: SyncResponse | DatabaseMissing | NodeFailure, with_file: bool = True
    ) -> SendResult:
        """Updates a peer that has the database, given its response to `sync`."""
        if isinstance(response, NodeFailure):
            return self.failed(response.reason, response.is_unmounted)
        if isinstance(response, DatabaseMissing):
            return self._report(PeerStatus.ABSENT)
        self._merge_remote_state(response)
        if self.state.shard_max_row >= 0 or response.shard_max_row >= 0:
            problem = self._exchange_ranges(response)
            if problem:
                return self.failed(problem)
            if not self._has_rows_for_replicas():
                # The rows go to the shards, so a replica is complete when it has the shard ranges.
                is_converged = not self._has_rows() and len(self.database.files()) == 1
                report = self._report(PeerStatus.CONFIRMED if is_converged else PeerStatus.BEHIND)
                report.has_ranges_only = not is_converged
                return report
        return self._send(response, with_file)

    def _merge_remote_state(self, response: SyncResponse) -> None:
        database, datadir, remote = self.database, self.database.location.datadir, response.state
        # Replicas would otherwise return a reclaimed removal to each other for ever, and never be removed as unchanged.
        known, kept = meta.parse(self.state.metadata), meta.reclaimed(remote.metadata, self.reclaimed_before)
        news = {name: entry for name, entry in remote.metadata.items() if name in known or name in kept}
        remote = remote._replace(metadata=news)
        if database.read(lambda connection: inbound.is_behind(connection, datadir, remote), fresh=False):
            now = self.sender.clock.now().internal
            database.write(lambda connection: inbound.merge_remote_state(connection, datadir, remote, now))

    def _exchange_ranges(self, response: SyncResponse) -> str:
        """Exchanges shard ranges in both directions. Returns the error, or ""."""
        peers, place = self.sender.peers, self.place
        theirs = peers.shard_ranges(place) if response.shard_max_row >= 0 else []
        if not isinstance(theirs, list):
            return theirs.reason if isinstance(theirs, NodeFailure) else "the peer no longer has shard ranges"
        read_ours = partial(
            self.database.read, partial(shards.read_ranges, with_deleted=True, with_own=True), fresh=False
        )
        if (ours := read_ours()) == theirs:
            return ""
        # The counts of a busy root change all the time. A handoff that took them would never be unchanged.
        generation = next((each.timestamp for each in theirs if each.name == MARKER), None)
        if theirs and not (self.is_handoff and generation == self.state.managed.generation and not self._has_rows()):
            ContainerBroker(self.database).merge_shard_ranges(theirs, self.reclaimed_before)
            ours = read_ours()
        if not ours:
            return ""
        reply = peers.merge_shard_ranges(place, ours, self.state.id)
        return "" if isinstance(reply, CallSucceeded) else getattr(reply, "reason", _REMOVED)

    def _has_rows(self) -> bool:
        return self.database.read(lambda connection: outbound.has_rows(connection, CONTAINERS), fresh=False)

    def _has_rows_for_replicas(self) -> bool:
        def read(connection: Connection) -> bool:
            if (managed := shards.map_state(connection)).generation:
                return not managed.is_retired
            return may_send_rows(shards.own_range(connection), bool(shards.read_ranges(connection)))

        return self.database.read(read, fresh=False)

    def _send(self, response: SyncResponse, with_file: bool) -> SendResult:
        state, limits = self.state, self.sender.limits
        ours, theirs = RowState(state.max_row, state.hash), RowState(response.state.max_row, response.state.hash)
        if response.point < 0 and ours.hash != theirs.hash:
            response = replace(response, point=self._inherited_point(response))
        # The outgoing sync point is needed only if the rows differ.
        pushed = -1 if self.is_handoff or ours.hash == theirs.hash else self._pushed(response.state.id)
        if state.max_row < max(response.point, pushed) <= self._last_row_id():
            return self._report(PeerStatus.CONFIRMED)  # A concurrent exchange has sent these rows, and later ones.
        todo = plan(ours, theirs, response.point, pushed, per_diff=limits.per_diff, max_diffs=limits.max_diffs)
        if isinstance(todo, InSync):
            return self._report(PeerStatus.CONFIRMED)
        is_long = (
            state.max_row > _URGENT_ROWS_MAX
            if isinstance(todo, SendFile)
            else is_far_behind(ours, theirs, todo.after, _URGENT_ROWS_MAX)
            or state.max_row - todo.after > _URGENT_OFFERED_MAX
        )
        if self.is_urgent and is_long:
            return self._report(PeerStatus.POSTPONED)
        if isinstance(todo, SendFile):
            current = self.database.current()
            if with_file and current is not None:
                sent = self._send_file(current, state.id, is_merge=True)
                if isinstance(sent, CallSucceeded):
                    return self._report(PeerStatus.BEHIND)
            after = max(response.point, pushed)
            todo = SendRows(after if after <= state.max_row else -1, limits.per_diff * limits.max_diffs)
        return self._send_rows(response, todo)

    def _inherited_point(self, response: SyncResponse) -> int:
        """Returns the sync point of a peer that does not know this replica yet, or -1.

        A copy has the ROWIDs of its original, so the peer's sync point for the original holds for the copied rows.
        """
        if (original := self.database.read(original_of, fresh=False)) is None:
            return -1
        original_id, last = original
        if original_id == response.state.id:
            return last if last <= response.state.max_row else -1
        other = self._sync(replace(self.state, id=original_id, max_row=-1))
        return min(other.point, last) if isinstance(other, SyncResponse) and other.state.id == response.state.id else -1

    def _send_rows(self, response: SyncResponse, todo: SendRows) -> SendResult:
        peers, clock, least = self.sender.peers, self.sender.clock, self.sender.limits.per_diff
        after, sent, batch_rows = self._send_missing_rows(response, todo), self.rows, least
        while after < self.state.max_row:
            if sent >= todo.count_max:
                return self._report(PeerStatus.BEHIND)
            rows = self._rows_after(after, min(batch_rows, todo.count_max - sent))
            if not rows:
                break
            started_s = clock.monotonic()
            reply = peers.merge_items(self.place, rows, self.state.id)
            is_quick = clock.monotonic() - started_s < _QUICK_S
            if is_quick:
                batch_rows = min(batch_rows * 2, least * self.sender.limits.growth_max)
            else:
                batch_rows = max(batch_rows // 2, least)
            if not isinstance(reply, CallSucceeded):
                return self.failed(getattr(reply, "reason", _REMOVED))
            after, sent, self.rows = rows[-1]["ROWID"], sent + len(rows), self.rows + len(rows)
        points = [{"remote_id": remote_id, "sync_point": point} for remote_id, point in self.state.followed]
        reply = peers.merge_syncs(self.place, points)
        if not isinstance(reply, CallSucceeded):
            return self.failed(getattr(reply, "reason", _REMOVED))
        self.database.write(
            lambda connection: raise_sync_points(connection, [(response.state.id, self.state.max_row)], OUTGOING)
        )
        return self._report(PeerStatus.CONFIRMED)

    def _send_missing_rows(self, response: SyncResponse, todo: SendRows) -> int:
        """Offers a container's rows, and sends only those that the peer lacks, for as long as it has most of them.

        Returns the ROWID up to which the peer has all rows. After any failure, the caller sends the rest in full.
        """
        after, state, peers = todo.after, self.state, self.sender.peers
        if state.container is None:
            return after
        # Both replicas have received their rows in nearly the same order.
        shift = response.state.max_row - state.max_row
        while state.max_row - after >= _OFFERED_MIN and self.rows < todo.count_max:
            row_ids, keys = self.database.read(
                partial(outbound.row_ids_and_keys, after=after, count=_OFFERED_MAX), fresh=False
            )
            if not row_ids:
                break
            first, last = (max(0, each + shift) for each in (row_ids[0] - _OFFER_MARGIN, row_ids[-1] + _OFFER_MARGIN))
            missing = peers.offer_items(self.place, keys, first, last)
            if missing is None or len(missing) > len(keys) // 2:
                break
            # The last row raises the peer's sync point.
            wanted = [*(row_ids[index] for index in missing), row_ids[-1]]
            rows = self.database.read(partial(outbound.rows_among, row_ids=wanted), fresh=False)
            if rows and not isinstance(peers.merge_items(self.place, rows, state.id), CallSucceeded):
                break
            after, self.rows = row_ids[-1], self.rows + len(rows)
        return after

    def _last_row_id(self) -> int:
        """Returns the current value, or -1 if another file has replaced this replica."""
        now = self.database.read(partial(outbound.local_state, datadir=self.database.location.datadir), fresh=False)
        return now.max_row if now.id == self.state.id else -1

    def _pushed(self, remote_id: str) -> int:
        return self.database.read(lambda connection: outbound.last_pushed_row_id(connection, remote_id), fresh=False)

    def _rows_after(self, row_id: int, count: int) -> list[dict[str, Any]]:
        datadir = self.database.location.datadir
        return self.database.read(
            lambda connection: outbound.rows_after(connection, datadir, row_id, count), fresh=False
        )

    def _send_file(self, path: str, sender_id: str, *, is_merge: bool) -> CallSucceeded | DatabaseMissing | NodeFailure:
        if not self.has_turn and self.database.read_in_thread(is_large, path):
            raise _NeedsTurn(self.database.read_in_thread(_size_of, path))
        response = self.sender.files.send(
            self.database, path, sender_id, self.place, is_merge=is_merge, is_far=self.is_far
        )
        if isinstance(response, CallSucceeded):
            self.files += 1
        else:
            reason = response.reason if isinstance(response, NodeFailure) else "the peer did not install the file"
            self.database.shared.logger.warning(
                "peer=%s file=%r problem=%r: whole database not sent", self.place, os.path.basename(path), reason
            )
        return response


def _size_of(path: str) -> int:
    """Returns 0 for a file that has just been removed, which the transfer reports."""
    try:
        return os.stat(path).st_size
    except OSError:
        return 0
