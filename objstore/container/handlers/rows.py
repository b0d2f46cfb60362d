"""Requests for objects' rows: PUT, DELETE and CLAIM of one row, UPDATE of many, and the records of write batches.

Rows are durable before the response is sent. A row needs only the database file, so the database of a deleted container
accepts rows too, and a live row revives the container unless its deletion is confirmed. If the container is sharded, a
caller that accepts redirects is redirected to the shard. See doc/formats/servers.md.
"""

from collections.abc import Callable
from functools import lru_cache
from typing import Any

from objstore.container.handlers.put import NO_CONTAINER
from objstore.container.service import ContainerService
from objstore.core.errors import BadRequest, BodyTooLarge, DomainError, NotFound
from objstore.core.listing import Selection
from objstore.core.names import BackendPath, backend_path
from objstore.core.object_row import ObjectRow
from objstore.core.timestamp import Timestamp
from objstore.core.wire import container_update
from objstore.core.wire.container_update import Redirect
from objstore.core.wire.name_claim import rival_prefix
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.http.wsgi.write_channel import ReceivedRecord
from objstore.runtime.concurrency.time_slice import yielding_json_loads, yielding_map
from objstore.storage.db.container.broker import ContainerBroker
from objstore.storage.db.pending.records import object_row
from objstore.storage.db.replication.wire_rows import object_row_of

UPDATE_BYTES_MAX = 64 * 1024 * 1024
"""The largest body of an UPDATE."""


def put_row(service: ContainerService, request: Request, path: BackendPath) -> Response:
    return _store(service, request, path, HTTPStatus.CREATED)


def delete_row(service: ContainerService, request: Request, path: BackendPath) -> Response:
    return _store(service, request, path, HTTPStatus.NO_CONTENT)


def claim(service: ContainerService, request: Request) -> Response:
    """Stores a row unless its name is claimed (core/wire/name_claim.py)."""
    path = request.backend_path(5, 5)
    row = _row_of(container_update.decode("PUT", path.of_object, request.header, service.row_policy(request)))
    broker = service.broker(path)
    service.node.check_free_space_for(broker.database, request)
    rivals = Selection(service.node.limits.container_listing_limit, prefix=rival_prefix(row.name))
    assert path.account is not None and path.container is not None
    try:
        try:
            found = broker.add_if_first(row, rivals)
        except NotFound:
            if not service.may_create(path.account):
                raise
            names, index = (path.account, path.container), row.storage_policy_index
            service.template.create(broker, *names, request.timestamp(), index, {}, may_stay_unbuilt=True)
            service.note_change(path, broker)
            found = broker.add_if_first(row, rivals)
    except NotFound:
        return plain(HTTPStatus.NOT_FOUND, NO_CONTAINER)
    if found is not None:
        return Response(HTTPStatus.CONFLICT, {"content-type": "application/json"}, found)
    service.note_rows(path, broker)
    return plain(HTTPStatus.CREATED)


def update(service: ContainerService, request: Request) -> Response:
    """Stores many rows of one container. If any row is invalid, none is stored and the response is 400."""
    path = request.backend_path(4, 4)
    timestamp = request.timestamp()
    index = service.row_policy(request)
    rows = yielding_map(lambda item: object_row_of(item, index), json_list(request))
    broker = service.broker(path)
    service.node.check_free_space_for(broker.database, request)
    if not _added(service, request, path, broker, timestamp, lambda: broker.add_many(rows)):
        return plain(HTTPStatus.NOT_FOUND, NO_CONTAINER)
    return plain(HTTPStatus.ACCEPTED)


def commit_records(service: ContainerService, lane: str, records: list[ReceivedRecord]) -> None:
    """Stores the rows of a write batch (core/wire/write_records.py) with one sync.

    It declines a malformed row, and all rows if they cannot be stored. An object server then sends them by HTTP.
    """
    node, rows, needs_space = service.node, {}, False
    for record in records:
        try:
            row = object_row((*record.fields, None, None))
        except TypeError, ValueError:
            continue
        if row.name and row.size >= 0 and node.policies.by_index(row.storage_policy_index) is not None:
            rows[record] = row
            needs_space |= not row.deleted
    try:
        path = _path_of_lane(lane)
        broker = service.broker(path)
        if needs_space:
            node.check_free_space_for(broker.database)
        else:
            node.devices.make_room(path.device)
        broker.add_many(list(rows.values()))
    except DomainError, OSError:
        return
    service.note_rows(path, broker)
    for record, row in rows.items():
        record.method, record.status = "DELETE" if row.deleted else "PUT", HTTPStatus.CREATED


@lru_cache(maxsize=256)
def _path_of_lane(lane: str) -> BackendPath:
    return backend_path(lane, 4, 4)


def json_list(request: Request) -> list[Any]:
    """Parses the body as a JSON list. Raises BadRequest or BodyTooLarge."""
    if (request.content_length or 0) > UPDATE_BYTES_MAX:
        raise BodyTooLarge(UPDATE_BYTES_MAX)
    body = request.body.read(UPDATE_BYTES_MAX + 1)
    if len(body) > UPDATE_BYTES_MAX:
        raise BodyTooLarge(UPDATE_BYTES_MAX)
    try:
        found = yielding_json_loads(body)
    except (ValueError, RecursionError) as error:
        raise BadRequest(f"Invalid JSON: {error}") from None
    if not isinstance(found, list):
        raise BadRequest("Invalid JSON: expected a list")
    return found


def _store(service: ContainerService, request: Request, path: BackendPath, status: int) -> Response:
    change = container_update.decode(request.method, path.of_object, request.header, service.row_policy(request))
    row = _row_of(change)
    times = _internal(change.content_type_timestamp), _internal(change.meta_timestamp)
    broker = service.broker(path)
    if not change.is_delete:
        service.node.check_free_space_for(broker.database, request)
    redirect = _redirect(request, row.name, broker)
    if redirect is not None:
        return redirect
    if not _added(service, request, path, broker, change.timestamp, lambda: broker.add(row, *times)):
        return plain(HTTPStatus.NOT_FOUND, NO_CONTAINER)
    return plain(status)


def _row_of(change: container_update.ContainerUpdate) -> ObjectRow:
    return ObjectRow(
        change.obj,
        change.timestamp.internal,
        change.size,
        container_update.text_if_utf8(change.content_type),
        container_update.text_if_utf8(change.etag),
        int(change.is_delete),
        change.policy_index,
    )


def _added(
    service: ContainerService,
    request: Request,
    path: BackendPath,
    broker: ContainerBroker,
    timestamp: Timestamp,
    add: Callable[[], None],
) -> bool:
    """Stores rows by calling add(), and creates a missing database if that is allowed. Returns False if there is
    none."""
    try:
        add()
    except NotFound:
        assert path.account is not None and path.container is not None
        if not service.may_create(path.account):
            return False
        broker.create(path.account, path.container, timestamp, service.node.clock.now(), service.row_policy(request))
        service.note_change(path, broker)
        add()
    service.note_rows(path, broker)
    return True


def _redirect(request: Request, name: str, broker: ContainerBroker) -> Response | None:
    """Returns a 301 to the shard that receives this name's updates, if there is one and the caller accepts
    redirects."""
    if not container_update.accepts_redirect(request.header):
        return None
    try:
        shard = broker.shard_for_update(name)
    except NotFound:
        return None
    if shard is None:
        return None
    headers = container_update.redirect_headers(Redirect(shard.name, Timestamp.parse(shard.timestamp)), name)
    return plain(HTTPStatus.MOVED_PERMANENTLY, "This container is sharded", headers)


def _internal(timestamp: Timestamp | None) -> str | None:
    return None if timestamp is None else timestamp.internal
