"""The work on a flow that only one node does: comparisons, the rows that databases keep, and the flow's end."""

import logging
import math
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from objstore.core.bucket_replication.progress import RepairState, selection_of, uncompared
from objstore.core.bucket_replication.rules import ReplicationRules
from objstore.core.bucket_replication.status import BucketComparison
from objstore.core.wire.row_feed import ALL_LANES, Cursors, RowQuery
from objstore.jobs.copier.comparison import ComparisonRun
from objstore.jobs.copier.flow import FlowCopier

_log = logging.getLogger("objstore.container-copier")

_SETTLED_PAUSE_S = 600.0


class FlowUpkeep:
    """Belongs to the node that has the first lane. step() raises one of OUTAGES, and interrupt() must then be called.

    repairing_s: The monotonic time since which a comparison has been finding work, or infinity.
    """

    def __init__(self, copier: FlowCopier) -> None:
        self.repairing_s = math.inf
        self._copier = copier
        self._settings, self._state = copier.context.settings, copier.replication.state
        snapshot = self._state.snapshot(copier.flow)
        self._repair, self._verification = snapshot.repair, snapshot.verification
        self._runs: dict[bool, tuple[ReplicationRules, ComparisonRun]] = {}
        self._kept: tuple[Sequence[str], Cursors | None] = (), {}
        self._shares: dict[str, dict[str, int] | None] = {}
        self._tidy_s, self._has_one_statement = -math.inf, False
        self._unused_s, self._has_successor = math.inf, False

    def step(self, *, is_replaced: bool) -> bool:
        """Does the next piece of work, and returns whether there is more. `is_replaced`: A later flow has its place."""
        copier, now_s, rules = self._copier, self._state.clock.monotonic(), self._copier.rules
        if rules is None:
            return False
        flow, is_gone = copier.flow, is_replaced or not rules.rules
        endpoint = "" if is_gone else copier.replication.endpoint_of(flow.target, self._settings.poll_interval)
        if is_gone or endpoint != flow.endpoint:
            self._end(endpoint, now_s, is_gone=is_gone)
            return False
        self._unused_s = math.inf
        if endpoint and (self._is_tidy_due(now_s) or copier.databases != self._kept[0]):
            self._tidy(rules, now_s)
        if not (endpoint and rules.enabled):
            return False
        return self._verify(rules) | self._compare(rules)

    def interrupt(self) -> None:
        """Makes the comparisons continue from their stored state."""
        self._runs, self.repairing_s, self._tidy_s = {}, math.inf, -math.inf

    # Comparisons

    def _verify(self, rules: ReplicationRules) -> bool:
        flow, last, now_s = self._copier.flow, self._verification, self._state.clock.now().seconds
        if flow.verification != (last.id if last else ""):
            last = BucketComparison(flow.verification, now_s)
        if last is None or last.ended_s is not None:
            return False
        run = self._run(rules, last, is_repair=False)
        run.count_missing(run.confirmed(run.next_page(now_s)))
        self._state.save_verification(flow, run.state)
        self._verification = run.state
        return run.state.ended_s is None

    def _compare(self, rules: ReplicationRules) -> bool:
        copier, flow, clock = self._copier, self._copier.flow, self._state.clock
        repair, now_s, started_s = self._due_repair(rules), clock.now().seconds, clock.monotonic()
        if repair is None:
            return False
        run = self._run(rules, repair.comparison, is_repair=True, goal=repair.goal)
        missing = run.next_page(now_s)
        for key in run.hidden:
            copier.sender.mark_hidden(key)
        if not repair.goal:
            missing = run.confirmed(missing)  # Otherwise a version that no rule wants would spoil the recovery point.
        copier.deliver(rules, missing, None)
        run.count_missing(missing)
        repair = replace(repair, comparison=run.state)
        if has_ended := run.state.ended_s is not None:
            current = {*map(selection_of, rules.rules), flow.resync}
            repair = replace(repair, done=sorted(current.intersection([*repair.done, *repair.goal])))
            counts = run.state.checked_count, run.state.missing_count
            where = flow.bucket, str(flow.destination)
            _log.info("bucket=%r destination=%r checked=%d missing=%d: comparison ended", *where, *counts)
        self._state.save_repair(flow, repair)
        self._repair, self.repairing_s = (
            repair,
            math.inf if has_ended or not missing else min(self.repairing_s, started_s),
        )
        return not has_ended

    def _due_repair(self, rules: ReplicationRules) -> RepairState | None:
        flow, last, now_s = self._copier.flow, self._repair, self._state.clock.now().seconds
        goal, ended_s = uncompared(flow, rules, last), last.comparison.ended_s if last else flow.since_s
        if last is not None and ended_s is None and goal == set(last.goal):
            return last
        if goal or ended_s is None or 0 < self._settings.compare_interval <= abs(now_s - ended_s):
            # The id stays, so that a client which waits for its resync cannot miss the end.
            return RepairState(BucketComparison(flow.resync, now_s), sorted(goal), last.done if last else flow.settled)
        return None

    def _run(
        self, rules: ReplicationRules, state: BucketComparison, *, is_repair: bool, goal: Sequence[str] = ()
    ) -> ComparisonRun:
        """Returns the run that continues a comparison. It keeps its listings between the pages."""
        copier, known = self._copier, self._runs.get(is_repair)
        if known is None or known[0] != rules or known[1].state != state:
            point_s = copier.progress and copier.progress.point_s
            before_s = (point_s or 0.0) if is_repair and not goal else math.inf
            options = copier.context.client, copier.sender, copier.flow, rules, state
            remote = partial(copier.context.expirations, copier.sender.target()[0], copier.flow.target_bucket)
            run = ComparisonRun(
                *options, is_resync=copier.flow.resync in goal, before_s=before_s, expirations=tuple if goal else remote
            )
            known = self._runs[is_repair] = rules, run
        return known[1]

    # Rows

    @property
    def is_settled(self) -> bool:
        """Whether the flow has only one statement, and the databases know its cursors."""
        progress = self._copier.progress
        is_kept = progress is not None and progress.lanes == ALL_LANES and progress.needed == self._kept[1]
        return is_kept and self._has_one_statement

    def _is_tidy_due(self, now_s: float) -> bool:
        return now_s >= self._tidy_s + (_SETTLED_PAUSE_S if self.is_settled else 0.0)

    def _tidy(self, rules: ReplicationRules, now_s: float) -> None:
        """Removes the statements that better ones have replaced, and releases the rows that all lanes have passed."""
        snapshot = self._state.snapshot(self._copier.flow)
        used = {each.serial for each in snapshot.parts(rules)}
        self._state.drop_progress(snapshot.flow, [each for each in snapshot.progress if each.serial not in used])
        self._keep(snapshot.joined(rules).needed)
        self._has_one_statement = len(snapshot.progress) == 1
        self._tidy_s = now_s + 2 * self._settings.takeover_time

    def _end(self, endpoint: str, now_s: float, *, is_gone: bool) -> None:
        """Removes a flow whose rules are gone, or starts again for a target that is gone or has another endpoint."""
        copier, flow, state = self._copier, self._copier.flow, self._state
        # A flow is registered before its rules are stored, and a target may be removed only to be added again.
        self._unused_s = min(self._unused_s, now_s)
        if not endpoint and now_s - self._unused_s < 2 * self._settings.takeover_time:
            return
        if is_gone:
            self._keep(None)
            copier.sender.ledger.clear()
            state.clear(flow)
            state.unregister(flow)
        elif not self._has_successor and endpoint == copier.replication.endpoint_of(flow.target, 0.0):
            state.register(replace(flow, id=state.new_flow_id([flow]), endpoint=endpoint))
            self._has_successor = True

    def _keep(self, cursors: Cursors | None) -> None:
        copier, shares = self._copier, {}
        if self._kept == (copier.databases, cursors):
            return
        for each in copier.replication.feed.ask(copier.databases, RowQuery(), with_destinations=True):
            shares[each.path] = None if cursors is None else each.share_of(cursors)
            if (each.path, shares[each.path]) not in self._shares.items():
                copier.replication.keep_deletions(copier.flow, each.path, shares[each.path])
        self._kept, self._shares = (copier.databases, cursors), shares
