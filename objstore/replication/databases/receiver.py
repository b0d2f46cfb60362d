"""The receiving side of database replication (wire/replication/replicate_database.py). Account and container servers
call replicate().

Arguments are validated before anything is changed, because a replica must not store data that it cannot read again.
Invalid arguments get 400. See doc/formats/databases.md.
"""

import json
import re
from collections.abc import Callable, Sequence
from functools import partial
from operator import attrgetter
from typing import Any

from objstore.core.errors import BadRequest, BodyTooLarge, NotFound
from objstore.core.hashing import HashSecrets
from objstore.core.names import text_of
from objstore.core.timestamp import Timestamp
from objstore.core.wire import shard_range
from objstore.core.wire.replication import change_tokens
from objstore.core.wire.replication import replicate_database as wire
from objstore.core.wire.replication.replicate_database import FilePiece
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.replication import in_sync_cache
from objstore.replication.databases import upload
from objstore.runtime.clock import Clock
from objstore.runtime.concurrency.stalls import unless_stalled
from objstore.runtime.concurrency.time_slice import yielding_json_loads, yielding_map
from objstore.runtime.disk import presence
from objstore.runtime.disk.devices import Devices, Reserve
from objstore.runtime.disk.errors import disk_errors
from objstore.storage.db import losses, on_disk
from objstore.storage.db import metadata as meta
from objstore.storage.db.container import shards
from objstore.storage.db.container.broker import ContainerBroker
from objstore.storage.db.damage import Loss
from objstore.storage.db.database import Database, Databases
from objstore.storage.db.location import ACCOUNTS
from objstore.storage.db.maintenance.check import received_file_problem
from objstore.storage.db.replication import inbound, outbound
from objstore.storage.db.replication.wire_rows import container_row_of, object_row_of, row_id_of
from objstore.storage.db.rows import merge_container_rows, merge_object_rows
from objstore.storage.db.sync_points import raise_sync_points

BODY_BYTES_MAX = 256 * 1024 * 1024
"""The limit for one REPLICATE body. A merge_items request of 8,000 rows with the longest names stays far below it."""

_MERGED_AT_A_TIME = 1000
"""The number of rows that are prepared in Python, under the interpreter's lock, before SQLite runs."""

_OFFER_WINDOW_MAX = 32_000
"""The largest range of ROWIDs with which an offer is compared."""

_HASH = re.compile(r"[0-9a-f]{32}\Z")

Operation = Callable[[Database, list[Any], Timestamp], Response]


def replicate(
    databases: Databases, devices: Devices, clock: Clock, request: Request, secrets: HashSecrets, reserve: Reserve
) -> Response:
    """Serves one REPLICATE request. Raises DeviceUnavailable, BadRequest and the errors of the brokers.

    secrets: Used to verify that a received file belongs to the account or container that its path stands for.
    reserve: The free space that uploads must leave.
    """
    if change_tokens.is_request(request.header):
        return in_sync_cache.respond(
            request, partial(_stamps, databases, devices, clock, request.backend_path(2, 2).device)
        )
    device, partition, hash_hex = _path(request)
    device_path = devices.path(device)
    if (piece := FilePiece.of(request.header)) is not None:
        return upload.receive(databases, device_path, reserve, piece, request)
    if request.header("content-type") == wire.TURN_TYPE:
        with databases.large_arrivals.step(device_path, wire.turn_bytes(request.header)):
            request.body.read(1)
        return plain(HTTPStatus.NO_CONTENT)
    name, arguments = _call(request)
    operation = _OPERATIONS.get(name)
    if operation is None or (name in _CONTAINERS_ONLY and databases.kind.datadir == ACCOUNTS):
        raise BadRequest(f"Unknown operation {name!r}")
    if not _HASH.match(hash_hex) or not (partition.isascii() and partition.isdigit()):
        return _missing()
    database = databases.at(device_path, partition, hash_hex)
    # The sender gets 507 as soon as the drive is out of service. A write that has started completes in the background.
    check = partial(databases.threads.check, device_path)
    if name in _INSTALLERS:
        with disk_errors(device):
            unless_stalled(partial(_check_received, database, arguments, secrets), check)
    stamp = None
    if change_tokens.is_token_requested(request.header):
        # Read the token first, so that the next token check reveals any change made during this request.
        (stamp,) = _stamps(databases, devices, clock, device, (int(partition),))
    try:
        with disk_errors(device):
            response = unless_stalled(partial(operation, database, arguments, clock.now()), check)
    except NotFound:
        return _missing()
    if stamp is not None:
        response.headers[change_tokens.CHANGE_TOKEN] = stamp.hex()
    return response


def _stamps(
    databases: Databases, devices: Devices, clock: Clock, device: str, partitions: Sequence[int]
) -> list[bytes]:
    path = devices.path(device)
    return databases.threads.read(
        path, on_disk.change_tokens, path, databases.kind.datadir, partitions, clock.now().seconds
    )


def _sync(database: Database, arguments: list[Any], now: Timestamp) -> Response:
    remote = _remote_state(arguments)
    losses.inspect(database)
    state = ContainerBroker(database).state().sharding if database.location.datadir != ACCOUNTS else ""
    datadir = database.location.datadir
    if database.read(lambda connection: inbound.is_behind(connection, datadir, remote)):
        database.write(lambda connection: inbound.merge_remote_state(connection, datadir, remote, now.internal))
        _update_sync_link(database)
    reply = database.read(lambda connection: inbound.sync_reply(connection, datadir, remote.id, state))
    return Response(HTTPStatus.OK, {"content-type": "text/html; charset=UTF-8"}, json.dumps(reply).encode())


def _merge_items(database: Database, arguments: list[Any], now: Timestamp) -> Response:
    items, sender = _arguments(arguments, 2)
    _check_list(items)
    is_account = database.location.datadir == ACCOUNTS
    point = max((wire.row_id(row_id_of(item)) for item in items if isinstance(item, dict)), default=-1)
    to_row: Callable[[Any], Any] = container_row_of if is_account else object_row_of
    rows = yielding_map(to_row, items)
    merge: Callable[[Any, Any], None] = merge_container_rows if is_account else merge_object_rows

    def change(connection: Any) -> None:
        # Merge in index order, so that each page of the index is visited once.
        in_order = sorted(rows, key=attrgetter("name"))
        for start in range(0, len(rows), _MERGED_AT_A_TIME):
            merge(connection, in_order[start : start + _MERGED_AT_A_TIME])
        if point >= 0:
            raise_sync_points(connection, [(wire.text(sender), point)])

    wire.text(sender)
    database.write(change)
    return plain(HTTPStatus.ACCEPTED)


def _offer_items(database: Database, arguments: list[Any], now: Timestamp) -> Response:
    keys, first, last = _arguments(arguments, 3)
    _check_list(keys)
    first = wire.row_id(first)
    last = min(wire.row_id(last), first + _OFFER_WINDOW_MAX)
    known = database.read(lambda connection: set(outbound.row_keys(connection, first, last)), fresh=False)
    try:
        missing = [index for index, key in enumerate(keys) if tuple(key) not in known]
    except TypeError:
        raise BadRequest("expected a name, a timestamp and a policy index for each row") from None
    return Response(HTTPStatus.OK, {"content-type": "application/json"}, json.dumps(missing).encode())


def _merge_syncs(database: Database, arguments: list[Any], now: Timestamp) -> Response:
    (items,) = _arguments(arguments, 1)
    _check_list(items)
    points = []
    for item in items:
        if not isinstance(item, dict) or not isinstance(item.get("sync_point"), int):
            raise BadRequest("Invalid sync point")
        points.append((wire.text(item.get("remote_id")), wire.row_id(item["sync_point"])))
    database.write(lambda connection: raise_sync_points(connection, points))
    return plain(HTTPStatus.ACCEPTED)


def _complete_rsync(database: Database, arguments: list[Any], now: Timestamp) -> Response:
    received, final_name = _received_file(database, arguments)
    losses.inspect(database)  # The file must not hide that the database has vanished.
    if not inbound.install(database, received, final_name):
        if database.exists:  # Another replica was first, so no later request would remove the file.
            database.shared.threads.run(database.location.device_path, database.shared.fs.unlink, received)
        return _missing()
    losses.inspect(database)  # It writes the second copy.
    _update_sync_link(database)
    return plain(HTTPStatus.NO_CONTENT)


def _rsync_then_merge(database: Database, arguments: list[Any], now: Timestamp) -> Response:
    received, _ = _received_file(database, arguments)
    if database.location.datadir != ACCOUNTS and database.exists and ContainerBroker(database).state().is_retired:
        database.shared.threads.run(database.location.device_path, database.shared.fs.unlink, received)
        return _missing()
    if not inbound.install_merged(database, received, now.internal):
        return _missing()
    losses.inspect(database)
    _update_sync_link(database)
    return plain(HTTPStatus.NO_CONTENT)


def _merge_shard_ranges(database: Database, arguments: list[Any], now: Timestamp) -> Response:
    items, _ = _arguments(arguments, 2)
    _check_list(items)
    ContainerBroker(database).merge_shard_ranges([shard_range.shard_range_of(item) for item in items])
    return plain(HTTPStatus.ACCEPTED)


def _get_shard_ranges(database: Database, arguments: list[Any], now: Timestamp) -> Response:
    found = database.read(
        lambda connection: shards.read_ranges(connection, with_deleted=True, with_own=True), fresh=False
    )
    body = shard_range.encode(found)
    return Response(HTTPStatus.OK, {"content-type": "application/json"}, body)


def _mark_incomplete(database: Database, arguments: list[Any], now: Timestamp) -> Response:
    has_settings, if_missing = _arguments(arguments, 2)
    if not (isinstance(has_settings, bool) and isinstance(if_missing, bool)):
        raise BadRequest("expected two booleans")
    if not (if_missing and database.exists):
        losses.inherit(database, Loss.ROWS if has_settings else Loss.SETTINGS)
    return plain(HTTPStatus.NO_CONTENT)


def _update_sync_link(database: Database) -> None:
    """Updates the container sync link, because replication may have enabled or disabled container sync."""
    if database.location.datadir != ACCOUNTS:
        ContainerBroker(database).update_sync_link()


_OPERATIONS: dict[str, Operation] = {
    "sync": _sync,
    "offer_items": _offer_items,
    "merge_items": _merge_items,
    "merge_syncs": _merge_syncs,
    "complete_rsync": _complete_rsync,
    "rsync_then_merge": _rsync_then_merge,
    "merge_shard_ranges": _merge_shard_ranges,
    "get_shard_ranges": _get_shard_ranges,
    "mark_incomplete": _mark_incomplete,
}
_INSTALLERS = frozenset({"complete_rsync", "rsync_then_merge"})
_CONTAINERS_ONLY = frozenset({"offer_items", "merge_shard_ranges", "get_shard_ranges"})


def _path(request: Request) -> tuple[str, str, str]:
    """Parses the path /device/partition/hash, in which the hash takes the position of the account."""
    path = request.backend_path(3, 3)
    assert path.account is not None
    return path.device, path.partition, text_of(path.account)


def _call(request: Request) -> tuple[str, list[Any]]:
    body = request.body.read(BODY_BYTES_MAX + 1)
    if len(body) > BODY_BYTES_MAX:
        raise BodyTooLarge(BODY_BYTES_MAX)
    return wire.decode(body, yielding_json_loads)


def _remote_state(arguments: list[Any]) -> wire.DatabaseState:
    fields = wire.fields_of(arguments)
    try:
        return wire.state_of(fields, meta.parse(fields.get("metadata")))
    except (ValueError, TypeError, KeyError) as error:
        raise BadRequest(f"Invalid sync: {error}") from None


def _received_file(database: Database, arguments: list[Any]) -> tuple[str, str | None]:
    """Returns the path of the received file and its final name. Both come from the network, and must not leave their
    directories."""
    if not 1 <= len(arguments) <= 2:
        raise BadRequest("expected the name of a file")
    name = wire.temporary_name(arguments[0])
    final_name = wire.text(arguments[1]) if len(arguments) == 2 else None
    location = database.location
    if final_name is not None and not re.fullmatch(rf"{location.hash}(_[0-9]{{10}}\.[0-9]{{5}})?\.db", final_name):
        raise BadRequest(f"{final_name!r} is not the name of this database")
    return f"{location.device_path}/tmp/{name}", final_name


def _check_received(database: Database, arguments: list[Any], secrets: HashSecrets) -> None:
    """Rejects and removes a received file that is corrupt or belongs to another database."""
    path, _ = _received_file(database, arguments)
    location, fs = database.location, database.shared.fs

    def check() -> str:
        problem = received_file_problem(path, secrets, location.hash)
        if problem:
            fs.unlink(path)
        return problem

    problem = (
        database.shared.threads.run(location.device_path, check)
        if database.read_in_thread(presence.lexists, path)
        else ""
    )
    if problem:
        database.shared.logger.error("hash=%s file=%r reason=%r: rejected a peer's file", location.hash, path, problem)
        raise BadRequest(f"the file is refused: {problem}")


def _arguments(arguments: list[Any], count: int) -> list[Any]:
    if len(arguments) != count:
        raise BadRequest(f"expected {count} arguments, not {len(arguments)}")
    return arguments


def _check_list(value: Any) -> None:
    if not isinstance(value, list):
        raise BadRequest("expected a list")


def _missing() -> Response:
    return plain(HTTPStatus.NOT_FOUND, "No such database")
