"""The events of the objects that the expirer deletes.

The entry in the expirer's queue serves as the intent. It is removed only after the event is stored, and a later pass
recognizes its own tombstone, so an expirer that is killed loses no event.
"""

import logging

from objstore.core.entries import key_of
from objstore.core.events import rules
from objstore.core.events.record import ObjectEvent, event_time
from objstore.core.events.watchers import marks_in
from objstore.core.names import is_reserved
from objstore.core.wire.expiry_queue import ExpiryTask
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.events import EVENTS, EventQueueError, EventService
from objstore.http.wsgi.internal_client import InternalClient
from objstore.runtime.clock import Clock

_log = logging.getLogger("objstore.object.expirer")


class ExpiryEvents:
    def __init__(self, client: InternalClient, clock: Clock) -> None:
        self._client = client
        self._clock = clock

    def publish(self, task: ExpiryTask) -> bool:
        """Queues the event of a deleted object for its rules and watchers. Returns False if it must be tried again."""
        if is_reserved(task.container):
            return True
        environ = self._client.services()
        info = environ[keys.INFO].container(environ, task.account, task.container)
        if not info.exists:
            return info.status in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE)
        # An unconditional task is a deletion that a client has deferred, such as that of a large object's segments.
        name = rules.DELETE if task.is_unconditional else rules.EXPIRED
        key, now = key_of(task.obj), self._clock.now()
        marks = marks_in(info.sysmeta, now.seconds)
        if not marks and rules.NOTIFICATIONS not in info.sysmeta:
            return True
        queues: EventService = environ[EVENTS]
        event = ObjectEvent(name, task.account, task.container, key, "", task.at.internal, event_time(now))
        event = event._replace(request=environ[keys.TRANSACTION_ID])
        try:
            for rule in rules.matching_rules(info.sysmeta, name, key):
                entry = queues.new_entry(environ, rule.target, event._replace(rule=rule.id))
                if entry is not None:
                    queues.check_space(environ, rule.target)
                    queues.store(environ, [entry.row()])
        except (EventQueueError, ValueError) as error:
            _log.warning("path=%r problem=%r: the event of the expiry is not queued; will retry", task.path, str(error))
            return False
        if marks:
            queues.watches.publish(marks, event, waits=True)
        return True
