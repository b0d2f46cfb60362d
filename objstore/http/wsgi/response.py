"""The response that handlers return: a status, headers and a body. It is itself a WSGI application.

Header names may be in any case and are sent in title case. Content-Length is added for a body of bytes.
"""

from collections.abc import Iterable, Mapping
from html import escape

from objstore.core.errors import STORE_FULL, BadRequest, DomainError, RetryNeeded
from objstore.core.http.headers import cached_title
from objstore.http.status import HTTPStatus, reason, status_line
from objstore.http.wsgi.environ import ERRORS, Environ, StartResponse
from objstore.http.wsgi.free_space import lacks_space
from objstore.http.wsgi.met_damage import met_damage

HTML = "text/html; charset=UTF-8"
TEXT = "text/plain; charset=utf-8"
JSON = "application/json; charset=utf-8"
XML = "application/xml; charset=utf-8"


class Response:
    """A response. The body is bytes, or an iterable that is passed on unchanged, so a TransferBody sends itself.

    A handler of HEAD returns an empty body and sets Content-Length itself.

    error: The cause of an error response. It is not sent, but a filter in front can obtain it with call_with_errors()
    (subrequest.py) instead of reading the body.
    """

    __slots__ = ("status", "headers", "body", "error")

    def __init__(
        self,
        status: int,
        headers: Mapping[str, str] | None = None,
        body: bytes | Iterable[bytes] = b"",
        *,
        error: DomainError | None = None,
    ) -> None:
        self.status = status
        self.headers: dict[str, str] = dict(headers) if headers else {}
        self.body = body
        self.error = error

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if self.status == HTTPStatus.SERVICE_UNAVAILABLE and lacks_space.get():
            return page(HTTPStatus.INSUFFICIENT_STORAGE, STORE_FULL)(environ, start_response)
        if self.status == HTTPStatus.SERVICE_UNAVAILABLE and self.error is None and (cause := met_damage.get()):
            self._explain(cause)
        if self.error is not None and ERRORS in environ:
            environ[ERRORS].append((self.status, self.error))
        headers = [(cached_title(name), value) for name, value in self.headers.items()]
        body = self.body
        if isinstance(body, bytes):
            if "content-length" not in self.headers and "Content-Length" not in self.headers:
                headers.append(("Content-Length", str(len(body))))
            body = (body,) if body else ()
        start_response(status_line(self.status), headers)
        return body

    def _explain(self, cause: DomainError) -> None:
        """Sets the cause, and shows it in place of a general error page."""
        self.error = cause
        if self.body and isinstance(self.body, bytes) and self.headers.get("content-type") == HTML:
            self.body = page(self.status, str(cause)).body
            self.headers.pop("content-length", None)


def plain(status: int, text: str = "", headers: Mapping[str, str] | None = None) -> Response:
    """Returns a response with a short text, usually an error. As in Swift, an empty one has the type text/html."""
    if text:
        return Response(status, {"content-type": TEXT, **(headers or {})}, text.encode("utf-8", "replace"))
    return Response(status, {"content-type": HTML, **(headers or {})})


def response_for_error(status: int, error: DomainError, content_type: str = "text/plain") -> Response:
    """Returns the response whose cause is this error, and whose body is the error's message."""
    try:
        body = str(error).encode("utf-8", "surrogateescape")  # The message may quote bytes of the request.
    except UnicodeEncodeError:
        body = str(error).encode("utf-8", "replace")
    return Response(status, {"content-type": content_type}, body, error=error)


def retry_needed(why: str) -> Response:
    """Returns a 503 in plain text, whose reason also reaches S3 clients."""
    return response_for_error(HTTPStatus.SERVICE_UNAVAILABLE, RetryNeeded(why), TEXT)


def bad_request(why: str) -> Response:
    """Returns a 400 in plain text, whose reason also reaches S3 clients."""
    return response_for_error(HTTPStatus.BAD_REQUEST, BadRequest(why))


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
