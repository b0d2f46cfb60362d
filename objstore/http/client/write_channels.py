"""The caller's side of write channels (core/wire/write_batches.py). All writes of a process share one to each server.

A lane has one batch in flight, and records that arrive meanwhile form its next batch. RoundPacer decides when the
waiting records leave, in one frame for each server.

A write uses HTTP if it is the first to need the channel, if the server has declined it, or if its lane is stalled.
"""

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Any

from objstore.core.wire.write_batches import (
    DECLINED,
    METHOD,
    PROTOCOL,
    BadFrame,
    FrameScanner,
    lane_item,
    record_item,
    request_pieces,
)
from objstore.http.client.connection import PeerConnection
from objstore.http.client.errors import PeerBroken
from objstore.http.client.round_pacer import RoundPacer
from objstore.http.client.shared_call import SharedCall
from objstore.http.client.upgrades import IDLE_S, UpgradedConnections
from objstore.http.protocol.head import ResponseHead
from objstore.http.transport.queued_sender import QueuedSender
from objstore.http.transport.stream import PeerStream, PlainStream
from objstore.runtime import green
from objstore.runtime.concurrency import cohorts
from objstore.runtime.concurrency.running_time import running_s
from objstore.runtime.concurrency.watch import ManualWatch, wait_any_readable
from objstore.runtime.green import monotonic
from objstore.runtime.host.thread_speed import thread_speed

STALLED_S = 1.0
"""A lane whose batch has been in flight for this long takes no further records. Neither does a channel on which nothing
has arrived during that time, because the kernel's retransmissions can stall it for minutes after a network
partition."""
OPENING_S = 0.2
"""The writes that follow the first wait this long for the channel. As HTTP requests, the writes of a burst would each
need syncs of their own."""
CONFIRM_S = 0.2
"""The longest time for which confirmations wait for a frame with records."""
BATCH_BYTES = 1 << 20
"""A batch takes no further small records beyond this size, and no further large ones beyond it. A frame ends with the
batch that takes it beyond this size."""
LARGE_BYTES = 1 << 16
"""Smaller records overtake those with a larger body, so that they wait for one batch at most."""
_RECEIVE_BYTES = 65536
_NO_HEADERS: dict[str, str] = {}


class RecordCall:
    """One record on its way to one server.

    status: None until the result arrives. It is DECLINED also if the channel has broken.
    on_result: Is called in the hub when the result has arrived.
    """

    __slots__ = ("status", "headers", "on_result", "channel", "lane", "id", "item", "body")

    def __init__(self, channel: WriteChannel, lane: _Lane, record_id: int, fields: str, body: bytes) -> None:
        self.status: int | None = None
        self.headers = _NO_HEADERS
        self.on_result: Callable[[RecordCall], None] | None = None
        self.channel = channel
        self.lane = lane
        self.id = record_id
        self.item = record_item(record_id, len(body), fields)
        self.body = body


class _Lane:
    """The records of one lane. `in_flight` counts those that were sent at `sent_s` and have no result yet."""

    __slots__ = ("name", "is_slow", "waiting", "in_flight", "sent_s")

    def __init__(self, name: str, is_slow: bool) -> None:
        self.name = name
        self.is_slow = is_slow
        self.waiting: list[RecordCall] = []
        self.in_flight = 0
        self.sent_s = 0.0

    def take_batch(self) -> tuple[list[RecordCall], int]:
        """Removes the next batch from the waiting records, and returns it with its size."""
        batch, rest, sizes = [], [], [0, 0]
        for call in self.waiting:
            is_large = len(call.body) > LARGE_BYTES
            if sizes[is_large] > BATCH_BYTES:
                rest.append(call)
            else:
                batch.append(call)
                sizes[is_large] += len(call.item) + len(call.body)
        self.waiting, self.in_flight, self.sent_s = rest, len(batch), monotonic()
        return batch, sum(sizes)


class WriteChannels:
    """The write channels of one pool."""

    def __init__(self, connect: Callable[[str, int, float], PeerConnection]) -> None:
        self._channels = UpgradedConnections(connect, METHOD, PROTOCOL, partial(WriteChannel, RoundPacer()), OPENING_S)
        self.get = self._channels.get
        self.unreachable = self._channels.unreachable
        self.close = self._channels.close


class WriteChannel:
    """One connection. The hub calls switch() and throw().

    may_share_memory: A caller clears this when the server has declined a body in the caller's memory.
    """

    def __init__(self, pacer: RoundPacer, stream: PeerStream, forget: Callable[[WriteChannel], None]) -> None:
        self.may_share_memory = True
        self._pacer = pacer
        self._stream = stream
        self._forget = forget
        self._sender = QueuedSender(stream, IDLE_S, self.close)
        self._scanner = FrameScanner()
        self._lanes: dict[str, _Lane] = {}
        self._calls: dict[int, RecordCall] = {}
        self._confirmed: list[int] = []
        self._last_id = 0
        self._awaited_since_s = 0.0
        self._has_confirm_timer = False
        self._is_closed = False
        self._listen()

    def submit(self, lane_name: str, fields: str, body: bytes = b"", *, is_slow: bool = False) -> RecordCall | None:
        """Queues a record with these encoded fields. Returns None if the write must use HTTP.

        is_slow: The lane writes files, so no round waits for it.
        """
        lane, now_s = self._lanes.get(lane_name), monotonic()
        if not self._calls:
            self._awaited_since_s = now_s
        if self._is_closed or (now_s - self._awaited_since_s > STALLED_S and _is_stalled(self._awaited_since_s)):
            return None
        if lane is None:
            lane = self._lanes[lane_name] = _Lane(lane_name, is_slow)
        if not lane.in_flight:
            self._pacer.note_waiting(self)
        elif now_s - lane.sent_s > STALLED_S and _is_stalled(lane.sent_s):
            return None
        self._last_id += 1
        call = self._calls[self._last_id] = RecordCall(self, lane, self._last_id, fields, body)
        lane.waiting.append(call)
        return call

    def confirm(self, call: RecordCall) -> None:
        """Tells the server to release what it holds for a record: the row of an object, or a staged body."""
        self._confirmed.append(call.id)
        if not self._has_confirm_timer:
            self._has_confirm_timer = True
            green.call_after(CONFIRM_S, self._send_confirmations)

    def _send_confirmations(self) -> None:
        self._has_confirm_timer = False
        if self._confirmed:
            self._send([], [])

    def flush(self) -> list[_Lane]:
        """Sends the next batch of every lane that has none in flight, and returns the lanes to wait for."""
        lanes = [lane for lane in self._lanes.values() if not lane.in_flight]
        items: list[str] = []
        bodies: list[bytes] = []
        frame_bytes = 0
        for lane in lanes:
            batch, batch_bytes = lane.take_batch()
            items.append(lane_item(lane.name, [call.item for call in batch]))
            bodies += [call.body for call in batch]
            frame_bytes += batch_bytes
            if frame_bytes > BATCH_BYTES:
                self._send(items, bodies)
                items, bodies, frame_bytes = [], [], 0
        if items:
            self._send(items, bodies)
        return [] if self._is_closed else [lane for lane in lanes if not lane.is_slow]

    def _send(self, items: list[str], bodies: list[bytes]) -> None:
        confirmed, self._confirmed = self._confirmed, []
        if not self._is_closed:
            self._sender.send(*request_pieces(confirmed, items, bodies))

    def switch(self) -> None:
        """Reads the available results and completes their calls."""
        stream = self._stream
        try:
            while not self._is_closed and (data := stream.try_recv(_RECEIVE_BYTES)) is not None:
                if not data:
                    self.close()
                self._awaited_since_s = monotonic()
                for results, _ in self._scanner.feed(data):
                    self._complete(results)
                if len(data) < _RECEIVE_BYTES and type(stream) is PlainStream and not stream.watch.has_hung_up:
                    break  # A short read has emptied the socket.
        except OSError, BadFrame, KeyError, TypeError, ValueError:
            self.close()
        self._listen()

    def _complete(self, results: Any) -> None:
        for record_id, status, headers in results:
            if type(status) is not int or type(headers) is not dict:
                raise BadFrame("a result does not consist of a status and headers")
            "".join(headers.values())  # This raises TypeError unless all values are text.
            call = self._calls.pop(record_id)
            call.status, call.headers, lane = status, headers, call.lane
            lane.in_flight -= 1
            if not lane.in_flight:
                self._end_batch(lane)
            if call.on_result is not None:
                call.on_result(call)

    def _end_batch(self, lane: _Lane) -> None:
        if lane.waiting:
            self._pacer.note_waiting(self)
        else:
            del self._lanes[lane.name]
        self._pacer.note_done(lane)

    def throw(self, _: BaseException) -> None:
        """Handles the idle timeout."""
        if self._calls and monotonic() - self._awaited_since_s < IDLE_S:
            self._listen()
        else:
            self.close()

    def _listen(self) -> None:
        if not self._is_closed:
            self._stream.watch.when_readable(self, monotonic() + IDLE_S)

    def close(self) -> None:
        if self._is_closed:
            return
        self._send_confirmations()
        if self._is_closed:
            return
        self._is_closed = True
        self._forget(self)
        self._stream.watch.forget_reader()
        self._stream.close()
        calls, self._calls, self._lanes = self._calls, {}, {}
        for call in calls.values():
            # The calls are completed from the hub, because the closing green thread may have to continue.
            green.call_after(0, partial(_decline, call))


def _decline(call: RecordCall) -> None:
    call.status = DECLINED
    if call.on_result is not None:
        call.on_result(call)


def _is_stalled(since_s: float) -> bool:
    """A starved machine gets longer, because HTTP requests in place of the records would slow it down further."""
    return (monotonic() - since_s) * thread_speed() > STALLED_S


class _Wait:
    __slots__ = ("watch", "left")

    def __init__(self, count: int) -> None:
        self.watch = ManualWatch()
        self.left = count

    def count(self, call: RecordCall) -> None:
        self.left -= 1
        if not self.left:
            self.watch.notify()


def wait_for_results(calls: Sequence[RecordCall], timeout_s: float, enough: int = 0) -> None:
    """Waits until these calls, which have no results yet, have them, or until the timeout.

    enough: The number of results to wait for, if not all are needed.
    """
    if calls:
        wait = _Wait(enough or len(calls))
        count = wait.count
        for call in calls:
            call.on_result = count
        wait_any_readable((wait.watch,), monotonic() + timeout_s)
        cohorts.rejoin()


def wait_for_quorum(calls: Sequence[RecordCall], quorum: int, timeout_s: float, grace_s: float = 0.0) -> None:
    """Waits until `quorum` of these calls have results, or until the timeout.

    After a quorum, the other calls get as much time again and grace_s, because slow servers are usually all slow.
    """
    began_s, spare_count = running_s(), len(calls) - quorum
    if len(late := [call for call in calls if call.status is None]) > spare_count:
        wait_for_results(late, timeout_s, len(late) - spare_count)
    if len(late := [call for call in late if call.status is None]) <= spare_count:
        wait_for_results(late, grace_s + running_s() - began_s)


class RecordConnection(SharedCall):
    """A submitted record with the interface of a PeerConnection (http/client/connection.py).

    A declined record looks like an idle connection that has died, so its caller sends the HTTP request on a new one.
    """

    __slots__ = ("_call",)

    is_quiet = False

    def __init__(self, call: RecordCall) -> None:
        self.watch = watch = ManualWatch()
        self._call = call
        call.on_result = lambda _: watch.notify()

    def send_request(
        self, method: str, target: str, headers: Iterable[tuple[str, str]], body: bytes = b"", *, timeout_s: float
    ) -> None:
        """Does nothing, because the record has already been submitted."""

    def try_read_head(self) -> ResponseHead | None:
        # A fruitless wait leaves a stale edge, which would end the next wait at once.
        self.watch.is_readable = False
        if self._call.status == DECLINED:
            raise PeerBroken("the server has not accepted the write as a record")
        if self._call.status is None:
            return None
        return ResponseHead(self._call.status, "", self._call.headers, 0, False, True)
