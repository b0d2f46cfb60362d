"""Parses the query parameters and the Accept header of a listing request into the values of core/listing.py.

The account and container servers share this module. A parameter that is not UTF-8 gets 400, a limit above the maximum
412, and an unsupported media type 406.
"""

from objstore.core.errors import BadRequest, DomainError
from objstore.core.http.headers import is_true
from objstore.core.imported_ids import ID_PARAMETER
from objstore.core.listing import OF_VERSIONS, WRITE_TIMES, Selection, listing_type, page_limit
from objstore.core.wire.request import ALLOW_RESERVED
from objstore.http.wsgi.request import Request


class NotAcceptable(DomainError):
    """The client accepts none of the listing formats (406)."""


def media_type_of(request: Request) -> str:
    """Returns the media type for the listing. Raises NotAcceptable or BadRequest."""
    media_type = listing_type(_parameter(request, "format"), request.header("accept"))
    if media_type is None:
        raise NotAcceptable("Listings are text/plain, application/json, application/xml or text/xml")
    return media_type


def selection_of(request: Request, most: int) -> Selection:
    """Returns the selection that the request specifies. most is the largest page size. Raises OverLimit or
    BadRequest."""
    query = request.query
    return Selection(
        limit=page_limit(_parameter(request, "limit"), most),
        marker=_parameter(request, "marker"),
        end_marker=_parameter(request, "end_marker"),
        prefix=_parameter(request, "prefix"),
        delimiter=_parameter(request, "delimiter"),
        path=_parameter(request, "path") if "path" in query else None,
        reverse=is_true(query.get("reverse")),
        allow_reserved=is_true(request.header(ALLOW_RESERVED)),
        has_write_times=is_true(query.get(WRITE_TIMES)),
        is_of_versions=is_true(query.get(OF_VERSIONS)),
        imported_id=_parameter(request, ID_PARAMETER),
    )


def _parameter(request: Request, name: str) -> str:
    value = request.query.get(name, "")
    if not value.isascii():
        try:
            value.encode()
        except UnicodeEncodeError:
            raise BadRequest(f"{name}: not valid UTF-8") from None
    return value
