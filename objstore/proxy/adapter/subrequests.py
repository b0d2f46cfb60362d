"""The requests with which the object layer reaches the rest of the pipeline, where encryption and the proxy are."""

from collections.abc import Iterator, Mapping
from urllib.parse import urlencode

from objstore.core.http.headers import environ_key
from objstore.core.names import ClientPath, wsgi_of
from objstore.core.version_names import VERSION_ID
from objstore.core.wire.object_read import OPEN_EXPIRED
from objstore.core.wire.request import ALLOW_RESERVED
from objstore.core.wire.seals import SEAL
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import DELETE_MARKER, Environ, WSGIApp
from objstore.http.wsgi.listing_rows import Row, is_json_listing, rows_of
from objstore.http.wsgi.subrequest import SubResponse, call, child_environ
from objstore.proxy.adapter.errors import StoreUnavailable

SOURCE = "VW"
_ALLOW_RESERVED_KEY = environ_key(ALLOW_RESERVED)
_SEAL_KEY = "objstore.listed_seal"


def internal_environ(environ: Environ, method: str, path: str, query: str = "", **headers: str) -> Environ:
    """Returns a pre-authorized system request, which may use reserved names.

    path: A WSGI string.
    headers: Request headers, with underscores for hyphens. For example, x_timestamp sets X-Timestamp.
    """
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    child = child_environ(
        environ, method, path, source=SOURCE, query=query, headers={ALLOW_RESERVED: "true", **named}, authorized=True
    )
    child[keys.KEEPS_ENCRYPTION] = True
    if method in ("PUT", "POST", "DELETE"):
        child["CONTENT_LENGTH"] = "0"
    return child


def read_current(
    app: WSGIApp, environ: Environ, path: str, method: str = "GET", *, if_expired: bool = False
) -> SubResponse:
    """Reads the newest copy of an object, without following a symlink. `if_expired` also finds one that has expired."""
    opened = {OPEN_EXPIRED: "true"} if if_expired else {}
    return call(app, internal_environ(environ, method, path, "symlink=get", x_newest="true", **opened))


def redirected(environ: Environ, target: ClientPath, *, is_authorized: bool) -> Environ:
    """Returns the client's request, redirected to another name, which may be reserved."""
    child = {**environ, "PATH_INFO": path_of(target), keys.SOURCE: SOURCE, _ALLOW_RESERVED_KEY: "true"}
    for key in (keys.PATH, keys.ACL, keys.AUTHORIZE_OVERRIDE):
        child.pop(key, None)
    if is_authorized:
        child[keys.AUTHORIZE_OVERRIDE] = True
    return child


def path_of(name: ClientPath) -> str:
    """Returns the path of a container or an object, as a WSGI string."""
    container = f"/{name.version}/{name.account}/{name.container}"
    return wsgi_of(container if name.obj is None else f"{container}/{name.obj}")


def list_rows(
    app: WSGIApp,
    environ: Environ,
    path: ClientPath,
    container: str,
    prefix: str,
    *,
    marker: str = "",
    delimiter: str = "",
    reverse: bool = False,
    page_rows: int = 0,
    more: Mapping[str, str] | None = None,
) -> Iterator[Row]:
    """Yields the rows with a prefix from a container in the same account. A missing container has no rows.

    page_rows: The number of rows to request at a time, or 0 for the server's limit. With 0, the end of the listing
    is only known from an empty page, which costs another request.

    more: Further parameters.
    Raises StoreUnavailable.
    """
    query = {"prefix": prefix, "marker": marker, "reverse": str(reverse).lower(), **(more or {})}
    query |= {name: str(value) for name, value in (("limit", page_rows), ("delimiter", delimiter)) if value}
    while True:
        rows = list_page(app, environ, path._replace(container=container), query)
        yield from rows
        if len(rows) < max(page_rows, 1):
            return
        if (last := rows[-1].get("name") or rows[-1]["subdir"]) == query["marker"]:
            raise StoreUnavailable("The listing does not advance.")
        query["marker"] = last


def with_seal(environ: Environ, seal: int) -> Environ:
    """Returns a request for which list_page() reads a replica with this seal instead of a quorum, unless it is 0."""
    return {**environ, _SEAL_KEY: seal} if seal else environ


def list_page(app: WSGIApp, environ: Environ, container: ClientPath, query: Mapping[str, str]) -> list[Row]:
    """Returns one page of a listing. A missing container has no rows. Raises StoreUnavailable."""
    text = urlencode({**query, "format": "json"}, errors="surrogateescape")
    sealed = {SEAL: str(environ[_SEAL_KEY])} if _SEAL_KEY in environ else {}
    response = call(app, internal_environ(environ, "GET", path_of(container._replace(obj=None)), text, **sealed))
    if is_json_listing(response):
        return rows_of(response)
    response.discard()
    if response.status in (HTTPStatus.NOT_FOUND, HTTPStatus.NO_CONTENT):
        return []
    raise StoreUnavailable("The objects could not be listed.")


def with_version(response: SubResponse, version_id: str, *, is_marker: bool = False) -> SubResponse:
    """Returns the response with this version id ('' for none), and with the delete marker flag that S3 reports."""
    headers = [pair for pair in response.header_list if pair[0] != VERSION_ID]
    if version_id:
        headers.append((VERSION_ID, version_id))
    if is_marker:
        headers.append((DELETE_MARKER, "true"))
    return SubResponse(response.status_line, headers, response.body)


def as_marker(response: SubResponse) -> SubResponse:
    """Adds the flag by which S3 reports a delete marker."""
    response.header_list.append((keys.DELETE_MARKER, "true"))
    return response
