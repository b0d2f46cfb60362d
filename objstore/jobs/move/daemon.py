"""The Pass of the container-mover, which takes each moving container through its phases (core/bucket_move.py).

Each drive links to the containers that are being moved (storage/db/container/sync_links.py), so an idle pass sends no
request. The first primary of a container that responds does the work, and the next one joins in if it sees no progress.
The daemon stores nothing but the record: after a restart it scans the phase again, and skips the rows that already name
the target. Any number of daemons may work on one container. See doc/decisions/0044-bucket-moves.md.
"""

import logging
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.move_reports import BUCKET_MOVES, MoveReport
from objstore.backend.daemon.node_share import TAKEOVER_S
from objstore.backend.daemon.pace import Pacer
from objstore.backend.daemon.pass_ import FAILURES, Counts, Pass, PassJob, PassReport, PassScope
from objstore.backend.peers.node_client import NodeClient, Reply, Timeouts
from objstore.backend.peers.recent_timeouts import RecentTimeouts
from objstore.core.bucket_move import MovePhase
from objstore.core.errors import DeviceUnavailable, DomainError, NotFound
from objstore.core.names import is_reserved, quoted
from objstore.core.policy import Policies
from objstore.core.wire.container_info import decode
from objstore.core.wire.request import OF_A_DAEMON
from objstore.http.client.peer_identity import current_identity
from objstore.http.client.pool import ConnectionPool
from objstore.http.wsgi.internal_client import InternalClient, ListingFailed
from objstore.http.wsgi.moves import MOVES, MoveService, StoredRecord
from objstore.jobs.move.scan import MoveScan
from objstore.jobs.move.settings import ContainerMoverSettings
from objstore.ring.local import local_devices
from objstore.ring.model import Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.runtime.config.settings import reads
from objstore.runtime.disk.devices import Devices
from objstore.runtime.net.interfaces import local_addresses
from objstore.storage.db.connection import IDLE_CONNECTIONS_PER_PASS
from objstore.storage.db.container import sync_links
from objstore.storage.db.container.broker import KIND, ContainerBroker
from objstore.storage.db.container.moved import move_in
from objstore.storage.db.database import Database, Databases
from objstore.storage.db.location import Location

JOB_S = 15.0
_PEER_TIMEOUTS = Timeouts(1.0, 10.0)
_log = logging.getLogger("objstore.container-mover")


@dataclass(frozen=True, slots=True)
class MoveJob(PassJob):
    """A linked database. `device_id` is its drive's id in the container ring."""

    device_id: int
    location: Location


@dataclass(slots=True)
class _Work:
    """What this daemon knows of one move.

    seen_s: The monotonic time at which the scan's record was first read.
    progress, progress_s: The counts that remain in the source, and when they last changed.
    has_taken_over: Whether this node works until the move ends, although an earlier primary responds.
    """

    scan: MoveScan
    seen_s: float
    progress: tuple[int, int] = (-1, -1)
    progress_s: float = 0.0
    has_taken_over: bool = False
    problem: str = ""


@dataclass(slots=True)
class ContainerMover(Pass[MoveJob]):
    """The Pass of objstore-container-mover.

    addresses, port: They identify this node's drives in the container ring.
    peers: A client of the container servers.
    """

    settings: ContainerMoverSettings
    devices: Devices
    databases: Databases
    ring: Callable[[], Ring]
    addresses: frozenset[str]
    port: int
    client: InternalClient
    peers: NodeClient
    policies: Policies
    clock: Clock
    name: str = "container-mover"
    _work: dict[str, _Work] = field(default_factory=dict, init=False)
    _reports: dict[str, MoveReport] = field(default_factory=dict, init=False)
    _has_reported: bool = field(default=True, init=False)
    _pacer: Pacer = field(init=False)

    def __post_init__(self) -> None:
        self._pacer = Pacer(self.settings.bytes_per_second)

    def jobs(self, scope: PassScope) -> Iterator[MoveJob]:
        for name, device in sorted(local_devices(self.ring(), self.addresses, self.port).items()):
            if scope.has_device(name):
                try:
                    found = list(sync_links.linked(self.devices.path(name), sync_links.MOVING_CONTAINERS))
                except OSError, DeviceUnavailable:
                    continue  # The replicator reports the drive, and other primaries do its work.
                for location in found:
                    if location.partition.isdigit() and scope.has_partition(int(location.partition)):
                        yield MoveJob(f"{name}/{location.partition}/{location.hash}", name, device.id, location)

    def run(self, job: MoveJob) -> Counts:
        counts: Counter[str] = Counter()
        try:
            names = self._names(job)
            until_s = green.monotonic() + JOB_S
            while names is not None and self._advance(job, *names, lambda: green.monotonic() < until_s, counts):
                pass
        except (DomainError, ListingFailed) as error:
            _log.warning("job=%s problem=%r: the move has not advanced", job.key, str(error))
            counts[FAILURES] += 1
        return counts

    def finished(self, report: PassReport) -> Mapping[str, object]:
        """Returns the moves that this node has worked on, for `objstore status`."""
        reports, self._reports = self._reports, {}
        is_needed, self._has_reported = bool(reports) or self._has_reported, bool(reports)
        return {BUCKET_MOVES: [each._asdict() for each in reports.values()]} if is_needed else {}

    def _names(self, job: MoveJob) -> tuple[str, str] | None:
        """Returns the account and the container, or None after removing a link that is no longer needed."""
        database = Database(self.databases, job.location)
        try:
            info = ContainerBroker(database).info(fresh=False)
        except NotFound:
            info = None
        move = None if info is None else move_in(info.metadata)
        if info is not None and move is not None and move.is_running:
            return info.account, info.container
        sync_links.update_move_link(database, "")
        self._work.pop(job.key, None)
        return None

    def _advance(
        self, job: MoveJob, account: str, container: str, has_time: Callable[[], bool], counts: Counter[str]
    ) -> bool:
        """Works on the current phase. Returns whether that has ended, and the next one can begin at once."""
        environ = self.client.services()
        moves: MoveService = environ[MOVES]
        seen = moves.read(environ, account, container)
        move = seen.info.move
        self._reports.pop(job.key, None)
        if move is None or not move.is_running:
            return False
        work = self._work.get(job.key)
        if work is None or work.scan.move != move:
            scan, has_taken_over = MoveScan(self.client, account, container, move), bool(work and work.has_taken_over)
            work = self._work[job.key] = _Work(scan, green.monotonic(), has_taken_over=has_taken_over)
        if not self._is_responsible(job, work, seen):
            return False
        self._reports[job.key] = self._report(work, seen)
        have_hidden_arrived = is_reserved(container) or moves.direct_hidden(environ, account, container, move.target)
        if move.phase is MovePhase.CLOSING:
            self._await_grace(work)
        if move.phase is not MovePhase.ANNOUNCED and not self._scan(work, has_time, counts):
            self._reports[job.key] = self._report(work, moves.read(environ, account, container))
            return False
        if move.phase is MovePhase.CLOSING and not have_hidden_arrived:
            return False
        self._await_grace(work)
        moves.store(environ, account, container, seen, move.advanced())
        _log.info(
            "account=%r container=%r from=%d to=%d phase=%s: the phase has ended",
            account, container, move.source, move.target, move.phase.value,
        )  # fmt: skip
        counts["phases"] += 1
        return has_time()

    def _await_grace(self, work: _Work) -> None:
        """Waits until the leases of the previous record have expired, and its requests have had time to end."""
        green.sleep(max(0.0, work.seen_s + self.settings.grace_seconds - green.monotonic()))

    def _scan(self, work: _Work, has_time: Callable[[], bool], counts: Counter[str]) -> bool:
        """Continues the scan. Returns whether it has visited all rows without a failure."""
        scan = work.scan
        scan.advance(self.settings.object_concurrency, self._pacer, has_time, counts)
        work.problem = scan.problem or work.problem
        if scan.is_finished and scan.problem:
            work.scan = MoveScan(self.client, scan.account, scan.container, scan.move)
        return work.scan.is_finished

    def _is_responsible(self, job: MoveJob, work: _Work, seen: StoredRecord) -> bool:
        scan, now_s = work.scan, green.monotonic()
        progress = seen.usage.get(scan.move.source, (0, 0))
        if progress != work.progress:
            work.progress, work.progress_s = progress, now_s
        ring = self.ring()
        partition = ring.partition(bytes.fromhex(job.location.hash))
        primaries = ring.primaries(partition)
        position = next((index for index, node in enumerate(primaries) if node.id == job.device_id), len(primaries))
        work.has_taken_over = work.has_taken_over or now_s - work.progress_s >= position * TAKEOVER_S
        if work.has_taken_over:
            return True
        path = quoted(f"/{partition}/{scan.account}/{scan.container}")
        replies = (self.peers.request(node, "HEAD", path) for node in primaries[:position])
        return not any(isinstance(each, Reply) and decode(each.status, each.headers).is_moving for each in replies)

    def _report(self, work: _Work, seen: StoredRecord) -> MoveReport:
        scan, move = work.scan, work.scan.move
        source, target = (getattr(self.policies.by_index(index), "name", str(index)) for index in move.policies)
        left, now_s = seen.usage.get(move.source, (0, 0)), self.clock.now().seconds
        return MoveReport(scan.account, scan.container, source, target, move.phase.value, *left, work.problem, now_s)


@reads(ContainerMoverSettings)
def factory(context: DaemonContext[ContainerMoverSettings]) -> ContainerMover:
    """Creates the pass. Raises ConfigError."""
    ring = ReloadingRing(context.cluster.swift_dir / "container.ring.gz")
    ip, port = context.address
    timeouts = RecentTimeouts(context.clock.monotonic)
    return ContainerMover(
        context.settings,
        context.devices,
        Databases(KIND, _log, idle_connections=IDLE_CONNECTIONS_PER_PASS),
        lambda: ring.current,
        local_addresses(ip),
        port,
        InternalClient(context.pipeline(""), "objstore container-mover"),
        NodeClient(
            "container-mover",
            _PEER_TIMEOUTS,
            ConnectionPool(current_identity()),
            headers=OF_A_DAEMON,
            unresponsive=timeouts,
        ),
        context.cluster.policies,
        context.clock,
    )
