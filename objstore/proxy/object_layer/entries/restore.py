"""Restores a version by adding it again as the latest entry (../restores.py).

The Swift API's plain PUT ?version-id adds nothing if the version is the latest entry already.
"""

from contextlib import closing
from functools import partial
from http import HTTPStatus

from objstore.backend.consistency.conflicts import (
    REREADS,
)
from objstore.core.bucket_replication.rules import REPLICATION
from objstore.core.entries import HIDDEN, SHOWN_HIDDEN
from objstore.core.names import ClientPath
from objstore.core.object_lock import LOCK
from objstore.core.timestamp import Timestamp
from objstore.core.undo import IF_LATEST, MADE_PRIVATE
from objstore.core.uploads import UPLOAD_ID
from objstore.core.version_names import VERSION_ID, is_deleted
from objstore.core.wire.object_read import CHANGED
from objstore.http.wsgi.environ import EntryTerms
from objstore.http.wsgi.response import HTML, Response, page
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter.copies import RestoredVersion
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable, contended
from objstore.proxy.adapter.order import Correcting
from objstore.proxy.adapter.request import ObjectRequest, RestoreTerms
from objstore.proxy.adapter.shared_bodies import SHOWN_BODY_OF
from objstore.proxy.adapter.store import Applied, Conflicted
from objstore.proxy.adapter.terms import WriteTerms
from objstore.proxy.object_layer.entries import sharing
from objstore.proxy.object_layer.entries.key import SHOWN_ID, KeyEntries
from objstore.proxy.object_layer.restore_terms import check_quotas
from objstore.proxy.object_layer.restores import (
    CHANGED_SINCE,
    authorized_source,
    may_share_body,
    no_version,
    with_parts,
)
from objstore.proxy.object_layer.upload_copy import UploadCopy

_SHARING_ATTEMPTS = 5


def with_latest_condition(key: KeyEntries, request: ObjectRequest) -> None:
    """Gives a write the condition of its parameter IF_LATEST."""

    def check() -> None:
        if key.latest_id() != expected:
            raise OperationRefused(page(HTTPStatus.PRECONDITION_FAILED, CHANGED_SINCE))

    if (expected := request.parameter(IF_LATEST)) is not None:
        request.add_terms(WriteTerms(check))


def add_again(key: KeyEntries, request: ObjectRequest) -> SubResponse:
    """Executes a PUT that names a version."""
    source = authorized_source(request, key.name_of)
    if _may_keep_id(request) and (response := _made_current(key, request, source)) is not None:
        return response
    check_quotas(request)
    with_latest_condition(key, request)
    request.check_condition()
    name, found = key.find(source)
    if request.restore_terms is None or not found.is_there:
        raise no_version()
    add = partial(_add, key, request, name, source, request.restore_terms)
    return with_parts(key.store, request, found.headers, add)


def _may_keep_id(request: ObjectRequest) -> bool:
    """Returns whether a restore asks for nothing that only the write of a new version can do."""
    is_plain = not (request.adds_again or request.sets_expiry or request.is_s3 or request.header(LOCK))
    return is_plain and request.restore_terms is not None


def _made_current(key: KeyEntries, request: ObjectRequest, at: Timestamp) -> SubResponse | None:
    """Makes the latest entry current if it is hidden. Returns None if the version must be added again instead."""
    name, found = key.name_of(at), key.stored(at)
    content_type = found.headers.get("content-type", "")
    if not found.is_there or is_deleted(content_type) or "x-delete-at" in found.headers:
        return None
    request.check_condition()
    # Replication and snapshots do not record that an entry is shown again, but they do record a new one.
    is_recorded = REPLICATION in request.info.sysmeta or request.info.has_snapshots
    if SHOWN_HIDDEN in found.headers and not is_recorded and key.latest_id() == at.normal:
        key.store.touch(name, found, renews_row=True, more={HIDDEN: "", "content-type": content_type})
    if key.current_id() != at.normal:
        return None
    headers = {"last-modified": at.http_date, CHANGED: found.changed.internal, VERSION_ID: at.normal}
    headers |= {"content-type": HTML, "etag": found.headers.get("etag", "").strip('"')}
    return request.respond(Response(HTTPStatus.CREATED, headers))


def _add(
    key: KeyEntries,
    request: ObjectRequest,
    name: ClientPath,
    source: Timestamp,
    terms: RestoreTerms,
    parts: UploadCopy | None,
) -> SubResponse:
    store, taken = key.store, source
    for attempt in range(REREADS):
        is_there, headers, response = store.open(name)
        with closing(response):
            if not is_there or is_deleted(headers.get("content-type", "")):
                raise no_version()
            holder = at = None
            # The null entry can be replaced. After some attempts, a copy ends the race with other writes for an id.
            if may_share_body(store, request, headers) and name == key.name_of(source) and attempt < _SHARING_ATTEMPTS:
                holder = Timestamp.parse(headers.get(SHOWN_BODY_OF, source.normal))
                at = store.next_id(taken, 0.02 * attempt)
                if not sharing.announce(key, holder, at):
                    holder = at = None
            body = parts.manifest(response) if parts else response
            content = RestoredVersion(body, source, holder, terms)
            result = store.write(key.path, content, terms=WriteTerms(entry=EntryTerms(id=at, is_version=True)))
        if isinstance(result, Applied):
            return _confirmed(key, request, name, result.response, uses_parts=UPLOAD_ID in headers and parts is None)
        if not isinstance(result, Conflicted) or result.taken_until is None:
            return result.response
        taken = max(at or taken, result.taken_until)
    raise contended()


def _confirmed(
    key: KeyEntries, request: ObjectRequest, source: ClientPath, written: SubResponse, *, uses_parts: bool
) -> SubResponse:
    at = Timestamp.parse(written.headers[SHOWN_ID])
    # The deletion of a manifest looks for other users of its parts afterwards, so a read is enough for that.
    if uses_parts and not key.store.head(source).is_there:
        key.store.delete(key.name_of(at), Correcting(at), WriteTerms(rolls_back=True))
        raise StoreUnavailable("The version was deleted while it was being restored.")
    headers = {"last-modified": at.http_date, CHANGED: at.internal, VERSION_ID: at.normal}
    if not request.adds_again:
        headers |= {"content-type": HTML, "etag": key.stored(at).headers.get("etag", "").strip('"')}
    if request.restore_terms is not None and request.restore_terms.is_private:
        headers[MADE_PRIVATE] = "true"
    return request.respond(Response(HTTPStatus.CREATED, headers))
