"""Restores a version by adding it again as the newest one.

Unlike a link that is moved back, a new version leaves the history of its key as it was. It shares the old version's
body (sharing.py), or the parts of its manifest (object_layer/parts.py), unless the terms of the restore
(restore_terms.py) need another encryption.

The functions raise OperationRefused.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import closing
from functools import partial

from objstore.authz.check import side_effect_denial
from objstore.core.errors import BadRequest
from objstore.core.object_lock import LOCK_KEY, check_lockable
from objstore.core.timestamp import Timestamp
from objstore.core.undo import IF_LATEST, MADE_PRIVATE
from objstore.core.uploads import S3_ETAG, UPLOAD_ID, is_id
from objstore.core.version_names import VERSION_ID, is_deleted, parse_id
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.http.wsgi.query import parameter
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, bad_request, page
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.copies import RestoredVersion
from objstore.object_access.errors import OperationRefused, StoreUnavailable
from objstore.object_access.order import Committing
from objstore.object_access.request import ObjectRequest, RestoreTerms, is_enabled, version_of
from objstore.object_access.shared_bodies import SHOWN_BODY_OF
from objstore.object_access.store import Applied, InDoubt, ObjectStore, Refused, WriteResult
from objstore.object_layer.restore_terms import check_quotas
from objstore.object_layer.upload_copy import UploadCopy
from objstore.object_layer.versions import sharing
from objstore.object_layer.versions.commit import commit, new_id, roll_back
from objstore.object_layer.versions.key import KeyVersions
from objstore.wire.object_read import CHANGED

_REFERENCES = ("x-static-large-object", "x-object-manifest")
CHANGED_SINCE = "The object has changed since the restore was planned."


def parameter_problem(request: ObjectRequest) -> str:
    """Returns why a PUT or DELETE cannot have its parameters RESTORE or IF_LATEST, or ''."""
    if not request.adds_again and parameter(request.environ, IF_LATEST) is None:
        return ""
    is_put = request.environ["REQUEST_METHOD"] == "PUT"
    if not is_put == request.adds_again == bool(request.version_id):
        return "A restore is a PUT with restore and version-id, or a DELETE with neither."
    return "" if is_enabled(request.info) else "A restore needs versioning to be enabled, so that it can be undone."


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
        key.store,
        request,
        headers,
        lambda parts: _add(key, request, partial(_store, key, request, source, terms, parts)),
    )


def authorized_source(request: ObjectRequest, at_version: Callable[[Timestamp], Environ]) -> Timestamp:
    """Checks a PUT that names a version, and returns its id. at_version() redirects the request to a version."""
    environ, at = request.environ, parse_id(request.version_id)
    if at is None:
        raise BadRequest("A restore cannot name the version null. Use the id that the Swift API lists for it.")
    if environ.get("CONTENT_LENGTH", "0") not in ("", "0") or environ["wsgi.input"].read(1):
        raise OperationRefused(bad_request("PUT version-id requests require a zero byte body"))
    request.authorize()
    # Every reader of the object will see the version's content, so the client must be allowed to read it.
    if denied := side_effect_denial(Request({**at_version(at), "REQUEST_METHOD": "GET"}), request.info.read_acl):
        raise OperationRefused(denied)
    return at


def with_parts(
    store: ObjectStore,
    request: ObjectRequest,
    source: Mapping[str, str],
    add: Callable[[UploadCopy | None], SubResponse],
) -> SubResponse:
    """Calls add(), with a copy of the parts if the version with the headers `source` needs another encryption."""
    encryption = request.restore_terms and request.restore_terms.encryption
    if not (encryption and is_id(upload := source.get(UPLOAD_ID, ""))):
        return add(None)
    parts = UploadCopy(store, request, upload, encryption)
    return parts.complete(partial(add, parts), source.get(S3_ETAG, ""))


def may_share_body(store: ObjectStore, request: ObjectRequest, source: Mapping[str, str]) -> bool:
    """Returns whether the restore of a version with these headers shares its body. Raises LockRefused too."""
    environ, terms = request.environ, request.restore_terms
    if LOCK_KEY in environ:
        check_lockable(source.get)
    has_body = source.get("content-length") != "0" and not any(name in source for name in _REFERENCES)
    # A shared body does not count towards a quota, although every version gets a copy when its holder is deleted.
    is_own = terms is None or terms.encryption is not None or keys.QUOTAS in environ
    return has_body and not is_own and sharing.may_share(store, environ, request.path)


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
        is_shared = may_share_body(store, request, headers)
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


def no_version() -> OperationRefused:
    return OperationRefused(page(HTTPStatus.NOT_FOUND, "The specified version does not exist."))
