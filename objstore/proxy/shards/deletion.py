"""Decides whether a sharded container is empty.

The counts in a root are those that its shards last reported, so they can be too low or too high. The proxy lists the
container instead. With strong consistency, it does so before and after the DELETE, and the root's servers leave the
decision to it (with_shard_rows()). Otherwise, and for Swift's shards, the servers go by the counts, so the proxy corrects
them (deletion_refusal()).
"""

from __future__ import annotations

from collections.abc import Mapping

from objstore.core.info import ContainerInfo
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.request import Request
from objstore.peers.exchange import BackendRequest
from objstore.proxy.listings import listing_headers
from objstore.proxy.services import Services, uses_replication
from objstore.proxy.shards.listing import has_objects
from objstore.proxy.shards.reads import ShardReads, ShardUnavailable
from objstore.proxy.shards.routing import routes_of
from objstore.proxy.write.update_targets import plan_without_targets
from objstore.wire import container_info, shard_range
from objstore.wire.container_change import is_confirmed


def with_shard_rows(
    services: Services, request: Request, root: str, status: int, headers: Mapping[str, str]
) -> tuple[int, Mapping[str, str]]:
    """Returns the response to a HEAD as if the rows of the shards were in the root, but counts at most one of them.

    As in any container, a row keeps a deletion undecided until that is confirmed. The root must have a generation.
    """
    info = container_info.decode(status, headers)
    if info.was_deleted and is_confirmed(container_info.deleted_at(headers).internal):
        return status, headers
    try:
        if routes_of(services, request, root, info.shard_generation).listed[0].name == root:
            return status, headers
        count = int(has_objects(services, request, root, info))
    except ShardUnavailable as error:
        services.logger.warning("container=%r %s: it is unknown whether the container is empty", root, error)
        return HTTPStatus.SERVICE_UNAVAILABLE, {}
    status = HTTPStatus.NOT_FOUND if info.was_deleted and not count else HTTPStatus.NO_CONTENT
    return status, {**headers, **container_info.usage(count, info.bytes_used * count)}


def deletion_refusal(services: Services, request: Request, root: str, info: ContainerInfo) -> int | None:
    """Returns 409 if the shards of account/container `root` hold objects, 503 if that is unknown, and else None."""
    if not info.is_sharded:
        return None
    reads = ShardReads(services, request, root, info.policy_index)
    # The timestamp is taken first, so that a shard's report of an object that the listing misses is newer.
    now = services.clock.now().normal
    try:
        if has_objects(services, request, root, info):
            return HTTPStatus.CONFLICT
        ranges = reads.ranges(root)
    except ShardUnavailable as error:
        services.logger.warning("container=%r %s: the sharded container is not deleted", root, error)
        return HTTPStatus.SERVICE_UNAVAILABLE
    if not any(item.object_count for item in ranges):
        return None
    body = shard_range.encode(item._replace(object_count=0, bytes_used=0, meta_timestamp=now) for item in ranges)
    headers = listing_headers(services, request, [shard_range.OF_RANGES, shard_range.COUNTS_ONLY])
    place = services.container_place(*root.split("/"))
    report = BackendRequest("PUT", place.path, [*headers, ("Content-Length", str(len(body)))], body)
    write = services.write(place, plan_without_targets(report), use_replication=uses_replication(request.environ))
    if is_success(write.status) or _are_counts_zero(ShardReads(services, request, root, info.policy_index), root):
        return None
    return HTTPStatus.SERVICE_UNAVAILABLE


def _are_counts_zero(reads: ShardReads, root: str) -> bool:
    """Reads the root's counts again, as a repeated DELETE would.

    While a replica moves, a new primary that lacks the database rejects the correction. The correction can then miss
    its quorum although every replica that reads rely on has applied it.
    """
    try:
        return not any(item.object_count for item in reads.ranges(root))
    except ShardUnavailable:
        return False
