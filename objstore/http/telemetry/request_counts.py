"""A server's request metrics: counts, latencies and bytes, and gauges of its workers' current load.

All workers of a server write to shared memory (runtime/shared_memory/rows.py). Any worker can therefore report the
totals to a scrape, and a restarted worker continues its predecessor's counts. Every label has a fixed set of values,
and each combination has a fixed position in a worker's row.

A request is only queued when it ends, and each worker counts its queue every few seconds. A scrape sees the other
workers' numbers as of their last count. A row has this layout:

    for each method and API:  requests by status | duration histogram, sum | time-to-first-byte histogram, sum
    for each API:             bytes received, bytes sent
    finally:                  the monotonic time of the gauges, the gauges
"""

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import groupby, product
from math import inf
from operator import itemgetter, sub
from time import monotonic

from objstore.http.status import CLIENT_CLOSED_REQUEST, KNOWN, SLOW_DOWN_LINE
from objstore.http.wsgi.environ import ExchangeOutcome, ExchangeRecord, Recorder
from objstore.runtime.shared_memory.rows import Row, SharedRows
from objstore.runtime.telemetry.exposition import MetricDefinition, MetricFamily

SWIFT, S3, OTHER, CLUSTER = "swift", "s3", "other", "cluster"
"""The values of the label api. `other` covers logins and other requests without an account, and `cluster` covers
requests between servers."""
APIS = (SWIFT, S3, OTHER, CLUSTER)
METHODS = (
    "GET", "HEAD", "PUT", "POST", "DELETE", "COPY", "OPTIONS",
    "REPLICATE", "SSYNC", "UPDATE", "BATCH", "COLLECT", "PROMISE", "PROBE", "SPREAD", "TIMES", "WRITES",
    "CLAIM", "RESERVE", "ROWS", "FEED", "SHARD", "STAGE", "COMMIT", "ABORT", "DISCARD", "CHECK", OTHER,
)  # fmt: skip
"""The values of the label method. Those from REPLICATE to CHECK occur only between servers."""
STATUSES = (*map(str, KNOWN), OTHER)
BOUNDS_S = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0)
"""The histogram bounds. They range from a small object in memory to a large one over a slow link."""

_OF_REQUESTS = ("server", "api", "method")
REQUESTS = MetricDefinition(
    "objstore_http_requests_total", "counter", "Requests handled. Status 499 marks an incomplete response.",
    (*_OF_REQUESTS, "status"),
)  # fmt: skip
DURATION = MetricDefinition(
    "objstore_http_request_duration_seconds", "histogram", "Time from a request's head to the end of its response.",
    _OF_REQUESTS,
)  # fmt: skip
FIRST_BYTE = MetricDefinition(
    "objstore_http_first_byte_seconds", "histogram", "Time from a request's head to the first byte of its response.",
    _OF_REQUESTS,
)  # fmt: skip
RECEIVED = MetricDefinition(
    "objstore_http_received_bytes_total", "counter", "Bytes received in request bodies.", ("server", "api")
)
SENT = MetricDefinition(
    "objstore_http_sent_bytes_total", "counter", "Bytes sent in response bodies.", ("server", "api")
)
WORKERS = MetricDefinition("objstore_workers", "gauge", "Worker processes of this server.", ("server",))
GAUGES = (
    MetricDefinition("objstore_http_connections", "gauge", "Open client connections.", ("server",)),
    MetricDefinition(
        "objstore_http_idle_connections", "gauge", "Client connections that are waiting for a request.", ("server",)
    ),
    MetricDefinition(
        "objstore_peer_idle_connections", "gauge", "Idle pooled connections to other servers.", ("server",)
    ),
    MetricDefinition(
        "objstore_disk_threads", "gauge", "Native threads for calls that a slow drive can block.", ("server",)
    ),
    MetricDefinition(
        "objstore_disk_jobs", "gauge", "Drive jobs that are running in a native thread or waiting for one.", ("server",)
    ),
)
"""The gauges that each worker updates every GAUGE_INTERVAL_S. A scrape reports their sums."""
DEFINITIONS = (REQUESTS, DURATION, FIRST_BYTE, RECEIVED, SENT, WORKERS, *GAUGES)
GAUGE_INTERVAL_S = 5.0
_BATCH_SIZE = 200
"""A batch of this size takes less than a millisecond, during which other green threads wait."""
_GAUGE_AGE_S_MAX = 3 * GAUGE_INTERVAL_S
"""The gauges of a process are ignored if it has not updated them for this long."""

_METHOD_INDEX: Mapping[str, int] = {method: index for index, method in enumerate(METHODS)}
_API_INDEX: Mapping[str, int] = {api: index for index, api in enumerate(APIS)}
_STATUS_INDEX: Mapping[str, int] = {status: index for index, status in enumerate(STATUSES)}
_method = itemgetter(0)
"""Returns the method of an ExchangeRecord."""
_HISTOGRAM_WIDTH = len(BOUNDS_S) + 2
"""A histogram has a count for each bound, a count for values above all bounds, and the sum."""
_DURATION_AT = len(STATUSES)
_FIRST_BYTE_AT = _DURATION_AT + _HISTOGRAM_WIDTH
_PAIR_WIDTH = _FIRST_BYTE_AT + _HISTOGRAM_WIDTH
_BYTES_AT = len(METHODS) * len(APIS) * _PAIR_WIDTH
_GAUGES_AT = _BYTES_AT + 2 * len(APIS)
WIDTH = _GAUGES_AT + 1 + len(GAUGES)


class RequestCounts:
    """The request metrics of one process.

    server: proxy, account, container or object.
    rows: The shared rows of all the server's workers.
    """

    def __init__(self, server: str, rows: SharedRows | None = None, now: Callable[[], float] = monotonic) -> None:
        self.server = server
        self._rows = rows or SharedRows(WIDTH)
        self._row = self._rows.take()
        self._now = now
        self._queued: Mapping[str, list[ExchangeRecord]] = {api: [] for api in APIS}
        self.notes: Mapping[str, Recorder] = {api: queued.append for api, queued in self._queued.items()}
        """For each API, the Recorder that queues a finished request for the next count()."""
        self.note = self.notes[CLUSTER]
        """The Recorder for an HTTP server whose clients are all servers of the cluster."""

    def observe(self, method: str, api: str, outcome: ExchangeOutcome) -> None:
        """Queues a finished request."""
        sizes = outcome.bytes_received, outcome.bytes_sent
        self.notes[api](
            (method, str(outcome.status), outcome.is_complete, *sizes, 0.0, outcome.first_byte_s, outcome.elapsed_s)
        )

    def count(self, pause: Callable[[], None] = lambda: None) -> None:
        """Counts the queued requests, and calls pause after each batch.

        It runs every GAUGE_INTERVAL_S, before a scrape, and when the process ends.
        """
        for api, queued in self._queued.items():
            while queued:
                batch = queued[:_BATCH_SIZE]
                del queued[:_BATCH_SIZE]
                batch.sort(key=_method)
                for method, of_method in groupby(batch, _method):
                    self._add(method if method in _METHOD_INDEX else OTHER, api, list(of_method))
                pause()

    def _add(self, method: str, api: str, batch: Sequence[ExchangeRecord]) -> None:
        """Counts a batch column by column, which is much cheaper than counting each request separately."""
        row, pair = self._row, (_METHOD_INDEX[method] * len(APIS) + _API_INDEX[api]) * _PAIR_WIDTH
        _, statuses, are_complete, received, sent, began, first, ended = zip(*batch, strict=True)
        for (status, is_complete), count in Counter(zip(statuses, are_complete, strict=True)).items():
            row[pair + _status_index(status, is_complete)] += count
        _add_to_histogram(row, pair + _DURATION_AT, sorted(map(sub, ended, began, strict=False)))
        # If nothing was sent, the end of the exchange is used.
        first_bytes = (end if at is None else at for at, end in zip(first, ended, strict=True))
        _add_to_histogram(row, pair + _FIRST_BYTE_AT, sorted(map(sub, first_bytes, began, strict=False)))
        row[_BYTES_AT + 2 * _API_INDEX[api]] += sum(received)
        row[_BYTES_AT + 2 * _API_INDEX[api] + 1] += sum(sent)

    def gauge(self, values: Sequence[float]) -> None:
        """Records this process's current gauge values, in the order of GAUGES."""
        for index, value in enumerate(values, _GAUGES_AT + 1):
            self._row[index] = value
        self._row[_GAUGES_AT] = self._now()

    @property
    def began_s(self) -> float:
        """The time at which the counters were zero, in seconds since 1970."""
        return self._rows.began_s

    def totals(self, pause: Callable[[], None] = lambda: None) -> list[float]:
        """Returns the totals over all workers, methods and APIs, and calls pause for each method.

        The list holds the requests, the 4xx responses, the 5xx responses, the bytes received and the bytes sent. The
        duration histogram follows, with a count for each of BOUNDS_S and one for longer requests.
        """
        self.count(pause)
        by_status, durations = [0.0] * len(STATUSES), [0.0] * (len(BOUNDS_S) + 1)
        for index in range(len(METHODS) * len(APIS)):
            if index % len(APIS) == 0:
                pause()
            numbers = self._summed(index * _PAIR_WIDTH, index * _PAIR_WIDTH + _FIRST_BYTE_AT)
            by_status = [sum(pair) for pair in zip(by_status, numbers[:_DURATION_AT], strict=True)]
            durations = [sum(pair) for pair in zip(durations, numbers[_DURATION_AT:-1], strict=True)]
        classes = [sum(by_status[index] for index in _of_class(digit)) for digit in "45"]
        sizes = self._summed(_BYTES_AT, _GAUGES_AT)
        return [sum(by_status), *classes, sum(sizes[::2]), sum(sizes[1::2]), *durations]

    # Scrapes

    def families(self, pause: Callable[[], None] = lambda: None) -> Iterator[MetricFamily]:
        """Yields the metrics of all workers together, without unused label combinations. Calls pause for each
        method."""
        self.count(pause)
        requests, durations, first_bytes = MetricFamily(REQUESTS), MetricFamily(DURATION), MetricFamily(FIRST_BYTE)
        for index, (method, api) in enumerate(product(METHODS, APIS)):
            if api == APIS[0]:
                pause()
            numbers = self._summed(index * _PAIR_WIDTH, (index + 1) * _PAIR_WIDTH)
            by_status = numbers[:_DURATION_AT]
            if not any(by_status):
                continue
            for status, count in zip(STATUSES, by_status, strict=True):
                if count:
                    requests.add(count, self.server, api, method, status)
            for family, at in ((durations, _DURATION_AT), (first_bytes, _FIRST_BYTE_AT)):
                *counts, total = numbers[at : at + _HISTOGRAM_WIDTH]
                family.add_histogram(BOUNDS_S, counts, total, self.server, api, method)
        yield from (requests, durations, first_bytes)
        yield from self._bytes()
        yield from self._gauges()

    def _summed(self, start: int, end: int) -> list[float]:
        return [sum(column) for column in zip(*(row[start:end] for row in self._rows.rows()), strict=True)]

    def _bytes(self) -> Iterator[MetricFamily]:
        numbers = self._summed(_BYTES_AT, _GAUGES_AT)
        for definition, at in ((RECEIVED, 0), (SENT, 1)):
            family = MetricFamily(definition)
            for api, count in zip(APIS, numbers[at::2], strict=True):
                if count:
                    family.add(count, self.server, api)
            yield family

    def _gauges(self) -> Iterator[MetricFamily]:
        oldest = self._now() - _GAUGE_AGE_S_MAX
        rows = [row for row in self._rows.rows() if row[_GAUGES_AT] > oldest and row[_GAUGES_AT]]
        for index, definition in enumerate((WORKERS, *GAUGES), _GAUGES_AT):
            family = MetricFamily(definition)
            family.add(len(rows) if definition is WORKERS else sum(row[index] for row in rows), self.server)
            yield family


def _of_class(digit: str) -> list[int]:
    """Returns the indexes in STATUSES of the codes that begin with this digit."""
    return [index for index, status in enumerate(STATUSES) if status.startswith(digit)]


def _status_index(line: str, is_complete: bool) -> int:
    """Returns the index in STATUSES for a status line without its version. The line is "" if none was sent."""
    if line == SLOW_DOWN_LINE:  # The client is at fault, so alerts on server errors must not count it.
        return _STATUS_INDEX["429"]
    status = line[:3] if is_complete else str(int(CLIENT_CLOSED_REQUEST))
    return _STATUS_INDEX.get(status, _STATUS_INDEX[OTHER])


def _add_to_histogram(row: Row, at: int, seconds: Sequence[float]) -> None:
    """Adds durations, which must be sorted, to the histogram at the given position."""
    below = 0
    for index, bound in enumerate((*BOUNDS_S, inf), at):
        place = bisect_right(seconds, bound, below)
        row[index] += place - below
        below = place
    row[at + _HISTOGRAM_WIDTH - 1] += sum(seconds)


_shared: dict[tuple[str, str], SharedRows] = {}
_of_this_process: RequestCounts | None = None


def share(role: str, node: str) -> None:
    """Creates a server's shared rows if necessary, so that workers forked from now on share them with running ones."""
    if (role, node) not in _shared:
        _shared[role, node] = SharedRows(WIDTH)


def begin(role: str, node: str) -> RequestCounts:
    """Registers this process as a worker of a server, and returns the counts that of_this_process() will return."""
    global _of_this_process
    _of_this_process = RequestCounts(role.removesuffix("-server"), _shared.get((role, node)))
    return _of_this_process


def of_this_process() -> RequestCounts | None:
    """Returns this process's counts, or None if it is not a worker of a server."""
    return _of_this_process
