"""Sends a daemon's DELETEs of objects as the records of write batches (core/wire/write_records.py)."""

from collections.abc import Mapping, Sequence
from typing import NamedTuple
from urllib.parse import unquote

from objstore.backend.peers.node_client import NodeClient
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.write_batches import DECLINED
from objstore.core.wire.write_records import object_fields, record_headers
from objstore.http.client.write_channels import RecordCall, wait_for_results
from objstore.ring.model import ReplicaLocation

TIMEOUT_S = 5.0
"""The time after which a record without a result counts as declined."""


class ReplicaDelete(NamedTuple):
    """The DELETE of one replica. `path` is percent-encoded and starts with the partition."""

    node: ReplicaLocation
    policy_index: int
    path: str
    headers: Mapping[str, str]


class RecordDeletes:
    """The client of a caller that delivers the rows itself, and repeats its work if it fails before that."""

    def __init__(self, client: NodeClient) -> None:
        self._client = client

    def send(self, deletes: Sequence[ReplicaDelete]) -> list[int]:
        """Returns the status of each DELETE, or DECLINED if the caller must send it as an HTTP request."""
        calls = [self._submit(each) for each in deletes]
        submitted = [call for call in calls if call is not None]
        wait_for_results(submitted, TIMEOUT_S)
        for call in submitted:
            if call.status:
                call.channel.confirm(call)
        return [DECLINED if call is None else call.status or DECLINED for call in calls]

    def _submit(self, delete: ReplicaDelete) -> RecordCall | None:
        node, policy_index, path, headers = delete
        carried = record_headers(headers.items())
        if carried is None:
            return None
        channel = self._client.write_channel(node)
        if channel is None:
            return None
        fields = object_fields(unquote(path, "latin-1"), headers["x-timestamp"], WriteOrder.BY_DATE, None, carried)
        return channel.submit(f"{node.name}/{policy_index}", fields)
