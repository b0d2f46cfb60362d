"""Deliberate bugs in the replication between two clusters, which the mix `sites` must detect."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from objstore.jobs.copier import flow
from objstore.proxy.object_layer.replicas import into_entries, steps


def _deletions_dropped() -> None:
    """The target acknowledges a permanent deletion without applying it."""
    into_entries.EntryMerge.remove = lambda self, at: None


def _failures_skipped() -> None:
    """The daemon moves past a change that it could not send."""

    def deliver(self, rules, nominations, point_s):
        with suppress(*flow.OUTAGES):
            self.sender.send(rules, nominations)

    flow.FlowCopier.deliver = deliver


def _attributes_rewritten() -> None:
    """An echo writes the attributes of its version again."""
    merged = steps.merged
    steps.merged = lambda own, other, is_binding: replace(merged(own, other, is_binding), is_update=True)


MUTATIONS: dict[str, Callable[[], None]] = {
    "deletions dropped": _deletions_dropped,
    "failures skipped": _failures_skipped,
    "echoes written": _attributes_rewritten,
}
