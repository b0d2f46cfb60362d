"""The removal of a target, for `objstore events` and for MinIO's admin API."""

from __future__ import annotations

from objstore.core.events.targets import EventTarget
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.events import EventService
from objstore.runtime.clock import Clock
from objstore.wire.event_queue import target_row

_DISCARDED_AT_ONCE = 5000


def remove_target(queues: EventService, environ: Environ, record: EventTarget, clock: Clock) -> int:
    """Stores the record of a removed target, and discards its backlog. Raises EventQueueError.

    Returns the number of discarded events.
    """
    assert record.is_removed
    queues.store(environ, [target_row(record, clock.now())])
    count, marker = 0, ""
    while entries := queues.entries(environ, record.name, marker, _DISCARDED_AT_ONCE)[0]:
        queues.store(environ, [entry.removal(clock.now()) for entry in entries])
        count, marker = count + len(entries), entries[-1].name
    return count
