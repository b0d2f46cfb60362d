"""Compares the local clock with those of other nodes.

A daemon that deletes expired data must not rely on a clock that is ahead, because the deletion is final and no other
node checks it. Every response has a Date header in whole seconds. Servers that do not respond are ignored.
"""

from __future__ import annotations

import calendar
from collections.abc import Callable, Iterable
from email.utils import parsedate
from statistics import median

from objstore.peers.node_client import NodeClient, Reply
from objstore.ring.model import ReplicaLocation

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
    responses = client.request_all(queried, "OPTIONS", "/0")
    now = now_s()
    leads = [
        now - remote_s
        for response in responses
        if isinstance(response, Reply) and (remote_s := _date_s(response)) is not None
    ]
    lead = median(leads) if leads else 0.0
    return lead if lead > TOLERANCE_S else 0.0


def _date_s(response: Reply) -> float | None:
    parsed = parsedate(response.headers.get("date", ""))
    try:
        return None if parsed is None else float(calendar.timegm(parsed))
    except (ValueError, OverflowError):
        return None
