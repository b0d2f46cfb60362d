"""Lists a container that Swift's sharder manages, and may have left half done.

The namespace is divided at the bounds of all shard ranges, and the spans are listed one after the other. A span whose
rows can be in only one database is listed by that database; this is the normal case once sharding has finished.

While a container is being sharded, or a shard is being split or shrunk, older rows are still in the source and newer
ones arrive in the destination. The proxy then reads rows and tombstones from both and merges them, so the listing
includes every acknowledged write however far the sharder has come. Sources are read before destinations, so a row that
moves during the listing is not missed.
"""

from itertools import pairwise
from typing import NamedTuple

from objstore.core.entry_bounds import is_of_bucket
from objstore.core.listing import Selection
from objstore.core.object_row import ObjectRow
from objstore.core.wire.shard_range import ShardState, wants_rows
from objstore.core.wire.shard_routes import Span
from objstore.proxy.server.shards.merged_rows import MergeStalled, RowMerger
from objstore.proxy.server.shards.page import ShardedPage, least_upper
from objstore.proxy.server.shards.reads import ShardReads, ShardUnavailable

_SHARDED_MAX = 1000
"""The most sharded containers that one listing follows. Only the root and shards that are being split count."""


class _Source(NamedTuple):
    """A database that may hold rows of a span, with the state of its shard range."""

    path: str
    lower: str
    upper: str
    state: int


class _SourcesChanged(Exception):
    """A response has shown that the span must be listed from other databases."""


class SwiftShardedListing:
    """The listing of one page of one container."""

    def __init__(self, reads: ShardReads, selection: Selection) -> None:
        self._reads = reads
        self._selection = selection
        is_bucket, limit_max = is_of_bucket(reads.root), reads.services.cluster.limits.container_listing_limit
        self._page = ShardedPage(selection, is_of_bucket=is_bucket)
        self._merger = RowMerger(
            self._page, limit_max, is_of_bucket=is_bucket, wants_rows=wants_rows(reads.request.header)
        )
        self._sources = [_Source(reads.root, "", "", ShardState.ACTIVE)]
        self._spans: list[Span] = []
        """The namespace, divided at the bounds of all sources. The spans have no names."""
        self._sharded: dict[str, bool] = {}
        """The sources that have shards, parents first, and whether each still holds rows itself."""

    def run(self) -> ShardedPage:
        """Raises ShardUnavailable."""
        page = self._page
        self._add_shards_of(self._reads.root)
        while (span := next(page.next_spans(self._spans), None)) is not None:
            covering = [
                it for it in self._sources if it.lower <= span.lower and (not it.upper or span.lower < it.upper)
            ]
            if not (paths := self._holding_rows(covering)):
                page.finish(span)
            elif len(paths) == 1 and paths[0] not in self._sharded:
                self._list(span, paths[0])
            else:
                self._merge(span, paths)
        return page

    def _add_shards_of(self, path: str) -> None:
        if len(self._sharded) >= _SHARDED_MAX:
            raise ShardUnavailable(path, f"more than {_SHARDED_MAX} shards are sharded themselves")
        first = self._reads.rows(path, self._page.names_in(Span(path, "", ""), 1))
        self._sharded[path] = any(first.pages)
        parents = {(source.lower, source.upper) for source in self._sources if source.path == path}
        self._sources += [
            _Source(item.name, max(item.lower, lower), least_upper(item.upper, upper), item.state)
            for item in self._reads.ranges(path, self._selection)
            for lower, upper in parents
            if item.overlaps(lower, upper)
        ]
        bounds = sorted({bound for source in self._sources for bound in (source.lower, source.upper) if bound})
        self._spans = [Span("", lower, upper) for lower, upper in pairwise(["", *bounds, ""])]

    def _holding_rows(self, covering: list[_Source]) -> list[str]:
        """Returns the databases that may hold rows, in the direction in which the sharder moves rows."""
        paths = dict.fromkeys(source.path for source in sorted(covering, key=lambda source: -source.state))
        sharded = [path for path, has_rows in self._sharded.items() if has_rows and path in paths]
        return [*sharded, *(path for path in paths if path not in self._sharded)]

    def _list(self, span: Span, path: str) -> None:
        """Takes the items of a span from the listing of one database."""
        body, is_sharded = self._reads.listing(path, self._page.selection_in(span))
        if is_sharded and path not in self._sharded:
            self._add_shards_of(path)
        else:
            self._reads.add_to(self._page, span._replace(name=path), body)

    def _merge(self, span: Span, paths: list[str]) -> None:
        """Takes the next items of a span from the merged rows of several databases."""

        def read(selection: Selection) -> list[list[ObjectRow]]:
            pages: list[list[ObjectRow]] = []
            for path in paths:
                rows = self._reads.rows(path, selection)
                if rows.is_sharded and path not in self._sharded:
                    self._add_shards_of(path)
                    raise _SourcesChanged
                pages += rows.pages
            return pages

        try:
            self._merger.advance(span, read)
        except _SourcesChanged:
            pass
        except MergeStalled:
            raise ShardUnavailable(paths[0], "its listing does not advance") from None
