"""Reports a container's state from a daemon to an account server. See doc/formats/servers.md."""

from __future__ import annotations

from collections.abc import Mapping

from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.peers.node_client import NodeClient, Reply
from objstore.ring.model import ReplicaLocation


class AccountRows:
    def __init__(self, calls: NodeClient) -> None:
        self._calls = calls

    def report(
        self, node: ReplicaLocation, partition: int, account: str, container: str, headers: Mapping[str, str]
    ) -> int:
        """Sends the report and returns the status, or 0 if there was no response. Header names are in lower case."""
        lines = [(title(name), value) for name, value in headers.items()]
        response = self._calls.request(node, "PUT", quoted(f"/{partition}/{account}/{container}"), lines)
        return response.status if isinstance(response, Reply) else 0
