"""The symlink filter, for objects that point to other objects. See doc/formats/objects.md.

A symlink is an empty object with its target in system metadata. GET and HEAD follow it by sending the same request to
the target, with the client's permissions on the target. The status of the link's own response is ignored, because a
condition or range may have been evaluated against its empty body.

The target must also be within the limits of each link on the way (core/reference_limits.py). The authors of
these links must still be allowed to read the target of a dynamic one (reference_authors.py).

A static link also records the target's ETag, and returns 409 once the target has a different one.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from urllib.parse import unquote

from objstore.core.entries import LATEST_MARKER
from objstore.core.errors import BadRequest
from objstore.core.http.headers import environ_key, header_in
from objstore.core.imported_ids import IMPORTED_ID
from objstore.core.names import ClientPath, quoted, text_of, wsgi_of
from objstore.core.reference_limits import (
    AUTHORS,
    BEYOND_LIMITS,
    DELETES,
    LIMITS,
    OF_LINKS,
    READS,
    TRAIL,
    Scope,
    combined,
    permits,
)
from objstore.core.version_names import NULL, VERSION_ID, with_id
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import capabilities
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp, client_path_of
from objstore.http.wsgi.listing_rows import Row
from objstore.http.wsgi.query import parameter
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, bad_request, page
from objstore.http.wsgi.subrequest import SubResponse, call, child_environ
from objstore.proxy.adapter.links import (
    SHOWN_HEADERS,
    SYS_ACCOUNT,
    SYS_BYTES,
    SYS_ETAG,
    SYS_TARGET,
    SYSMETA,
    TARGET,
    TARGET_ACCOUNT,
    TARGET_BYTES,
    TARGET_ETAG,
    RowEtags,
    SymlinkTarget,
    row_etags_of,
    store_link,
)
from objstore.proxy.adapter.listing_rows import pop_parameters, rewrite_listing
from objstore.proxy.adapter.shared_bodies import read_joined
from objstore.proxy.authz.request_parser import keep_plain_read
from objstore.proxy.middleware.objects import reference_authors
from objstore.proxy.middleware.objects.reference_authors import ReferenceAuthors, joined_authors
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import Settings, number, reads, setting

SOURCE = "SYM"
DEFAULT_TYPE = "application/symlink"
_SHOWN_ID = VERSION_ID.lower()
_ROW_PARAMETERS = ("symlink_target", "symlink_target_account", "symlink_target_etag", "symlink_target_bytes")
_SLO_SIZE = "x-object-sysmeta-slo-size"


@dataclass(frozen=True)
class SymlinkSettings(Settings):
    symloop_max: int = setting("2", number(1, 10), "Maximum number of chained symlinks that a request follows.")


class _Refused(Exception):
    def __init__(self, response: Response) -> None:
        super().__init__(response.status)
        self.response = response


class Symlink:
    def __init__(self, app: WSGIApp, settings: SymlinkSettings) -> None:
        self._app = app
        self._loop_max = settings.symloop_max

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        method = environ["REQUEST_METHOD"]
        if method in ("GET", "HEAD"):
            path = client_path_of(environ)
            if path is not None and path.obj is not None:
                return self._read(environ, start_response, path)
            if path is not None and path.container is not None and method == "GET":
                root = path.version, path.account or ""
                return rewrite_listing(
                    self._app, environ, start_response, b"symlink_target=", lambda row: show_target(row, *root)
                )
        elif method in ("PUT", "POST"):
            path = client_path_of(environ)
            if path is not None and path.obj is not None:
                try:
                    if method == "POST":
                        return self._post(environ, start_response, path)
                    if environ_key(TARGET) in environ:
                        return self._put(environ, start_response, path)
                    if environ_key(TARGET_ETAG) in environ or environ_key(TARGET_ACCOUNT) in environ:
                        raise _Refused(bad_request("X-Symlink-Target is missing."))
                except _Refused as refused:
                    return refused.response(environ, start_response)
        return self._app(environ, start_response)

    # Following links

    def _read(self, environ: Environ, start_response: StartResponse, path: ClientPath) -> Iterable[bytes]:
        response = read_joined(self._app, environ)
        if not _is_link(response.header_list):
            start_response(response.status_line, response.header_list)
            return response.body
        if parameter(environ, "symlink") == "get":
            start_response(response.status_line, _link_headers(response))
            return response.body
        entry_id = response.headers.get(VERSION_ID.lower())
        try:
            response, further = self._follow(environ, path, response)
        except _Refused as refused:
            return refused.response(environ, start_response)
        if entry_id is not None:  # The proxy has reported the id of the link, which is a version itself.
            headers = [pair for pair in (*response.header_list, *further) if pair[0] != VERSION_ID]
            response.header_list, further = headers, [(VERSION_ID, entry_id)]
        if response.status == HTTPStatus.NOT_FOUND:  # A delete marker of the target is not one of the link.
            response.header_list = [pair for pair in response.header_list if pair[0].lower() != LATEST_MARKER]
        start_response(response.status_line, [*response.header_list, *further])
        return response.body

    def _follow(
        self, environ: Environ, path: ClientPath, response: SubResponse
    ) -> tuple[SubResponse, list[tuple[str, str]]]:
        """Follows a chain of links. Returns (final response, headers that identify its object). Raises _Refused."""
        location, limits, authors, hop = "", "", "", environ
        for hop_count in range(self._loop_max + 1):
            try:
                link = SymlinkTarget.of(response.headers, path)
            except BadRequest:
                response.discard()
                raise _Refused(_text(HTTPStatus.CONFLICT, "The target of the symlink is not a valid name.")) from None
            if link is None:
                if not location:
                    return response, []  # The stored target is empty.
                if (entry := response.headers.get(_SHOWN_ID, NULL)) != NULL:
                    location = with_id("/{}/{}/{}/{}".format(*path), entry)
                # The response has the id of the link.
                response.header_list = [pair for pair in response.header_list if pair[0].lower() != IMPORTED_ID]
                limited = [pair for pair in ((OF_LINKS, limits), (reference_authors.OF_LINKS, authors)) if pair[1]]
                return response, [("Content-Location", location), *limited]
            response.discard()
            if hop_count == self._loop_max:
                break
            limits = combined(limits, response.headers.get(READS))
            authors = joined_authors(authors, response.headers.get(AUTHORS))
            _check_limits(environ, limits, target := Scope(link.account, link.container, link.obj))
            if not link.etag and (refused := ReferenceAuthors(environ, authors).refusal(target)):
                raise _Refused(_text(*refused))
            next_path = link.path(path.version)
            location, hop = quoted(next_path), _next_hop(hop, link, next_path)
            response = read_joined(self._app, hop)
            problem = _static_problem(response, link)
            if problem:
                response.discard()
                raise _Refused(_text(HTTPStatus.CONFLICT, problem, {"content-location": location}))
            path = client_path_of(hop) or path
        why = f"Too many levels of symbolic links, maximum allowed is {self._loop_max}"
        raise _Refused(_text(HTTPStatus.CONFLICT, why))

    # Creating links

    def _put(self, environ: Environ, start_response: StartResponse, path: ClientPath) -> Iterable[bytes]:
        container, obj, account = _pop_target(environ, path)
        if Request(environ).has_body():
            raise _Refused(bad_request("Symlink requests require a zero byte body"))
        etag = _pop_etag(environ)
        stated_bytes = environ.pop(environ_key(TARGET_BYTES), "")
        etags: RowEtags = ()
        stored = {SYS_TARGET: quoted(f"{container}/{obj}")}
        if account != path.account:
            stored[SYS_ACCOUNT] = quoted(account)
        if etag and environ.get(keys.SYNCED) and stated_bytes.isascii() and stated_bytes.isdigit():
            # Container sync may not read the target, which may also arrive later. Every GET still checks the ETag.
            stored |= {SYS_ETAG: etag, SYS_BYTES: stated_bytes}
        elif etag:
            size, etags = self._checked_target(environ, path, account, container, obj, etag)
            stored |= {SYS_ETAG: etag, SYS_BYTES: size}
        elif not environ.get("CONTENT_TYPE"):
            environ["CONTENT_TYPE"] = DEFAULT_TYPE
        store_link(environ, stored, etags)
        return self._app(environ, start_response)

    def _checked_target(
        self, environ: Environ, path: ClientPath, account: str, container: str, obj: str, etag: str
    ) -> tuple[str, RowEtags]:
        """Verifies that a static link's target exists with this ETag, and returns its (size, row_etags_of()).

        The link gets the target's content type unless the request has one. Raises _Refused.
        """
        name = f"/{path.version}/{account}/{container}/{obj}"
        child = child_environ(
            environ, "HEAD", wsgi_of(name), source=SOURCE, query="symlink=get", headers={"x-newest": "true"}
        )
        response = call(self._app, child)
        response.discard()
        headers = response.headers
        location = {"content-location": quoted(name)}
        if not response.is_success:
            known = {name: headers[name] for name in ("www-authenticate",) if name in headers}
            missing = response.status == HTTPStatus.NOT_FOUND
            status = HTTPStatus.CONFLICT if missing else response.status
            need = "be readable by its writer" if status == HTTPStatus.FORBIDDEN else "exist"
            raise _Refused(_text(status, f"The target of a static link must {need}.", location | known))
        found = _effective_etag(headers)
        if found != etag:
            why = f"X-Symlink-Target-Etag: {etag} was given, the target has {found}"
            raise _Refused(_text(HTTPStatus.CONFLICT, why, location))
        if not environ.get("CONTENT_TYPE"):
            given, _, size = headers.get("content-type", "").partition(";swift_bytes=")
            environ["CONTENT_TYPE"] = given
            if size:
                environ[keys.CONTENT_TYPE_PARAMETERS] = f";swift_bytes={size}"
        size = headers.get(SYS_BYTES) or headers.get(_SLO_SIZE) or headers.get("content-length", "0")
        return size, row_etags_of(headers)

    def _post(self, environ: Environ, start_response: StartResponse, path: ClientPath) -> Iterable[bytes]:
        """Applies a POST. For a link, the response is a 307 to the target, which the client usually meant to update."""
        if environ_key(TARGET) in environ:
            raise _Refused(bad_request("A PUT request is required to set a symlink target"))
        response = call(self._app, environ)
        link = SymlinkTarget.of(response.headers, path) if _is_link(response.header_list) else None
        if link is None or not response.is_success or not _may_redirect(environ, link, response):
            start_response(response.status_line, response.header_list)
            return response.body
        response.discard()
        why = "The requested POST was applied to a symlink. POST directly to the target to apply requested metadata."
        private = {name: value for name, value in response.headers.items() if name.startswith(SYSMETA)}
        target = {"location": quoted(link.path(path.version))}
        if link.etag:
            target[TARGET_ETAG] = link.etag  # The target may have been replaced since the link was created.
        return page(HTTPStatus.TEMPORARY_REDIRECT, why, private | target)(environ, start_response)


def requested_target(environ: Environ, path: ClientPath) -> tuple[Scope, bool] | None:
    """Returns (target, whether the link is static) if the request stores a symlink with a valid target."""
    if environ["REQUEST_METHOD"] != "PUT" or environ_key(TARGET) not in environ:
        return None
    try:
        container, obj, account = _pop_target(dict(environ), path)
    except _Refused:
        return None
    return Scope(account, container, obj), bool(_pop_etag(dict(environ)))


def _pop_target(environ: Environ, path: ClientPath) -> tuple[str, str, str]:
    """Removes the target headers from the environ and returns (container, object, account). Raises _Refused."""
    text = environ.pop(environ_key(TARGET))
    given = environ.pop(environ_key(TARGET_ACCOUNT), "")
    try:
        account = text_of(unquote(given, encoding="latin-1")) if given else path.account or ""
        names = text_of(unquote(text, encoding="latin-1"))
    except BadRequest as error:
        raise _Refused(_text(HTTPStatus.PRECONDITION_FAILED, f"X-Symlink-Target: {error.reason}")) from None
    container, slash, obj = names.partition("/")
    if not (container and slash and obj):
        why = "X-Symlink-Target must name an object as container/object"
        raise _Refused(page(HTTPStatus.PRECONDITION_FAILED, why))
    if not account or "/" in account:
        why = "X-Symlink-Target-Account must be the name of an account, without a slash."
        raise _Refused(page(HTTPStatus.PRECONDITION_FAILED, why))
    if (account, container, obj) == (path.account, path.container, path.obj):
        raise _Refused(bad_request("Symlink cannot target itself"))
    return container, obj, account


def _pop_etag(environ: Environ) -> str:
    etag: str = environ.pop(environ_key(TARGET_ETAG), "")
    return etag.strip().strip('"')


def _may_redirect(environ: Environ, link: SymlinkTarget, response: SubResponse) -> bool:
    """Returns whether a POST may go on to the target. Clients follow a 307 unasked, and a POST can set an expiry."""
    if keys.S3_REQUEST in environ:
        return True  # No client sees this 307.
    return permits(response.headers.get(DELETES, ""), Scope(link.account, link.container, link.obj))


def _check_limits(environ: Environ, limits: str, target: Scope) -> None:
    """Raises _Refused unless the writers of all references on the way were allowed to read the target."""
    if TRAIL in environ:
        environ[TRAIL].append(target)
    if not permits(combined(environ.get(LIMITS), limits), target):
        raise _Refused(_text(HTTPStatus.FORBIDDEN, BEYOND_LIMITS))


def show_target(row: Row, version: str, account: str) -> None:
    """Converts the listing row of a link to the form that clients see."""
    found = pop_parameters(row, _ROW_PARAMETERS)
    if "symlink_target" not in found:
        return
    owner = found.get("symlink_target_account") or quoted(account)
    row["symlink_path"] = f"/{version}/{owner}/{found['symlink_target']}"
    if "symlink_target_etag" in found:
        row["symlink_etag"] = found["symlink_target_etag"]
    if found.get("symlink_target_bytes", "").isdigit():
        row["symlink_bytes"] = int(found["symlink_target_bytes"])


def _is_link(headers: list[tuple[str, str]]) -> bool:
    """Returns whether a response is for a symlink."""
    return header_in(headers, SYS_TARGET) is not None


def _link_headers(response: SubResponse) -> list[tuple[str, str]]:
    """Returns the headers of a link itself, with its target under the names that a PUT accepts."""
    found = []
    for name, value in response.header_list:
        lower = name.lower()
        if lower == "content-type":
            value = value.partition(";swift_bytes=")[0]
        if lower not in SHOWN_HEADERS:
            found.append((name, value))
    headers = response.headers
    return [*found, *((shown.title(), headers[stored]) for stored, shown in SHOWN_HEADERS.items() if stored in headers)]


def _next_hop(hop: Environ, link: SymlinkTarget, next_path: str) -> Environ:
    """Returns the request for the next hop. A pre-authorization for the link's path does not extend to the target."""
    child = {**hop, "PATH_INFO": wsgi_of(next_path)}
    for key in (keys.AUTHORIZE_OVERRIDE, keys.ACL, keys.PATH, "HTTP_X_BACKEND_STORAGE_POLICY_INDEX"):
        child.pop(key, None)
    if link.container and link.obj:
        keep_plain_read(child)  # A version id in the request named a version of the link, not of its target.
    child.setdefault(keys.SOURCE, SOURCE)
    return child


def _static_problem(response: SubResponse, link: SymlinkTarget) -> str:
    """Returns the reason why the target of a static link does not match, or ''.

    A response without an ETag, such as a denial, is not a mismatch.
    """
    headers = response.headers
    if not link.etag or "etag" not in headers:
        return ""
    found = _effective_etag(headers)
    return "" if found == link.etag else f"Object Etag {found} does not match X-Symlink-Target-Etag header {link.etag}"


def _effective_etag(headers: dict[str, str]) -> str:
    """Returns the ETag that a static link to this object must name. For a static link, that is its target's ETag."""
    return headers.get(SYS_ETAG) or headers.get(TARGET_ETAG) or headers.get("etag", "").strip('"')


def _text(status: int, why: str, headers: dict[str, str] | None = None) -> Response:
    return Response(status, {"content-type": "text/plain", **(headers or {})}, why.encode("utf-8", "replace"))


@reads(SymlinkSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Symlink]:
    settings = settings_for(SymlinkSettings, global_conf, local_conf)
    capabilities.register("symlink", symloop_max=settings.symloop_max, static_links=True)
    return lambda app: Symlink(app, settings)
