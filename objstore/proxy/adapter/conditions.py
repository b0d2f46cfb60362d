"""The If-* conditions of a write in a container that keeps versions.

With versioning, the proxy evaluates them itself, unless a client of the Swift API replaces a symlink or restores a
version. These writes, and those in a container with an archive, get a callback that reads the object instead.
"""

from objstore.core.entries import SHARES_BODIES
from objstore.core.http.conditional import WRITE_CONDITIONS
from objstore.core.http.headers import environ_key
from objstore.core.wire.object_read import ETAG_IS_AT
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, WSGIApp
from objstore.http.wsgi.hooks import BeforeCommit
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import call
from objstore.proxy.adapter.errors import OperationRefused
from objstore.proxy.adapter.request import ObjectRequest
from objstore.proxy.adapter.store import ObjectStore
from objstore.proxy.adapter.subrequests import internal_environ
from objstore.proxy.authz.check import denial
from objstore.proxy.authz.operation import PRECONDITIONS, precondition_values

_CONDITIONS = tuple(environ_key(name) for name in WRITE_CONDITIONS)
_ETAG_IS_AT = environ_key(ETAG_IS_AT)
_WRITE_STATUS = {
    HTTPStatus.NOT_MODIFIED: HTTPStatus.PRECONDITION_FAILED,
    HTTPStatus.PRECONDITION_FAILED: HTTPStatus.PRECONDITION_FAILED,
    # The object is a symlink whose target the client may not read.
    HTTPStatus.UNAUTHORIZED: HTTPStatus.FORBIDDEN,
    HTTPStatus.FORBIDDEN: HTTPStatus.FORBIDDEN,
}
"""Maps the status of the read that evaluated a write's conditions to the status of the write."""


def conditional(store: ObjectStore, request: ObjectRequest) -> ObjectRequest:
    """Returns the write with its conditions as a callback. Raises OperationRefused if they fail already.

    The body has then not been read, and no version has been created.
    """
    environ, follows_symlink = request.environ, request.has_versions
    if request.version_id:
        if request.method != "PUT":
            return request
    elif request.info.has_versions and not (_may_meet_shared_body(request) or _compares_symlink(store, request)):
        return request
    guarded = with_guard(store.app, environ, follows_symlink=follows_symlink)
    if guarded is environ:
        return request
    # The result of a condition reveals what is stored, so the write is authorized first.
    refused = denial(Request(environ), request.info.write_acl, request.info)
    if refused is None and guarded[keys.CONDITION]() is not None:
        resolving = with_guard(store.app, environ | {keys.RESOLVES_IN_DOUBT: True}, follows_symlink=follows_symlink)
        refused = resolving[keys.CONDITION]()
    if refused is not None:
        raise OperationRefused(refused)
    return request._replace(environ=guarded | {PRECONDITIONS: precondition_values(environ)})


def _may_meet_shared_body(request: ObjectRequest) -> bool:
    """The proxy compares a POST's conditions with the entry itself, which is empty if it shares another's body."""
    return request.method == "POST" and (request.info.has_snapshots or SHARES_BODIES in request.info.sysmeta)


def _compares_symlink(store: ObjectStore, request: ObjectRequest) -> bool:
    """Returns whether a condition concerns a symlink's target, whose ETag and time a GET has shown to the client."""
    conditions = [request.environ[key] for key in _CONDITIONS if key in request.environ]
    if request.is_s3 or all(each == "*" for each in conditions):
        return False
    return "x-symlink-target" in store.head(request.environ, request.path).headers


def only_creating(store: ObjectStore, request: ObjectRequest) -> ObjectRequest:
    """Returns the write with the condition that its key has no current object."""
    return request._replace(
        environ=with_guard(store.app, request.environ | {"HTTP_IF_NONE_MATCH": "*"}, follows_symlink=True)
    )


def with_guard(app: WSGIApp, environ: Environ, *, follows_symlink: bool) -> Environ:
    """Returns a client's write with its conditions replaced by a callback that evaluates them in a read.

    follows_symlink: The conditions concern the target of a symlink, and not the symlink itself.
    """
    conditions = {key: environ[key] for key in _CONDITIONS if key in environ}
    if not conditions:
        return environ
    forwarded = {key: environ[key] for key in (*conditions, _ETAG_IS_AT) if key in environ}
    others: BeforeCommit | None = environ.get(keys.CONDITION)

    def refusal() -> Response | None:
        query = "" if follows_symlink else "symlink=get"
        response = call(
            app, internal_environ(environ, "HEAD", environ["PATH_INFO"], query, x_newest="true") | forwarded
        )
        response.discard()
        if response.is_success or response.status == HTTPStatus.NOT_FOUND:
            return None if others is None else others()
        return page(_WRITE_STATUS.get(response.status, HTTPStatus.SERVICE_UNAVAILABLE))

    return {key: value for key, value in environ.items() if key not in conditions} | {keys.CONDITION: refusal}
