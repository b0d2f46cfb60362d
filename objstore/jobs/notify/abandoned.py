"""Removes the rows that watchers have left in the account .events, because their proxies have died or stopped."""

from objstore.core.events.watchers import WATCH_LEASE_S
from objstore.core.timestamp import Timestamp
from objstore.core.wire.event_queue import INBOXES, watcher_removal
from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.events import EVENTS, EventService

ABANDONED_S = 2 * WATCH_LEASE_S
"""A worker that has not read an entry of its inbox for this long has lost its leases."""
_PAGE = 5000


def remove_abandoned(environ: Environ, now: Timestamp) -> int:
    """Removes lapsed watchers and unread events, and returns their number. Raises EventQueueError."""
    queues: EventService = environ[EVENTS]
    before_s = now.seconds - ABANDONED_S
    lapsed = [watcher_removal(each, now) for each in queues.watchers(environ) if each.until_s < before_s]
    if lapsed:
        queues.store(environ, lapsed)
    count, marker = len(lapsed), ""
    while page := queues.entries(environ, INBOXES, marker, _PAGE)[0]:
        if unread := [entry.removal(now) for entry in page if entry.queued_at.seconds < before_s]:
            queues.store(environ, unread)
        count, marker = count + len(unread), page[-1].name
    return count
