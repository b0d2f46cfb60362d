"""PUT of an account, and PUT and ROWS of containers' rows, by which container servers report to the account."""

from objstore.account.service import AccountService, metadata_of
from objstore.backend.dbserver.server import newer_timestamp_headers
from objstore.core.errors import NotFound
from objstore.core.names import BackendPath
from objstore.core.timestamp import Timestamp
from objstore.core.wire import account_info, account_update
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.storage.db.account.broker import AccountBroker
from objstore.storage.db.merge import ContainerRow, is_container_deleted


def put(service: AccountService, request: Request) -> Response:
    path = request.backend_path(3, 4)
    if path.container is not None:
        return put_row(service, request, path)
    service.node.check_free_space(path, request)
    return put_account(service, request, path)


def put_account(service: AccountService, request: Request, path: BackendPath) -> Response:
    timestamp = request.timestamp()
    items = metadata_of(request, timestamp)
    service.check_metadata(items)
    broker = service.broker(path)
    assert path.account is not None
    if not broker.exists and broker.create(path.account, timestamp, service.node.clock.now(), items):
        return plain(HTTPStatus.CREATED)
    before = broker.put(timestamp, items, service.check_metadata)
    if before.is_marked_deleted:
        return plain(HTTPStatus.FORBIDDEN, "Recently deleted", account_info.DELETED)
    if before.is_deleted:
        if before.delete_timestamp >= timestamp.internal:
            return plain(
                HTTPStatus.CONFLICT,
                "The account has a newer DELETE timestamp",
                newer_timestamp_headers(timestamp, before),
            )
        return plain(HTTPStatus.CREATED)
    return plain(HTTPStatus.ACCEPTED, headers=newer_timestamp_headers(timestamp, before, items))


def put_row(service: AccountService, request: Request, path: BackendPath) -> Response:
    """Stores a container's row durably. Responds with 201, or with 204 if the container reports its deletion."""
    assert path.container is not None
    reported = account_update.decode(request.header)
    row = _row(path.container, reported)
    broker = service.broker(path)
    if not row.deleted:  # Deleting a container frees space and waits for this row, so it must work on a full drive.
        service.node.check_free_space_for(broker.database, request)
    if not _accepts_rows(service, request, path, broker):
        return plain(HTTPStatus.NOT_FOUND, "No such account")
    broker.report(row)
    return plain(HTTPStatus.NO_CONTENT if reported.delete_timestamp > reported.put_timestamp else HTTPStatus.CREATED)


def update(service: AccountService, request: Request) -> Response:
    """Stores the rows of many containers durably. If any row is invalid, none is stored and the response is 400."""
    broker = service.broker(request.backend_path(3, 3))
    updates = account_update.decode_many(request.body.read(account_update.MANY_BYTES_MAX))
    service.node.check_free_space_for(broker.database, request)
    try:
        broker.report_many([_row(container, each) for container, each in updates.items()])
    except NotFound:
        return plain(HTTPStatus.NOT_FOUND, "No such account")
    return plain(HTTPStatus.ACCEPTED)


def _row(container: str, reported: account_update.AccountUpdate) -> ContainerRow:
    put, delete, object_count, bytes_used, policy_index = reported
    is_deleted = int(is_container_deleted(put, delete, object_count))
    return ContainerRow(container, put, delete, object_count, bytes_used, is_deleted, policy_index)


def _accepts_rows(service: AccountService, request: Request, path: BackendPath, broker: AccountBroker) -> bool:
    assert path.account is not None
    if account_update.overrides_deleted(request.header) and broker.exists:
        return True
    try:
        return not broker.info(fresh=False).is_deleted
    except NotFound:
        if not service.node.is_auto_created(path.account):
            return False
    broker.create(path.account, Timestamp.parse(request.header("x-put-timestamp") or ""), service.node.clock.now())
    return True
