"""One page of a listing that is assembled from consecutive parts of the namespace. Pure.

The result equals what storage/db/walk.py returns for a single database with the same rows. The servers' JSON is joined
without being parsed, which would cost more than the rest of the request.
"""

import json
from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from objstore.core.entry_bounds import after_entries
from objstore.core.listing import Selection, after_prefix
from objstore.core.wire.shard_routes import Span

_LAST_CHARACTER = "\U0010ffff"
_NAME_KEY, _SUBDIR_KEY = b'"name":', b'"subdir":'
"""Each item has one of these. No JSON string contains them, because its quotation marks are escaped."""


class ShardedPage:
    """Collects items in listing order.

    is_of_bucket: The rows may be entries. In a listing of stored names, a span then includes those of its last key.
    """

    def __init__(self, selection: Selection, *, is_of_bucket: bool = False) -> None:
        self.item_count = 0
        self._has_entry_names = is_of_bucket and selection.is_of_versions
        self._selection = selection
        self._parts: list[bytes] = []
        self._is_at_end = False
        # The names that remain. Both bounds are exclusive, as marker and end_marker are.
        self._after, self._before = selection.marker, selection.end_marker
        if selection.reverse:
            self._after, self._before = self._before, self._after
        # A subdirectory that equals a marker is not listed, and none is listed twice.
        self._hidden: set[str] = set()
        if self._after and selection.path is None and selection.subdir_of(self._after) == self._after:
            self._hidden.add(self._after)
            self._after += _LAST_CHARACTER

    @property
    def body(self) -> bytes:
        return b"[%b]" % b",".join(self._parts)

    @property
    def position(self) -> str:
        return self._before if self._selection.reverse else self._after

    @property
    def has_marker(self) -> bool:
        """Whether a listing that has the position as its marker continues this page."""
        subdir = self._selection.subdir_of(self._after)
        return not self._selection.reverse and self._after != subdir and subdir not in self._hidden

    def next_spans(self, spans: Sequence[Span]) -> Iterator[Span]:
        """Yields those of the sorted and disjoint spans that can have further items of the page, in listing order."""
        if self._is_at_end or self.item_count >= self._selection.limit:
            return iter(())
        after, prefix = self._after, self._selection.scope[0]
        before = least_upper(self._before, after_prefix(prefix) or "")

        def has_begun(span: Span) -> bool:
            upper = self._of_names(span).upper
            return not upper or (upper > after and upper >= prefix)

        def has_ended(span: Span) -> bool:
            return bool(before) and f"{max(self._of_names(span).lower, after)}\0" >= before

        first, end = bisect_left(spans, True, key=has_begun), bisect_left(spans, True, key=has_ended)
        return (self._of_names(spans[at]) for at in range(first, end)[:: -1 if self._selection.reverse else 1])

    def selection_in(self, span: Span) -> Selection:
        """Returns the selection for the page's items in a span, for add_listing()."""
        after = max(self._after, span.lower)
        # As a marker, a subdirectory hides itself, and the server skips its names.
        if (subdir := self._selection.subdir_of(after)) in self._hidden:
            after = subdir
        elif subdir and subdir == after:
            after += "\0"
        return self._between(after, span, self._selection.limit - self.item_count)

    def names_in(self, span: Span, limit: int) -> Selection:
        """Returns the selection for the next objects of a span, without subdirectories, for add_objects()."""
        selection = self._between(max(self._after, span.lower), span, limit)
        return replace(selection, prefix=selection.scope[0], delimiter="", path=None)

    def add_listing(self, span: Span, body: bytes) -> int:
        """Adds a server's response to selection_in(span), and returns the number of its items. Raises ValueError."""
        subdir_count = body.count(_SUBDIR_KEY) if self._selection.delimiter else 0
        count = body.count(_NAME_KEY) + subdir_count
        self.item_count += count
        if body and not (body.startswith(b"[") and body.endswith(b"]") and self.item_count <= self._selection.limit):
            raise ValueError("the listing is not a JSON list of the requested length")
        self._parts += [body[1:-1]] if count else []
        if self.item_count < self._selection.limit:
            if subdir_count:
                text = body.rpartition(_SUBDIR_KEY)[2].decode().lstrip()
                self._pass_subdir(str(json.JSONDecoder().raw_decode(text)[0]))
            self.finish(span)
        return count

    def add_objects(self, objects: Iterable[Mapping[str, Any]]) -> None:
        """Adds objects, and collapses those in subdirectories."""
        is_path = self._selection.path is not None
        for item in objects:
            name = item["name"]
            subdir = self._selection.subdir_of(name)
            if not subdir or (is_path and subdir == name):
                if not (is_path and name == self._selection.scope[0]):
                    self._add(item)
                self.skip_past(name)
            else:
                if not is_path and subdir not in self._hidden:
                    self._add({"subdir": subdir})
                self._pass_subdir(subdir)

    def skip_past(self, name: str) -> None:
        """Continues after this name, unless the position is already beyond it."""
        if self._selection.reverse:
            self._before = least_upper(self._before, name)
        else:
            self._after = max(self._after, name)

    def finish(self, span: Span) -> None:
        """Records that a span has no further items."""
        bound = span.lower if self._selection.reverse else span.upper
        self._is_at_end = not bound
        self.skip_past(f"{bound}\0" if self._selection.reverse else bound)
        if self._selection.path is not None and (subdir := self._selection.subdir_of(bound)):
            self._pass_subdir(subdir)

    def _of_names(self, span: Span) -> Span:
        """Returns the span with bounds that can be compared with the names in this page."""
        return Span(span.name, after_entries(span.lower), after_entries(span.upper)) if self._has_entry_names else span

    def _between(self, after: str, span: Span, limit: int) -> Selection:
        before = least_upper(self._before, span.upper and f"{span.upper}\0")
        marker, end_marker = (before, after) if self._selection.reverse else (after, before)
        return replace(self._selection, limit=limit, marker=marker, end_marker=end_marker)

    def _add(self, item: Mapping[str, Any]) -> None:
        if self.item_count < self._selection.limit:
            self.item_count += 1
            self._parts.append(json.dumps(item).encode())

    def _pass_subdir(self, subdir: str) -> None:
        """Skips the names in a subdirectory, however many spans it covers."""
        if self._selection.path is None:
            self._hidden.add(subdir)
        if not self._selection.reverse:
            self.skip_past(subdir + _LAST_CHARACTER)
        else:
            # With a path, an object that has the name of the subdirectory is still to come.
            self.skip_past(subdir if self._selection.path is None else f"{subdir}\0")


def least_upper(first: str, second: str) -> str:
    """Returns the lesser of two upper bounds, where "" is unbounded."""
    return min(first, second) if first and second else first or second
