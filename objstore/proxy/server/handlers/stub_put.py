"""The PUT of an object whose storage class has a policy: first the body is stored there, and then the stub.

The stub is an ordinary write with all conditions, filters' hooks and rows. It is never stored with two timestamps, so a
write that has replaced it once may delete its body.
"""

import os

from objstore.core.errors import EtagMismatch
from objstore.core.http.headers import environ_key
from objstore.core.policy import Policy
from objstore.core.row_etag import PLACED, with_parameters
from objstore.core.stubs import FROM_ID, STORED_CLASS, STUB, ClassUnsupported, Stub
from objstore.core.version_names import CHOSEN_ID, ID_TAKEN
from objstore.core.wire.container_update import KEPT_OVERRIDE, ROW_ETAG
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import CONDITION, UPLOAD_FOOTERS
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page, response_for_error
from objstore.http.wsgi.subrequest import BytesInput
from objstore.proxy.adapter.unversioned_writes import NOT_WRITTEN
from objstore.proxy.server.consistency.removal_check import read_stored
from objstore.proxy.server.handlers.object_change import ObjectChange, ObjectChanges
from objstore.proxy.server.handlers.object_put import ObjectPuts, refusal_before_body, upload_footers
from objstore.proxy.server.handlers.stub_bodies import ClassBodies
from objstore.proxy.server.policy_types.table import reader_of
from objstore.proxy.server.responses import failure
from objstore.proxy.server.services import Services
from objstore.proxy.server.write.timestamps import timestamp_after_upload

CLASS_KEY = environ_key(STORED_CLASS)
_ROW_KEY = environ_key(ROW_ETAG)
_OF_THE_BODY = frozenset({UPLOAD_FOOTERS, "HTTP_ETAG", "HTTP_EXPECT", "HTTP_TRANSFER_ENCODING"})
_NEVER_CURRENT = frozenset(
    {HTTPStatus.FORBIDDEN, HTTPStatus.NOT_FOUND, HTTPStatus.GONE, HTTPStatus.PRECONDITION_FAILED}
)
"""The stub has not been stored, or has been rolled back because its bucket was deleted meanwhile."""


class ClassUploads:
    """Executes the PUTs that have a storage class. There is one instance per worker."""

    def __init__(self, services: Services, changes: ObjectChanges, puts: ObjectPuts, bodies: ClassBodies) -> None:
        self._services = services
        self._changes = changes
        self._puts = puts
        self._bodies = bodies

    def put(self, change: ObjectChange, length: int | None) -> Response:
        """Works like ObjectPuts.put(). A manifest stays with its name, because its parts have the class too."""
        request = change.request
        policy = self._services.cluster.policies.by_class.get(request.environ[CLASS_KEY])
        if policy is None or length == 0 or request.header("x-static-large-object"):
            return self._puts.put(change, length)
        try:
            self._bodies.check_support(change.policy_index, policy.index)
        except ClassUnsupported as error:
            return response_for_error(HTTPStatus.NOT_IMPLEMENTED, error)
        if (refused := refusal_before_body(request, self._puts.comparison(change))) is not None:
            return refused
        stub = self._store_body(change, length, policy)
        if isinstance(stub, Response):
            return stub
        is_unused = True
        try:
            of_stub = self._stub_change(change, stub)
            is_unused = False
            response = self._puts.put(of_stub, 0)
            is_unused = response.status in _NEVER_CURRENT or any(
                mark in response.headers for mark in (NOT_WRITTEN, ID_TAKEN)
            )
        except EtagMismatch:
            return page(HTTPStatus.UNPROCESSABLE_ENTITY)
        finally:
            if is_unused:
                self._bodies.release(request.environ, change.names, stub)
        if "etag" in response.headers:
            response.headers["etag"] = stub.etag
        return response

    def _store_body(self, change: ObjectChange, length: int | None, policy: Policy) -> Stub | Response:
        environ = change.request.environ
        stub = Stub(policy.index, environ[CLASS_KEY], _body_id(change), 0, "")
        stored = self._bodies.store(environ, change.names, stub, change.request.body, length, environ["CONTENT_TYPE"])
        if stored.status != HTTPStatus.CREATED:
            return stored
        if length is None:
            place = self._services.object_place(policy.index, *stub.body(change.names))
            reader = reader_of(self._services, place, change.is_replicated)
            found = read_stored(reader, place.path, policy.index, environ)
            if not found.is_found:
                return failure(HTTPStatus.SERVICE_UNAVAILABLE)
            length = int(found.headers["content-length"])
        return stub._replace(size=length, etag=stored.headers["etag"])

    def _stub_change(self, change: ObjectChange, stub: Stub) -> ObjectChange:
        """Returns the PUT of the stub, with the footers of the body as its headers. Raises EtagMismatch."""
        added = {**upload_footers(change.request, stub.etag), STUB: stub.dump()}
        whole = change.request.environ | {environ_key(name): value for name, value in added.items()}
        environ = {key: value for key, value in whole.items() if key not in _OF_THE_BODY}
        environ |= {"wsgi.input": BytesInput(), "CONTENT_LENGTH": "0"}
        environ[_ROW_KEY] = with_parameters(environ.get(_ROW_KEY, stub.etag), {PLACED: stub.storage_class})
        environ.setdefault(environ_key(f"{KEPT_OVERRIDE}size"), str(stub.size))
        if change.own_timestamp is None:
            if change.addition is None:
                # A conditional write gets a new timestamp only if no server can have stored it.
                environ.setdefault(CONDITION, lambda: None)
            change = change._replace(stamp=timestamp_after_upload(change.stamp, self._services.clock, change.expires))
        return change._replace(request=Request(environ))


def _body_id(change: ObjectChange) -> str:
    """Returns a new id. If the stub will be a version whose id is not known yet, it states the least possible one."""
    addition, random = change.addition, os.urandom(16).hex()
    if addition is None or addition.is_null:
        return random
    known = (addition.original, addition.fixed, *change.request.environ.get(CHOSEN_ID, ()))
    return f"{random}{FROM_ID}{min([change.stamp, *filter(None, known)]).normal}"
