"""Finds the version of an erasure-coded object that a read returns, and repairs it first where necessary.

The proxy sends its request to k members, preferably those with the data fragments, and TIMES to as many others as
complete a majority. Usually they all have the same committed version, and the responses are the fragments that the read
needs. Otherwise the proxy queries the other members, and carries out the steps that
backend/consistency/fragment_quorum.py requires. Without strong consistency, it takes the newest committed version that
it hears of, and repairs nothing.
"""

from collections.abc import Iterator

from objstore.backend.consistency.fragment_quorum import CommitStep, FragmentQuorum, PushStep
from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.consistency.quorum import fragment_read_quorum, vouching_count
from objstore.backend.peers.exchange import BackendExchange, BackendRequest
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import NOTHING, TIMES, ReplicaTimes
from objstore.core.wire.fragments import FragmentVersions
from objstore.http.client.errors import BadResponse
from objstore.http.status import HTTPStatus
from objstore.proxy.server.read.fragment_repair import FragmentRepair
from objstore.proxy.server.services import RingLocation, Services
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green

_PAUSES_S = (0.005, 0.02, 0.1)
"""The pauses before a read rebuilds a prepared version or gives up. Usually the version's PUT is still running."""
_REPAIRS_MAX = 12
"""Bounds the read of an object that is written continuously, or whose repair keeps failing."""


def fragment_order(services: Services, place: RingLocation) -> list[ReplicaLocation]:
    """Returns the members in read order. Data fragments need no decoding, so they precede equally near ones."""
    nodes, data_count = place.order.voting(place.ring, place.partition), place.erasure.data_fragments
    if place.settings.sorting_method not in ("timing", "affinity"):
        move, is_limited = place.ring.moves.get(place.partition) or (), services.errors.is_limited
        nodes.sort(key=lambda node: (is_limited(node), node.id in move, (node.index or 0) >= data_count))
    return nodes


class FragmentQuorumRead:
    """One read. Call run() once, and close() in any case.

    responses: The latest response of each member to the request, by index. Bodies are unread, and the caller may take
    exchanges out.
    versions: What each member has.
    """

    def __init__(self, services: Services, place: RingLocation, request: BackendRequest, use_replication: bool) -> None:
        self._services = services
        self._place = place
        self._use_replication = use_replication
        self.nodes = fragment_order(services, place)
        self._calls = calls = services.primary_calls(place, request, use_replication, self.nodes)
        self._quorum = FragmentQuorum(place.erasure, calls.seats)
        self._in_sync = InSyncReplicas(calls.seats)
        self.responses: dict[int, BackendExchange] = {}
        self.versions: dict[int, FragmentVersions] = {}

    def run(self, *, is_strong: bool, asks_all: bool = False, is_thorough: bool = False) -> ReplicaTimes | None:
        """Returns the version to read, or None if too few members respond. For is_thorough, see FragmentQuorum."""
        calls, scheme = self._calls, self._place.erasure
        full_count = scheme.data_fragments if calls.request.method == "GET" else 1
        for position in range(
            len(self.nodes) if asks_all else fragment_read_quorum(scheme, is_last_resort=not is_strong)
        ):
            calls.send_next(calls.request if position < full_count else calls.how_new)
        if asks_all:
            self._collect()
        return self._agreed(is_thorough) if is_strong else self._newest()

    @property
    def key_heads(self) -> set[str]:
        """The heads in the responses, if the request names a whole key."""
        return self._calls.key_heads or set()

    @property
    def is_vouched(self) -> bool:
        """Whether enough in-sync members have responded to rule out a write that the result lacks."""
        return self._in_sync.vouches(vouching_count(self._calls.seats.count, self._place.erasure))

    @property
    def has_met_damage(self) -> bool:
        return bool(self._calls.damaged)

    def holders_first(self, timestamp: Timestamp) -> list[ReplicaLocation]:
        """Returns the members in read order: first those that have a version, and last those that lack it."""
        ranks = {member: -1 if versions.indexes(timestamp) else 1 for member, versions in self.versions.items()}
        return sorted(self.nodes, key=lambda node: ranks.get(node.index or 0, 0))

    def close(self) -> None:
        self._calls.close()
        for exchange in self.responses.values():
            self._calls.let_go(exchange)
        self.responses.clear()

    def _agreed(self, is_thorough: bool) -> ReplicaTimes | None:
        pauses: Iterator[float] = iter(_PAUSES_S)
        for _ in range(_REPAIRS_MAX):
            decision = self._decided(is_thorough)
            if isinstance(decision, ReplicaTimes):
                return decision
            may_be_running = isinstance(decision, PushStep) and decision.timestamp not in (
                None,
                self._quorum.newest.data,
            )
            if (decision is None or may_be_running) and self._quorum.has_open_write and (pause_s := next(pauses, 0)):
                green.sleep(pause_s)
            elif decision is None:
                break
            else:
                self._repair(decision, is_thorough)
            for member in list(self.versions):
                self._lose(member)
                self._calls.send(self._calls.nodes[member], self._calls.how_new)
        return None

    def _decided(self, is_thorough: bool) -> ReplicaTimes | CommitStep | PushStep | None:
        """Collects responses until the version is decided, or until all members have had their time to respond."""
        calls, quorum = self._calls, self._quorum
        if is_thorough:
            self._collect()
        while True:
            for exchange in calls.wait():
                self._record(exchange)
            decision = quorum.decide(is_final=False, is_thorough=is_thorough)
            if isinstance(decision, ReplicaTimes | CommitStep):
                return decision
            if not is_thorough and self._are_others_failing():
                # The read need not wait for servers that have already timed out for other requests.
                if isinstance(decision := quorum.decide(is_final=True), ReplicaTimes):
                    return decision
            if not calls.active and not calls.send_next(calls.how_new):
                return quorum.decide(is_final=True, is_thorough=is_thorough)

    def _are_others_failing(self) -> bool:
        others = [node for node in self.nodes if node.index not in self.versions]
        return all(map(self._services.faults.is_silent, others))

    def _newest(self) -> ReplicaTimes | None:
        """Returns the newest version among the first k responses, or among all if those know no version."""
        calls, needed = self._calls, fragment_read_quorum(self._place.erasure, is_last_resort=True)
        while len(self.versions) < needed or not self._quorum.newest.is_known:
            if not calls.active and not calls.send_next(calls.how_new):
                break
            for exchange in calls.wait():
                self._record(exchange)
        newest = self._quorum.newest
        return None if newest == NOTHING and len(self.versions) < needed else newest

    def _collect(self) -> None:
        while self._calls.active:
            for exchange in self._calls.wait():
                self._record(exchange)

    def _record(self, exchange: BackendExchange) -> None:
        calls, node = self._calls, exchange.node
        member = node.index or 0
        head = exchange.head
        try:
            versions = None if head is None else FragmentVersions.of(head.status, head.headers)
            if head is not None and head.status == HTTPStatus.OK and not (versions and versions.fragments):
                raise ValueError("the response lists no fragments; the server's policy is not erasure-coded")
        except ValueError as error:
            exchange.discard()
            exchange.fail(BadResponse(str(error)))
        is_lost = not calls.check_response(exchange)
        if is_lost:
            calls.send_next(calls.how_new if exchange.request.method == TIMES else exchange.request)
            if not calls.reports_loss(exchange):
                self._lose(member)
                return
        assert head is not None and versions is not None
        self._in_sync.record(node, head.headers)
        self._quorum.record(member, versions, self._in_sync.indexes)
        self.versions[member] = versions
        if is_lost:
            return
        if exchange.request is calls.request:
            self.responses[member] = exchange
        else:
            calls.let_go(exchange)

    def _lose(self, member: int) -> None:
        self.versions.pop(member, None)
        self._quorum.lose(member)
        self._in_sync.lose(self._calls.nodes[member])

    def _repair(self, step: CommitStep | PushStep, is_thorough: bool) -> None:
        repair = FragmentRepair(self._services, self._place, self._calls, self._use_replication)
        if (timestamp := step.timestamp) is not None and timestamp > self._quorum.newest.data:
            holders = [member for member, versions in self.versions.items() if versions.indexes(timestamp)]
            self._quorum.identify(timestamp, repair.identities(timestamp, holders))
            revised = self._quorum.decide(is_final=True, is_thorough=is_thorough)
            if not isinstance(revised, CommitStep | PushStep) or revised.timestamp != timestamp:
                return
            step = revised
        if isinstance(step, CommitStep):
            repair.commit(step, is_committed_elsewhere=self._quorum.newest.data == step.timestamp)
            return
        for member in set(step.lacking).difference(repair.push(step)):
            self._quorum.excuse(member)
