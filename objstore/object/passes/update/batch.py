"""The rows for one container, encoded once for all replicas that receive the same rows."""

from collections.abc import Iterable, Sequence

from objstore.core.wire.container_update import ContainerUpdate, update_request
from objstore.object.passes.update.plan import row_for_many
from objstore.storage.outbox.pending_scan import AsyncPending

Numbers = tuple[int, ...]
"""Positions in the rows of a batch."""


class UpdateBatch:
    """The rows of one job.

    policy_index: The policy of the async_pending directory that holds them.
    """

    def __init__(self, policy_index: int, rows: Sequence[AsyncPending]) -> None:
        self.policy_index = policy_index
        self.rows = rows
        self._made: dict[int, ContainerUpdate | None] = {}
        self._updates: dict[Numbers, tuple[dict[str, str], bytes]] = {}

    def batchable(self, numbers: Iterable[int]) -> Numbers:
        """Returns the positions of the rows that may be part of an UPDATE."""
        return tuple(number for number in numbers if self._row(number) is not None)

    def update(self, numbers: Numbers) -> tuple[dict[str, str], bytes]:
        """Returns the headers and body of an UPDATE with these rows."""
        known = self._updates.get(numbers)
        if known is None:
            made = [row for row in map(self._row, numbers) if row is not None]
            assert len(made) == len(numbers) > 0
            known = self._updates[numbers] = update_request(made)
        return known

    def _row(self, number: int) -> ContainerUpdate | None:
        if number not in self._made:
            self._made[number] = row_for_many(self.rows[number].update, self.policy_index)
        return self._made[number]
