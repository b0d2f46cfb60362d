"""Repeats a stored write to an object server, for container replicas that lack its row (wire/update_targets.py)."""

from collections.abc import Collection, Sequence

from objstore.backend.consistency.write_quorum import is_done
from objstore.backend.peers.exchange import BackendExchange, BackendRequest, wait_for_completed
from objstore.core.http.headers import title
from objstore.core.wire.fragments import COMMIT
from objstore.core.wire.update_targets import (
    AGAIN,
    CONTAINER,
    ROW_TIMEOUT,
    UpdateTarget,
    acknowledged_targets,
    encode,
    targets_of,
)
from objstore.http.client.errors import PeerTimedOut
from objstore.http.status import HTTPStatus
from objstore.proxy.server.services import RingLocation, Services
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green


def repeat_for_row(
    services: Services,
    place: RingLocation,
    node: ReplicaLocation,
    request: BackendRequest,
    etag: str,
    rows: RingLocation,
    members: Sequence[ReplicaLocation],
    use_replication: bool,
    *,
    waits_for_slow: bool = False,
) -> list[ReplicaLocation] | None:
    """Repeats a write to one object server, so that it sends the row to these members of the container.

    Returns the members that have stored the row; the server keeps it for the others. Returns None if the server did not
    respond or has not applied the write.

    etag: The ETag of the body. It keeps a server that no longer has the object from storing the empty body.
    waits_for_slow: Gives the members half of node_timeout, instead of the object server's short timeout.
    """
    targets = targets_of(members, rows.partition, use_replication=use_replication)
    own = [*encode(CONTAINER, targets), *([("Etag", etag)] if etag else []), ("Content-Length", "0")]
    if waits_for_slow:
        own.append((title(ROW_TIMEOUT), f"{place.settings.node_timeout / 2:g}"))
    again = request._replace(headers=[*request.headers, (title(AGAIN), "yes"), *own])
    exchange = services.caller.start(node, again, use_replication=use_replication)
    if exchange.failure is None and not wait_for_completed([exchange], green.monotonic() + place.settings.node_timeout):
        exchange.fail(PeerTimedOut(f"no response to {request.method}"))
    taken = _targets_reached(services, exchange, targets)
    if taken is None:
        return None
    return [member for member, target in zip(members, targets, strict=True) if target in taken]


def _targets_reached(
    services: Services, exchange: BackendExchange, targets: Sequence[UpdateTarget]
) -> Collection[UpdateTarget] | None:
    """Returns the targets that have the row, or None if the server did not respond or has not applied the write.

    If the server has a newer version, the row is that of the newer version.
    """
    head = exchange.head
    if head is None:
        assert exchange.failure is not None
        services.faults.failed(exchange.node, exchange.failure)
        return None
    exchange.discard()
    if head.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        services.faults.refused(exchange.node, head.status, head.headers)
        return None
    method = exchange.request.method
    # A superseded COMMIT gets 202. Its 409 is a refusal, for which the server has sent no row.
    is_known = is_done(method, head.status) or (head.status == HTTPStatus.CONFLICT and method != COMMIT)
    return acknowledged_targets(targets, head.headers) if is_known else None
