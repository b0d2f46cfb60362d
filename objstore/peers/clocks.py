"""Compares the local clock with those of other nodes.

A daemon that deletes expired data must not rely on a clock that is ahead, because the deletion is final and no other
node checks it. Every response has a Date header in whole seconds. Servers that do not respond are ignored.
"""

from __future__ import annotations

import calendar
from collections.abc import Callable, Iterable, Mapping, Sequence
from email.utils import parsedate
from statistics import median

from objstore.consistency.quorum import majority
from objstore.core.errors import ClocksUnavailable
from objstore.peers.node_client import NodeClient, Reply
from objstore.ring.model import ReplicaLocation
from objstore.runtime.concurrency.bounded_map import bounded_map

ASKED_AT_MOST = 16
TOLERANCE_S = 2.0
"""A Date is up to a second old, and the response takes time to arrive."""


def seconds_ahead(client: NodeClient, nodes: Iterable[ReplicaLocation], now_s: Callable[[], float]) -> float:
    """Returns the seconds by which the local clock is ahead of the median of the servers' clocks.

    Returns 0 if it is not ahead by more than TOLERANCE_S, or if no server responds.

    nodes: The drives of a ring. One drive is queried on each of at most ASKED_AT_MOST servers.
    now_s: The local clock, in Unix seconds.
    """
    queried = list({node.replication_address: node for node in nodes}.values())[:ASKED_AT_MOST]

    def lead_over(node: ReplicaLocation) -> float | None:
        """Compares the clocks as soon as this server has responded, so that the wait for others does not count."""
        (response,) = client.request_all([node], "OPTIONS", "/0")
        remote_s = _date_s(response.headers) if isinstance(response, Reply) else None
        return None if remote_s is None else now_s() - remote_s

    leads = [lead for lead in bounded_map(ASKED_AT_MOST, lead_over, queried) if lead is not None]
    lead = median(leads) if leads else 0.0
    return lead if lead > TOLERANCE_S else 0.0


def agreed_time(primaries: Sequence[ReplicaLocation], responses: Mapping[int, Mapping[str, str]]) -> float:
    """Returns the latest time that a majority of the primaries, and a majority of their machines, have reached.

    One machine's clock therefore cannot advance the result, unless that machine has all replicas.

    responses: The headers of the primaries that have responded, by drive ID.

    Raises ClocksUnavailable.
    """
    dates = [(node.address[0], _date_s(responses.get(node.id, {}))) for node in primaries]
    known = sorted(((date_s, host) for host, date_s in dates if date_s is not None), reverse=True)
    machine_count, machines = len({host for host, _ in dates}), set()
    for count, (date_s, host) in enumerate(known, 1):
        machines.add(host)
        if count >= majority(len(primaries)) and len(machines) >= majority(machine_count):
            return date_s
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
