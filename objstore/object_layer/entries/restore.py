"""Restores a version by adding it again as the latest entry.

The new version shares the old one's body (sharing.py), or the parts of its manifest (object_layer/parts.py), unless the
terms of the restore (versions/restore_terms.py) need another encryption.
"""

from __future__ import annotations

from contextlib import closing
from functools import partial
from http import HTTPStatus

from objstore.core.names import ClientPath
from objstore.core.timestamp import Timestamp
from objstore.core.undo import IF_LATEST, MADE_PRIVATE
from objstore.core.uploads import UPLOAD_ID
from objstore.core.version_names import ID_TAKEN, VERSION_ID, is_deleted
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import ENTRY_TERMS, EntryTerms
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.http.wsgi.query import parameter
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.copies import RestoredVersion
from objstore.object_access.errors import OperationRefused, StoreUnavailable, contended
from objstore.object_access.order import Correcting
from objstore.object_access.request import ObjectRequest, RestoreTerms, redirected_to
from objstore.object_access.shared_bodies import SHOWN_BODY_OF
from objstore.object_layer.entries import sharing
from objstore.object_layer.entries.key import SHOWN_ID, KeyEntries
from objstore.object_layer.restore_terms import check_quotas
from objstore.object_layer.upload_copy import UploadCopy
from objstore.object_layer.versions.restore import (
    CHANGED_SINCE,
    authorized_source,
    may_share_body,
    no_version,
    with_parts,
)
from objstore.wire.consistency.times import timestamp_in
from objstore.wire.object_read import CHANGED

_ATTEMPTS = 10
_EXPIRY_KEYS = ("HTTP_X_DELETE_AT", "HTTP_X_DELETE_AFTER")


def with_latest_condition(key: KeyEntries, request: ObjectRequest) -> None:
    """Gives a write the condition of its parameter IF_LATEST."""
    expected = parameter(request.environ, IF_LATEST) if request.environ.get("QUERY_STRING") else None
    if expected is None:
        return
    others: BeforeCommit = request.environ.get(keys.CONDITION) or (lambda: None)

    def refusal() -> Response | None:
        try:
            return others() if key.latest_id() == expected else page(HTTPStatus.PRECONDITION_FAILED, CHANGED_SINCE)
        except OperationRefused as refused:
            return refused.response

    request.environ[keys.CONDITION] = refusal


def add_again(key: KeyEntries, request: ObjectRequest) -> SubResponse:
    """Executes a PUT that names a version."""
    source = authorized_source(request, lambda at: redirected_to(key.environ, key.name_of(at)))
    check_quotas(request)
    with_latest_condition(key, request)
    if keys.CONDITION in request.environ and (refused := request.environ[keys.CONDITION]()) is not None:
        raise OperationRefused(refused)
    name, found = key.find(source)
    if request.restore_terms is None or not found.is_there:
        raise no_version()
    add = partial(_add, key, request, name, source, request.restore_terms)
    return with_parts(key.store, request, found.headers, add)


def _add(
    key: KeyEntries,
    request: ObjectRequest,
    name: ClientPath,
    source: Timestamp,
    terms: RestoreTerms,
    parts: UploadCopy | None,
) -> SubResponse:
    store, environ, taken = key.store, key.environ, source
    for attempt in range(_ATTEMPTS):
        is_there, headers, response = store.open(environ, name)
        with closing(response):
            if not is_there or is_deleted(headers.get("content-type", "")):
                raise no_version()
            holder = at = None
            # The null entry can be replaced. After some attempts, a copy ends the race with other writes for an id.
            if may_share_body(store, request, headers) and name == key.name_of(source) and attempt < _ATTEMPTS // 2:
                holder, at = (
                    Timestamp.parse(headers.get(SHOWN_BODY_OF, source.normal)),
                    store.next_id(taken, 0.02 * attempt),
                )
                if not sharing.announce(key, holder, at):
                    holder = at = None
            content = RestoredVersion(parts.manifest(response) if parts else response, source, holder, terms)
            put = content.request(environ, key.path) | {ENTRY_TERMS: EntryTerms(id=at, is_version=True)}
            put |= {name: environ[name] for name in (keys.CONDITION, *_EXPIRY_KEYS) if name in environ}
            written = store.forward(put)
        if ID_TAKEN not in written.headers:
            return _confirmed(key, request, name, written, uses_parts=UPLOAD_ID in headers and parts is None)
        written.discard()
        taken = max(at or taken, timestamp_in(written.headers, CHANGED))
    raise contended()


def _confirmed(
    key: KeyEntries, request: ObjectRequest, source: ClientPath, written: SubResponse, *, uses_parts: bool
) -> SubResponse:
    if written.status != HTTPStatus.CREATED:
        return written
    written.discard()
    at = Timestamp.parse(written.headers[SHOWN_ID])
    # The deletion of a manifest looks for other users of its parts afterwards, so a read is enough for that.
    if uses_parts and not key.store.head(key.environ, source).is_there:
        key.store.delete(key.environ, key.name_of(at), Correcting(at), rolls_back=True)
        raise StoreUnavailable("The version was deleted while it was being restored.")
    headers = {"last-modified": at.http_date, CHANGED: at.internal, VERSION_ID: at.normal}
    if not request.adds_again:
        headers["etag"] = key.stored(at).headers.get("etag", "").strip('"')
    if request.restore_terms is not None and request.restore_terms.is_private:
        headers[MADE_PRIVATE] = "true"
    return request.respond(Response(HTTPStatus.CREATED, headers))
