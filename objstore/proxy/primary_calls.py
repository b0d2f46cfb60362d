"""PrimaryCalls: questions to several primaries of a partition at once, for reads that a majority has to answer.

Primaries are asked in the order of a read, each once, until the caller has heard enough; then it may ask one of them
something else. Who is silent for `concurrency_s` gets company, and has all of `answer_s` where there is nobody else to
ask. What answers mean is the caller's (agreed_read.py, level_read.py, database_dates.py, withdrawal.py).
"""

from __future__ import annotations

import math
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass

from objstore.core.headers import title
from objstore.http.client import PeerTimedOut, ResponseHead
from objstore.http.status import HTTPStatus
from objstore.peers.exchange import BackendRequest, Caller, Exchange, wait_for_some
from objstore.proxy.fault import FaultLog
from objstore.proxy.nodes import Timings
from objstore.proxy.read import ReadTimes
from objstore.proxy.seats import seats_of
from objstore.ring.model import Node
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.wire.lease import HOLDER
from objstore.wire.request import POLICY_INDEX, TRANSACTION
from objstore.wire.times import SPREAD, TIMES, TO, devices_in

RETRY_S = 600.0
"""How long a server that does not know TIMES gets a HEAD in its place."""
_KEPT = (title(POLICY_INDEX), title(TRANSACTION), title(HOLDER))
_SILENT_FACTOR = 4


class PlainPeers:
    """Servers that do not know TIMES. One per worker."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._until: dict[tuple[str, int], float] = {}

    def add(self, node: Node) -> None:
        self._until[node.address] = self._clock.monotonic() + RETRY_S

    def __contains__(self, node: Node) -> bool:
        return bool(self._until) and self._until.get(node.address, 0.0) > self._clock.monotonic()


@dataclass(frozen=True, slots=True)
class Means:
    """What all such reads of a worker work with. timings: None where nobody wants them."""

    caller: Caller
    faults: FaultLog
    plain: PlainPeers
    timings: Timings | None = None


class PrimaryCalls:
    """request: the client's. how_new: the question to the others."""

    def __init__(
        self, means: Means, times: ReadTimes, request: BackendRequest, primaries: Sequence[Node], use_replication: bool
    ) -> None:
        """primaries: all members of the partition, in the order in which they are to be asked."""
        self._means = means
        self._times = times
        self._use_replication = use_replication
        self.request = request
        kept = [item for item in request.headers if item[0] in _KEPT]
        self.how_new = BackendRequest(TIMES, request.path.partition("?")[0], [("Host", "localhost"), *kept])
        self.nodes = {node.index or 0: node for node in primaries}
        self.seats = seats_of(primaries)
        self._waiting = deque(primaries)
        self.active: list[Exchange] = []

    def ask_next(self, request: BackendRequest) -> bool:
        """Ask the next primary that can be reached; False when there are no more."""
        while self._waiting:
            if self.ask(self._waiting.popleft(), request):
                return True
        return False

    def ask_all(self, request: BackendRequest) -> None:
        while self._waiting:
            self.ask(self._waiting.popleft(), request)

    def ask(self, node: Node, request: BackendRequest) -> bool:
        if request.method == TIMES and node in self._means.plain:
            request = request._replace(method="HEAD")
        exchange = self._means.caller.start(node, request, use_replication=self._use_replication)
        if exchange.failure is None:
            self.active.append(exchange)
            return True
        self._means.faults.failed(node, exchange.failure)
        return False

    def wait(self, until_s: float = math.inf) -> list[Exchange]:
        """Exchanges that have settled, no longer active: answers, refusals and failures. Who is silent gets company;
        [] when somebody was given up for it, nobody is active, or the time is over."""
        if not self.active:
            return []
        settled = wait_for_some(self.active, min(until_s, self._deadline_s()))
        for exchange in settled:
            self.active.remove(exchange)
            if exchange.head is not None and self._means.timings is not None:
                self._means.timings.record(exchange.node, green.monotonic() - exchange.started_s)
        if not settled:
            self._go_on_without()
        return settled

    def wait_for_heads(self, until_s: float = math.inf) -> list[tuple[Node, ResponseHead]]:
        """As wait, where no body is wanted: who has answered what, without failures and 5xx."""
        heads = []
        for exchange in self.wait(until_s):
            if not self.is_unknown(exchange):
                if not self.is_answered(exchange):
                    continue
                self.let_go(exchange)
            assert exchange.head is not None
            heads.append((exchange.node, exchange.head))
        return heads

    def is_answered(self, exchange: Exchange) -> bool:
        """False for a failure or a 5xx, which the node is held to account for."""
        if exchange.head is None:
            assert exchange.failure is not None
            self._means.faults.failed(exchange.node, exchange.failure)
            return False
        if exchange.head.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            self._means.faults.refused(exchange.node, exchange.head.status)
            self.let_go(exchange)
            return False
        return True

    def is_unknown(self, exchange: Exchange) -> bool:
        """Whether the server does not know TIMES; it is remembered."""
        head = exchange.head
        if exchange.request.method != TIMES or head is None or head.status != HTTPStatus.METHOD_NOT_ALLOWED:
            return False
        self._means.plain.add(exchange.node)
        self.let_go(exchange)
        return True

    def spread(self, holder: int, lacking: Sequence[int]) -> list[int]:
        """Have one primary bring what it has to others; those that have it now."""
        return self.spread_from(self.nodes[holder], lacking)

    def spread_from(self, holder: Node, lacking: Sequence[int]) -> list[int]:
        """As spread, by any node."""
        ids = {self.nodes[primary].id: primary for primary in lacking}
        headers = [*self.how_new.headers, (TO, ",".join(map(str, ids)))]
        request = self.how_new._replace(method=SPREAD, headers=headers)
        exchange = self._means.caller.start(holder, request, use_replication=self._use_replication)
        if exchange.failure is None and not wait_for_some([exchange], green.monotonic() + self._times.answer_s):
            exchange.fail(PeerTimedOut(f"no answer to {SPREAD}"))
        if not self.is_answered(exchange):
            return []
        assert exchange.head is not None
        level = [ids[each] for each in devices_in(exchange.head.headers.get(TO)) if each in ids]
        self.let_go(exchange)
        return level

    def close(self) -> None:
        for exchange in self.active:
            exchange.discard()
        self.active.clear()

    def let_go(self, exchange: Exchange) -> None:
        exchange.let_go(self._times.straggler_s)

    def _deadline_s(self) -> float:
        if self._waiting and self._times.concurrency_s is not None:
            return green.monotonic() + self._times.concurrency_s
        return min(exchange.started_s + self._patience_s(exchange) for exchange in self.active)

    def _patience_s(self, exchange: Exchange) -> float:
        """Who has not even said that it is there, since others waited for it in vain, is not waited for long."""
        concurrency_s = self._times.concurrency_s
        if concurrency_s is not None and self._means.faults.is_silent(exchange.node):
            return min(_SILENT_FACTOR * concurrency_s, self._times.answer_s)
        return self._times.answer_s

    def _go_on_without(self) -> None:
        if self._waiting and self._times.concurrency_s is not None:
            for exchange in self.active:
                self._means.faults.silent(exchange.node)
            self.ask_next(self.how_new)
            return
        now_s = green.monotonic()
        for exchange in list(self.active):
            if exchange.started_s + self._patience_s(exchange) <= now_s:
                self.active.remove(exchange)
                exchange.fail(PeerTimedOut(f"no answer to {exchange.request.method}"))
                self._means.faults.failed(exchange.node, exchange.failure or PeerTimedOut("no answer"))
