"""Refuses the requests of clients that need the versions of a kept key (proxy/adapter/kept_keys.py).

The proxy refuses each step for such a key too, but an operation of several steps would not pass on its reason. The
functions raise OperationRefused.
"""

from collections.abc import Callable
from urllib.parse import unquote

from objstore.core.listing import OF_VERSIONS, Selection
from objstore.core.names import RESERVED
from objstore.core.row_etag import joined, split
from objstore.core.timestamp import Timestamp
from objstore.core.undo import NEXT_MARKER
from objstore.core.version_names import AFTER_IDS, NULL_PARAMETER, parse_version_name, versions_container, with_id
from objstore.http.wsgi.listing_rows import Row, is_json_listing, rows_of
from objstore.http.wsgi.response import retry_needed
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import OperationRefused
from objstore.proxy.adapter.kept_keys import OF_BUCKET, REMEDY, hidden_of, key_refusal
from objstore.proxy.adapter.permissions import read_denial, write_denial
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import ObjectStore
from objstore.proxy.object_layer.entries.listing import show_current


def check_key(store: ObjectStore, request: ObjectRequest) -> None:
    if (refused := key_refusal(BoundStore.of(store, request), request.path, request.info)) is not None:
        denial = read_denial if request.method in ("GET", "HEAD") else write_denial
        raise OperationRefused(denial(request) or refused)


def list_objects(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Lists the current objects of a bucket with kept keys. The row of a link describes its version."""
    _check_bucket(request)
    root = "/{}/{}/{}/".format(*request.path[:3])

    def show(row: Row) -> None:
        if (version_id := version_of_row(row, request.path.container or "")) is not None:
            _show_link(row, root, version_id, has_own_time=request.is_s3)
        show_current(None if request.is_s3 else root, row)

    return store.execute_listing(request, b"name", show)


def checked_page(store: ObjectStore, request: ObjectRequest, execute: Callable[[], SubResponse]) -> SubResponse:
    """Executes a listing of versions or of an earlier state, and refuses a page that may lack rows of a kept key."""
    _check_bucket(request)
    selection = request.selection(store.page_rows)
    # A key can only cease to be kept, so these are read first.
    old_rows = BoundStore.of(store, request).page(hidden_of(request.path), _old_query(request, selection))
    response = execute()
    if not is_json_listing(response):
        return response
    rows = rows_of(response)
    end = unquote(response.headers.get(NEXT_MARKER, "")) or None
    if end is None and len(rows) >= selection.limit:
        end = _key_of(rows[-1]) if rows else selection.marker
    folders = {row["subdir"] for row in rows if "subdir" in row}
    kept = [_key_of(row) for row in rows if version_of_row(row, request.path.container or "")]
    kept += [
        key
        for key in map(_key_of, old_rows)
        if key not in folders and (end is None or (key >= end if selection.reverse else key <= end))
    ]
    if kept:
        why = f"The listing reaches {kept[0]!r}, which still has the format of an earlier release. {REMEDY}"
        raise OperationRefused(retry_needed(why))
    return request.respond_with_rows(response, rows)


def version_of_row(row: Row, container: str) -> str | None:
    """Returns the id of the version to which a bucket's row (as the symlink filter returns it) links, or None."""
    parts = unquote(row.get("symlink_path", ""), errors="surrogateescape").split("/", 4)
    if len(parts) < 5 or parts[3] != versions_container(container):
        return None
    found = parse_version_name(parts[4])
    return found[1] if found is not None and found[0] == row.get("name") else None


def _check_bucket(request: ObjectRequest) -> None:
    if request.info.has_links:
        raise OperationRefused(read_denial(request) or retry_needed(OF_BUCKET))


def _show_link(row: Row, root: str, version_id: str, *, has_own_time: bool) -> None:
    """With `has_own_time`, the row gets the version's timestamp, which differs from the link's after a restore."""
    etag = row.pop("symlink_etag", row["hash"])
    parameters = split(row["hash"])[1] if ";" in row["hash"] else {}
    written = parameters.pop(NULL_PARAMETER, version_id)
    row["hash"] = joined(etag, parameters) if parameters else etag
    row["bytes"] = row["bytes"] or row.get("symlink_bytes", 0)
    row.pop("symlink_bytes", None)
    row["symlink_path"] = with_id(root + row["name"], version_id)
    row["version_symlink"] = True
    if has_own_time:
        row["last_modified"] = Timestamp.parse(written).isoformat


def _old_query(request: ObjectRequest, selection: Selection) -> dict[str, str]:
    """Selects the same keys and folders in the hidden container."""
    (prefix, delimiter), marker, reverse = selection.scope, selection.marker, selection.reverse
    query = {"prefix": RESERVED + prefix, "delimiter": delimiter, "reverse": str(reverse), OF_VERSIONS: "true"}
    if marker:
        is_within_key = bool(request.query.get("version_marker"))
        is_after = is_within_key == reverse and selection.subdir_of(marker) != marker
        query["marker"] = RESERVED + marker + (RESERVED + AFTER_IDS) * is_after
    if selection.end_marker:
        query["end_marker"] = RESERVED + selection.end_marker + (RESERVED + AFTER_IDS) * reverse
    return query


def _key_of(row: Row) -> str:
    name: str = row.get("name") or row["subdir"]
    return name.removeprefix(RESERVED).partition(RESERVED)[0]
