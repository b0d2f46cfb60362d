"""Collects the access logs of buckets in a proxy worker, and stores them as objects (core/activity/access_log.py).

The objects are written by internal requests, which have no records. A bucket can therefore log into itself.
"""

import os
import time
from collections.abc import Sequence
from functools import lru_cache
from typing import NamedTuple

from objstore.core.activity.access_log import BucketLogging, access_log_line, logged_records
from objstore.core.activity.record import RequestRecord
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import AUTHORIZE_OVERRIDE
from objstore.http.wsgi.internal_client import InternalClient
from objstore.proxy.middleware.monitoring.activity import losses
from objstore.runtime import green
from objstore.runtime.concurrency.bounded_map import bounded_map

EARLY_BYTES = 4 << 20
"""The logs are stored before their interval has ended once this many bytes have been added."""
BUFFER_BYTES_MAX = 32 << 20
"""While a worker has this many bytes that it could not store, further lines are lost."""
_CONCURRENCY = 4
_logging_of = lru_cache(maxsize=256)(BucketLogging.load)


class _Log(NamedTuple):
    """The lines that go into one object. `day` is the number of days since 1970."""

    account: str
    bucket: str
    logging: BucketLogging
    day: int


class BucketLogWriter:
    """`client` sends requests to the proxy's own pipeline."""

    def __init__(self, client: InternalClient, interval_s: float) -> None:
        self._client = client
        self._interval_s = interval_s
        self._logs: dict[_Log, list[bytes]] = {}
        self._unstored_bytes = self._added_bytes = 0
        self._is_due = green.Future()
        self._is_closing = False
        self._task: green.Task | None = None

    def add(self, records: Sequence[RequestRecord]) -> None:
        """Takes the records of logged buckets. It is a RecordConsumer."""
        for record in records:
            if record.access_log is not None:
                for each, setting, is_item in logged_records(record):
                    self._add(each, _logging_of(setting), is_item=is_item)
        if self._logs and self._task is None:
            self._task = green.spawn(self._run)
        if self._added_bytes >= EARLY_BYTES:
            self._hurry()

    def close(self) -> None:
        """Makes a last attempt to store all lines, and waits for it."""
        self._is_closing = True
        self._hurry()
        if self._task is not None:
            self._task.join()

    def _add(self, record: RequestRecord, logging: BucketLogging, *, is_item: bool) -> None:
        if self._unstored_bytes >= BUFFER_BYTES_MAX:
            losses.count_loss(losses.BUCKET_LOG, 1, "the target buckets have been unavailable for too long")
            return
        line = access_log_line(record, logging.owner, is_item=is_item).encode()
        self._logs.setdefault(_Log(record.account, record.bucket, logging, int(record.at_s // 86400)), []).append(line)
        self._unstored_bytes += len(line)
        self._added_bytes += len(line)

    def _hurry(self) -> None:
        if not self._is_due.is_set:
            self._is_due.set()

    def _run(self) -> None:
        try:
            while self._logs:
                try:
                    self._is_due.wait(0 if self._is_closing else self._interval_s)
                except green.TimedOut:
                    pass
                logs, self._logs, self._added_bytes, self._is_due = self._logs, {}, 0, green.Future()
                bounded_map(_CONCURRENCY, self._store, list(logs.items()))
        finally:
            self._task = None

    def _store(self, entry: tuple[_Log, list[bytes]]) -> None:
        log, lines = entry
        body, target = b"".join(lines), f"/v1/{log.account}/{log.logging.target}"
        name = log.logging.object_name(log.bucket, log.day * 86400, time.time(), os.urandom(8).hex().upper())
        response = self._client.request(
            "PUT",
            f"{target}/{name}",
            headers={"content-type": "text/plain"},
            body=[body],
            length_bytes=len(body),
            facts={AUTHORIZE_OVERRIDE: True},
        )
        response.discard()
        if response.status >= HTTPStatus.INTERNAL_SERVER_ERROR and not self._is_closing:
            self._logs.setdefault(log, [])[:0] = lines
            return
        self._unstored_bytes -= len(body)
        if not response.is_success:
            losses.count_loss(losses.BUCKET_LOG, len(lines), f"PUT {target}: status {response.status}")
