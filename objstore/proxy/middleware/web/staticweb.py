"""The staticweb filter, which serves a container as a website to clients without a token or with X-Web-Mode: true.

    X-Container-Meta-Web-Index            the object that is served for a directory, such as index.html
    X-Container-Meta-Web-Error            the suffix of error pages: error.html serves 404error.html
    X-Container-Meta-Web-Listings         yes: list a directory that has no index (see also -CSS and -Label)
                                          no: show no listings to visitors, not even of the container
    X-Container-Meta-Web-Directory-Type   the content type of directory marker objects

All subrequests have the visitor's permissions. Reads need .r:* and listings need .rlistings, unless the visitor has a
temporary URL with a prefix. The links in a listing carry the parameters of such a URL.

An error page is served whatever the name in the request, so the client that chooses it must be allowed to read it.

Source: Swift API guide, "Static web".
"""

import json
import re
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from urllib.parse import parse_qsl, quote, urlencode, urlsplit

from objstore.core.errors import BodyTooLarge, InvalidName
from objstore.core.http.headers import is_true
from objstore.core.names import ClientPath, text_of, wsgi_of
from objstore.core.reference_limits import Scope
from objstore.http.server.gateways import url_scheme
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi import capabilities
from objstore.http.wsgi.environ import (
    CLIENT_HOST,
    INFO,
    RAW_TARGET,
    REMOTE_USER,
    S3_REQUEST,
    TEMP_URL_PREFIX,
    Environ,
    StartResponse,
    WSGIApp,
    client_path_of,
)
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import SubResponse, call, child_environ
from objstore.proxy.middleware.objects.reference_writer import ReferenceRefused, ReferenceWriter
from objstore.proxy.middleware.web.directory_page import DirectoryPage, SiteConfig, render
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.settings import Settings, SettingType, reads, setting

SOURCE = "SW"
_LISTING_BYTES = 64 << 20
_PAGE_BYTES = 1 << 20
_ERRORS = (HTTPStatus.UNAUTHORIZED, HTTPStatus.NOT_FOUND)
_ERROR_KEY = "HTTP_X_CONTAINER_META_WEB_ERROR"
_HTML = "text/html; charset=UTF-8"
_HOST, _TARGET = "[]:%", "/?%:@!$&'()*+,;="
"""The characters that stay unquoted in the host and in the request target of a Location."""
_SIGNED = ("temp_url_prefix", "temp_url_expires", "temp_url_sig", "temp_url_ip_range")
"""The parameters that every link needs on a page that was opened through a temporary URL."""


_URL_BASE = re.compile(r"(?:https?:(?://[^/?#\s]+/?)?)?")


def _url_base(text: str) -> str:
    if not _URL_BASE.fullmatch(text):
        raise ValueError("neither a scheme nor scheme://host")
    return text.rstrip("/")


@dataclass(frozen=True)
class StaticwebSettings(Settings):
    url_base: str = setting(
        "",
        SettingType(_url_base, "an empty value, https: or https://host"),
        "The scheme, or scheme and host, of redirects. Set it if a gateway in front of the proxy changes either.",
    )


class Staticweb:
    def __init__(self, app: WSGIApp, settings: StaticwebSettings, page_rows: int = 10_000) -> None:
        """page_rows: The number of rows in a full page of a container listing."""
        self._app = app
        self._url_base = settings.url_base
        self._page_rows = page_rows

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if environ.get(_ERROR_KEY) and (refused := self._error_page_refusal(environ)) is not None:
            return refused(environ, start_response)
        visit = self._visit(environ)
        if visit is None:
            return self._app(environ, start_response)
        response = visit.respond()
        if isinstance(response, Response):
            return response(environ, start_response)
        start_response(response.status_line, response.header_list)
        return response.body

    def _error_page_refusal(self, environ: Environ) -> Response | None:
        """Refuses a request that chooses error pages which its client may not read."""
        path = client_path_of(environ)
        if environ["REQUEST_METHOD"] not in ("PUT", "POST") or path is None or path.container is None or path.obj:
            return None
        writer = ReferenceWriter(self._app, environ, path)
        try:
            writer.authorize()
            for status in _ERRORS:
                writer.require(Scope(path.account or "", path.container, f"{status:d}{_text(environ[_ERROR_KEY])}"))
        except ReferenceRefused as refused:
            return refused.response
        return None

    def _visit(self, environ: Environ) -> SiteRequest | None:
        """Returns the SiteRequest for a request, or None if the client is not a visitor or the container is not a
        site."""
        if environ["REQUEST_METHOD"] not in ("GET", "HEAD") or S3_REQUEST in environ:
            return None
        is_by_link = TEMP_URL_PREFIX in environ
        if environ.get(REMOTE_USER) and not is_by_link and not is_true(environ.get("HTTP_X_WEB_MODE")):
            return None
        path = client_path_of(environ)
        if path is None or path.container is None:
            return None
        info = environ[INFO].container(environ, path.account, path.container)
        if not info.exists:
            return None
        web = SiteConfig.of({name: _text(value) for name, value in info.meta.items() if name.startswith("web-")})
        return SiteRequest(self._app, environ, path, web, self._url_base, self._page_rows) if web is not None else None


class SiteRequest:
    """One request for a page of a site."""

    def __init__(
        self, app: WSGIApp, environ: Environ, path: ClientPath, web: SiteConfig, url_base: str, page_rows: int
    ) -> None:
        self._app = app
        self._environ = environ
        self._path = path
        self._web = web
        self._url_base = url_base
        self._page_rows = page_rows
        self._name = path.obj or ""
        self._root = f"/{path.version}/{path.account}/{path.container}"

    def respond(self) -> Response | SubResponse:
        if not self._name:
            if not self._environ["PATH_INFO"].endswith("/"):
                if self._web.index or self._web.has_listings:
                    return self._redirect()
                return self._missing() if self._web.refuses_listings else self._forward()
            return self._directory()
        found = self._forward()
        if is_success(found.status) and not self._marks_directory(found):
            return found
        if not is_success(found.status) and found.status != HTTPStatus.NOT_FOUND:
            return self._error(found) if found.status in _ERRORS else found
        found.close()
        if self._name.endswith("/"):
            return self._directory()
        if self._is_directory():
            return self._redirect()
        return self._missing()

    # Responses

    def _directory(self) -> Response | SubResponse:
        """Returns the index of a directory, or else its listing, or else an error."""
        if self._web.index:
            index = self._fetch(self._name + self._web.index, headers=self._conditions())
            if index.status != HTTPStatus.NOT_FOUND:
                return self._error(index) if index.status in _ERRORS else index
            index.close()
        if self._web.has_listings:
            return self._listing()
        return self._missing()

    def _listing(self) -> Response | SubResponse:
        given = dict(parse_qsl(self._environ.get("QUERY_STRING", ""), keep_blank_values=True))
        query = {"format": "json", "delimiter": "/", "prefix": self._name}
        if given.get("marker"):
            query["marker"] = given["marker"]
        found = self._rows(query)
        if isinstance(found, SubResponse):
            return self._error(found) if found.status in _ERRORS else found
        if not found and self._name and "marker" not in query:
            return self._missing()
        text = render(self._web, self._directory_page(found, given), found).encode("utf-8", "replace")
        headers = {"content-type": _HTML, "content-length": str(len(text))}
        return Response(HTTPStatus.OK, headers, b"" if self._environ["REQUEST_METHOD"] == "HEAD" else text)

    def _directory_page(self, rows: list[dict[str, object]], given: dict[str, str]) -> DirectoryPage:
        prefix = self._environ.get(TEMP_URL_PREFIX)
        is_by_link = prefix is not None
        signed = {name: given[name] for name in _SIGNED if name in given} if is_by_link else {}
        query = urlencode(signed) + ("&inline" if signed and "inline" in given else "")
        last = str(rows[-1].get("subdir") or rows[-1].get("name")) if len(rows) >= self._page_rows else ""
        title = f"{self._root}/{self._name}"
        has_parent = not is_by_link or len(self._name) > len(prefix or "")
        return DirectoryPage(title, self._name, query, last, has_parent)

    def _missing(self) -> Response | SubResponse:
        return self._error(Response(HTTPStatus.NOT_FOUND, {"content-type": _HTML}, b"<html><h1>Not Found</h1></html>"))

    def _error(self, plain: Response | SubResponse) -> Response | SubResponse:
        """Returns the site's custom page for this error if it has one, or else `plain`."""
        if not self._web.error:
            return plain
        found = self._fetch(f"{plain.status}{self._web.error}", method="GET")
        if not is_success(found.status):
            found.close()
            return plain
        try:
            body = found.read(_PAGE_BYTES)
        except BodyTooLarge:
            return plain
        headers = {**found.headers, "content-length": str(len(body))}
        if isinstance(plain, SubResponse):
            plain.close()
            if "www-authenticate" in plain.headers:
                headers["www-authenticate"] = plain.headers["www-authenticate"]
        return Response(plain.status, headers, b"" if self._environ["REQUEST_METHOD"] == "HEAD" else body)

    def _redirect(self) -> Response:
        """Redirects to the same path with a trailing slash, without which the page's relative links would be wrong."""
        # Use the target as the client sent it. Filters have since added to the query, and domain_remap to the path.
        path, _, query = _origin_form(self._environ[RAW_TARGET]).partition("?")
        if not self._name:
            # format= selects the format of a container listing, and has no meaning for a web page.
            query = "&".join(part for part in query.split("&") if not part.startswith("format="))
        location = self._base() + quote(f"{path}/" + (f"?{query}" if query else ""), safe=_TARGET, encoding="latin-1")
        response = page(HTTPStatus.MOVED_PERMANENTLY, f"The resource has moved to {location}", {"location": location})
        if self._environ["REQUEST_METHOD"] == "HEAD":
            response.body = b""
        return response

    def _base(self) -> str:
        """Returns the scheme and host under which visitors reach the site, or '' if the request has no Host
        (HTTP/1.0)."""
        if urlsplit(self._url_base).netloc:
            return self._url_base
        host = self._environ.get(CLIENT_HOST) or self._environ.get("HTTP_HOST")
        if not host:
            return ""
        scheme = self._url_base.rstrip(":") or url_scheme(self._environ)
        return f"{scheme}://{quote(host, safe=_HOST)}"

    # Subrequests

    def _forward(self) -> SubResponse:
        return call(self._app, self._environ)

    def _fetch(self, name: str, method: str = "", headers: dict[str, str] | None = None) -> SubResponse:
        """Requests an object of the site with the visitor's permissions."""
        return call(self._app, self._child(f"/{name}", method or self._environ["REQUEST_METHOD"], headers=headers))

    def _rows(self, query: dict[str, str]) -> list[dict[str, object]] | SubResponse:
        """Returns one page of the container's listing, or the response if the request failed."""
        response = call(self._app, self._child("", "GET", urlencode(query, errors="surrogateescape")))
        if not is_success(response.status):
            return response
        rows = json.loads(response.read(_LISTING_BYTES) or b"[]")
        assert isinstance(rows, list)
        return rows

    def _is_directory(self) -> bool:
        """Returns whether any object that the visitor can see has this name and a slash as its prefix.

        The index is tried first, because a visitor who may not list the container may still read it.
        """
        if self._web.index:
            index = self._fetch(f"{self._name}/{self._web.index}", method="HEAD")
            index.close()
            if is_success(index.status):
                return True
        elif not self._web.has_listings:
            return False
        rows = self._rows({"format": "json", "delimiter": "/", "prefix": f"{self._name}/", "limit": "1"})
        if isinstance(rows, SubResponse):
            rows.close()
            return False
        return bool(rows)

    def _child(self, below: str, method: str, query: str = "", headers: dict[str, str] | None = None) -> Environ:
        child = child_environ(
            self._environ, method, wsgi_of(self._root + below), source=SOURCE, query=query, headers=headers
        )
        return child

    def _conditions(self) -> dict[str, str]:
        """Returns the conditional and Range headers of the directory request, which apply to its index."""
        names = ("if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "if-range", "range")
        keys = {name: f"HTTP_{name.upper().replace('-', '_')}" for name in names}
        return {name: self._environ[key] for name, key in keys.items() if key in self._environ}

    def _marks_directory(self, response: SubResponse) -> bool:
        headers = response.headers
        kind = headers.get("content-type", "").partition(";")[0].strip()
        return kind == self._web.directory_type and int(headers.get("content-length") or 0) <= 1


def _origin_form(target: str) -> str:
    """Returns the path and query of a request target, which may be an absolute URL."""
    return target if target.startswith("/") else "/" + target.partition("://")[2].partition("/")[2]


def _text(value: str) -> str:
    try:
        return text_of(value)
    except InvalidName:
        return value


@reads(StaticwebSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Staticweb]:
    settings = settings_for(StaticwebSettings, global_conf, local_conf)
    capabilities.register("staticweb")
    page_rows = load_cluster(swift_dir_of(global_conf)).limits.container_listing_limit
    return lambda app: Staticweb(app, settings, page_rows)
