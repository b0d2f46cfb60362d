"""The account-reaper, which empties deleted accounts: first their objects, then their containers.

A job deletes a share of one container's objects, and the container itself once it is empty. Each step is an ordinary
DELETE with the current time, so repeating it is harmless, and an unavailable node receives it by replication. Work that
fails, because a node is down or a container has new objects, waits for the next pass. The replicators remove the
databases. A sharded container is emptied shard by shard. See doc/formats/servers.md.

One replica's record only creates the jobs. They delete nothing unless a majority of the account's replicas reports the
deletion too (backend/peers/deletion_proof.py).

The reaper does not use the proxy, so it runs the removal check itself (proxy/authz/removal.py). It needs no conditional
write, because clients cannot change the objects of a deleted account. A protected object keeps its container, and the
parts of multipart uploads stay until their guarded bucket is gone.
"""

import logging
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import NamedTuple

from objstore.backend.consistency.quorum import majority
from objstore.backend.daemon.context import DaemonContext
from objstore.backend.daemon.pass_ import FAILURES, Counts, Pass, PassJob, PassReport, PassScope
from objstore.backend.peers.direct_client import DirectClient, NamePage
from objstore.backend.peers.shard_lookup import ShardsUnknown
from objstore.core.existence import Existence
from objstore.core.hashing import HashSecrets
from objstore.core.http.headers import title
from objstore.core.info import ContainerInfo
from objstore.core.names import VERSIONS_PREFIX
from objstore.core.policy import Policies, Policy
from objstore.core.uploads import bucket_of
from objstore.core.wire.account_update import OVERRIDE_DELETED
from objstore.core.wire.container_info import decode
from objstore.core.wire.object_lock import CHECKED
from objstore.core.wire.object_read import OPEN_EXPIRED
from objstore.core.wire.request import of_policy
from objstore.core.wire.update_targets import ACCOUNT, CONTAINER, encode, of_shard, targets_of
from objstore.http.client.peer_identity import current_identity
from objstore.http.status import HTTPStatus, is_success
from objstore.jobs.reap.account_plan import is_reaped_locally, targets_for_replica
from objstore.jobs.reap.account_settings import AccountReaperSettings
from objstore.jobs.reap.local_accounts import UnreadableAccountJob, jobs_of_accounts
from objstore.proxy.authz.removal import ObjectRemoval, check_removal, is_guarded
from objstore.ring.model import ReplicaLocation, Ring
from objstore.ring.reload import ReloadingRing
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.runtime.config.settings import reads
from objstore.runtime.confirmed_time import confirmed_s
from objstore.runtime.disk.devices import Devices
from objstore.runtime.net.interfaces import local_addresses
from objstore.storage.db.account.reaper_queries import DeletedAccount, containers_of, deleted_account
from objstore.storage.db.location import Location
from objstore.storage.db.scanner import DatabaseScanner

OBJECTS_PER_JOB = 10_000
JOBS_PER_CONTAINER = 10_000
"""The limit for one pass. A larger container needs further passes."""
PAGES_PER_JOB = 100
OBJECTS_AT_ONCE = 8

Rings = Callable[[str], Ring]
"""Returns a ring by its name. The names of object rings come from core.policy.Policy.ring_name."""

_log = logging.getLogger("objstore.account-reaper")


@dataclass(frozen=True, slots=True)
class ReapContainerJob(PassJob):
    """A job that deletes objects of one container. `overdue_s` is the time since the account became due for reaping."""

    account: str
    container: str
    overdue_s: float


class _Names(NamedTuple):
    """Names to delete from the policies with these indexes. `database` has their rows, as account/container."""

    database: str
    names: Sequence[str]
    policies: Sequence[int]


@dataclass(slots=True)
class _Progress:
    """The progress of one container in this pass, shared by its jobs.

    databases: The container and those of its shards that are known, as account/container.
    position, marker: The index of the database that is being listed, and the last name that it has listed.
    root: The latest page of the container itself, which states the policies of all its shards.
    is_clean: No request has failed so far.
    at_work: The number of jobs that are deleting a page of objects.
    """

    databases: list[str]
    position: int = 0
    marker: str = ""
    root: NamePage = NamePage((), 0, False)
    is_listed: bool = False
    is_clean: bool = True
    at_work: int = 0
    turn: green.Semaphore = field(default_factory=lambda: green.Semaphore(1))


@dataclass(slots=True)
class AccountReaper(Pass[ReapContainerJob | UnreadableAccountJob]):
    """The Pass of the account-reaper.

    addresses, port: They identify this node's drives in the account ring.
    warn_after_s: A warning is logged for an account that is still not empty this long after it became due.
    """

    devices: Devices
    rings: Rings
    addresses: frozenset[str]
    port: int
    secrets: HashSecrets
    policies: Policies
    peers: DirectClient
    clock: Clock
    delay_s: float = 0.0
    warn_after_s: float = 2_592_000.0
    name: str = "account-reaper"
    _progress: dict[tuple[str, str], _Progress] = field(default_factory=dict, init=False)
    _existence: dict[str, Existence] = field(default_factory=dict, init=False)
    _deleted: DatabaseScanner[DeletedAccount | None] = field(init=False)

    def __post_init__(self) -> None:
        self._deleted = DatabaseScanner(deleted_account, self.clock)

    # Finding jobs

    def jobs(self, scope: PassScope) -> Iterator[ReapContainerJob | UnreadableAccountJob]:
        self._progress, self._existence = {}, {}
        ring = self.rings("account")
        return jobs_of_accounts(
            self.devices, ring, self.addresses, self.port, scope, self._jobs_in, self._deleted.matches
        )

    def _jobs_in(self, location: Location, device: str, index: int, primary_count: int) -> Iterator[ReapContainerJob]:
        found = deleted_account(location)
        if found is None:
            return
        overdue_s = confirmed_s(self.clock.now().seconds) - found.since.seconds - self.delay_s
        if overdue_s < 0:
            return
        for container, count in containers_of(location):
            if is_reaped_locally(container, index, primary_count, overdue_s):
                base = f"{device}/{found.account}/{container}"
                for number in range(min(1 + max(count, 0) // OBJECTS_PER_JOB, JOBS_PER_CONTAINER)):
                    yield ReapContainerJob(f"{base}#{number}", device, found.account, container, overdue_s)

    # Running jobs

    def run(self, job: ReapContainerJob | UnreadableAccountJob) -> Counts:
        if isinstance(job, UnreadableAccountJob):
            _log.error("job=%s problem=%s: the account could not be read", job.key, job.reason)
            return {FAILURES: 1}
        if not self._is_proven_deleted(job.account):
            return {"containers_remaining": 1, FAILURES: 1}
        counts: Counter[str] = Counter()
        progress = self._progress.setdefault(
            (job.account, job.container), _Progress([f"{job.account}/{job.container}"])
        )
        done = 0
        for _ in range(PAGES_PER_JOB):
            if done >= OBJECTS_PER_JOB or (page := self._next_page(job, progress, counts)) is None:
                break
            done += len(page.names)
            self._delete_all(job, page, progress, counts)
        return dict(counts)

    def finished(self, report: PassReport) -> Mapping[str, object]:
        """Returns no recon values, like Swift's reaper. `objstore status` shows the counts."""
        return {}

    def _is_proven_deleted(self, account: str) -> bool:
        """Returns whether a majority has the account's deletion. The replicas are queried once in each pass."""
        if account not in self._existence:
            found = self.peers.account_existence(self.rings("account"), self.secrets, account)
            self._existence[account] = found
            if found is not Existence.DELETED:
                why = "this replica is marked deleted, but no majority confirms that; nothing is deleted"
                _log.warning("account=%r existence=%s: %s", account, found.name.lower(), why)
        return self._existence[account] is Existence.DELETED

    def _next_page(self, job: ReapContainerJob, progress: _Progress, counts: Counter[str]) -> _Names | None:
        """Returns the next page to delete, or None at the end of the listing. The last job deletes the container."""
        with progress.turn:
            if progress.is_listed:
                return None
            while progress.position < len(progress.databases) or self._find_shards(progress):
                database = progress.databases[progress.position]
                page = self._page(database, progress.marker, None)
                if page is None:
                    progress.is_clean = False
                elif not progress.position:
                    progress.root = page
                if page is not None and page.names:
                    progress.marker = page.names[-1]
                    progress.at_work += 1
                    return _Names(database, page.names, progress.root.policies)
                progress.position, progress.marker = progress.position + 1, ""
            progress.is_listed = True
        if not progress.at_work:
            self._finish(job, progress, counts)
        return None

    def _find_shards(self, progress: _Progress) -> bool:
        """Adds the shards that are not known yet, also those of a recent split. Returns whether there are any."""
        known = progress.databases
        try:
            shards = (
                self.peers.shards(self.rings("container"), self.secrets, known[0]) if progress.root.is_sharded else ()
            )
        except ShardsUnknown:
            progress.is_clean = False
            return False
        known += [each for each in shards if each not in known]
        return progress.position < len(known)

    def _delete_all(self, job: ReapContainerJob, page: _Names, progress: _Progress, counts: Counter[str]) -> None:
        failed = self._delete_objects(job, page, counts)
        progress.is_clean = progress.is_clean and not failed
        progress.at_work -= 1
        if progress.is_listed and not progress.at_work:
            self._finish(job, progress, counts)

    def _finish(self, job: ReapContainerJob, progress: _Progress, counts: Counter[str]) -> None:
        """Deletes the container after its listing is exhausted, together with any objects in other policies."""
        if not progress.is_clean:
            self._note_remaining(job, counts)
            return
        statuses = self._delete_container(job)
        if HTTPStatus.CONFLICT in statuses and self._reap_other_policies(job, counts):
            statuses = self._delete_container(job)
        if all(is_success(status) or status == HTTPStatus.NOT_FOUND for status in statuses):
            counts["containers_deleted"] += 1
            counts["success"] += 1
        else:
            _log.info(
                "account=%r container=%r statuses=%s: the container is not deleted yet",
                job.account,
                job.container,
                statuses,
            )
            self._note_remaining(job, counts)

    def _note_remaining(self, job: ReapContainerJob, counts: Counter[str]) -> None:
        counts["containers_remaining"] += 1
        counts[FAILURES] += 1
        if job.overdue_s >= self.warn_after_s:
            _log.warning(
                "account=%r container=%r overdue_s=%d: a deleted account is still not empty",
                job.account, job.container, job.overdue_s,
            )  # fmt: skip

    def _reap_other_policies(self, job: ReapContainerJob, counts: Counter[str]) -> bool:
        """Deletes objects that are stored with another policy than the container's. Returns whether there were any."""
        found, root = 0, f"{job.account}/{job.container}"
        for policy in self.policies:
            marker = ""
            for _ in range(PAGES_PER_JOB):
                page = self._page(root, marker, policy.index)
                if page is None or not page.names:
                    break
                found += len(page.names)
                self._delete_objects(job, _Names(root, page.names, (policy.index,)), counts)
                marker = page.names[-1]
        return found > 0

    def _page(self, database: str, marker: str, policy_index: int | None) -> NamePage | None:
        """Returns a page from the first replica that has the container.

        The page is empty if no replica has it and at least one responded with 404. Otherwise the result is None.
        """
        account, container = database.split("/")
        nodes, partition = self._primaries_of("container", account, container)
        empty_page = None
        for node in nodes:
            response = self.peers.page(node, partition, account, container, marker, policy_index)
            if isinstance(response, NamePage):
                return response
            if response == HTTPStatus.NOT_FOUND:
                empty_page = NamePage((), 0, False)
        return empty_page

    def _delete_objects(self, job: ReapContainerJob, page: _Names, counts: Counter[str]) -> int:
        """Deletes objects concurrently. Returns how many of them were not deleted on a majority of their replicas."""
        database, names, indexes = page
        policies = [policy for index in indexes if (policy := self.policies.by_index(index)) is not None]
        if len(policies) < len(indexes):
            _log.error(
                "account=%r container=%r policy=%d: unknown storage policy", job.account, job.container, indexes[-1]
            )
            return len(names)
        guarded = self._guarded_infos(job.account, job.container)
        if guarded is None or self._may_hold_protected_parts(job):
            counts["objects_remaining"] += len(names)
            return len(names)
        waiting = iter(names)
        failed = 0

        def work() -> None:
            nonlocal failed
            for name in waiting:
                may_go = not guarded or all(self._may_remove(job, name, each, guarded) for each in policies)
                is_gone = may_go and all(
                    [self._delete_object(job, database, name, each, is_checked=bool(guarded)) for each in policies]
                )
                counts["objects_deleted" if is_gone else "objects_remaining"] += 1
                failed += not is_gone

        tasks = [green.spawn(work) for _ in range(min(OBJECTS_AT_ONCE, len(names)))]
        try:
            for task in tasks:
                task.join()
        finally:
            for task in tasks:
                task.kill()
        return failed

    def _may_hold_protected_parts(self, job: ReapContainerJob) -> bool:
        """Returns whether the container has the multipart parts of a guarded bucket that may still have objects."""
        bucket = bucket_of(job.container)
        for container in () if bucket is None else (bucket, VERSIONS_PREFIX + bucket):
            infos = self._guarded_infos(job.account, container)
            if infos is None or any(info.exists for info in infos):
                return True
        return False

    def _guarded_infos(self, account: str, container: str) -> list[ContainerInfo] | None:
        """Returns the info of each replica by which the container is guarded, or None if too few have responded."""
        nodes, partition = self._primaries_of("container", account, container)
        replies = self.peers.heads(nodes, partition, f"/{account}/{container}")
        if len(replies) < majority(len(nodes)):
            return None
        infos = [decode(reply.status, reply.headers) for reply in replies]
        return [info for info in infos if is_guarded(account, container, info)]

    def _may_remove(self, job: ReapContainerJob, name: str, policy: Policy, infos: Sequence[ContainerInfo]) -> bool:
        """Returns whether every primary has responded, and none has a copy of the object that a rule protects."""
        names = job.account, job.container, name
        nodes, partition = self._primaries_of(policy.ring_name, *names)
        headers = [of_policy(policy.index), (title(OPEN_EXPIRED), "true")]
        replies = self.peers.heads(nodes, partition, "/" + "/".join(names), headers)
        copies = [reply.headers for reply in replies if reply.is_success]
        now = partial(self.peers.time_of, nodes)
        removals = (ObjectRemoval(names, info, policy.index, copy, now=now) for info in infos for copy in copies)
        return len(replies) == len(nodes) and all(check_removal(each) is None for each in removals)

    def _delete_object(
        self, job: ReapContainerJob, database: str, name: str, policy: Policy, *, is_checked: bool
    ) -> bool:
        nodes, partition = self._primaries_of(policy.ring_name, job.account, job.container, name)
        containers = targets_of(*self._primaries_of("container", *database.split("/")))
        shard = [] if database == f"{job.account}/{job.container}" else [of_shard(database)]
        timestamp = self.clock.now().internal
        statuses = [
            self.peers.delete(
                node,
                partition,
                f"/{job.account}/{job.container}/{name}",
                [
                    *encode(CONTAINER, targets_for_replica(containers, place, len(nodes))),
                    *shard,
                    of_policy(policy.index),
                    *([CHECKED] if is_checked else []),
                    ("X-Timestamp", timestamp),
                ],
            )
            for place, node in enumerate(nodes)
        ]
        gone = sum(is_success(status) or status == HTTPStatus.NOT_FOUND for status in statuses)
        return gone >= majority(len(nodes))

    def _delete_container(self, job: ReapContainerJob) -> list[int]:
        nodes, partition = self._primaries_of("container", job.account, job.container)
        accounts = targets_of(*self._primaries_of("account", job.account))
        timestamp = self.clock.now().internal
        return [
            self.peers.delete(
                node,
                partition,
                f"/{job.account}/{job.container}",
                [
                    *encode(ACCOUNT, targets_for_replica(accounts, place, len(nodes))),
                    (title(OVERRIDE_DELETED), "yes"),
                    ("X-Timestamp", timestamp),
                ],
            )
            for place, node in enumerate(nodes)
        ]

    def _primaries_of(self, ring_name: str, *names: str) -> tuple[tuple[ReplicaLocation, ...], int]:
        ring = self.rings(ring_name)
        partition = ring.partition(self.secrets.digest(*names))
        return ring.primaries(partition), partition


@reads(AccountReaperSettings)
def factory(surroundings: DaemonContext[AccountReaperSettings]) -> AccountReaper:
    settings, cluster, clock = surroundings.settings, surroundings.cluster, surroundings.clock
    names = ["account", "container", *(policy.ring_name for policy in cluster.policies)]
    reloading = {name: ReloadingRing(cluster.swift_dir / f"{name}.ring.gz") for name in names}
    for ring in reloading.values():
        assert ring.current is not None  # Loaded now, because the daemon must not start without its rings.
    ip, port = surroundings.address
    return AccountReaper(
        surroundings.devices,
        lambda name: reloading[name].current,
        local_addresses(ip),
        port,
        cluster.secrets,
        cluster.policies,
        DirectClient(
            current_identity(),
            conn_timeout_s=settings.conn_timeout,
            node_timeout_s=settings.node_timeout,
            monotonic=clock.monotonic,
        ),
        clock,
        settings.delay_reaping,
        settings.reap_warn_after,
    )
