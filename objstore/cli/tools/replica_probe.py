"""Direct queries to every replica of an account, container or object, for tools that compare replicas.

Listings are read from all replicas page by page and merged by name, so a container of any size needs memory for only
one page per replica. A replica that does not respond or fails midway is reported and then excluded, because its missing
rows would prove nothing.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from urllib.parse import quote

from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import NodeClient, Reply, Timeouts
from objstore.core.http.headers import title
from objstore.core.listing import OF_VERSIONS
from objstore.core.names import quoted
from objstore.core.policy import policy_directory
from objstore.core.wire.object_change import REPLICATION
from objstore.core.wire.request import OF_A_DAEMON, of_policy
from objstore.http.client.peer_identity import ClusterIdentity
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import HTTPStatus, is_success
from objstore.ring.formats.ring_file import load
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime.config.cluster import Cluster

PAGE_ROWS = 250
"""The number of rows that fit within NodeClient's response limit even with the longest names."""
CONNECT_TIMEOUT_S = 5.0


@dataclass(frozen=True, slots=True)
class ReplicaListingRow:
    """A row of one replica's listing. `etag` is the listed ETag of an object, or "" for a container."""

    name: str
    etag: str


@dataclass(frozen=True, slots=True)
class ReplicaProbeResponse:
    """A replica's response. If no valid response arrived in time, `status` is 0 and `problem` gives the reason."""

    node: ReplicaLocation
    status: int = 0
    headers: Mapping[str, str] = field(default_factory=dict)
    body: bytes = b""
    problem: str = ""

    @property
    def is_success(self) -> bool:
        return is_success(self.status)


@dataclass(slots=True)
class ReplicaProblem:
    """A problem with a path. `where` names the server and the drive, or is "" if it concerns all replicas."""

    path: str
    where: str
    text: str


@dataclass(slots=True)
class ReplicaProbe:
    """A client that queries replicas and collects the problems that it finds.

    A server that fails to respond to a request and to all retries is skipped from then on, because every further
    request would cost the same timeouts.

    retries: The number of times that a request without a response is repeated.
    retried: The number of retries so far.
    problems: The problems found so far.
    """

    cluster: Cluster
    client: NodeClient
    page_rows: int = PAGE_ROWS
    retries: int = 0
    retried: int = 0
    problems: list[ReplicaProblem] = field(default_factory=list)
    _rings: dict[str, Ring] = field(default_factory=dict)
    _unresponsive: set[tuple[str, int]] = field(default_factory=set)

    def ring(self, name: str) -> Ring:
        """Returns a ring by name, such as account, container, object or object-1. Raises RingFileError."""
        if name not in self._rings:
            self._rings[name] = load(self.cluster.swift_dir / f"{name}.ring.gz")
        return self._rings[name]

    def request_all(
        self,
        names: tuple[str, ...],
        method: str,
        query: str = "",
        *,
        policy_index: int = 0,
        only: Sequence[ReplicaLocation] = (),
    ) -> list[ReplicaProbeResponse]:
        """Sends a request to all primaries of the partition, or to those in `only`. Raises RingFileError."""
        kind = ("account", "container", "object")[len(names) - 1]
        ring = self.ring(policy_directory(kind, policy_index) if kind == "object" else kind)
        partition = ring.partition(self.cluster.secrets.digest(*names))
        headers = [(title(REPLICATION), "true")]
        if kind == "object":
            headers.append(of_policy(policy_index))
        path = quoted(f"/{partition}/{'/'.join(names)}") + query
        targets = only or ring.primaries(partition)
        responsive = [node for node in targets if node.replication_address not in self._unresponsive]
        responses = self._send(responsive, method, path, headers)
        for _ in range(self.retries):
            again = [node for node, response in responses.items() if not response.status]
            self.retried += len(again)
            responses |= self._send(again, method, path, headers)
        self._unresponsive |= {node.replication_address for node, response in responses.items() if not response.status}
        return [
            responses.get(node)
            or ReplicaProbeResponse(node, problem="skipped, because the server did not respond to an earlier request")
            for node in targets
        ]

    def _send(
        self, nodes: Sequence[ReplicaLocation], method: str, path: str, headers: Sequence[tuple[str, str]]
    ) -> dict[ReplicaLocation, ReplicaProbeResponse]:
        replies = self.client.request_all(nodes, method, path, headers)
        return {node: _to_response(node, reply) for node, reply in zip(nodes, replies, strict=True)}

    def found(self, names: tuple[str, ...], replies: Sequence[ReplicaProbeResponse]) -> list[ReplicaProbeResponse]:
        """Returns the successful responses and records a problem for each of the others."""
        present = []
        for reply in replies:
            if reply.is_success:
                present.append(reply)
            else:
                self.note(names, reply.node, reply.problem or _describe_status(reply.status))
        return present

    def note(self, names: tuple[str, ...], node: ReplicaLocation | None, text: str) -> None:
        self.problems.append(ReplicaProblem("/".join(names), where(node) if node is not None else "", text))

    def rows(
        self, names: tuple[str, ...]
    ) -> Iterator[tuple[str, Mapping[ReplicaLocation, ReplicaListingRow], list[ReplicaLocation]]]:
        """Yields (name, its row on each replica that lists it, all replicas that still respond), sorted by name."""
        listings = {
            reply.node: _Listing(self, names, reply.node)
            for reply in self.found(names, self.request_all(names, "HEAD"))
        }
        while True:
            for node in [node for node, listing in listings.items() if listing.is_broken]:
                del listings[node]
            heads = {node: row for node, listing in listings.items() if (row := listing.peek()) is not None}
            broken = [node for node, listing in listings.items() if listing.is_broken]
            if broken:
                continue  # A replica whose page failed is excluded at once, even for this name.
            if not heads:
                return
            name = min(row.name for row in heads.values())
            listed_by = {node: row for node, row in heads.items() if row.name == name}
            for node in listed_by:
                listings[node].take()
            yield name, listed_by, list(listings)


class _Listing:
    """A reader of one replica's listing that holds one page at a time."""

    def __init__(self, survey: ReplicaProbe, names: tuple[str, ...], node: ReplicaLocation) -> None:
        self._survey = survey
        self._names = names
        self._node = node
        self._page: list[ReplicaListingRow] = []
        self._next = 0
        self._marker = ""
        self._is_exhausted = False
        self.is_broken = False

    def peek(self) -> ReplicaListingRow | None:
        """Returns the next row, or None at the end of the listing or after a failure."""
        if self._next == len(self._page) and not self._is_exhausted:
            self._read_page()
        return self._page[self._next] if self._next < len(self._page) else None

    def take(self) -> None:
        self._next += 1

    def _read_page(self) -> None:
        marker = quote(self._marker, safe="", errors="surrogateescape")
        query = f"?format=json&{OF_VERSIONS}=true&limit={self._survey.page_rows}&marker={marker}"
        (reply,) = self._survey.request_all(self._names, "GET", query, only=[self._node])
        self._page, self._next = [], 0
        if reply.status == HTTPStatus.NO_CONTENT:
            self._is_exhausted = True
            return
        rows = _rows(reply.body) if reply.is_success else None
        if rows is None or any(row.name <= self._marker for row in rows):
            self._broken(
                reply.problem
                or (
                    _describe_status(reply.status) if not reply.is_success else "the listing is invalid or out of order"
                )
            )
            return
        self._page = rows
        self._is_exhausted = not rows
        if rows:
            self._marker = rows[-1].name

    def _broken(self, why: str) -> None:
        self.is_broken = self._is_exhausted = True
        self._survey.note(self._names, self._node, f"the listing failed after {self._marker!r}: {why}")


def tool_client(identity: ClusterIdentity, agent: str, answer_timeout_s: float) -> NodeClient:
    """Returns the client with which tools query storage servers directly. A process needs only one."""
    return NodeClient(
        agent, Timeouts(CONNECT_TIMEOUT_S, answer_timeout_s), ConnectionPool(identity), headers=OF_A_DAEMON
    )


def _to_response(node: ReplicaLocation, reply: Reply | NodeFailure) -> ReplicaProbeResponse:
    if isinstance(reply, NodeFailure):
        return ReplicaProbeResponse(node, problem=reply.reason)
    return ReplicaProbeResponse(node, reply.status, reply.headers, reply.body)


def where(node: ReplicaLocation) -> str:
    ip, port = node.replication_address
    return f"{f'[{ip}]' if ':' in ip else ip}:{port}/{node.name}"


def _rows(body: bytes) -> list[ReplicaListingRow] | None:
    """Parses a listing from a peer. Returns None if the body is not a valid listing."""
    try:
        items = json.loads(body)
        return [ReplicaListingRow(str(item["name"]), str(item.get("hash", ""))) for item in items]
    except ValueError, KeyError, TypeError, AttributeError, RecursionError:
        return None


def _describe_status(status: int) -> str:
    return {404: "missing", 507: "the drive is not mounted"}.get(status, f"the server returned {status}")
