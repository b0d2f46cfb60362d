"""The dependencies that every handler of the proxy uses: rings, policies, replica order, error limiting and the clock.

Each worker has one instance, which is created before the fork and opens its connections on first use. A handler builds
a request and names a ring location. This module, and those that it delegates to, deal with replicas, handoffs, quorums
and timeouts. Objects are read and written through policy_types/, which builds on the requests of this module.
"""

import copy
import logging
import math
import random
from collections.abc import Collection, Iterable, Mapping, Sequence, Set
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import partial
from typing import NamedTuple, Protocol

from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.consistency.joint_quorum import replica_slots_of
from objstore.backend.consistency.quorum import majority, required_replicas
from objstore.backend.peers.exchange import BackendCaller, BackendRequest, LocalReader, Pool
from objstore.backend.peers.unresponsive import UnresponsiveServers
from objstore.core.errors import Damaged, UnknownPolicy
from objstore.core.http.headers import is_true, title
from objstore.core.names import SHARDS_PREFIX, quoted
from objstore.core.policy import ErasureScheme, Policy
from objstore.core.wire.consistency.lease import AWAITS_LONG_LEASES, LEASE_S, LESSEE, LONG_LESSEE
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.consistency.times import STRONG, TIMES, WANTS_DIGEST
from objstore.core.wire.expiry_queue import ExpiryQueue
from objstore.core.wire.incomplete import NEEDS_NO_ROWS
from objstore.http.client.peer_identity import current_identity
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.met_damage import met_damage
from objstore.proxy.server.nodes.error_limit import ErrorLimiter
from objstore.proxy.server.nodes.fault_log import FaultLog
from objstore.proxy.server.nodes.order import Key, NodeOrder, Ordering, ReadCandidates, Timings, WriteCandidates
from objstore.proxy.server.read.damaged_archives import DamagedArchives
from objstore.proxy.server.read.database_quorum import DatabaseQuorumRead, read_by_quorum
from objstore.proxy.server.read.first_response import FirstResponseRead, ReadTimeouts
from objstore.proxy.server.read.plan import ReadPlan
from objstore.proxy.server.read.primary_calls import PrimaryCallContext, PrimaryCalls
from objstore.proxy.server.settings import ProxySettings
from objstore.proxy.server.shards.route_cache import RouteCache
from objstore.proxy.server.write.replicated_write import ReplicatedWrite, WriteTimeouts
from objstore.proxy.server.write.update_targets import RequestPlan
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime.clock import Clock, UniqueTimestampClock
from objstore.runtime.concurrency.single_flight import FlightAborted, SingleFlight
from objstore.runtime.config.cluster import Cluster
from objstore.runtime.shared_memory.generations import Generations

_LOCATIONS_CACHED = 1024
REPLICATED = "replication"
"""The policy_type in which every replica is a whole copy."""
REPLICATION_FLAG = "HTTP_X_BACKEND_USE_REPLICATION_NETWORK"


class RingFile(Protocol):
    """A ring that can be replaced at run time (ring.reload.ReloadingRing)."""

    @property
    def current(self) -> Ring: ...


@dataclass(frozen=True, slots=True)
class ProxyRings:
    account: RingFile
    container: RingFile
    objects: Mapping[int, RingFile]


class RingLocation(NamedTuple):
    """The ring, partition and replica order of a name. `path` is /partition/names, percent-encoded."""

    ring: Ring
    partition: int
    order: NodeOrder
    settings: ProxySettings
    path: str
    policy_type: str = REPLICATED
    """The key of an object's reader and writer (policy_types/table.py)."""
    digest: bytes = b""
    """The hash of an object's name."""
    policy: Policy | None = None
    """The storage policy of an object."""

    @property
    def erasure(self) -> ErasureScheme:
        """The scheme of an object whose policy is erasure-coded."""
        assert self.policy is not None and self.policy.erasure is not None
        return self.policy.erasure

    @property
    def primaries(self) -> Sequence[ReplicaLocation]:
        return self.ring.primaries(self.partition)

    @property
    def members(self) -> Sequence[ReplicaLocation]:
        """The primaries, and the source of a moving replica (backend/consistency/joint_quorum.py)."""
        return self.ring.members(self.partition)

    def writing(self, *, is_strong: bool = False) -> WriteCandidates:
        """Returns the replicas for a write. is_strong forces strong consistency regardless of the policy."""
        return self.order.writing(self.ring, self.partition, needs_primaries=is_strong or self.settings.is_strong)


class Services:
    def __init__(
        self,
        cluster: Cluster,
        settings: ProxySettings,
        policy_settings: Mapping[int, ProxySettings],
        rings: ProxyRings,
        pool: Pool,
        clock: Clock,
        generations: Generations,
        logger: logging.Logger,
        finder: LocalReader | None,
    ) -> None:
        """Builds the services.

        policy_settings: The settings of the policies that have their own section, by index.
        finder: The reader of this node's drives, if local reads are possible.
        """
        self.cluster = cluster
        self.identity = current_identity()
        self.rings = rings
        self.clock = UniqueTimestampClock(clock)
        self.generations = generations
        self.logger = logger
        self.expiry_queue = ExpiryQueue(
            cluster.secrets, settings.expiring_objects_account_name, settings.expiring_objects_container_divisor
        )
        self._finder = finder
        self._policies = {policy.index: policy for policy in cluster.policies}
        self.caller = BackendCaller(pool, settings.conn_timeout, settings.lend_timeout, finder)
        self.timings = Timings(clock, settings.timing_expiry)
        self.errors = ErrorLimiter(
            settings.error_suppression_limit,
            settings.error_suppression_interval,
            clock,
            UnresponsiveServers.of(self.identity),
        )
        self.faults = FaultLog(self.errors, logger)
        self.damaged_archives = DamagedArchives(self.caller, settings.node_timeout)
        self._call_context = PrimaryCallContext(self.caller, self.faults)
        self._timed_call_context = replace(self._call_context, timings=self.timings)
        self._order = self._ordered(settings)
        self._orders = {index: self._ordered(own) for index, own in policy_settings.items()}
        self._configure(settings, policy_settings)
        self.strong_policies = self.majority_policies
        """The policies for which the configuration has strong consistency. with_majorities() does not add any."""

    def with_majorities(self) -> Services:
        """Returns services with strong consistency that share the connections and the knowledge of faults."""
        strong = copy.copy(self)
        by_policy = {index: replace(own, consistency=STRONG) for index, own in self.policy_settings.items()}
        strong._configure(replace(self.settings, consistency=STRONG), by_policy)
        if not self.settings.is_strong:
            strong.lessee_headers = [*strong.lessee_headers, (title(AWAITS_LONG_LEASES), "yes")]
        return strong

    def _configure(self, settings: ProxySettings, policy_settings: Mapping[int, ProxySettings]) -> None:
        """Sets everything that depends on the consistency."""
        self.settings = settings
        self.policy_settings = policy_settings
        self.majority_policies = frozenset(
            index for index in self._policies if settings.is_strong and policy_settings.get(index, settings).is_strong
        )
        """The policies whose objects and rows these services read and write with strong consistency."""
        self.lessee_headers: Sequence[tuple[str, str]] = ()
        """The headers of requests that read or change leased info (core/wire/consistency/lease.py)."""
        self.long_lessee_headers: Sequence[tuple[str, str]] = ()
        """The headers of requests that read a container's info without strong consistency."""
        if settings.is_strong:
            self.lessee_headers = [(title(LESSEE), str(self.generations.id))]
        else:
            self.long_lessee_headers = [(title(LONG_LESSEE), str(self.generations.id))]
        self.shard_routes = RouteCache()
        self._container_places: dict[tuple[str, str], RingLocation] = {}
        self._named: dict[tuple[bool, int], Set[int]] = {}
        """For partitions whose servers use a different ring, the IDs of the primaries in that ring."""
        self._refreshed_s: dict[str, float] = {}
        self._refreshes: SingleFlight[None] = SingleFlight()
        # The key is the object's identity, which is safe because the settings live as long as this object.
        self._read_times = {id(own): _read_times(own) for own in (settings, *policy_settings.values())}

    def _ordered(self, settings: ProxySettings) -> NodeOrder:
        key: Key | None = None
        if settings.sorting_method == "timing":
            key = self.timings.of
        elif settings.sorting_method == "affinity":
            key = settings.read_affinity.priority()
        elif self._finder is not None:
            key = _local_first(self._finder)
        ordering = Ordering(
            settings.request_node_count,
            key,
            settings.write_affinity.locality(),
            settings.write_affinity_node_count,
            settings.write_affinity_handoff_delete_count,
        )
        # Use the module rather than an instance, because its generator is reseeded in every forked worker.
        return NodeOrder(ordering, self.errors, random)

    # Ring locations

    def account_place(self, account: str) -> RingLocation:
        ring = self.rings.account.current
        partition = ring.partition(self.cluster.secrets.digest(account))
        return RingLocation(ring, partition, self._order, self.settings, f"/{partition}{quoted(f'/{account}')}")

    def container_place(self, account: str, container: str) -> RingLocation:
        ring = self.rings.container.current
        known = self._container_places.get((account, container))
        if known is not None and known.ring is ring:
            return known
        partition = ring.partition(self.cluster.secrets.digest(account, container))
        path = f"/{partition}{quoted(f'/{account}/{container}')}"
        place = RingLocation(ring, partition, self._order, self.settings, path)
        if len(self._container_places) >= _LOCATIONS_CACHED:
            self._container_places.clear()
        self._container_places[account, container] = place
        return place

    def object_place(self, policy_index: int, account: str, container: str, obj: str) -> RingLocation:
        """Returns the location of an object. Raises UnknownPolicy if the policy has no ring."""
        found = self.rings.objects.get(policy_index)
        if found is None:
            raise UnknownPolicy(str(policy_index))
        ring, policy = found.current, self._policies[policy_index]
        digest = self.cluster.secrets.digest(account, container, obj)
        partition = ring.partition(digest)
        return RingLocation(
            ring,
            partition,
            self._orders.get(policy_index, self._order),
            self.policy_settings.get(policy_index, self.settings),
            f"/{partition}{quoted(f'/{account}/{container}/{obj}')}",
            policy.policy_type,
            digest,
            policy,
        )

    # Requests

    def read(
        self, place: RingLocation, request: BackendRequest, *, answers_required: int = 1, use_replication: bool = False
    ) -> FirstResponseRead:
        """Runs a first-response read and returns it. For answers_required, see ReadPlan."""
        settings = place.settings
        primary_count = len(place.primaries)
        # If the read queries every drive, a rebalance cannot hide anything, so every 404 counts.
        queries_all = settings.request_node_count.of(primary_count) >= place.ring.device_count
        plan = ReadPlan(
            primary_count,
            answers_required=answers_required,
            forgiven=0 if queries_all else settings.rebalance_missing_suppression_count,
        )
        read = FirstResponseRead(
            self.caller,
            self.faults,
            self._read_times[id(settings)],
            request,
            plan,
            timings=self.timings if settings.sorting_method == "timing" else None,
            use_replication=use_replication,
            strong_count=primary_count if settings.is_strong else 0,
        )
        read.run(place.order.reading(place.ring, place.partition), min(max(answers_required, 1), primary_count))
        return read

    def read_database(
        self,
        place: RingLocation,
        request: BackendRequest,
        *,
        with_rows: bool = False,
        answers_required: int = 1,
        use_replication: bool = False,
    ) -> FirstResponseRead | DatabaseQuorumRead:
        """Runs a GET or HEAD of an account or container and returns the read.

        with_rows: The listed rows must be consistent too.
        answers_required: See ReadPlan. It applies only if consistency is not strong.
        """
        if place.settings.is_strong:
            # The only replica gets this header too, because without it a busy server skips its pending rows.
            request = request._replace(headers=[*request.headers, (title(WANTS_DIGEST), "yes")])
        if place.settings.is_strong and len(place.members) > 1:
            accepts_half = self.cluster.policies.has_erasure_coding
            new_calls = partial(self.primary_calls, place, request, use_replication)
            quorum_read = read_by_quorum(new_calls, with_rows=with_rows, accepts_half=accepts_half)
            self._note_primaries(place, quorum_read.voters.named)
            if not quorum_read.is_refused:
                return quorum_read
            answers_required = majority(len(place.primaries))
        return self.read(place, request, answers_required=answers_required, use_replication=use_replication)

    def note_damage(self, place: RingLocation) -> None:
        """Makes a database whose read is_damaged the cause of the request's 503."""
        met_damage.set(Damaged("The account" if place.ring is self.rings.account.current else "The bucket"))

    def counted_members(self, place: RingLocation) -> Sequence[ReplicaLocation]:
        """Returns the members of a database whose rows count.

        These are the members that its servers listed in the last read. Every lease begins with such a read.
        """
        named = self._named.get(self._partition_key(place))
        return [node for node in place.members if named is None or node.id in named]

    def refresh_members(self, place: RingLocation) -> None:
        """Queries the servers of a database for its primaries, which decide the members whose rows count.

        The result is used for as long as a lease would be.
        """
        if self._refreshed_s.get(place.path, -math.inf) + LEASE_S < self.clock.monotonic():
            with suppress(FlightAborted):
                self._refreshes.run(place.path, partial(self._read_members, place))

    def _read_members(self, place: RingLocation) -> None:
        started_s = self.clock.monotonic()
        read = self.read_database(place, BackendRequest("HEAD", place.path, [("Host", "localhost"), NEEDS_NO_ROWS]))
        if read.winner is not None:
            read.winner.discard()
        if len(self._refreshed_s) >= _LOCATIONS_CACHED:
            self._refreshed_s.clear()
        self._refreshed_s[place.path] = started_s

    def is_row_quorum(self, place: RingLocation, stored: Collection[ReplicaLocation]) -> bool:
        """Returns whether every later listing of a database includes a row that these members have stored."""
        if len(stored) >= len(place.members):
            return True
        if place.path.split("/")[2].startswith(SHARDS_PREFIX):
            # The proxy holds no lease on a shard, so it has not learned which of its members the servers' rings list.
            self.refresh_members(place)
        slots = replica_slots_of(place.members)
        counted = {node.index or 0 for node in self.counted_members(place) if node in stored}
        in_pair = slots.pair & counted
        if slots.is_majority(counted):
            return True
        if not in_pair or not slots.is_majority(counted, in_pair):
            return False
        # The row suffices only if the other member of the shared slot is stale, which only that member knows.
        return slots.is_majority(counted, self._in_sync_of_pair(place))

    def _in_sync_of_pair(self, place: RingLocation) -> Set[int]:
        """Queries both members of a database's shared slot, and returns the indexes of those that are in sync."""
        calls = self.primary_calls(place, BackendRequest(TIMES, place.path, [NEEDS_NO_ROWS]), use_replication=False)
        in_sync = InSyncReplicas(calls.seats)
        try:
            for member in sorted(calls.seats.pair):
                calls.send(calls.nodes[member], calls.how_new)
            while calls.active:
                for node, head in calls.wait_for_heads():
                    in_sync.record(node, head.headers)
        finally:
            calls.close()
        return in_sync.indexes & calls.seats.pair

    def _note_primaries(self, place: RingLocation, named: Set[int] | None) -> None:
        if named is None or all(node.id in named for node in place.primaries):
            self._named.pop(self._partition_key(place), None)
        else:
            self._named[self._partition_key(place)] = named

    def _partition_key(self, place: RingLocation) -> tuple[bool, int]:
        return place.ring is self.rings.account.current, place.partition

    def primary_calls(
        self,
        place: RingLocation,
        request: BackendRequest,
        use_replication: bool,
        nodes: Sequence[ReplicaLocation] | None = None,
    ) -> PrimaryCalls:
        """Returns calls to the members in read order, or to `nodes`."""
        is_timed = place.settings.sorting_method == "timing"
        return PrimaryCalls(
            self._timed_call_context if is_timed else self._call_context,
            self._read_times[id(place.settings)],
            request,
            place.order.voting(place.ring, place.partition) if nodes is None else nodes,
            use_replication,
            len(place.primaries) if place.settings.is_strong else 0,
        )

    def read_handoffs(self, place: RingLocation, request: BackendRequest, use_replication: bool) -> FirstResponseRead:
        """Runs a first-response read of the handoffs alone, and returns it."""
        plan = ReadPlan(len(place.primaries), answers_required=1)
        read = FirstResponseRead(
            self.caller,
            self.faults,
            self._read_times[id(place.settings)],
            request,
            plan,
            use_replication=use_replication,
        )
        nodes, doubtful = place.order.lending(place.ring, place.partition)
        # A handoff that does not respond changes nothing about the 404, so the read does not wait for a frozen one.
        read.run(ReadCandidates(nodes, (node for node in doubtful if not self.errors.is_frozen(node))))
        return read

    def read_quorum(self, place: RingLocation) -> int:
        """Returns the number of replicas that is certain to include one with every acknowledged write."""
        return required_replicas(len(place.primaries), is_strong=place.settings.is_strong)

    def write(self, place: RingLocation, plan: RequestPlan, *, use_replication: bool = False) -> ReplicatedWrite:
        """Sends a small write to every replica, and returns the finished write."""
        return self.run_write(place.writing(), place, plan, use_replication)

    def run_write(
        self,
        candidates: WriteCandidates,
        place: RingLocation,
        plan: RequestPlan,
        use_replication: bool,
        order: WriteOrder = WriteOrder.BY_DATE,
        **quorum_rules: bool,
    ) -> ReplicatedWrite:
        """Sends a small write to the candidates, and returns the finished write. The rules are those of WriteQuorum."""
        write = self.ordered_write(place, plan, use_replication, order, quorum_rules)
        write.run(candidates, can_be_dated_again=order is WriteOrder.LAST)
        return write

    def ordered_write(
        self, place: RingLocation, plan: RequestPlan, use_replication: bool, order: WriteOrder, rules: dict[str, bool]
    ) -> ReplicatedWrite:
        """Works like new_write(), and adds the rules that the order of the write requires."""
        is_promised = order is WriteOrder.PROMISED
        rules["is_strong"] = place.settings.is_strong or is_promised
        write = self.new_write(place, plan, use_replication, rules)
        write.quorum.is_promised = is_promised
        return write

    def open_write_channels(self, nodes: Iterable[ReplicaLocation], use_replication: bool) -> None:
        """Begins to open the channels to these replicas in the background, for a write that will follow."""
        for node in nodes:
            address = node.replication_address if use_replication else node.address
            self.caller.pool.write_channel(address, self.settings.conn_timeout)

    def new_write(
        self,
        place: RingLocation,
        plan: RequestPlan,
        use_replication: bool,
        rules: Mapping[str, bool],
        fragment_quorum: int = 0,
    ) -> ReplicatedWrite:
        """Returns a write that has not been started. For fragment_quorum, see ReplicatedWrite."""
        own = place.settings
        times = WriteTimeouts(own.node_timeout, own.lend_timeout, own.post_quorum_timeout)
        count = len(place.primaries)
        slots = replica_slots_of(place.members) if place.partition in place.ring.moves else None
        return ReplicatedWrite(
            self.caller,
            self.faults,
            times,
            plan,
            count,
            fragment_quorum,
            use_replication=use_replication,
            seats=slots,
            **rules,
        )


def _local_first(finder: LocalReader) -> Key:
    """Returns a sort key that puts local replicas first, so that remote ones get only the TIMES request."""
    return lambda node: 0.0 if finder.has(node) else 1.0


def _read_times(settings: ProxySettings) -> ReadTimeouts:
    return ReadTimeouts(
        settings.node_timeout,
        settings.concurrency_timeout if settings.concurrent_gets else None,
        settings.recoverable_node_timeout,
    )


def uses_replication(environ: Environ) -> bool:
    """Returns whether an internal client has requested the replication network."""
    return REPLICATION_FLAG in environ and is_true(environ[REPLICATION_FLAG])
