"""Restores a version in Swift's format by adding it again (../restores.py). The functions raise OperationRefused."""

from collections.abc import Callable
from contextlib import closing
from functools import partial

from objstore.core.timestamp import Timestamp
from objstore.core.undo import IF_LATEST, MADE_PRIVATE
from objstore.core.version_names import VERSION_ID, is_deleted
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.http.wsgi.query import parameter
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.copies import RestoredVersion
from objstore.object_access.errors import OperationRefused, StoreUnavailable
from objstore.object_access.order import Committing
from objstore.object_access.request import ObjectRequest, RestoreTerms, version_of
from objstore.object_access.shared_bodies import SHOWN_BODY_OF
from objstore.object_access.store import Applied, InDoubt, Refused, WriteResult
from objstore.object_layer.restore_terms import check_quotas
from objstore.object_layer.restores import CHANGED_SINCE, may_share_body, no_version, with_parts
from objstore.object_layer.upload_copy import UploadCopy
from objstore.object_layer.versions import sharing
from objstore.object_layer.versions.commit import commit, new_id, roll_back
from objstore.object_layer.versions.key import KeyVersions
from objstore.wire.object_read import CHANGED


def with_latest_condition(key: KeyVersions, request: ObjectRequest) -> None:
    """Gives an authorized write the condition of its parameter IF_LATEST, and refuses it if that fails already."""
    expected = parameter(request.environ, IF_LATEST)
    if expected is None:
        return
    seen = key.current()
    if key.latest_id(seen) != expected:
        raise OperationRefused(page(HTTPStatus.PRECONDITION_FAILED, CHANGED_SINCE))
    others: BeforeCommit = request.environ.get(keys.CONDITION) or (lambda: None)

    def refusal() -> Response | None:
        try:
            return others() if key.current() == seen else page(HTTPStatus.PRECONDITION_FAILED, CHANGED_SINCE)
        except OperationRefused as refused:
            return refused.response

    request.environ[keys.CONDITION] = refusal


def add_again(key: KeyVersions, request: ObjectRequest, source: Timestamp) -> SubResponse:
    """Executes the PUT of a client who may write the key and read the version `source`."""
    check_quotas(request)
    with_latest_condition(key, request)
    terms = request.restore_terms
    if terms is None:
        raise no_version()
    headers = {} if terms.encryption is None else key.find(source)[1].headers
    return with_parts(
        key.bound,
        request,
        headers,
        lambda parts: _add(key, request, partial(_store, key, request, source, terms, parts)),
    )


def _add(key: KeyVersions, request: ObjectRequest, store: Callable[[Timestamp], Timestamp]) -> SubResponse:
    """Makes the result of store() current."""

    def link(at: Timestamp) -> WriteResult:
        if (version := key.stored(at)) is None:
            raise StoreUnavailable("The version was deleted before it became current.")
        return key.link(version, Committing(at, is_conditional=keys.CONDITION in key.environ))

    first = store(new_id(key, key.current())[1])
    at, linked = commit(key, first, link, lambda _, later: store(later))
    if isinstance(linked, InDoubt):
        return linked.response
    headers = {"last-modified": at.http_date, CHANGED: at.internal, VERSION_ID: at.normal}
    if request.restore_terms is not None and request.restore_terms.is_private:
        headers[MADE_PRIVATE] = "true"
    return request.respond(Response(HTTPStatus.CREATED, headers))


def _store(
    key: KeyVersions,
    request: ObjectRequest,
    source: Timestamp,
    terms: RestoreTerms,
    parts: UploadCopy | None,
    wanted: Timestamp,
) -> Timestamp:
    """Stores the content of a version under a new id, and returns that."""
    store, environ = key.store, key.environ
    is_there, headers, response = store.open(environ, version_of(key.path, source))
    with closing(response):
        if not is_there or is_deleted(headers.get("content-type", "")):
            raise no_version()
        is_shared = may_share_body(key.bound, request, headers)
        holder = Timestamp.parse(headers.get(SHOWN_BODY_OF, source.normal)) if is_shared else source
        content = RestoredVersion(
            parts.manifest(response) if parts else response, source, holder if is_shared else None, terms
        )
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
