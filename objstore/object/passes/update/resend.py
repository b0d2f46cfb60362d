"""Sends the row of every change to its container a second time, within one interval of the change.

A row is lost with a drive if only that drive knew it, as an async pending or in its replica of the database. The object
would then never be listed, or a deleted one would stay in the listing. Replication brings every change to the first
primary of its partition, so that drive alone resends the rows. A row that the container has changes nothing there.

The partitions take turns, evenly spread over the interval. A file in the recon cache has the end of the last turn.
"""

import logging
from collections import defaultdict
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from objstore.backend.consistency.quorum import majority
from objstore.backend.daemon.audit_record import DAY_S
from objstore.backend.daemon.pass_ import FAILURES, Counts, PassJob
from objstore.backend.peers.container_rows import ContainerRows
from objstore.backend.peers.node_client import NodeClient, Reply
from objstore.backend.peers.shard_lookup import ShardLookup, ShardsUnknown
from objstore.core.entries import entry_id
from objstore.core.errors import BadRequest
from objstore.core.hashing import HashSecrets
from objstore.core.names import quoted
from objstore.core.wire import container_info
from objstore.core.wire.container_change import is_confirmed
from objstore.core.wire.container_update import ContainerUpdate, update_request
from objstore.core.wire.shard_routes import ShardRoutes
from objstore.http.status import HTTPStatus
from objstore.object.passes.local_rings import LocalServer, ObjectRings
from objstore.object.passes.update.new_versions import WITHDRAWN_WITHIN_S
from objstore.object.passes.update.unreported import UnreportedRows
from objstore.object.updates.delivery import MAX_ROWS
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime.clock import Clock
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.fs import Fs
from objstore.storage.reclaim import RECLAIM_AGE_S

TURNS = 24
"""The number of turns in one interval. Each has several partitions, so that the rows of a container share requests."""
_HELD_ROWS_MAX = 20_000
_log = logging.getLogger("objstore.object-updater")

_Groups = dict[tuple[str, int], list[ContainerUpdate]]
"""Rows by account/container and policy index."""


@dataclass(frozen=True, slots=True)
class ResendRowsJob(PassJob):
    """The turn of the partitions that are due after start_s and up to end_s, which are wall-clock times."""

    start_s: float
    end_s: float


def is_due(partition: int, count: int, start_s: float, end_s: float, interval_s: float) -> bool:
    """Returns whether a partition's time in the interval lies after start_s and up to end_s."""
    phase_s = interval_s * partition / count
    return end_s < start_s or (end_s - phase_s) // interval_s > (start_s - phase_s) // interval_s


@dataclass(slots=True)
class RowResender:
    """container_ring: Returns the current container ring."""

    interval_s: float
    recon_directory: Path
    here: LocalServer
    rings: ObjectRings
    container_ring: Callable[[], Ring]
    secrets: HashSecrets
    calls: NodeClient
    peers: ContainerRows
    clock: Clock
    _done_s: dict[str, float] = field(default_factory=dict, init=False)
    _tried_s: dict[str, float] = field(default_factory=dict, init=False)

    def job(self, device: str) -> ResendRowsJob | None:
        """Returns a drive's turn if one is due. It may block, so it must run in a native thread."""
        now_s = self.clock.now().seconds
        if device not in self._done_s:
            try:
                self._done_s[device] = float(self._file(device).read_text())
            except OSError, ValueError:
                self._record(device, now_s)
        done_s = self._done_s[device]
        if abs(now_s - self._tried_s.get(device, done_s)) < self.interval_s / TURNS:
            return None
        self._tried_s[device] = now_s
        if now_s // DAY_S > done_s // DAY_S and now_s - done_s > 2 * self.interval_s / TURNS:
            done_s = min(done_s, now_s - self.interval_s)  # An idle cluster may have no other turn today.
        return ResendRowsJob(f"{device}/resend", device, done_s, now_s)

    def run(self, job: ResendRowsJob, drive: UnreportedRows, threads: DeviceThreads) -> Counts:
        """Runs a turn. After a failure, the next turn includes it. Raises OSError or DeviceUnavailable."""
        since_ns = int((min(job.start_s, job.end_s) - self.interval_s - WITHDRAWN_WITHIN_S) * 1e9)
        groups: _Groups = {}
        counts, held = {"resent": 0, FAILURES: 0}, 0
        for policy_index, partition in self._partitions(job):
            for row in threads.run(job.device, drive.rows_since, policy_index, str(partition), since_ns):
                if entry_id(row.obj) is not None and abs(job.end_s - row.timestamp.seconds) < WITHDRAWN_WITHIN_S:
                    continue  # Its proxy may still withdraw the id. The partition's next turn includes it.
                # The container may have reclaimed a later deletion of an older object.
                if job.end_s - row.changed_at.seconds < RECLAIM_AGE_S:
                    groups.setdefault((f"{row.account}/{row.container}", row.policy_index), []).append(row)
                    held += 1
            if held >= _HELD_ROWS_MAX:
                self._flush(groups, counts)
                held = 0
        self._flush(groups, counts)
        if not counts[FAILURES]:
            threads.run(job.device, self._record, job.device, job.end_s)
        return counts

    def _partitions(self, job: ResendRowsJob) -> list[tuple[int, int]]:
        """Returns the policy index and number of each due partition whose first primary is this drive."""
        found = []
        for index, ring in self.rings.reload().items():
            own, count = self.here.id_of(ring, job.device), ring.partition_count
            led = (partition for partition, device in enumerate(ring.rows[0]) if device == own)
            found += [(index, each) for each in led if is_due(each, count, job.start_s, job.end_s, self.interval_s)]
        return found

    def _flush(self, groups: _Groups, counts: dict[str, int]) -> None:
        for (path, policy_index), rows in groups.items():
            partition, nodes = self._place(path)
            responses = self.calls.request_all(nodes, "HEAD", quoted(f"/{partition}/{path}"), [])
            replies = [each for each in responses if isinstance(each, Reply)]
            replies = [each for each in replies if each.is_success or each.status == HTTPStatus.NOT_FOUND]
            is_sent = len(replies) >= majority(len(nodes))
            if is_sent and not _takes_rows(replies, policy_index):
                continue
            if is_sent:
                infos = [container_info.decode(each.status, each.headers) for each in replies]
                rows = [row for row in rows if not any(info.has_outlived(row.admitted) for info in infos)]
                is_sent = all([self._send(*each) for each in self._by_database(replies, path, rows).items()])
            if not is_sent:
                _log.warning("container=%r: too few replicas respond, so its rows are resent later", path)
            counts["resent" if is_sent else FAILURES] += len(rows) if is_sent else 1
        groups.clear()

    def _by_database(
        self, replies: Sequence[Reply], root: str, rows: list[ContainerUpdate]
    ) -> dict[str, list[ContainerUpdate]]:
        """Groups rows by their listed database. If that is unknown, the root gets them and forwards them."""
        routes, found = ShardRoutes.of(root, "", ()), defaultdict(list)
        if any(container_info.SHARD_GENERATION in each.headers for each in replies):
            with suppress(ShardsUnknown, BadRequest):
                known = ShardLookup(self.calls, self.container_ring, self.secrets).of(root)
                routes = ShardRoutes.of(root, "", known.ranges)
        for row in rows:
            found[routes.listed_for(row.obj)].append(row)
        return found

    def _send(self, path: str, rows: Sequence[ContainerUpdate]) -> bool:
        """Returns whether a majority of the database's replicas has accepted all rows."""
        partition, nodes = self._place(path)
        needed = majority(len(nodes))
        for start in range(0, len(rows), MAX_ROWS):
            request = update_request(rows[start : start + MAX_ROWS])
            responses = [(node, self.peers.send_many(node, partition, path, *request)) for node in nodes]
            nodes = [node for node, response in responses if response is not None and response.is_success]
        return len(nodes) >= needed

    def _place(self, path: str) -> tuple[int, Sequence[ReplicaLocation]]:
        ring = self.container_ring()
        partition = ring.partition(self.secrets.digest(*path.split("/")))
        return partition, ring.primaries(partition)

    def _file(self, device: str) -> Path:
        return self.recon_directory / f"rows-{device}"

    def _record(self, device: str, done_s: float) -> None:
        self._done_s[device] = done_s
        with suppress(OSError):  # Without the file, a restart skips the turns that fall due while the daemon is down.
            Fs().replace_file(str(self._file(device)), f"{done_s:.0f}\n".encode())


def _takes_rows(replies: Sequence[Reply], policy_index: int) -> bool:
    """Returns whether rows can do no harm to a container, given its replicas' responses to a HEAD.

    They would revive it if its deletion is not confirmed. Rows of another policy would count as misplaced, and the
    reconciler would apply their deletions to the objects that a move has put into the container's policy.
    """
    known = [each for each in replies if container_info.put_at(each.headers).is_set()]
    if not known:
        return False
    put = max(container_info.put_at(each.headers) for each in known)
    deleted = max(container_info.deleted_at(each.headers) for each in known)
    if deleted > put and not is_confirmed(deleted.internal) and not all(each.is_success for each in known):
        return False
    infos = [container_info.decode(each.status, each.headers) for each in known]
    return all(info.policy_index == policy_index and not info.is_moving for info in infos)
