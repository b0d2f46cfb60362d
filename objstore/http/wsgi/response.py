"""The response that handlers return: a status, headers and a body. It is itself a WSGI application.

Header names may be in any case and are sent in title case. Content-Length is added for a body of bytes.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from html import escape

from objstore.core.http.headers import title
from objstore.http.status import HTTPStatus, reason, status_line
from objstore.http.wsgi.environ import Environ, StartResponse

HTML = "text/html; charset=UTF-8"
TEXT = "text/plain; charset=utf-8"
JSON = "application/json; charset=utf-8"
XML = "application/xml; charset=utf-8"


class Response:
    """A response. The body is bytes, or an iterable that is passed on unchanged, so a TransferBody sends itself.

    A handler of HEAD returns an empty body and sets Content-Length itself.
    """

    __slots__ = ("status", "headers", "body")

    def __init__(
        self, status: int, headers: Mapping[str, str] | None = None, body: bytes | Iterable[bytes] = b""
    ) -> None:
        self.status = status
        self.headers: dict[str, str] = dict(headers) if headers else {}
        self.body = body

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        headers = [(title(name), value) for name, value in self.headers.items()]
        body = self.body
        if isinstance(body, bytes):
            if "content-length" not in self.headers and "Content-Length" not in self.headers:
                headers.append(("Content-Length", str(len(body))))
            body = (body,) if body else ()
        start_response(status_line(self.status), headers)
        return body


def plain(status: int, text: str = "", headers: Mapping[str, str] | None = None) -> Response:
    """Returns a response with a short text, usually an error. As in Swift, an empty one has the type text/html."""
    if text:
        return Response(status, {"content-type": TEXT, **(headers or {})}, text.encode("utf-8", "replace"))
    return Response(status, {"content-type": HTML, **(headers or {})})


_EXPLAINED_STATUSES = frozenset(
    {
        HTTPStatus.BAD_REQUEST,
        HTTPStatus.CONFLICT,
        HTTPStatus.PRECONDITION_FAILED,
        HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE,
    }
)
"""The statuses whose explanation the author of a name, a manifest or a range needs to read."""


def page(status: int, explanation: str = "", headers: Mapping[str, str] | None = None) -> Response:
    """Returns an error in HTML, as Swift's clients expect. The explanation is plain text and is escaped here.

    For a mistake in the request the body is only the explanation, because clients show it to people. Otherwise it is a
    small page.
    """
    title_text = escape(reason(status))
    body = f"<html><h1>{title_text}</h1><p>{escape(explanation or reason(status))}</p></html>"
    if explanation and status in _EXPLAINED_STATUSES:
        body = escape(" ".join(explanation.split()), quote=False)
    return Response(status, {"content-type": HTML, **(headers or {})}, body.encode("utf-8", "replace"))
