"""POST and DELETE of an account. See doc/formats/servers.md."""

from objstore.account.handlers.read import missing
from objstore.account.service import AccountService, metadata_of
from objstore.backend.dbserver.server import newer_timestamp_headers
from objstore.core.errors import NotFound
from objstore.core.wire import account_info
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain


def post(service: AccountService, request: Request) -> Response:
    path = request.backend_path(3, 3)
    timestamp = request.timestamp()
    service.node.check_free_space(path, request)
    items = metadata_of(request, timestamp)
    try:
        before = service.broker(path).post(items, service.check_metadata)
    except NotFound:
        return missing(None)
    if before.is_deleted:
        return missing(before)
    return plain(HTTPStatus.NO_CONTENT, headers=newer_timestamp_headers(timestamp, before, items))


def delete(service: AccountService, request: Request) -> Response:
    """Marks the account deleted, even if it has containers, which the reaper removes. Works on a full drive."""
    path = request.backend_path(3, 3)
    timestamp = request.timestamp()
    try:
        before = service.broker(path).delete(timestamp)
    except NotFound:
        return missing(None)
    if before.is_deleted:
        return missing(before)
    if before.put_timestamp >= timestamp.internal:
        return plain(
            HTTPStatus.CONFLICT, "The account has a newer PUT timestamp", newer_timestamp_headers(timestamp, before)
        )
    return Response(HTTPStatus.NO_CONTENT, {"content-type": "text/html; charset=utf-8", **account_info.DELETED})
