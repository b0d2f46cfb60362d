"""Reports a container's state from a daemon to an account server. See doc/formats/servers.md."""

from collections.abc import Mapping, Sequence

from objstore.backend.peers.node_client import NodeClient, Reply
from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.core.wire import account_update
from objstore.core.wire.account_update import AccountUpdate
from objstore.http.status import HTTPStatus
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

    def report_many(
        self, nodes: Sequence[ReplicaLocation], partition: int, account: str, updates: Mapping[str, AccountUpdate]
    ) -> bool:
        """Sends the rows of many containers to the replicas of an account. Returns whether all have stored them."""
        path, headers = quoted(f"/{partition}/{account}"), [("Content-Type", "application/json")]
        replies = self._calls.request_all(
            nodes, account_update.MANY, path, headers, account_update.encode_many(updates)
        )
        return all(isinstance(reply, Reply) and reply.status == HTTPStatus.ACCEPTED for reply in replies)
