"""Ensures that a write's row is on a majority of the container's replicas, so that every later listing includes it.

Object servers send the rows before they respond. If a container server does not accept a row in time, the object server
saves it for its updater and reports that (core/wire/update_targets.py). A listing reads from a majority, so it finds
any row that a majority has. If too few have the row, the proxy resends the write to an object server that has applied
it, with all container replicas as update targets: they may have been slow, or may be back. If that fails too, the
client gets 503, or 507 if the container's drives are full.
"""

from collections.abc import Collection, Iterable, Sequence

from objstore.backend.consistency.write_quorum import is_done
from objstore.backend.peers.exchange import BackendRequest, wait_for_completed
from objstore.core.wire import probe
from objstore.core.wire.update_targets import (
    CONTAINER,
    LISTED,
    UpdateTarget,
    acknowledged_targets,
    decode,
)
from objstore.http.client.errors import PeerTimedOut
from objstore.http.wsgi.free_space import lacks_space
from objstore.proxy.server.consistency.second_replica import ensure_second_replica
from objstore.proxy.server.services import RingLocation, Services
from objstore.proxy.server.write.replicated_write import WriteReply
from objstore.proxy.server.write.row_repeat import repeat_for_row
from objstore.proxy.server.write.update_targets import Headers
from objstore.ring.model import ReplicaLocation
from objstore.runtime import green

_PAUSES_S = (0.0, 0.1, 0.5, 1.0)
"""The pause before each attempt to resend the write. The first attempt does not wait for slow replicas, because the
others usually form a majority."""
_PROBE_TIMEOUT_S = 1.0
"""The time that the members have to report their free space. It only decides the status of a failure."""


def is_in_doubt(
    services: Services,
    requests: Sequence[BackendRequest],
    replies: Iterable[WriteReply],
    rows: RingLocation,
) -> bool:
    """Returns whether the row is not known to be on a majority of the container's replicas.

    requests: The request of each slot of the write.
    rows: The location of the container or shard that gets the row.
    """
    replies = list(replies)
    if not any(LISTED in reply.headers for reply in replies):
        return False  # The usual case: the update targets were assigned so that the row reaches a majority.
    return not is_majority(services, rows, targets_with_row(CONTAINER, requests, replies))


def targets_with_row(kind: str, requests: Sequence[BackendRequest], replies: Iterable[WriteReply]) -> set[UpdateTarget]:
    """Returns the update targets that have stored the row of a write. kind is as in core/wire/update_targets.py."""
    taken: set[UpdateTarget] = set()
    for reply in replies:
        request = requests[reply.slot] if reply.slot < len(requests) else None
        if request is not None and is_done(request.method, reply.status):
            named = decode(kind, {name.lower(): value for name, value in request.headers}.get)
            taken.update(acknowledged_targets(named, reply.headers))
    return taken


def resend_row(
    services: Services,
    place: RingLocation,
    rows: RingLocation,
    stored: Collection[ReplicaLocation],
    method: str,
    headers: Headers,
    etag: str,
    *,
    use_replication: bool,
) -> bool:
    """Resends a write for the sake of its row. Returns whether a majority of the container's replicas has the row.

    place: The location of the object.
    stored: The replicas that have applied the write. They are tried first, because another one may be frozen and would
    delay the response for node_timeout.
    headers: The headers of the write.
    etag: The ETag of its body. It keeps a server that no longer has the object from storing the empty body.
    """
    request, with_row = BackendRequest(method, place.path, headers), None
    ensure_second_replica(services, rows, use_replication)
    for pause_s in _PAUSES_S:
        green.sleep(pause_s)
        for node in sorted(place.order.voting(place.ring, place.partition), key=lambda node: node not in stored):
            with_row = repeat_for_row(
                services, place, node, request, etag, rows, rows.members, use_replication, waits_for_slow=pause_s > 0
            )
            if with_row is not None:
                if services.is_row_quorum(rows, with_row):
                    return True
                break  # Another object server would reach no more of the targets.
    full = _full_drives(services, [node for node in rows.members if node not in (with_row or ())], use_replication)
    if full and not services.is_row_quorum(rows, [node for node in rows.members if node not in full]):
        lacks_space.set(True)
    return False


def _full_drives(services: Services, nodes: Iterable[ReplicaLocation], use_replication: bool) -> list[ReplicaLocation]:
    """Returns the replicas whose drives have no space. Object servers do not report why a row was refused."""
    request = BackendRequest(probe.METHOD, "", [("Host", "localhost"), ("Content-Length", "0")])
    exchanges = [services.caller.start(node, request, use_replication=use_replication) for node in nodes]
    deadline_s, full = green.monotonic() + _PROBE_TIMEOUT_S, []
    for exchange in exchanges:
        if not wait_for_completed([exchange], deadline_s):
            exchange.abort(PeerTimedOut(f"no response to {probe.METHOD}"))
        space = None if exchange.head is None else probe.DriveSpace.of(exchange.head.headers)
        exchange.discard()
        if space is not None and not space.free_bytes:
            full.append(exchange.node)
    return full


def is_majority(services: Services, rows: RingLocation, taken: Collection[UpdateTarget]) -> bool:
    """Returns whether these targets are all replicas of the database, or a quorum of those that count."""
    places = {(target.address, target.device) for target in taken}
    stored = [
        node
        for node in rows.members
        if (node.address, node.name) in places or (node.replication_address, node.name) in places
    ]
    return len(taken) >= len(rows.members) or services.is_row_quorum(rows, stored)
