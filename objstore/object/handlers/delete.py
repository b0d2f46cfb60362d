"""The DELETE handler, which writes a tombstone.

It does so even if the object is unknown here, because the replica that this drive should have had may arrive later. See
doc/formats/servers.md. Source: tests/vectors/wire.
"""

from objstore.core.errors import Conflict, Damaged, KeyPromised
from objstore.core.http.headers import LATER, is_true
from objstore.core.names import BackendPath
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.container_update import ContainerUpdate
from objstore.core.wire.entries import KEY_PROMISE, KEYED
from objstore.core.wire.object_change import (
    OF_LATER_CONTAINER,
    TYPE,
    if_delete_at,
    is_from_deleted_container,
    is_replicated,
    replacement_headers,
)
from objstore.core.wire.object_lock import UNCHECKED, is_unchecked
from objstore.core.wire.object_read import CHANGED, OPEN_EXPIRED
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.errors import refused
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, plain
from objstore.object.context import ObjectContext
from objstore.object.handlers.expiry import ExpiryUpdates
from objstore.object.handlers.promise import retry_while_promised
from objstore.object.updates.container_updates import (
    NO_MORE_HEADERS,
    MoreHeaders,
    RowUpdate,
    UpdateDestinations,
    cause_of,
    container_replicas,
)
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import CONTENT_TYPE, Absent, StoredObject


class DeleteHandler:
    def __init__(self, context: ObjectContext) -> None:
        self._context = context
        self._expiries = ExpiryUpdates(context)

    def __call__(self, request: Request) -> Response:
        if request.header(KEYED) is None:
            return self._delete(request)
        try:
            return retry_while_promised(lambda: self._delete(request), lambda error: type(error) is not KeyPromised)
        except KeyPromised as error:
            return refused(error, {KEY_PROMISE: error.timestamp.internal})

    def _delete(self, request: Request) -> Response:
        path, address = self._context.locate_for_change(request)
        self._context.make_room(address.device)
        timestamp = request.timestamp()
        if_delete_at_s = if_delete_at(request.header)
        sync_headers, stored, lost = self._context.stat_for_write(request, address)
        is_lost = lost is not None and lost.data is not None
        if is_lost and if_delete_at_s is not None:
            raise Damaged("The object")
        if isinstance(stored, Absent) and WriteOrder.of(request.header) is WriteOrder.LAST:
            _refuse_below_prepared(address, stored, timestamp)
        refusal = self._refusal(request, address, stored, if_delete_at_s)
        if refusal is not None:
            if isinstance(stored, Absent) and stored.timestamp == timestamp:
                # This is a repeat of the same DELETE, for container servers that the first did not name
                # (proxy/server/write/target_takeover.py).
                refusal.headers |= self._report(
                    request, path, address, timestamp, container_replicas(request, path), is_again=True
                )
            refusal.headers |= sync_headers | self._context.primaries(address)  # A 404 counts towards the quorum.
            return refusal
        if not isinstance(stored, Absent) and is_unchecked(request.header, stored.headers):
            return plain(HTTPStatus.FORBIDDEN, UNCHECKED)
        more = self._write(request, path, address, stored, timestamp)
        sees_expired = if_delete_at_s is not None or is_true(request.header(OPEN_EXPIRED))
        is_gone = isinstance(stored, Absent) or (not sees_expired and stored.is_expired(self._context.clock.now()))
        own = sync_headers | self._context.primaries(address)
        if not isinstance(stored, Absent):
            own |= replacement_headers(stored.headers)
        status = HTTPStatus.NOT_FOUND if is_gone and not is_lost else HTTPStatus.NO_CONTENT
        return _response(status, stored, timestamp, {**more, **own})

    def _refusal(
        self, request: Request, address: ObjectAddress, stored: StoredObject | Absent, if_delete_at_s: int | None
    ) -> Response | None:
        """Returns the response if no tombstone is to be written, and None otherwise."""
        timestamp = request.timestamp()
        if isinstance(stored, Absent):
            if if_delete_at_s is not None and stored.timestamp is None:
                return plain(HTTPStatus.NOT_FOUND)
            if stored.timestamp is not None and stored.timestamp >= timestamp:
                return _response(HTTPStatus.NOT_FOUND, stored, stored.timestamp)
            return None
        if is_from_deleted_container(request.header, stored.headers):
            return plain(HTTPStatus.GONE, OF_LATER_CONTAINER)
        # A proxy retries a DELETE that meets its own timestamp. A replicated tombstone is final, and wins that tie.
        is_tie = stored.data_timestamp == timestamp and not is_replicated(request.header)
        if is_tie or stored.data_timestamp > timestamp:
            more = {TYPE: stored.headers.get(CONTENT_TYPE, ""), **_later(stored, timestamp)}
            return refused(Conflict(address.name, stored.data_timestamp), more)
        if if_delete_at_s is not None and stored.delete_at_s != if_delete_at_s:
            return plain(HTTPStatus.PRECONDITION_FAILED, "X-If-Delete-At and X-Delete-At do not match")
        return None

    def _write(
        self,
        request: Request,
        path: BackendPath,
        address: ObjectAddress,
        stored: StoredObject | Absent,
        timestamp: Timestamp,
    ) -> MoreHeaders:
        order = WriteOrder.of(request.header)
        engine = self._context.engine(address)
        replicas = container_replicas(request, path)
        with self._context.change(request, address.device) as change:
            change.begin()
            with self._context.updates.announced(replicas):
                self._context.threads.run_short(
                    address.device,
                    lambda: engine.delete(address, timestamp, order=order),
                )
            if not isinstance(stored, Absent):
                old_s = stored.delete_at_s
                self._expiries.changed(request, path, address, stored.data_timestamp, stored.size, None, old_s)
            return self._report(request, path, address, timestamp, replicas)

    def _report(
        self,
        request: Request,
        path: BackendPath,
        address: ObjectAddress,
        timestamp: Timestamp,
        replicas: UpdateDestinations,
        *,
        is_again: bool = False,
    ) -> MoreHeaders:
        """Sends the container's row."""
        row = ContainerUpdate("DELETE", *path.of_object, address.policy_index, timestamp, cause=cause_of(request))
        reports = [RowUpdate(row, replicas)]
        return self._context.updates.send(address.device, address.policy_index, reports, is_again=is_again)


def _refuse_below_prepared(address: ObjectAddress, stored: Absent, timestamp: Timestamp) -> None:
    """Raises Conflict if a prepared version follows a tombstone that is newer than the DELETE.

    Reads may already return that version, so the tombstone does not show that the object is gone. Without such a
    tombstone, the engine refuses the DELETE (storage/promises.py).
    """
    versions = stored.versions
    if versions is not None and versions.deleted is not None and timestamp < versions.deleted < versions.latest:
        raise Conflict(address.name, versions.latest)


def _response(
    status: int, stored: StoredObject | Absent, timestamp: Timestamp, more: MoreHeaders = NO_MORE_HEADERS
) -> Response:
    content_type = "" if isinstance(stored, Absent) else stored.headers.get(CONTENT_TYPE, "")
    headers = {CHANGED: timestamp.internal, TYPE: content_type}
    return plain(status, headers={**headers, **_later(stored, timestamp), **more})


def _later(stored: StoredObject | Absent, timestamp: Timestamp) -> dict[str, str]:
    """Returns the header that reports a POST later than the DELETE. That POST would survive, and apply to the next
    object of this name."""
    if isinstance(stored, Absent) or stored.timestamp <= timestamp:
        return {}
    return {LATER: stored.timestamp.internal}
