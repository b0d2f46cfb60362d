"""FEED, with which bucket replication follows the rows of a container (core/wire/row_feed.py)."""

from objstore.container.service import ContainerService
from objstore.core.errors import Corrupt, NotFound
from objstore.core.wire.row_feed import RowQuery, RowReply
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.runtime.disk.sql import Connection
from objstore.storage.db.connection import read_transaction
from objstore.storage.db.container.feed import read_feed

_QUERY_BYTES_MAX = 32 << 20


def follow_rows(service: ContainerService, request: Request) -> Response:
    database = service.broker(request.backend_path(4, 4)).database
    query, now_s = RowQuery.decode(request.body.read(_QUERY_BYTES_MAX)), service.node.clock.now().seconds

    def read(connection: Connection) -> RowReply:
        with read_transaction(connection):
            return read_feed(connection, query)

    try:
        if not query.names:
            database.flush()  # A read would skip the pending rows if another writer held the lock.
        reply = database.read(read, fresh=False)
    except NotFound, Corrupt:
        reply = RowReply()
    else:
        if reply.shards and len(database.files()) > 1:
            reply = reply._replace(is_complete=False)  # The retiring database has rows that no shard has yet.
    return Response(HTTPStatus.OK, {"content-type": "application/json"}, reply._replace(now_s=now_s).encode())
