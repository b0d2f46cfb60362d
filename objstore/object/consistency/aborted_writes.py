"""Aborts a write that its proxy wants to retry with a new timestamp, so that it spreads no further
(core/wire/consistency/promise.py).

A read repair may push a write from one primary to others, and then return it to a client. A server therefore notes
which writes it has received by replication, and to which drives it has pushed its own. When a write is aborted, the
server reports these notes, and for a while neither accepts nor pushes that write.

The abort and the push each write their own note before they check the other's. If two workers race, at least one of
them sees the conflict.
"""

import math
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from objstore.core.errors import Promised
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.promise import WritePropagation
from objstore.http.wsgi.dispatch import Handler
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response
from objstore.object.consistency.late_writes import is_stored
from objstore.object.consistency.write_notes import NoteTable, key, table
from objstore.object.context import ObjectContext
from objstore.replication.objects.ssync_sender import SsyncSource
from objstore.runtime import green
from objstore.storage.address import ObjectAddress
from objstore.storage.replicas import OpenReplica

ABORTED_S = 5.0
"""The time allowed for the write to arrive with its new timestamp."""
_POLL_S = 0.02
_ABORTED, _RECEIVED, _PUSHED = "aborted until", "times received", "pushed to"


class AbortedWrites:
    """The server's aborted writes."""

    def __init__(self, context: ObjectContext) -> None:
        self._context = context
        self._notes = table(NoteTable.ABORTED)
        # Every replicated write is noted, so these notes would soon displace the rare ones about aborts and pushes.
        self._received = table(NoteTable.RECEIVED)

    def withdraw(self, address: ObjectAddress, stamp: Timestamp, devices: Iterable[int]) -> WritePropagation:
        """Aborts a write. Returns whether it may have been received by replication, or pushed to `devices`."""
        notes = self._notes
        notes[key(address, stamp, _ABORTED)] = self._context.clock.monotonic() + ABORTED_S
        age_s = max(self._context.clock.now().seconds - stamp.seconds, 0.0) + ABORTED_S
        pushed = frozenset(each for each in devices if notes.may_have(key(address, stamp, _PUSHED, each), age_s))
        return WritePropagation(self._received.may_have(key(address, stamp, _RECEIVED), age_s), pushed)

    def wrap_replicated(self, handlers: Mapping[str, Handler]) -> dict[str, Handler]:
        """Wraps the handlers of replicated writes, by method, so that they raise Promised for an aborted write."""
        return {method: self._accepting(handler) for method, handler in handlers.items()}

    def receive(self, address: ObjectAddress, timestamp: Timestamp, age_s: float = 0.0) -> bool:
        """Notes that a write is arriving by replication. Returns False if it is aborted and must not be stored."""
        received = key(address, timestamp, _RECEIVED)
        self._received.note(received, self._received[received] + 1, age_s)
        if self._is_aborted(address, timestamp):
            self.not_stored(address, timestamp)
            return False
        return True

    def not_stored(self, address: ObjectAddress, timestamp: Timestamp) -> None:
        """Takes back the note of receive()."""
        received = key(address, timestamp, _RECEIVED)
        if count := self._received[received]:
            self._received.note(received, count - 1, math.inf)

    def giving(self, source: SsyncSource, address: ObjectAddress, device: int) -> SsyncSource:
        """Wraps the source of a session that pushes this object to the given drive."""
        return _AbortAwareSource(self, source, address, device)

    def may_give(self, address: ObjectAddress, opened: OpenReplica, device: int) -> bool:
        timestamps = [timestamp for timestamp in (opened.times.data, opened.times.meta) if timestamp is not None]
        for timestamp in timestamps:
            self._notes[key(address, timestamp, _PUSHED, device)] = 1
        return not any(self._is_aborted(address, timestamp) for timestamp in timestamps)

    def _accepting(self, handler: Handler) -> Handler:
        def handle(request: Request) -> Response:
            address, timestamp = self._context.locate(request)[1], request.timestamp()
            if not self.receive(address, timestamp):
                raise Promised(address.name, timestamp)
            is_accepted = False
            try:
                response = handler(request)
                is_accepted = is_stored(request, response)
                return response
            finally:
                if not is_accepted:
                    self.not_stored(address, timestamp)

        return handle

    def _is_aborted(self, address: ObjectAddress, timestamp: Timestamp) -> bool:
        return self._context.clock.monotonic() < self._notes[key(address, timestamp, _ABORTED)]


@dataclass(frozen=True, slots=True)
class _AbortAwareSource:
    """An SsyncSource that does not send an aborted write, but waits for its replacement."""

    withdrawals: AbortedWrites
    source: SsyncSource
    address: ObjectAddress
    device: int

    def open(self, hash_hex: str) -> OpenReplica | None:
        while (opened := self.source.open(hash_hex)) is not None:
            if self.withdrawals.may_give(self.address, opened, self.device):
                break
            self.source.close(opened)
            green.sleep(_POLL_S)
        return opened

    def read(self, opened: OpenReplica, count: int, offset: int) -> bytes | memoryview:
        return self.source.read(opened, count, offset)

    def close(self, opened: OpenReplica) -> None:
        self.source.close(opened)

    def damaged(self, opened: OpenReplica) -> None:
        self.source.damaged(opened)
