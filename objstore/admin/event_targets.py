"""The operator's changes to the targets of events.

Targets are rows in a replicated container (core/wire/event_queue.py). A change therefore reaches every node, including
those that are down or join later, and needs only swift.conf, the rings and a quorum of container servers.
"""

import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

from objstore.admin.internal_proxy import internal_proxy
from objstore.backend.daemon.event_backlogs import IDLE_REPORT_AGE_MAX_S
from objstore.cluster.event_targets.addresses import TargetAddress, seal, unseal
from objstore.cluster.event_targets.target_changes import store_target
from objstore.core.errors import DomainError
from objstore.core.events.record import probe_message
from objstore.core.events.targets import DROP, REFUSE, EventTarget, is_target_name
from objstore.core.wire.event_queue import DeliveryReport, TargetRegistry
from objstore.http.wsgi.events import EVENTS, EventService
from objstore.http.wsgi.internal_client import InternalClient
from objstore.jobs.notify.daemon import TAKEOVER_S
from objstore.jobs.notify.senders.interface import EventMessage
from objstore.jobs.notify.senders.table import sender_for
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.process import shutdown

_TIMEOUT_S = 10.0


class TargetChangeRefused(DomainError):
    """An operation on a target has failed. The message says why, and has no secret."""


class EventTargets:
    """The targets of the cluster whose swift.conf and rings are in `swift_dir`. Methods raise EventQueueError."""

    def __init__(self, swift_dir: Path) -> None:
        """Raises ConfigError or RingFileError."""
        cluster = load_cluster(swift_dir)
        with shutdown.collecting() as self._hooks:
            proxy = internal_proxy(cluster)
        self._secrets = cluster.secrets
        self._clock = SystemClock()
        self._environ = InternalClient(proxy.at_the_edge(proxy), "objstore events").services()
        self._queues: EventService = self._environ[EVENTS]

    def close(self) -> None:
        shutdown.run(self._hooks)

    def registry(self) -> TargetRegistry:
        return self._queues.registry(self._environ)

    def address(self, target: EventTarget) -> TargetAddress:
        """Raises ValueError."""
        return unseal(target, self._secrets)

    def backlog(self, name: str) -> tuple[int, float | None]:
        """Returns the number of undelivered events, and the time at which the oldest was queued."""
        oldest, count = self._queues.entries(self._environ, name, "", 1)
        return count, oldest[0].queued_at.seconds if oldest else None

    def put(self, target: EventTarget, address: TargetAddress) -> None:
        """Adds a target, or replaces the one of that name and keeps its backlog."""
        self._store(replace(target, sealed=seal(target.name, address, self._secrets)))

    def remove(self, target: EventTarget) -> int:
        """Removes a target, discards its backlog, and returns the number of discarded events."""
        return self._store(EventTarget(target.name, target.kind, is_removed=True))

    def probe(self, address: TargetAddress) -> str:
        """Sends a test message from this machine. Returns the reason of its failure, or "". Raises ValueError."""
        sender = sender_for(address, _TIMEOUT_S)
        try:
            (failure,) = sender.send([EventMessage("test", probe_message(self._clock.now()))])
        finally:
            sender.close()
        return "" if failure is None else failure.reason

    def _store(self, target: EventTarget) -> int:
        return store_target(self._queues, self._environ, target, self._clock)


class LocalTargets:
    """The operations of `objstore events`, on a node. RemoteTargets has the same through a console.

    The caller may be a native thread of a pool. Methods raise TargetChangeRefused, EventQueueError, ConfigError or
    RingFileError.

    note: Records a change, given the words of its command.
    """

    def __init__(self, swift_dir: Path, note: Callable[..., None] = lambda *words: None) -> None:
        self._swift_dir = swift_dir
        self._note = note

    def all(self) -> list[dict[str, Any]]:
        """Returns the settings and the state of each target as JSON values, without its secrets."""

        def rows(targets: EventTargets) -> list[dict[str, Any]]:
            registry = targets.registry()
            return [_row(targets, target, registry.reports.get(name)) for name, target in registry.live.items()]

        return self._call(rows)

    def add(self, wanted: EventTarget, address: TargetAddress, *, replaces: bool) -> str:
        """Adds a target, whose kind is that of the address, and returns its ARN."""
        target = replace(wanted, kind=address.kind)

        def put(targets: EventTargets) -> None:
            check_target(target)
            address.check()
            if target.name in targets.registry().live and not replaces:
                raise TargetChangeRefused(f"the target {target.name} already exists; to change it, add --replace")
            sender_for(address, 1.0).close()  # This fails if the client library is missing.
            targets.put(target, address)

        self._call(put)
        self._note("events", "add", target.name, address.shown)
        return target.arn

    def test(self, name: str) -> None:
        if problem := self._call(lambda targets: targets.probe(targets.address(_existing(targets, name)))):
            raise TargetChangeRefused(f"{name} did not confirm the test message: {problem}")

    def remove(self, name: str, *, discards: bool) -> int:
        """Returns the number of discarded events."""

        def remove(targets: EventTargets) -> int:
            target = _existing(targets, name)
            if not discards and (backlog := targets.backlog(name)[0]):
                raise TargetChangeRefused(f"{name} has a backlog of {backlog}; to discard it, add --discard")
            return targets.remove(target)

        count = self._call(remove)
        self._note("events", "remove", name)
        return count

    def _call[T](self, operation: Callable[[EventTargets], T]) -> T:
        def run() -> T:
            targets = EventTargets(self._swift_dir)
            try:
                return operation(targets)
            except ValueError as error:
                raise TargetChangeRefused(str(error)) from None
            finally:
                targets.close()

        return green.in_hub(run)


def check_target(target: EventTarget) -> None:
    """Raises ValueError if a setting of a new target is invalid."""
    if not is_target_name(target.name):
        raise ValueError(f"{target.name[:80]!r}: expected a name of at most 64 letters, digits, _ and -")
    if target.when_full not in (REFUSE, DROP):
        raise ValueError(f"--when-full {target.when_full[:80]!r}: expected {REFUSE} or {DROP}")
    for account in target.accounts:
        if "_" not in account or ":" in account:
            raise ValueError(f"--account {account!r}: expected the name in the storage URL, as AUTH_test")


def _existing(targets: EventTargets, name: str) -> EventTarget:
    known = targets.registry().live
    if name not in known:
        raise TargetChangeRefused(f"there is no target {name[:80]}; the targets are: {', '.join(known) or 'none'}")
    return known[name]


def _row(targets: EventTargets, target: EventTarget, report: DeliveryReport | None) -> dict[str, Any]:
    backlog, oldest_s = targets.backlog(target.name)
    age_max_s = 2 * TAKEOVER_S if backlog else IDLE_REPORT_AGE_MAX_S
    recent = report if report is not None and time.time() - report.at_s < age_max_s else None
    return {
        "name": target.name,
        "arn": target.arn,
        "address": targets.address(target).shown,
        "accounts": target.accounts,
        "backlog": backlog,
        "backlog_limit": target.backlog_limit,
        "when_full": target.when_full,
        "oldest": oldest_s,
        "node": recent and recent.node,
        "error": recent and recent.error,
    }
