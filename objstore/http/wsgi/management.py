"""WebOb requests and responses for the console and the agent, which are off the request path of objects.

The import is lazy, because the supervisor imports both applications before it forks, and would thus
load WebOb into every proxy and storage server. See decision 9 in doc/decisions/.
"""

from collections.abc import Mapping

lazy from webob import Request as Request
lazy from webob import Response as Response

from objstore.core.errors import BodyTooLarge
from objstore.http.status import status_line
from objstore.http.wsgi.environ import Environ


def request_of(environ: Environ) -> Request:
    """Returns a request whose path_info is a WSGI string. By default, WebOb would raise if the path is not UTF-8."""
    return Request(environ, url_encoding="latin-1")


def response_of(status: int, headers: Mapping[str, str], body: bytes = b"") -> Response:
    """Returns a response with exactly these headers and Content-Length, without WebOb's default Content-Type."""
    return Response(body, status_line(status), list(headers.items()))


def read_body(request: Request, limit: int) -> bytes:
    """Reads a body of at most `limit` bytes, which may be chunked. Raises BodyTooLarge as soon as it exceeds that."""
    if (request.content_length or 0) > limit:
        raise BodyTooLarge(limit)
    # Request.body has no limit, and Request.body_file reads ahead.
    body: bytes = request.body_file_raw.read(limit + 1)
    if len(body) > limit:
        raise BodyTooLarge(limit)
    return body
