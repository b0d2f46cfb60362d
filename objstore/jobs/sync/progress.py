"""An in-memory record, kept between passes, of the rows above the durable sync point that the remote cluster has.

Point 2 of a container stops before the first row that could not be sent, even if many later rows were sent. Recording
those rows avoids querying the remote cluster for them in every pass. The record is only a cache: a restarted process
queries again, and correctness does not depend on it.
"""

from collections.abc import Iterable

REMEMBERED_MAX = 200_000
"""The number of rows for all containers together. Above this limit the whole cache is cleared."""


class ContainerSyncProgress:
    """The progress of one container since its target was set. Setting the same target again may require a full resync.

    resume: The ROWID after which the next pass retries rows.
    """

    __slots__ = ("since", "confirmed", "resume")

    def __init__(self, since: str) -> None:
        self.since = since
        self.confirmed: set[int] = set()
        self.resume = -1

    def reached(self, done: int, row_ids: Iterable[int]) -> int:
        """Returns the ROWID up to which all rows are confirmed. `row_ids` are those above `done`, in order."""
        for row_id in row_ids:
            if row_id not in self.confirmed:
                break
            done = row_id
        return done

    def forget_through(self, done: int) -> None:
        self.confirmed = {row_id for row_id in self.confirmed if row_id > done}


class SyncProgressCache:
    """The progress of containers, by database id."""

    def __init__(self, most: int = REMEMBERED_MAX) -> None:
        self._most = most
        self._known: dict[str, ContainerSyncProgress] = {}

    def of(self, database_id: str, since: str) -> ContainerSyncProgress:
        known = self._known.get(database_id)
        if known is None or known.since != since:
            known = self._known[database_id] = ContainerSyncProgress(since)
        return known

    def tidy(self) -> None:
        """Clears the cache if it has grown too large. Called between passes."""
        if sum(len(known.confirmed) + 1 for known in self._known.values()) > self._most:
            self._known.clear()
