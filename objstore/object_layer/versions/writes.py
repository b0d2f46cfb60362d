"""PUT and POST in a versioned container.

A PUT has three steps:

1. The new data is stored as a version.
2. If the current object is not the newest version, it is copied to one.
3. The link is pointed at the new version.

Nothing is therefore replaced before it has a copy. At worst, a crash leaves a version that no link points to.
"""

from collections.abc import Mapping
from contextlib import closing, suppress
from functools import partial
from itertools import takewhile

from objstore.authz.check import denial, side_effect_denial
from objstore.authz.original_time import ORIGINAL_TIME_KEY
from objstore.authz.request_parser import sets_expiry
from objstore.core.bucket_replication.rules import REPLICATION
from objstore.core.errors import BadRequest
from objstore.core.lifecycle.rules import STORED as LIFECYCLE
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL, VERSION_ID, is_plain_time
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import SubResponse
from objstore.object_access.contents import LINK_KEYS, ClientUpload, ExactCopy
from objstore.object_access.errors import OperationRefused, StoreUnavailable
from objstore.object_access.links import SymlinkTarget
from objstore.object_access.order import Committing
from objstore.object_access.request import (
    ObjectRequest,
    at_version,
    is_enabled,
    null_version_deletion,
    version_of,
    without_id,
)
from objstore.object_access.store import (
    Applied,
    InDoubt,
    ObjectStore,
    Overtaken,
    WriteResult,
    Written,
    check_before_commit,
)
from objstore.object_access.subrequests import redirected, with_version
from objstore.object_layer.restores import authorized_source, no_version
from objstore.object_layer.versions.commit import commit, new_id
from objstore.object_layer.versions.key import KeyVersions
from objstore.object_layer.versions.restore import add_again
from objstore.wire.consistency.times import timestamp_in
from objstore.wire.object_change import READ_AT, READ_VERSION
from objstore.wire.object_read import CHANGED, WRITTEN

_NOT_REPLICABLE = "The bucket is replicated, so a restore must add a version. Enable versioning first."


def put(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    key = KeyVersions(store, request.environ, request.path)
    if request.version_id:
        return _restore(key, request)
    if is_enabled(request.info):
        return _add(key, request)
    check_before_commit(request.environ, lambda: key.keep_restored(key.replaced()))
    response = store.forward(request.environ)
    if response.status == HTTPStatus.CREATED:
        key.remove_null(timestamp_in(response.headers, CHANGED))  # A key has one null version, whichever API writes.
    return with_version(response, NULL) if request.is_s3 and response.is_success else response


def _add(key: KeyVersions, request: ObjectRequest) -> SubResponse:
    request.authorize()
    environ = request.environ
    upload = ClientUpload(environ, key.path, is_imported=ORIGINAL_TIME_KEY in environ)
    wanted, changed = new_id(key, key.replaced())
    first, stored = key.store.add_version(environ, key.path, upload, wanted)
    if isinstance(stored, Overtaken):
        raise StoreUnavailable("The version id is already in use.")
    if not isinstance(stored, Applied):
        return stored.response

    def link(at: Timestamp) -> WriteResult:
        version = (upload.as_stored(at, stored.response) if at == first else None) or key.stored(at)
        if version is None:
            raise StoreUnavailable("The version was deleted before it became current.")
        return key.link(version, Committing(max(at, changed), is_conditional=keys.CONDITION in environ))

    at, linked = commit(key, first, link, partial(_copy, key))
    if isinstance(linked, InDoubt):
        return linked.response
    # A version that is imported with an earlier time is ordered among the changes of the key by its link.
    times = {"last-modified": at.http_date, CHANGED: max(at, changed).internal, WRITTEN: at.internal}
    return request.respond(_without_body(stored.response, {**times, VERSION_ID: at.normal}))


def _copy(key: KeyVersions, at: Timestamp, later: Timestamp) -> Timestamp:
    """Copies a new version to a later id, and returns that."""
    found = key.store.open(key.environ, version_of(key.path, at))
    with closing(found.response):
        if found.is_there:
            later, result = key.store.add_version(key.environ, key.path, ExactCopy(found.response), later)
            if isinstance(result, Applied):
                return later
    raise StoreUnavailable("The object changed during the upload, which could not be stored again.")


def _restore(key: KeyVersions, request: ObjectRequest) -> SubResponse:
    """Makes an existing version current."""
    environ, at = request.environ, authorized_source(request, partial(version_of, key.path))
    # A link that is moved does not travel, so a replicated bucket gets a new version.
    is_replicated = REPLICATION in request.info.sysmeta
    if is_replicated and not is_enabled(request.info):
        raise OperationRefused(page(HTTPStatus.CONFLICT, _NOT_REPLICABLE))
    if request.adds_again or is_replicated:
        return add_again(key, request, at)
    version = key.stored(at)
    if version is None or version.is_marker:
        raise no_version()
    linked = key.link(version, None)
    if not isinstance(linked, Written):
        return linked.response
    if sets_expiry(environ):
        key.keep_restored(key.current())
    return request.respond(_without_body(linked.response, {"etag": version.etag, VERSION_ID: request.version_id}))


def post(store: ObjectStore, request: ObjectRequest) -> SubResponse:
    environ, key = request.environ, KeyVersions(store, request.environ, request.path)
    if request.version_id:
        return _post_version(key, request)
    if request.is_s3 and is_enabled(request.info):
        # The link has no tags and no ACL, and each change of it would make concurrent uploads start again.
        request.authorize()
        if (at := key.current().version) is not None:
            response = _post_linked(key, request, at)
            if response.is_success and LIFECYCLE in request.info.sysmeta and _may_be_expiring(key, at):
                store.forward(environ).discard()  # The rule's DELETE then has to read the tags again.
            return response
    elif sets_expiry(environ):
        request.authorize()
        current = key.current()
        key.keep_restored(current)
        if current.is_plain and is_enabled(request.info):
            # A DELETE would keep this object as a version, but its expiry destroys it.
            _check_side_effect(null_version_deletion(environ), request.info.write_acl)
    response = store.forward(environ)
    link = SymlinkTarget.of(response.headers, key.path)
    if response.status != HTTPStatus.TEMPORARY_REDIRECT or link is None or not link.version_id(key.path):
        return response
    response.discard()
    return _post_linked(key, request, Timestamp.parse(link.version_id(key.path)))


def _post_linked(key: KeyVersions, request: ObjectRequest, at: Timestamp) -> SubResponse:
    """Sends an authorized POST to the version that was current. With 409, S3 reads the object and posts again."""
    header = Request(request.environ).header
    read_at = header(READ_VERSION) if is_plain_time(header(READ_VERSION) or "") else header(READ_AT)
    if read_at in (None, at.normal):
        version = redirected(request.environ, version_of(key.path, at), is_authorized=True)
        response = key.store.forward({name: value for name, value in version.items() if name not in LINK_KEYS})
        if read_at is None or response.status != HTTPStatus.NOT_FOUND:
            return response
        response.discard()
    return request.respond(page(HTTPStatus.CONFLICT))


def _may_be_expiring(key: KeyVersions, at: Timestamp) -> bool:
    """Returns whether a lifecycle rule may have read the old tags. It stores its delete marker before it reads them."""
    with suppress(StoreUnavailable):
        return any(row.is_marker for row in takewhile(lambda row: row.at > at, key.listed(is_brief=True)))
    return True


def _post_version(key: KeyVersions, request: ObjectRequest) -> SubResponse:
    environ, acl = request.environ, request.info.write_acl
    if not request.is_s3:
        raise BadRequest("POST does not accept version-id. Only the metadata of the current version can be changed.")
    at, is_plain = key.locate(request.version_id, acl)
    if is_plain:
        return key.store.forward({**environ, "QUERY_STRING": without_id(environ)})
    version = key.stored(at)
    if version is not None and version.is_marker:
        raise OperationRefused(denial(Request(environ), acl) or page(HTTPStatus.METHOD_NOT_ALLOWED))
    return key.store.forward(at_version(environ, key.path, at))


def _check_side_effect(environ: Environ, acl: str | None) -> None:
    """Raises OperationRefused unless the client may perform this side effect of its request."""
    denied = side_effect_denial(Request(environ), acl)
    if denied is not None:
        raise OperationRefused(denied)


def _without_body(response: SubResponse, headers: Mapping[str, str]) -> Response:
    kept = {name: value for name, value in response.headers.items() if name != "content-length"}
    return Response(response.status, {**kept, **headers})
