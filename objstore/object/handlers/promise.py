"""The PROMISE handler, which keeps earlier writes from overtaking a conditional write (wire/consistency/promise.py)."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from objstore.core.errors import Promised
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.object.consistency.aborted_writes import AbortedWrites
from objstore.object.context import ObjectContext
from objstore.object.handlers.keys import promise_key
from objstore.object.handlers.times import times_response
from objstore.runtime import green
from objstore.storage.address import ObjectAddress
from objstore.storage.keys import names_whole_key
from objstore.storage.promises import HELD_S
from objstore.wire.consistency.promise import (
    UnresolvedPromise,
    WriteOrder,
    is_abort,
    observed_timestamps,
    unresolved_headers,
)
from objstore.wire.consistency.times import PRIMARIES, TO, devices_in

T = TypeVar("T")
_POLL_S = 0.05


def retry_while_promised(write: Callable[[], T], waits_for: Callable[[Promised], bool]) -> T:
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
        elif is_abort(request.header):
            context.threads.run_short(address.device, context.engine(address).withdraw, address, timestamp)
        elif names_whole_key(address):
            own |= promise_key(context, address, timestamp, request)
            own |= unresolved_headers(each for each in self._unresolved(address) if not each.is_held)
            own |= context.sync_headers(address)
        else:
            context.threads.run_short(
                address.device,
                context.engine(address).promise,
                address,
                timestamp,
                *observed_timestamps(request.header),
            )
            own |= unresolved_headers(each for each in self._unresolved(address) if not each.is_held)
            own |= context.sync_headers(address)  # The drive may have turned out to lack records meanwhile.
            if address.policy_index in context.schemes:
                own |= context.fragment_state(address)
        return Response(HTTPStatus.NO_CONTENT, own)

    def _query(self, address: ObjectAddress) -> Response:
        # Read the promises first. A write is committed before its promise is removed, so at least one of them is seen.
        unkept = unresolved_headers(self._unresolved(address))
        response = times_response(self._context, address)
        response.headers |= unkept
        return response

    def _unresolved(self, address: ObjectAddress) -> list[UnresolvedPromise]:
        return self._context.threads.read_short(
            address.device, self._context.engine(address).unresolved_promises, address
        )
