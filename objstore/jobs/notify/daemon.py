"""The Pass of the container-notifier daemon: which node delivers to a target, and the reports about it.

Each target has a green thread of its own, so one that hangs delays no other. A pass only reads the targets, starts and
renews those threads, and reports. A thread ends when the passes stop renewing it.

One node delivers to a target: the first reachable one in the target's order of nodes (backend/daemon/node_share.py). It
leaves a report in the registry every REPORT_S. If the reports cease while its server is up, the next node takes over.
If two nodes deliver at once, the target only receives duplicates.
"""

import logging
import math
import socket
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.event_backlogs import EVENT_TARGETS, EventBacklog
from objstore.backend.daemon.node_share import NodeShares
from objstore.backend.daemon.pass_ import FAILURES, Counts, Pass, PassJob, PassReport, PassScope, RestRule, all_but
from objstore.cluster.event_targets.addresses import unseal
from objstore.core.events.targets import EventTarget
from objstore.core.wire.event_queue import INBOXES, DeliveryReport, TargetRegistry, report_row
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.events import EVENTS, EventQueueError, EventService
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.notify.abandoned import remove_abandoned
from objstore.jobs.notify.delivery import RETRY_MAX_S, TargetDelivery
from objstore.jobs.notify.senders.interface import EventSender
from objstore.jobs.notify.senders.table import sender_for
from objstore.jobs.notify.settings import ContainerNotifierSettings
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.runtime.config.settings import reads

REPORT_S = 20.0
TAKEOVER_S = 60.0
"""The age of the last report, beyond one interval, at which the next node in the order takes over."""
SWEEP_S = 60.0
"""The time between two removals of the rows that watchers have left."""
_FILTERS = ("slo", "versioned_writes", "symlink")
_log = logging.getLogger("objstore.container-notifier")


class _Worker:
    """The green thread of one target. It runs until the monotonic time `until_s`."""

    def __init__(self, delivery: TargetDelivery, until_s: float) -> None:
        self.delivery = delivery
        self.until_s = until_s
        self.has_paused = green.Future()
        self.task = green.spawn(self._run)

    def _run(self) -> None:
        delivery = self.delivery
        try:
            while delivery.clock.monotonic() < self.until_s:
                try:
                    pause_s = delivery.step()
                except Exception:  # The job boundary.
                    _log.exception("target=%s: unexpected error in the delivery", delivery.target.name)
                    delivery.counts[FAILURES] += 1
                    pause_s = RETRY_MAX_S
                if pause_s and not self.has_paused.is_set:
                    self.has_paused.set()
                green.sleep(pause_s)
        finally:
            delivery.close()


@dataclass(slots=True)
class ContainerNotifier(Pass[PassJob]):
    """The Pass of objstore-container-notifier.

    node: This node's name in reports.
    rank: Returns the number of nodes that precede this one for a target, or 0 if none of them is reachable.
    connect: Creates the client of a target. It raises ValueError.
    """

    settings: ContainerNotifierSettings
    client: InternalClient
    node: str
    rank: Callable[[str], int]
    connect: Callable[[EventTarget], EventSender]
    clock: Clock
    name: str = "container-notifier"
    rest_rule = RestRule(all_but("checks"))
    _workers: dict[str, _Worker] = field(default_factory=dict, init=False)
    _first_seen_s: dict[str, float] = field(default_factory=dict, init=False)
    _backlogs: list[EventBacklog] = field(default_factory=list, init=False)
    _has_reported: bool = field(default=True, init=False)
    _sweep_s: float = field(default=0.0, init=False)

    def jobs(self, scope: PassScope) -> Iterator[PassJob]:
        yield PassJob("targets", "")

    def run(self, job: PassJob) -> Counts:
        # A pass that counts only failures would be retried with a growing delay, and the threads would end.
        counts = Counter({"checks": 1})
        environ = self.client.services()
        queues: EventService = environ[EVENTS]
        try:
            registry = queues.registry(environ)
        except EventQueueError as error:
            _log.warning("problem=%r: the targets of events cannot be read; will retry", str(error))
            counts[FAILURES] += 1
            self._run_workers({name: worker.delivery.target for name, worker in self._workers.items()}, counts)
            return +counts
        self._run_workers({name: each for name, each in registry.live.items() if self._is_mine(name, registry)}, counts)
        self._backlogs = []
        for name, worker in self._workers.items():
            try:
                self._report(environ, worker.delivery, registry.reports.get(name))
            except EventQueueError as error:
                _log.warning("target=%s problem=%r: the backlog cannot be reported", name, str(error))
                counts[FAILURES] += 1
        self._sweep(environ, counts)
        counts["backlogs"] = sum(each.backlog > 0 for each in self._backlogs)
        return +counts

    def finished(self, report: PassReport) -> Mapping[str, object]:
        """Returns the backlogs of this node's targets, for metrics and `objstore status`."""
        is_needed, self._has_reported = bool(self._backlogs) or self._has_reported, bool(self._backlogs)
        return {EVENT_TARGETS: [each._asdict() for each in self._backlogs]} if is_needed else {}

    def next_due_s(self, report: PassReport) -> float:
        """Only a change queues an event. The other nodes rest too, so their silence from now on is no failure."""
        self._first_seen_s.clear()
        return math.inf

    def _sweep(self, environ: Environ, counts: Counter[str]) -> None:
        if self.clock.monotonic() < self._sweep_s or self.rank(INBOXES):
            return
        self._sweep_s = self.clock.monotonic() + SWEEP_S
        try:
            counts["abandoned"] += remove_abandoned(environ, self.clock.now())
        except EventQueueError as error:
            _log.warning("problem=%r: the rows of former watchers cannot be removed; will retry", str(error))
            counts[FAILURES] += 1

    def _report(self, environ: Environ, delivery: TargetDelivery, last: DeliveryReport | None) -> None:
        """Measures a target's backlog, and renews the report in the registry. Raises EventQueueError."""
        queues: EventService = environ[EVENTS]
        target, now = delivery.target, self.clock.now()
        oldest, count = queues.entries(environ, target.name, "", 1)
        oldest_s = oldest[0].queued_at.seconds if oldest else None
        self._backlogs.append(
            EventBacklog(target.name, count, target.backlog_limit, oldest_s, delivery.error, now.seconds)
        )
        report = DeliveryReport(self.node, now.seconds, delivery.error)
        if last is None or last._replace(at_s=now.seconds) != report or now.seconds - last.at_s >= REPORT_S:
            queues.store(environ, [report_row(target.name, report, now)])

    def _is_mine(self, target: str, registry: TargetRegistry) -> bool:
        rank, last, now_s = self.rank(target), registry.reports.get(target), self.clock.now().seconds
        if rank == 0 or (last is not None and last.node == self.node and target in self._workers):
            return True
        silent_s = now_s - max(self._first_seen_s.setdefault(target, now_s), last.at_s if last is not None else 0.0)
        return silent_s > TAKEOVER_S + 2 * rank * self.settings.interval

    def _run_workers(self, targets: Mapping[str, EventTarget], counts: Counter[str]) -> None:
        """Keeps a thread running for exactly these targets, and collects the counters."""
        interval_s = self.settings.interval
        until_s = self.clock.monotonic() + 3 * interval_s + RETRY_MAX_S
        for name, worker in list(self._workers.items()):
            if targets.get(name) != worker.delivery.target or worker.task.is_done:
                worker.until_s = 0.0
                counts.update(self._workers.pop(name).delivery.counts)
        for name, target in targets.items():
            if name not in self._workers:
                self._workers[name] = _Worker(self._delivery(target), until_s)
            self._workers[name].until_s = until_s
        # With --once there is no later pass, so new threads get one interval to empty their queues.
        with suppress(green.TimedOut), green.deadline(interval_s):
            for worker in self._workers.values():
                worker.has_paused.wait()
        for worker in self._workers.values():
            counts.update(worker.delivery.counts)
            worker.delivery.counts.clear()

    def _delivery(self, target: EventTarget) -> TargetDelivery:
        return TargetDelivery(target, lambda: self.connect(target), self.client, self.settings, self.clock)


@reads(ContainerNotifierSettings)
def factory(surroundings: DaemonContext[ContainerNotifierSettings]) -> ContainerNotifier:
    """Creates the pass. Raises ConfigError."""
    settings, cluster, clock = surroundings.settings, surroundings.cluster, surroundings.clock
    ring = ReloadingRing(cluster.swift_dir / "container.ring.gz")
    pipeline = surroundings.pipeline(settings.internal_client_conf_path, _FILTERS, decrypts=True)
    ip, port = surroundings.address
    return ContainerNotifier(
        settings,
        InternalClient(pipeline, "objstore container-notifier"),
        f"{socket.gethostname() if ip in ('0.0.0.0', '::') else ip}:{port}",
        NodeShares(lambda: ring.current, surroundings.address, clock.monotonic).rank,
        lambda target: sender_for(unseal(target, cluster.secrets), settings.target_timeout),
        clock,
    )
