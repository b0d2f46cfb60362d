"""Compares entries of the expiry queue with its replicas.

An expiry is confirmed by its object's X-Delete-At. An unconditional entry has no such confirmation, and one damaged
byte of its name would delete another object. It has been written to a majority, so it is void if a majority lacks it.
"""

import json
from collections.abc import Callable, Collection
from dataclasses import dataclass
from urllib.parse import urlencode

from objstore.backend.peers.deletion_proof import is_majority
from objstore.backend.peers.node_client import NodeClient, Reply
from objstore.core.hashing import HashSecrets
from objstore.core.names import quoted
from objstore.core.wire.request import RESERVED_TOO
from objstore.http.status import HTTPStatus
from objstore.ring.model import ReplicaLocation, Ring
from objstore.runtime.concurrency.bounded_map import bounded_map

_PAGE_ROWS = 500
_PAGE_BYTES_MAX = _PAGE_ROWS << 14
_PAGES_MAX = 40
"""The names come from one page of the proxy's listing, which has up to 10,000 rows."""


@dataclass(frozen=True, slots=True)
class QueueWitnesses:
    """`ring` returns the current container ring."""

    calls: NodeClient
    ring: Callable[[], Ring]
    secrets: HashSecrets

    def refuted(self, account: str, container: str, names: Collection[str]) -> set[str]:
        """Returns the names that a majority of a container's replicas does not list. It must not be sharded."""
        ring = self.ring()
        partition = ring.partition(self.secrets.digest(account, container))
        members, path = ring.members(partition), quoted(f"/{partition}/{account}/{container}")
        listings = [*filter(None, bounded_map(len(members), lambda node: self._listed(node, path, names), members))]
        return {name for name in names if is_majority([each for each, rows in listings if name not in rows], members)}

    def _listed(self, node: ReplicaLocation, path: str, names: Collection[str]) -> tuple[Reply, set[str]] | None:
        """Returns a replica's last reply and its rows in the range of the names, or None if it has failed."""
        query = {"format": "json", "limit": _PAGE_ROWS, "marker": min(names)[:-1], "end_marker": max(names) + "\x01"}
        found = set[str]()
        for _ in range(_PAGES_MAX):
            target = f"{path}?{urlencode(query, errors='surrogateescape')}"
            reply = self.calls.request(node, "GET", target, [RESERVED_TOO], answer_bytes_max=_PAGE_BYTES_MAX)
            if not isinstance(reply, Reply) or not (reply.is_success or reply.status == HTTPStatus.NOT_FOUND):
                return None
            try:
                page = [row["name"] for row in json.loads(reply.body or b"[]")] if reply.is_success else []
            except ValueError, TypeError, KeyError:
                return None
            found.update(page)
            if len(page) < _PAGE_ROWS:
                return reply, found
            query["marker"] = page[-1]
        return None
