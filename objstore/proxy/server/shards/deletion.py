"""Decides whether a sharded container is empty.

The counts in a root are those that its shards last reported, so they can be too low or too high. The proxy lists the
container instead. With strong consistency, it does so before and after the DELETE, and the root's servers leave the
decision to it. Otherwise, and for Swift's shards, the servers go by the counts, so the proxy corrects them.
"""

from collections.abc import Mapping

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.info import ContainerInfo
from objstore.core.wire import container_info, shard_range
from objstore.core.wire.container_change import is_confirmed
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.request import Request
from objstore.proxy.server.listings import listing_headers
from objstore.proxy.server.services import Services, uses_replication
from objstore.proxy.server.shards.listing import has_objects
from objstore.proxy.server.shards.reads import ShardReads, ShardUnavailable
from objstore.proxy.server.shards.routing import routes_of
from objstore.proxy.server.write.update_targets import plan_without_targets


def shard_refusal(services: Services, request: Request, root: str, info: ContainerInfo) -> int | None:
    """Returns 409 if the shards of account/container `root` hold objects, 503 if that is unknown, and else None."""
    try:
        return HTTPStatus.CONFLICT if has_objects(services, request, root, info) else None
    except ShardUnavailable as error:
        return _unknown(services, root, error)


def head_of_deleted_root(
    services: Services, request: Request, root: str, status: int, headers: Mapping[str, str]
) -> tuple[int, Mapping[str, str]]:
    """Corrects the response to a HEAD of a deleted container that has a generation.

    Until the deletion is confirmed, a row in a shard keeps the container in existence, as a row of its own would.
    """
    info = container_info.decode(status, headers)
    if is_confirmed(container_info.deleted_at(headers).internal):
        return status, headers
    try:
        if routes_of(services, request, root, info.shard_generation).listed[0].name == root:
            return status, headers
        if has_objects(services, request, root, info):
            return HTTPStatus.NO_CONTENT, {**headers, **container_info.usage(1, 0), container_info.ENTRY_COUNT: "1"}
    except ShardUnavailable as error:
        return _unknown(services, root, error), {}
    return HTTPStatus.NOT_FOUND, {**headers, **container_info.usage(0, 0), container_info.ENTRY_COUNT: "0"}


def deletion_refusal(services: Services, request: Request, root: str, info: ContainerInfo) -> int | None:
    """Works like shard_refusal(), and sets the counts in the root to zero if the shards are empty."""
    if not info.is_sharded:
        return None
    # The timestamp is taken first, so that a shard's report of an object that the listing misses is newer.
    now = services.clock.now().normal
    if (refusal := shard_refusal(services, request, root, info)) is not None:
        return refusal
    try:
        ranges = ShardReads(services, request, root, info.policy_index).ranges(root)
    except ShardUnavailable as error:
        return _unknown(services, root, error)
    if not any(item.object_count for item in ranges):
        return None
    body = shard_range.encode(item._replace(meta_timestamp=now).with_counts(0, 0, 0) for item in ranges)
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


def _unknown(services: Services, root: str, error: ShardUnavailable) -> int:
    services.logger.warning("container=%r %s: it is unknown whether the sharded container is empty", root, error)
    return HTTPStatus.SERVICE_UNAVAILABLE
