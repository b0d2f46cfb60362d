"""The Pass of the container-copier daemon. A pass only looks for flows and reports on them; node.py does the work."""

import logging
import os
import socket
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.node_share import member, members_of, own_member
from objstore.backend.daemon.pass_ import FAILURES, Counts, Pass, PassJob, PassReport, PassScope, RestRule, all_but
from objstore.backend.daemon.replication_lags import REPLICATED_BUCKETS, ReplicationLag
from objstore.client.copying.stores import KeyLedger, Target
from objstore.client.copying.targets import open_target
from objstore.core.bucket_replication.progress import ReplicationFlow
from objstore.core.bucket_replication.status import DestinationStatus
from objstore.core.bucket_replication.targets import ReplicationTarget
from objstore.core.hashing import HashSecrets
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.copier.node import CopierNode, FlowWorker
from objstore.jobs.copier.settings import ContainerCopierSettings
from objstore.jobs.copier.site import SiteTarget
from objstore.proxy.bucket_replication.state import ReplicationUnavailable
from objstore.proxy.object_layer.replicas.source import SOURCE_FILTERS
from objstore.ring.model import Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.runtime.config.settings import reads
from objstore.runtime.config.site import SiteFile
from objstore.runtime.net.interfaces import local_addresses
from objstore.storage.db.location import CONTAINERS, Location

COORDINATE_S = 2.0
"""The time between two readings of the registry, while there are flows."""
_PLACES_MAX = 10_000
_log = logging.getLogger("objstore.container-copier")


def connect(target: ReplicationTarget, flow: ReplicationFlow, ledger: KeyLedger) -> Target:
    return open_target(target, flow.target_bucket, ledger)


@dataclass(frozen=True, slots=True)
class ReplicaPlaces:
    """The BucketPlaces of the node with this name, whose drives are under `root`."""

    name: str
    root: str
    ring: Callable[[], Ring]
    secrets: HashSecrets
    _known: dict[tuple[str, str], tuple[Ring, dict[str, Location]]] = field(
        default_factory=dict, init=False, repr=False, compare=False
    )

    def nodes_with(self, flow: ReplicationFlow) -> Collection[str]:
        return self._replicas(flow)

    def signature(self, flow: ReplicationFlow) -> object:
        found, location = [], self._replicas(flow).get(self.name)
        # An append to the row journal changes only the partition's directory.
        for path in (location.new_path, location.partition_path) if location else ():
            with suppress(OSError):
                found.append(os.stat(path).st_mtime_ns)
        return found

    def _replicas(self, flow: ReplicationFlow) -> dict[str, Location]:
        ring, key = self.ring(), (flow.account, flow.bucket)
        if (known := self._known.get(key)) is None or known[0] is not ring:
            if known is not None or len(self._known) >= _PLACES_MAX:
                self._known.clear()
            known = self._known[key] = ring, self._look_up(ring, self.secrets.digest(*key))
        return known[1]

    def _look_up(self, ring: Ring, digest: bytes) -> dict[str, Location]:
        partition = ring.partition(digest)
        return {
            member(*node.replication_address): Location(
                f"{self.root}/{node.name}", CONTAINERS, str(partition), digest.hex()
            )
            for node in ring.primaries(partition)
        }


@dataclass(slots=True)
class ContainerCopier(Pass[PassJob]):
    """The Pass of objstore-container-copier. `build` creates the node, on the event loop."""

    settings: ContainerCopierSettings
    build: Callable[[], CopierNode]
    clock: Clock
    name: str = "container-copier"
    rest_rule = RestRule(all_but("checks"))
    _node: CopierNode | None = field(default=None, init=False)
    _coordinating: green.Task | None = field(default=None, init=False)
    _lags: list[ReplicationLag] = field(default_factory=list, init=False)
    _has_reported: bool = field(default=True, init=False)

    def jobs(self, scope: PassScope) -> Iterator[PassJob]:
        yield PassJob("buckets", "")

    def run(self, job: PassJob) -> Counts:
        # A pass that counts only failures would be retried with a growing delay.
        counts = Counter({"checks": 1})
        node = self._node = self._node or self.build()
        try:
            if (self._coordinating is None or self._coordinating.is_done) and node.coordinate():
                self._coordinating = green.spawn(self._coordinate, node)
                self._await_rest(node)
            leading = [worker for worker in node.workers.values() if worker.upkeep and not worker.is_replaced]
            self._lags = [self._lag(each) for each in leading if each.copier.rules and each.copier.rules.rules]
        except ReplicationUnavailable as error:
            _log.warning("problem=%r: the state of replication cannot be read; will retry", str(error))
            counts[FAILURES] += 1
        # The heartbeats and recovery points of flows are written all the time, so such a cluster never rests.
        counts["following"] = self._coordinating is not None and not self._coordinating.is_done
        counts.update(node.context.counts)
        node.context.counts.clear()
        return +counts

    def finished(self, report: PassReport) -> Mapping[str, object]:
        """Returns the lags of this node's flows, for metrics and `objstore status`."""
        is_needed, self._has_reported = bool(self._lags) or self._has_reported, bool(self._lags)
        return {REPLICATED_BUCKETS: [each._asdict() for each in self._lags]} if is_needed else {}

    def _coordinate(self, node: CopierNode) -> None:
        """Runs while there are flows."""
        while True:
            green.sleep(min(COORDINATE_S, self.settings.takeover_time / 5))
            try:
                if not node.coordinate(is_routine=True):
                    return
            except ReplicationUnavailable:
                node.context.counts[FAILURES] += 1
            except Exception:  # The job boundary. The next pass starts this thread again.
                _log.exception("unexpected error in the division of the buckets")
                return

    def _await_rest(self, node: CopierNode) -> None:
        """With --once there is no later pass, so new flows get one interval to catch up."""
        until_s = self.clock.monotonic() + self.settings.interval
        while self.clock.monotonic() < until_s and not all(each.is_at_rest for each in node.workers.values()):
            green.sleep(0.1)

    def _lag(self, worker: FlowWorker) -> ReplicationLag:
        flow = worker.copier.flow
        status = DestinationStatus(flow.destination) if worker.is_at_rest else worker.copier.replication.status_of(flow)
        return ReplicationLag(
            f"{flow.account}/{flow.bucket}",
            str(flow.destination),
            status.pending_count,
            status.pending_bytes,
            status.failed_count,
            0.0 if status.is_paused else status.behind_s,
            status.error or next((each.reason for each in status.failures), ""),
            self.clock.now().seconds,
        )


@reads(ContainerCopierSettings)
def factory(context: DaemonContext[ContainerCopierSettings]) -> ContainerCopier:
    """Creates the pass. Raises ConfigError."""
    settings, cluster, (ip, port) = context.settings, context.cluster, context.address
    ring = ReloadingRing(cluster.swift_dir / "container.ring.gz")
    pipeline = context.pipeline(settings.internal_client_conf_path, SOURCE_FILTERS, decrypts=True)

    client, site = InternalClient(pipeline, "objstore container-copier"), SiteFile(cluster.swift_dir)

    def connect_any(target: ReplicationTarget, flow: ReplicationFlow, ledger: KeyLedger) -> Target:
        return SiteTarget(target, flow, client.services(), site) if target.is_site else connect(target, flow, ledger)

    def build() -> CopierNode:
        name = own_member(members_of(ring.current), local_addresses(ip), port) or f"{socket.gethostname()}:{port}"
        places = ReplicaPlaces(name, context.devices.root, lambda: ring.current, cluster.secrets)
        node = CopierNode(name, settings, client, connect_any, places)
        if (with_users := context.user_pipeline) is not None:
            node.context.auth = cache(lambda: InternalClient(with_users(), name).services())
        return node

    return ContainerCopier(settings, build, context.clock)
