"""The response with a page of the entries of a key (core/wire/entries.py)."""

from functools import partial
from http import HTTPStatus

from objstore.core.errors import BadRequest
from objstore.core.timestamp import InvalidTimestamp, Timestamp
from objstore.core.wire.entries import ENTRIES_BELOW
from objstore.http.wsgi.response import Response
from objstore.object.context import ObjectContext
from objstore.storage.address import ObjectAddress


def page_response(context: ObjectContext, whole_key: ObjectAddress, below: str) -> Response:
    """Responds with a page of the drive's entries. Raises BadRequest or DeviceUnavailable."""
    null = context.null_address(whole_key)
    try:
        read = partial(context.engine(null).entry_page, below=Timestamp.parse(below))
    except InvalidTimestamp as error:
        raise BadRequest(f"{ENTRIES_BELOW}: {error}") from None
    sync_headers, page = context.threads.read_short(null.device, context.read_vouched, null, read)
    headers = {"content-type": "application/json", ENTRIES_BELOW: below, **sync_headers, **context.primaries(null)}
    return Response(HTTPStatus.OK, headers, page.encode())
