"""Delivers rows to container servers, in batches.

Only one request at a time is in flight to a given container replica. Rows that arrive meanwhile, and announced rows
that arrive within a short time (object/updates/expected_rows.py), are sent together in the next request, as an UPDATE.
A busy container thus costs the peer one request and one commit for many rows. The rows of an UPDATE that it refuses
are sent individually. A single row is sent without delay.

Each row has the same timeout, counted from its submission. A peer that times out is skipped until it responds again
(backend/peers/unresponsive.py). Its rows fail immediately, and the caller stores them for the updater. The exception is
a row that the proxy resends with a timeout of its own, because the client's write would otherwise fail.
"""

import os
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple, Protocol

from objstore.backend.peers.unresponsive import UnresponsiveServers
from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.core.wire.container_update import ContainerUpdate, update_request
from objstore.http.client.api import request
from objstore.http.client.errors import ConnectTimedOut, PeerError, PeerTimedOut
from objstore.http.client.peer_identity import ClusterIdentity
from objstore.http.client.pool import ConnectionPool
from objstore.http.status import HTTPStatus, is_success
from objstore.object.updates.expected_rows import ExpectedRows, RowAnnouncement
from objstore.object.updates.wait_queue import WaitQueue, WaitTicket
from objstore.runtime.clock import Clock
from objstore.runtime.green import spawn

GATHER_S = 0.01
"""The longest time that a row waits for announced rows."""
MAX_ROWS = 500
"""The maximum number of rows in one request."""
MAX_REPLY_BYTES = 65_536


class ContainerReplica(NamedTuple):
    """One replica of a container's database.

    path: /device/partition/account/container. The names may be those of a shard.
    timeout_s: The timeout that the proxy has asked for, or 0 for the server's own.
    """

    host: str
    port: int
    path: str
    timeout_s: float = 0.0


class PeerCall(Protocol):
    """A function that sends one request to a container server and returns the status. Raises PeerError."""

    def __call__(
        self,
        target: ContainerReplica,
        method: str,
        path: str,
        headers: Mapping[str, str],
        body: bytes,
        timeout_s: float,
    ) -> int: ...


class HttpPeers:
    """A PeerCall that uses pooled connections."""

    def __init__(self, identity: ClusterIdentity, connect_timeout_s: float) -> None:
        self._pool = ConnectionPool(identity)
        self._connect_timeout_s = connect_timeout_s

    def __call__(
        self,
        target: ContainerReplica,
        method: str,
        path: str,
        headers: Mapping[str, str],
        body: bytes,
        timeout_s: float,
    ) -> int:
        host = f"[{target.host}]" if ":" in target.host else target.host
        lines = [("Host", f"{host}:{target.port}"), ("User-Agent", f"object-server {os.getpid()}")]
        lines += [(title(name), value) for name, value in headers.items()]
        lines.append(("Content-Length", str(len(body))))
        head, _ = request(
            self._pool,
            target.host,
            target.port,
            method,
            quoted(path),
            lines,
            body,
            connect_timeout_s=min(self._connect_timeout_s, timeout_s),
            timeout_s=timeout_s,
            max_body_bytes=MAX_REPLY_BYTES,
        )
        return head.status


@dataclass(eq=False, slots=True)
class _Waiting:
    row: ContainerUpdate
    deadline: float
    ticket: WaitTicket = field(default_factory=WaitTicket)


_LEAD = sentinel("_LEAD")
"""The result that instructs a waiter to send the next request itself."""


class RowDelivery:
    """The row delivery of one process. All work runs in the callers' green threads."""

    def __init__(
        self,
        call: PeerCall,
        clock: Clock,
        timeout_s: float,
        unresponsive: UnresponsiveServers,
        *,
        gather_s: float = GATHER_S,
    ) -> None:
        self._call = call
        self._clock = clock
        self._timeout_s = timeout_s
        self._waiters = WaitQueue(timeout_s)
        self._arrivals: ExpectedRows[ContainerReplica] = ExpectedRows(gather_s)
        self._unresponsive = unresponsive
        self._waiting: dict[ContainerReplica, list[_Waiting]] = {}

    def announced(self, targets: Iterable[ContainerReplica]) -> RowAnnouncement[ContainerReplica]:
        """Returns a context manager that announces a row for these targets. Call deliver() right after the block."""
        return self._arrivals.announced(targets)

    def deliver(self, target: ContainerReplica, row: ContainerUpdate, *, alone: bool = False) -> bool:
        """Sends a row, and returns whether the peer accepted it within the timeout.

        alone: Whether the row must not be part of an UPDATE.
        """
        now = self._clock.monotonic()
        address = (target.host, target.port)
        if target.timeout_s:
            deadline = now + max(target.timeout_s, self._timeout_s)
            return not self._unresponsive.is_frozen(address) and self._send_alone(target, row, deadline)
        if self._unresponsive.is_unresponsive(address):
            return False
        deadline = now + self._timeout_s
        if alone:
            return self._send_alone(target, row, deadline)
        queue = self._waiting.get(target)
        if queue is not None:
            return self._wait_in_queue(target, queue, row, deadline)
        queue = self._waiting[target] = []
        return self._lead(target, queue, row, deadline)

    def _wait_in_queue(
        self, target: ContainerReplica, queue: list[_Waiting], row: ContainerUpdate, deadline: float
    ) -> bool:
        mine = _Waiting(row, deadline)
        queue.append(mine)
        try:
            outcome = self._waiters.wait(mine.ticket)
        except BaseException:
            if mine.ticket.outcome is _LEAD:
                self._hand_over(target)
            elif mine in queue:
                queue.remove(mine)
            raise
        if outcome is _LEAD:
            return self._lead(target, queue, row, deadline)
        if outcome is None and mine in queue:
            queue.remove(mine)
        # If the row timed out inside another thread's request, the caller stores it too, which is harmless.
        return bool(outcome)

    def _lead(self, target: ContainerReplica, queue: list[_Waiting], row: ContainerUpdate, deadline: float) -> bool:
        """Sends this row together with the queued and the announced ones."""
        try:
            self._arrivals.wait(target)
        except BaseException:
            self._hand_over(target)
            raise
        others = queue[: MAX_ROWS - 1]
        del queue[: MAX_ROWS - 1]
        accepted = [False] * (1 + len(others))
        try:
            accepted = self._send_rows(target, [row, *[each.row for each in others]], deadline)
        finally:
            for each, is_accepted in zip(others, accepted[1:], strict=True):
                self._waiters.set_result(each.ticket, is_accepted)
            self._hand_over(target)
        return accepted[0]

    def _hand_over(self, target: ContainerReplica) -> None:
        """Makes the next waiter the sender, or removes the queue if it is empty."""
        queue = self._waiting[target]
        if queue:
            self._waiters.set_result(queue.pop(0).ticket, _LEAD)
        else:
            del self._waiting[target]

    def _send_rows(self, target: ContainerReplica, rows: list[ContainerUpdate], deadline: float) -> list[bool]:
        if len(rows) == 1:
            return [self._send_alone(target, rows[0], deadline)]
        headers, body = update_request(rows)
        status = self._exchange(target, "UPDATE", target.path, headers, body, deadline)
        if status == HTTPStatus.ACCEPTED:
            return [True] * len(rows)
        if status is None:
            return [False] * len(rows)
        tasks = [spawn(self._send_alone, target, row, deadline) for row in rows]
        return [bool(task.join()) for task in tasks]

    def _send_alone(self, target: ContainerReplica, row: ContainerUpdate, deadline: float) -> bool:
        status = self._exchange(target, row.op, f"{target.path}/{row.obj}", row.headers(), b"", deadline)
        return status is not None and is_success(status)

    def _exchange(
        self, target: ContainerReplica, method: str, path: str, headers: Mapping[str, str], body: bytes, deadline: float
    ) -> int | None:
        """Returns the status, or None if there was no response in time."""
        remaining = deadline - self._clock.monotonic()
        if remaining <= 0:
            return None
        try:
            return self._call(target, method, path, headers, body, remaining)
        except PeerTimedOut:
            # A row that was queued for long left the peer little time, so its timeout says nothing about the peer.
            if remaining >= self._timeout_s / 2:
                self._unresponsive.note_timeout((target.host, target.port))
        except ConnectTimedOut:
            self._unresponsive.note_timeout((target.host, target.port))
        except PeerError:
            # A refused connection costs no time, and a restarted server must receive its rows at once.
            pass
        return None
