"""Sends rows from a daemon to a container server, singly or in batches. Failures are returned as values.

See doc/formats/servers.md.
"""

from collections.abc import Mapping
from dataclasses import dataclass

from objstore.backend.peers.node_client import NodeClient, Reply
from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.core.wire.container_update import ACCEPTS_REDIRECT, Redirect, redirect_of
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation

_TRANSPORT_HEADERS = frozenset({"host", "user-agent", "content-length", "transfer-encoding", "connection"})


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

    def __init__(self, calls: NodeClient) -> None:
        self._calls = calls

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
        if reply.status == HTTPStatus.BAD_REQUEST:
            # The server may have rejected a single row, and would then accept the others on their own.
            return None
        return RowResponse(reply.status)


def _lines(headers: Mapping[str, str]) -> list[tuple[str, str]]:
    """Returns a row's headers without the transport headers of the request that originally carried it."""
    return [(title(name), value) for name, value in headers.items() if name not in _TRANSPORT_HEADERS]
