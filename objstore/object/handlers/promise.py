"""PROMISE: let nothing come before a write that depends on what is stored (wire/promise.py)."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeVar

from objstore.core.errors import Promised
from objstore.http.request import Request
from objstore.http.response import Response
from objstore.http.status import HTTPStatus
from objstore.object.context import ObjectContext
from objstore.object.handlers.times import how_new
from objstore.object.withdrawals import Withdrawals
from objstore.runtime import green
from objstore.storage.layout import ObjectAddress
from objstore.storage.promises import HELD_S
from objstore.wire.promise import Order, Unkept, is_withdrawn, seen_in, unkept_headers
from objstore.wire.times import PRIMARIES, TO, devices_in

T = TypeVar("T")
_LOOK_S = 0.05


def when_unpromised(write: Callable[[], T], waits_for: Callable[[Promised], bool]) -> T:
    """write() when the promise that is in its way has ended in one way or another. Raises the Promised that it is not
    to wait for."""
    for _ in range(round(HELD_S / _LOOK_S)):
        try:
            return write()
        except Promised as promised:
            if not waits_for(promised):
                raise
            green.sleep(_LOOK_S)
    return write()


class PromiseHandler:
    """handler(request) → Response."""

    def __init__(self, context: ObjectContext, withdrawals: Withdrawals) -> None:
        self._context = context
        self._withdrawals = withdrawals

    def __call__(self, request: Request) -> Response:
        """Raises Conflict, BadRequest, UnknownPolicy, DeviceUnavailable."""
        context = self._context
        _, address = context.locate_for_change(request)
        if request.header("x-timestamp") is None:
            return self._survey(address)
        stamp, own = request.timestamp(), context.vote(address) | context.primaries(address)
        if is_withdrawn(request.header) and Order.of(request.header) is Order.LAST:
            primaries = {*devices_in(request.header(TO)), *devices_in(own.get(PRIMARIES))}
            own |= self._withdrawals.withdraw(address, stamp, primaries).headers()
        elif is_withdrawn(request.header):
            context.threads.run_short(address.device, context.engine.withdraw, address, stamp)
        else:
            context.threads.run_short(address.device, context.engine.promise, address, stamp, *seen_in(request.header))
            own |= unkept_headers(each for each in self._unkept(address) if not each.is_held)
        return Response(HTTPStatus.NO_CONTENT, own)

    def _survey(self, address: ObjectAddress) -> Response:
        # First: a write gets its name before its promise goes, so that one of the two is found.
        unkept = unkept_headers(self._unkept(address))
        response = how_new(self._context, address)
        response.headers |= unkept
        return response

    def _unkept(self, address: ObjectAddress) -> list[Unkept]:
        return self._context.threads.read_short(address.device, self._context.engine.unkept, address)
