"""Replicas: who works at each replica of a write, and who takes the place of whom. Used by write.py.

First everybody is connected to, so that the requests can be made knowing who serves them (targets.py). Then each
event moves its replica through the states of write_states.py. A node that cannot be reached or refuses is replaced by
the next handoff at once; one that is silent gets a handoff beside it when the caller says so. Nodes of the last resort
(those under error limiting) are asked when the caller sees that it cannot do without.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

from objstore.http.client import PeerTimedOut
from objstore.peers.exchange import BackendRequest, Caller, Exchange, wait_for_some
from objstore.proxy.fault import FaultLog
from objstore.proxy.nodes import Writing
from objstore.proxy.targets import RequestPlan
from objstore.proxy.write_states import TABLE, Event, State
from objstore.ring.model import Node
from objstore.runtime import green


class Replicas:
    """start() once; then take what has settled() off it, and say what that means.

    A slot is the number of a replica. Behind those of the replicas are nodes that are asked besides: they get the first
    request, and nobody stands in for them. The source of a moving replica is one of them, but gets the request of the
    replica whose seat it shares."""

    def __init__(
        self, caller: Caller, faults: FaultLog, plan: RequestPlan, count: int, *, use_replication: bool = False
    ) -> None:
        self.count = count
        self.active: list[Exchange] = []
        """Those that have not settled."""
        self.requests: Sequence[BackendRequest] = ()
        """Of each replica, once started."""
        self.unanswered: set[Node] = set()
        """Nodes that have a request and never said what became of it: they may do it yet."""
        self.erred: set[Node] = set()
        """Nodes that answered 5xx: as a rule before they did it, but a drive may fail or fill up just after."""
        self._caller = caller
        self._faults = faults
        self._plan = plan
        self._use_replication = use_replication
        self._states: list[State] = []
        self._handoffs: Iterator[Node] = iter(())
        self._doubtful: Iterable[Node] = ()
        self._interim = False

    def start(self, whom: Writing, *, interim: bool = False) -> None:
        """interim: an exchange settles with its 100 Continue."""
        self._handoffs, self._doubtful, self._interim = whom.handoffs, whom.doubtful, interim
        self._states = [State.VACANT] * self.count + [State.PINNED] * (len(whom.slots) - self.count)
        reached = [self._reach(slot, node) for slot, node in enumerate(whom.slots)]
        self.requests = self._plan([None if exchange is None else exchange.node for exchange in reached[: self.count]])
        for exchange in reached:
            if exchange is not None:
                self._send(exchange)

    def settled(self, deadline_s: float) -> list[Exchange]:
        """Exchanges that have settled, no longer active; [] at the deadline."""
        settled = wait_for_some(self.active, deadline_s)
        for exchange in settled:
            self.active.remove(exchange)
        return settled

    def state(self, slot: int) -> State:
        return self._states[slot]

    def in_states(self, *states: State) -> set[int]:
        """Without the nodes that were asked besides."""
        return {slot for slot in range(self.count) if self._states[slot] in states}

    def happened(self, slot: int, event: Event) -> None:
        state = self._states[slot]
        self._states[slot] = state = TABLE[state].get(event, state)
        if event is Event.FAILED and state is State.VACANT:
            self._ask(slot)

    def failed(self, exchange: Exchange) -> None:
        """A node gave no answer."""
        assert exchange.failure is not None
        self.unanswered.add(exchange.node)
        self._faults.failed(exchange.node, exchange.failure)
        self.happened(exchange.slot, Event.FAILED)

    def refused(self, exchange: Exchange, status: int) -> None:
        """A node answered 5xx."""
        self.erred.add(exchange.node)
        self._faults.refused(exchange.node, status)
        self.happened(exchange.slot, Event.FAILED)

    def stand_in(self, *, with_doubtful: bool) -> bool:
        """A handoff beside every silent node that has none; False when nobody was asked. with_doubtful: see resort."""
        count = len(self.active)
        if with_doubtful:
            self.resort()
        for exchange in self.active[:]:
            if self._states[exchange.slot] is State.ASKED:
                self._faults.silent(exchange.node)
                node = next(self._handoffs, None)
                if node is not None:
                    self._ask(exchange.slot, node)
        return len(self.active) > count

    def ask_further(self, slots: Iterable[int]) -> bool:
        """The next handoff for each of these; False when nobody was asked."""
        count = len(self.active)
        for slot in slots:
            self._ask(slot)
        return len(self.active) > count

    def resort(self) -> bool:
        """Let doubtful nodes stand in, too, from now on, and first for the replicas that nobody serves; True when one
        was reached for those."""
        self._handoffs, self._doubtful = chain(self._handoffs, self._doubtful), ()
        return self.ask_further(sorted(self.in_states(State.VACANT)))

    def spare_doubtful(self) -> None:
        """There is no last resort."""
        self._doubtful = ()

    def are_frozen(self) -> bool:
        """Whether those who are active were asked how they are before, and have not answered that either. Else they are
        asked now."""
        frozen = [self._faults.is_silent(exchange.node) for exchange in self.active]
        for exchange in self.active:
            self._faults.silent(exchange.node)
        return all(frozen)

    def give_up(self, reason: str) -> None:
        """Let go of who is still silent. reason: "" where nobody is to blame."""
        silent, self.active = self.active, []
        for exchange in silent:
            self.unanswered.add(exchange.node)
            if reason:
                self._faults.failed(exchange.node, PeerTimedOut(f"{reason} to {exchange.request.method}"))
            self.happened(exchange.slot, Event.GIVEN_UP)
            exchange.discard()

    def tell(self, node: Node, request: BackendRequest, patience_s: float) -> None:
        """One more request to a node, whatever comes of it."""
        exchange = self._caller.start(node, request, use_replication=self._use_replication)
        if exchange.failure is None:
            wait_for_some([exchange], green.monotonic() + patience_s)
        exchange.discard()

    def _ask(self, slot: int, node: Node | None = None) -> None:
        exchange = self._reach(slot, node)
        if exchange is not None:
            self._send(exchange)

    def _reach(self, slot: int, node: Node | None) -> Exchange | None:
        """A connection to the node, or to the next handoff when there is none or it cannot be reached."""
        while True:
            if node is None and slot < self.count:
                node = next(self._handoffs, None)
            if node is None:
                return None
            exchange = self._caller.connect(
                node, slot=slot, interim=self._interim, use_replication=self._use_replication
            )
            if exchange.failure is None:
                self.happened(slot, Event.REACHED)
                return exchange
            self._faults.failed(node, exchange.failure)
            node = None

    def _send(self, exchange: Exchange) -> None:
        exchange.send(self.requests[exchange.slot if exchange.slot < self.count else exchange.node.shares or 0])
        if exchange.failure is None:
            self.active.append(exchange)
        else:
            self.failed(exchange)
