"""Validation of X-Delete-At, and the updates of the expiry queue. See doc/formats/objects.md and
doc/formats/servers.md.

The entry for a new expiry time is sent to the queue's container like any other row. The entry for an old time is
removed only through async_pending, and only by the replicas that the proxy has chosen, so that one request does not
queue the same removal three times.
"""

from objstore.core.errors import BadRequest
from objstore.core.names import BackendPath
from objstore.core.timestamp import Timestamp
from objstore.core.wire.object_change import cleans_queue, is_replicated
from objstore.core.wire.update_targets import QUEUE_CONTAINER
from objstore.http.wsgi.request import Request
from objstore.object.updates.container_updates import RowUpdate, cause_of, queue_replicas
from objstore.storage.address import ObjectAddress
lazy from objstore.object.context import ObjectContext


def parse_delete_at(request: Request, timestamp: Timestamp) -> int | None:
    """Returns X-Delete-At in seconds, or None if it is not set.

    Raises BadRequest if the value is not a number or is earlier than the request's timestamp. Replicated writes may be
    in the past, because an object can expire in transit.
    """
    text = request.header("x-delete-at")
    if not text:
        return None
    if not (text.isascii() and text.isdigit()):
        raise BadRequest("Non-integer X-Delete-At")
    moment = int(text)
    if moment < timestamp.seconds and not is_replicated(request.header):
        raise BadRequest("X-Delete-At in past")
    return moment


class ExpiryUpdates:
    def __init__(self, context: ObjectContext) -> None:
        self._context = context

    def changed(
        self,
        request: Request,
        path: BackendPath,
        address: ObjectAddress,
        data_timestamp: Timestamp,
        size: int,
        new_s: int | None,
        old_s: int | None,
    ) -> tuple[RowUpdate, ...]:
        """Updates the queue from `old_s` to `new_s`, and returns the rows to send along with the container's row.

        size: The object's size, for statistics.
        new_s, old_s: Expiry times in seconds, or None for no expiry.
        """
        if new_s == old_s and new_s is None or is_replicated(request.header):
            return ()
        names, timestamp, queue = path.of_object, request.timestamp(), self._context.expiry
        reports: tuple[RowUpdate, ...] = ()
        if new_s is not None:
            row = queue.expiry(new_s, names, size, timestamp, data_timestamp)
            container = request.header(QUEUE_CONTAINER) or row.container
            row = row._replace(container=container, cause=cause_of(request))
            reports = (RowUpdate(row, queue_replicas(request, row.account, row.container)),)
        if old_s is not None and old_s != new_s and cleans_queue(request.header):
            row = queue.removal(old_s, names, timestamp)._replace(cause=cause_of(request))
            self._context.updates.keep(address.device, address.policy_index, row)
        return reports
