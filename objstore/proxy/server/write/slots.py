"""The slots of a write: the server that fills each one, and the handoffs that replace failed servers.

All connections are opened first, so that update targets can be assigned to reachable servers (update_targets.py). Each
event then moves its slot through the states of states.py. A server that is unreachable or returns 5xx is replaced by
the next handoff at once. An unresponsive server gets a handoff in addition when the caller (replicated_write.py)
decides so. Error-limited replicas are a last resort, used when the caller cannot do without them.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain

from objstore.backend.peers.exchange import BackendCaller, BackendExchange, BackendRequest, wait_for_completed
from objstore.core.wire.write_batches import DECLINED
from objstore.http.client.errors import PeerTimedOut
from objstore.http.client.write_channels import RecordCall
from objstore.proxy.server.nodes.fault_log import FaultLog
from objstore.proxy.server.nodes.order import WriteCandidates
from objstore.proxy.server.write.states import TABLE, SlotEvent, SlotState
from objstore.proxy.server.write.update_targets import RequestPlan
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green

Records = Mapping[ReplicaLocation, RecordCall]
"""The replicas to which a write is already under way as a record (batched_write.py)."""
NO_RECORDS: Records = {}


class WriteSlots:
    """The slots of one write. Call start() once, then fetch exchanges with wait_completed() and report their outcomes.

    A slot is the number of a replica. Slots beyond the replica count hold extra recipients, which get the first slot's
    request and are never replaced. The source of a moving replica is one of them, but gets the request of its
    destination.
    """

    def __init__(
        self,
        caller: BackendCaller,
        faults: FaultLog,
        plan: RequestPlan,
        count: int,
        *,
        use_replication: bool,
        has_indexes: bool,
        is_strong: bool,
    ) -> None:
        """With has_indexes, each slot stands for a fragment index, so a primary can fill only its own.

        is_strong: Handoffs do not count, so a slot that has one may still need its primary.
        """
        self._has_indexes = has_indexes
        self._is_strong = is_strong
        self.recalled: list[ReplicaLocation] = []
        """The error-limited primaries that resort() has tried for their own slots."""
        self.count = count
        self.active: list[BackendExchange] = []
        """The exchanges that have not completed."""
        self.requests: Sequence[BackendRequest] = ()
        """The request of each replica, once started."""
        self.unanswered: set[ReplicaLocation] = set()
        """The replicas that got a request and never responded. They may still apply it."""
        self.erred: set[ReplicaLocation] = set()
        """The replicas that returned 5xx. They have usually not applied the write, but a drive can fail just
        afterwards."""
        self._caller = caller
        self._faults = faults
        self._plan = plan
        self._use_replication = use_replication
        self._states: list[SlotState] = []
        self._handoffs: Iterator[ReplicaLocation] = iter(())
        self._error_limited: Iterable[ReplicaLocation] = ()
        self._interim = False

    def start(self, whom: WriteCandidates, *, interim: bool = False, records: Records = NO_RECORDS) -> None:
        """Connects and sends the requests. With interim, an exchange completes at its 100 Continue."""
        self._handoffs, self._error_limited, self._interim = whom.handoffs, whom.doubtful, interim
        self._states = [SlotState.VACANT] * self.count + [SlotState.PINNED] * (len(whom.slots) - self.count)
        reached = [
            self._adopt(slot, node, call)
            if node is not None and (call := records.get(node)) is not None and call.status != DECLINED
            else self._connect(slot, node)
            for slot, node in enumerate(whom.slots)
        ]
        self.requests = self._plan([None if exchange is None else exchange.node for exchange in reached[: self.count]])
        for exchange in reached:
            if exchange is not None:
                self._send(exchange)

    def wait_completed(self, deadline_s: float) -> list[BackendExchange]:
        """Waits for exchanges to complete and returns them; they are no longer active. Returns [] at the deadline."""
        completed = wait_for_completed(self.active, deadline_s)
        for exchange in completed:
            self.active.remove(exchange)
        return completed

    def state(self, slot: int) -> SlotState:
        return self._states[slot]

    def in_states(self, *states: SlotState) -> set[int]:
        """Returns the slots in these states, without the extra recipients."""
        return {slot for slot in range(self.count) if self._states[slot] in states}

    def happened(self, slot: int, event: SlotEvent) -> None:
        state = self._states[slot]
        self._states[slot] = state = TABLE[state].get(event, state)
        if event is SlotEvent.FAILED and state is SlotState.VACANT:
            self._dispatch(slot)

    def failed(self, exchange: BackendExchange) -> None:
        """Records that a server did not respond."""
        assert exchange.failure is not None
        self.unanswered.add(exchange.node)
        self._faults.failed(exchange.node, exchange.failure)
        self.happened(exchange.slot, SlotEvent.FAILED)

    def refused(self, exchange: BackendExchange, status: int) -> None:
        """Records that a server returned 5xx."""
        self.erred.add(exchange.node)
        self._faults.refused(exchange.node, status, exchange.head.headers if exchange.head else ())
        self.happened(exchange.slot, SlotEvent.FAILED)

    def stand_in(self, *, with_doubtful: bool) -> bool:
        """Adds a handoff for every unresponsive server that has none. Returns False if no request was sent.

        with_doubtful: Error-limited replicas may be used too; see resort().
        """
        count = len(self.active)
        if with_doubtful:
            self.resort()
        for exchange in self.active[:]:
            if self._states[exchange.slot] is SlotState.ASKED:
                self._faults.silent(exchange.node)
                node = next(self._handoffs, None)
                if node is not None:
                    self._dispatch(exchange.slot, node)
        return len(self.active) > count

    def send_to_handoffs(self, slots: Iterable[int]) -> bool:
        """Sends the request of each of these slots to the next handoff. Returns False if no request was sent."""
        count = len(self.active)
        for slot in slots:
            self._dispatch(slot)
        return len(self.active) > count

    def resort(self) -> bool:
        """Allows error-limited replicas as handoffs, and tries them for vacant slots. Returns True if one was
        reached."""
        skipped, self._error_limited, count = self._error_limited, (), len(self.active)
        for node in [node for node in skipped if node.index is not None]:
            if self._has_indexes or (self._is_strong and not self._faults.is_silent(node)):
                self.recalled.append(node)
                self._dispatch(node.index or 0, node)
        self._handoffs = chain(self._handoffs, (node for node in skipped if node not in self.recalled))
        self.send_to_handoffs(sorted(self.in_states(SlotState.VACANT)))
        return len(self.active) > count

    def skip_error_limited(self) -> None:
        """Excludes error-limited replicas from this write, even as a last resort."""
        self._error_limited = ()

    def are_frozen(self) -> bool:
        """Returns whether all active servers have also left a probe unanswered. Starts a probe for the others."""
        frozen = [self._faults.is_silent(exchange.node) for exchange in self.active]
        for exchange in self.active:
            self._faults.silent(exchange.node)
        return all(frozen)

    def give_up(self, reason: str) -> None:
        """Stops waiting for all outstanding responses."""
        outstanding, self.active = self.active, []
        for exchange in outstanding:
            self.unanswered.add(exchange.node)
            self._faults.failed(exchange.node, PeerTimedOut(f"{reason} to {exchange.request.method}"))
            self.happened(exchange.slot, SlotEvent.GIVEN_UP)
            exchange.discard()

    def notify(self, node: ReplicaLocation, request: BackendRequest, patience_s: float) -> None:
        """Sends one more request to a replica and ignores the result."""
        exchange = self._caller.start(node, request, use_replication=self._use_replication)
        if exchange.failure is None:
            wait_for_completed([exchange], green.monotonic() + patience_s)
        exchange.discard()

    def _dispatch(self, slot: int, node: ReplicaLocation | None = None) -> None:
        exchange = self._connect(slot, node)
        if exchange is not None:
            self._send(exchange)

    def _adopt(self, slot: int, node: ReplicaLocation, call: RecordCall) -> BackendExchange:
        self.happened(slot, SlotEvent.REACHED)
        return self._caller.adopt(node, call, slot=slot, use_replication=self._use_replication)

    def _connect(self, slot: int, node: ReplicaLocation | None) -> BackendExchange | None:
        """Connects to the replica, or to the next handoff if `node` is None or unreachable."""
        while True:
            if node is None and slot < self.count:
                node = next(self._handoffs, None)
            if node is None:
                return None
            exchange = self._caller.connect(
                node, slot=slot, interim=self._interim, use_replication=self._use_replication
            )
            if exchange.failure is None:
                self.happened(slot, SlotEvent.REACHED)
                return exchange
            self._faults.failed(node, exchange.failure)
            node = None

    def _send(self, exchange: BackendExchange) -> None:
        exchange.send(self.requests[exchange.slot if exchange.slot < self.count else exchange.node.shares or 0])
        if exchange.failure is None:
            self.active.append(exchange)
        else:
            self.failed(exchange)
