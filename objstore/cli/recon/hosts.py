"""The storage servers of a ring, and concurrent queries to all of them with a deadline.

A host that does not respond or sends garbage affects only its own results. Responses are untrusted, so their size is
bounded and the type of the parsed JSON is never assumed.
"""

import json
import time
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from objstore.cluster.trust.live_traffic import LiveTraffic
from objstore.core.traffic import TrafficPolicy
from objstore.core.wire.identity import REFUSED
from objstore.http.client.api import request
from objstore.http.client.errors import PeerError
from objstore.http.client.peer_identity import ClusterIdentity
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import HTTPStatus
from objstore.ring.formats.ring_file import load
from objstore.runtime import green
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.net.listen import format_address

CONCURRENCY = 200
BODY_MAX = 8 << 20
"""The limit on a response body. /recon/mounted stays far below it even with thousands of mounts."""


@dataclass(frozen=True, slots=True, order=True)
class ReconHost:
    """The address of a storage server in a ring."""

    ip: str
    port: int

    def __str__(self) -> str:
        return format_address((self.ip, self.port))


@dataclass(frozen=True, slots=True)
class ReconQuery:
    path: str
    method: str = "GET"


@dataclass(frozen=True, slots=True)
class ReconResponse:
    """One host's response to a query.

    value: The parsed JSON, or None if the response is not JSON.
    problem: The reason why there is no value, or "".
    begun_s, ended_s: The local times at which the request was sent and the response arrived.
    """

    value: object = None
    problem: str = ""
    headers: Mapping[str, str] = field(default_factory=dict)
    begun_s: float = 0.0
    ended_s: float = 0.0


ReconResponses = Mapping[ReconHost, Mapping[ReconQuery, ReconResponse]]


def hosts(rings: Iterable[Path], region: int | None = None, zone: int | None = None) -> list[ReconHost]:
    """Returns the servers of all drives in the rings, optionally in one region or zone. Raises RingFileError."""
    return sorted(
        {
            ReconHost(device.ip, device.port)
            for path in rings
            for device in load(path).devices
            if device is not None and region in (None, device.region) and zone in (None, device.zone)
        }
    )


class _WithoutKey(LiveTraffic):
    def current(self) -> TrafficPolicy:
        return TrafficPolicy()


def traffic_of(swift_dir: Path) -> LiveTraffic:
    """Returns the traffic policy of a directory. It has no key if the files cannot be read, as by an unprivileged user.

    A server that requires the cluster key then says so in its refusal.
    """
    try:
        return LiveTraffic(swift_dir).open()
    except ConfigError:
        return _WithoutKey(swift_dir)


def query_hosts(
    asked: Sequence[ReconHost], questions: Sequence[ReconQuery], timeout_s: float, traffic: LiveTraffic
) -> ReconResponses:
    """Sends every query to every host.

    timeout_s applies to each query, and a host that exceeds it gets no further ones.
    """
    pool = ConnectionPool(ClusterIdentity("", traffic), idle_per_address=1)
    left = deque(asked)
    found: dict[ReconHost, dict[ReconQuery, ReconResponse]] = {}

    def work() -> None:
        while left:
            host = left.popleft()
            found[host] = _query_host(pool, host, questions, timeout_s)

    tasks = [green.spawn(work) for _ in range(min(CONCURRENCY, len(asked)))]
    for task in tasks:
        task.join()
    pool.close()
    return {host: found[host] for host in asked}


def _query_host(
    pool: ConnectionPool, host: ReconHost, queries: Sequence[ReconQuery], timeout_s: float
) -> dict[ReconQuery, ReconResponse]:
    responses: dict[ReconQuery, ReconResponse] = {}
    failure = ""
    for query in queries:
        if failure:
            responses[query] = ReconResponse(problem=failure)
            continue
        begun_s = time.time()
        try:
            with green.deadline(timeout_s):
                responses[query] = _send_query(pool, host, query, timeout_s, begun_s)
        except (PeerError, green.TimedOut, OSError) as error:
            failure = "did not respond in time" if isinstance(error, green.TimedOut) else str(error)
            responses[query] = ReconResponse(problem=failure)
        except ValueError as error:
            responses[query] = ReconResponse(problem=f"returned an unreadable response ({type(error).__name__})")
    return responses


def _send_query(
    pool: ConnectionPool, host: ReconHost, query: ReconQuery, timeout_s: float, begun_s: float
) -> ReconResponse:
    headers = [("Host", str(host)), ("User-Agent", "objstore-recon"), ("Content-Length", "0")]
    head, body = request(
        pool, host.ip, host.port, query.method, query.path, headers,
        connect_timeout_s=timeout_s, timeout_s=timeout_s, max_body_bytes=BODY_MAX,
    )  # fmt: skip
    ended_s = time.time()
    if head.status == HTTPStatus.UNAUTHORIZED and REFUSED in head.headers:
        return ReconResponse(
            problem="requires the cluster key; run this as a user who can read swift.conf and cluster.key"
        )
    if head.status != HTTPStatus.OK:
        return ReconResponse(problem=f"returned {head.status} for {query.path}")
    is_json = head.headers.get("content-type", "").startswith("application/json")
    return ReconResponse(_parsed(body) if is_json else None, "", head.headers, begun_s, ended_s)


def _parsed(body: bytes) -> object:
    """Parses a JSON body. Raises ValueError."""
    try:
        return json.loads(body)
    except RecursionError:
        raise ValueError("nested too deep") from None


def sanitize_text(text: object) -> str:
    """Returns text from a host as one printable line of limited length, so that it cannot move the terminal's
    cursor."""
    return "".join(each if each.isprintable() else "?" for each in str(text))[:200]
