"""Withdrawals: a write that its proxy wants to date again goes no further under its first date (wire/promise.py).

What one primary has stored, a read may bring to others, and then answer with it. So a server notes what it is brought,
and to whom it gives what it has. Once a write is withdrawn it says so, and for a while neither takes nor gives it.

Both sides make their own note before they look for the other's: of two workers at once one finds it.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from objstore.core.errors import Promised
from objstore.core.timestamp import Timestamp
from objstore.http.dispatch import Handler
from objstore.http.request import Request
from objstore.http.response import Response
from objstore.object.context import ObjectContext
from objstore.object.late_writes import is_stored
from objstore.object.notes import Notes, key
from objstore.replication.in_band import Source
from objstore.runtime import green
from objstore.storage.layout import ObjectAddress
from objstore.storage.replica import OpenReplica
from objstore.wire.promise import Passage

WITHDRAWN_S = 5.0
"""How long the write may take to come with its new date."""
_LOOK_S = 0.02
_WITHDRAWN, _BROUGHT, _GIVEN = "withdrawn until", "times brought", "given to"


class Withdrawals:
    """Made before the workers are forked."""

    def __init__(self, context: ObjectContext) -> None:
        self._context = context
        self._notes = Notes()

    def withdraw(self, address: ObjectAddress, stamp: Timestamp, devices: Iterable[int]) -> Passage:
        """devices: those of which it is to be said whether they were given the write."""
        notes = self._notes
        notes[key(address, stamp, _WITHDRAWN)] = self._context.clock.monotonic() + WITHDRAWN_S
        given = frozenset(device for device in devices if notes[key(address, stamp, _GIVEN, device)])
        return Passage(notes[key(address, stamp, _BROUGHT)] > 0, given)

    def of_copies(self, handlers: Mapping[str, Handler]) -> dict[str, Handler]:
        """For what other copies bring; by method. These raise Promised for what is withdrawn."""
        return {method: self._taking(handler) for method, handler in handlers.items()}

    def giving(self, source: Source, address: ObjectAddress, device: int) -> Source:
        """The source, for a conversation with that device about this object."""
        return _Giving(self, source, address, device)

    def may_give(self, address: ObjectAddress, opened: OpenReplica, device: int) -> bool:
        stamps = [stamp for stamp in (opened.times.data, opened.times.meta) if stamp is not None]
        for stamp in stamps:
            self._notes[key(address, stamp, _GIVEN, device)] = 1
        return not any(self._is_withdrawn(address, stamp) for stamp in stamps)

    def _taking(self, handler: Handler) -> Handler:
        def handle(request: Request) -> Response:
            address, stamp = self._context.locate(request)[1], request.timestamp()
            brought, is_taken = key(address, stamp, _BROUGHT), False
            self._notes[brought] += 1
            try:
                if self._is_withdrawn(address, stamp):
                    raise Promised(address.name, stamp)
                response = handler(request)
                is_taken = is_stored(request, response)
                return response
            finally:
                self._notes[brought] -= not is_taken

        return handle

    def _is_withdrawn(self, address: ObjectAddress, stamp: Timestamp) -> bool:
        return self._context.clock.monotonic() < self._notes[key(address, stamp, _WITHDRAWN)]


@dataclass(frozen=True, slots=True)
class _Giving:
    """An in_band.Source that waits for what is to come in the place of a withdrawn write."""

    withdrawals: Withdrawals
    source: Source
    address: ObjectAddress
    device: int

    def open(self, hash_hex: str) -> OpenReplica | None:
        while (opened := self.source.open(hash_hex)) is not None:
            if self.withdrawals.may_give(self.address, opened, self.device):
                break
            self.source.close(opened)
            green.sleep(_LOOK_S)
        return opened

    def read(self, opened: OpenReplica, count: int, offset: int) -> bytes | memoryview:
        return self.source.read(opened, count, offset)

    def close(self, opened: OpenReplica) -> None:
        self.source.close(opened)

    def damaged(self, opened: OpenReplica) -> None:
        self.source.damaged(opened)
