"""GET, PUT, POST and DELETE. With S3, each is one request to the proxy unless it names the null version."""

from contextlib import closing
from functools import partial

from objstore.backend.consistency.conflicts import (
    REREADS,
)
from objstore.core.bucket_replication.rules import REPLICATION
from objstore.core.entries import HIDDEN, LATEST_MARKER, SHOWN_HIDDEN
from objstore.core.errors import BadRequest
from objstore.core.imported_ids import imported_header
from objstore.core.names import ClientPath
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL, PROMOTE, VERSION_ID, is_deleted, parse_id, with_id
from objstore.core.wire.entries import CURRENT_ID, REMOVED_MARKER
from objstore.core.wire.object_read import CHANGED
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import EntryTerms
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.adapter import requested_locks
from objstore.proxy.adapter.bound import BoundStore
from objstore.proxy.adapter.contents import ExactCopy
from objstore.proxy.adapter.errors import OperationRefused, StoreUnavailable, contended
from objstore.proxy.adapter.order import Exactly, Replicating
from objstore.proxy.adapter.permissions import (
    null_removal_denial,
    owner_denial,
    read_denial,
    removal_denial,
    require,
    write_denial,
)
from objstore.proxy.adapter.request import ObjectRequest, is_enabled
from objstore.proxy.adapter.store import Applied, ObjectStore, Written, is_gone, written_time
from objstore.proxy.adapter.subrequests import as_marker, with_version
from objstore.proxy.adapter.terms import WriteTerms
from objstore.proxy.object_layer.entries import restore, sharing
from objstore.proxy.object_layer.entries.key import SHOWN_ID, KeyEntries, position_of

_WITHOUT_CONTENT = (HTTPStatus.NOT_MODIFIED, HTTPStatus.PRECONDITION_FAILED, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE)


_OF_ANY_ENTRY = WriteTerms(opens_expired=True)
"""Only the current object expires, so a change of any other entry must find it."""
_LEAVES_KEY_ABSENT = EntryTerms(leaves_key_absent=True)


def get(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    if not request.version_id:
        return _current(store.execute(request), request)
    key, at = KeyEntries.of(store, request), parse_id(request.version_id)
    if at is not None:
        response = _read(key, request, at)
        if SHOWN_ID in response.headers and response.status == HTTPStatus.NOT_FOUND:
            return response  # It is a delete marker.
        if not _names_null(key, at, response):
            return response
        response.close()
        return _read(key, request, None)
    if key.current_id() == NULL:  # A client that may read an object may read it under this id.
        response = store.execute(request.without_id())
        if response.headers.get(SHOWN_ID, NULL) == NULL and response.status != HTTPStatus.NOT_FOUND:
            return response
        response.close()
    if request.is_s3 and key.stored(None).is_there:
        return _read(key, request, None)
    return request.respond(read_denial(request) or page(HTTPStatus.NOT_FOUND, "", {VERSION_ID: NULL}))


def _names_null(key: KeyEntries, at: Timestamp, response: SubResponse) -> bool:
    """Returns whether a request has found no entry with an id, because that is the position of the null entry."""
    if response.status == HTTPStatus.PRECONDITION_FAILED:  # If-Match fails for a missing entry too.
        return key.null_at(at) is not None and not key.stored(at).is_there
    return response.status == HTTPStatus.NOT_FOUND and key.null_at(at) is not None


def _current(response: SubResponse, request: ObjectRequest) -> SubResponse:
    if request.is_s3:
        marker = response.headers.get(LATEST_MARKER) if response.status == HTTPStatus.NOT_FOUND else None
        return response if marker is None else with_version(response, marker, is_marker=True)
    headers = response.headers
    if headers.get(SHOWN_ID, NULL) != NULL and "content-location" not in headers:
        response.header_list.append(
            ("Content-Location", with_id("/{}/{}/{}/{}".format(*request.path), headers[SHOWN_ID]))
        )
    return with_version(response, NULL) if response.status == HTTPStatus.NOT_FOUND else response


def _read(key: KeyEntries, request: ObjectRequest, at: Timestamp | None) -> SubResponse:
    response = key.store.execute(request.for_name(key.name_of(at)))
    status = response.status
    # A marker has no range, and meets no condition.
    stored = (key.stored(at) if status in _WITHOUT_CONTENT else response).headers
    if is_deleted(content_type := stored.get("content-type", "")):
        response.close()
        missing = request.respond(
            page(HTTPStatus.NOT_FOUND, "", {"content-type": content_type, **imported_header(stored)})
        )
        return with_version(missing, request.version_id, is_marker=request.is_s3)
    is_found = response.is_success or status in (HTTPStatus.NOT_MODIFIED, HTTPStatus.PRECONDITION_FAILED)
    return with_version(response, request.version_id if is_found else "")  # This also drops the id of a link's target.


def put(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    if request.version_id:
        return restore.add_again(KeyEntries.of(store, request), request)
    if request.is_s3 or is_enabled(request.info):
        return store.execute(request)
    request.before_commit(partial(_keep_noncurrent_null, KeyEntries.of(store, request)))
    return with_version(store.execute(request), "")


def _keep_noncurrent_null(key: KeyEntries) -> None:
    """Gives a null entry its position as an id before it is replaced, if the Swift API lists it under that id."""
    if key.current_id() == NULL:
        return
    null = key.store.open(key.name_of(None))
    with closing(null.response):
        if null.is_there and not is_deleted(null.headers.get("content-type", "")):
            # If the PUT fails after this, the copy is the latest entry in place of the null entry.
            kept = {HIDDEN: null.headers[SHOWN_HIDDEN]} if SHOWN_HIDDEN in null.headers else {}
            at, copy = position_of(null), ExactCopy(null.response, expires=False, headers=kept)
            if not isinstance(key.store.write(key.name_of(at), copy, Exactly(at)), Written):
                if key.stored(at).changed < at:  # Otherwise a concurrent request has stored the copy.
                    raise StoreUnavailable("The previous object could not be kept as a version.")


def post(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    key = KeyEntries.of(store, request)
    if requested_locks.changes_lock(request):
        request.drop_expiry()
    if not request.version_id:
        if not request.is_s3 and request.sets_expiry and is_enabled(request.info):
            request.authorize()
            if key.current_id() == NULL:  # A DELETE would keep the null entry as a version, but its expiry destroys it.
                require(null_removal_denial(request))
        response = store.execute(request)
        return response if request.is_s3 else with_version(response, "")
    if not request.is_s3:
        raise BadRequest("POST does not accept version-id. Only the metadata of the current version can be changed.")
    at = parse_id(request.version_id)
    name, found = (key.name_of(None), key.stored(None)) if at is None else key.find(at)
    if is_deleted(found.headers.get("content-type", "")):
        raise OperationRefused(write_denial(request) or page(HTTPStatus.METHOD_NOT_ALLOWED))
    return store.execute(_of_null(key, request, _OF_ANY_ENTRY) if at is None else request.for_name(name, _OF_ANY_ENTRY))


def delete(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    key, at = KeyEntries.of(store, request), parse_id(request.version_id or NULL)
    if at is not None or (request.is_s3 and request.version_id):
        return _remove(key, request, at)
    if request.is_s3:
        return _add_marker(key, request)
    if is_enabled(request.info) and not request.version_id:
        is_there = key.current().is_there
        response = _add_marker(key, request)
        if is_there or not response.is_success:
            return response
        return request.respond(page(HTTPStatus.NOT_FOUND, "", {VERSION_ID: response.headers[SHOWN_ID]}))
    # That a version is hidden is not replicated, but a delete marker is. It has an id, so it replaces no null version.
    needs_marker = REPLICATION in request.info.sysmeta and key.current_id() not in ("", NULL)
    terms = WriteTerms(entry=EntryTerms(is_version=True) if needs_marker else _LEAVES_KEY_ABSENT)
    response = store.execute(request.without_id().with_terms(terms))
    return _for_swift(response, request, NULL) if request.version_id else response


def mark_hidden(store: BoundStore, path: ClientPath, expired_before_s: float) -> None:
    """Adds a delete marker if a key's latest version is hidden, unless it has expired after that time."""

    def is_hidden() -> bool:
        current = key.current()
        return not (current.is_there or LATEST_MARKER in current.headers)

    def check() -> None:
        if not is_hidden():
            raise OperationRefused(page(HTTPStatus.PRECONDITION_FAILED))

    key = KeyEntries(store, path)
    latest = next(key.entries(is_brief=True), None)
    if latest is None or latest.is_marker:
        return
    hidden = key.stored(None if latest.is_null else Timestamp.parse(latest.id)).headers.get(SHOWN_HIDDEN)
    expiry = (hidden or "").removesuffix(".00000")  # Only an expiry has whole seconds.
    if hidden and not (expiry.isdigit() and int(expiry) > expired_before_s):
        result = store.delete(path, terms=WriteTerms(check, entry=EntryTerms(is_version=True)))
        if not isinstance(result, Applied) and is_hidden():
            raise StoreUnavailable("The delete marker could not be stored.")


def check_removal(store: ObjectStore, request: ObjectRequest) -> None:
    """Raises OperationRefused if the proxy would refuse to remove the version that the request names."""
    key, at = KeyEntries.of(store, request), parse_id(request.version_id)
    removal = _of_null(key, request, _OF_ANY_ENTRY) if at is None else request.for_name(key.name_of(at), _OF_ANY_ENTRY)
    require(removal_denial(removal))


def _add_marker(key: KeyEntries, request: ObjectRequest) -> SubResponse:
    restore.with_latest_condition(key, request)
    if request.is_expiry:
        request.add_terms(WriteTerms(entry=EntryTerms(is_expiry=REPLICATION in request.info.sysmeta)))
    response = key.store.execute(request)
    return as_marker(response) if request.is_s3 and response.is_success else response


def _remove(key: KeyEntries, request: ObjectRequest, at: Timestamp | None) -> SubResponse:
    """Removes a version permanently."""
    is_replicated = REPLICATION in request.info.sysmeta
    # A destination gets only the version's removal, and makes the previous one current. So must its source.
    is_promoting = request.is_s3 or is_replicated or request.parameter(PROMOTE) is not None
    terms = _OF_ANY_ENTRY if is_promoting else _OF_ANY_ENTRY._replace(entry=_LEAVES_KEY_ABSENT)
    if at is None and is_replicated and request.header("x-timestamp") is None:
        response = _remove_replicated_null(key, _of_null(key, request, terms))
    elif at is None:
        response = key.store.execute(_of_null(key, request, terms))
    else:
        condition = sharing.removal_condition(key, request.info, at)
        response = key.store.execute(request.for_name(key.name_of(at), terms._replace(condition=condition)))
        if _names_null(key, at, response):
            response.discard()
            response = key.store.execute(request.for_name(key.name_of(None), terms))
    if not request.is_s3:
        if not response.is_success and write_denial(request.with_terms()) is not None:
            return response  # Only a client that may write the key learns its current id.
        return _for_swift(response, request, key.current_id() if is_promoting or not response.is_success else "")
    if response.status == HTTPStatus.NOT_FOUND and at is not None and not request.is_expiry:
        response.discard()
        response = request.respond(Response(HTTPStatus.NO_CONTENT, {CHANGED: response.headers.get(CHANGED, "")}))
    if not response.is_success:
        return response
    return with_version(response, request.version_id, is_marker=REMOVED_MARKER in response.headers)


def _remove_replicated_null(key: KeyEntries, removal: ObjectRequest) -> SubResponse:
    """Leaves a tombstone with the time of the removed version. Another cluster keeps any null version that is later."""
    store, name = key.store, key.name_of(None)
    for _ in range(REREADS):
        null = store.head(name, if_expired=True)
        if not null.is_there:
            return removal.respond(owner_denial(removal) or page(HTTPStatus.NOT_FOUND))
        written = written_time(null.headers)
        unchanged = store.unchanged(name, null, HTTPStatus.CONFLICT, if_expired=True)
        stamp = store.stamp_of(Replicating(written, null.changed), "DELETE")
        response = store.execute(removal.with_terms(WriteTerms(unchanged, stamp=stamp)))
        if response.is_success and not key.stored(written).changed.is_set():
            # A destination that has had versioning for longer knows the version by its time.
            if not is_gone(store.delete(key.name_of(written), Exactly(store.first_time_after(written)))):
                raise StoreUnavailable("The deletion could not be recorded for replication.")
        if response.status != HTTPStatus.CONFLICT:
            return response
        response.discard()
    raise contended()


def _for_swift(response: SubResponse, request: ObjectRequest, current_id: str) -> SubResponse:
    """Adds the ids with which the Swift API responds to the deletion of a version."""
    response = with_version(response, request.version_id)
    if CURRENT_ID not in response.headers:
        response.header_list.append((CURRENT_ID.title(), current_id or NULL))
    return response


def _of_null(key: KeyEntries, request: ObjectRequest, terms: WriteTerms) -> ObjectRequest:
    """Returns the client's change of the null entry. The container's ACL allows it unless that is a noncurrent one."""
    change = request.for_name(key.name_of(None), terms)
    if request.info.write_acl and (key.current_id() == NULL or not key.stored(None).is_there):
        require(write_denial(request))
        return change.authorized()
    return change
