"""The container-reconciler, which moves objects that were written with the wrong storage policy to the right one.

If both sides of a network partition create the same container with different policies, one policy wins, and the objects
that were written with the other become unreachable. The container replicator adds their rows to the queue
.misplaced_objects. For each entry, this pass does the following, each step only after the previous one is confirmed:

1. It queries all replicas of the container for its policy.
2. It copies the object to that policy, with a timestamp just after the object's own.
3. It deletes the old copy.
4. It removes the entry.

After an interruption the pass starts again, and recognizes an earlier copy by its timestamp. An entry waits if the
container's replicas are unavailable or disagree, or if the object may be on a node that is down. Nothing is deleted
because a response is missing. See doc/formats/databases.md. Source: tests/vectors/wire/reconciler.jsonl.

In a container that has been moved to another policy, a misplaced row is that of a write which ended after the move. Its
object is converted like all others of that container (doc/decisions/0044-bucket-moves.md).
"""

import logging
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Protocol

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.node_share import TAKEOVER_S, NodeShares, belongs_to_process
from objstore.backend.daemon.pass_ import FAILURES, Counts, Pass, PassJob, PassReport, PassScope, RestRule, all_but
from objstore.backend.peers.node_client import NodeClient, Reply
from objstore.backend.peers.queue_rows import QueueRows, Removal, direct_client
from objstore.container.passes.reconcile.plan import (
    MOVE_OFFSET,
    TOMBSTONE_OFFSET,
    MisplacedEntry,
    PolicyCopy,
    ReconcileStep,
    claim_of,
    entry_of,
    later,
    moved_headers,
    policy_of,
    queue_names,
    step_for,
)
from objstore.container.passes.reconcile.settings import ContainerReconcilerSettings
from objstore.core.errors import DomainError
from objstore.core.hashing import HashSecrets
from objstore.core.names import quoted
from objstore.core.replicas import is_void
from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_info import decode
from objstore.core.wire.object_read import OPEN_EXPIRED
from objstore.core.wire.request import POLICY_INDEX
from objstore.http.client.peer_identity import current_identity
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.internal_client import InternalClient, ListingFailed
from objstore.http.wsgi.moves import MOVES, ConversionResult, MoveService
from objstore.http.wsgi.subrequest import SubResponse
from objstore.ring.model import Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.runtime.config.settings import reads
from objstore.runtime.confirmed_time import confirmed_s
from objstore.storage.db.container.misplaced import QUEUE_ACCOUNT

SLICES = 16
"""The number of jobs in a pass. The entries are divided among them by name."""
ENTRIES_MAX = 100_000
"""The limit for one pass. The next pass handles the remaining entries."""
_log = logging.getLogger("objstore.container.reconciler")


class MisplacedQueue(Protocol):
    """The part of QueueRows (backend/peers/queue_rows.py) that the reconciler uses."""

    def remove(self, account: str, container: str, rows: Sequence[Removal], *, one_by_one: bool = False) -> bool: ...


@dataclass(frozen=True, slots=True)
class ReconcileJob(PassJob):
    slice: int


class ContainerPolicies:
    """Queries all primaries of a container for its storage policy."""

    def __init__(self, calls: NodeClient, ring: Callable[[], Ring], secrets: HashSecrets, clock: Clock) -> None:
        self._calls = calls
        self._ring = ring
        self._secrets = secrets
        self._clock = clock

    def of(self, account: str, container: str, *, unless_moving: bool = False) -> int | None:
        """Returns the container's policy index, or None if it cannot be determined now."""
        ring = self._ring()
        partition = ring.partition(self._secrets.digest(account, container))
        headers = [("X-Timestamp", self._clock.now().internal)]
        path = quoted(f"/{partition}/{account}/{container}")
        replies = self._calls.request_all(ring.primaries(partition), "HEAD", path, headers)
        if unless_moving and any(
            isinstance(each, Reply) and decode(each.status, each.headers).is_moving for each in replies
        ):
            return None
        return policy_of(
            claim_of(reply.status, reply.headers) if isinstance(reply, Reply) else None for reply in replies
        )


class ContainerReconciler(Pass[ReconcileJob]):
    """The Pass of objstore-container-reconciler.

    rank(entry name): Returns the number of nodes that precede this one in responsibility for an entry.
    """

    name = "container-reconciler"
    rest_rule = RestRule(all_but("strange"))

    def __init__(
        self,
        settings: ContainerReconcilerSettings,
        client: InternalClient,
        queue: MisplacedQueue,
        policy_of_container: Callable[[str, str], int | None],
        rank: Callable[[str], int],
        clock: Clock,
    ) -> None:
        self._settings = settings
        self._client = client
        self._queue = queue
        self._policy_of_container = policy_of_container
        self._rank = rank
        self._clock = clock
        self._entries: list[MisplacedEntry] | None = None
        self._listing = green.Semaphore(1)

    def jobs(self, scope: PassScope) -> Iterator[ReconcileJob]:
        self._entries = None
        for number in range(SLICES):
            yield ReconcileJob(f"{QUEUE_ACCOUNT}/{number}", "", number)

    def run(self, job: ReconcileJob) -> Counts:
        counts: Counter[str] = Counter()
        for entry in self._found(counts):
            if belongs_to_process(entry.queue, entry.name, job.slice, SLICES) and self._is_mine(entry):
                self._reconcile(entry, counts)
        return counts

    def finished(self, report: PassReport) -> Mapping[str, object]:
        return {}

    # The queue

    def _found(self, counts: Counter[str]) -> list[MisplacedEntry]:
        """Returns all entries of the queue, which is listed once per pass."""
        with self._listing:
            if self._entries is None:
                self._entries = []
                try:
                    self._find(self._entries, counts)
                except ListingFailed as error:
                    _log.warning("%s: the queue cannot be listed; the next pass will retry", error)
                    counts[FAILURES] += 1
            return self._entries

    def _find(self, found: list[MisplacedEntry], counts: Counter[str]) -> None:
        """Appends the entries of the queue to `found`. Raises ListingFailed."""
        pages = self._client.pages(f"/v1/{QUEUE_ACCOUNT}")
        listed = {str(row.get("name", "")) for page in pages for row in page.rows}
        for queue in queue_names(self._clock.now(), sorted(listed)):
            before = len(found)
            for page in self._client.pages(f"/v1/{QUEUE_ACCOUNT}/{queue}"):
                for row in page.rows:
                    entry = entry_of(queue, row)
                    if entry is None:
                        counts["strange"] += 1
                        _log.warning(
                            "queue=%s row=%r: the row is not a queue entry and is skipped", queue, row.get("name")
                        )
                    else:
                        found.append(entry)
                if len(found) >= ENTRIES_MAX:
                    return
            if queue in listed and len(found) == before:
                self._drop_if_past(queue)

    def _drop_if_past(self, queue: str) -> None:
        """Deletes an empty queue container that is older than reclaim_age.

        A server that still holds an entry refuses the DELETE, and a late entry revives the container.
        """
        if int(queue) < self._clock.now().seconds - self._settings.reclaim_age:
            self._client.request("DELETE", f"/v1/{QUEUE_ACCOUNT}/{queue}").discard()

    def _is_mine(self, entry: MisplacedEntry) -> bool:
        settings = self._settings
        if settings.processes:
            return belongs_to_process(entry.queue, entry.name, settings.process, settings.processes)
        return self._age_s(entry) >= self._rank(entry.name) * TAKEOVER_S

    # One entry

    def _reconcile(self, entry: MisplacedEntry, counts: Counter[str]) -> None:
        index = self._policy_of_container(entry.account, entry.container)
        if index is None:
            counts["undecided"] += 1
            return
        if index == entry.policy_index or (entry.is_delete and is_void(entry.at)):
            step = ReconcileStep.POP
        elif (converted := self._convert_if_moved(entry)) is not None:
            step = converted
        elif entry.is_delete:
            step = self._repeat_delete(entry, index)
        else:
            step = self._move_object(entry, index)
        counts[step.value] += 1
        if step in (ReconcileStep.FAIL, ReconcileStep.LATER):
            return
        if step is ReconcileStep.DROP:
            _log.warning(
                "name=%r policy=%d: the object was not found within reclaim_age; its entry is dropped",
                entry.path,
                entry.policy_index,
            )
        if not self._queue.remove(QUEUE_ACCOUNT, entry.queue, [Removal(entry.name, entry.pop_at)]):
            counts[FAILURES] += 1

    def _convert_if_moved(self, entry: MisplacedEntry) -> ReconcileStep | None:
        """Converts the object as the container-mover would. Returns None if the container has never been moved."""
        environ = self._client.services()
        moves: MoveService = environ[MOVES]
        try:
            move = moves.read(environ, entry.account, entry.container).info.move
            if move is None:
                return None
            if move.policy == entry.policy_index:
                return ReconcileStep.POP
            names = entry.account, entry.container, entry.obj
            result = moves.convert(environ, names, entry.policy_index, move.policy, None).result
        except DomainError as error:
            _log.warning("name=%r problem=%r: not converted; the next pass will retry", entry.path, str(error))
            return ReconcileStep.FAIL
        if result is ConversionResult.MISSING:
            return self._missing(entry)
        return ReconcileStep.MOVE if result is ConversionResult.CONVERTED else ReconcileStep.POP

    def _repeat_delete(self, entry: MisplacedEntry, index: int) -> ReconcileStep:
        """Repeats in the right policy a DELETE that was sent to the wrong one, if that has its tombstone."""
        response = self._request_newest("HEAD", entry.path, entry.policy_index)
        response.discard()
        wrong = PolicyCopy.of(response.status, response.headers)
        if not wrong.is_conclusive:
            return ReconcileStep.FAIL
        if wrong.timestamp < entry.at:  # The row may be damaged, or the tombstone may be on a node that is down.
            return self._missing(entry)
        if wrong.is_there:
            return self._move_object(entry, index)
        is_done = self._tombstone(entry.path, index, later(entry.at, TOMBSTONE_OFFSET))
        return ReconcileStep.DELETE_OLD if is_done else ReconcileStep.FAIL

    def _move_object(self, entry: MisplacedEntry, index: int) -> ReconcileStep:
        """Moves an object that was written to the wrong policy."""
        response = self._request_newest("HEAD", entry.path, index)
        response.discard()
        right = PolicyCopy.of(response.status, response.headers)
        source = self._request_newest("GET", entry.path, entry.policy_index)
        try:
            wrong = PolicyCopy.of(source.status, source.headers)
            step = step_for(entry, right, wrong, self._age_s(entry), self._settings.reclaim_age)
            if step is ReconcileStep.MOVE and not self._copy(entry.path, index, source, wrong.timestamp):
                return ReconcileStep.FAIL
        finally:
            source.close()
        if step in (ReconcileStep.MOVE, ReconcileStep.DELETE_OLD):
            newest = max(entry.at, wrong.timestamp) if wrong.is_there else entry.at
            if not self._tombstone(entry.path, entry.policy_index, later(newest, TOMBSTONE_OFFSET)):
                return ReconcileStep.FAIL
        if step is ReconcileStep.MOVE:
            _log.info("name=%r from=%d to=%d: moved", entry.path, entry.policy_index, index)
        return step

    def _copy(self, path: str, index: int, source: SubResponse, at: Timestamp) -> bool:
        """Copies an object. Returns whether a quorum of the right policy now has it, or a newer version."""
        length = source.headers.get("content-length", "")
        if not length.isdigit():
            return False
        headers = {
            **moved_headers(source.headers),
            "X-Timestamp": later(at, MOVE_OFFSET).internal,
            POLICY_INDEX: str(index),
        }
        response = self._client.request("PUT", path, headers=headers, body=source.body, length_bytes=int(length))
        response.discard()
        return is_success(response.status)

    def _tombstone(self, path: str, index: int, at: Timestamp) -> bool:
        headers = {"X-Timestamp": at.internal, POLICY_INDEX: str(index)}
        response = self._client.request("DELETE", path, headers=headers)
        response.discard()
        # 404 means that there was no object, and the tombstones were written. 409 means that a newer version exists.
        return is_success(response.status) or response.status in (HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT)

    def _request_newest(self, method: str, path: str, index: int) -> SubResponse:
        """Requests the newest replica, even if it has expired, because an object is moved unchanged."""
        headers = {
            POLICY_INDEX: str(index),
            "X-Newest": "true",
            OPEN_EXPIRED: "true",
        }
        return self._client.request(method, path, headers=headers)

    def _missing(self, entry: MisplacedEntry) -> ReconcileStep:
        return ReconcileStep.DROP if self._age_s(entry) > self._settings.reclaim_age else ReconcileStep.LATER

    def _age_s(self, entry: MisplacedEntry) -> float:
        return confirmed_s(self._clock.now().seconds) - entry.recorded_at.seconds


@reads(ContainerReconcilerSettings)
def factory(surroundings: DaemonContext[ContainerReconcilerSettings]) -> ContainerReconciler:
    """Creates the pass. Raises ConfigError."""
    settings, cluster, clock = surroundings.settings, surroundings.cluster, surroundings.clock
    ring = ReloadingRing(cluster.swift_dir / "container.ring.gz")
    # An encrypted object is moved unchanged. With another key it would be a different object with the same age.
    pipeline = surroundings.pipeline(settings.internal_client_conf_path, without=("encryption",))
    client = InternalClient(pipeline, "objstore container-reconciler")
    calls = direct_client(current_identity())
    policies = ContainerPolicies(calls, lambda: ring.current, cluster.secrets, clock)
    queue = QueueRows(calls, lambda: ring.current, cluster.secrets)
    shares = NodeShares(lambda: ring.current, surroundings.address, clock.monotonic)
    return ContainerReconciler(settings, client, queue, policies.of, shares.rank, clock)
