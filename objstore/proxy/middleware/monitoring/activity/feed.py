"""The records of one proxy worker's requests, which it passes to their consumers in batches.

The proxy-logging filter reports each finished request. Unless a consumer wants it, nothing more happens. Otherwise its
raw values are queued, and a green thread builds the records a moment later, which is cheaper than one at a time.
"""

import logging
import time
from collections.abc import Callable, Sequence
from typing import Any

from objstore.core.activity.record import AccessLogFacts, RequestRecord
from objstore.http.wsgi.environ import Environ, ExchangeRecord
from objstore.http.wsgi.request_notes import REQUEST_NOTES, RequestNotes
from objstore.proxy.middleware.monitoring.activity.records import ENVIRON_KEYS, access_log_facts, record_of
from objstore.runtime import green

DELAY_S = 0.25
"""The time for which a finished request waits for others."""
DEMAND_CHECK_S = 0.05
_BATCH_SIZE = 100
"""A batch of this size takes about a millisecond, during which other green threads wait."""
_log = logging.getLogger("objstore.activity")

RecordConsumer = Callable[[Sequence[RequestRecord]], None]
"""Receives records in the order in which their requests ended. It runs in the event loop, and must not wait."""


class RequestFeed:
    def __init__(self) -> None:
        self._consumers: list[RecordConsumer] = []
        self._demands: list[Callable[[], bool]] = []
        self._is_wanted = False
        self._next_check_s = 0.0
        self._ended: list[tuple[RequestNotes, ExchangeRecord, tuple[Any, ...], AccessLogFacts | None]] = []
        self._is_scheduled = False

    def subscribe(self, consumer: RecordConsumer, wants_all: Callable[[], bool] = lambda: True) -> None:
        """Adds a consumer.

        wants_all: Returns whether the consumer needs a record of every request at present. While requests arrive, it
            is called every DEMAND_CHECK_S. A consumer also receives the records that only others need.
        """
        self._consumers.append(consumer)
        self._demands.append(wants_all)
        self._next_check_s = 0.0

    def note(self, environ: Environ, ended: ExchangeRecord) -> None:
        """Takes a finished request. It is an EnvironRecorder."""
        if ended[-1] >= self._next_check_s:
            self._next_check_s = ended[-1] + DEMAND_CHECK_S
            self._is_wanted = any(wants_all() for wants_all in self._demands)
        notes: RequestNotes | None = environ.get(REQUEST_NOTES)
        if notes is None or not (self._is_wanted or notes.logged):
            return
        access_log = access_log_facts(environ, notes.logged) if notes.logged else None
        self._ended.append((notes, ended, tuple(map(environ.get, ENVIRON_KEYS)), access_log))
        if not self._is_scheduled:
            self._is_scheduled = True
            green.spawn(self._flush_later)

    def flush(self) -> None:
        """Passes all queued requests to the consumers."""
        while self._ended:
            batch, epoch_s = self._ended[:_BATCH_SIZE], time.time() - green.monotonic()
            del self._ended[:_BATCH_SIZE]
            records = []
            for each in batch:
                try:
                    records.append(record_of(*each, epoch_s))
                except Exception:  # One odd request must not hide the others.
                    _log.exception("txn=%s: cannot build the record of a request", each[2][0])
            for consumer in self._consumers:
                try:
                    consumer(records)
                except Exception:  # One failing consumer must not affect the others.
                    _log.exception("count=%d: a consumer of request records failed", len(records))
            # Under full load, more than one batch can end while the others have their turn.
            if len(self._ended) < 10 * _BATCH_SIZE:
                green.sleep(0)

    def _flush_later(self) -> None:
        green.sleep(DELAY_S)
        self._is_scheduled = False
        self.flush()


_of_this_process: RequestFeed | None = None


def begin() -> RequestFeed:
    """Creates the feed that of_this_process() returns. A proxy worker calls this before it builds its pipeline."""
    global _of_this_process
    _of_this_process = RequestFeed()
    return _of_this_process


def of_this_process() -> RequestFeed | None:
    """Returns this process's feed, or None if it is not a worker of a proxy."""
    return _of_this_process
