"""Fills a page from the rows and tombstones of several databases or replicas, none of which is known to have them all.

The listings of such databases cannot be merged if they have entries, because each derives its current rows from only a
part of a key's history. The rows are therefore merged first, and the current ones are derived here. Pure.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from itertools import groupby
from typing import Any

from objstore.core.entries import entry_id, is_shown, key_of, null_position
from objstore.core.entry_bounds import after_entries
from objstore.core.listing import MARK, POSITION, VERSION_ID_KEY, Selection
from objstore.core.names import RESERVED
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import Timestamp, decode, mark_of
from objstore.core.wire.shard_routes import Span
from objstore.proxy.server.shards.page import ShardedPage
from objstore.storage.db.container.current import has_entries
from objstore.storage.db.listing_row import item_of
from objstore.storage.db.merge import merge_objects

RowReader = Callable[[Selection], Sequence[Sequence[ObjectRow]]]
"""Returns the first rows and tombstones of a selection, from each database."""

_WINDOW_ROWS_MIN = 100
"""The row limit of the first request, and of the first request after a skipped subdirectory."""
_HISTORY_READS_MAX = 100
"""The most requests that pass the tombstones of one key."""
_WINDOWS_MAX = 100
"""The most windows that merged_page() reads, in addition to one for each item, which may be a subdirectory."""


class MergeStalled(Exception):
    """The rows that were read do not take the page any further."""


class RowMerger:
    """Adds items to one page, one window of rows at a time.

    is_of_bucket: The rows may be entries.
    wants_rows: The items are the rows and tombstones themselves.
    """

    def __init__(self, page: ShardedPage, limit_max: int, *, is_of_bucket: bool, wants_rows: bool = False) -> None:
        self._page = page
        self._limit_max = limit_max
        self._is_of_bucket = is_of_bucket
        self._wants_rows = wants_rows
        self._window_rows = _WINDOW_ROWS_MIN

    def advance(self, span: Span, read: RowReader) -> None:
        """Adds the next items of a span. Raises MergeStalled, or what read() raises before the page has changed."""
        page, position = self._page, self._page.position
        selection = page.names_in(span, min(self._window_rows, self._limit_max))
        if self._is_of_bucket and not (self._wants_rows or selection.is_of_versions):
            items, horizon = self._current_items(selection, read)
        else:
            rows, horizon = _merged(read(selection), selection)
            items = [self._stored_item(row, selection) for row in rows if self._wants_rows or not row.deleted]
        page.add_objects(items)
        if horizon is None:
            page.finish(span)
            return
        page.skip_past(horizon)
        if page.position == position:
            raise MergeStalled
        self._window_rows = 4 * selection.limit if page.position == horizon else _WINDOW_ROWS_MIN

    def _stored_item(self, row: ObjectRow, selection: Selection) -> dict[str, Any]:
        if self._wants_rows:
            return row._asdict()
        item = item_of(row, has_write_time=selection.has_write_times)
        if mark := mark_of(row.created_at):
            return item | {MARK: mark}
        return item | {POSITION: _position(row)} if self._is_of_bucket and RESERVED not in row.name else item

    def _current_items(self, keys: Selection, read: RowReader) -> tuple[list[dict[str, Any]], str | None]:
        """Returns the shown current rows of the next keys, and the last of those keys unless no other follows."""
        selection = _of_stored_names(keys)
        rows, horizon = _merged(read(selection), selection)
        histories = {key: list(history) for key, history in groupby(rows, lambda row: key_of(row.name))}
        if horizon is not None:
            horizon = key_of(horizon)
            histories[horizon] = self._candidates(horizon, keys, read)
        latest = (_current(history, key) for key, history in histories.items())
        return [_current_item(row, keys.has_write_times) for row in latest if row is not None], horizon

    def _candidates(self, key: str, keys: Selection, read: RowReader) -> list[ObjectRow]:
        """Returns the rows of a key up to its newest live version, because a window may end anywhere in a history."""
        limit = min(_WINDOW_ROWS_MIN, self._limit_max)
        selection = Selection(limit, end_marker=after_entries(key), prefix=key, allow_reserved=keys.allow_reserved)
        found: list[ObjectRow] = []
        for _ in range(_HISTORY_READS_MAX):
            rows, horizon = _merged(read(selection), selection)
            found += [row for row in rows if not row.deleted and key_of(row.name) == key]
            if horizon is None or any(row.name != key for row in found):
                return found
            selection = replace(selection, marker=horizon, limit=min(4 * selection.limit, self._limit_max))
        raise MergeStalled


def merged_page(selection: Selection, limit_max: int, read: RowReader) -> bytes:
    """Returns a page of a bucket that has no shards, as a JSON list. Raises MergeStalled, or what read() raises."""
    page, whole = ShardedPage(selection), [Span("", "", "")]
    merger = RowMerger(page, limit_max, is_of_bucket=True)
    for _ in range(_WINDOWS_MAX + selection.limit):
        if (span := next(page.next_spans(whole), None)) is None:
            return page.body
        merger.advance(span, read)
    raise MergeStalled


def _of_stored_names(keys: Selection) -> Selection:
    """Converts the markers, so that the selection has the entries of exactly the keys between them."""
    after, before = (keys.end_marker, keys.marker) if keys.reverse else (keys.marker, keys.end_marker)
    after, before = after_entries(after), after_entries(before) if RESERVED in before else before
    return replace(keys, marker=before if keys.reverse else after, end_marker=after if keys.reverse else before)


def _merged(pages: Sequence[Sequence[ObjectRow]], selection: Selection) -> tuple[list[ObjectRow], str | None]:
    """Returns the newest row of each name in order, up to the last name for which all pages are complete.

    That name is returned as well. It is None if no page was cut off by the limit.
    """
    rows = sorted(merge_objects(row for page in pages for row in page).values(), reverse=selection.reverse)
    ends = [page[-1].name for page in pages if len(page) >= selection.limit]
    if not ends:
        return rows, None
    horizon = max(ends) if selection.reverse else min(ends)
    return [row for row in rows if (row.name >= horizon if selection.reverse else row.name <= horizon)], horizon


def _current(history: Iterable[ObjectRow], key: str) -> ObjectRow | None:
    """Returns the current row of a key if it is shown. A plain object is listed whatever its content type is."""
    live = [row for row in history if not row.deleted]
    if not has_entries(live):
        return live[0] if live else None
    latest = max(live, key=lambda row: (entry_id(row.name) or _position(row), row.name != key))
    return latest if is_shown(latest.content_type) else None


def _current_item(row: ObjectRow, has_write_time: bool) -> dict[str, Any]:
    item = item_of(row, has_write_time=has_write_time)
    if (version_id := entry_id(row.name)) is None:
        return item
    times = {"last_modified": Timestamp.parse(version_id).isoformat} if has_write_time else {}
    return item | {"name": key_of(row.name), VERSION_ID_KEY: version_id} | times


def _position(row: ObjectRow) -> str:
    return null_position(decode(row.created_at)[0]).normal
