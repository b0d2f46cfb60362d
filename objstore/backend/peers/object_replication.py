"""The typed REPLICATE calls to object servers (wire/replication/). Responses are bounded and strictly validated."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.loss_query import query_losses
from objstore.backend.peers.node_client import Headers, NodeClient, Reply
from objstore.core.wire.part_power import power_headers
from objstore.core.wire.replication import change_tokens, replicate_objects, summaries
from objstore.core.wire.replication.losses import LossQuery, LossReport
from objstore.core.wire.replication.summaries import PartitionSummary
from objstore.core.wire.request import of_policy
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation

TOKENS_TIMEOUT_S = 10.0
"""This is short, because change tokens need no hashing."""


@dataclass(frozen=True, slots=True)
class RemoteHashes:
    """A peer's suffix hashes.

    by_suffix: The hashes; empty if the peer has nothing of the partition.
    stamp: The change token of its partition from before the request; UNSTABLE if it provides none.
    """

    by_suffix: dict[str, str]
    stamp: bytes


@dataclass(frozen=True, slots=True)
class ReplicateCalls:
    """The calls. `client` needs long timeouts, because a peer may have to hash a partition first.

    part_power: Returns the power by which the caller numbers the partitions of a policy, or None to state none.
    """

    client: NodeClient
    part_power: Callable[[int], int | None] = lambda policy_index: None

    def suffix_hashes(self, node: ReplicaLocation, policy_index: int, partition: str) -> RemoteHashes | NodeFailure:
        """Returns the peer's suffix hashes of a partition."""
        response = self._request(node, policy_index, replicate_objects.path(partition), change_tokens.WANTED)
        if isinstance(response, NodeFailure):
            return response
        try:
            hashes = replicate_objects.decode(response.body)
            return RemoteHashes(hashes, change_tokens.token_in(response.headers))
        except ValueError as error:
            return NodeFailure.of_lie(node, str(error))

    def stamps(self, node: ReplicaLocation, policy_index: int, partition: int, question: bytes) -> Reply | NodeFailure:
        """Queries whether the peer's partitions have changed (replication/in_sync_cache.py). Any status is returned."""
        headers = [*self._subject(policy_index), ("Content-Type", change_tokens.CONTENT_TYPE)]
        return self.client.request(node, "REPLICATE", f"/{partition}", headers, question, answer_s=TOKENS_TIMEOUT_S)

    def summaries(
        self, node: ReplicaLocation, policy_index: int, partitions: Sequence[int]
    ) -> dict[int, PartitionSummary] | NodeFailure:
        """Returns the summaries that the peer provides."""
        response = self._request_summaries(node, policy_index, partitions, summaries.CONTENT_TYPE)
        if isinstance(response, NodeFailure):
            return response
        return summaries.parse_response(partitions, response.headers, response.body)

    def packed_summaries(
        self, node: ReplicaLocation, policy_index: int, partitions: Sequence[int]
    ) -> dict[int, PartitionSummary] | NodeFailure:
        """Works like summaries(), with the digests of an engine that packs."""
        response = self._request_summaries(node, policy_index, partitions, summaries.PACKED_CONTENT_TYPE)
        if isinstance(response, NodeFailure):
            return response
        if response.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
            return NodeFailure.of_status(node, response.status, "REPLICATE")
        return summaries.parse_response(partitions, response.headers, response.body, summaries.PACKED_CONTENT_TYPE)

    def catch_up(
        self, node: ReplicaLocation, policy_index: int, partition: int, headers: Headers, body: bytes
    ) -> Reply | NodeFailure:
        """Requests a backfill from the peer (core/wire/consistency/backfill.py). Any status is returned."""
        return self.client.request(node, "REPLICATE", f"/{partition}", [of_policy(policy_index), *headers], body)

    def losses(self, node: ReplicaLocation, policy_index: int, query: LossQuery) -> LossReport | NodeFailure:
        """Returns the peer's report of its damage markers."""
        return query_losses(self.client, node, query, self._subject(policy_index))

    def losses_of(self, policy_index: int) -> Callable[[ReplicaLocation, LossQuery], LossReport | NodeFailure]:
        """Returns losses() for one policy."""
        return lambda node, query: self.losses(node, policy_index, query)

    def rehash(
        self, node: ReplicaLocation, policy_index: int, partition: str, suffixes: Sequence[str]
    ) -> NodeFailure | None:
        """Makes the peer rehash these suffixes, after files have been copied there without its knowledge."""
        for start in range(0, len(suffixes), replicate_objects.SUFFIXES_PER_REQUEST):
            some = suffixes[start : start + replicate_objects.SUFFIXES_PER_REQUEST]
            response = self._request(node, policy_index, replicate_objects.path(partition, some))
            if isinstance(response, NodeFailure):
                return response
        return None

    def _subject(self, policy_index: int) -> Headers:
        return [of_policy(policy_index), *power_headers(self.part_power(policy_index))]

    def _request_summaries(
        self, node: ReplicaLocation, policy_index: int, partitions: Sequence[int], content_type: str
    ) -> Reply | NodeFailure:
        headers = [*self._subject(policy_index), ("Content-Type", content_type)]
        return self.client.request(
            node, "REPLICATE", f"/{partitions[0]}", headers, summaries.encode_request(partitions),
            answer_bytes_max=replicate_objects.RESPONSE_BYTES,
        )  # fmt: skip

    def _request(
        self, node: ReplicaLocation, policy_index: int, path: str, *more: tuple[str, str]
    ) -> Reply | NodeFailure:
        headers = [*self._subject(policy_index), *more]
        response = self.client.request(
            node, "REPLICATE", path, headers, answer_bytes_max=replicate_objects.RESPONSE_BYTES
        )
        if isinstance(response, NodeFailure):
            return response
        if response.status != HTTPStatus.OK:
            return NodeFailure.of_status(node, response.status, "REPLICATE")
        return response
