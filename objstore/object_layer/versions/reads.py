"""GET and HEAD in a versioned container."""

from contextlib import suppress
from urllib.parse import unquote

from objstore.core.http.headers import is_true
from objstore.core.imported_ids import IMPORTED_ID, imported_header
from objstore.core.names import ClientPath, text_of
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import (
    NULL,
    NULL_MARK,
    VERSION_ID,
    VERSION_LINK,
    is_deleted,
    parse_id,
    parse_version_name,
    with_id,
)
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import page
from objstore.http.wsgi.subrequest import SubResponse, call
from objstore.object_access.errors import StoreUnavailable, contended
from objstore.object_access.links import ALLOW_RESERVED, LOOP_EXTEND, VERSION_PATH, SymlinkTarget, as_stored
from objstore.object_access.request import ObjectRequest, at_version, version_of
from objstore.object_access.store import ObjectStore
from objstore.object_access.subrequests import with_version
from objstore.object_layer.versions import promotion
from objstore.object_layer.versions.key import KeyVersions

_READ_ATTEMPTS = 5
"""How often a read follows the link while other requests remove the versions that it points to."""
_OBJECT_STATUSES = frozenset(
    {
        HTTPStatus.OK,
        HTTPStatus.PARTIAL_CONTENT,
        HTTPStatus.NOT_MODIFIED,
        HTTPStatus.NOT_FOUND,
        HTTPStatus.PRECONDITION_FAILED,
        HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE,
    }
)
_WITHOUT_CONTENT = (HTTPStatus.NOT_MODIFIED, HTTPStatus.PRECONDITION_FAILED, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE)


def get(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    key, version_id = KeyVersions(store, request.environ, request.path), request.version_id
    if not request.is_s3:
        at = parse_id(version_id) if version_id else None
        return _current(key, version_id) if at is None else _version(key, at, version_id)
    if version_id:
        at, is_plain = key.locate(version_id, request.info.read_acl)
        response = _current(key, NULL) if is_plain else _version(key, at, version_id)
        is_marker = response.status == HTTPStatus.NOT_FOUND and is_deleted(response.headers.get("content-type", ""))
        return with_version(response, version_id, is_marker=is_marker)
    response = _current(key, "")
    if response.status != HTTPStatus.NOT_FOUND:
        return with_version(response, NULL) if is_true(response.headers.get(NULL_MARK)) else response
    with suppress(StoreUnavailable):  # The response is 404 whether or not a delete marker can be found.
        if (newest := key.newest()) is not None and newest.is_marker:
            response.header_list += [(IMPORTED_ID, newest.imported_id)] if newest.imported_id else []
            return with_version(response, newest.id, is_marker=True)
    return with_version(response, "")


def _current(key: KeyVersions, version_id: str) -> SubResponse:
    """Reads the object under its own name. With the id `null`, a link to a version counts as missing."""
    response, found = _followed(key)
    if version_id and found is not None:
        response.close()
        return call(page(HTTPStatus.NOT_FOUND, "", {VERSION_ID: NULL}), key.environ)
    if response.status not in _OBJECT_STATUSES:
        return response
    return SubResponse(response.status_line, _client_headers(response, key.path, found), response.body)


def _followed(key: KeyVersions) -> tuple[SubResponse, str | None]:
    """Reads the object, and returns the id of the version that its link points to."""
    for _ in range(_READ_ATTEMPTS):
        response = key.store.forward(key.environ)
        found = _linked_id(response.headers, key.path)
        if found is None or response.status != HTTPStatus.NOT_FOUND:
            return response, found
        response.body = (response.read(65536),)
        if not key.is_removed(Timestamp.parse(found)):
            return response, found
        # The version was deleted after the link was read, or its deletion has not corrected the link yet.
        promotion.after_removal(key, Timestamp.parse(found))
    raise contended()


def _version(key: KeyVersions, at: Timestamp, version_id: str) -> SubResponse:
    response = key.store.forward(at_version(key.environ, key.path, at))
    stored = response.headers
    is_marker = response.is_success and is_deleted(stored.get("content-type", ""))
    if response.status in _WITHOUT_CONTENT:  # A marker has no range, and meets no condition.
        stored = key.store.head(key.environ, version_of(key.path, at)).headers
        is_marker = is_deleted(stored.get("content-type", ""))
    if is_marker:
        response.close()
        shown = {"content-type": stored["content-type"], VERSION_ID: version_id, **imported_header(stored)}
        return call(page(HTTPStatus.NOT_FOUND, "", shown), key.environ)
    is_found = response.is_success or response.status in (HTTPStatus.NOT_MODIFIED, HTTPStatus.PRECONDITION_FAILED)
    return with_version(response, version_id if is_found else "")  # This also drops the id of a symlink's target.


def _linked_id(headers: dict[str, str], path: ClientPath) -> str | None:
    """Returns the id of the version that a response is for, or None if the object is not a link to a version."""
    followed = headers.get(VERSION_PATH)
    if followed is None:
        link = SymlinkTarget.of(as_stored(headers), path)
        if link is None or not link.is_own_version(path):
            return None
        name = link.obj
    else:
        name = text_of(unquote(followed, encoding="latin-1"))
    found = parse_version_name(name)
    return found[1] if found is not None else None


def _client_headers(response: SubResponse, path: ClientPath, version_id: str | None) -> list[tuple[str, str]]:
    """Returns the headers for the client, with the version id and without the version's storage location."""
    found = []
    for name, value in response.header_list:
        lower = name.lower()
        if name == VERSION_ID or lower in (VERSION_PATH, VERSION_LINK, LOOP_EXTEND, ALLOW_RESERVED):
            continue
        if version_id is not None and lower == "x-symlink-target":
            value = with_id(f"{path.container}/{path.obj}", version_id)
        found.append((name, value))
    return [*found, (VERSION_ID, version_id or NULL)]
