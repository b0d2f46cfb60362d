"""One page of a listing that is assembled from consecutive parts of the namespace. Pure.

The result equals what db/walk.py returns for a single database with the same rows.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from objstore.core.listing import Selection, after_prefix

Item = Mapping[str, Any]
_LAST_CHARACTER = "\U0010ffff"


class NameSpan(NamedTuple):
    """The names with lower < name <= upper. "" is unbounded on either side."""

    lower: str = ""
    upper: str = ""

    @property
    def is_empty(self) -> bool:
        return bool(self.upper) and self.upper <= self.lower

    def within(self, other: NameSpan) -> NameSpan:
        return NameSpan(max(self.lower, other.lower), _least_upper(self.upper, other.upper))


class ShardedPage:
    """Collects items in listing order. `rest` is the part of the namespace that has not been listed yet."""

    def __init__(self, selection: Selection) -> None:
        self.items: list[Item] = []
        self._selection = selection
        self._prefix, self._delimiter = selection.prefix, selection.delimiter
        if selection.path is not None:
            self._prefix, self._delimiter = (selection.path.rstrip("/") + "/" if selection.path else ""), "/"
        # Both bounds are exclusive, as marker and end_marker are.
        self._after, self._before = selection.marker, selection.end_marker
        if selection.reverse:
            self._after, self._before = self._before, self._after
        self._rest: NameSpan | None = NameSpan()
        # A subdirectory that equals a marker is not listed, and none is listed twice.
        self._hidden = {selection.marker, selection.end_marker}

    @property
    def missing_count(self) -> int:
        return self._selection.limit - len(self.items)

    def next_span(self, spans: Iterable[NameSpan]) -> NameSpan | None:
        """Returns the next span to list, which no bound of `spans` divides, or None if the page is complete."""
        if self._rest is None or self.missing_count <= 0:
            return None
        rest = self._rest
        bounds = {bound for span in spans for bound in span if bound > rest.lower}
        edges = [rest.lower, *sorted(bound for bound in bounds if not rest.upper or bound < rest.upper), rest.upper]
        parts = map(NameSpan, edges, edges[1:])
        return next(filter(self.may_include, reversed([*parts]) if self._selection.reverse else parts), None)

    def may_include(self, span: NameSpan) -> bool:
        """Returns whether the markers and the prefix leave any names in a span."""
        if span.upper and (span.upper <= self._after or span.upper < self._prefix):
            return False
        before = _least_upper(self._before, after_prefix(self._prefix) or "")
        return not before or max(span.lower, self._after) < before

    def selection_in(self, span: NameSpan, limit: int) -> Selection:
        """Returns the selection for the next items of a span, for add_items()."""
        after, before = max(self._after, span.lower), _least_upper(self._before, span.upper and f"{span.upper}\0")
        if self._delimiter and after.endswith(self._delimiter):
            after += "\0"  # As a marker, this bound would hide the subdirectory of the same name.
        marker, end_marker = (before, after) if self._selection.reverse else (after, before)
        return replace(self._selection, limit=limit, marker=marker, end_marker=end_marker)

    def names_in(self, span: NameSpan, limit: int) -> Selection:
        """Returns the selection for the next objects of a span, without subdirectories, for add_objects()."""
        return replace(self.selection_in(span, limit), prefix=self._prefix, delimiter="", path=None)

    def add_items(self, items: Iterable[Item]) -> None:
        """Adds objects and subdirectories as a container server has listed them."""
        for item in items:
            if "subdir" in item:
                self._add_subdir(item["subdir"])
            else:
                self._add_object(item)

    def add_objects(self, objects: Iterable[Item]) -> None:
        """Adds objects, and collapses those in subdirectories."""
        is_path = self._selection.path is not None
        for item in objects:
            name = item["name"]
            at = name.find(self._delimiter, len(self._prefix)) if self._delimiter else -1
            subdir = name[: at + len(self._delimiter)] if at >= 0 else ""
            if is_path and name == self._prefix:
                continue
            if not subdir or (is_path and subdir == name):
                self._add_object(item)
            elif is_path:
                # An object with the name of the subdirectory is listed; in reverse order it is still to come.
                self.skip_past(f"{subdir}\0" if self._selection.reverse else subdir + _LAST_CHARACTER)
            else:
                self._add_subdir(subdir)

    def skip_past(self, name: str) -> None:
        """Continues after this name, unless the position is already beyond it."""
        if self._selection.reverse:
            self._before = _least_upper(self._before, name)
        else:
            self._after = max(self._after, name)

    def finish(self, span: NameSpan) -> None:
        """Records that a span has no further items."""
        if self._selection.reverse:
            self._rest = NameSpan("", span.lower) if span.lower else None
        else:
            self._rest = NameSpan(span.upper, "") if span.upper else None

    @property
    def position(self) -> str:
        return self._before if self._selection.reverse else self._after

    def _add_object(self, item: Item) -> None:
        if self.missing_count > 0:
            self.items.append(item)
        self.skip_past(item["name"])

    def _add_subdir(self, subdir: str) -> None:
        if self.missing_count > 0 and subdir not in self._hidden:
            self.items.append({"subdir": subdir})
        self._hidden.add(subdir)
        self.skip_past(subdir if self._selection.reverse else subdir + _LAST_CHARACTER)


def _least_upper(first: str, second: str) -> str:
    """Returns the lesser of two upper bounds, where "" is unbounded."""
    return min(first, second) if first and second else first or second
