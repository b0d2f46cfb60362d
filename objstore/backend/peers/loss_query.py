"""The query of a drive's losses, which all three kinds of storage server respond to (wire/replication/losses.py)."""

from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Headers, NodeClient
from objstore.core.wire.replication.losses import CONTENT_TYPE, LossQuery, LossReport
from objstore.core.wire.replication.replicate_objects import RESPONSE_BYTES
from objstore.ring.model import ReplicaLocation


def query_losses(
    client: NodeClient, node: ReplicaLocation, query: LossQuery, headers: Headers = ()
) -> LossReport | NodeFailure:
    """Returns the peer's report."""
    response = client.request(
        node, "REPLICATE", f"/{query.partitions[0]}", [*headers, ("Content-Type", CONTENT_TYPE)], query.encode(),
        answer_bytes_max=RESPONSE_BYTES,
    )  # fmt: skip
    if isinstance(response, NodeFailure):
        return response
    if not response.is_success:
        return NodeFailure.of_status(node, response.status, "REPLICATE")
    if response.headers.get("content-type") != CONTENT_TYPE:
        return NodeFailure.of_lie(node, "the response is not a report of losses")
    try:
        return LossReport.decode(response.body)
    except ValueError as error:
        return NodeFailure.of_lie(node, str(error))
