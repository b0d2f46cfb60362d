"""Reads the routes of a sharded container for a daemon that sends rows to it (wire/shard_routes.py).

Such routes may be outdated, because a database forwards the rows that belong in another one.
"""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from objstore.core.errors import BadRequest
from objstore.core.names import quoted
from objstore.peers.node_client import NodeClient, Reply
from objstore.ring.model import ReplicaLocation
from objstore.wire import shard_range
from objstore.wire.shard_routes import QUERY, ShardRoutes

_BYTES_MAX = 64 << 20


def read_routes(calls: NodeClient, nodes: Iterable[ReplicaLocation], partition: int, root: str) -> ShardRoutes:
    """Returns the routes of the first replica that has valid ones. Without any, all rows go to the root."""
    path = quoted(f"/{partition}/{root}") + QUERY
    for node in nodes:
        reply = calls.request(node, "GET", path, [shard_range.OF_RANGES], answer_bytes_max=_BYTES_MAX)
        if isinstance(reply, Reply) and reply.is_success:
            with suppress(BadRequest):
                return ShardRoutes.of(root, "", shard_range.decode(reply.body))
    return ShardRoutes.of(root, "", ())
