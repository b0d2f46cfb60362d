"""When a change of an account or a container happened.

Where consistency is strong the primaries are asked first what the latest thing is that their databases hold. The change
is dated after that, and so after everything that was acknowledged. What is later still came at the same time, and may
stand after it: the change is never dated again, and nobody finds it twice. Objects save themselves this round, and pay
for it with the rules of object_change.py; accounts and containers change seldom.

Elsewhere, and where a server does not say, the clock dates it, again as long as it meets something later.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from typing import NamedTuple

from objstore.core.timestamp import ZERO, Timestamp
from objstore.http.request import Request
from objstore.peers.exchange import BackendRequest
from objstore.proxy.headers import trace_headers
from objstore.proxy.primary_calls import PrimaryCalls
from objstore.proxy.services import Place, Services, uses_replication
from objstore.proxy.timestamps import after, dated, timestamp_of
from objstore.proxy.voters import Voters
from objstore.proxy.write import Write
from objstore.runtime import green
from objstore.runtime.clock import Clock
from objstore.wire.times import LATEST, TIMES, timestamp_in


class Date(NamedTuple):
    """is_final: after all that was acknowledged. A change with such a date may be sent as often as need be."""

    stamp: Timestamp
    is_final: bool = False

    def written(self, request: Request, clock: Clock, write: Callable[[Timestamp], Write]) -> Write:
        return write(self.stamp) if self.is_final else dated(request, clock, self.stamp, write)[1]


def date_of(services: Services, request: Request, place: Place) -> Date | None:
    """Of a client's change; None where no majority answers, and it could not be acknowledged. Raises BadRequest."""
    if request.header("x-timestamp") is not None or not services.settings.is_strong:
        return Date(timestamp_of(request, services.clock))
    question = BackendRequest(TIMES, place.path, trace_headers(request.environ))
    calls = services.primary_calls(place, question, uses_replication(request.environ))
    try:
        answers = _ask_all(calls, place.settings.post_quorum_timeout)
    finally:
        calls.close()
    if answers is None:
        return None
    latest = max(answers.latest, default=ZERO)
    return Date(after(latest, services.clock.now()), is_final=not answers.has_unknown)


class _Answers(NamedTuple):
    """latest: of each who said. has_unknown: somebody answered and did not."""

    latest: list[Timestamp]
    has_unknown: bool


def _ask_all(calls: PrimaryCalls, post_quorum_s: float) -> _Answers | None:
    """Of a majority with votes, or of all. The rest get a moment: what failed, and lies with them alone, should not
    come to show over this change."""
    calls.ask_all(calls.how_new)
    unknown: set[int] = set()
    answered = 0
    latest, voters, until_s = [], Voters(calls.seats), math.inf
    while calls.active and green.monotonic() < until_s:
        for node, head in calls.wait_for_heads(until_s):
            if LATEST in head.headers:
                latest.append(timestamp_in(head.headers, LATEST))
                voters.record(node, head.headers)
            else:
                unknown.add(calls.seats.of(node.index or 0))
            answered += 1
        is_enough = len(voters.seats) + len(unknown) >= calls.seats.majority
        until_s = min(until_s, green.monotonic() + post_quorum_s) if is_enough else math.inf
    has_quorum = until_s < math.inf or answered == len(calls.nodes)
    return _Answers(latest, bool(unknown)) if has_quorum else None
