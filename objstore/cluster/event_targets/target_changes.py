"""Stores a new, changed or removed target, for `objstore events` and for MinIO's admin API."""

from objstore.core.events.targets import EventTarget
from objstore.core.wire.event_queue import target_row
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.events import EventService
from objstore.runtime.clock import Clock

_DISCARDED_AT_ONCE = 5000


def store_target(queues: EventService, environ: Environ, target: EventTarget, clock: Clock) -> int:
    """Stores a target's record, and discards the backlog of a removed one. Raises EventQueueError.

    Returns the number of discarded events.
    """
    queues.store(environ, [target_row(target, clock.now())])
    count, marker = 0, ""
    while target.is_removed and (entries := queues.entries(environ, target.name, marker, _DISCARDED_AT_ONCE)[0]):
        queues.store(environ, [entry.removal(clock.now()) for entry in entries])
        count, marker = count + len(entries), entries[-1].name
    return count
