"""A cache of the partitions whose replicas were found identical. It makes anti-entropy nearly free on an idle cluster.

Replicas of a partition are compared suffix by suffix, or database by database (doc/formats/replication.md). A
server includes its replica's change token (runtime/disk/change_tokens.py) in its responses. If all replicas match, the
replicator records an InSyncEntry with its own token and those of the other replicas. Each later pass then does the
following:

1. It checks whether the local tokens have changed, which costs two stat() calls per partition.
2. It sends each peer one request that covers all partitions that they share (core/wire/replication/change_tokens.py).
   In a large cluster a drive has hundreds of peers, and asks them in rotation. A peer whose data has changed does not
   depend on that, because its own pass pushes the change.
3. It runs a full comparison of each partition for which a token has changed.

Tokens decide only what is compared. They never prove that data is equal or may be removed. Any doubt causes a full
comparison: a missing or unstable token, a new ring, or an invalid response. An entry expires after at most LIFE_S.
"""

import json
import math
import os
import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import islice
from pathlib import Path

from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.node_client import Reply
from objstore.core.change_tokens import UNSTABLE, is_same
from objstore.core.wire.replication import change_tokens
from objstore.core.wire.replication.change_tokens import ChangeTokenQuery
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.ring.model import ReplicaLocation

LIFE_S = 86_400.0
"""The longest time until the replicator finds what tokens cannot reveal, such as a bug or an expired tombstone."""
PEERS_PER_PASS = 32
RECHECK_S = 600.0
"""A peer that has not confirmed its tokens for this long is asked in addition to PEERS_PER_PASS."""

Ask = Callable[[ReplicaLocation, int, bytes], Reply | NodeFailure]
"""Sends a token request, given the node, the first partition and the body, and returns the response."""
StampsOf = Callable[[Sequence[int]], Sequence[bytes]]


@dataclass(frozen=True, slots=True)
class InSyncEntry:
    """The record that all replicas of a partition were identical.

    own: The local replica's change token.
    others: The token of each other replica.
    until_s: The expiry time, in monotonic seconds.
    contents: Additional data about the local replica, defined by the caller.
    """

    own: bytes
    others: tuple[tuple[ReplicaLocation, bytes], ...]
    until_s: float
    contents: bytes


@dataclass(slots=True)
class TokenCheck:
    """The result of checking change tokens with the peers.

    same: The number of remote replicas that have not changed.
    changed: The partitions that need a full comparison.
    failures: The failures of peers that did not respond. Their replicas are assumed to be unchanged.
    silent: The drive IDs of those peers.
    """

    same: int = 0
    changed: set[int] = field(default_factory=set)
    failures: list[NodeFailure] = field(default_factory=list)
    silent: set[int] = field(default_factory=set)


class InSyncCache:
    """The in-sync entries of one drive, by partition.

    save() and load() keep them across a restart of the daemon, as JSON:

        {"<partition>": [remaining seconds, own token, contents, {"<device id>": token, …}], …}

    A missing or damaged file costs one full comparison. Loaded entries are validated by their tokens like any others.
    """

    def __init__(
        self,
        monotonic: Callable[[], float],
        uniform: Callable[[float, float], float] = random.uniform,
        life_s: float = LIFE_S,
    ) -> None:
        self._monotonic = monotonic
        self._uniform = uniform
        self._life_s = life_s
        self._known: dict[int, InSyncEntry] = {}
        self._is_saved = True
        self._confirmed_s: dict[int, float] = {}

    def note(
        self, partition: int, own: bytes, others: Sequence[tuple[ReplicaLocation, bytes]], contents: bytes = b""
    ) -> None:
        """Records that all replicas are identical. The tokens must have been read before the comparison."""
        if own != UNSTABLE and all(stamp != UNSTABLE for _, stamp in others):
            # Spread the expiry times, because most entries are created within minutes of each other.
            until_s = self._monotonic() + self._uniform(self._life_s / 2, self._life_s)
            self._known[partition] = InSyncEntry(own, tuple(others), until_s, contents)
            self._is_saved = False

    def holds(self, partition: int, own: bytes) -> bool:
        """Returns whether the partition has an unexpired entry that matches `own`, the current local token."""
        known = self._known.get(partition)
        return known is not None and is_same(own, known.own) and self._monotonic() < known.until_s

    def contents(self, partition: int) -> bytes | None:
        known = self._known.get(partition)
        return known.contents if known else None

    def end(self, partition: int) -> None:
        if self._known.pop(partition, None):
            self._is_saved = False

    def save(self, path: Path) -> None:
        """Writes the cache if it has changed. Blocks, so it must run in a native thread. Raises OSError."""
        if self._is_saved:
            return
        self._is_saved = True
        now = self._monotonic()
        text = json.dumps(
            {
                partition: [
                    round(known.until_s - now),
                    known.own.hex(),
                    known.contents.hex(),
                    {node.id: stamp.hex() for node, stamp in known.others},
                ]
                for partition, known in list(self._known.items())
                if known.others  # An empty or unreplicated partition needs no requests anyway.
            }
        )
        temporary = path.with_name(f".{path.name}.{os.getpid()}")
        temporary.write_text(text)
        temporary.replace(path)

    def load(self, path: Path, primaries: Callable[[int], Sequence[ReplicaLocation]]) -> None:
        """Loads the entries whose replicas match the current ring. Blocks.

        primaries: Returns a partition's primaries including this drive, or nothing if this drive is not one of them.
        """
        try:
            for key, (left_s, own, contents, others) in json.loads(path.read_text()).items():
                nodes = {str(node.id): node for node in primaries(int(key))}
                if others.keys() <= nodes.keys() and len(others) == len(nodes) - 1:
                    stamps = tuple((nodes[number], bytes.fromhex(stamp)) for number, stamp in others.items())
                    until_s = self._monotonic() + min(float(left_s), self._life_s)
                    self._known[int(key)] = InSyncEntry(bytes.fromhex(own), stamps, until_s, bytes.fromhex(contents))
        except OSError, ValueError, TypeError, AttributeError, IndexError:
            self._known.clear()

    def compare(self, partitions: Sequence[int], ask: Ask) -> TokenCheck:
        """Checks the tokens of cached partitions with the peers, and removes the entries of those that have changed."""
        found = TokenCheck()
        now_s = self._monotonic()
        peers = sorted(self._by_node(partitions), key=lambda peer: self._confirmed_s.get(peer[0].id, -math.inf))
        for position, (node, remembered) in enumerate(peers):
            if position >= PEERS_PER_PASS and now_s - self._confirmed_s.get(node.id, -math.inf) < RECHECK_S:
                break
            for some in _pieces(remembered):
                _compare(node, some, ask, found)
            self._confirmed_s[node.id] = -math.inf if node.id in found.silent else now_s
        for partition in found.changed:
            self.end(partition)
        return found

    def _by_node(self, partitions: Sequence[int]) -> list[tuple[ReplicaLocation, dict[int, bytes]]]:
        nodes: dict[int, tuple[ReplicaLocation, dict[int, bytes]]] = {}
        for partition in sorted(partitions):
            for node, stamp in self._known[partition].others:
                nodes.setdefault(node.id, (node, {}))[1][partition] = stamp
        return list(nodes.values())


def respond(request: Request, stamps_of: StampsOf) -> Response:
    """Responds to a token request on the server. Raises BadRequest, and any error of `stamps_of`."""
    query = ChangeTokenQuery.parse(request.body.read(change_tokens.REQUEST_BYTES + 1))
    found = stamps_of(query.partitions)
    if query.is_unchanged(found):
        return Response(HTTPStatus.NO_CONTENT)
    return Response(HTTPStatus.OK, {"content-type": change_tokens.CONTENT_TYPE}, b"".join(found))


def _compare(node: ReplicaLocation, remembered: Mapping[int, bytes], ask: Ask, found: TokenCheck) -> None:
    reply = ask(node, next(iter(remembered)), ChangeTokenQuery.about(remembered).encode())
    if isinstance(reply, NodeFailure):
        found.failures.append(reply)
        found.silent.add(node.id)
        return
    is_unchanged = reply.status == HTTPStatus.NO_CONTENT
    changed = set() if is_unchanged else change_tokens.changed(remembered, reply.headers, reply.body)
    found.same += len(remembered) - len(changed)
    found.changed |= changed


def _pieces(remembered: Mapping[int, bytes]) -> Iterator[dict[int, bytes]]:
    items = iter(remembered.items())
    while piece := dict(islice(items, change_tokens.PARTITIONS_MAX)):
        yield piece
