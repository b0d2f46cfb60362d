"""The listings of a bucket's objects and of their versions. The proxy authorizes the first request as the client's."""

from collections.abc import Iterable, Mapping
from functools import partial
from itertools import groupby

from objstore.core.entries import entry_name
from objstore.core.entry_bounds import after_entries
from objstore.core.entry_rows import ListedEntry
from objstore.core.errors import BadRequest
from objstore.core.http.headers import is_true
from objstore.core.listing import OF_VERSIONS, POSITION, VERSION_ID_KEY, Selection
from objstore.core.names import RESERVED, ClientPath
from objstore.core.row_etag import joined, split
from objstore.core.timestamp import MAX_TICKS, Timestamp
from objstore.core.undo import RESTORED_PARAMETER
from objstore.core.version_names import NULL, parse_id, with_id
from objstore.http.wsgi.listing_rows import Row, is_json_listing, rows_of
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.listing_rows import VERSION_PARAMETERS, pop_parameters, pop_version_parameters
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import ObjectStore

_SPARE_ROWS = 3
"""The rows that a page may read without showing them: that of the marker, and null entries at both ends."""

_Rank = tuple[str, bool]


def of_objects(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Lists the current objects. For the Swift API, the row of a version has the path with its id."""
    if not request.has_versions:
        return store.execute(request)
    container = None if request.is_s3 else "/{}/{}/{}/".format(*request.path[:3])
    marks = (RESTORED_PARAMETER.encode(), b"symlink_etag") if request.is_s3 else (VERSION_ID_KEY.encode(),)
    show = partial(show_current, container)
    return store.execute_listing(request, marks, show)


def show_current(container: str | None, row: Row) -> None:
    """Rewrites the row of a current object. `container` is its bucket's path for the Swift API, or None for S3."""
    pop_parameters(row, VERSION_PARAMETERS)
    if VERSION_ID_KEY in row and "symlink_etag" in row:  # A static link has its target's ETag.
        row["hash"] = joined(row.pop("symlink_etag"), split(row["hash"])[1])
    if container is not None and (version_id := row.pop(VERSION_ID_KEY, None)) is not None:
        row.pop("symlink_bytes", None)
        row |= {"symlink_path": with_id(container + row["name"], version_id), "version_symlink": True}


def of_versions(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Lists all entries. For S3, the row of a null entry has `position`, the version_marker that continues after it."""
    bound = BoundStore.of(store, request)
    given = {name: value for name, value in request.query.items() if name != "versions"}
    marker, version_marker = given.get("marker", ""), given.pop("version_marker", "")
    at, reverse, limit = parse_id(version_marker or NULL), is_true(given.get("reverse")), given.get("limit", "")
    if version_marker and not marker:
        raise BadRequest("version_marker needs a marker")
    if not request.has_versions:
        return _as_null_versions(store, request, given)
    heads = _heads(bound, request.path, marker) if version_marker else []
    null = next((each for each in heads if each.is_null), None)
    is_whole_key = version_marker == NULL and not request.is_s3 and not _is_listed_as_null(null, heads)
    at = Timestamp.parse(null.position) if at is None and null is not None and not is_whole_key else at
    count = min(int(limit[:20]), store.page_rows) if limit.isascii() and limit.isdigit() else store.page_rows
    query = _query(given, at if version_marker else None, is_within_key=bool(version_marker))
    if is_whole_key and reverse and not _folder_of(given, marker):
        query["marker"] = after_entries(marker)
    if not limit or (limit.isascii() and limit.isdigit() and int(limit[:20]) <= store.page_rows):
        query["limit"] = str(min(count + _SPARE_ROWS, store.page_rows))
    response = store.execute(request.listing(query, of_entries=True))
    if not is_json_listing(response):
        return response
    rows = more = rows_of(response)
    while more and len(more) == int(query["limit"]) and len(rows) < count + _SPARE_ROWS:
        query |= {"marker": more[-1].get("name") or more[-1]["subdir"]}
        query |= {"limit": str(min(count + _SPARE_ROWS - len(rows), store.page_rows))}
        more = bound.page(request.path, query)
        rows = rows + more
    is_cut = len(rows) >= count + _SPARE_ROWS and "name" in rows[-1]
    page = _Page(request.is_s3, reverse, {marker: heads} if version_marker else {})
    if is_cut:
        page.last = ListedEntry.of(rows[-1])
        if reverse and page.last.key not in page.heads:
            page.heads[page.last.key] = _heads(bound, request.path, page.last.key)
    if version_marker and at is not None:
        page.start = marker, (at.normal, version_marker != NULL)
    is_selected = marker.startswith(given.get("prefix", "")) and not _folder_of(given, marker)
    shown = page.rows(rows, marker if version_marker and is_selected else "")
    return request.respond_with_rows(response, shown[:count])


def _as_null_versions(store: ObjectStore, request: ObjectRequest, query: Mapping[str, str]) -> SubResponse:
    """Lists the objects of a bucket that has never had versioning."""
    response = store.execute(request.listing(query, is_authorized_as_this=True))
    if not is_json_listing(response):
        return response
    rows = rows_of(response)
    for row in rows:
        if "subdir" not in row:
            pop_version_parameters(row)
            row |= {"version_id": NULL, "is_latest": True}
    return request.respond_with_rows(response, rows)


def _is_listed_as_null(null: ListedEntry | None, heads: list[ListedEntry]) -> bool:
    """Returns whether the Swift API shows a key's null entry with that id. Otherwise that marker skips no version."""
    return null is not None and null.is_shown and null.rank == max(each.rank for each in heads)


def _query(given: Mapping[str, str], at: Timestamp | None, *, is_within_key: bool) -> dict[str, str]:
    """Translates the parameters for the stored names. The rows begin with that of `at`."""
    query, reverse = {**given, OF_VERSIONS: "true", "format": "json"}, is_true(given.get("reverse"))
    marker, end_marker = given.get("marker", ""), given.get("end_marker", "")
    if at is not None:
        query["marker"] = entry_name(
            marker, Timestamp(max(at.ticks - 1, 0) if reverse else min(at.ticks + 1, MAX_TICKS))
        )
    elif marker and not (is_within_key or reverse or _folder_of(given, marker) == marker):
        query["marker"] = after_entries(marker)
    if end_marker and reverse:
        query["end_marker"] = after_entries(end_marker)
    return query


def _folder_of(given: Mapping[str, str], key: str) -> str:
    return Selection(0, prefix=given.get("prefix", ""), delimiter=given.get("delimiter", "")).subdir_of(key)


def _heads(store: BoundStore, bucket: ClientPath, key: str) -> list[ListedEntry]:
    """Returns the null entry and the greatest id of a key, which decide its latest entry."""
    query = {"prefix": key, "end_marker": after_entries(key), "limit": "2", OF_VERSIONS: "true"}
    return [ListedEntry.of(row) for row in store.page(bucket, query)]


class _Page:
    """Puts the null entries of a page into their places, and finds the latest entries.

    heads: The _heads() of the keys of which the page lacks the first rows.
    start: The key and the rank after which the page begins.
    last: The last entry that has been read, if further ones may follow.
    """

    def __init__(self, is_s3: bool, reverse: bool, heads: dict[str, list[ListedEntry]]) -> None:
        self._is_s3 = is_s3
        self._reverse = reverse
        self.heads = heads
        self.start: tuple[str, _Rank] | None = None
        self.last: ListedEntry | None = None

    def rows(self, rows: Iterable[Row], first_key: str) -> list[Row]:
        """first_key: A key whose null entry may belong on the page although none of its rows has been read."""
        found: list[Row] = []
        for key, group in groupby(rows, lambda row: row["name"].partition(RESERVED)[0] if "name" in row else None):
            if first_key and key != first_key:
                found += self._of_key(first_key, [])
            first_key = ""
            own = list(group)
            found += own if key is None else self._of_key(key, [*map(ListedEntry.of, own)])
        return found + self._of_key(first_key, []) if first_key else found

    def _of_key(self, key: str, entries: list[ListedEntry]) -> list[Row]:
        heads = self.heads.get(key)
        if heads is not None:
            entries = [each for each in entries if not each.is_null] + [each for each in heads if each.is_null]
        if len(entries) > 1:
            entries.sort(key=lambda each: each.rank, reverse=not self._reverse)
        latest = max([each.rank for each in (*entries, *(heads or ()))], default=None)
        ids = {each.position for each in entries if not each.is_null}
        if self.start is not None and self.start[0] == key:
            position, is_id = self.start[1]
            start = position, is_id and position in ids  # Otherwise the marker is the position of the null entry.
            entries = [each for each in entries if self._follows(each.rank, start)]
        if (last := self.last) is not None and last.key == key and not (last.is_null and self._reverse):
            entries = [each for each in entries if not (last.is_null or self._follows(each.rank, last.rank))]
        return [self._row(each, each.rank == latest, each.position in ids) for each in entries]

    def _follows(self, rank: _Rank, other: _Rank) -> bool:
        return rank > other if self._reverse else rank < other

    def _row(self, entry: ListedEntry, is_latest: bool, is_position_taken: bool) -> Row:
        row = entry.client_row()
        pop_version_parameters(row)
        row["is_latest"] = is_latest and (entry.is_shown or entry.is_marker)
        row["version_id"] = entry.id
        if entry.is_null and not is_position_taken:
            if self._is_s3:
                row[POSITION] = row["written"] = entry.position
            elif not (is_latest and entry.is_shown):
                row["version_id"] = entry.position
        return row
