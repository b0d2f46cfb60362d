"""The databases of accounts and containers, as all their replicas together show them.

A database's path is account or account/container.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import starmap
from typing import Any, NamedTuple

from objstore.admin.check.drives import ClusterDrives, RingDrive, database_ring
from objstore.backend.consistency.quorum import majority
from objstore.core.bucket_move import MOVE_HEADER, parse_move
from objstore.core.entry_bounds import routing_name
from objstore.core.wire.check import CheckOperation, DatabaseDescription, ListedRow, RowContents
from objstore.core.wire.shard_range import IN_USE

PAGE_ROWS = 10_000
_SYSMETA = "x-container-sysmeta-"
_LAST_CHARACTER = "\U0010ffff"

ReplicaRows = Mapping[RingDrive, Sequence[ListedRow]]
"""The rows of each replica that has responded and exists."""


class ShardBounds(NamedTuple):
    """A shard, which has the names with lower < name <= upper. An empty bound is no bound."""

    path: str
    lower: str
    upper: str

    def covers(self, name: str) -> bool:
        name = routing_name(self.path, name)
        return self.lower < name and (not self.upper or name <= self.upper)


@dataclass(frozen=True)
class ListingState:
    """One database. `replicas` has those that exist, and may be empty."""

    path: str
    replicas: Mapping[RingDrive, DatabaseDescription]

    @cached_property
    def newest(self) -> DatabaseDescription | None:
        """The replica that knows the last creation, deletion and generation of shards."""
        return max(
            self.replicas.values(),
            key=lambda each: (max(each.put_timestamp, each.delete_timestamp), each.generation, not each.is_deleted),
            default=None,
        )

    @property
    def is_live(self) -> bool:
        return self.newest is not None and not self.newest.is_deleted

    @property
    def is_deleted(self) -> bool:
        """Whether most replicas have its deletion, and none of a container's has rows, which would refute that.

        A database is neither live nor deleted if no drive has it, or if damage may have produced the deletion.
        """
        if self.newest is None or not self.newest.is_deleted:
            return False
        has_rows = "/" in self.path and any(each.object_count for each in self.replicas.values())
        return sum(each.is_deleted for each in self.replicas.values()) >= majority(len(self.replicas)) and not has_rows

    @property
    def is_listed(self) -> bool:
        """Whether its own rows count."""
        return self.is_live and not any(each.is_retired for each in self.replicas.values())

    @property
    def root(self) -> str:
        return next((each.root for each in self.replicas.values() if each.root != self.path), self.path)

    @cached_property
    def metadata(self) -> dict[str, str]:
        entries = sorted(
            (at, value == "", name, value)
            for each in self.replicas.values()
            for name, (value, at) in each.metadata.items()
        )
        return {name: value for name, value in {name: value for _, _, name, value in entries}.items() if value}

    @cached_property
    def sysmeta(self) -> dict[str, str]:
        return {name[len(_SYSMETA) :]: value for name, value in self.metadata.items() if name.startswith(_SYSMETA)}

    @cached_property
    def policies(self) -> Collection[int]:
        """The policies in which its objects belong."""
        move = parse_move(self.metadata.get(MOVE_HEADER.lower()))
        return move.policies if move else {each.policy_index for each in self.replicas.values() if not each.is_deleted}

    @cached_property
    def shards(self) -> list[ShardBounds]:
        """The shards that are listed or written, in order."""
        return sorted({ShardBounds(*each[:3]) for each in self._ranges if each[3] in IN_USE}, key=lambda each: each[1:])

    @property
    def known_shards(self) -> set[str]:
        """The paths of all its shards, including those that are being filled."""
        return {each[0] for replica in self.replicas.values() for each in replica.ranges}

    def bounds_of(self, shard: str) -> ShardBounds | None:
        """Returns one of known_shards, or None for any other path."""
        ranges = (each for replica in self.replicas.values() for each in replica.ranges if self.root == self.path)
        return next((ShardBounds(*each[:3]) for each in ranges if each[0] == shard != self.path), None)

    def databases_of(self, name: str) -> list[str]:
        """Returns the databases that list a name of this container."""
        return [self.path] * self.is_listed + [each.path for each in self.shards if self.is_live and each.covers(name)]

    @property
    def _ranges(self) -> Iterator[Sequence[Any]]:
        generation = max((each.generation for each in self.replicas.values()), default="")
        own = self.root == self.path
        return (
            each
            for replica in self.replicas.values()
            if own and replica.generation == generation
            for each in replica.ranges
        )


@dataclass(frozen=True)
class ListingReader:
    """Reads databases from their servers."""

    drives: ClusterDrives

    def members(self, path: str) -> list[RingDrive]:
        return self.drives.members(database_ring(path), self.drives.hash_of(path))

    def states(self, paths: Iterable[str]) -> dict[str, ListingState]:
        """Asks every drive for the databases, because a handoff may have the only replica."""
        asked = {path: self.drives.of_ring(database_ring(path)) for path in sorted(set(paths))}
        return {
            path: ListingState(path, {drive: DatabaseDescription._make(each) for drive, each in found.items() if each})
            for path, found in self.drives.scatter(CheckOperation.SUMMARIES, "paths", asked).items()
        }

    def rows_of(self, names: Iterable[tuple[ListingState, str]]) -> dict[tuple[str, str], ReplicaRows]:
        """Returns the rows of single names, by the database's path and the name."""
        asked = {(state.path, name, name + "\0", PAGE_ROWS): state.replicas for state, name in names}
        return {
            query[:2]: {drive: list(starmap(ListedRow, page[0])) for drive, page in pages.items() if page}
            for query, pages in self.drives.scatter(CheckOperation.CONTENTS, "queries", asked).items()
        }

    def page(
        self, path: str, replicas: Iterable[RingDrive], first: str, end: str | None
    ) -> tuple[ReplicaRows, str | None]:
        """Returns the rows of the same range of names from each replica, and the name at which more follow."""
        query = path, first, end, PAGE_ROWS
        pages = self.drives.scatter(CheckOperation.CONTENTS, "queries", {query: replicas})[query]
        following = min((page[1] for page in pages.values() if page and page[1] is not None), default=None)
        return {
            drive: [row for row in starmap(ListedRow, page[0]) if following is None or row.name < following]
            for drive, page in pages.items()
            if page
        }, following

    def live_names(self, state: ListingState, first: str, end: str) -> Iterator[str]:
        """Yields the names of a range that any replica of one database lists."""
        following: str | None = first
        while following is not None and state.replicas:
            rows, following = self.page(state.path, state.replicas, following, end)
            yield from sorted({row.name for each in rows.values() for row in each if not row.is_deleted})

    def names_with_prefix(self, container: str, prefix: str) -> Iterator[str]:
        """Yields the names with a prefix that a container or its shards list. Some may be deleted or repeated."""
        root, end = self.states([container])[container], prefix + _LAST_CHARACTER
        first = routing_name(container, prefix)
        shards = [each.path for each in root.shards if each.lower < end and (not each.upper or first <= each.upper)]
        for state in (root, *self.states(shards).values()):
            yield from self.live_names(state, prefix, end)


def newest_row(rows: Iterable[ListedRow]) -> ListedRow | None:
    """Merges rows of one name as a database does: a deletion wins against data with its timestamp."""
    return max(rows, key=lambda row: (row.timestamp, row.is_deleted), default=None)


def merged_rows(replicas: ReplicaRows) -> Iterator[tuple[ListedRow, bool]]:
    """Yields the newest row of each name and policy, and whether the replicas show the same to a client."""
    first, *others = replicas.values() or [()]
    if all(each == first for each in others):
        yield from ((row, True) for row in first)
        return
    by_name = defaultdict[tuple[str, int], list[ListedRow]](list)
    for rows in replicas.values():
        for row in rows:
            by_name[row.name, row.policy_index].append(row)
    for rows in by_name.values():
        newest = newest_row(rows)
        assert newest is not None
        live = [row.timestamp for row in rows if not row.is_deleted]
        is_same = live == ([] if newest.is_deleted else [newest.timestamp] * len(replicas))
        yield newest, is_same and not _have_other_contents(rows)


def _have_other_contents(rows: Iterable[ListedRow]) -> bool:
    """Compares rows of the same data. A POST that a replica has missed may have changed the content type."""
    found = {RowContents(*row.contents) for row in rows if row.contents}
    return len({(each.size, each.etag) for each in found}) > 1 or len(found) > len({each.times for each in found})
