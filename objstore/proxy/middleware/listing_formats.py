"""The listing_formats filter, which converts listings from the internal JSON to the format that the client requested.

`?format=` selects the format, and an unknown value means text. Without it, the Accept header decides, and the response
has Vary: Accept. JSON is passed through without being parsed. An empty text listing is 204.
"""

import json
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import unquote_plus

from objstore.core.errors import BadRequest
from objstore.core.http.accept import best_match
from objstore.core.listing import to_text, to_xml_account, to_xml_container
from objstore.core.names import ClientPath
from objstore.http.status import HTTPStatus, status_line
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp, client_path_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import bad_request, page
from objstore.http.wsgi.subrequest import SubResponse, call
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import Settings, reads

_JSON = "application/json"
_TEXT = "text/plain"
_OFFERED = (_TEXT, _JSON, "application/xml", "text/xml")
_BY_FORMAT = {"plain": _TEXT, "json": _JSON, "xml": "application/xml"}
_JSON_ALONE = (_JSON,)
_VERSIONS = frozenset({"v1", "v1.0"})
_LISTING_STATUS = frozenset({HTTPStatus.OK, HTTPStatus.NO_CONTENT})
_LISTING_BYTES = 256 << 20
"""A guard against a faulty backend. It is far above a page of 10,000 escaped names of 1,024 bytes."""
_LABELS = frozenset({"content-type", "vary"})
_REWRITTEN = _LABELS | {"content-length"}


@dataclass(frozen=True)
class ListingFormatsSettings(Settings):
    pass


class ListingFormats:
    def __init__(self, app: WSGIApp) -> None:
        self._app = app

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        method = environ["REQUEST_METHOD"]
        if method not in ("GET", "HEAD") or (path := _listed(environ)) is None:
            return self._app(environ, start_response)
        try:
            media_type, varies = _negotiate(environ, _OFFERED if not _lists_versions(environ, path) else _JSON_ALONE)
        except BadRequest as error:
            return page(HTTPStatus.BAD_REQUEST, error.reason)(environ, start_response)
        except UnicodeError:
            # Swift returns this particular error as plain text.
            refusal = bad_request('"format" parameter not valid UTF-8')
            return refusal(environ, start_response)
        if media_type is None:
            return page(HTTPStatus.NOT_ACCEPTABLE, f"Listings are available as {', '.join(_OFFERED)}")(
                environ, start_response
            )
        environ["QUERY_STRING"] = _with_json(environ.get("QUERY_STRING", ""))
        if method == "HEAD" or media_type == _JSON:
            return self._relabelled(environ, start_response, media_type, varies)
        return self._converted(environ, start_response, path, media_type, varies)

    def _relabelled(
        self, environ: Environ, start_response: StartResponse, media_type: str, varies: bool
    ) -> Iterable[bytes]:
        """Passes the body through, if there is one, and sets the content type that the client requested."""
        # The Content-Length of a HEAD is that of the JSON. The length of other formats is unknown.
        dropped = _REWRITTEN if media_type != _JSON else _LABELS
        length = [("Content-Length", "0")] if media_type != _JSON else []

        def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            if int(status[:3]) in _LISTING_STATUS:
                if _is_json(headers):
                    labels = _type_headers(media_type, varies, headers)
                    headers = [pair for pair in headers if pair[0].lower() not in dropped] + labels + length
                elif varies:
                    # An inner filter returned a page instead of the listing. That choice may depend on Accept too.
                    headers = [*(pair for pair in headers if pair[0].lower() != "vary"), _vary(headers)]
            return start_response(status, headers, *exc_info)

        return self._app(environ, start)

    def _converted(
        self, environ: Environ, start_response: StartResponse, path: ClientPath, media_type: str, varies: bool
    ) -> Iterable[bytes]:
        response = call(self._app, environ)
        if not _is_listing(response):
            kept = response.header_list
            if varies and response.status in _LISTING_STATUS:
                kept = [*(pair for pair in kept if pair[0].lower() != "vary"), _vary(kept)]
            start_response(response.status_line, kept)
            return response.body
        items = json.loads(response.read(_LISTING_BYTES) or b"[]")
        body = _rendered(items, path, media_type)
        status = response.status_line
        if media_type == _TEXT:
            status = status_line(HTTPStatus.OK if body else HTTPStatus.NO_CONTENT)
        headers = [pair for pair in response.header_list if pair[0].lower() not in _REWRITTEN]
        headers += [*_type_headers(media_type, varies, response.header_list), ("Content-Length", str(len(body)))]
        start_response(status, headers)
        return (body,) if body else ()


def _listed(environ: Environ) -> ClientPath | None:
    """Returns the path if it names an account or a container, or else None. Raises InvalidName."""
    path = client_path_of(environ)
    if path is None or path.account is None or path.obj is not None or path.version not in _VERSIONS:
        return None
    return path


def _lists_versions(environ: Environ, path: ClientPath) -> bool:
    """Returns whether the request is a ?versions listing of a container, which is only available as JSON."""
    if "versions" not in environ.get("QUERY_STRING", "") or path.container is None:
        return False
    return environ["REQUEST_METHOD"] == "GET" and "versions" in Request(environ).query


def _negotiate(environ: Environ, offered: tuple[str, ...]) -> tuple[str | None, bool]:
    """Returns (media type, whether Accept chose it). The type is None if no offered type is acceptable.

    Raises BadRequest or UnicodeError.
    """
    if "format" in environ.get("QUERY_STRING", ""):
        requested = Request(environ).query.get("format")
        if requested:
            requested.encode("utf-8")  # Surrogates represent bytes that are not UTF-8.
            media_type = _BY_FORMAT.get(requested.lower(), _TEXT)
            return media_type if media_type in offered else None, False
    accept = environ.get("HTTP_ACCEPT", "")
    varies = len(offered) > 1
    if not accept or accept == "*/*":
        return offered[0], varies
    return best_match(accept, offered), varies


def _with_json(query: str) -> str:
    """Returns the query with format=json as its only format. Other parameters are left as they were written."""
    if not query:
        return "format=json"
    parts = [part for part in query.split("&") if part and unquote_plus(part.partition("=")[0]) != "format"]
    return "&".join([*parts, "format=json"])


def _is_listing(response: SubResponse) -> bool:
    return response.status in _LISTING_STATUS and _is_json(response.header_list)


def _is_json(headers: list[tuple[str, str]]) -> bool:
    return any(name.lower() == "content-type" and value.partition(";")[0].strip() == _JSON for name, value in headers)


def _type_headers(media_type: str, varies: bool, headers: list[tuple[str, str]]) -> list[tuple[str, str]]:
    """Returns the new Content-Type and Vary headers, given the `headers` of the original response."""
    labels = [("Content-Type", f"{media_type}; charset=utf-8")]
    if varies:
        return [*labels, _vary(headers)]
    return labels + [pair for pair in headers if pair[0].lower() == "vary"]


def _vary(headers: list[tuple[str, str]]) -> tuple[str, str]:
    """Returns the Vary header with Accept added."""
    found = [value for name, value in headers if name.lower() == "vary"]
    return "Vary", ", ".join([*found, "Accept"])


def _rendered(items: list[Mapping[str, Any]], path: ClientPath, media_type: str) -> bytes:
    assert path.account is not None
    if media_type == _TEXT:
        return to_text(items)
    if path.container is None:
        return to_xml_account(path.account, items)
    return to_xml_container(path.container, items)


@reads(ListingFormatsSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], ListingFormats]:
    settings_for(ListingFormatsSettings, global_conf, local_conf)
    return ListingFormats
