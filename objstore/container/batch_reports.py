"""Reports many containers of an account in one request to each of its replicas, for the reporter and the updater.

A batch is only a shortcut. The containers that it does not settle are reported one by one, which is where failures
and missing accounts are handled.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass

from objstore.backend.peers.account_rows import AccountRows
from objstore.container.account_update import update_of
from objstore.container.report_state import IN_DOUBT, is_deletion_undecided, is_in_doubt, needs_report
from objstore.core.errors import DomainError
from objstore.core.hashing import HashSecrets
from objstore.ring.model import Ring
from objstore.runtime.disk.errors import disk_errors
from objstore.storage.db.container.broker import ContainerBroker
from objstore.storage.db.container.shards import is_root
from objstore.storage.db.container.stat import ContainerStat
from objstore.storage.db.pending.journal import pending_bytes
from objstore.storage.db.replication.summary import container_stat_of, merge_pending

BATCH_CONTAINERS = 50
"""The number of containers that are read before they are reported. Their counts age meanwhile."""

Report = tuple[ContainerBroker, ContainerStat]


def read_stat(broker: ContainerBroker) -> ContainerStat:
    """Returns the same as broker.info(), but opens the database only if it has changed since any process read it."""
    return summarized_stat(broker) or broker.info()


def summarized_stat(broker: ContainerBroker) -> ContainerStat | None:
    """Works like read_stat(), but returns None for a database without a summary, such as a retired one."""
    database = broker.database

    def look() -> tuple[ContainerStat | None, int]:
        return container_stat_of(database.location), pending_bytes(database.location)

    with disk_errors(database.location.device):
        stat, size_bytes = database.shared.threads.read(database.location.device_path, look)
    if stat is None and size_bytes and (found := merge_pending(database)) is not None:
        stat = found.stat
    return stat


@dataclass(frozen=True, slots=True)
class BatchReports:
    """The sender of batches. `ring` returns the current account ring."""

    rows: AccountRows
    ring: Callable[[], Ring]
    secrets: HashSecrets

    def send(self, reports: Iterable[Report]) -> set[ContainerBroker]:
        """Returns the containers that all replicas of their account have acknowledged, and records that in them."""
        by_account: dict[str, list[Report]] = {}
        for broker, info in reports:
            # Shards, undecided deletions and deleted containers with rows have rules of their own.
            is_plain = is_root(info) and not (is_deletion_undecided(info) or (info.was_deleted and info.object_count))
            if is_plain and self._is_in_place(broker, info):
                by_account.setdefault(info.account, []).append((broker, info))
        return {broker for account, some in by_account.items() if len(some) > 1 for broker in self._send(account, some)}

    def announce(self, reports: Iterable[Report]) -> list[Report]:
        """Reports new shards to their account. Returns all reports, in which those shards now need only their root."""
        found, by_account = dict(reports), defaultdict[str, list[Report]](list)
        for broker, info in found.items():
            if (
                not is_root(info)
                and is_in_doubt(info)
                and info.put_timestamp > info.delete_timestamp
                and self._is_in_place(broker, info)
            ):
                by_account[info.account].append((broker, info))
        for account, some in by_account.items():
            if len(some) > 1 and self._is_acknowledged(account, some):
                for broker, info in some:
                    found[broker] = info._replace(
                        reported_put_timestamp=info.put_timestamp, reported_delete_timestamp=info.delete_timestamp
                    )
        return list(found.items())

    def _is_in_place(self, broker: ContainerBroker, info: ContainerStat) -> bool:
        return self.secrets.hash_path(info.account, info.container) == broker.database.location.hash

    def _is_acknowledged(self, account: str, reports: Sequence[Report]) -> bool:
        ring = self.ring()
        partition = ring.partition(self.secrets.digest(account))
        updates = {info.container: update_of(info) for _, info in reports}
        return self.rows.report_many(ring.primaries(partition), partition, account, updates)

    def _send(self, account: str, reports: Sequence[Report]) -> list[ContainerBroker]:
        is_acknowledged, settled = self._is_acknowledged(account, reports), []
        for broker, info in reports:
            with suppress(DomainError):
                if is_acknowledged:
                    if needs_report(info):
                        broker.acknowledge(info)
                    settled.append(broker)
                elif needs_report(info) and not is_in_doubt(info):
                    broker.reported(*IN_DOUBT)
        return settled
