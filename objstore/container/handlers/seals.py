"""The operations of SHARD that fence and seal a replica (core/wire/seals.py). They raise NotFound or BadRequest."""

from objstore.core.errors import BadRequest
from objstore.core.timestamp import Timestamp
from objstore.core.wire import sharding
from objstore.core.wire.seals import ReplicaSeal
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import JSON, Response, plain
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.connection import read_transaction
from objstore.storage.db.container import current, seals
from objstore.storage.db.container.broker import ContainerBroker
from objstore.storage.db.container.stat import read_info


def report(broker: ContainerBroker) -> Response:
    def read(connection: Connection) -> ReplicaSeal:
        with read_transaction(connection):
            return _state(connection)

    return _response(broker.database.query(read))


def advance(broker: ContainerBroker, replica_id: str, fence: int, seal: int, *, is_new: bool) -> Response:
    def change(connection: Connection) -> ReplicaSeal | None:
        if replica_id not in ("", read_info(connection).id) or (is_new and seals.is_closed(connection)):
            return None
        return _changed(connection, seals.whole_range(connection)._replace(fence=fence, seal=seal))

    if fence and not replica_id:
        raise BadRequest("Expected the ID of the replica")
    return _response(broker.database.write(change))


def close(broker: ContainerBroker, generation: Timestamp) -> Response:
    def change(connection: Connection) -> ReplicaSeal:
        return _changed(connection, seals.whole_range(connection)._replace(closed=generation.normal))

    return _response(broker.database.write(change))


def _changed(connection: Connection, whole: seals.FencedRange) -> ReplicaSeal:
    if not current.may_derive(connection):
        raise BadRequest("Only the databases of buckets have seals")
    seals.add_ranges(connection, [whole])
    return _state(connection)


def _state(connection: Connection) -> ReplicaSeal:
    info = read_info(connection)
    return ReplicaSeal(info.id, info.hash, seals.seal_of(connection))


def _response(state: ReplicaSeal | None) -> Response:
    if state is None:
        return plain(HTTPStatus.CONFLICT, "The replica has been replaced, or its database is being retired")
    return Response(HTTPStatus.OK, {"content-type": JSON}, sharding.encode(*state))
