"""GET and PUT of shard ranges, and GET of the rows that have not reached a shard: core/wire/shard_range.py."""

import json

from objstore.container.handlers.rows import json_list
from objstore.container.service import ContainerService
from objstore.core.http.headers import LATER
from objstore.core.listing import Selection
from objstore.core.names import BackendPath
from objstore.core.wire import shard_range
from objstore.core.wire.container_info import RECORD_POLICY, RECORD_TYPE, SHARD_GENERATION
from objstore.core.wire.request import POLICY_INDEX
from objstore.core.wire.shard_range import ShardRange
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import JSON, Response, plain
from objstore.storage.db.container import shards
from objstore.storage.db.container.broker import ContainerBroker


def shard_ranges(request: Request, broker: ContainerBroker, selection: Selection, headers: dict[str, str]) -> Response:
    """Returns a 200 with the requested shard ranges."""
    reply = shard_range.RangeFormat.to(request.header)
    ranges, own, generation = broker.shard_table()
    found = _selected(request, ranges, own, selection)
    headers |= reply.headers() | ({SHARD_GENERATION: generation} if generation else {})
    headers["content-type"] = JSON
    return Response(HTTPStatus.OK, headers, reply.encode(found))


def remaining_rows(
    broker: ContainerBroker, selection: Selection, policy_index: int | None, headers: dict[str, str]
) -> Response:
    """Returns a 200 with rows and tombstones, which the proxy merges with those of other databases.

    policy_index: None selects all policies.
    """
    body = json.dumps([row._asdict() for row in broker.rows(selection, policy_index)]).encode()
    headers |= {RECORD_TYPE: shard_range.ROWS, "content-type": JSON}
    if policy_index is not None:
        headers[RECORD_POLICY] = str(policy_index)
    return Response(HTTPStatus.OK, headers, body)


def put_shard_ranges(service: ContainerService, request: Request, path: BackendPath) -> Response:
    """Merges a list of shard ranges."""
    timestamp = request.timestamp()
    ranges = [shard_range.shard_range_of(item) for item in json_list(request)]
    items = service.metadata_of(request, timestamp)
    broker = service.broker(path)
    if not broker.exists:
        return plain(HTTPStatus.NOT_FOUND, "No such container")
    if items:
        broker.post(None, items, service.check_metadata)
    result = shards.CountsResult()
    if shard_range.is_counts_only(request.header):
        result = broker.merge_shard_counts(ranges)
    else:
        broker.merge_shard_ranges(ranges)
    service.note_change(path, broker)
    headers = {POLICY_INDEX: str(broker.info(fresh=False).storage_policy_index)}
    if result.generation:
        headers |= {SHARD_GENERATION: result.generation, "content-type": JSON}
        headers |= {LATER: result.later} if result.later else {}
        return Response(HTTPStatus.ACCEPTED, headers, json.dumps(result.removed).encode())
    return plain(HTTPStatus.ACCEPTED, headers=headers)


def _selected(
    request: Request, ranges: list[ShardRange], own: ShardRange | None, selection: Selection
) -> list[ShardRange]:
    states, with_own, fill = shard_range.states_of(request.query.get("states", ""))
    if with_own and own is not None:
        ranges = sorted([*ranges, own], key=lambda item: item.order)
    if states:
        ranges = [item for item in ranges if item.state in states]
    after, before = selection.marker, selection.end_marker
    if selection.reverse:
        after, before = before, after
    ranges = [
        it for it in ranges if (it.with_stored_bounds() if selection.is_of_versions else it).overlaps(after, before)
    ]
    if fill:
        ranges = shards.with_gap_filled(ranges, own, after, before)
    if selection.reverse:
        ranges.reverse()
    return ranges
