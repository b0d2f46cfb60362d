"""The rules that pick a read's response from those of several replicas, and decide when to stop querying. Pure.

The replicas are queried in turn or concurrently, and every response goes through consider().

- The first 200, 206, 304, 412 or 416 from a replica that has a copy wins. If the newest copy is requested, all
  primaries are queried and the newest timestamp wins.
- A container with versions wins over one without. The change that has enabled them has left its timestamp as it
  was, and the proxy must learn that the bucket needs majorities (proxy/server/majorities.py). A stale replica of a
  container may have lost that change, so the read continues as if it had failed, and uses its response only if none is
  better.
- A response older than the newest 404 with a timestamp loses, because that copy should have been deleted.
- A 404 without a timestamp means that the replica has no record of the name. It never counts from a handoff. It also
  does not count from up to `forgiven` primaries, to which a rebalance may just have moved the partition.
- If no replica has a copy, the result is the status of a quorum of the primaries, or else 503.
"""

from collections.abc import Mapping
from typing import NamedTuple

from objstore.backend.consistency.quorum import quorum_size
from objstore.core.timestamp import ZERO, InvalidTimestamp, Timestamp
from objstore.core.wire.consistency.times import STALE
from objstore.core.wire.container_info import DELETED, ENTRIES_HEADER
from objstore.core.wire.object_read import CHANGED, WRITTEN
from objstore.http.status import HTTPStatus, is_success

_DATA_TIMESTAMPS = (WRITTEN, "x-put-timestamp", CHANGED, "x-timestamp")
_GONE_TIMESTAMPS = (DELETED, CHANGED)
_TOUCHED_TIMESTAMPS = (CHANGED, "x-timestamp")
_DEFINITE = frozenset({HTTPStatus.NOT_MODIFIED, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE})


class ReplicaResponse(NamedTuple):
    """A replica's response.

    timestamp: The timestamp of its data or its tombstone; ZERO if unknown.
    touched: The timestamp of its metadata; ZERO if unknown.
    has_entries: It describes a container with versions.
    is_stale: It describes a container, and comes from a stale replica.
    """

    status: int
    timestamp: Timestamp
    is_handoff: bool
    has_copy: bool
    touched: Timestamp = ZERO
    has_entries: bool = False
    is_stale: bool = False

    @classmethod
    def of(cls, status: int, headers: Mapping[str, str], is_handoff: bool) -> ReplicaResponse:
        # A 412 from a replica without a copy says nothing about the others. A replica with a copy includes its ETag.
        has_copy = is_success(status) or status in _DEFINITE or (status == 412 and "etag" in headers)
        if not has_copy:
            # A container also reports when it was created, but only the time of deletion matters here.
            return cls(status, _first(headers, _GONE_TIMESTAMPS), is_handoff, False)
        written, touched = _first(headers, _DATA_TIMESTAMPS), _first(headers, _TOUCHED_TIMESTAMPS)
        is_stale = STALE in headers and DELETED in headers
        return cls(status, written, is_handoff, True, touched, ENTRIES_HEADER in headers, is_stale)

    def is_newer_than(self, other: ReplicaResponse) -> bool:
        return (self.has_entries, self.timestamp, self.touched) > (other.has_entries, other.timestamp, other.touched)


class ReadPlan:
    """The state of one read. Query replicas until is_over; `best` is then the winner's index, or final() the status."""

    def __init__(self, primary_count: int, *, answers_required: int = 1, forgiven: int = 0) -> None:
        """Takes the number of primaries that must respond before a copy wins: 1 for the first, all for the newest."""
        self._primary_count = primary_count
        self._required = answers_required
        self._forgiven = forgiven
        self._responses: list[ReplicaResponse] = []
        self._deleted_at = ZERO
        self._primaries_responded = 0
        self._primaries_failed = 0
        self.best: int | None = None

    def consider(self, answer: ReplicaResponse) -> bool:
        """Records a response and returns True if it is the best so far. Responses are indexed in order of arrival."""
        index = len(self._responses)
        self._responses.append(answer)
        if answer.is_stale:
            self.fail(answer.is_handoff)
        elif not answer.is_handoff:
            self._primaries_responded += 1
        if answer.status == HTTPStatus.NOT_FOUND and answer.timestamp > self._deleted_at:
            self._deleted_at = answer.timestamp
            if self.best is not None and self._responses[self.best].timestamp < answer.timestamp:
                self.best = None
        if not answer.has_copy or answer.timestamp < self._deleted_at:
            return False
        if self.best is None or answer.is_newer_than(self._responses[self.best]):
            self.best = index
            return True
        return False

    def accept(self, status: int, is_handoff: bool) -> bool:
        """Accepts the only response of a read that needs no other, without parsing its timestamps.

        Returns False if the response was not recorded, in which case the caller must pass it to consider().
        """
        if self._responses or self._required != 1 or not (is_success(status) or status in _DEFINITE):
            return False
        self._responses.append(ReplicaResponse(status, ZERO, is_handoff, True))
        self._primaries_responded += not is_handoff
        self.best = 0
        return True

    def fail(self, is_handoff: bool) -> None:
        """Records a replica that did not respond or returned 5xx."""
        if not is_handoff:
            self._primaries_failed += 1

    @property
    def is_over(self) -> bool:
        """Whether the result is known, so that no further replica has to be queried."""
        if self.best is None:
            return False
        if self._primaries_responded + self._primaries_failed >= self._primary_count:
            return True
        is_enough = self._required == 1 and not self._responses[self.best].is_stale
        return is_enough or self._primaries_responded >= self._required

    def final(self) -> int:
        """Returns the status when all replicas have been queried and none had a usable copy."""
        counts: dict[int, int] = {}
        forgiven = self._forgiven
        for response in self._responses:
            has_no_record = response.status == HTTPStatus.NOT_FOUND and not response.timestamp.is_set()
            if has_no_record and response.is_handoff:
                continue
            if has_no_record and forgiven and self._primary_count > forgiven:
                forgiven -= 1
                continue
            status = HTTPStatus.NOT_FOUND if response.has_copy else response.status
            counts[status] = counts.get(status, 0) + 1
        needed = quorum_size(self._primary_count)
        winners = [status for status, count in counts.items() if count >= needed and status < 500]
        return max(winners) if winners else HTTPStatus.SERVICE_UNAVAILABLE


def _first(headers: Mapping[str, str], names: tuple[str, ...]) -> Timestamp:
    for name in names:
        text = headers.get(name)
        if text:
            try:
                return Timestamp.parse(text)
            except InvalidTimestamp:
                continue
    return ZERO
