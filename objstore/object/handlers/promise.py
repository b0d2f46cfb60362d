"""The PROMISE handler, which keeps earlier writes from overtaking a conditional write (wire/consistency/promise.py)."""

from collections.abc import Callable

from objstore.core.errors import Promised
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import (
    WriteOrder,
    is_abort,
    observed_timestamps,
    unresolved_headers,
)
from objstore.core.wire.consistency.times import PRIMARIES, TO, devices_in
from objstore.core.wire.entries import KEY_HEAD, PREPARED_ENTRIES, KeyHead
from objstore.core.wire.header_values import Header
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.object.consistency.aborted_writes import AbortedWrites
from objstore.object.context import ObjectContext
from objstore.object.handlers.times import times_response
from objstore.runtime import green
from objstore.storage.address import ObjectAddress
from objstore.storage.engine import PromiseStore
from objstore.storage.keys import names_whole_key
from objstore.storage.promises import HELD_S, refuse_newer
from objstore.storage.resolve import versions_of

_POLL_S = 0.05


def retry_while_promised[T](write: Callable[[], T], waits_for: Callable[[Promised], bool]) -> T:
    """Calls write(), and retries until the promise that blocks it is resolved. Raises Promised if `waits_for` returns
    False for it."""
    for _ in range(round(HELD_S / _POLL_S)):
        try:
            return write()
        except Promised as promised:
            if not waits_for(promised):
                raise
            green.sleep(_POLL_S)
    return write()


class PromiseHandler:
    """The handler of PROMISE."""

    def __init__(self, context: ObjectContext, withdrawals: AbortedWrites) -> None:
        self._context = context
        self._withdrawals = withdrawals

    def __call__(self, request: Request) -> Response:
        """Handles a request. Raises Conflict, BadRequest, UnknownPolicy or DeviceUnavailable."""
        context = self._context
        _, address = context.locate_for_change(request)
        if request.header("x-timestamp") is None:
            return self._query(address)
        timestamp, own = request.timestamp(), context.sync_headers(address) | context.primaries(address)
        if is_abort(request.header) and WriteOrder.of(request.header) is WriteOrder.LAST:
            primaries = {*devices_in(request.header(TO)), *devices_in(own.get(PRIMARIES))}
            own |= self._withdrawals.withdraw(address, timestamp, primaries).headers()
        else:
            own |= context.threads.run_short(
                address.device, apply_promise, context, context.engine(address), address, timestamp, request.header
            )
            own |= context.sync_headers(address)  # The drive may have turned out to lack records meanwhile.
        return Response(HTTPStatus.NO_CONTENT, own)

    def _query(self, address: ObjectAddress) -> Response:
        # Read the promises first. A write is committed before its promise is removed, so at least one of them is seen.
        context = self._context
        unresolved = context.threads.read_short(address.device, context.engine(address).unresolved_promises, address)
        response = times_response(context, address)
        response.headers |= unresolved_headers(unresolved)
        return response


def apply_promise(
    context: ObjectContext, store: PromiseStore, address: ObjectAddress, timestamp: Timestamp, header: Header
) -> dict[str, str]:
    """Gives or releases a promise in a thread of the drive, and returns the headers of the response.

    Raises Conflict, BadRequest or DeviceUnavailable.
    """
    if is_abort(header):
        store.withdraw(address, timestamp)
        return {}
    (data, touched), headers = observed_timestamps(header), dict[str, str]()
    if names_whole_key(address):
        null, seen = context.null_address(address), KeyHead.parse(header(KEY_HEAD) or "")
        if prepared := store.promise_key(null, timestamp, seen, touched).prepared:
            headers[PREPARED_ENTRIES] = " ".join(Timestamp(ticks).normal for ticks in prepared)
    else:
        if (lost := context.lost_state(address, store.live)) is not None:
            refuse_newer(address.name, lost, timestamp, data, touched)
        store.promise(address, timestamp, data, touched)
        if address.policy_index in context.schemes:
            headers = versions_of(context.true_state(address, store.live)).headers()
    return headers | unresolved_headers(each for each in store.unresolved_promises(address) if not each.is_held)
