"""The typed calls with which fragments are repaired (core/wire/replication/fragments.py, core/wire/fragments.py).

A failure of the peer is returned, never raised.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import NamedTuple

from objstore.backend.peers.exchange import BackendCaller, BackendExchange, BackendRequest
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Headers, NodeClient, Reply
from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.core.wire.consistency.times import TO
from objstore.core.wire.object_change import REPLICATION
from objstore.core.wire.part_power import power_headers
from objstore.core.wire.replication import fragments
from objstore.core.wire.replication.fragments import FragmentSummary, Holding
from objstore.core.wire.replication.records import ReplicatedRecord, parse_frame
from objstore.core.wire.request import of_policy
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation
from objstore.runtime.net.listen import format_address


class NamedObject(NamedTuple):
    """An object in its partition. `name` is /account/container/object."""

    policy_index: int
    partition: str
    name: str

    @property
    def path(self) -> str:
        return f"/{self.partition}{quoted(self.name)}"


@dataclass(frozen=True, slots=True)
class FragmentCalls:
    """The calls. `caller` opens the requests whose bodies are streamed, and each wait for one takes `timeout_s`.

    part_power: As in ReplicateCalls.
    """

    client: NodeClient
    caller: BackendCaller
    timeout_s: float
    part_power: Callable[[int], int | None] = lambda policy_index: None

    def summaries(
        self, node: ReplicaLocation, policy_index: int, indexes: Mapping[int, int], own: int
    ) -> dict[int, FragmentSummary] | NodeFailure:
        """Returns the summaries of the leading partitions.

        indexes: The peer's fragment index, by partition.
        own: The ID of the requesting drive.
        """
        headers = [*self._subject(policy_index), (title(TO), str(own))]
        parse = partial(fragments.parse_summaries, list(indexes))
        body = fragments.encode_slots(indexes)
        return self._replicate(node, next(iter(indexes)), fragments.SUMMARIES, headers, body, parse)

    def inventory(
        self, node: ReplicaLocation, policy_index: int, partition: int, suffixes: Sequence[str]
    ) -> dict[str, Holding] | NodeFailure:
        """Returns what the peer has of each object in these suffixes, by hash."""
        headers, body = self._subject(policy_index), fragments.encode_words(suffixes)
        return self._replicate(node, partition, fragments.INVENTORY, headers, body, fragments.parse_inventory)

    def records(
        self, node: ReplicaLocation, policy_index: int, partition: int, hashes: Sequence[str]
    ) -> list[ReplicatedRecord] | NodeFailure:
        """Returns the small, committed fragments that the peer has of these objects."""
        headers, body = self._subject(policy_index), fragments.encode_words(hashes)
        return self._replicate(node, partition, fragments.RECORDS, headers, body, lambda b: list(parse_frame(b)))

    def request(
        self, node: ReplicaLocation, method: str, subject: NamedObject, headers: Headers
    ) -> Reply | NodeFailure:
        """Sends a request without a body about one object. Any status is returned."""
        headers = [of_policy(subject.policy_index), *headers]
        return self.client.request(at_main_address(node), method, subject.path, headers)

    def start_get(self, node: ReplicaLocation, subject: NamedObject, headers: Headers) -> BackendExchange:
        """Sends a GET, which also finds an object that has expired."""
        host = ("Host", format_address(node.replication_address))
        headers = [host, of_policy(subject.policy_index), (title(REPLICATION), "True"), *headers]
        return self.caller.start(node, BackendRequest("GET", subject.path, headers), use_replication=True)

    def _subject(self, policy_index: int) -> Headers:
        return [of_policy(policy_index), *power_headers(self.part_power(policy_index))]

    def _replicate[T](
        self,
        node: ReplicaLocation,
        partition: int,
        kind: str,
        headers: Headers,
        body: bytes,
        parse: Callable[[bytes], T],
    ) -> T | NodeFailure:
        headers = [*headers, ("Content-Type", kind)]
        reply = self.client.request(
            node, "REPLICATE", f"/{partition}", headers, body, answer_bytes_max=fragments.RESPONSE_BYTES
        )
        if isinstance(reply, NodeFailure):
            return reply
        if reply.status != HTTPStatus.OK:
            return NodeFailure.of_status(node, reply.status, "REPLICATE")
        if reply.headers.get("content-type") != kind:
            return NodeFailure.of_lie(node, f"the response is not of the type {kind}")
        try:
            return parse(reply.body)
        except ValueError as error:
            return NodeFailure.of_lie(node, str(error))


def at_main_address(node: ReplicaLocation) -> ReplicaLocation:
    """Returns a replica whose replication address is its main one. A dedicated replication server refuses requests
    about single objects."""
    device = node.device
    return replace(node, device=replace(device, replication_ip=device.ip, replication_port=device.port))
