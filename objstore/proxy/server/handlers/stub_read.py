"""Completes the read of a stub (core/stubs.py), below all filters. Only a GET costs a second lookup."""

from objstore.core.http.conditional import range_applies
from objstore.core.stubs import Names, Stub, without_stub
from objstore.core.wire.consistency.times import timestamp_in
from objstore.core.wire.object_read import CHANGED, compared_etag, ignores_range
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.proxy.server.consistency.removal_check import stored_request
from objstore.proxy.server.policy_types.interface import ObjectReadResult
from objstore.proxy.server.policy_types.table import reader_of
from objstore.proxy.server.services import Services, uses_replication


def followed(services: Services, request: Request, names: Names, found: ObjectReadResult) -> ObjectReadResult:
    """Returns the result that the object itself would have given. It is 404 if the body is missing.

    found: The result for the stub, against which the servers have evaluated the conditions.
    """
    stub, is_selected = Stub.of(found.headers), found.status == HTTPStatus.OK
    headers = without_stub(found.headers, has_length=is_selected)
    if stub is None or request.method == "HEAD" or not is_selected:
        return found._replace(headers=headers)
    place = services.object_place(stub.policy_index, *stub.body(names))
    get = stored_request(place.path, stub.policy_index, request.environ, "GET")
    if (wanted := request.header("range")) and not ignores_range(request.header, headers):
        etag, modified_s = compared_etag(request.header, headers, stub.etag), timestamp_in(headers, CHANGED)
        if range_applies(request.header("if-range"), etag, modified_s.ceil_seconds):
            get = get._replace(headers=[*get.headers, ("Range", wanted)])
    body = reader_of(services, place, uses_replication(request.environ)).read(get, "/" + "/".join(names))
    if not body.is_found:
        return body
    has_several_ranges = body.status == HTTPStatus.PARTIAL_CONTENT and "content-range" not in body.headers
    own = ("content-length", "content-type" if has_several_ranges else "content-range")
    return body._replace(headers=headers | {name: body.headers[name] for name in own if name in body.headers})
