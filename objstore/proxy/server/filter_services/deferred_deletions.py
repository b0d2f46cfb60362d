"""Queues objects for deletion by the expirer, as a DELETE of an SLO with async=on does.

Each object gets an entry in the expirer's queue (core/wire/expiry_queue.py). See doc/formats/objects.md.

A worker fills the day's queue containers in turn. A few deletions therefore share one request and one database, whose
creation costs as much as dozens of writes, and many deletions are still spread over the expirers of all nodes.

Single entries that arrive while another is being written share the next request, as the keys of a DeleteObjects do.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from objstore.backend.peers.exchange import BackendRequest
from objstore.core.http.headers import title
from objstore.core.names import quoted
from objstore.core.timestamp import Timestamp
from objstore.core.wire.container_update import ContainerUpdate, update_request
from objstore.http.status import HTTPStatus, is_success
from objstore.http.wsgi.environ import DELETE_AFTER, Environ
from objstore.proxy.server.headers import trace_headers
from objstore.proxy.server.services import Services
from objstore.proxy.server.write.update_targets import plan_without_targets
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map

ROWS_PER_TURN = 100
"""The number of entries that a worker adds to one queue container before it moves on to the next."""
_QUEUES_AT_ONCE = 10


@dataclass(slots=True, eq=False)
class _Waiting:
    row: ContainerUpdate
    is_queued: bool | None = None


class DeferredDeletions:
    """The worker's implementation of DeletionService."""

    def __init__(self, services: Services) -> None:
        self._services = services
        self._queue = services.expiry_queue
        self._entry_count = 0
        self._waiting: list[_Waiting] = []
        self._writing = green.Semaphore(1)

    def delete_later(self, environ: Environ, account: str, container: str, objects: Sequence[str]) -> bool:
        now, after = self._services.clock.now(), environ.get(DELETE_AFTER)
        as_of = now if after is None else max(now, Timestamp(after.ticks + 1))
        spread, self._entry_count = self._entry_count // ROWS_PER_TURN, self._entry_count + len(objects)
        rows = [
            self._queue.deletion(as_of, (account, container, obj), now, spread + index // ROWS_PER_TURN)
            for index, obj in enumerate(objects)
        ]
        if len(rows) == 1:
            return self._add_with_others(environ, _Waiting(rows[0]))
        batches = [rows[start : start + ROWS_PER_TURN] for start in range(0, len(rows), ROWS_PER_TURN)]
        return all(bounded_map(_QUEUES_AT_ONCE, lambda batch: self._add(environ, batch), batches))

    def write_row(self, row: ContainerUpdate) -> bool:
        """Writes a row of a system container, and returns whether a quorum has it."""
        return is_success(self._put({}, row))

    def _add_with_others(self, environ: Environ, own: _Waiting) -> bool:
        """Writes an entry together with those that wait for the same container, unless another request has done so."""
        self._waiting.append(own)
        try:
            with self._writing:
                if own.is_queued is None:
                    group = [each for each in self._waiting if each.row.container == own.row.container]
                    group = [each for each in group if each.is_queued is None]
                    is_queued = self._add(environ, [each.row for each in group])
                    for each in group:
                        each.is_queued = is_queued
        finally:
            self._waiting.remove(own)
        return bool(own.is_queued)

    def _add(self, environ: Environ, rows: list[ContainerUpdate]) -> bool:
        """Adds entries to one queue container, which its servers create if it is missing."""
        if self._write(environ, "UPDATE", rows[0], "", *update_request(rows)) == HTTPStatus.ACCEPTED:
            return True
        # The container is sharded, or its servers do not support UPDATE.
        return all(is_success(self._put(environ, row)) for row in rows)

    def _put(self, environ: Environ, row: ContainerUpdate) -> int:
        return self._write(environ, row.op, row, f"/{quoted(row.obj)}", row.headers())

    def _write(
        self,
        environ: Environ,
        method: str,
        row: ContainerUpdate,
        rest: str,
        headers: Mapping[str, str],
        body: bytes = b"",
    ) -> int:
        """Sends a write to the container of a row. `rest` is the part of the path after the container."""
        place = self._services.container_place(row.account, row.container)
        lines = [
            ("Host", "localhost"),
            *((title(name), value) for name, value in headers.items()),
            ("Content-Length", str(len(body))),
            *trace_headers(environ),
        ]
        return self._services.write(
            place, plan_without_targets(BackendRequest(method, place.path + rest, lines, body))
        ).status
