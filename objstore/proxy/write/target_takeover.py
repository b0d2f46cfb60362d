"""Reassigns the update targets of a server that failed during a write. Pure.

Update targets are assigned in the request head (update_targets.py), before the proxy knows which servers will last
until the end of the body. A target that only a failed server had would lack its row until replication delivers it.
Object servers that offer X-Objstore-Targets in their 100 Continue therefore get additional targets in the footers
(wire/update_targets.py).

If a server fails after the footers, the others already have the object. One of them gets the PUT that repeated()
builds: it finds the object with this timestamp, sends the rows and responds with 409.

Servers without this offer get none of these requests. See doc/decisions/0018-unreported-rows.md.
"""

from collections.abc import Collection, Sequence
from itertools import cycle

from objstore.core.http.headers import title
from objstore.peers.exchange import BackendRequest
from objstore.wire.entries import KEYED
from objstore.wire.update_targets import FOOTERS, UpdateTarget, decode, encode


def takeover_footers(
    requests: Sequence[BackendRequest], live: Collection[int], takers: Sequence[int]
) -> dict[int, dict[str, str]]:
    """Returns the footers with additional targets, for the slots that get any.

    requests: The request of each slot, as it was sent.
    live: The slots whose server has not failed.
    takers: The live slots that accept more targets, in order.
    """
    if not takers or len(live) == len(requests):
        return {}
    found: dict[int, dict[str, str]] = {}
    for kind, kind_in_footers in FOOTERS.items():
        served = {target for slot in live for target in _targets(requests[slot], kind)}
        lost = [
            target for slot, request in enumerate(requests) if slot not in live for target in _targets(request, kind)
        ]
        unserved = [target for target in dict.fromkeys(lost) if target not in served]
        shares: dict[int, list[UpdateTarget]] = {}
        for slot, target in zip(cycle(takers), unserved, strict=False):
            shares.setdefault(slot, []).append(target)
        for slot, share in shares.items():
            found.setdefault(slot, {}).update(encode(kind_in_footers, share))
    return found


def takeover_request(request: BackendRequest, footers: dict[str, str], etag: str) -> BackendRequest:
    """Returns a PUT or DELETE that makes a server which has stored `request` send rows to the targets in `footers`.

    etag: The ETag of the body, or "" for a DELETE. It keeps a server that no longer has the object from storing the
    empty body.
    """
    kept = [item for item in request.headers if not item[0].startswith(_OF_THE_BODY) and item[0] not in _NOT_REPEATED]
    targets = [(name.replace("X-Objstore-", "X-", 1), value) for name, value in footers.items()]
    if etag:
        targets += [("Etag", etag), *(item for item in request.headers if item[0] == title(KEYED))]
    return BackendRequest(request.method, request.path, [*kept, *targets, ("Content-Length", "0")])


_OF_THE_BODY = (
    "X-Backend-Obj-",
    "X-Backend-Objstore-",
    *[title(f"{kind}-{part}") for kind in FOOTERS for part in ("partition", "host", "device")],
)
_NOT_REPEATED = frozenset({"Transfer-Encoding", "Expect", "Etag", "If-None-Match", "Content-Length"})


def _targets(request: BackendRequest, kind: str) -> tuple[UpdateTarget, ...]:
    return decode(kind, {name.lower(): value for name, value in request.headers}.get)
