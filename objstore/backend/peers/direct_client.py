"""Listings and deletions that daemons send directly to storage servers, without a proxy.

Requests go to the servers' replication addresses, and failures are returned as values. See
doc/formats/servers.md.
"""

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from objstore.backend.peers.clocks import agreed_time
from objstore.backend.peers.deletion_proof import account_existence, query_replicas
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import NodeClient, Reply, Timeouts
from objstore.backend.peers.recent_timeouts import RecentTimeouts
from objstore.backend.peers.shard_lookup import ShardLookup
from objstore.core.existence import Existence
from objstore.core.hashing import HashSecrets
from objstore.core.listing import OF_VERSIONS
from objstore.core.names import quoted
from objstore.core.wire.container_info import ENTRY_COUNT, RECORD_POLICY, decode, is_sharded
from objstore.core.wire.request import OF_A_DAEMON, POLICY_INDEX, of_policy
from objstore.http.client.peer_identity import ClusterIdentity
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation, Ring

PAGE_BYTES_MAX = 64 * 1024 * 1024
"""This exceeds a listing of 10,000 fully escaped names of 1,024 bytes."""
NO_RESPONSE = 0

Headers = Sequence[tuple[str, str]]


@dataclass(frozen=True, slots=True)
class NamePage:
    """One page of a container listing.

    names: The object names in order; empty at the end of the listing.
    policy_index: The storage policy of these rows.
    is_sharded: Whether the container's rows are in shards.
    other_policy: The second policy that can have these objects while the container is being moved, or None.
    """

    names: tuple[str, ...]
    policy_index: int
    is_sharded: bool
    other_policy: int | None = None

    @property
    def policies(self) -> tuple[int, ...]:
        return (self.policy_index,) if self.other_policy is None else (self.policy_index, self.other_policy)


class DirectClient:
    """The direct client. One instance per process can serve many green threads."""

    def __init__(
        self, identity: ClusterIdentity, *, conn_timeout_s: float, node_timeout_s: float, monotonic: Callable[[], float]
    ) -> None:
        self._client = NodeClient(
            "direct-client",
            Timeouts(conn_timeout_s, node_timeout_s),
            ConnectionPool(identity),
            headers=[("Accept-Encoding", "identity"), *OF_A_DAEMON],
            unresponsive=RecentTimeouts(monotonic),
        )

    def shards(self, ring: Ring, secrets: HashSecrets, root: str) -> list[str]:
        """Returns the shards that may have rows of account/container. Raises ShardsUnknown."""
        return ShardLookup(self._client, lambda: ring, secrets).of(root).in_use

    def account_existence(self, ring: Ring, secrets: HashSecrets, account: str) -> Existence:
        """Returns what the replicas of an account prove."""
        partition = ring.partition(secrets.digest(account))
        members = ring.members(partition)
        return account_existence(query_replicas(self._client, members, partition, account), members)

    def close(self) -> None:
        """Closes idle connections."""
        self._client.close()

    def page(
        self,
        node: ReplicaLocation,
        partition: int,
        account: str,
        container: str,
        marker: str,
        policy_index: int | None = None,
    ) -> NamePage | int:
        """Returns the stored names after a marker, or else the status, which is NO_RESPONSE for an invalid response.

        policy_index: The policy whose rows are listed; None for the container's own.
        """
        query = "?format=json" + (f"&marker={quote(marker, safe='')}" if marker else "")
        headers = [] if policy_index is None else [of_policy(policy_index)]
        path = quoted(f"/{partition}/{account}/{container}") + query
        response = self._client.request(node, "GET", path, headers, answer_bytes_max=PAGE_BYTES_MAX)
        if isinstance(response, Reply) and ENTRY_COUNT in response.headers:
            path += f"&{OF_VERSIONS}=true"
            response = self._client.request(node, "GET", path, headers, answer_bytes_max=PAGE_BYTES_MAX)
        if isinstance(response, NodeFailure):
            return NO_RESPONSE
        if response.status != HTTPStatus.OK:
            return response.status
        try:
            return _page(response)
        except ValueError, TypeError, KeyError, RecursionError:
            return NO_RESPONSE

    def heads(self, nodes: Sequence[ReplicaLocation], partition: int, path: str, headers: Headers = ()) -> list[Reply]:
        """Sends a HEAD to several replicas at once, and returns the responses that are a success or 404."""
        responses = self._client.request_all(nodes, "HEAD", quoted(f"/{partition}{path}"), headers)
        replies = [each for each in responses if isinstance(each, Reply)]
        return [each for each in replies if each.is_success or each.status == HTTPStatus.NOT_FOUND]

    def time_of(self, primaries: Sequence[ReplicaLocation]) -> float:
        """Returns the time that a majority of the primaries has reached. Raises ClocksUnavailable."""
        responses = zip(primaries, self._client.request_all(primaries, "OPTIONS", "/0"), strict=True)
        return agreed_time(primaries, {node.id: each.headers for node, each in responses if isinstance(each, Reply)})

    def delete(self, node: ReplicaLocation, partition: int, path: str, headers: Headers) -> int:
        """Returns the status of a DELETE, or NO_RESPONSE. `path` is /account/container[/object], as text."""
        response = self._client.request(node, "DELETE", quoted(f"/{partition}{path}"), headers)
        return response.status if isinstance(response, Reply) else NO_RESPONSE


def _page(reply: Reply) -> NamePage:
    """Parses a listing. Raises ValueError, TypeError or KeyError."""
    items: Any = json.loads(reply.body)
    if not isinstance(items, list):
        raise ValueError("not a listing")
    names = tuple(item["name"] for item in items)
    if not all(isinstance(name, str) and name for name in names):
        raise ValueError("not names")
    index = reply.headers.get(RECORD_POLICY) or reply.headers.get(POLICY_INDEX, "0")
    move = decode(reply.status, reply.headers).move
    other = next((each for each in (() if move is None else move.policies) if each != int(index)), None)
    return NamePage(names, int(index), is_sharded(reply.headers), other)
