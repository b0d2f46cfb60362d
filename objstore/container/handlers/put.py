"""PUT, POST and DELETE of a container. See doc/formats/servers.md."""

from collections.abc import Sequence

from objstore.backend.dbserver.server import latest_timestamp, newer_timestamp_headers
from objstore.container.account_update import account_nodes, is_no_account
from objstore.container.service import ContainerService
from objstore.core.bucket_move import MOVE_HEADER
from objstore.core.errors import NotFound
from objstore.core.names import BackendPath
from objstore.core.policy import LEGACY_INDEX
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import LATEST
from objstore.core.wire.container_change import (
    CLOSED,
    CLOSED_AT,
    CLOSED_ITEM,
    IF_EMPTY,
    POLICY_DEFAULT,
    REOPENED,
    is_confirmed,
    is_final,
    keeps_timestamp,
)
from objstore.core.wire.container_info import SHARD_GENERATION
from objstore.core.wire.request import POLICY_INDEX
from objstore.core.wire.update_targets import listed
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.storage.db import metadata as meta
from objstore.storage.db.container.broker import ContainerBroker, PutResult
from objstore.storage.db.container.stat import closed_at
from objstore.storage.db.container.sync_links import may_have_link

NO_CONTAINER = "No such container"


def put_container(service: ContainerService, request: Request, path: BackendPath) -> Response:
    timestamp = request.timestamp()
    nodes = account_nodes(request)
    policy_index = service.policy_of(request)
    default_index = service.policy_of(request, POLICY_DEFAULT)
    broker = service.broker(path)
    items = service.metadata_of(request, timestamp)
    result = _put(service, items, path, broker, timestamp, policy_index, default_index, is_final(request.header))
    later = newer_timestamp_headers(timestamp, result.info, items)
    headers = {POLICY_INDEX: str(result.info.storage_policy_index), **later}
    if result.is_mismatch:
        return plain(HTTPStatus.CONFLICT, "The container has another storage policy", headers)
    if result.is_closed:
        return plain(HTTPStatus.SERVICE_UNAVAILABLE, "The shards of the deleted container are being removed")
    if result.is_stale and not is_final(request.header):
        return plain(HTTPStatus.CONFLICT, "The container has a newer DELETE timestamp", headers)
    if may_have_link(result.info.metadata):
        broker.update_sync_link()
    response = plain(HTTPStatus.CREATED if result.is_created else HTTPStatus.ACCEPTED, headers=headers)
    return _reported(request, response, service.report_to_account(request, path, nodes, broker, result.info))


def post(service: ContainerService, request: Request) -> Response:
    path = request.backend_path(4, 4)
    timestamp = request.timestamp()
    if request.header(CLOSED[0]) is None:  # Closing a container is part of deleting it, which frees space.
        service.node.check_free_space(path, request)
    put_timestamp = None if keeps_timestamp(request.header) else timestamp
    broker = service.broker(path)
    items = service.metadata_of(request, timestamp)
    if put_timestamp is None and items.keys() == {CLOSED_ITEM}:
        return _close(request, broker, timestamp, items[CLOSED_ITEM][0])
    try:
        before = broker.post(put_timestamp, items, service.check_metadata)
    except NotFound:
        return plain(HTTPStatus.NOT_FOUND, NO_CONTAINER)
    if before.is_deleted:
        return plain(HTTPStatus.NOT_FOUND, NO_CONTAINER)
    broker.update_sync_link()
    if before.is_revived and (nodes := account_nodes(request)):
        service.report_to_account(request, path, nodes, broker, broker.info())
    if MOVE_HEADER in items:
        service.note_change(path, broker)  # The account must learn of a new policy.
    return plain(HTTPStatus.NO_CONTENT, headers=newer_timestamp_headers(timestamp, before, items))


def _close(request: Request, broker: ContainerBroker, timestamp: Timestamp, value: str) -> Response:
    """Closes or reopens a container."""
    try:
        info = broker.close(timestamp, value, if_empty=request.header(IF_EMPTY[0]) is not None)
    except NotFound:
        return plain(HTTPStatus.NOT_FOUND, NO_CONTAINER)
    if info.is_deleted:
        return plain(HTTPStatus.NOT_FOUND, NO_CONTAINER)
    headers = {LATEST: latest_timestamp(info), CLOSED_AT: closed_at(info)}
    return plain(HTTPStatus.NO_CONTENT, headers=headers | newer_timestamp_headers(timestamp, info, [CLOSED_ITEM]))


def delete_container(service: ContainerService, request: Request, path: BackendPath) -> Response:
    """Deletes a container. This works on a full drive, because it needs only the space that SQLite itself uses."""
    timestamp = request.timestamp()
    nodes = account_nodes(request)
    broker = service.broker(path)
    try:
        is_checked, since = request.header(SHARD_GENERATION) is not None, request.header(CLOSED_AT) or ""
        result = broker.delete(timestamp, is_final=is_final(request.header), is_checked=is_checked, closed_since=since)
    except NotFound:
        return _reported(request, plain(HTTPStatus.NOT_FOUND, NO_CONTAINER), ())
    if not result.is_empty:
        return plain(HTTPStatus.CONFLICT, "The container is not empty")
    if result.is_reopened:
        return plain(HTTPStatus.CONFLICT, "The container has been reopened", {REOPENED: "yes"})
    if not (result.is_deleted or is_final(request.header)):
        return plain(
            HTTPStatus.CONFLICT,
            "The container has a newer PUT timestamp",
            newer_timestamp_headers(timestamp, result.info),
        )
    if may_have_link(result.info.metadata):
        broker.update_sync_link()
    response = plain(HTTPStatus.NO_CONTENT if result.existed else HTTPStatus.NOT_FOUND)
    if is_confirmed(timestamp.internal):
        service.note_change(path, broker)  # The reporter merges the steps, which the daemons do not read.
    if result.closed_at:
        response.headers[CLOSED_AT] = result.closed_at
    return _reported(request, response, service.report_to_account(request, path, nodes, broker, result.info))


def _reported(request: Request, response: Response, statuses: Sequence[int | None]) -> Response:
    """Returns the final response to a completed change, given the statuses from the account servers."""
    if is_final(request.header):
        response.headers |= listed(status is not None and is_success(status) for status in statuses)
    elif is_no_account(statuses):
        return plain(HTTPStatus.NOT_FOUND, "No such account")
    return response


def _put(
    service: ContainerService,
    items: meta.Metadata,
    path: BackendPath,
    broker: ContainerBroker,
    timestamp: Timestamp,
    policy_index: int | None,
    default_index: int | None,
    may_stay_unbuilt: bool,
) -> PutResult:
    service.check_metadata(items)
    fallback = LEGACY_INDEX if default_index is None else default_index
    if not broker.exists:
        index = fallback if policy_index is None else policy_index
        assert path.account is not None and path.container is not None
        info = service.template.create(
            broker, path.account, path.container, timestamp, index, items, may_stay_unbuilt=may_stay_unbuilt
        )
        if info is not None:
            if may_stay_unbuilt:
                service.note_change(path, broker)  # The reporter builds the file.
            return PutResult(info, is_created=True)
    return broker.put(timestamp, items, service.check_metadata, policy_index, fallback)
