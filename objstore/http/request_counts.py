"""What a server has done for its clients: requests, how long they took, bytes; and what its workers are busy with now.

All workers of a server write into memory that they share (runtime/shared_rows.py), so that whichever answers a scrape
tells the sum, and a worker that is started again goes on where the one before ended. Every label has a fixed set of
values, each combination a fixed place in a worker's row. A request is only noted at its end; every few seconds a worker
counts those it has noted, and a scrape has the others' as of then.

    of each method and API: requests by status | those by duration, its sum | those by time to first byte, its sum
    of each API: bytes received, bytes sent     then: the moment of the gauges (monotonic), the gauges
"""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from itertools import groupby, product
from math import inf
from operator import itemgetter, sub
from time import monotonic

from objstore.http.environ import Ended, Note, Outcome
from objstore.http.status import CLIENT_CLOSED_REQUEST, KNOWN
from objstore.runtime.exposition import Definition, Family
from objstore.runtime.shared_rows import Row, SharedRows

SWIFT, S3, OTHER, CLUSTER = "swift", "s3", "other", "cluster"
"""Values of the label api. other: logins and what else is about no account. cluster: what servers ask one another."""
APIS = (SWIFT, S3, OTHER, CLUSTER)
METHODS = (
    "GET", "HEAD", "PUT", "POST", "DELETE", "COPY", "OPTIONS",
    "REPLICATE", "SSYNC", "UPDATE", "BATCH", "COLLECT", "PROMISE", "SPREAD", "TIMES", OTHER,
)  # fmt: skip
"""The second line: of servers alone."""
STATUSES = (*map(str, KNOWN), OTHER)
BOUNDS_S = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0)
"""From a small object in memory to a large one over a slow line."""

_OF_REQUESTS = ("server", "api", "method")
REQUESTS = Definition(
    "objstore_http_requests_total", "counter", "Requests handled. Status 499 marks an incomplete response.",
    (*_OF_REQUESTS, "status"),
)  # fmt: skip
DURATION = Definition(
    "objstore_http_request_duration_seconds", "histogram", "Time from a request's head to the end of its response.",
    _OF_REQUESTS,
)  # fmt: skip
FIRST_BYTE = Definition(
    "objstore_http_first_byte_seconds", "histogram", "Time from a request's head to the first byte of its response.",
    _OF_REQUESTS,
)  # fmt: skip
RECEIVED = Definition(
    "objstore_http_received_bytes_total", "counter", "Bytes received in request bodies.", ("server", "api")
)
SENT = Definition("objstore_http_sent_bytes_total", "counter", "Bytes sent in response bodies.", ("server", "api"))
WORKERS = Definition("objstore_workers", "gauge", "Worker processes of this server.", ("server",))
GAUGES = (
    Definition("objstore_http_connections", "gauge", "Open client connections.", ("server",)),
    Definition(
        "objstore_http_idle_connections", "gauge", "Client connections that are waiting for a request.", ("server",)
    ),
    Definition("objstore_peer_idle_connections", "gauge", "Idle pooled connections to other servers.", ("server",)),
    Definition("objstore_disk_threads", "gauge", "Native threads for calls that a slow drive can block.", ("server",)),
    Definition(
        "objstore_disk_jobs", "gauge", "Drive jobs that are running in a native thread or waiting for one.", ("server",)
    ),
)
"""What each worker says of itself every GAUGE_INTERVAL_S; a scrape has their sum."""
DEFINITIONS = (REQUESTS, DURATION, FIRST_BYTE, RECEIVED, SENT, WORKERS, *GAUGES)
GAUGE_INTERVAL_S = 5.0
_COUNTED_AT_ONCE = 200
"""Takes less than a millisecond: others wait meanwhile."""
_GAUGE_AGE_S_MAX = 3 * GAUGE_INTERVAL_S
"""Of a process that has not said anything for so long, the gauges are nobody's."""

_METHOD_INDEX: Mapping[str, int] = {method: index for index, method in enumerate(METHODS)}
_API_INDEX: Mapping[str, int] = {api: index for index, api in enumerate(APIS)}
_STATUS_INDEX: Mapping[str, int] = {status: index for index, status in enumerate(STATUSES)}
_method = itemgetter(0)
"""Of an Ended."""
_HISTOGRAM_WIDTH = len(BOUNDS_S) + 2
"""A count for each bound, one for what is above all, and the sum."""
_DURATION_AT = len(STATUSES)
_FIRST_BYTE_AT = _DURATION_AT + _HISTOGRAM_WIDTH
_PAIR_WIDTH = _FIRST_BYTE_AT + _HISTOGRAM_WIDTH
_BYTES_AT = len(METHODS) * len(APIS) * _PAIR_WIDTH
_GAUGES_AT = _BYTES_AT + 2 * len(APIS)
WIDTH = _GAUGES_AT + 1 + len(GAUGES)


class RequestCounts:
    """Of one process. server: proxy, account, container or object. rows: those of all its workers."""

    def __init__(self, server: str, rows: SharedRows | None = None, now: Callable[[], float] = monotonic) -> None:
        self.server = server
        self._rows = rows or SharedRows(WIDTH)
        self._mine = self._rows.take()
        self._now = now
        self._noted: Mapping[str, list[Ended]] = {api: [] for api in APIS}
        self.notes: Mapping[str, Note] = {api: noted.append for api, noted in self._noted.items()}
        """By API: takes a request at its end. It is counted by the next count()."""
        self.note = self.notes[CLUSTER]
        """For an http Server whose clients are all servers of the cluster."""

    def observe(self, method: str, api: str, outcome: Outcome) -> None:
        """A request is over."""
        sizes = outcome.bytes_received, outcome.bytes_sent
        self.notes[api](
            (method, str(outcome.status), outcome.is_complete, *sizes, 0.0, outcome.first_byte_s, outcome.elapsed_s)
        )

    def count(self, pause: Callable[[], None] = lambda: None) -> None:
        """Every GAUGE_INTERVAL_S, before a scrape, and at the end of the process. pause: called after some requests."""
        for api, noted in self._noted.items():
            while noted:
                some = noted[:_COUNTED_AT_ONCE]
                del noted[:_COUNTED_AT_ONCE]
                some.sort(key=_method)
                for method, of_method in groupby(some, _method):
                    self._add(method if method in _METHOD_INDEX else OTHER, api, list(of_method))
                pause()

    def _add(self, method: str, api: str, some: Sequence[Ended]) -> None:
        """Column by column: that costs a fraction of each request by itself."""
        mine, pair = self._mine, (_METHOD_INDEX[method] * len(APIS) + _API_INDEX[api]) * _PAIR_WIDTH
        _, statuses, are_complete, received, sent, began, first, ended = zip(*some, strict=True)
        for (status, is_complete), count in Counter(zip(statuses, are_complete, strict=True)).items():
            mine[pair + _status_index(status, is_complete)] += count
        _add_to_histogram(mine, pair + _DURATION_AT, sorted(map(sub, ended, began)))
        # Where nothing was sent, the end counts.
        answered = (end if at is None else at for at, end in zip(first, ended, strict=True))
        _add_to_histogram(mine, pair + _FIRST_BYTE_AT, sorted(map(sub, answered, began)))
        mine[_BYTES_AT + 2 * _API_INDEX[api]] += sum(received)
        mine[_BYTES_AT + 2 * _API_INDEX[api] + 1] += sum(sent)

    def gauge(self, values: Sequence[float]) -> None:
        """What this process is busy with now, in the order of GAUGES."""
        for index, value in enumerate(values, _GAUGES_AT + 1):
            self._mine[index] = value
        self._mine[_GAUGES_AT] = self._now()

    @property
    def began_s(self) -> float:
        """When all that is counted was nothing, in seconds since 1970."""
        return self._rows.began_s

    def totals(self, pause: Callable[[], None] = lambda: None) -> list[float]:
        """Of all workers, methods and APIs together: requests, those answered 4xx, those answered 5xx, bytes received,
        bytes sent, then requests by duration: up to each of BOUNDS_S, and above. pause: called for each method."""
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

    # A scrape

    def families(self, pause: Callable[[], None] = lambda: None) -> Iterator[Family]:
        """Of all workers together. Combinations that have not occurred are left out. pause: called for each method."""
        self.count(pause)
        requests, durations, first_bytes = Family(REQUESTS), Family(DURATION), Family(FIRST_BYTE)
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

    def _bytes(self) -> Iterator[Family]:
        numbers = self._summed(_BYTES_AT, _GAUGES_AT)
        for definition, at in ((RECEIVED, 0), (SENT, 1)):
            family = Family(definition)
            for api, count in zip(APIS, numbers[at::2], strict=True):
                if count:
                    family.add(count, self.server, api)
            yield family

    def _gauges(self) -> Iterator[Family]:
        oldest = self._now() - _GAUGE_AGE_S_MAX
        rows = [row for row in self._rows.rows() if row[_GAUGES_AT] > oldest and row[_GAUGES_AT]]
        for index, definition in enumerate((WORKERS, *GAUGES), _GAUGES_AT):
            family = Family(definition)
            family.add(len(rows) if definition is WORKERS else sum(row[index] for row in rows), self.server)
            yield family


def _of_class(digit: str) -> list[int]:
    """Places in STATUSES of those that begin so."""
    return [index for index, status in enumerate(STATUSES) if status.startswith(digit)]


def _status_index(line: str, is_complete: bool) -> int:
    """line: of the answer, without the version; "" when none was sent."""
    status = line[:3] if is_complete else str(int(CLIENT_CLOSED_REQUEST))
    return _STATUS_INDEX.get(status, _STATUS_INDEX[OTHER])


def _add_to_histogram(mine: Row, at: int, seconds: Sequence[float]) -> None:
    """seconds: in order."""
    below = 0
    for index, bound in enumerate((*BOUNDS_S, inf), at):
        place = bisect_right(seconds, bound, below)
        mine[index] += place - below
        below = place
    mine[at + _HISTOGRAM_WIDTH - 1] += sum(seconds)


_shared: dict[tuple[str, str], SharedRows] = {}
_of_this_process: RequestCounts | None = None


def share(role: str, node: str) -> None:
    """Have all workers of a server that are forked from now on count together, also with those that run already."""
    if (role, node) not in _shared:
        _shared[role, node] = SharedRows(WIDTH)


def begin(role: str, node: str) -> RequestCounts:
    """This process is a worker of that server: from now on, of_this_process() is where it counts."""
    global _of_this_process
    _of_this_process = RequestCounts(role.removesuffix("-server"), _shared.get((role, node)))
    return _of_this_process


def of_this_process() -> RequestCounts | None:
    """None: this is no worker of a server."""
    return _of_this_process
