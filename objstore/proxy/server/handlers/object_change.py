"""The logic that PUT, POST and DELETE of objects share: the request for each replica, and its timestamp and order.

See doc/formats/servers.md.
"""

from contextlib import suppress
from dataclasses import replace
from functools import lru_cache, partial
from typing import NamedTuple

from objstore.backend.consistency.conflicts import (
    CONTENTION_TIMEOUT_S,
    ConflictOutcome,
    WriteAttempts,
)
from objstore.backend.consistency.quorum import quorum_size
from objstore.backend.consistency.write_quorum import is_done
from objstore.backend.peers.exchange import BackendRequest
from objstore.core.bucket_move import only_announces
from objstore.core.entries import entry_name, key_of
from objstore.core.format_conversion import CONVERTS
from objstore.core.http.headers import title
from objstore.core.info import ContainerInfo
from objstore.core.policy import ERASURE_CODING
from objstore.core.replicas import void_tombstone
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import WriteOrder, plain_headers
from objstore.core.wire.consistency.times import ReplicaTimes
from objstore.core.wire.entries import KEY_PROMISE, KEYED
from objstore.core.wire.fragments import COMMIT
from objstore.core.wire.object_change import CLEANS_QUEUE
from objstore.core.wire.object_lock import CHECKED
from objstore.core.wire.request import POLICY_INDEX, of_policy
from objstore.core.wire.update_targets import CONTAINER, QUEUE, QUEUE_CONTAINER, SHARDING_STATE, of_shard, shard_path
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.removal import is_guarded
from objstore.proxy.server.consistency.backoff import pause_before_retry
from objstore.proxy.server.consistency.conditional_write import (
    ConditionalWrite,
    PromisedWrite,
    WriteAttempt,
    WriteSender,
    is_conditional,
)
from objstore.proxy.server.consistency.promises import PromiseOutcome, PromiseRound
from objstore.proxy.server.consistency.removal_check import RemovalCheck
from objstore.proxy.server.consistency.row_quorum import is_in_doubt, resend_row
from objstore.proxy.server.consistency.write_abort import abort_write
from objstore.proxy.server.headers import object_headers, trace_headers
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.lock_servers import replica_time
from objstore.proxy.server.moves.outcome import ReleaseBody, is_write_visible
from objstore.proxy.server.moves.records import MoveRecords
from objstore.proxy.server.moves.write import Rerouted, SpanningWrite
from objstore.proxy.server.object_policy import names_policy
from objstore.proxy.server.policy_types.interface import ObjectWriter
from objstore.proxy.server.policy_types.table import reader_of, writer_of
from objstore.proxy.server.read.object_quorum import is_abort_timely
from objstore.proxy.server.responses import failure
from objstore.proxy.server.services import RingLocation, Services
from objstore.proxy.server.shards.write_rule import WriteRule
from objstore.proxy.server.write.batched_write import BatchablePlan
from objstore.proxy.server.write.replicated_write import ReplicatedWrite
from objstore.proxy.server.write.timestamps import (
    Overwritten,
    Sent,
    WriteConflict,
    WriteOutcome,
    applied_responses,
    has_tie,
    is_done_by_quorum,
    meets_every_majority,
    write_after,
    write_with_retries,
)
from objstore.proxy.server.write.update_targets import (
    Headers,
    RequestPlan,
    Servers,
    assign_targets,
    assign_targets_backwards,
    for_every_slot,
    slots_with_server,
    target_headers,
)
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime import green
from objstore.runtime.concurrency import cohorts
from objstore.runtime.concurrency.running_time import running_s

NO_BODY = ("Content-Length", "0")
_CLEANS = title(CLEANS_QUEUE)
_KEYED = (title(KEYED), "yes")
_QUEUE_CLEANERS = 2
"""The number of requests that remove an old entry from the expiry queue."""
_MISMATCHING_ETAG = "0" * 32
"""An ETag that matches no body, so that no server stores a PUT that is repeated only for a row."""
_SET_HERE = frozenset({
    "X-Delete-At", "Etag", title(POLICY_INDEX),
    "If-Match", "If-None-Match", "If-Modified-Since", "If-Unmodified-Since", "If-Range", "Range",
})  # fmt: skip


class Addition(NamedTuple):
    """The terms of a PUT that adds an entry to its key (proxy/server/handlers/entry_additions.py).

    original: The time of an imported version, which becomes its id if that makes it the latest entry.
    fixed: The only timestamp that the entry may have.
    """

    is_null: bool
    original: Timestamp | None
    fixed: Timestamp | None


class ObjectChange(NamedTuple):
    """An authorized and timestamped request to change an object.

    names: The account, container and object.
    expires: The object's expiry time, in whole seconds.
    is_keyed: Whether servers check the write against the other entries of its key, as they do for every addition.
    """

    request: Request
    names: tuple[str, str, str]
    place: RingLocation
    policy_index: int
    container: ContainerInfo
    stamp: Timestamp
    expires: int | None
    is_replicated: bool
    addition: Addition | None = None
    is_keyed: bool = False

    @property
    def key(self) -> str:
        return key_of(self.names[2])

    @property
    def is_strictly_ordered(self) -> bool:
        """Whether the proxy chooses the timestamp and must make it reflect the real order of writes."""
        return self.place.settings.is_strong and not _has_own_timestamp(self.request)

    @property
    def own_timestamp(self) -> Timestamp | None:
        """The timestamp that an internal client has supplied, or None."""
        return self.stamp if _has_own_timestamp(self.request) else None

    @property
    def spans_policies(self) -> bool:
        """Whether the container is being moved, or has left the policy of this change (proxy/server/moves/write.py)."""
        move = self.container.move
        if move is None or names_policy(self.request.environ):
            return False
        return move.is_running or move.policy != self.policy_index


class ObjectChanges:
    """Executes object changes. There is one instance per worker."""

    def __init__(
        self,
        services: Services,
        records: MoveRecords | None = None,
        infos: InfoCache | None = None,
        release: ReleaseBody | None = None,
    ) -> None:
        """Without `records`, the changes ignore moves between policies.

        release: Gets the stubs that a write has replaced in the other policy of a move, whose servers do not see it.
        """
        self._release = release
        self._services = services
        self._records = records if services.settings.is_strong else None
        self._rule = WriteRule(infos or InfoCache(services))

    def execute(self, change: ObjectChange, comparison: PromisedWrite | None, write: WriteSender) -> WriteOutcome:
        """Calls write() in the required order."""
        if comparison is not None and comparison.follows_moves:
            return comparison.execute(write)
        cohorts.next_stage()
        if comparison is not None:
            return self._write_in_one_policy(change, comparison, write)
        if change.is_strictly_ordered:
            return self._write_in_order(change, write)
        request, clock = change.request, self._services.clock
        return write_with_retries(request, clock, change.stamp, lambda stamp: write(WriteAttempt(stamp)))

    def _write_in_one_policy(self, change: ObjectChange, comparison: PromisedWrite, write: WriteSender) -> WriteOutcome:
        """Runs a conditional write. It starts again if a move has begun, because it has then compared too little."""

        def write_unless_moved(attempt: WriteAttempt) -> ReplicatedWrite:
            if self.has_missed_move(change) or self.has_outlasted_container(change):
                raise Rerouted(change.policy_index)
            return write(attempt)

        with suppress(Rerouted):
            written = comparison.execute(write_unless_moved)
            is_refused = isinstance(written, Response) and written.status < HTTPStatus.INTERNAL_SERVER_ERROR
            if not (is_refused and self.has_missed_move(change)):
                return written
        later = self.with_current_move(change)
        if later is change:
            return failure(HTTPStatus.SERVICE_UNAVAILABLE)
        return self.execute(later, self.comparison(later), write)

    def has_missed_move(self, change: ObjectChange) -> bool:
        """Returns whether writes may have gone to a policy that this change has not considered."""
        if self._records is None or change.spans_policies or names_policy(change.request.environ):
            return False
        info = self._records.leased(change.request.environ, *change.names[:2])
        return not only_announces(change.container.move, info.move) or info.status >= HTTPStatus.INTERNAL_SERVER_ERROR

    def has_outlasted_container(self, change: ObjectChange) -> bool:
        """Returns whether the container was created again. A new timestamp could then replace one of its objects."""
        if self._records is None:
            return False
        return self._records.leased(change.request.environ, *change.names[:2]).has_replaced(change.container)

    def with_current_move(self, change: ObjectChange) -> ObjectChange:
        """Returns the change with its container's current record of a move, which a slow upload may have missed."""
        if self._records is None:
            return change
        move = self._records.leased(change.request.environ, *change.names[:2]).move
        if move is None or move == change.container.move:
            return change
        return change._replace(container=replace(change.container, move=move))

    def admits(self, change: ObjectChange) -> bool:
        """Returns whether a PUT may end in its policy. Otherwise it tries to reopen that for a retry."""
        move = change.container.move
        if self._records is None or move is None or move.admits(change.policy_index):
            return True
        self._records.admit(change.request.environ, *change.names[:2], change.policy_index)
        return False

    def of_name(self, change: ObjectChange, name: str) -> ObjectChange:
        """Returns the change for another name in its container."""
        names = *change.names[:2], name
        return change._replace(names=names, place=self._services.object_place(change.policy_index, *names))

    def in_policy(self, change: ObjectChange, index: int) -> ObjectChange:
        return change._replace(policy_index=index, place=self._services.object_place(index, *change.names))

    def of_attempt(self, change: ObjectChange, stamp: Timestamp) -> ObjectChange:
        """Returns the change that an attempt makes. The name of a new version includes its timestamp."""
        if change.addition is None:
            return change
        if not change.addition.is_null:
            change = self.of_name(change, entry_name(change.key, stamp))
        if change.expires is not None and change.request.header("x-delete-after") is not None:
            # The id may be far ahead of the clock, and servers refuse an expiry time that precedes it.
            change = change._replace(expires=change.expires + max(0, int(stamp.seconds - change.stamp.seconds)))
        return change._replace(stamp=stamp, is_keyed=True)

    def _write_in_order(self, change: ObjectChange, write: WriteSender) -> WriteOutcome:
        """Writes so that no reader sees this write, then another, and then this one again."""
        method, attempts = (
            change.request.method,
            WriteAttempts(timeout_s=CONTENTION_TIMEOUT_S, monotonic=running_s),
        )
        started_s, is_ordered = green.monotonic(), False

        def resolve(conflict: WriteConflict) -> WriteOutcome | None:
            nonlocal is_ordered, started_s
            _, stamp, written, retry_at = conflict
            if self.has_outlasted_container(change):
                return failure(HTTPStatus.SERVICE_UNAVAILABLE)
            if not is_done_by_quorum(written, method) and (blocked := key_promise_refusal(written)) is not None:
                return blocked
            match attempts.decide(
                stands=partial(is_done_by_quorum, written, method),
                may_be_read=lambda: not self.is_withdrawn(change, stamp, written),
            ):
                case ConflictOutcome.STANDS:  # It also passes a later write that only a minority has.
                    again = self.if_unchanged(change, stamp, retry_at, write)
                    return (
                        Sent(retry_at, again)
                        if again is not None and is_success(again.status)
                        else Sent(stamp, written)
                    )
                case ConflictOutcome.IN_DOUBT:
                    # A conditional write may have missed this one. Only a POST cannot have changed its condition.
                    return self.unabortable_outcome(change, stamp, written, is_ordered=is_ordered and method == "POST")
                case ConflictOutcome.GIVEN_UP:
                    return failure(HTTPStatus.SERVICE_UNAVAILABLE)
            is_ordered = is_ordered or meets_every_majority(written, written.counted_replies)
            pause_before_retry(attempts, started_s)
            started_s = green.monotonic()
            return None

        return write_after(
            change.stamp,
            self._services.clock,
            lambda stamp: write(WriteAttempt(stamp, WriteOrder.LAST)),
            resolve,
            lambda written: written.counted_replies,
        )

    def unabortable_outcome(
        self, change: ObjectChange, stamp: Timestamp, written: ReplicatedWrite, *, is_ordered: bool = False
    ) -> Overwritten | Response:
        """Returns the outcome of a write that has no quorum but may have been read.

        is_ordered: The timestamp is known to follow all writes that ended before this one began.
        """
        is_ordered = is_ordered or meets_every_majority(written, applied_responses(written, change.request.method))
        is_complete = sum(reply.is_primary for reply in written.counted_replies) == written.replicas.count
        superseded = self._superseded(change, stamp, written) if is_ordered and is_complete else None
        return superseded or failure(HTTPStatus.SERVICE_UNAVAILABLE)

    def _superseded(self, change: ObjectChange, stamp: Timestamp, written: ReplicatedWrite) -> Overwritten | None:
        """Returns the outcome if reads and listings have reached a write that concurrent ones kept from a quorum."""
        method, reader = change.request.method, reader_of(self._services, change.place, change.is_replicated)
        request = BackendRequest("HEAD", change.place.path, plain_headers(self.headers(change)))
        # Only a thorough read spreads a write that half of the replicas have, but on a busy object it rarely ends.
        for is_thorough in (False, True, False):
            found = reader.head(request, is_newest=True, is_thorough=is_thorough)
            times = ReplicaTimes.of(found.is_found, found.headers)
            reached = times.touched if method == "POST" else times.data
            if reached > stamp or (reached == stamp and not has_tie(written, stamp)):
                has_row = method != "POST" or times.is_there  # No server sends a row for a POST of a deleted object.
                is_listed = not has_row or self.is_successor_listed(change, stamp, written)
                if not (is_listed and self._survives_move(change, stamp)):
                    break
                replies = applied_responses(written, method)
                return Overwritten(stamp, written, min(replies, key=lambda reply: reply.status, default=None))
        return None

    def is_withdrawn(self, change: ObjectChange, stamp: Timestamp, written: ReplicatedWrite) -> bool:
        """Aborts the write. Returns whether no reader has seen it or will (proxy/server/consistency/write_abort.py)."""
        method, possible = change.request.method, [*written.replicas.unanswered, *written.earlier_holders]
        done = [reply for reply in written.replies if is_done(method, reply.status)]
        if not (done or possible):
            return True
        holders = {reply.device for reply in applied_responses(written, method)}
        holders |= {reply.device for reply in written.shared_slot_replies if is_done(method, reply.status)}
        holders |= {node.id for node in possible if node.index is not None}
        handoffs = {reply.device for reply in done if not reply.is_primary}
        handoffs |= {node.id for node in possible if node.index is None}
        headers, replicated = self.headers(change), change.is_replicated
        return abort_write(
            self._services,
            change.place,
            headers,
            stamp,
            holders,
            handoffs,
            use_replication=replicated,
            quorum=written.fragment_quorum,
        ) and is_abort_timely(stamp, self._services.clock)

    def if_unchanged(
        self, change: ObjectChange, seen: Timestamp, stamp: Timestamp, write: WriteSender
    ) -> ReplicatedWrite | None:
        """Calls write() with the timestamp `stamp` if a majority has nothing later than `seen`.

        This changes nothing that a reader sees. It supersedes any write between the two timestamps that only a minority
        has. Returns None if the write was not applied.
        """
        promises = PromiseRound(
            self._services, change.place, self.headers(change), use_replication=change.is_replicated
        )
        has_body = change.request.method == "PUT"
        if promises.acquire(stamp, ReplicaTimes(seen, seen, True), has_body=has_body) is not PromiseOutcome.GIVEN:
            return None
        written = write(WriteAttempt(stamp, WriteOrder.PROMISED))
        return written if is_success(written.status) or written.status == HTTPStatus.NOT_FOUND else None

    def comparison(self, change: ObjectChange) -> ConditionalWrite | SpanningWrite | None:
        """Returns the conditional write for the change, or None if no condition, removal check or move needs one."""
        removal, move, fixed = self._removal_check(change), change.container.move, change.own_timestamp
        if move is not None and self._records is not None and change.spans_policies:
            request, names, index, headers = change.request, change.names, change.policy_index, self.headers(change)
            return SpanningWrite(
                self._services, self._records, request, names, index, move, headers, change.stamp, fixed, removal
            )
        if removal is None and not is_conditional(change.request):
            return None
        headers = self.headers(change)
        return ConditionalWrite(
            self._services, change.place, change.request, headers, fixed, removal, use_replication=change.is_replicated
        )

    def _removal_check(self, change: ObjectChange) -> RemovalCheck | None:
        request, place, names = change.request, change.place, change.names
        if not is_guarded(names[0], names[1], change.container) or request.method == "POST":
            return None
        if CONVERTS in request.environ:
            return None
        reader = reader_of(self._services, place, change.is_replicated)
        now = partial(replica_time, self._services, place, change.is_replicated)
        return RemovalCheck(
            reader, place.path, request, names, change.container, change.policy_index, change.own_timestamp, now
        )

    def is_visible(self, change: ObjectChange, stamp: Timestamp, write: ReplicatedWrite, etag: str = "") -> bool:
        """Returns whether every later listing and read includes this write. `etag` is as in is_listed()."""
        if not self.is_listed(change, stamp, write, etag):
            return False
        return not is_done(change.request.method, write.status) or self._survives_move(change, stamp)

    def _survives_move(self, change: ObjectChange, stamp: Timestamp) -> bool:
        request, move = change.request, change.container.move
        if self._records is None or names_policy(request.environ):
            return True
        names, index = change.names, change.policy_index
        return is_write_visible(self._services, self._records, request, names, index, move, stamp, self._release)

    def is_listed(self, change: ObjectChange, stamp: Timestamp, write: ReplicatedWrite, etag: str = "") -> bool:
        """Returns whether every later listing includes this write (proxy/server/consistency/row_quorum.py).

        etag: The ETag of the body, if there is one.
        """
        services = self._services
        if not services.settings.is_strong:
            return True
        method, planned = change.request.method, _planned_database(change, write)
        if write.row_replicas is not None:
            found = write.row_replicas.items()
            reached = [name for name, nodes in found if services.is_row_quorum(self.row_place(name), nodes)]
        else:
            is_open = is_in_doubt(services, write.replicas.requests, write.replies, self.row_place(planned))
            reached = [] if is_open else [planned]
        if planned in reached and not is_done(method, write.status):
            return True  # Repeating a refused write for another database could apply it.
        resend = partial(self._resend_row, change, stamp, write, method, etag)
        return self._rule.fulfil(change.request, change.names, planned, reached, resend)

    def is_successor_listed(self, change: ObjectChange, stamp: Timestamp, write: ReplicatedWrite | None = None) -> bool:
        """Returns whether every later listing includes the write that has overwritten a refused PUT.

        That write may not be acknowledged yet. A server that has it sends its row in response to an older write.

        write: None if the PUT was not sent.
        """
        if not self._services.settings.is_strong:
            return True
        # Both writes may have one timestamp, and a commit with it could then mix their fragments.
        older = Timestamp(max(0, stamp.ticks - 1))
        resend = partial(self._resend_row, change, older, write, change.request.method, _MISMATCHING_ETAG)
        planned = next(iter(self.row_places(change))) if write is None else _planned_database(change, write)
        return self._rule.fulfil(change.request, change.names, planned, (), resend)

    def roll_back(self, change: ObjectChange, stamp: Timestamp, tombstone: Timestamp | None = None) -> ReplicatedWrite:
        """Deletes what a PUT with this timestamp has stored, and its row in every database that may list it."""
        change = change._replace(stamp=tombstone or Timestamp(stamp.ticks + 1))
        write = self.writer(change).delete(self.plan(change, [*self.headers(change), NO_BODY], method="DELETE"))
        if write.stored and self._services.settings.is_strong:
            planned = _planned_database(change, write)
            resend = partial(self._resend_row, change, change.stamp, write, "DELETE", "")
            self._rule.fulfil(change.request, change.names, planned, [planned], resend)
        return write

    def void(self, change: ObjectChange, stamp: Timestamp) -> ReplicatedWrite:
        """Rolls back a PUT whose container has been deleted. That is no deletion of a version with its time."""
        return self.roll_back(change, stamp, void_tombstone(stamp))

    def _resend_row(
        self,
        change: ObjectChange,
        stamp: Timestamp,
        write: ReplicatedWrite | None,
        method: str,
        etag: str,
        database: str,
    ) -> bool:
        headers = [*self.headers(change, WriteAttempt(stamp)), *_routing(change, database), (_CLEANS, "f")]
        rows, replicated = self.row_place(database), change.is_replicated
        stored = () if write is None else write.stored.values()
        if change.place.policy_type == ERASURE_CODING if write is None else write.fragment_quorum:
            method, etag = COMMIT, ""
        return resend_row(self._services, change.place, rows, stored, method, headers, etag, use_replication=replicated)

    def writer(self, change: ObjectChange) -> ObjectWriter:
        return writer_of(self._services, change.place, change.is_replicated)

    def headers(self, change: ObjectChange, turn: WriteAttempt | None = None) -> Headers:
        """Returns the headers of the write. `turn` is the attempt, if its timestamp differs from that of the change."""
        environ = change.request.environ
        turn = turn or WriteAttempt(change.stamp)
        found = [
            ("X-Timestamp", turn.stamp.internal),
            of_policy(change.policy_index),
            *[item for item in object_headers(environ) if item[0] not in _SET_HERE],
            *trace_headers(environ),
            *turn.headers,
        ]
        if change.expires is not None:
            found.append(("X-Delete-At", str(change.expires)))
        if change.container.holds_locks:
            found.append(CHECKED)
        if change.is_keyed and turn.order is not WriteOrder.BY_DATE:
            found.append(_KEYED)
        return found

    def plan(self, change: ObjectChange, common: Headers, body: bytes = b"", method: str = "") -> RequestPlan:
        """Returns a plan of one request per replica, each with its update targets. `method` overrides the client's."""
        place, replicated = change.place, change.is_replicated
        account, container, obj = change.names
        databases = self.row_places(change)
        listed, rows = next(iter(databases.items()))
        common = [*common, *_routing(change, listed)]
        queue = None
        if change.expires is not None:
            queue = self._services.expiry_queue.container(change.expires, account, container, obj)
        method = method or change.request.method

        # The expirer sets this header because it removes the queue entry itself.
        is_set = _CLEANS in [name for name, _ in common]

        def requests(servers: Servers) -> list[BackendRequest]:
            cleaners = slots_with_server(servers)[: max(_QUEUE_CLEANERS, quorum_size(len(servers)))]
            is_coded = place.policy is not None and place.policy.erasure is not None
            targets = _row_headers(rows.ring, rows.partition, tuple(servers), replicated, is_coded)
            found = [
                [*common, *row] if is_set else [*common, *row, (_CLEANS, "t" if slot in cleaners else "f")]
                for slot, row in enumerate(targets)
            ]
            if queue is not None:
                self._add_queue(found, queue, servers, replicated, is_coded)
            return [BackendRequest(method, place.path, headers, body) for headers in found]

        return BatchablePlan(requests, method, common, obj, change.policy_index, databases)

    def row_places(self, change: ObjectChange) -> dict[str, RingLocation]:
        """Returns the databases that get the row, by account/container. The listed one comes first."""
        return {
            name: self.row_place(name) for name in self._rule.planned(change.request, change.names, change.container)
        }

    def row_place(self, database: str) -> RingLocation:
        return self._services.container_place(*database.split("/"))

    def _add_queue(self, found: list[Headers], queue: str, servers: Servers, replicated: bool, is_coded: bool) -> None:
        place = self._services.container_place(self._services.expiry_queue.account, queue)
        assigned = assign_targets_backwards(place.primaries, servers)
        for headers, nodes in zip(
            found, for_every_slot(assigned, place.primaries) if is_coded else assigned, strict=True
        ):
            headers.append((title(QUEUE_CONTAINER), queue))
            headers += target_headers(QUEUE, place.partition, nodes, use_replication=replicated)


def key_promise_refusal(written: ReplicatedWrite) -> Response | None:
    """Returns the response to the removal of an entry if a server requires that a promise be resolved first."""
    promises = [reply.headers[KEY_PROMISE] for reply in written.replies if KEY_PROMISE in reply.headers]
    return failure(HTTPStatus.SERVICE_UNAVAILABLE, {KEY_PROMISE: promises[0]}) if promises else None


def _routing(change: ObjectChange, database: str) -> Headers:
    """Returns the headers that direct the row to the database account/container."""
    state = (title(SHARDING_STATE), change.container.sharding_state)
    return [state] if database == "/".join(change.names[:2]) else [state, of_shard(database)]


def _planned_database(change: ObjectChange, write: ReplicatedWrite) -> str:
    """Returns the database that the requests of a write have named. The routes may have changed since."""
    if write.row_replicas is not None:
        return next(iter(write.row_replicas))
    shard = None
    if write.replicas.requests and (change.container.shard_generation or change.container.is_sharded):
        headers = dict(write.replicas.requests[0].headers)
        shard = shard_path(lambda name: headers.get(title(name)))
    return shard or "/".join(change.names[:2])


@lru_cache(maxsize=1024)
def _row_headers(
    ring: Ring, partition: int, servers: tuple[ReplicaLocation | None, ...], replicated: bool, is_coded: bool
) -> list[Headers]:
    """Returns the container update targets of each server. They are the same for many objects of a container."""
    assigned = assign_targets(ring.members(partition), servers)
    return [
        target_headers(CONTAINER, partition, nodes, use_replication=replicated)
        for nodes in (for_every_slot(assigned, ring.primaries(partition)) if is_coded else assigned)
    ]


def _has_own_timestamp(request: Request) -> bool:
    """Returns whether an internal client has supplied the timestamp."""
    return request.header("x-timestamp") is not None
