"""The object expirer, which deletes objects whose X-Delete-At has passed.

Writes record expiry times in a queue, the account .expiring_objects. It has 100 containers per day, over which object
names are spread, and one entry per object. A pass has one job for each of these 100 slices.
backend/daemon/node_share.py decides which containers this node handles, so nodes need no numbers, and a node that is
down is covered by another.

For each due entry, the expirer checks the newest replica, and deletes the object with its X-Delete-At as the timestamp.
It removes the entry only after the deletion is confirmed. Where possible, it deletes objects in batches without the
proxy (jobs/expire/batch.py).

The parts of a multipart object stay while a proxy is sending them (jobs/expire/part_holds.py). An
entry can also ask for the release of an upload's parts, which queues them (jobs/expire/releases.py).

In a bucket with entries, a queue entry names a version or the null entry, and only the proxy can tell whether that is
current (proxy/server/handlers/key_writes.py). An unconditional one means the key's current object, and destroys no
version that has an id.

The next pass repeats any interrupted work, and recognizes an already deleted object by its tombstone. See
doc/formats/objects.md. Source: tests/vectors/wire/expirer.jsonl.
"""

import logging
import math
from collections import Counter
from collections.abc import Callable, Collection, Container, Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Any, NamedTuple, Protocol

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.node_share import TAKEOVER_S, NodeShares, belongs_to_process
from objstore.backend.daemon.pace import Pacer
from objstore.backend.daemon.pass_ import FAILURES, Counts, Pass, PassJob, PassReport, PassScope, RestRule, all_but
from objstore.backend.peers.batch_client import BatchClient
from objstore.backend.peers.clocks import seconds_ahead
from objstore.backend.peers.queue_rows import QueueRows, Removal, direct_client
from objstore.backend.peers.recent_timeouts import RecentTimeouts
from objstore.backend.peers.record_deletes import RecordDeletes
from objstore.backend.peers.shard_lookup import ShardLookup
from objstore.core.entries import names_entry, null_name
from objstore.core.events.rules import NOTIFICATIONS
from objstore.core.wire import part_holds
from objstore.core.wire.container_info import decode
from objstore.core.wire.expiry_queue import ExpiryTask, task_of
from objstore.core.wire.object_change import expiration
from objstore.core.wire.object_read import OPEN_EXPIRED
from objstore.http.client.peer_identity import current_identity
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import ENTRY_TERMS, EntryTerms
from objstore.http.wsgi.internal_client import InternalClient, ListingFailed
from objstore.jobs.expire.batch import BatchExpirer
from objstore.jobs.expire.events import ExpiryEvents
from objstore.jobs.expire.part_holds import HeldUploads
from objstore.jobs.expire.plan import (
    ExpiryResult,
    has_hidden,
    is_expirer_tombstone,
    result_of_delete,
    result_of_entry_head,
    result_of_head,
    unsharded_policy,
)
from objstore.jobs.expire.releases import FILTERS, PartReleases, is_release
from objstore.jobs.expire.settings import DELAY_PREFIX, ObjectExpirerSettings, delays_of
from objstore.jobs.expire.witnesses import QueueWitnesses
from objstore.object.passes.local_rings import ObjectRings
from objstore.proxy.authz.removal import REMOVAL_HEADER, is_guarded, is_unavailable
from objstore.ring.model import ReplicaLocation
from objstore.ring.reload import ReloadingRing
from objstore.runtime import confirmed_time, green
from objstore.runtime.clock import Clock
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.runtime.config.errors import ConfigError, ConfigProblem
from objstore.runtime.config.settings import reads

SLICES = 100
"""The number of jobs in a pass, which equals the number of queue containers per day."""
AT_ONCE = 200
"""The number of entries per batch. The finished entries of a batch are removed in one request."""
_RELEASES_AT_ONCE = 16
_log = logging.getLogger("objstore.object.expirer")


class QueueRemover(Protocol):
    """The part of peers.queue_rows.QueueRows that the expirer uses."""

    def remove(self, account: str, container: str, rows: list[Removal], *, one_by_one: bool = False) -> bool: ...


class BatchExpiry(Protocol):
    """The part of BatchExpirer that the expirer uses."""

    def expire(
        self, tasks: Mapping[ExpiryTask, int], now_s: float, sharded: Container[tuple[str, str]]
    ) -> dict[ExpiryTask, ExpiryResult]: ...


@dataclass(frozen=True, slots=True)
class ExpireJob(PassJob):
    """The queue containers whose number modulo SLICES equals `slice`."""

    slice: int


class _Home(NamedTuple):
    """What the expirer knows of the container of some tasks.

    batch_policy: Its policy, or None if its objects must go through the proxy.
    read_s: A time at which this was true.
    """

    batch_policy: int | None
    has_entries: bool
    is_unknown: bool
    read_s: float


class ObjectExpirer(Pass[ExpireJob]):
    """The Pass of the object expirer.

    rank: Returns the number of nodes that precede this one for a queue container (backend/daemon/node_share.py).
    """

    name = "object-expirer"
    rest_rule = RestRule(all_but())

    def __init__(
        self,
        settings: ObjectExpirerSettings,
        client: InternalClient,
        queue: QueueRemover,
        rank: Callable[[str], int],
        clock: Clock,
        together: BatchExpiry | None = None,
        lead_s: Callable[[], float] = lambda: 0.0,
        publish: Callable[[ExpiryTask], bool] = lambda task: True,
        release: Callable[[ExpiryTask], bool] = lambda task: False,
        refuted: Callable[[str, str, Collection[str]], set[str]] = lambda account, container, names: set(),
    ) -> None:
        """Creates the expirer. Raises ValueError for an invalid delay_reaping_* setting.

        together: The batch expirer, or None to send every request through the proxy.
        lead_s: Returns how far this node's clock is ahead of the others. It is called once per pass.
        publish: Queues the event of a deleted object, and returns False if that must be tried again.
        release: Executes the release of an upload's parts, with the same result.
        refuted: Works like QueueWitnesses.refuted().
        """
        self._refuted = refuted
        self._publish = publish
        self._release = release
        self._settings = settings
        self._client = client
        self._queue = queue
        self._rank = rank
        self._clock = clock
        self._measured_lead_s = lead_s
        self._lead_s = 0.0
        self._delays, problems = delays_of(settings.extra)
        if problems:
            raise ValueError("; ".join(problems))
        self._account = f".{settings.expiring_objects_account_name}"
        self._pace = Pacer(settings.tasks_per_second)
        self._together = together
        self._containers: list[str] | None = None
        self._homes: dict[tuple[str, str], _Home] = {}
        self._sharded: set[tuple[str, str]] = set()
        self._listing = green.Semaphore(1)
        self._held = HeldUploads(
            client, lambda rows: queue.remove(part_holds.ACCOUNT, part_holds.CONTAINER, rows), clock
        )

    def jobs(self, scope: PassScope) -> Iterator[ExpireJob]:
        self._containers = None
        self._homes, self._sharded = {}, set()
        self._held.forget_listing()
        if self._settings.dequeue_from_legacy and not confirmed_time.is_suspended():
            for number in range(SLICES):
                yield ExpireJob(f"{self._account}/{number:02d}", "", number)

    def run(self, job: ExpireJob) -> Counts:
        counts: Counter[str] = Counter()
        for container in self._due(counts):
            if int(container) % SLICES == job.slice:
                # Numbered daemons split the work by entry, and do not take over from each other.
                rank = 0 if self._settings.processes else self._rank(container)
                try:
                    self._process_container(container, rank, counts)
                except ListingFailed as error:
                    self._count_unlisted(error, counts)
        return counts

    def finished(self, report: PassReport) -> Mapping[str, object]:
        return {
            "object_expiration_pass": report.elapsed_s,
            "expired_last_pass": report.counts.get(ExpiryResult.DONE.value, 0),
        }

    def next_due_s(self, report: PassReport) -> float:
        """Returns the time of the first entry. The containers of later days are left to the pass at their midnight."""
        if confirmed_time.is_suspended():
            return 0.0
        times = [math.inf]
        try:
            for container in self._containers or ():
                for page in islice(self._client.pages(f"/v1/{self._account}/{container}"), 1):
                    tasks = (task_of(str(row.get("name", "")), str(row.get("content_type", ""))) for row in page.rows)
                    times += [task.at.seconds + self._lead_s for task in islice(filter(None, tasks), 1)]
        except ListingFailed:
            return 0.0
        return min(times)

    # The queue

    def _due(self, counts: Counter[str]) -> list[str]:
        """Returns the queue containers that may hold due entries, oldest first. They are listed once per pass."""
        with self._listing:
            if self._containers is None:
                self._compare_clocks()
                self._containers = []
                now_s = self._now_s()
                try:
                    for page in self._client.pages(f"/v1/{self._account}"):
                        names = [str(row.get("name", "")) for row in page.rows]
                        self._containers += [name for name in names if _is_number(name) and int(name) <= now_s]
                except ListingFailed as error:
                    self._count_unlisted(error, counts)
            return self._containers

    def _compare_clocks(self) -> None:
        lead_s = self._measured_lead_s()
        if lead_s and not self._lead_s:
            _log.error(
                "this node's clock is %.0f s ahead of the others, so expiry follows their clocks; synchronize it "
                "with chrony or systemd-timesyncd",
                lead_s,
            )
        self._lead_s = lead_s

    def _now_s(self) -> float:
        """Returns the Unix time that decides what is due.

        It is never ahead of the confirmed time or of the other nodes' clocks, because an early deletion is a loss.
        """
        return confirmed_time.confirmed_s(self._clock.now().seconds - self._lead_s)

    def _process_container(self, container: str, rank: int, counts: Counter[str]) -> None:
        """Processes the due entries of one container. Raises ListingFailed.

        rank: If it is 0, all due entries are processed. Otherwise, only those that are overdue by `rank` times
        TAKEOVER_S are.
        """
        until_s = int(self._now_s() - rank * TAKEOVER_S)
        is_seen = False
        for page in self._client.pages(f"/v1/{self._account}/{container}", f"{max(0, until_s) + 1:010d}"):
            is_seen = True
            due = [task for row in page.rows if (task := self._task(container, row)) is not None]
            for start in range(0, len(due), AT_ONCE):
                tasks = self._unheld(due[start : start + AT_ONCE], counts)
                gone = self._expire_all(tasks if page.is_sharded else self._witnessed(container, tasks, counts), counts)
                now = self._clock.now()
                self._remove(container, [Removal(task.entry, now) for task in gone], page.is_sharded, counts)
        if not is_seen and not rank:
            self._drop_if_past(container)

    def _task(self, container: str, row: dict[str, Any]) -> ExpiryTask | None:
        """Returns the task of a row, or None if it is not due or belongs to another daemon."""
        settings = self._settings
        entry = str(row.get("name", ""))
        task = task_of(entry, str(row.get("content_type", "")))
        if task is None or not belongs_to_process(container, entry, settings.process, settings.processes):
            return None
        delays = self._delays
        delay_s = delays.get((task.account, task.container), delays.get((task.account, ""), 0.0)) if delays else 0.0
        if _upload_key(task) is not None:
            delay_s = max(delay_s, part_holds.GRACE_S)
        return task if task.at.seconds + delay_s <= self._now_s() else None

    def _unheld(self, tasks: list[ExpiryTask], counts: Counter[str]) -> list[ExpiryTask]:
        """Returns the tasks without the parts that a download may need."""
        keys = [_upload_key(task) for task in tasks]
        if not any(keys):
            return tasks
        try:
            held = self._held.current()
        except ListingFailed as error:
            self._count_unlisted(error, counts)
            held = frozenset(filter(None, keys))
        return [task for task, key in zip(tasks, keys, strict=True) if key not in held]

    def _witnessed(self, container: str, tasks: list[ExpiryTask], counts: Counter[str]) -> list[ExpiryTask]:
        """Returns the tasks without the unconditional ones that a majority of the queue's replicas lacks."""
        names = [task.entry for task in tasks if task.is_unconditional and not is_release(task)]
        if not names or not (refuted := self._refuted(self._account, container, names)):
            return tasks
        counts[ExpiryResult.LATER.value] += len(refuted)
        return [task for task in tasks if task.entry not in refuted]

    def _remove(self, container: str, done: list[Removal], is_sharded: bool, counts: Counter[str]) -> None:
        if done and not self._queue.remove(self._account, container, done, one_by_one=is_sharded):
            _log.warning("container=%s: no server accepted the removal of %d entries; will retry", container, len(done))
            counts[FAILURES] += 1

    @staticmethod
    def _count_unlisted(error: ListingFailed, counts: Counter[str]) -> None:
        _log.warning("%s: the queue cannot be listed; will retry", error)
        counts[FAILURES] += 1

    def _drop_if_past(self, container: str) -> None:
        """Deletes an empty container of a day long past.

        A server that still holds an entry refuses the deletion, and late entries recreate the container.
        """
        past_s = self._now_s() - 2 * self._settings.expiring_objects_container_divisor
        if int(container) < past_s - SLICES:
            self._client.request("DELETE", f"/v1/{self._account}/{container}").discard()

    # Batches

    def _expire_all(self, tasks: Sequence[ExpiryTask], counts: Counter[str]) -> list[ExpiryTask]:
        """Deletes the tasks' objects, and returns the tasks whose entries can be removed."""
        gone: list[ExpiryTask] = []
        releases = [task for task in tasks if is_release(task)]
        results = dict(zip(releases, bounded_map(_RELEASES_AT_ONCE, self._release_parts, releases), strict=True))
        results |= self._expire_batch([task for task in tasks if task not in results])
        for task in tasks:
            result = results.get(task) or self._expire(task)
            counts[result.value] += 1
            if result in (ExpiryResult.DONE, ExpiryResult.DROPPED):
                gone.append(task)
        return gone

    def _release_parts(self, task: ExpiryTask) -> ExpiryResult:
        self._pause()
        if self._release(task):
            return ExpiryResult.DONE
        # The upload reaper finds the parts of a dropped entry.
        return ExpiryResult.DROPPED if self._age_s(task) > self._settings.reclaim_age else ExpiryResult.FAILED

    def _expire_batch(self, tasks: Sequence[ExpiryTask]) -> dict[ExpiryTask, ExpiryResult]:
        """Runs the tasks as a batch without the proxy, and returns the results of those for which that was possible."""
        if self._together is None or len(tasks) < 2:
            return {}
        located = {task: policy for task in tasks if (policy := self._home_of(task).batch_policy) is not None}
        self._pause(len(located))
        return self._together.expire(located, self._now_s(), self._sharded)

    def _home_of(self, task: ExpiryTask) -> _Home:
        """Returns what the container has been like at some time since the task became due. It is cached for the pass.

        An earlier answer would not do, because the object may have become a noncurrent entry in between. If an object
        is not found in the cached policy, it and its entry remain for the next pass.
        """
        names = task.account, task.container
        if names not in self._homes or self._homes[names].read_s < task.at.seconds:
            self._homes[names] = self._read_home(names)
        return self._homes[names]

    def _read_home(self, names: tuple[str, str]) -> _Home:
        """Reads a container. Its objects are batched unless it may be guarded or sharded by Swift, or is special.

        The objects of a guarded container must go through the proxy, which runs the removal check
        (proxy/authz/removal.py), and so must those of a bucket with snapshots or entries.
        Those of a container with notification rules are deleted singly too, because each may have an event, and so are
        those of a container that is being moved, because either policy can have them.
        """
        now_s, response = self._now_s(), self._client.request("HEAD", f"/v1/{names[0]}/{names[1]}")
        response.discard()
        info = decode(response.status, response.headers)
        policy = unsharded_policy(response.status, response.headers)
        if info.exists and info.shard_generation:
            policy = info.policy_index
            self._sharded.add(names)
        is_special = is_guarded(*names, info) or NOTIFICATIONS in info.sysmeta or info.is_moving
        is_batched = not (is_special or info.has_snapshots or info.has_versions)
        is_unknown = is_unavailable(info) or info.has_links
        return _Home(policy if is_batched else None, info.has_versions, is_unknown, now_s)

    # Single objects

    def _expire(self, task: ExpiryTask) -> ExpiryResult:
        """Deletes the object through the proxy."""
        self._pause()
        home = self._home_of(task)
        if home.is_unknown:
            return ExpiryResult.FAILED
        stored = null_name(task.path) if home.has_entries and not names_entry(task.obj) else task.path
        path = task.path if task.is_unconditional else stored
        response = self._client.request("HEAD", path, headers={"X-Newest": "true", OPEN_EXPIRED: "true"})
        response.discard()
        status, headers = response.status, response.headers
        if status == HTTPStatus.NOT_FOUND and is_expirer_tombstone(task, headers):
            # The earlier deletion may have been interrupted before the container update. The same DELETE sends it
            # again. The event may be missing too.
            is_done = self._delete(task, stored, publishes=False) is not ExpiryResult.FAILED and self._publish(task)
            return ExpiryResult.DONE if is_done else ExpiryResult.FAILED
        if has_hidden(task, headers):
            return ExpiryResult.DONE if self._publish(task) else ExpiryResult.FAILED
        interpret = result_of_entry_head if home.has_entries else result_of_head
        result = interpret(task, status, headers, self._age_s(task), self._settings.reclaim_age)
        return self._delete(task, path) if result is ExpiryResult.DELETE else result

    def _delete(self, task: ExpiryTask, path: str, *, publishes: bool = True) -> ExpiryResult:
        headers = expiration(task.at, is_unconditional=task.is_unconditional)
        terms = {ENTRY_TERMS: EntryTerms(leaves_key_absent=True)}
        response = self._client.request("DELETE", path, headers=headers, facts=terms)
        response.discard()
        if REMOVAL_HEADER in response.headers:
            return ExpiryResult.PROTECTED
        if publishes and response.is_success and not self._publish(task):
            return ExpiryResult.FAILED
        return result_of_delete(response.status, self._age_s(task), self._settings.reclaim_age)

    def _age_s(self, task: ExpiryTask) -> float:
        return self._now_s() - task.at.seconds

    def _pause(self, count: int = 1) -> None:
        self._pace.charge(self._clock.monotonic(), count)
        if (seconds := self._pace.wait_s(self._clock.monotonic())) > 0:
            green.sleep(seconds)


def _upload_key(task: ExpiryTask) -> str | None:
    is_deletion = task.is_unconditional and not is_release(task)
    return part_holds.upload_key(task.account, task.container, task.obj) if is_deletion else None


def _is_number(name: str) -> bool:
    return name.isascii() and name.isdigit() and len(name) <= 10


@reads(ObjectExpirerSettings)
def factory(surroundings: DaemonContext[ObjectExpirerSettings]) -> ObjectExpirer:
    """Raises ConfigError."""
    settings, cluster = surroundings.settings, surroundings.cluster
    containers = ReloadingRing(cluster.swift_dir / "container.ring.gz")
    objects = ReloadingRing(cluster.swift_dir / "object.ring.gz")
    path, agent = settings.internal_client_conf_path, "objstore object-expirer"
    client = InternalClient(surroundings.pipeline(path), agent)
    release = PartReleases(InternalClient(surroundings.pipeline(path, FILTERS), agent)).release
    calls = direct_client(current_identity(), unresponsive=RecentTimeouts(surroundings.clock.monotonic))
    queue = QueueRows(calls, lambda: containers.current, cluster.secrets)
    rings = ObjectRings(cluster.swift_dir, cluster.policies)
    records = RecordDeletes(calls)
    shards = ShardLookup(calls, lambda: containers.current, cluster.secrets)
    together = BatchExpirer(
        BatchClient(calls), rings.current, cluster.secrets, queue, settings.reclaim_age, records, shards
    )
    clock = surroundings.clock

    def lead_s() -> float:
        return seconds_ahead(
            calls,
            [ReplicaLocation(device) for device in objects.current.devices if device is not None],
            lambda: clock.now().seconds,
        )

    shares = NodeShares(lambda: objects.current, surroundings.address, surroundings.clock.monotonic)
    try:
        events = ExpiryEvents(client, clock)
        refuted = QueueWitnesses(calls, lambda: containers.current, cluster.secrets).refuted
        return ObjectExpirer(
            settings, client, queue, shares.rank, clock, together, lead_s, events.publish, release, refuted
        )
    except ValueError as error:
        place = str(cluster.swift_dir)
        raise ConfigError([ConfigProblem(place, surroundings.name, DELAY_PREFIX, "", "", str(error))]) from None
