"""A client's listing or read of a versioned bucket as it was at a time.

Both need the permissions for versions, and obey the Denies of the same request for the present (authz/admission.py).
The functions raise OperationRefused or BadRequest.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from objstore.authz.admission import AccessRoute, Admission, VersionAccess, VersionEffect, VersionState, admit
from objstore.authz.admission_check import bucket_denial, with_terms
from objstore.authz.check import denial, is_system_request, policy_denial
from objstore.authz.operation import S3Request
from objstore.authz.request_parser import VERSION_PARAMETER, keep_operation, operation_of
from objstore.core.errors import BadRequest
from objstore.core.names import quoted
from objstore.core.timestamp import Timestamp
from objstore.core.undo import AT, NEXT_MARKER, SHOWN_AT
from objstore.core.version_names import NULL
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi import query
from objstore.http.wsgi.listing import selection_of
from objstore.http.wsgi.listing_rows import Row, is_json_listing
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import page
from objstore.http.wsgi.subrequest import SubResponse, call
from objstore.object_access.errors import OperationRefused, contended
from objstore.object_access.listing_rows import send_listing
from objstore.object_access.request import ObjectRequest
from objstore.object_access.store import ObjectStore
from objstore.object_access.subrequests import with_version
from objstore.object_layer.entries.history import EntryHistory
from objstore.object_layer.page_reads import PageReads
from objstore.object_layer.versions.history import BucketHistory, HistoryEntry, KeyHistory, RowOfKey
from objstore.wire.consistency.times import timestamp_in
from objstore.wire.object_read import WRITTEN

_READ_ATTEMPTS = 3
_NO_VERSIONS = "The bucket has no earlier states, because versioning has never been enabled."


def get(read: Callable[[ObjectRequest], SubResponse], store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Executes a GET or HEAD with the parameter AT. read() executes one that names a version."""
    if request.version_id:
        raise BadRequest("A request cannot name both a version and a time.")
    at = time_of(store, request)
    for _ in range(_READ_ATTEMPTS):
        history = KeyHistory(request.path.obj or "")
        if request.has_versions:
            history = _history(PageReads(store, request.environ), request, at).of_key(history.name)
        version = history.version_at(at)
        admission = _admitted(request, history, version)
        if version is None:
            probe = _of_version(request, admission, NULL, NULL).environ
            denied = denial(Request(probe), request.info.read_acl, request.info)
            if denied is not None and denied.status == HTTPStatus.NOT_FOUND:
                denied = page(HTTPStatus.FORBIDDEN)  # The right to list current objects does not reveal earlier ones.
            if denied is None and request.info.exists and not request.has_versions:
                raise BadRequest(_NO_VERSIONS)
            raise OperationRefused(denied or page(HTTPStatus.NOT_FOUND))
        shown_id = NULL if request.is_s3 and version.is_null else version.id
        response = read(_of_version(request, admission, version.id, shown_id))
        is_replaced = response.status == HTTPStatus.NOT_FOUND or _is_later(response, at)
        if version.id != NULL or not is_replaced:
            response.header_list.append((SHOWN_AT, at.normal))
            return with_version(response, shown_id) if response.is_success else response
        response.close()
        if not store.head(request.environ, request.path).changed > at:
            raise OperationRefused(page(HTTPStatus.NOT_FOUND))  # The object has expired, and still has its row.
    raise contended()


def _history(reads: PageReads, request: ObjectRequest, at: Timestamp) -> BucketHistory:
    return (EntryHistory if request.info.has_entries else BucketHistory)(reads, request.path, at)


def _admitted(request: ObjectRequest, history: KeyHistory, version: HistoryEntry | None) -> Admission:
    """Checks those terms of a read that concern the bucket and the current object, and returns all terms."""
    stored = None if version is None else VersionState(is_current=version.id == history.current_id)
    admission, environ = admit(VersionAccess(VersionEffect.READ, AccessRoute.HISTORY, stored=stored)), request.environ
    denied = bucket_denial(environ, request.path, request.info, admission)
    if denied is None and history.current_id and not is_system_request(environ):
        operation = replace(operation_of(environ), permissions=admission.permissions)
        denied = policy_denial(Request({**environ, keys.OPERATION: operation}))
    if denied is not None:
        raise OperationRefused(denied)
    return admission


def _is_later(response: SubResponse, at: Timestamp) -> bool:
    """Returns whether an unversioned object was written after a time. That of a symlink's target does not count."""
    return "content-location" not in response.headers and timestamp_in(response.headers, WRITTEN).ticks > at.ticks


def _of_version(request: ObjectRequest, admission: Admission, version_id: str, shown_id: str) -> ObjectRequest:
    """Returns the request as one that names a version, and is authorized as such."""
    others = query.without(request.environ, (AT,))
    environ = {**request.environ, "QUERY_STRING": f"{others}&{VERSION_PARAMETER}={version_id}".lstrip("&")}
    s3: S3Request | None = environ.get(keys.S3_REQUEST)
    if s3 is not None:
        action = s3.action.replace("GetObject", "GetObjectVersion")
        environ[keys.S3_REQUEST] = s3._replace(action=action, values={**s3.values, "s3:versionid": (shown_id,)})
    named = ObjectRequest.of(environ, request.path, request.info)
    return named._replace(environ=with_terms(environ, admission))


def list_objects(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    """Executes the GET of a bucket with the parameter AT."""
    at = time_of(store, request)
    return listing(store, request, at, lambda reads: rows_at(at))


def rows_at(at: Timestamp) -> RowOfKey:
    return lambda history: None if (version := history.version_at(at)) is None else listed_row(history, version)


def listed_row(history: KeyHistory, version: HistoryEntry) -> Row:
    """Returns the row that shows a version as the object."""
    modified = Timestamp.parse(version.written).isoformat
    return {**version.row, "name": history.name, "last_modified": modified, "version_id": version.id}


def listing(
    store: ObjectStore, request: ObjectRequest, at: Timestamp, rows_of_keys: Callable[[PageReads], RowOfKey]
) -> SubResponse:
    """Responds with the page of BucketHistory that the client selects. rows_of_keys() runs once it is authorized."""
    environ = dict(request.environ)
    if (s3 := environ.get(keys.S3_REQUEST)) is not None:
        environ[keys.S3_REQUEST] = s3._replace(action="s3:ListBucketVersions")
    keep_operation(environ)
    environ = with_terms(environ, admit(VersionAccess(VersionEffect.READ, AccessRoute.HISTORY, is_listing=True)))
    # The proxy authorizes this request as the client's listing, and provides the container's headers.
    response = store.forward({**environ, "QUERY_STRING": "format=json&limit=0"})
    if not is_json_listing(response):
        return response
    response.discard()
    if not request.has_versions:
        raise BadRequest(_NO_VERSIONS)
    selection = selection_of(Request(environ), store.page_rows)
    if selection.reverse or selection.end_marker or selection.path is not None or "versions" in Request(environ).query:
        raise BadRequest("This listing does not accept reverse, end_marker, path or versions.")
    reads = PageReads(store, environ)
    rows, next_marker = _history(reads, request, at).page(selection, rows_of_keys(reads))
    response.header_list += [(SHOWN_AT, at.normal), *([(NEXT_MARKER, quoted(next_marker))] if next_marker else [])]
    return call(partial(send_listing, response, rows), request.environ)


def time_of(store: ObjectStore, request: ObjectRequest) -> Timestamp:
    return store.time_named(query.parameter(request.environ, AT) or "")
