"""Compares the local clock with those of other nodes.

A daemon that deletes expired data must not rely on a clock that is ahead, because the deletion is final and no other
node checks it. Every response has a Date header in whole seconds. Servers that do not respond are ignored.
"""

import calendar
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from email.utils import parsedate
from statistics import median, median_low

from objstore.backend.consistency.quorum import majority, quorum_size
from objstore.backend.peers.node_client import NodeClient, Reply
from objstore.core.errors import ClocksUnavailable
from objstore.core.wire.clock import UNCONFIRMED_CLOCK
from objstore.ring.model import ReplicaLocation
from objstore.runtime.concurrency.bounded_map import bounded_map
from objstore.runtime.confirmed_time import STEP_MAX_S, confirmed_s
from objstore.runtime.disk.change_tokens import boot_id

ASKED_AT_MOST = 16
_DECIDING_VOTES = 3
TOLERANCE_S = 2.0
"""A Date is up to a second old, and the response takes time to arrive."""


def seconds_ahead(client: NodeClient, nodes: Iterable[ReplicaLocation], now_s: Callable[[], float]) -> float:
    """Returns the seconds by which the local clock is ahead of the median of the servers' clocks.

    Returns 0 if it is not ahead by more than TOLERANCE_S, or if no server responds.

    nodes: The drives of a ring. One drive is queried on each of at most ASKED_AT_MOST servers.
    now_s: The local clock, in Unix seconds.
    """
    leads = [lead for lead, _ in _leads(client, {node.replication_address: node for node in nodes}.values(), now_s)]
    lead = median(leads) if leads else 0.0
    return lead if lead > TOLERANCE_S else 0.0


def is_confirmed_by_peers(client: NodeClient, nodes: Iterable[ReplicaLocation]) -> bool:
    """Returns whether another machine, and at least half of those that respond, have the time of the wall clock.

    Containers of one host share its clock, so they count only if their own time is confirmed.
    """
    votes = [
        abs(lead) <= STEP_MAX_S
        for lead, reply in _leads(client, {node.replication_address[0]: node for node in nodes}.values(), time.time)
        if reply.is_success and reply.headers.get(UNCONFIRMED_CLOCK) != str(boot_id())
    ]
    return any(votes) and sum(votes) >= quorum_size(len(votes))


def lead_over_machines(
    client: NodeClient, nodes: Iterable[ReplicaLocation], now_s: Callable[[], float]
) -> float | None:
    """Returns the lead of the local clock over the median of all machines, 0 within TOLERANCE_S, or None if unknown.

    Of two clocks, the later one counts, because nothing that it dates is deleted early. That holds only if there is no
    third machine to ask.
    """

    def lead_over(node: ReplicaLocation) -> float | None:
        """Returns the least lead that a Date in whole seconds proves, however long its response has taken."""
        sent_s = now_s()
        for most_s, reply in _leads(client, [node], now_s):
            if reply.is_success and UNCONFIRMED_CLOCK not in reply.headers:
                least_s = most_s - (now_s() - sent_s) - 1.0
                return least_s if least_s > TOLERANCE_S else most_s if most_s < -TOLERANCE_S else 0.0
        return None

    machines = list({node.replication_address[0]: node for node in nodes}.values())[:ASKED_AT_MOST]
    leads = [lead for lead in bounded_map(ASKED_AT_MOST, lead_over, machines) if lead is not None]
    votes = leads if 0.0 in leads else [*leads, 0.0]  # This machine's own server may not be among them.
    is_decided = len(votes) >= min(len(machines), _DECIDING_VOTES) or leads.count(0.0) > 1
    return median_low(votes) if leads and is_decided else None


def _leads(
    client: NodeClient, nodes: Iterable[ReplicaLocation], now_s: Callable[[], float]
) -> list[tuple[float, Reply]]:
    """Returns the local clock's lead over each server that responds, and its response."""

    def lead_over(node: ReplicaLocation) -> tuple[float, Reply] | None:
        """Compares the clocks as soon as this server has responded, so that the wait for others does not count."""
        (response,) = client.request_all([node], "OPTIONS", "/0")
        if not isinstance(response, Reply) or (remote_s := _date_s(response.headers)) is None:
            return None
        return now_s() - remote_s, response

    return list(filter(None, bounded_map(ASKED_AT_MOST, lead_over, list(nodes)[:ASKED_AT_MOST])))


def agreed_time(primaries: Sequence[ReplicaLocation], responses: Mapping[int, Mapping[str, str]]) -> float:
    """Returns the latest time that a majority of the primaries, and a majority of their machines, have reached.

    One machine's clock therefore cannot advance the result, unless that machine has all replicas. For that case, the
    result is no later than the confirmed time.

    responses: The headers of the primaries that have responded, by drive ID.

    Raises ClocksUnavailable.
    """
    dates = [(node.address[0], _date_s(responses.get(node.id, {}))) for node in primaries]
    known = sorted(((date_s, host) for host, date_s in dates if date_s is not None), reverse=True)
    machine_count, machines = len({host for host, _ in dates}), set()
    for count, (date_s, host) in enumerate(known, 1):
        machines.add(host)
        if count >= majority(len(primaries)) and len(machines) >= majority(machine_count):
            return confirmed_s(date_s)
    raise ClocksUnavailable(
        f"Only {len(known)} of {len(primaries)} replicas, on {len(machines)} of {machine_count} machines, have "
        "reported their time, so the end of the retention cannot be confirmed. Try again."
    )


def _date_s(headers: Mapping[str, str]) -> float | None:
    parsed = parsedate(headers.get("date", ""))
    try:
        return None if parsed is None else float(calendar.timegm(parsed))
    except ValueError, OverflowError:
        return None
