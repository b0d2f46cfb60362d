"""Storing an object a second time, under another name, exactly as it is: data, metadata, links and manifests.

What is read is checked against its ETag by the server that stores it, so a copy is confirmed before anybody removes or
replaces the original.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from urllib.parse import urlencode

from objstore.core.conditional import OF_WRITES
from objstore.core.headers import environ_key
from objstore.core.names import ClientPath, wsgi_of
from objstore.core.row_etag import joined
from objstore.http import environ as keys
from objstore.http.environ import Environ, WSGIApp
from objstore.http.hooks import BeforeCommit
from objstore.http.listing_rows import LISTING_BYTES_MAX, Row
from objstore.http.response import Response, page
from objstore.http.status import HTTPStatus
from objstore.http.subrequest import BytesInput, IteratorInput, SubResponse, call, child_environ
from objstore.middleware.listing_rows import is_json_listing
from objstore.middleware.symlink import LINK_HEADERS, OVERRIDE_ETAG, row_etags_of, store_link
from objstore.middleware.versioning.names import NULL_MARK, NULL_PARAMETER
from objstore.wire.object_read import ETAG_IS_AT
from objstore.wire.request import ALLOW_RESERVED

SOURCE = "VW"
_CONDITIONS = tuple(environ_key(name) for name in OF_WRITES)
_ETAG_IS_AT = environ_key(ETAG_IS_AT)
_OF_THE_ANSWER = frozenset(
    {
        "accept-ranges", "content-length", "content-location", "content-range", "content-type", "date", "etag",
        "last-modified", "x-timestamp", "x-trans-id", "x-openstack-request-id", "x-put-timestamp",
        "x-object-sysmeta-objstore-crc32c", *LINK_HEADERS,
    }
)  # fmt: skip
_OF_CONDITIONS = {
    HTTPStatus.NOT_MODIFIED: HTTPStatus.PRECONDITION_FAILED,
    HTTPStatus.PRECONDITION_FAILED: HTTPStatus.PRECONDITION_FAILED,
    # A link is there, to what the client may not read.
    HTTPStatus.UNAUTHORIZED: HTTPStatus.FORBIDDEN,
    HTTPStatus.FORBIDDEN: HTTPStatus.FORBIDDEN,
}
"""The answer to a write, by the status of the read that its conditions went with."""
_PAGES_AT_MOST = 1000
_META_BYTES_MAX = 1 << 16


class Unlisted(Exception):
    """What a container holds could not be found out, or not all of it."""


def internal(environ: Environ, method: str, path: str, query: str = "", **headers: str) -> Environ:
    """A request of the system's own, authorized, to any name; a header x_timestamp=… is X-Timestamp. path: WSGI."""
    named = {name.replace("_", "-"): value for name, value in headers.items()}
    child = child_environ(
        environ, method, path, source=SOURCE, query=query, headers={ALLOW_RESERVED: "true", **named}, authorized=True
    )
    if method in ("PUT", "POST", "DELETE"):
        child["CONTENT_LENGTH"] = "0"
    return child


def read_current(app: WSGIApp, environ: Environ, path: str, method: str = "GET") -> SubResponse:
    """The newest object of a name; of a link the link itself."""
    return call(app, internal(environ, method, path, "symlink=get", x_newest="true"))


def with_guard(app: WSGIApp, environ: Environ, *, is_linked: bool) -> Environ:
    """A client's write whose conditions are asked by a read of what is current. is_linked: that may lie elsewhere, with
    a link in its place; otherwise a link is an object like others."""
    conditions = {key: environ[key] for key in _CONDITIONS if key in environ}
    if not conditions:
        return environ
    asked = {key: environ[key] for key in (*conditions, _ETAG_IS_AT) if key in environ}
    others: BeforeCommit | None = environ.get(keys.CONDITION)

    def refusal() -> Response | None:
        query = "" if is_linked else "symlink=get"
        answer = call(app, internal(environ, "HEAD", environ["PATH_INFO"], query, x_newest="true") | asked)
        answer.discard()
        if answer.is_success or answer.status == HTTPStatus.NOT_FOUND:
            return None if others is None else others()
        return page(_OF_CONDITIONS.get(answer.status, HTTPStatus.SERVICE_UNAVAILABLE))

    return {key: value for key, value in environ.items() if key not in conditions} | {keys.CONDITION: refusal}


def store(
    app: WSGIApp,
    environ: Environ,
    found: SubResponse,
    path: str,
    *,
    expires: bool = True,
    is_null: bool = False,
    **headers: str,
) -> SubResponse:
    """PUT what a GET (read_current) has found at `path`, and close it. The answer is read to its end. expires: the copy
    goes when the original would have gone. is_null: it is the null version to S3."""
    try:
        put = internal(environ, "PUT", path, **headers)
        carry(put, found)
        if not expires:
            put.pop("HTTP_X_DELETE_AT", None)
        if is_null:
            mark_null(put, found.headers.get("etag", "").strip('"'))
        answer = call(app, put)
        answer.discard()
        return answer
    finally:
        found.close()


def mark_null(put: Environ, etag: str) -> None:
    """Make what a PUT stores the null version to S3. etag: of the body."""
    row = environ_key(OVERRIDE_ETAG)
    put[environ_key(NULL_MARK)] = "true"
    put[row] = joined(put.get(row) or etag, [(NULL_PARAMETER, "true")])


def carry(put: Environ, found: SubResponse) -> None:
    """Give a PUT's environ the body and everything that says what the object is."""
    headers = found.headers
    for name, value in headers.items():
        if name not in _OF_THE_ANSWER and not name.startswith("x-backend-"):
            put.setdefault(environ_key(name), value)
    type_, separator, parameter = headers.get("content-type", "").partition(";swift_")
    put["CONTENT_TYPE"] = type_
    if separator:
        put[keys.CONTENT_TYPE_PARAMETERS] = separator + parameter
    link = {stored: headers[shown] for shown, stored in LINK_HEADERS.items() if shown in headers}
    if link:
        store_link(put, link, row_etags_of(headers))
    length = int(headers.get("content-length", "0"))
    put["CONTENT_LENGTH"] = str(length)
    put["wsgi.input"] = IteratorInput(found.body, length) if length else BytesInput()
    # It was let in once, perhaps by S3, which takes longer values than the cluster's limit.
    put[keys.META_VALUE_LENGTH] = _META_BYTES_MAX
    put["HTTP_ETAG"] = headers.get("etag", "").strip('"')


def listed(
    app: WSGIApp,
    environ: Environ,
    path: ClientPath,
    container: str,
    prefix: str,
    *,
    reverse: bool = False,
    page_rows: int = 0,
) -> Iterator[Row]:
    """Rows of the objects in a container of the same account whose names begin so; none when it is not there.
    page_rows: how many are asked for at once, 0 for as many as the server gives. Raises Unlisted."""
    place = wsgi_of(f"/{path.version}/{path.account}/{container}")
    query = {"format": "json", "prefix": prefix, "reverse": str(reverse).lower()}
    if page_rows:
        query["limit"] = str(page_rows)
    for _ in range(_PAGES_AT_MOST):
        answer = call(app, internal(environ, "GET", place, urlencode(query, errors="surrogateescape")))
        if answer.status in (HTTPStatus.NOT_FOUND, HTTPStatus.NO_CONTENT):
            answer.discard()
            return
        if not is_json_listing(answer):
            answer.close()
            raise Unlisted(answer.status_line)
        rows = [row for row in json.loads(answer.read(LISTING_BYTES_MAX)) if "name" in row]
        if not rows:
            return
        yield from rows
        query["marker"] = rows[-1]["name"]
    raise Unlisted(f"more than {_PAGES_AT_MOST} pages")
