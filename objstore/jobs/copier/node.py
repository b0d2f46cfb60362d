"""Divides the flows among the nodes, and runs this node's share.

Each node keeps a heartbeat in the registry, with the lanes on which it works. A node is alive while its heartbeat
changes, which needs no agreement between clocks. One node has all lanes of a flow, so that a quiet bucket is polled
only once. If that node falls behind, it calls the flow busy, and all nodes take a share. A node uses a lane only if it
has stored its claim, and then sees no other. After a false takeover, the destination may receive duplicates.

At rest, only the serial numbers of the heartbeats change. One replica of the registry suffices to show that, and
anything else is read from a quorum before the node acts on it. Idle flows rest (rest.py), and two green threads watch
all of them.
"""

import logging
import math
import os
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache, partial, reduce
from itertools import zip_longest
from operator import or_
from typing import Protocol

from objstore.backend.daemon.node_share import rendezvous_order
from objstore.backend.daemon.pace import Pacer
from objstore.backend.daemon.pass_ import FAILURES
from objstore.core.bucket_replication.progress import CopierHeartbeat, ReplicationFlow
from objstore.core.bucket_replication.targets import ReplicationTarget
from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.core.wire.row_feed import ALL_LANES, LANES
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.copier.flow import HINT_S, OUTAGE_RETRY_MAX_S, OUTAGES, FlowCopier
from objstore.jobs.copier.rest import FlowRest
from objstore.jobs.copier.sender import Connect, CopierContext
from objstore.jobs.copier.settings import ContainerCopierSettings
from objstore.jobs.copier.upkeep import FlowUpkeep
from objstore.proxy.bucket_replication.service import replication_of
from objstore.proxy.bucket_replication.state import Registry, ReplicationUnavailable
from objstore.runtime import green

SHARE_AFTER_S = 5.0
"""A node that has been behind for this long calls its flow busy. A handover takes a few seconds."""
_RESTING_SAVE_S = 100.0
"""The status counts the delay of a new change from the stored recovery point, which must therefore stay recent."""
_PAST_TICK_S = 0.001
_log = logging.getLogger("objstore.container-copier")


class BucketPlaces(Protocol):
    """Where the databases of buckets are. A node that has a replica notices a change without a request."""

    def nodes_with(self, flow: ReplicationFlow) -> Collection[str]:
        """Returns the nodes that have a replica."""

    def signature(self, flow: ReplicationFlow) -> object:
        """Returns a value that changes with this node's replica. It does not wait."""


def lanes_of(node: str, order: Sequence[str], *, is_shared: bool) -> int:
    """Returns the lanes that a node should have."""
    index, count = order.index(node), len(order) if is_shared else 1
    return sum(1 << lane for lane in range(LANES) if lane * count // LANES == index)


@lru_cache(maxsize=10_000)
def _share_of(bucket: str, nodes: tuple[str, ...], near: tuple[str, ...], is_shared: bool) -> int:
    """Returns the lanes of the first node. Those `near` have a replica of the database, and take precedence."""
    order = sorted(rendezvous_order(bucket, nodes), key=lambda node: node not in near)
    return lanes_of(nodes[0], order, is_shared=is_shared)


def _sleep_until_tick(interval_s: float) -> None:
    """Green threads that wake up together cost a fraction of what separate wakeups do."""
    green.sleep(interval_s - green.monotonic() % interval_s + _PAST_TICK_S)


class FlowWorker:
    """The steps of one flow on this node. Each of them returns the seconds to pause."""

    def __init__(self, copier: FlowCopier) -> None:
        self.copier = copier
        self.is_replaced = False
        self.upkeep: FlowUpkeep | None = None
        self.tasks: list[green.Task] = []
        self.rest = FlowRest(copier, lambda: (copier.flow, copier.sender.lanes, self.is_replaced, copier.hint()))
        self._has_upkeep = True

    @property
    def is_resting(self) -> bool:
        """Whether the steps need not run."""
        return self.is_at_rest and self.upkeep is not None and self.upkeep.is_settled and self.rest.is_valid

    @property
    def is_at_rest(self) -> bool:
        """Whether this node has all lanes, and has found nothing that is left to do."""
        copier, progress = self.copier, self.copier.progress
        if (
            progress is None
            or progress.lanes != ALL_LANES
            or progress.error
            or progress.point_s is None
            or not copier.flow.endpoint
        ):
            return False
        return not (self._has_upkeep or copier.has_backlog or copier.sender.keys or copier.behind_s < math.inf)

    def follow(self) -> float:
        if self.is_replaced:
            self.copier.retire()
            return HINT_S
        return self.copier.follow()

    def look_after(self) -> float:
        """Works off the backlog, and does the upkeep if this node has the first lane."""
        copier, problem = self.copier, ""
        try:
            copier.work_off()
        except OUTAGES as error:
            problem = str(error)
        try:
            self.upkeep = (self.upkeep or FlowUpkeep(copier)) if copier.sender.lanes & 1 else None
            has_more = self.upkeep is not None and self.upkeep.step(is_replaced=self.is_replaced)
        except OUTAGES as error:
            problem, has_more = str(error), True
            if self.upkeep is not None:
                self.upkeep.interrupt()
        copier.background_error, self._has_upkeep = problem, has_more or copier.rules is None
        return copier.context.settings.takeover_time / 10 if problem else 0.0 if has_more else HINT_S


class CopierNode:
    """coordinate() starts and ends the green threads of the flows. They rest if it fails for takeover_time.

    name: This node's name, as `places` gives it.
    client: A pipeline with the filters of LocalSource.
    spawn: Starts a green thread. Without it, the caller runs the steps of `workers` itself.
    """

    def __init__(
        self,
        name: str,
        settings: ContainerCopierSettings,
        client: InternalClient,
        connect: Connect,
        places: BucketPlaces,
        spawn: Callable[[Callable[[], None]], green.Task] | None = green.spawn,
    ) -> None:
        self.name = name
        self.context = CopierContext(settings, client, client.services(), connect, self._meter)
        self.workers: dict[str, FlowWorker] = {}
        self._places, self._spawn = places, spawn
        self._watchers: list[green.Task] = []
        self._replication = replication_of(self.context.environ)
        self._state, self._feed = self._replication.state, self._replication.feed
        self._registry: Registry = [], {}
        self._registry_s = -math.inf
        """The monotonic time at which the registry was last read from a quorum."""
        self._revision: object = None
        self._idle_saved_s = -math.inf
        self._clock = self._state.clock
        self._others: dict[str, tuple[CopierHeartbeat, float]] = {}
        """The last heartbeat of each living node, and the monotonic time at which it was first seen."""
        self._beat, self._beat_s = CopierHeartbeat(os.urandom(4).hex(), 0), -math.inf
        self._pacers: dict[str, Pacer] = {}
        self._sent_s: dict[str, float] = {}

    def coordinate(self, *, is_routine: bool = False) -> bool:
        """Takes and gives up lanes, and returns whether there are any flows. Raises ReplicationUnavailable.

        is_routine: Another call follows soon, so a stale replica of the registry would do no harm.
        """
        now_s, takeover_s = self._clock.monotonic(), self.context.settings.takeover_time
        if not (is_routine and self._renew_registry(now_s)):
            self._registry, self._registry_s = self._state.registry(), now_s
        flows, heartbeats = self._registry[0], dict(self._registry[1])
        stored = heartbeats.pop(self.name, None)
        if stored is not None and (stored.process != self._beat.process or not flows):
            self._state.forget_node(self.name, stored)
            stored = None
        self._note_heartbeats(heartbeats, now_s)
        latest = {(flow.account, flow.bucket, flow.destination): flow for flow in flows}
        busy = [name for name, worker in self.workers.items() if self._is_busy(worker, now_s)]
        shared = {*busy, *(name for beat, _ in self._others.values() for name in beat.busy)}
        wanted = {flow.id: self._lanes(flow, is_shared=flow.id in shared) for flow in flows}
        for name, worker in list(self.workers.items()):
            worker.copier.sender.lanes &= wanted.get(name, 0)
            if name not in wanted or not (wanted[name] or worker.copier.held_lanes):
                self._end(name)
        held = {
            name: lanes | (self.workers[name].copier.held_lanes if name in self.workers else 0)
            for name, lanes in wanted.items()
        }
        sending = sorted(name for name, sent_s in self._sent_s.items() if now_s - sent_s < SHARE_AFTER_S)
        beat = replace(
            self._beat, lanes={name: lanes for name, lanes in held.items() if lanes}, busy=busy, sending=sending
        )
        if flows and (stored is None or beat != self._beat or self._is_beat_due(now_s, takeover_s / 3)):
            beat = replace(beat, serial=self._state.serial_after(beat.serial))
            self._state.beat(self.name, beat)
            self._beat, self._beat_s = beat, now_s
        wanted = self._uncontested(wanted, now_s)
        for flow in flows:
            if wanted[flow.id] or flow.id in self.workers:
                worker = self._worker(flow)
                worker.copier.flow, worker.copier.sender.lanes = flow, wanted[flow.id]
                worker.is_replaced = latest[flow.account, flow.bucket, flow.destination] != flow
        return bool(flows)

    def check_idle_flows(self) -> None:
        """Finds out which idle flows have changed or have another endpoint, and stores the progress of the others."""
        idle = {each: each.copier.quiet.paths for each in self.workers.values() if each.copier.quiet}
        asked_s, tokens, endpoints = self._clock.monotonic(), {}, {}
        try:
            with suppress(ReplicationUnavailable):
                for name in {each.copier.flow.target for each in idle}:
                    endpoints[name] = self._replication.endpoint_of(name, self.context.settings.poll_interval / 2)
                tokens = self._feed.tokens_of({path for paths in idle.values() for path in paths})
        finally:
            for worker, paths in idle.items():
                flow, found = worker.copier.flow, [tokens.get(path) for path in paths]
                is_known = all(found) and endpoints.get(flow.target) == flow.endpoint
                worker.rest.observe(found if is_known else None, asked_s)
        if asked_s - self._idle_saved_s >= _RESTING_SAVE_S:
            self._idle_saved_s = asked_s
            resting = [each.copier for each in idle if each.is_resting]
            with suppress(ReplicationUnavailable):  # The stored statements stay true.
                self._state.save_statements([(each.flow, each.next_statement()) for each in resting])

    def close(self) -> None:
        for name in list(self.workers):
            self._end(name)

    def _renew_registry(self, now_s: float) -> bool:
        """Takes the serial numbers of the heartbeats from one replica. Returns False if a quorum has to be read."""
        known, takeover_s = self._registry[1], self.context.settings.takeover_time
        is_late = any(now_s - seen_s > takeover_s / 2 for _, seen_s in self._others.values())
        if is_late or now_s - self._registry_s >= takeover_s or not (found := self._feed.registry_of_one_replica()):
            return False
        renewed = {name: replace(known[name], serial=beat.serial) for name, beat in found[1].items() if name in known}
        if found != (self._revision, renewed) or renewed.keys() != known.keys():
            self._revision, self._registry_s = found[0], -math.inf
            return False
        known.update((name, beat) for name, beat in renewed.items() if beat.serial > known[name].serial)
        return True

    def _is_beat_due(self, now_s: float, interval_s: float) -> bool:
        """All nodes beat at about the same time of day, so that the registry merges their rows in one commit."""
        last_s = self._beat.serial / TICKS_PER_SECOND
        return now_s - self._beat_s >= interval_s or self._clock.now().seconds // interval_s > last_s // interval_s

    def _note_heartbeats(self, heartbeats: Mapping[str, CopierHeartbeat], now_s: float) -> None:
        known, self._others = self._others, {}
        for name, beat in heartbeats.items():
            seen_s = known[name][1] if name in known and known[name][0].serial == beat.serial else now_s
            self._others[name] = beat, seen_s
        for name, (beat, seen_s) in list(self._others.items()):
            if now_s - seen_s > self.context.settings.takeover_time:
                _log.warning("node=%s: its container-copier is silent; the other nodes take over", name)
                self._state.forget_node(name, beat)
                del self._others[name]

    def _lanes(self, flow: ReplicationFlow, *, is_shared: bool) -> int:
        """Returns the lanes of a flow that this node should have and that are free."""
        nodes, near = (self.name, *self._others), tuple(self._places.nodes_with(flow))
        due = _share_of(f"{flow.account}/{flow.bucket}", nodes, near, is_shared)
        return due and due & ~self._taken(flow.id)

    def _taken(self, flow_id: str) -> int:
        return reduce(or_, (beat.lanes.get(flow_id, 0) for beat, _ in self._others.values()), 0)

    def _uncontested(self, claimed: dict[str, int], now_s: float) -> dict[str, int]:
        """Leaves out new lanes that another node claims too. Of two such nodes, at least one sees the other's claim."""
        own = {name: worker.copier.sender.lanes for name, worker in self.workers.items()}
        if not any(lanes & ~own.get(name, 0) for name, lanes in claimed.items()):
            return claimed
        self._registry, self._registry_s = self._state.registry(), now_s
        self._note_heartbeats({name: beat for name, beat in self._registry[1].items() if name != self.name}, now_s)
        return {name: lanes & (own.get(name, 0) | ~self._taken(name)) for name, lanes in claimed.items()}

    def _is_busy(self, worker: FlowWorker, now_s: float) -> bool:
        """A flow stays shared until it has been idle for a while, so that its lanes do not move back and forth."""
        copier = worker.copier
        behind_s = min(copier.behind_s, copier.working_off_s, worker.upkeep.repairing_s if worker.upkeep else math.inf)
        is_active = now_s - copier.changed_s < self.context.settings.takeover_time
        return now_s - behind_s >= SHARE_AFTER_S or (is_active and copier.flow.id in self._beat.busy)

    def _worker(self, flow: ReplicationFlow) -> FlowWorker:
        if flow.id not in self.workers:
            copier = FlowCopier(self.context, flow, partial(self._places.signature, flow))
            self.workers[flow.id] = FlowWorker(copier)
            self._start(self.workers[flow.id])
            if self._spawn is not None and not self._watchers:
                watches = (self._wake_flows, HINT_S), (self.check_idle_flows, self.context.settings.poll_interval)
                self._watchers = [self._spawn(partial(self._watch, *each)) for each in watches]
        return self.workers[flow.id]

    def _start(self, worker: FlowWorker) -> None:
        """Starts those green threads of a flow that are not running."""
        if self._spawn is not None:
            worker.tasks = [
                self._spawn(partial(self._repeat, worker, step)) if task is None or task.is_done else task
                for step, task in zip_longest((worker.follow, worker.look_after), worker.tasks)
            ]

    def _wake_flows(self) -> None:
        for worker in self.workers.values():
            if any(task.is_done for task in worker.tasks) and not worker.is_resting:
                self._start(worker)

    def _end(self, name: str) -> None:
        worker = self.workers.pop(name)
        for task in worker.tasks:
            task.kill()
        worker.copier.sender.close()
        while self._watchers and not self.workers:
            self._watchers.pop().kill()

    def _watch(self, check: Callable[[], None], interval_s: float) -> None:
        while True:
            _sleep_until_tick(interval_s)
            try:
                check()
            except Exception:  # The job boundary.
                _log.exception("unexpected error in the check of the idle buckets")
                self.context.counts[FAILURES] += 1

    def _repeat(self, worker: FlowWorker, step: Callable[[], float]) -> None:
        """Runs until the flow rests. Its last step has then seen the conditions of that rest."""
        while True:
            was_resting = worker.is_resting
            if self._clock.monotonic() - self._beat_s > self.context.settings.takeover_time:
                worker.copier.sender.lanes = 0  # Other nodes may have taken over.
            try:
                pause_s = step()
            except Exception:  # The job boundary.
                _log.exception("bucket=%r: unexpected error in its replication", worker.copier.flow.bucket)
                self.context.counts[FAILURES] += 1
                worker.upkeep, pause_s = None, OUTAGE_RETRY_MAX_S
            if was_resting and worker.is_resting:
                return
            (_sleep_until_tick if pause_s == HINT_S else green.sleep)(pause_s)

    def _meter(self, target: ReplicationTarget, size_bytes: int) -> None:
        """Waits for this node's share of a target's limit, which is divided among the nodes that are sending."""
        if not target.bytes_per_s:
            return
        now_s, pacer = self._clock.monotonic(), self._pacers.setdefault(target.name, Pacer(1.0))
        # Until the other nodes can know that this one sends, it assumes that all of them do.
        is_known = target.name in self._beat.sending
        others = sum(not is_known or target.name in beat.sending for beat, _ in self._others.values())
        pacer.charge(now_s, size_bytes * (others + 1) / target.bytes_per_s)
        wait_s = pacer.wait_s(now_s)
        self._sent_s[target.name] = now_s + wait_s
        green.sleep(wait_s)
