"""The rows of batched writes, which the caller delivers and this server holds until the caller has confirmed that.

The change of a batch stays open meanwhile, so its intent marker covers a crash of this process (intent_markers.py). If
the caller fails instead, its channel closes or the confirmation is overdue, and the row is stored as an async pending.
"""

import logging
from typing import NamedTuple, Protocol

from objstore.core.errors import DomainError
from objstore.core.wire.container_update import ContainerUpdate
from objstore.http.wsgi.write_channel import ReceivedRecord
from objstore.object.updates.container_updates import ContainerUpdates
from objstore.object.updates.intent_markers import OpenChange
from objstore.runtime import green

HOLD_S = 5.0
"""The time within which the caller must confirm a row."""
CHECK_S = 0.5


class RowSource(Protocol):
    def row(self, policy_index: int, size: int) -> ContainerUpdate | None:
        """Returns the row of a write whose body has this size, or None if it has none any more."""


class HeldRow(NamedTuple):
    record: ReceivedRecord
    parsed: RowSource
    size: int


class _HeldBatch(NamedTuple):
    change: OpenChange
    device: str
    policy_index: int
    rows: list[HeldRow]
    until_s: float


class HeldRows:
    """The held rows of one process. Only the hub's thread may use it."""

    def __init__(self, updates: ContainerUpdates, logger: logging.Logger) -> None:
        self._updates = updates
        self._logger = logger
        self._batches: list[_HeldBatch] = []

    def hold(self, change: OpenChange, device: str, policy_index: int, rows: list[HeldRow]) -> None:
        """Takes over the open change of a batch, and ends it when all of its rows are safe."""
        for row in rows:
            row.record.is_held = True
        if not self._batches:
            green.call_after(CHECK_S, self._check)
        self._batches.append(_HeldBatch(change, device, policy_index, rows, green.monotonic() + HOLD_S))

    def close(self) -> None:
        """Ends the changes whose rows are confirmed. The intent markers leave the others to the updater."""
        batches, self._batches = self._batches, []
        for batch in batches:
            if all(row.record.is_confirmed for row in batch.rows):
                batch.change.end()

    def _check(self) -> None:
        batches, self._batches, now_s = self._batches, [], green.monotonic()
        for batch in batches:
            rows = [row for row in batch.rows if not row.record.is_confirmed]
            if not rows:
                batch.change.end()
            elif now_s >= batch.until_s or all(row.record.channel.is_closed for row in rows):
                green.spawn(self._defer, batch._replace(rows=rows))
            else:
                self._batches.append(batch)
        if self._batches:
            green.call_after(CHECK_S, self._check)

    def _defer(self, batch: _HeldBatch) -> None:
        has_failed = True
        try:
            for row in batch.rows:
                if (update := row.parsed.row(batch.policy_index, row.size)) is not None:
                    self._updates.keep(batch.device, batch.policy_index, update)
            has_failed = False
        except (DomainError, OSError) as error:
            self._logger.warning("device=%s: unconfirmed rows are left to the intent marker: %s", batch.device, error)
        finally:
            batch.change.end(has_failed=has_failed)
            for row in batch.rows:
                row.record.release()
