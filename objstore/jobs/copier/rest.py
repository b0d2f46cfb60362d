"""Decides when an idle flow needs no green threads and no requests of its own.

The node fetches the change tokens of the databases of all its idle flows together. A flow rests if a round that began
after its tokens were first seen has found nothing on any replica. It wakes when a token or anything else that its steps
depend on changes, and after POLLS_SKIPPED polls in any case, because a server can fail to advance a token.
"""

import math
from collections.abc import Callable

from objstore.jobs.copier.flow import FlowCopier

POLLS_SKIPPED = 120
"""With the default poll_interval, a rest lasts an hour."""


class FlowRest:
    """conditions: Returns what the flow's steps depend on, as far as this node knows it without a request."""

    def __init__(self, copier: FlowCopier, conditions: Callable[[], object]) -> None:
        self._copier, self._conditions = copier, conditions
        self._clock = copier.replication.state.clock
        settings = copier.context.settings
        self._length_s = min(POLLS_SKIPPED * settings.poll_interval, settings.compare_interval or math.inf)
        self._remote: object = None
        self._local: object = None
        self._since_s = math.inf

    @property
    def is_valid(self) -> bool:
        """Whether another round would find nothing, as far as the last check has shown."""
        quiet = self._copier.quiet
        return (
            quiet is not None
            and self._since_s <= quiet.started_s
            and self._clock.monotonic() < quiet.started_s + self._length_s
            and self._conditions() == self._local
        )

    def observe(self, remote: object, asked_s: float) -> None:
        """Takes the result of a check that began at a monotonic time. `remote` is None if the result is unknown."""
        local = self._conditions()
        if remote is None or (remote, local) != (self._remote, self._local):
            self._remote, self._local = remote, local
            self._since_s = math.inf if remote is None else self._clock.monotonic()
        elif self.is_valid:
            self._copier.note_unchanged(asked_s)
