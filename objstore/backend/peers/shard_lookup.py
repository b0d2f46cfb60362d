"""Finds the shards of a container for the daemons and tools that call container servers without a proxy."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import NamedTuple

from objstore.backend.consistency.quorum import majority
from objstore.backend.peers.node_client import NodeClient, Reply
from objstore.core.errors import BadRequest, DomainError
from objstore.core.hashing import HashSecrets
from objstore.core.names import quoted
from objstore.core.wire import shard_range
from objstore.core.wire.shard_range import IN_USE, ShardRange, ShardState
from objstore.ring.model import Ring

_QUERY = "?format=json&states=" + ",".join(state.name.lower() for state in (ShardState.FOUND, *sorted(IN_USE)))
_RANGES_BYTES_MAX = 64 << 20


class ShardsUnknown(DomainError):
    def __init__(self, root: str) -> None:
        super().__init__(f"too few replicas of the container {root!r} have returned its shards")


class KnownShards(NamedTuple):
    """The ranges that any replica of a root has, in order. A range appears once for each state that it has there.

    has_all: Every primary has responded.
    """

    ranges: list[ShardRange]
    has_all: bool

    @property
    def in_use(self) -> list[str]:
        """The shards that may have current rows, as account/container. The others are still being filled."""
        return list(dict.fromkeys(each.name for each in self.ranges if each.state in IN_USE))

    def databases_for(self, name: str, root: str) -> set[str]:
        """Returns the databases that should get a name's row. The root is one of them until a shard has its place."""
        covering = [each for each in self.ranges if each.covers(name)]
        return {each.name for each in covering} | (set() if any(each.state in IN_USE for each in covering) else {root})


@dataclass(frozen=True, slots=True)
class ShardLookup:
    """`ring` returns the container ring."""

    client: NodeClient
    ring: Callable[[], Ring]
    secrets: HashSecrets

    def of(self, root: str) -> KnownShards:
        """Queries the primaries of account/container. Raises ShardsUnknown unless a majority has the container."""
        ring = self.ring()
        partition = ring.partition(self.secrets.digest(*root.split("/")))
        primaries, path = ring.primaries(partition), quoted(f"/{partition}/{root}") + _QUERY
        tables = []
        for reply in self.client.request_all(
            primaries, "GET", path, [shard_range.OF_RANGES], answer_bytes_max=_RANGES_BYTES_MAX
        ):
            if isinstance(reply, Reply) and reply.is_success:
                with suppress(BadRequest):
                    tables.append(shard_range.decode(reply.body))
        if len(tables) < majority(len(primaries)):
            raise ShardsUnknown(root)
        found = {
            (each.name, each.state): each
            for table in tables
            for each in table
            if each.name != root and shard_range.may_hold_rows(each.name, root)
        }
        return KnownShards(sorted(found.values(), key=lambda each: each.order), len(tables) == len(primaries))
