"""Keeps the responses of an incomplete replica (db/damage.py) out of every quorum. See core/wire/incomplete.py."""

from collections.abc import Callable

from objstore.core.errors import BadRequest, Corrupt, Damaged, NotFound
from objstore.core.wire import account_update, shard_range
from objstore.core.wire.consistency.times import SPREAD, TIMES
from objstore.core.wire.container_change import CLOSED_ITEM
from objstore.core.wire.incomplete import ACCEPTS_LOSS, OF_ROWS, OF_SETTINGS
from objstore.core.wire.name_claim import CLAIM
from objstore.core.wire.row_feed import FEED
from objstore.core.wire.sharding import SHARD
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.dispatch import Handler
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.runtime.disk.guarded_devices import GuardedDevices
from objstore.storage.db import damage, losses, second_copy
from objstore.storage.db.damage import Loss
from objstore.storage.db.database import Database
from objstore.storage.db.location import ACCOUNTS

FIRST_LOOK = "objstore.first_look"
"""The environ key of losses.look() for the request's database, if the server has already called it."""
IS_LOST = "objstore.is_lost"
"""The environ key that is set if the partition has lost more drives than it tolerates, and so may lack anything."""
_OF_ROWS = frozenset({"UPDATE", account_update.MANY})
_GUARDED = frozenset({"GET", "HEAD", "PUT", "POST", "DELETE", TIMES, SPREAD, CLAIM, FEED, SHARD, *_OF_ROWS})
_ACCEPTED = {OF_ROWS: Loss.ROWS, OF_SETTINGS: Loss.SETTINGS}


def guarded(
    method: str, handler: Handler, datadir: str, database_at: Callable[..., Database], devices: GuardedDevices
) -> Handler:
    """Wraps a handler so that it raises Damaged if its response could be wrong because of the replica's loss.

    database_at: Returns a database, given a request's path and the database's names.
    """
    if method not in _GUARDED:
        return handler
    name_count, subject = (1, "The account") if datadir == ACCOUNTS else (2, "The bucket")

    def respond(request: Request) -> Response:
        try:
            path = request.backend_path(2 + name_count, 3 + name_count)
        except BadRequest:
            return handler(request)
        names = [name for name in (path.account, path.container, path.obj) if name is not None]
        accepted = _accepted_loss(request, is_row=len(names) > name_count)
        # A request that accepts every loss, such as a row, needs its database only after a failure.
        database = None if accepted is Loss.SETTINGS else database_at(path, *names[:name_count])
        if database is not None and (
            IS_LOST in request.environ or losses.inspect(database, request.environ.get(FIRST_LOOK)) > accepted
        ):
            raise Damaged(subject)
        try:
            response = handler(request)
        except NotFound, Corrupt:
            if losses.inspect(database_at(path, *names[:name_count])):
                raise Damaged(subject) from None
            raise
        # The loss may have occurred during the request.
        is_missing = response.status == HTTPStatus.NOT_FOUND
        if database is not None and devices.is_in_memory(path.device) and _is_unharmed(database, is_missing):
            return response
        if is_missing and losses.inspect(database_at(path, *names[:name_count])):
            raise Damaged(subject)
        if not is_missing and database is not None and database.loss() > accepted:
            raise Damaged(subject)
        return response

    return respond


def _is_unharmed(database: Database, is_missing: bool) -> bool:
    """Returns False in any doubt. The event loop calls this, because the kernel has just looked these names up."""
    location = database.location
    return not (damage.has_any_marker(database.shared.fs, location) or (is_missing and second_copy.exists(location)))


def _accepted_loss(request: Request, *, is_row: bool) -> Loss:
    """Returns the greatest loss with which a replica can still serve a request."""
    method = request.method
    if (
        (is_row and method != CLAIM)
        or method in _OF_ROWS
        or (method == "PUT" and shard_range.is_of_ranges(request.header))
    ):
        return Loss.SETTINGS
    if (stated := request.header(ACCEPTS_LOSS)) in _ACCEPTED:
        return _ACCEPTED[stated]
    # Closing a container is the first step of deleting it.
    return Loss.ROWS if method == "POST" and not request.header(CLOSED_ITEM.lower()) else Loss.NONE
