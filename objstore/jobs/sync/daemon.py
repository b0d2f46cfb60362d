"""The container-sync daemon, which copies the objects of containers with X-Container-Sync-To and -Key to other
clusters.

Each drive has a directory of links to these containers (storage/db/container/sync_links.py), and each link is one job.
Only primaries sync, each from its own database. container.py describes the work for one container, and row.py the work
for one row. The shards of a container are synced like containers (shards.py).

The only local changes are to the two sync points, and the removal of the link of a container that is no longer synced.
See doc/formats/names.md, doc/formats/databases.md and doc/formats/servers.md.
"""

import logging
from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass, field

from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.pass_ import FAILURES, Counts, Pass, PassJob, PassReport, PassScope
from objstore.core.errors import BadRequest, DeviceUnavailable, DomainError, NotFound
from objstore.core.hashing import HashSecrets
from objstore.core.sync_realms import Realms
from objstore.core.timestamp import Timestamp
from objstore.core.wire.shard_range import IN_USE
from objstore.http.client.external import ServiceClient
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.sync.container import ContainerSyncRun, SyncShare
from objstore.jobs.sync.peer import RemoteCluster, RowSyncStatus
from objstore.jobs.sync.progress import SyncProgressCache
from objstore.jobs.sync.row import RowSync
from objstore.jobs.sync.settings import ContainerSyncDaemonSettings
from objstore.jobs.sync.shards import mark_shards, root_settings
from objstore.jobs.sync.target import SyncTarget
from objstore.ring.local import local_devices
from objstore.ring.model import Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime.clock import Clock
from objstore.runtime.config.settings import reads
from objstore.runtime.config.sync_realms import LiveRealms
from objstore.runtime.disk.devices import Devices
from objstore.runtime.net.interfaces import local_addresses
from objstore.storage.db.connection import IDLE_CONNECTIONS_PER_PASS
from objstore.storage.db.container.broker import KIND, ContainerBroker
from objstore.storage.db.container.shards import is_root
from objstore.storage.db.container.sync_links import linked
from objstore.storage.db.container.sync_rows import ContainerSyncState, removal_before, sync_state
from objstore.storage.db.database import Database, Databases
from objstore.storage.db.location import Location

_SUPPRESSION_S = 60.0
"""The longest time for which an unreachable cluster is skipped. The interval between passes applies if it is
shorter."""
_FILTERS = ("slo", "symlink")
"""Without these filters, manifests and links could not be read in a form that can be sent to another cluster."""
_log = logging.getLogger("objstore.container-sync")


@dataclass(frozen=True, slots=True)
class SyncContainer(PassJob):
    location: Location


@dataclass(frozen=True, slots=True)
class UnreadableSyncLinksJob(PassJob):
    reason: str


SyncJob = SyncContainer | UnreadableSyncLinksJob
ShareOf = Callable[[str, str], SyncShare | None]
"""Returns the share of a drive in a partition, or None if the drive is a handoff."""


@dataclass(slots=True)
class ContainerSyncDaemon(Pass[SyncJob]):
    """The Pass of objstore-container-sync.

    realms: Returns the current realms.
    client: The pipeline that reads local objects.
    is_misplaced: Returns whether the replicator has yet to move a database to the ring's partition power.
    """

    settings: ContainerSyncDaemonSettings
    devices: Devices
    databases: Databases
    secrets: HashSecrets
    realms: Callable[[], Realms]
    share_of: ShareOf
    peer: RemoteCluster
    client: InternalClient
    clock: Clock
    memory: SyncProgressCache = field(default_factory=SyncProgressCache)
    name: str = "container-sync"
    is_misplaced: Callable[[Location], bool] = lambda location: False
    _suppressed_until: dict[str, float] = field(default_factory=dict, init=False)

    # Finding jobs

    def jobs(self, scope: PassScope) -> Iterator[SyncJob]:
        for device in self.devices.all_names():
            if scope.has_device(device):
                yield from self._jobs_of(device, scope)

    def _jobs_of(self, device: str, scope: PassScope) -> Iterator[SyncJob]:
        try:
            for location in linked(self.devices.path(device)):
                if location.partition.isdigit() and scope.has_partition(int(location.partition)):
                    yield SyncContainer(f"{device}/{location.partition}/{location.hash}", device, location)
        except (OSError, DeviceUnavailable) as error:
            yield UnreadableSyncLinksJob(f"{device}/sync_containers", device, str(error))

    # Running jobs

    def run(self, job: SyncJob) -> Counts:
        if isinstance(job, UnreadableSyncLinksJob):
            _log.error("device=%s error=%r: the drive's synced containers cannot be listed", job.device, job.reason)
            return {FAILURES: 1}
        try:
            return self._sync(job)
        except DomainError as error:
            _log.warning("container=%s error=%r: not synced", job.key, error)
            return {FAILURES: 1}

    def finished(self, report: PassReport) -> Mapping[str, object]:
        self.memory.tidy()
        return {}

    def _sync(self, job: SyncContainer) -> Counts:
        broker = ContainerBroker(Database(self.databases, job.location))
        try:
            found = broker.state()
        except NotFound:
            broker.update_sync_link()
            return {"no_container": 1}
        state = sync_state(found.info)
        if state is None:
            broker.update_sync_link()
            return {"not_synced": 1}
        if self.secrets.hash_path(found.info.account, found.info.container) != job.location.hash:
            _log.error("container=%s name=%r: the database's path does not match its name", job.key, found.info.path)
            return {FAILURES: 1}
        share = None if self.is_misplaced(job.location) else self.share_of(job.device, job.location.partition)
        if share is None:
            return {"handoffs": 1}
        settings = (state.target, state.key) if is_root(found.info) else root_settings(self.client, found.info)
        if settings is None:
            return {"not_synced": 1}
        if found.layout:
            mark_shards(self.client, [each.name for each in broker.shard_ranges()[0] if each.state in IN_USE], state)
        try:
            target = SyncTarget.of(*settings, self.realms(), self.settings.allowed_sync_hosts)
        except BadRequest as error:
            _log.warning("container=%r reason=%r: cannot be synced", found.info.path, error.reason)
            return {FAILURES: 1}
        return self._sync_rows(broker, state, share, target)

    def _sync_rows(
        self, broker: ContainerBroker, state: ContainerSyncState, share: SyncShare, target: SyncTarget
    ) -> Counts:
        began = self.clock.monotonic()
        if self._suppressed_until.get(target.root, began) > began:
            return {"suppressed": 1}
        limits_s = {1: self.settings.container_time / 2, 2: self.settings.container_time}

        def last_removal(key: str, row_id: int) -> Timestamp:
            return broker.database.read(lambda connection: removal_before(connection, key, row_id))

        sync_run = ContainerSyncRun(
            broker,
            state,
            share,
            self.memory.of(state.info.id, state.since),
            RowSync(self.client, self.peer, target, state.info, last_removal).bring,
            self.settings.sync_row_concurrency,
            lambda step: self.clock.monotonic() - began < limits_s[step],
        )
        counts = sync_run.run()
        if sync_run.ended_by is not None:
            _log.warning(
                "container=%r target=%s reason=%r: sync postponed", state.info.path, target.url, sync_run.ended_by.why
            )
            if sync_run.ended_by.verdict is RowSyncStatus.AWAY:
                self._suppress(target.root)
        return {"synced": 1, **counts}

    def _suppress(self, root: str) -> None:
        now = self.clock.monotonic()
        self._suppressed_until = {known: until for known, until in self._suppressed_until.items() if until > now}
        self._suppressed_until[root] = now + min(_SUPPRESSION_S, self.settings.interval)


@reads(ContainerSyncDaemonSettings)
def factory(surroundings: DaemonContext[ContainerSyncDaemonSettings]) -> ContainerSyncDaemon:
    """Creates the pass. Raises ConfigError."""
    settings, cluster = surroundings.settings, surroundings.cluster
    databases = Databases(KIND, _log, idle_connections=IDLE_CONNECTIONS_PER_PASS)
    ring = ReloadingRing(cluster.swift_dir / "container.ring.gz")
    ip, port = surroundings.address
    addresses = local_addresses(ip)
    realms = LiveRealms(cluster.swift_dir)
    clients = [
        ServiceClient(
            trust=settings.trust,
            proxy=proxy,
            connect_timeout_s=settings.conn_timeout,
            timeout_s=settings.node_timeout,
        )
        for proxy in settings.sync_proxy or (None,)
    ]
    return ContainerSyncDaemon(
        settings,
        surroundings.devices,
        databases,
        cluster.secrets,
        lambda: realms.current,
        lambda device, partition: sync_share_of(ring.current, addresses, port, device, partition),
        RemoteCluster(clients),
        InternalClient(
            surroundings.pipeline(settings.internal_client_conf_path, _FILTERS, decrypts=True),
            "objstore container-sync",
        ),
        surroundings.clock,
        is_misplaced=lambda location: location.is_of_other_power(ring.current.part_power),
    )


def sync_share_of(ring: Ring, addresses: Collection[str], port: int, device: str, partition: str) -> SyncShare | None:
    """Returns a local drive's position among the primaries of a partition, or None if it is not a primary."""
    here = local_devices(ring, addresses, port).get(device)
    number = int(partition)
    if here is None or number >= ring.partition_count:
        return None
    nodes = ring.primaries(number)
    for index, node in enumerate(nodes):
        if node.id == here.id:
            return SyncShare(index, len(nodes))
    return None
