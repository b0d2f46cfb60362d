"""Reassigns the update targets of a server that failed during a write. Pure.

Update targets are assigned in the request head (update_targets.py), before the proxy knows which servers will store the
write. A target that only a failed server had would lack its row until replication delivers it. Another server therefore
gets the write again with those targets: it finds the object with this timestamp, sends the rows and responds with 409.
See doc/decisions/0018-unreported-rows.md.
"""

from collections.abc import Collection, Sequence

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.http.headers import title
from objstore.core.wire.entries import KEYED
from objstore.core.wire.update_targets import CONTAINER, QUEUE, UpdateTarget, decode, encode
from objstore.proxy.server.write.update_targets import Headers

_KINDS = (CONTAINER, QUEUE)
_OF_THE_BODY = (
    "X-Backend-Objstore-",
    *[title(f"{kind}-{part}") for kind in _KINDS for part in ("partition", "host", "device")],
)
_NOT_REPEATED = frozenset({"Transfer-Encoding", "Etag", "Content-Length"})


def unserved_targets(requests: Sequence[BackendRequest], served: Collection[int]) -> Headers:
    """Returns the headers that name the targets which only failed servers had.

    requests: The request of each slot, as it was sent.
    served: The slots whose server has not failed.
    """
    found: Headers = []
    for kind in _KINDS if len(served) < len(requests) else ():
        reached = {target for slot in served for target in _targets(requests[slot], kind)}
        named = dict.fromkeys(target for request in requests for target in _targets(request, kind))
        found += encode(kind, [target for target in named if target not in reached])
    return found


def takeover_request(request: BackendRequest, targets: Headers, etag: str) -> BackendRequest:
    """Returns a PUT or DELETE that makes a server which has stored `request` send rows to the `targets`.

    etag: The ETag of the body, or "" for a DELETE. It keeps a server that no longer has the object from storing the
    empty body.
    """
    kept = [item for item in request.headers if not item[0].startswith(_OF_THE_BODY) and item[0] not in _NOT_REPEATED]
    if etag:
        targets = [*targets, ("Etag", etag), *(item for item in request.headers if item[0] == title(KEYED))]
    return BackendRequest(request.method, request.path, [*kept, *targets, ("Content-Length", "0")])


def _targets(request: BackendRequest, kind: str) -> tuple[UpdateTarget, ...]:
    return decode(kind, {name.lower(): value for name, value in request.headers}.get)
