"""Whether every later listing has a write: its row is on a majority of the container's servers.

Object servers send the rows before they answer. Where a container server did not take its row in time, they keep it for
their updater and say so (wire/update_targets.py). While a majority has the row a listing finds it, for that asks a
majority, too. Else a server that has done the write is sent it again, for all of the container's servers: they may have
been slow, or come back. If that does not help nobody can promise it, and the client hears 503.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence

from objstore.core.headers import title
from objstore.http.client import PeerTimedOut
from objstore.http.status import HTTPStatus
from objstore.peers.exchange import BackendRequest, Exchange, wait_for_some
from objstore.proxy.quorum import is_done
from objstore.proxy.services import Place, Services
from objstore.proxy.targets import Headers
from objstore.proxy.write import WriteReply
from objstore.ring.model import Node
from objstore.runtime import green
from objstore.wire.update_targets import AGAIN, CONTAINER, LISTED, Target, decode, encode, taken_of, targets_of

_PAUSES_S = (0.0, 0.1, 0.5, 1.0)
"""Before each time that the write is sent again."""


def is_in_doubt(
    services: Services,
    requests: Sequence[BackendRequest],
    replies: Iterable[WriteReply],
    rows: Place,
    *,
    is_shard: bool = False,
) -> bool:
    """Whether fewer than a majority have the row, as far as is known. requests: of each slot of the write. rows: the
    place of the container."""
    replies = list(replies)
    if not any(LISTED in reply.headers for reply in replies):
        return False  # As a rule: the servers to tell were dealt out so that a majority hears of it (targets.py).
    if is_shard:
        # The proxy holds no lease on a shard, so it has not learned which of its members the servers' rings list.
        services.refresh_members(rows)
    return not is_majority(services, rows, takers(CONTAINER, requests, replies))


def takers(kind: str, requests: Sequence[BackendRequest], replies: Iterable[WriteReply]) -> set[Target]:
    """Who has taken the row of a write. kind: as of wire/update_targets.py."""
    taken: set[Target] = set()
    for reply in replies:
        request = requests[reply.slot] if reply.slot < len(requests) else None
        if request is not None and is_done(request.method, reply.status):
            named = decode(kind, {name.lower(): value for name, value in request.headers}.get)
            taken.update(taken_of(named, reply.headers))
    return taken


def is_brought(
    services: Services,
    place: Place,
    rows: Place,
    stored: Collection[Node],
    method: str,
    headers: Headers,
    etag: str,
    *,
    use_replication: bool,
) -> bool:
    """Whether a majority of the container's servers has the row after all.

    place: of the object.
    stored: who has done the write. They are asked first: another one may be frozen, and hold it up for node_timeout.
    headers: of the write.
    etag: of the body that it had: a server that has the object no more must not take the empty one for it."""
    targets = targets_of(rows.members, rows.partition, use_replication=use_replication)
    own = [*encode(CONTAINER, targets), *([("Etag", etag)] if etag else []), ("Content-Length", "0")]
    again = BackendRequest(method, place.path, [*headers, (title(AGAIN), "yes"), *own])
    for pause_s in _PAUSES_S:
        green.sleep(pause_s)
        for node in sorted(place.order.voting(place.ring, place.partition), key=lambda node: node not in stored):
            exchange = services.caller.start(node, again, use_replication=use_replication)
            deadline_s = green.monotonic() + place.settings.node_timeout
            if exchange.failure is None and not wait_for_some([exchange], deadline_s):
                exchange.fail(PeerTimedOut(f"no answer to {method}"))
            taken = _taken(services, exchange, targets)
            if taken is not None:
                if is_majority(services, rows, taken):
                    return True
                break  # Another server would reach no more of them.
    return False


def is_majority(services: Services, rows: Place, taken: Collection[Target]) -> bool:
    """Whether these are all servers of the database, or enough of those that count."""
    places = {(target.address, target.device) for target in taken}
    stored = [
        node
        for node in rows.members
        if (node.address, node.name) in places or (node.replication_address, node.name) in places
    ]
    return len(taken) >= len(rows.members) or services.is_row_quorum(rows, stored)


def _taken(services: Services, exchange: Exchange, targets: Sequence[Target]) -> Collection[Target] | None:
    """Who has the row; None of a server that has not done the write, or does not answer. Where there is something
    newer, it is the row of that."""
    head = exchange.head
    if head is None:
        assert exchange.failure is not None
        services.faults.failed(exchange.node, exchange.failure)
        return None
    exchange.discard()
    if head.status >= HTTPStatus.INTERNAL_SERVER_ERROR:
        services.faults.refused(exchange.node, head.status)
        return None
    is_known = is_done(exchange.request.method, head.status) or head.status == HTTPStatus.CONFLICT
    return taken_of(targets, head.headers) if is_known else None
