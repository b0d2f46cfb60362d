"""Reports the counts of changed containers to their accounts, a few seconds after the change.

A request that stores an object's row does not wait for the account. Each worker records the containers whose rows it
stored, and reports them to all account replicas once per interval. When all replicas have acknowledged, the report is
recorded with the database (report_state.py). If a report is lost, because a worker exited or an account server was
down, the record still differs, and the updater finds the container. No task runs while nothing changes.

Like the updater, this module does not report a container on a handoff. It may be stale, and the account cannot tell
older counts from newer ones. The same goes for an incomplete replica (storage/db/damage.py).
"""

import logging
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial

from objstore.container.account_update import AccountUpdates
from objstore.container.batch_reports import BATCH_CONTAINERS, BatchReports, Report, summarized_stat
from objstore.container.report_state import IN_DOUBT, is_acknowledged_by_all, is_in_doubt, needs_report
from objstore.container.shard_upkeep import ShardUpkeep
from objstore.core.http.headers import title
from objstore.core.names import BackendPath
from objstore.core.wire.account_update import OVERRIDE_DELETED
from objstore.core.wire.update_targets import UpdateTarget
from objstore.http.status import is_success
from objstore.runtime import green
from objstore.runtime.concurrency.background_steps import MachineLoad
from objstore.storage.db.container.broker import ContainerBroker
from objstore.storage.db.container.stat import ContainerStat
from objstore.storage.db.replication.summary import build_together

NOTED_MAX = 10_000
"""The number of containers that are recorded between two rounds. The updater finds any further ones."""
BUSY_SHARE, INTERVALS_MAX = 0.05, 15
"""A report costs as much as dozens of rows. If many containers change, the pause after a round therefore grows until
the rounds take this share of the time, but not beyond this many intervals. The pause ends early when the changes
stop, because waiting then saves nothing."""

_REST_MAX_S = 0.2
_Sender = Callable[[list[Report]], Iterable[ContainerBroker]]


class CountReporter:
    """The periodic reporter of one process.

    nodes_of: Returns the servers of an account.
    interval_s: The shortest time between rounds; 0 disables reports.
    is_handoff: Returns whether a drive is a handoff for a partition.
    shards: Also reports the counts of a shard to its root, and forwards the rows of a retired container.
    batches: Reports many containers at once.
    """

    def __init__(
        self,
        updates: AccountUpdates,
        nodes_of: Callable[[str], Sequence[UpdateTarget]],
        *,
        interval_s: float,
        logger: logging.Logger,
        is_handoff: Callable[[str, int], bool] = lambda device, partition: False,
        shards: ShardUpkeep | None = None,
        batches: BatchReports | None = None,
    ) -> None:
        self._batches = batches
        self._has_new_change = False
        self._load: MachineLoad | None = None
        self._rested_s = 0.0
        self._shards = shards
        self._is_handoff = is_handoff
        self._updates = updates
        self._nodes_of = nodes_of
        self._interval_s = interval_s
        self._logger = logger
        self._noted: dict[str, tuple[BackendPath, ContainerBroker]] = {}
        self._is_running = False
        self._is_closed = False

    def note(self, path: BackendPath, broker: ContainerBroker) -> None:
        """Records that a container's rows have changed. Never blocks."""
        if not self._interval_s or len(self._noted) >= NOTED_MAX:
            return
        self._noted[broker.database.location.directory] = path, broker
        self._has_new_change = True
        if not self._is_running:
            self._is_running = True
            green.spawn(self._run)

    def report(self, path: BackendPath, broker: ContainerBroker) -> bool:
        """Reports one container if a report is due. Returns False if the updater has to repeat it."""
        info = broker.info()
        if not needs_report(info):
            return True
        assert path.account is not None
        nodes = self._nodes_of(path.account)
        statuses = self._updates.report(nodes, path, info, [(title(OVERRIDE_DELETED), "yes")])
        successes = sum(status is not None and is_success(status) for status in statuses)
        is_root_updated = self._shards is None or self._shards.report_counts(broker, info)
        if not (is_root_updated and is_acknowledged_by_all(successes, len(nodes))):
            if not is_in_doubt(info):
                broker.reported(*IN_DOUBT)
            return False
        broker.acknowledge(info)
        return True

    def close(self) -> None:
        """Starts no further report. The updater finds the containers that were not reported."""
        self._is_closed = True

    def _run(self) -> None:
        round_s = self._rested_s = 0.0
        try:
            while self._noted:
                self._pause(max(self._interval_s, pause_s(self._interval_s, round_s) - self._rested_s))
                noted, self._noted, began_s = self._noted, {}, green.monotonic()
                self._load, self._rested_s = MachineLoad(), 0.0
                changed = list(noted.values())
                for start in range(0, len(changed), BATCH_CONTAINERS):
                    self._report_some(changed[start : start + BATCH_CONTAINERS])
                round_s = green.monotonic() - began_s - self._rested_s
        finally:
            self._is_running = False

    def _pause(self, left_s: float) -> None:
        """Waits for this long, or until nothing has changed for an interval."""
        self._has_new_change = True
        while left_s > 0 and self._has_new_change:
            self._has_new_change = False
            green.sleep(min(left_s, self._interval_s))
            left_s -= self._interval_s

    def _rest(self, busy_s: float) -> None:
        """While clients write to a busy machine, takes some of the next pause now, so that merges do not bunch up."""
        share = self._load.working_share() if self._load and self._noted else 1.0
        rest_s = min(busy_s * (1 / share - 1), _REST_MAX_S)
        if rest_s > 0 and self._rested_s < self._interval_s * (INTERVALS_MAX - 1):
            self._rested_s += rest_s
            green.sleep(rest_s)

    def _report_some(self, changed: Sequence[tuple[BackendPath, ContainerBroker]]) -> None:
        self._build(changed)
        due: dict[ContainerBroker, tuple[BackendPath, ContainerStat]] = {}
        for path, broker in changed:
            began_s = green.monotonic()
            with self._logging_errors(path):
                if not self._is_closed and not self._is_handoff(path.device, int(path.partition)):
                    if broker.database.loss():
                        continue
                    if needs_report(info := summarized_stat(broker) or self._forward_and_read(path, broker)):
                        due[broker] = path, info
            self._rest(green.monotonic() - began_s)
        senders: list[_Sender] = [partial(self._report_shards, self._shards)] if self._shards else []
        for send in [*senders, self._batches.send] if self._batches else senders:
            if due and not self._is_closed:
                with self._logging_errors(changed[0][0]):
                    for broker in send([(broker, info) for broker, (_, info) in due.items()]):
                        del due[broker]
        for broker, (path, _) in due.items():
            with self._logging_errors(path):
                if not self._is_closed:
                    self.report(path, broker)

    def _build(self, changed: Sequence[tuple[BackendPath, ContainerBroker]]) -> None:
        """Builds the files of new containers, so that those of one drive share their syncs."""
        for path in {path.device: path for path, _ in changed}.values():
            databases = [broker.database for each, broker in changed if each.device == path.device]
            with self._logging_errors(path, "new databases not built yet"):
                if not self._is_closed:
                    build_together(databases[0].shared, [each.location for each in databases])

    def _report_shards(self, shards: ShardUpkeep, reports: list[Report]) -> Iterable[ContainerBroker]:
        return shards.report_many(self._batches.announce(reports) if self._batches else reports)

    def _forward_and_read(self, path: BackendPath, broker: ContainerBroker) -> ContainerStat:
        """Forwards the rows of a retired container. The replicator finishes what fails here."""
        if self._shards is not None:
            with self._logging_errors(path, "rows left to the replicator"):
                self._shards.forward_rows(broker)
        return broker.info()

    @contextmanager
    def _logging_errors(self, path: BackendPath, outcome: str = "counts not reported to the account") -> Iterator[None]:
        try:
            yield
        except Exception as error:  # One failure must not prevent the reports of the other containers.
            self._logger.warning("container=%r error=%r: %s", path.name, error, outcome)


def pause_s(interval_s: float, round_s: float) -> float:
    """Returns the time until the next round, if the last one has taken round_s."""
    return min(max(interval_s, round_s / BUSY_SHARE), interval_s * INTERVALS_MAX)
