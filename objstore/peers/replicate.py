"""REPLICATE to object servers (wire/replicate_objects.py), typed. An answer is bounded, and checked to the letter."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from objstore.http.status import HTTPStatus
from objstore.peers.failure import NodeFailure
from objstore.peers.node_client import Headers, NodeClient, Reply
from objstore.ring.model import Node
from objstore.wire import replicate_objects, stamps, summaries
from objstore.wire.request import of_policy
from objstore.wire.summaries import Summary

STAMPS_TIMEOUT_S = 10.0
"""Nothing has to be hashed for them."""


@dataclass(frozen=True, slots=True)
class RemoteHashes:
    """by_suffix: {} when the node has nothing of the partition. stamp: of its copy before it was asked, UNSETTLED where
    it gives none."""

    by_suffix: dict[str, str]
    stamp: bytes


@dataclass(frozen=True, slots=True)
class ReplicateCalls:
    """client: patient, for a partition that must be hashed first takes long."""

    client: NodeClient

    def suffix_hashes(self, node: Node, policy_index: int, partition: str) -> RemoteHashes | NodeFailure:
        """A partition as the node has it."""
        answer = self._ask(node, policy_index, replicate_objects.path(partition), stamps.WANTED)
        if isinstance(answer, NodeFailure):
            return answer
        try:
            return RemoteHashes(replicate_objects.decode(answer.body), stamps.stamp_in(answer.headers))
        except ValueError as error:
            return NodeFailure.of_lie(node, str(error))

    def stamps(self, node: Node, policy_index: int, partition: int, question: bytes) -> Reply | NodeFailure:
        """Whether copies there are as they were (replication/agreements.py); an answer of any status."""
        headers = [of_policy(policy_index), ("Content-Type", stamps.CONTENT_TYPE)]
        return self.client.ask(node, "REPLICATE", f"/{partition}", headers, question, answer_s=STAMPS_TIMEOUT_S)

    def summaries(self, node: Node, policy_index: int, partitions: Sequence[int]) -> dict[int, Summary] | NodeFailure:
        """Of as many of them as the node says; of none where it does not know the question."""
        headers = [of_policy(policy_index), ("Content-Type", summaries.CONTENT_TYPE)]
        answer = self.client.ask(
            node, "REPLICATE", f"/{partitions[0]}", headers, summaries.question(partitions),
            answer_bytes_max=replicate_objects.ANSWER_BYTES,
        )  # fmt: skip
        if isinstance(answer, NodeFailure):
            return answer
        return summaries.parse_answer(partitions, answer.headers, answer.body)

    def catch_up(
        self, node: Node, policy_index: int, partition: int, headers: Headers, body: bytes
    ) -> Reply | NodeFailure:
        """Have the node bring what it has (wire/catch_up.py); an answer of any status."""
        return self.client.ask(node, "REPLICATE", f"/{partition}", [of_policy(policy_index), *headers], body)

    def rehash(self, node: Node, policy_index: int, partition: str, suffixes: Sequence[str]) -> NodeFailure | None:
        """Have the node compute these again: files have been brought there that it does not know of."""
        for start in range(0, len(suffixes), replicate_objects.SUFFIXES_PER_REQUEST):
            some = suffixes[start : start + replicate_objects.SUFFIXES_PER_REQUEST]
            answer = self._ask(node, policy_index, replicate_objects.path(partition, some))
            if isinstance(answer, NodeFailure):
                return answer
        return None

    def _ask(self, node: Node, policy_index: int, path: str, *more: tuple[str, str]) -> Reply | NodeFailure:
        headers = [of_policy(policy_index), *more]
        answer = self.client.ask(node, "REPLICATE", path, headers, answer_bytes_max=replicate_objects.ANSWER_BYTES)
        if isinstance(answer, NodeFailure):
            return answer
        if answer.status != HTTPStatus.OK:
            return NodeFailure.of_status(node, answer.status, "REPLICATE")
        return answer
