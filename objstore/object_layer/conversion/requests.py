"""Serves the requests for a bucket that is being converted, and the POST that converts it."""

import json
import logging
from collections.abc import Callable, Mapping
from functools import partial
from http import HTTPStatus
from urllib.parse import unquote

from objstore.core.errors import BadRequest
from objstore.core.format_conversion import (
    CONVERT,
    FORMATS,
    HEARTBEAT,
    NATIVE,
    STATE,
    SWIFT,
    ConversionPhase,
    FormatConversion,
)
from objstore.core.http.headers import is_true
from objstore.core.info import ContainerInfo
from objstore.core.undo import AT, NEXT_MARKER
from objstore.core.version_names import NULL
from objstore.http.wsgi.listing_rows import Row, is_json_listing, rows_of
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.bound import BoundStore
from objstore.object_access.errors import OperationRefused, StoreUnavailable
from objstore.object_access.permissions import owner_denial, owns_account, require
from objstore.object_access.request import ObjectRequest
from objstore.object_access.store import ObjectStore
from objstore.object_layer.conversion.steps import HEARTBEAT_S, BucketConverter
from objstore.object_layer.formats import format_of
from objstore.runtime import green

WAIT_S = 25.0
"""The longest time for which a request waits for a window."""
STALLED_S = 4 * HEARTBEAT_S
"""A request ends the window itself if nothing has changed for this long."""
MEDIA_TYPE = "application/vnd.objstore.conversion+json"
_POLL_S = 0.05
_ATTEMPTS = 5
_log = logging.getLogger("objstore.conversion")

Execute = Callable[[ObjectRequest], SubResponse]


def convert(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Executes a POST with CONVERT, which converts one window. With STATE, it only reports the state."""
    wanted = request.parameter(CONVERT)
    require(owner_denial(request))
    if not owns_account(request):
        raise OperationRefused(page(HTTPStatus.FORBIDDEN, "Only an owner of the account may convert a bucket."))
    if not request.info.exists:
        raise OperationRefused(page(HTTPStatus.NOT_FOUND))
    if wanted not in (*FORMATS, STATE):
        raise BadRequest(f"The parameter {CONVERT} must be {NATIVE}, {SWIFT} or {STATE}.")
    converter = BucketConverter(BoundStore.of(store, request), request.path)
    if wanted != STATE:
        converter.start(is_to_native=wanted == NATIVE)
        _wait(store, request, lambda running: running.phase is not ConversionPhase.OPEN, shows_failure=True)
        converter.advance()
    info = converter.info()
    running = info.conversion
    report = {
        "format": (NATIVE if info.has_entries else SWIFT) if info.has_versions else None,
        "converting_to": running and (NATIVE if running.is_to_native else SWIFT),
        "converted_until": running and running.done,
        "converted_versions": running and running.version_count,
    }
    return request.respond(Response(HTTPStatus.OK, {"content-type": MEDIA_TYPE}, json.dumps(report).encode()))


def of_key(store: ObjectStore, request: ObjectRequest, execute: Execute) -> SubResponse:
    """Executes a request for an object of a bucket with versions, in the format of its key."""
    key, is_read = request.path.obj or "", request.method in ("GET", "HEAD")
    for _ in range(_ATTEMPTS):
        if request.info.conversion is not None:
            is_plain = is_read and not request.is_call and request.parameter(AT) is None
            if not is_plain or request.version_id == NULL:
                request = _wait(store, request, lambda running: running.holds(key))
            request = request._replace(info=request.info.for_key(key))
        if not is_read:
            request.note_format()
            return execute(request)
        response = execute(request)
        # The old form may have been removed while a slow read was looking for it.
        if response.is_success or (info := _info(store, request)).has_entries == request.info.has_entries:
            return response
        response.close()
        request = request._replace(info=info)
    raise _contended()


def of_history(store: ObjectStore, request: ObjectRequest, execute: Execute) -> SubResponse:
    """Executes a listing that depends on the format, and joins the two parts of a page that has keys in both."""
    for _ in range(_ATTEMPTS):
        began = request.info
        if began.conversion is None:
            response = execute(request)
        else:
            request = _wait(store, request, partial(_may_reach_window, request.query))
            response, began = _joined(store, request, execute), request.info
        info = _info(store, request)
        if not response.is_success or _state(info) == _state(began):
            return response
        response.close()
        request = request._replace(info=info)
    raise _contended()


def in_snapshot(store: ObjectStore, request: ObjectRequest, name: str, key: str) -> str | None:
    """Returns SnapshotReader.version_id() for the format of the key. `request` is one for the bucket."""
    for _ in range(_ATTEMPTS):
        if request.info.conversion is not None:
            request = _wait(store, request, lambda running: running.is_frozen and running.holds(key))
        found = format_of(request.info.for_key(key)).snapshot_reader(store, request, name).version_id(key)
        if _state(info := BoundStore.of(store, request).info(request.path._replace(obj=None))) == _state(request.info):
            return found
        request = request._replace(info=info)
    raise _contended()


def _info(store: ObjectStore, request: ObjectRequest) -> ContainerInfo:
    return BoundStore.of(store, request).info(request.path)


def _state(info: ContainerInfo) -> object:
    return info.has_entries, info.conversion


def _may_reach_window(query: Mapping[str, str], running: FormatConversion) -> bool:
    if not running.is_frozen or running.done is None:
        return False
    prefix, marker, until = query.get("prefix", ""), query.get("marker", ""), running.until
    is_after = until is not None and (prefix > until or (marker > until and not is_true(query.get("reverse"))))
    return not is_after and running.done[: len(prefix)] <= prefix


def _joined(store: ObjectStore, request: ObjectRequest, execute: Execute) -> SubResponse:
    running, query = request.info.conversion, dict(request.query)
    if running is None:
        return execute(request)
    reverse, limit = is_true(query.get("reverse")), query.get("limit", "")
    count = min(int(limit[:20]), store.page_rows) if limit.isascii() and limit.isdigit() else store.page_rows
    rows: list[Row] = []
    for is_done in (False, True) if reverse else (True, False):
        own, marker = dict(query), query.get("marker", "")
        if is_done != reverse:  # The first part.
            if marker and running.is_done(marker) != is_done and running.done:
                continue
        elif running.done is not None and (not marker or running.is_done(marker) != is_done):
            own.pop("version_marker", None)
            # A marker that is the folder of the last converted key stays. The folder would take a row of the page.
            if not marker or request.selection(store.page_rows).subdir_of(running.done) != marker:
                own["marker"] = running.done + "\x01" * reverse
        info = request.info.in_format(is_native=is_done == running.is_to_native)
        response = execute(request.listing(own)._replace(info=info))
        if not is_json_listing(response):
            return response
        seen = {row["subdir"] for row in rows[-1:] if "subdir" in row}
        for row in rows_of(response):
            is_in_both = "subdir" in row and (running.done or "").startswith(row["subdir"])
            is_in_part = is_in_both or running.is_done(row.get("name") or row["subdir"]) == is_done
            if is_in_part and row.get("subdir") not in seen:
                rows.append(row)
        ends_early = NEXT_MARKER in response.headers
        if ends_early and running.is_done(unquote(response.headers[NEXT_MARKER])) == is_done:
            break
        response.header_list = [pair for pair in response.header_list if pair[0].lower() != NEXT_MARKER]
        if len(rows) >= count or running.done is None and is_done:
            break
    if len(rows) > count:
        response.header_list = [pair for pair in response.header_list if pair[0].lower() != NEXT_MARKER]
    return request.respond_with_rows(response, rows[:count])


def _wait(
    store: ObjectStore,
    request: ObjectRequest,
    is_held: Callable[[FormatConversion], bool],
    *,
    shows_failure: bool = False,
) -> ObjectRequest:
    """Returns the request with the bucket's settings once the window is out of its way.

    shows_failure: The client may learn why the window cannot be ended, which can name any key.
    """
    converter = BucketConverter(BoundStore.of(store, request), request.path)
    info, seen = converter.info(), None
    began_s = changed_s = green.monotonic()
    while (running := info.conversion) is not None and is_held(running):
        now_s = green.monotonic()
        if (state := (running, info.sysmeta.get(HEARTBEAT))) != seen:
            seen, changed_s = state, now_s
        if now_s - began_s > WAIT_S:
            raise _contended()
        if now_s - changed_s > STALLED_S:
            try:
                converter.advance(has_time=False)
            except OperationRefused as error:
                _log.warning("bucket=%r: the conversion cannot continue: %s", request.path.container, error)
                if shows_failure:
                    raise
            changed_s = green.monotonic()
        else:
            green.sleep(_POLL_S)
        info = converter.info()
    return request._replace(info=info)


def _contended() -> OperationRefused:
    return StoreUnavailable("The versions of this key are being converted to another format.")
