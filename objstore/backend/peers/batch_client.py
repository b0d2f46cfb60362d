"""Sends many object requests to many servers at once, with one BATCH request per server (core/wire/batch.py).

A peer's failure raises no exception: every query yields a response or a NodeFailure.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from objstore.backend.peers.exchange import BackendRequest
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Headers, NodeClient, Reply
from objstore.core.http.headers import lowered
from objstore.core.wire.batch import METHOD, REQUESTS_AT_MOST, RESPONSE_BYTES, BatchItem, encode_request, parse_response
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation
from objstore.runtime.concurrency.bounded_map import bounded_map

Address = tuple[str, int]
QueryResult = Reply | NodeFailure


@dataclass(frozen=True, slots=True)
class ObjectQuery:
    """One request about an object.

    method: One of METHODS in core/wire/batch.py.
    path: The percent-encoded path after the drive, starting with the partition.
    """

    node: ReplicaLocation
    method: str
    path: str
    headers: Headers


class BatchClient:
    """The batching client. One instance per process can serve many green threads."""

    def __init__(self, client: NodeClient) -> None:
        self._client = client

    def query(self, questions: Sequence[ObjectQuery]) -> list[QueryResult]:
        """Returns the result of each query, in order."""
        pieces = _by_server(questions)
        found = bounded_map(len(pieces), lambda slots: self._query_server([questions[slot] for slot in slots]), pieces)
        results = {
            slot: response
            for slots, some in zip(pieces, found, strict=True)
            for slot, response in zip(slots, some, strict=True)
        }
        return [results[slot] for slot in range(len(questions))]

    def _query_server(self, queries: Sequence[ObjectQuery]) -> list[QueryResult]:
        """Sends the queries for one server, which must fit into one request."""
        first = queries[0].node
        if len(queries) == 1:
            return [self._client.request(first, queries[0].method, queries[0].path, queries[0].headers)]
        partition = queries[0].path.split("/", 2)[1]
        body = encode_request([_item(each) for each in queries])
        response = self._client.request(first, METHOD, f"/{partition}", body=body, answer_bytes_max=RESPONSE_BYTES)
        if isinstance(response, NodeFailure):
            return [response] * len(queries)
        if response.status != HTTPStatus.OK:
            return [Reply(each.node, response.status, response.headers, response.body) for each in queries]
        try:
            found = parse_response(response.body, len(queries))
        except ValueError as error:
            return [NodeFailure.of_lie(first, f"{METHOD}: {error}")] * len(queries)
        return [Reply(each.node, status, headers) for each, (status, headers) in zip(queries, found, strict=True)]


def _item(each: ObjectQuery) -> BatchItem:
    target = BackendRequest(each.method, each.path, ()).target(each.node)
    return BatchItem(each.method, target, {lowered(name): value for name, value in each.headers})


def _by_server(queries: Sequence[ObjectQuery]) -> list[list[int]]:
    """Returns the indexes of the queries, grouped by server address into batches that fit into one request."""
    found: dict[Address, list[int]] = {}
    for slot, each in enumerate(queries):
        found.setdefault(each.node.replication_address, []).append(slot)
    return [
        slots[start : start + REQUESTS_AT_MOST]
        for slots in found.values()
        for start in range(0, len(slots), REQUESTS_AT_MOST)
    ]
