"""The requests that concern a key as a whole, apart from reads of its latest entry (wire/entries.py)."""

from __future__ import annotations

from functools import partial
from http import HTTPStatus

from objstore.core.errors import BadRequest
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.object.context import ObjectContext
from objstore.storage.address import ObjectAddress
from objstore.wire.consistency.promise import observed_timestamps
from objstore.wire.entries import ENTRIES_BELOW, KEY_HEAD, PREPARED_ENTRIES, KeyHead


def page_response(context: ObjectContext, whole_key: ObjectAddress, below: str) -> Response:
    """Responds with a page of the drive's entries. Raises BadRequest or DeviceUnavailable."""
    null = context.null_address(whole_key)
    try:
        read = partial(context.key_engine(null).entry_page, below=Timestamp.parse(below))
    except InvalidTimestamp as error:
        raise BadRequest(f"{ENTRIES_BELOW}: {error}") from None
    sync_headers, page = context.threads.read_short(null.device, context.read_vouched, null, read)
    headers = {"content-type": "application/json", ENTRIES_BELOW: below, **sync_headers, **context.primaries(null)}
    return Response(HTTPStatus.OK, headers, page.encode())


def promise_key(context: ObjectContext, whole_key: ObjectAddress, stamp: Timestamp, request: Request) -> dict[str, str]:
    """Gives the promise for a new entry, and returns the headers of the response. Raises Conflict or BadRequest."""
    null, seen = context.null_address(whole_key), KeyHead.parse(request.header(KEY_HEAD) or "")
    touched = observed_timestamps(request.header)[1]
    latest = context.threads.run_short(null.device, context.key_engine(null).promise_key, null, stamp, seen, touched)
    return {PREPARED_ENTRIES: " ".join(Timestamp(ticks).normal for ticks in latest.prepared)} if latest.prepared else {}
