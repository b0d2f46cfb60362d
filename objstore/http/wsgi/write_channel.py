"""The server's side of a write channel (wire/write_batches.py): it parses frames, queues records and sends results.

Each lane has one queue, which all connections of the process share. One green thread commits everything that is in the
queue, and then whatever has arrived meanwhile. A slow lane therefore delays no other.

The results of a frame's lanes return in one frame, unless some take GATHER_S longer than the first.
"""

import logging
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from objstore.core.wire.write_batches import DECLINED, BadFrame, FrameScanner, Result, response_frame
from objstore.http.status import HTTPStatus, status_line
from objstore.http.transport.queued_sender import QueuedSender
from objstore.http.wsgi.environ import Recorder
from objstore.runtime import green

QUEUED_MAX = 1024
"""The number of records that may wait in one lane. Further ones are declined."""
GATHER_S = 0.003
"""The longest time for which a result waits for those of the other lanes in its frame."""
_IDLE_S, _IDLE_LANES_MAX = 1.0, 256
_NO_HEADERS: Mapping[str, str] = frozendict()


class ReceivedRecord:
    """One received record. The function that commits it sets `method`, `status` and `headers`.

    is_held: Whether the server awaits the caller's confirmation. Code that sets it must call release() in the end.
    frame: The frame in which it has arrived, if that has several lanes.
    """

    __slots__ = ("channel", "id", "fields", "body", "received_s", "method", "status", "headers", "is_held", "frame")

    def __init__(self, channel: ServedChannel, record_id: int, fields: Any, body: bytes, received_s: float) -> None:
        self.channel = channel
        self.id = record_id
        self.fields = fields
        self.body = body
        self.received_s = received_s
        self.method = "PUT"
        self.status = DECLINED
        self.headers = _NO_HEADERS
        self.is_held = False
        self.frame: _Frame | None = None

    @property
    def is_confirmed(self) -> bool:
        return self.id not in self.channel.unconfirmed

    def release(self) -> None:
        self.channel.unconfirmed.discard(self.id)


Commit = Callable[[str, list[ReceivedRecord]], None]
"""Takes a lane and its records, and returns when those that it has not declined are durable."""


class Lanes:
    """The lanes of one server. It is also the body of the 101 response with which a handler accepts the protocol."""

    def __init__(self, commit: Commit, logger: logging.Logger) -> None:
        self._commit = commit
        self._logger = logger
        self._queues: dict[str, list[ReceivedRecord]] = {}
        self._idle: dict[str, Any] = {}
        self._has_idle_timer = False

    def __iter__(self) -> Iterator[bytes]:
        return iter(())

    def submit(self, lane: str, records: list[ReceivedRecord]) -> None:
        queue = self._queues.get(lane)
        if queue is None:
            self._queues[lane] = records
            green.spawn(self._run, lane)
        elif len(queue) < QUEUED_MAX:
            queue += records
            if (idle := self._idle.pop(lane, None)) is not None:
                green.call_soon(idle.switch)
        else:
            _respond(records)

    def _run(self, lane: str) -> None:
        try:
            while records := self._queues[lane] or self._wait_for_records(lane):
                self._queues[lane] = []
                try:
                    self._commit(lane, records)
                except Exception:  # The boundary of a batch.
                    self._logger.exception("lane=%r: unexpected error", lane)
                    for record in records:
                        record.status = HTTPStatus.INTERNAL_SERVER_ERROR
                _respond(records)
        finally:
            del self._queues[lane]
            self._idle.pop(lane, None)

    def _wait_for_records(self, lane: str) -> list[ReceivedRecord]:
        """Keeps the lane's green thread for a moment, because a new one has to map and unmap memory."""
        if len(self._idle) < _IDLE_LANES_MAX:
            self._idle[lane] = green.current()
            if not self._has_idle_timer:
                self._has_idle_timer = True
                green.call_after(_IDLE_S, self._end_idle_threads)
            green.park()
        return self._queues[lane]

    def _end_idle_threads(self) -> None:
        self._has_idle_timer = False
        while self._idle:
            self._idle.popitem()[1].switch()


def _respond(records: list[ReceivedRecord]) -> None:
    by_channel: dict[ServedChannel, list[ReceivedRecord]] = {}
    for record in records:
        by_channel.setdefault(record.channel, []).append(record)
    for channel, own in by_channel.items():
        channel.respond(own)


class _Frame:
    """A received frame with several lanes. `left` counts its records that have no result yet."""

    __slots__ = ("left",)

    def __init__(self, left: int) -> None:
        self.left = left


class ServedChannel:
    """One connection.

    unconfirmed: The ids of the records that are in progress or held, and that the caller has not confirmed.
    note: Receives each record as a request, for the server's metrics.
    """

    __slots__ = ("unconfirmed", "is_closed", "_lanes", "_sender", "_note", "_scanner", "_results", "_cancel_timer")

    def __init__(self, lanes: Lanes, sender: QueuedSender, note: Recorder | None) -> None:
        self.unconfirmed: set[int] = set()
        self.is_closed = False
        self._lanes = lanes
        self._sender = sender
        self._note = note
        self._scanner = FrameScanner()
        self._results: list[Result] = []
        self._cancel_timer: Callable[[], None] | None = None

    @property
    def missing_bytes(self) -> int:
        """The size of the rest of a frame whose bodies have begun, or 0. Receiving it at once saves copies."""
        return self._scanner.missing_body_bytes

    def feed(self, data: bytes, *, is_draining: bool) -> None:
        """Handles received bytes. A draining server declines all records. Raises BadFrame."""
        for head, bodies in self._scanner.feed(data):
            for lane, records in self._parse(head, bodies):
                if is_draining:
                    self.respond(records)
                else:
                    self.unconfirmed.update([record.id for record in records])
                    self._lanes.submit(lane, records)

    def _parse(self, head: Any, bodies: bytes) -> list[tuple[str, list[ReceivedRecord]]]:
        found, end, now_s = [], 0, green.monotonic()
        try:
            confirmed, lanes = head
            self.unconfirmed.difference_update(confirmed)
            for lane, items in lanes:
                records = []
                for record_id, size, fields in items:
                    start, end = end, end + size
                    if size < 0 or type(record_id) is not int or type(lane) is not str:
                        raise ValueError
                    records.append(ReceivedRecord(self, record_id, fields, bodies[start:end], now_s))
                found.append((lane, records))
        except TypeError, ValueError:
            raise BadFrame("the head of a frame does not have the form of a batch") from None
        if end != len(bodies):
            raise BadFrame(f"a frame has {len(bodies)} bytes of bodies, but its records have {end}")
        if len(found) > 1:
            everything = [record for _, records in found for record in records]
            frame = _Frame(len(everything))
            for record in everything:
                record.frame = frame
        return found

    def respond(self, records: list[ReceivedRecord]) -> None:
        note, now_s, is_due = self._note, green.monotonic(), False
        for record in records:
            self._results.append((record.id, record.status, record.headers))
            if (frame := record.frame) is not None:
                frame.left -= 1
            is_due = is_due or frame is None or not frame.left
        if is_due:
            self._send_results()
        elif self._cancel_timer is None:
            self._cancel_timer = green.call_after(GATHER_S, self._send_results)
        for record in records:
            if note is not None and record.status != DECLINED:
                line = status_line(record.status)
                note((record.method, line, True, len(record.body), 0, record.received_s, now_s, now_s))
            if not record.is_held:
                self.unconfirmed.discard(record.id)
            record.body = b""

    def _send_results(self) -> None:
        if self._cancel_timer is not None:
            self._cancel_timer()
        results, self._results, self._cancel_timer = self._results, [], None
        if not self.is_closed:
            self._sender.send(response_frame(results))
