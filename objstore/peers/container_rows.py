"""Sends rows from a daemon to a container server, singly or in batches. Failures are returned as values.

See doc/formats/servers.md.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.http.status import HTTPStatus
from objstore.peers.node_client import NodeClient, Reply
from objstore.ring.model import ReplicaLocation
from objstore.wire.container_update import ACCEPTS_REDIRECT, Redirect, redirect_of

RETRY_UPDATE_S = 600.0
"""How long a peer that rejected UPDATE is sent single rows."""
_TRANSPORT_HEADERS = frozenset({"host", "user-agent", "content-length", "transfer-encoding", "connection"})
UPDATE_NOT_UNDERSTOOD = frozenset(
    {HTTPStatus.BAD_REQUEST, HTTPStatus.METHOD_NOT_ALLOWED, HTTPStatus.LENGTH_REQUIRED, HTTPStatus.NOT_IMPLEMENTED}
)
"""The statuses of a server that does not support UPDATE. A server that does uses some of them for invalid rows."""


@dataclass(frozen=True, slots=True)
class RowResponse:
    """The result of sending rows. status is 0 if there was no response; redirect is set for a valid 301."""

    status: int
    redirect: Redirect | None = None

    @property
    def is_success(self) -> bool:
        return 200 <= self.status < 300


NO_RESPONSE = RowResponse(0)


class ContainerRows:
    """The client for container rows. One instance per process can serve many green threads."""

    def __init__(self, calls: NodeClient, monotonic: Callable[[], float]) -> None:
        self._calls = calls
        self._monotonic = monotonic
        self._refused_until: dict[tuple[str, int], float] = {}
        self._takes_many: set[tuple[str, int]] = set()

    def may_take_many(self, node: ReplicaLocation) -> bool:
        """Returns whether UPDATE is worth trying on this server."""
        return self._refused_until.get(node.replication_address, 0.0) <= self._monotonic()

    def send(
        self, node: ReplicaLocation, partition: int, op: str, path: str, headers: Mapping[str, str]
    ) -> RowResponse:
        """Sends one row.

        path: account/container/object, as text.
        headers: The row's headers, with lower-case names.
        """
        reply = self._calls.request(node, op, quoted(f"/{partition}/{path}"), _lines({**headers, **ACCEPTS_REDIRECT}))
        if not isinstance(reply, Reply):
            return NO_RESPONSE
        is_redirected = reply.status == HTTPStatus.MOVED_PERMANENTLY
        return RowResponse(reply.status, redirect_of(reply.headers) if is_redirected else None)

    def send_many(
        self, node: ReplicaLocation, partition: int, container_path: str, headers: Mapping[str, str], body: bytes
    ) -> RowResponse | None:
        """Sends rows of one container in one atomic UPDATE. Returns None if they must be sent singly instead."""
        reply = self._calls.request(node, "UPDATE", quoted(f"/{partition}/{container_path}"), _lines(headers), body)
        if not isinstance(reply, Reply):
            return NO_RESPONSE
        address = node.replication_address
        if reply.status == HTTPStatus.ACCEPTED:
            self._takes_many.add(address)
        elif reply.status in UPDATE_NOT_UNDERSTOOD:
            if address not in self._takes_many:
                self._refused_until[address] = self._monotonic() + RETRY_UPDATE_S
            # The server may have rejected a single row, and would then accept the others on their own.
            return None
        return RowResponse(reply.status)


def _lines(headers: Mapping[str, str]) -> list[tuple[str, str]]:
    """Returns a row's headers without the transport headers of the request that originally carried it."""
    return [(title(name), value) for name, value in headers.items() if name not in _TRANSPORT_HEADERS]
