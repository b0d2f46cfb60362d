"""A client's listing or read of a versioned bucket as it was at a time.

Both need the permissions for versions, and obey the Denies of the same request for the present
(proxy/authz/admission.py). The functions raise OperationRefused or BadRequest.
"""

import math
from collections.abc import Callable
from datetime import UTC, datetime

from objstore.core.errors import BadRequest
from objstore.core.lifecycle.gaps import gap_at
from objstore.core.names import quoted
from objstore.core.timestamp import Timestamp
from objstore.core.undo import AT, NEXT_MARKER, NOW, SHOWN_AT
from objstore.core.version_names import NULL
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import WRITTEN
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.listing_rows import Row, is_json_listing
from objstore.http.wsgi.response import page
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable, contended
from objstore.proxy.adapter.permissions import (
    admitted,
    history_denial,
    listing_versions,
    naming_version,
    read_denial,
    require,
)
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import ObjectStore
from objstore.proxy.adapter.subrequests import with_version
from objstore.proxy.authz.admission import AccessRoute, Admission, VersionAccess, VersionEffect, VersionState, admit
from objstore.proxy.authz.removal import is_unavailable
from objstore.proxy.object_layer.entries.history import BucketHistory, HistoryEntry, KeyHistory, RowOfKey
from objstore.proxy.object_layer.page_reads import PageReads

_READ_ATTEMPTS = 3
_NO_VERSIONS = "The bucket has no earlier states, because versioning has never been enabled."


def get(read: Callable[[ObjectRequest], SubResponse], store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Executes a GET or HEAD with the parameter AT. read() executes one that names a version."""
    if request.version_id:
        raise BadRequest("A request cannot name both a version and a time.")
    at, bound = time_of(store, request), BoundStore.of(store, request)
    for _ in range(_READ_ATTEMPTS):
        history = KeyHistory(request.path.obj or "")
        if request.has_versions:
            history = BucketHistory(PageReads(bound), request.path, at).of_key(history.name)
        version = history.version_at(at)
        admission = _admitted(request, history, version)
        if version is None:
            denied = read_denial(admitted(naming_version(request, NULL, NULL), admission))
            if denied is not None and denied.status == HTTPStatus.NOT_FOUND:
                denied = page(HTTPStatus.FORBIDDEN)  # The right to list current objects does not reveal earlier ones.
            if denied is None and request.info.exists and not request.has_versions:
                raise BadRequest(_NO_VERSIONS)
            if denied is None:
                _require_complete(store, request, at)
            raise OperationRefused(denied or page(HTTPStatus.NOT_FOUND))
        shown_id = NULL if request.is_s3 and version.is_null else version.id
        response = read(admitted(naming_version(request, version.id, shown_id), admission))
        if response.status not in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
            try:
                _require_complete(store, request, at)
            except BadRequest, OperationRefused:
                response.close()
                raise
        is_replaced = response.status == HTTPStatus.NOT_FOUND or _is_later(response, at)
        if version.id != NULL or not is_replaced:
            response.header_list.append((SHOWN_AT, at.normal))
            return with_version(response, shown_id) if response.is_success else response
        response.close()
        if not bound.head(request.path).changed > at:
            raise OperationRefused(page(HTTPStatus.NOT_FOUND))  # The object has expired, and still has its row.
    raise contended()


def _admitted(request: ObjectRequest, history: KeyHistory, version: HistoryEntry | None) -> Admission:
    """Checks those terms of a read that concern the bucket and the current object, and returns all terms."""
    stored = None if version is None else VersionState(is_current=version.id == history.current_id)
    admission = admit(VersionAccess(VersionEffect.READ, AccessRoute.HISTORY, stored=stored))
    require(history_denial(request, admission, has_current=bool(history.current_id)))
    return admission


def _require_complete(store: ObjectStore, request: ObjectRequest, at: Timestamp, prefix: str = "") -> None:
    """Refuses a time whose versions may have expired. It follows the read, since gaps are recorded first."""
    if request.parameter(AT) == NOW:
        return
    info, key = BoundStore.of(store, request).info(request.path), request.path.obj
    if is_unavailable(info):
        raise StoreUnavailable("The bucket's settings could not be read.")
    gap = gap_at(info.sysmeta, at.seconds, store.clock.now().seconds, key or prefix, is_prefix=key is None)
    if gap is not None:
        where = f" under {quoted(gap.prefix)}" if gap.prefix else ""
        end = f"{datetime.fromtimestamp(math.ceil(gap.until_s), UTC):%Y-%m-%dT%H:%M:%S}"
        raise BadRequest(
            f"Versions of that time may have expired{where}. Choose a time after {end}Z, a snapshot, or a version."
        )


def _is_later(response: SubResponse, at: Timestamp) -> bool:
    """Returns whether an unversioned object was written after a time. That of a symlink's target does not count."""
    return "content-location" not in response.headers and timestamp_in(response.headers, WRITTEN).ticks > at.ticks


def list_objects(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Executes the GET of a bucket with the parameter AT."""
    at = time_of(store, request)
    return listing(store, request, at, lambda reads: rows_at(at))


def rows_at(at: Timestamp) -> RowOfKey:
    return lambda history: None if (version := history.version_at(at)) is None else listed_row(history, version)


def listed_row(history: KeyHistory, version: HistoryEntry) -> Row:
    """Returns the row that shows a version as the object."""
    modified = Timestamp.parse(version.written).isoformat
    return {**version.row, "name": history.name, "last_modified": modified, "version_id": version.id}


def listing(
    store: ObjectStore, request: ObjectRequest, at: Timestamp, rows_of_keys: Callable[[PageReads], RowOfKey]
) -> SubResponse:
    """Responds with the page of BucketHistory that the client selects. rows_of_keys() runs once it is authorized."""
    admission = admit(VersionAccess(VersionEffect.READ, AccessRoute.HISTORY, is_listing=True))
    own = admitted(listing_versions(request), admission)
    # The proxy authorizes this request as the client's listing, and provides the container's headers.
    response = store.execute(own.listing({"format": "json", "limit": "0"}))
    if not is_json_listing(response):
        return response
    response.discard()
    if not request.has_versions:
        raise BadRequest(_NO_VERSIONS)
    selection = request.selection(store.page_rows)
    if selection.reverse or selection.end_marker or selection.path is not None or "versions" in request.query:
        raise BadRequest("This listing does not accept reverse, end_marker, path or versions.")
    reads = PageReads(BoundStore.of(store, own))
    history = BucketHistory(reads, request.path, at)
    rows, next_marker = history.page(selection, rows_of_keys(reads))
    _require_complete(store, request, at, selection.prefix)
    response.header_list += [(SHOWN_AT, at.normal), *([(NEXT_MARKER, quoted(next_marker))] if next_marker else [])]
    return request.respond_with_rows(response, rows)


def time_of(store: ObjectStore, request: ObjectRequest) -> Timestamp:
    return store.time_named(request.parameter(AT) or "")
