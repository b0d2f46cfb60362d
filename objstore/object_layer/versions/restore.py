"""Restores a version by adding it again as the newest one, and lists what a restore of a bucket would change.

Unlike a link that is moved back, a new version leaves the history of its key as it was. It shares the old version's
body (sharing.py), or the parts of its manifest (object_layer/parts.py).

The functions raise OperationRefused or BadRequest.
"""

from __future__ import annotations

from contextlib import closing
from dataclasses import dataclass
from functools import partial

from objstore.core.errors import BadRequest
from objstore.core.http.headers import environ_key
from objstore.core.names import ClientPath
from objstore.core.object_lock import LOCK_KEY, check_lockable
from objstore.core.row_etag import joined, split
from objstore.core.timestamp import Timestamp
from objstore.core.undo import BODY_OF_PARAMETER, CHANGES, IF_LATEST, RESTORED_PARAMETER, TRASH
from objstore.core.version_names import NULL, NULL_MARK, NULL_PARAMETER, NULL_WRITTEN, VERSION_ID, is_deleted
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.http.wsgi.listing_rows import Row
from objstore.http.wsgi.query import parameter
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import BytesInput, SubResponse
from objstore.object_layer.contents import ExactCopy
from objstore.object_layer.errors import OperationRefused, StoreUnavailable
from objstore.object_layer.links import OVERRIDE_ETAG
from objstore.object_layer.order import Committing
from objstore.object_layer.request import ObjectRequest, is_enabled, version_of
from objstore.object_layer.shared_bodies import BODY_OF, OF_BODY, SHOWN_BODY_OF
from objstore.object_layer.store import Applied, InDoubt, ObjectStore, Refused, WriteResult
from objstore.object_layer.versions import past, sharing
from objstore.object_layer.versions.commit import commit, new_id, roll_back
from objstore.object_layer.versions.history import KeyHistory, ListedVersion
from objstore.object_layer.versions.key import KeyVersions
from objstore.wire.object_read import CHANGED

_NONE = "none"
"""The `latest` of a key without versions."""
_REFERENCES = ("x-static-large-object", "x-object-manifest")
_ROW_KEY = environ_key(OVERRIDE_ETAG)
_CHANGED_SINCE = "The object has changed since the restore was planned."


def list_changes(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Executes the GET of a bucket with the parameters AT and CHANGES."""
    at, is_trash = past.time_of(store, request), parameter(request.environ, CHANGES) == TRASH
    return past.listing(store, request, at, _last_loss if is_trash else partial(_change, at))


def _change(at: Timestamp, history: KeyHistory) -> Row | None:
    """Returns the row of a key whose current version is not the one that it had at a time, nor a restore of that."""
    wanted, current = history.version_at(at), history.current
    if wanted is None:
        return _row(history, "delete", current) if current is not None else None
    if history.shows(wanted):
        return None
    return _row(history, "revert" if history.current_id else "undelete", wanted)


def _last_loss(history: KeyHistory) -> Row | None:
    """Returns the row of a key's newest version that has been deleted or overwritten, and is not current again."""
    successor = None
    for version in history.versions:
        if not version.is_marker and not history.shows(version):
            row = _row(history, "revert" if history.current_id else "undelete", version)
            return row | {"lost": Timestamp.parse(successor.written).isoformat} if successor else row
        successor = version
    return None


def _row(history: KeyHistory, action: str, version: ListedVersion) -> Row:
    latest = history.current_id or (history.versions[0].id if history.versions else _NONE)
    return past.listed_row(history, version) | {"action": action, "latest": latest}


def with_latest_condition(key: KeyVersions, request: ObjectRequest) -> None:
    """Gives an authorized write the condition of its parameter IF_LATEST, and refuses it if that fails already."""
    expected = parameter(request.environ, IF_LATEST)
    if expected is None:
        return
    seen = key.current()
    if seen.is_there:
        latest = seen.version.normal if seen.version is not None else NULL
    else:
        latest = row.at.normal if (row := key.newest()) is not None else _NONE
    if latest != expected:
        raise OperationRefused(page(HTTPStatus.PRECONDITION_FAILED, _CHANGED_SINCE))
    others: BeforeCommit = request.environ.get(keys.CONDITION) or (lambda: None)

    def refusal() -> Response | None:
        try:
            return others() if key.current() == seen else page(HTTPStatus.PRECONDITION_FAILED, _CHANGED_SINCE)
        except OperationRefused as refused:
            return refused.response

    request.environ[keys.CONDITION] = refusal


def add_again(key: KeyVersions, request: ObjectRequest, source: Timestamp) -> SubResponse:
    """Executes the PUT of a client who may write the key and read the version `source`."""
    if not is_enabled(request.info):
        raise BadRequest("A restore needs versioning to be enabled, so that it can be undone.")
    with_latest_condition(key, request)

    def link(at: Timestamp) -> WriteResult:
        if (version := key.stored(at)) is None:
            raise StoreUnavailable("The version was deleted before it became current.")
        return key.link(version, Committing(at, is_conditional=keys.CONDITION in key.environ))

    first = _store(key, source, new_id(key, key.current())[1])
    at, linked = commit(key, first, link, lambda _, later: _store(key, source, later))
    if isinstance(linked, InDoubt):
        return linked.response
    headers = {"last-modified": at.http_date, CHANGED: at.internal, VERSION_ID: at.normal}
    return request.respond(Response(HTTPStatus.CREATED, headers))


def _store(key: KeyVersions, source: Timestamp, wanted: Timestamp) -> Timestamp:
    """Stores the content of a version under a new id, and returns that."""
    store, environ = key.store, key.environ
    is_there, headers, response = store.open(environ, version_of(key.path, source))
    with closing(response):
        if not is_there or is_deleted(headers.get("content-type", "")):
            raise OperationRefused(page(HTTPStatus.NOT_FOUND, "The specified version does not exist."))
        if LOCK_KEY in environ:
            check_lockable(headers.get)
        has_body = headers.get("content-length") != "0" and not any(name in headers for name in _REFERENCES)
        is_shared = has_body and sharing.may_share(store, environ, key.path)
        holder = Timestamp.parse(headers.get(SHOWN_BODY_OF, source.normal)) if is_shared else source
        content = _Restored(response, source, holder if is_shared else None)
        at, result = store.add_version(environ, key.path, content, max(wanted, Timestamp(source.ticks + 1)))
    if not isinstance(result, Applied):
        raise result.as_error() if isinstance(result, Refused) else StoreUnavailable("The version was not stored.")
    is_kept = False
    try:
        # The deletion of a manifest looks for other users of its parts afterwards, so a read is enough for that.
        name = version_of(key.path, holder)
        is_kept = sharing.confirm_holder(store, environ, name) if is_shared else store.head(environ, name).is_there
    finally:
        if not is_kept:
            roll_back(key, at)
    if not is_kept:
        raise StoreUnavailable("The version was changed while it was being restored.")
    return at


@dataclass(frozen=True, slots=True)
class _Restored:
    """The version `source` as a new one. It has the request's lock, and the body of `holder` if that is given."""

    found: SubResponse
    source: Timestamp
    holder: Timestamp | None

    @property
    def is_repeatable(self) -> bool:
        return self.holder is not None

    def request(self, environ: Environ, name: ClientPath) -> Environ:
        put = ExactCopy(self.found, expires=False).request(environ, name)
        for key in (LOCK_KEY, environ_key(NULL_MARK), environ_key(NULL_WRITTEN)):
            put.pop(key, None)
        if LOCK_KEY in environ:
            put[LOCK_KEY] = environ[LOCK_KEY]
        etag, parameters = split(put.get(_ROW_KEY, ""))
        etag = etag or put["HTTP_ETAG"]
        parameters.pop(NULL_PARAMETER, None)
        parameters[RESTORED_PARAMETER] = self.source.normal
        if self.holder is not None:
            for key in ("HTTP_ETAG", *map(environ_key, OF_BODY)):
                put.pop(key, None)
            parameters[BODY_OF_PARAMETER] = put[environ_key(BODY_OF)] = self.holder.normal
            put[keys.CONTENT_TYPE_PARAMETERS] = f";swift_bytes={put['CONTENT_LENGTH']}"
            put |= {"CONTENT_LENGTH": "0", "wsgi.input": BytesInput()}
        put[_ROW_KEY] = joined(etag, parameters)
        return put
