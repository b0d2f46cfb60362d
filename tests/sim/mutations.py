"""Deliberate bugs for mutation testing. Each is a plausible mistake in objstore, which the checkers must detect.

python -m tests.sim --mutation "no fsync" --seeds 1..20
"""

import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from objstore.backend.consistency import in_sync_replicas, write_quorum
from objstore.backend.consistency.quorum import quorum_size
from objstore.backend.consistency.sync_state import SyncState, SyncStateStore
from objstore.backend.consistency.write_quorum import WriteQuorum
from objstore.container.account_update import AccountUpdates
from objstore.container.passes.reconcile.daemon import ContainerReconciler
from objstore.core.timestamp import ZERO
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.consistency.times import DatabaseDigest
from objstore.http.wsgi.events import EventQueueError
from objstore.http.wsgi.response import Response
from objstore.jobs.notify import delivery
from objstore.jobs.reap.accounts import AccountReaper
from objstore.object import context, verification
from objstore.object.handlers.put import PutHandler
from objstore.object.passes.replicate import handoff
from objstore.object.passes.replicate.transfer import ObjectTransfers, TransferResult
from objstore.object.passes.update.unreported import UnreportedRows
from objstore.object.updates.container_updates import ContainerUpdates
from objstore.object.updates.held_rows import HeldRows
from objstore.proxy.server.consistency import database_timestamps
from objstore.proxy.server.filter_services.event_queues import EventQueues
from objstore.proxy.server.handlers import object_change
from objstore.proxy.server.handlers.object_change import ObjectChanges
from objstore.proxy.server.info_cache import InfoCache
from objstore.proxy.server.read import object_quorum
from objstore.proxy.server.write import timestamps
from objstore.proxy.server.write.batched_write import BatchedWrite
from objstore.replication.databases import healing, replicator
from objstore.ring import moves
from objstore.runtime import green
from objstore.storage import resolve
from objstore.storage.db import damage, rows
from objstore.storage.db.location import Location
from objstore.storage.db.pending.journal import RowJournal
from objstore.storage.packed import keys as packed_keys
from objstore.storage.packed.batch import RecordWrites
from objstore.storage.packed.compaction import Compaction
from objstore.storage.packed.promises import PromiseChanges
from objstore.storage.packed.recovery import Recovery
from objstore.storage.promises import Promise, WriteAdmission
from objstore.storage.reclaim import CleaningRules
from tests.sim import (
    buckets,
    classes,
    fragment_mutations,
    lifecycle,
    shards,
    site_mutations,
    snapshots,
    version_mutations,
)
from tests.sim.disk import SimFs
from tests.sim.host import HOST


def _no_fsync() -> None:
    """Files and directories are written but never synced."""
    SimFs.syncs_are_real = False


def _lost_on_the_way() -> None:
    """Servers sometimes respond with 201 to a PUT that they have not stored."""
    stores = PutHandler.__call__

    def forgets(self: PutHandler, request: Any) -> Response:
        if HOST.random.random() < 0.3:
            return Response(201, {"etag": request.header("etag") or "", "content-type": "text/plain"})
        return stores(self, request)

    PutHandler.__call__ = forgets


def _early_removal() -> None:
    """A handoff removes objects without enough confirmations from the primaries."""

    def removable(replicas: Any, confirmed: Any, needed: int) -> Any:
        found: dict[str, list[Any]] = {}
        for replica in replicas:
            found.setdefault(replica.hash_hex[-3:], []).append(replica)
        return found

    handoff.removable = removable


def _early_database_removal() -> None:
    """A handoff removes its database regardless of the primaries' responses."""
    replicator.may_remove_handoff = lambda *_, **__: True


def _one_is_enough() -> None:
    """A write succeeds with one replica out of three."""
    WriteQuorum.has_success = property(lambda self: self.success_count >= 1)
    WriteQuorum.verdict = lambda self: next((each for each in self._slots if each // 100 == 2), 503)


def _tombstones_forgotten() -> None:
    """Tombstones are reclaimed immediately."""
    CleaningRules.is_reclaimable = lambda self, file: True


def _oldest_wins() -> None:
    """The older of two files of the same kind wins."""
    resolve._newest = lambda files: min(files, key=lambda file: file.timestamp, default=None)


def _unchecked_reads() -> None:
    """Bodies are sent without checksum verification."""
    verification.BodyVerifier.prepare = lambda self, *_: None


def _rows_unsynced() -> None:
    """Pending rows are written but not synced."""

    append = RowJournal.append

    def unsynced(self: Any, fs: Any, *arguments: Any) -> Any:
        class Hasty:
            def __getattr__(self, name: str) -> Any:
                return (lambda *_: None) if name == "sync_data" else getattr(fs, name)

        return append(self, Hasty(), *arguments)

    RowJournal.append = unsynced


def _last_row_wins() -> None:
    """The row that arrives last wins, regardless of its timestamp."""
    rows.merge_object = lambda stored, incoming: incoming


def _rows_dropped() -> None:
    """A container update that no server accepts is dropped."""
    ContainerUpdates.keep = lambda *_, **__: None


def _reaped_in_name_only() -> None:
    """The reaper deletes no object."""
    AccountReaper._delete_objects = lambda *_: 0


def _never_told_again() -> None:
    """The unreported rows of a killed server are never recovered."""
    UnreportedRows.run = lambda *_: 0


def _rsync_is_believed() -> None:
    """A handoff treats an error-free rsync as proof that the objects are stored."""

    def believes(self: ObjectTransfers, node: Any, device: str, subject: Any, batch: Any) -> TransferResult:
        counts: Counter[str] = Counter()
        suffixes = sorted({replica.hash_hex[-3:] for replica in batch})
        failure = self._push(node, device, subject, suffixes, counts)
        return TransferResult(counts, frozenset(() if failure else (replica.hash_hex for replica in batch)), failure)

    ObjectTransfers.confirm = believes


def _deleted_before_it_was_moved() -> None:
    """The reconciler deletes a misplaced object without copying it first."""
    ContainerReconciler._copy = lambda *_: True


def _one_answer() -> None:
    """A read returns the first primary's response without a quorum."""

    class Hasty(object_quorum.ReadQuorum):
        def __init__(self, count: int, shared: int | None = None) -> None:
            super().__init__(count, shared)
            self.majority = 1

    object_quorum.ReadQuorum = Hasty


def _clocks_trusted() -> None:
    """A write keeps the timestamp of its proxy's clock, even if a newer version exists."""
    timestamps._conflict_of = lambda reply: ZERO


def _containers_trust_clocks() -> None:
    """A container change keeps the timestamp of the clock and is never given a later one."""
    database_timestamps.timestamp_after = lambda clock, *stored: clock.now()


def _accounts_hear_later() -> None:
    """Container servers report the account update as done, but leave it to their updaters."""
    AccountUpdates.send = lambda self, request, path, nodes, info: [201] * len(nodes)


def _handoffs_vote() -> None:
    """Handoffs count towards the write quorum."""
    record = WriteQuorum.record
    WriteQuorum.record = lambda self, slot, status, **_: record(self, slot, status)


def _digests_ignored() -> None:
    """A listing comes from a single replica, without comparing digests."""
    DatabaseDigest.has_all_of = lambda *_: True


def _promises_forgotten() -> None:
    """A server grants every promise, and stores every promised write."""
    PromiseChanges.give = lambda *_: None
    check = WriteAdmission.check

    def check_unless_forgotten(admission: WriteAdmission, found: Promise | None, *others: Any) -> None:
        is_forgotten = found is None and admission.order is WriteOrder.PROMISED
        check(admission._replace(order=WriteOrder.LAST) if is_forgotten else admission, found, *others)

    WriteAdmission.check = check_unless_forgotten


def _a_vote_for_an_emptied_disk() -> None:
    """Every replica counts as in sync, whatever has happened to its drive."""
    SyncState.covers = SyncStateStore.has = lambda *_: True


def _a_quorum_less() -> None:
    """A write is acknowledged when one primary has it."""
    write_quorum.required_replicas = lambda count, is_strong: 1 if is_strong else quorum_size(count)


def _old_rings_trusted() -> None:
    """Servers accept a proxy's outdated view of which drives are primaries."""
    in_sync_replicas.PRIMARIES = "x-nothing"


def _fewer_replicas_suffice() -> None:
    """A proxy uses its ring although the servers' rings have more replicas."""
    in_sync_replicas.required_primaries_in = lambda _: 0


def _databases_are_not_followed() -> None:
    """A server looks for a database only in the partition that the request names."""
    Location.elsewhere = lambda _: None


def _nothing_withdrawn() -> None:
    """A write that meets a newer timestamp is retried with a new one without being aborted first."""
    ObjectChanges.is_withdrawn = lambda *_: True


def _old_replicas_leave_at_once() -> None:
    """A ring lists no moves, so a replica leaves its quorum before its successor is in sync."""
    moves.moves_between = lambda *_: {}


def _own_clock_ends_retention() -> None:
    """A proxy compares a retention with its own clock."""
    object_change.replica_time = InfoCache.replica_time = lambda *_: time.time()


def _locks_checked_early() -> None:
    """Only the versioning filter checks the lock, so the DELETE is not a conditional write."""
    ObjectChanges._removal_check = lambda *_: None


def _events_stored_later() -> None:
    """The proxy acknowledges a change without waiting for its event, and does not notice if that is not stored."""
    store = EventQueues.store
    EventQueues.store = lambda *arguments: green.call_after(1.0, lambda: green.spawn(_quietly, store, *arguments))


def _quietly(function: Callable[..., object], *arguments: object) -> None:
    with suppress(EventQueueError):
        function(*arguments)


def _intents_ignored() -> None:
    """The intent of an interrupted change is removed without a look at the object."""
    delivery.recovered_event = lambda *_: None


def _batch_unsynced() -> None:
    """A batch of records is acknowledged before its volume is synced."""
    commit = RecordWrites.finish

    def unsynced(self: RecordWrites, *arguments: Any) -> None:
        SimFs.unsynced.add(fd := self._transaction._file.fd)
        try:
            commit(self, *arguments)
        finally:
            SimFs.unsynced.discard(fd)

    RecordWrites.finish = unsynced


def _held_rows_dropped() -> None:
    """An object server forgets a row that the proxy has not confirmed."""
    HeldRows._defer = lambda self, batch: batch.change.end()


def _lost_records_unnoticed() -> None:
    """A drive that has lost records stays in sync."""
    Recovery._mark_stale = lambda self: None


def _rows_confirmed_unsent() -> None:
    """The proxy confirms a row to the object servers although it has not sent it."""
    BatchedWrite.send_row = lambda self, channels, fields: {
        name: list(rows.members) for name, rows in self._plan.databases.items()
    }


def _compaction_copies_nothing() -> None:
    """Compaction frees a range without copying its live records."""
    Compaction._move = lambda *_: None


def _lost_databases_count() -> None:
    """A replica that has lost a database responds as if it were complete."""
    damage.loss_of = lambda fs, location: damage.Loss.NONE


def _one_source_heals() -> None:
    """A database's marker ends as soon as any other replica has pushed its rows."""
    healing.includes_every_majority = lambda members, drives: bool(drives)
    healing.IN_FLIGHT_S = 0.0


def _lost_objects_count() -> None:
    """A drive responds as if it had never had what it has quarantined."""
    context.true_state = packed_keys.true_state = lambda live, marked: None


MUTATIONS: dict[str, Callable[[], None]] = {
    "lost objects count": _lost_objects_count,
    "lost databases count": _lost_databases_count,
    "one source heals": _one_source_heals,
    "batch unsynced": _batch_unsynced,
    "held rows dropped": _held_rows_dropped,
    "lost records unnoticed": _lost_records_unnoticed,
    "rows confirmed unsent": _rows_confirmed_unsent,
    "compaction copies nothing": _compaction_copies_nothing,
    "own clock ends retention": _own_clock_ends_retention,
    "locks checked early": _locks_checked_early,
    "events stored later": _events_stored_later,
    "intents ignored": _intents_ignored,
    **lifecycle.MUTATIONS,
    **site_mutations.MUTATIONS,
    **fragment_mutations.MUTATIONS,
    **buckets.MUTATIONS,
    **classes.MUTATIONS,
    **shards.MUTATIONS,
    **version_mutations.MUTATIONS,
    **snapshots.MUTATIONS,
    "one answer": _one_answer,
    "clocks trusted": _clocks_trusted,
    "containers trust clocks": _containers_trust_clocks,
    "accounts hear later": _accounts_hear_later,
    "handoffs vote": _handoffs_vote,
    "digests ignored": _digests_ignored,
    "promises forgotten": _promises_forgotten,
    "a vote for an emptied disk": _a_vote_for_an_emptied_disk,
    "a quorum less": _a_quorum_less,
    "old rings trusted": _old_rings_trusted,
    "fewer replicas suffice": _fewer_replicas_suffice,
    "databases are not followed": _databases_are_not_followed,
    "nothing withdrawn": _nothing_withdrawn,
    "old replicas leave at once": _old_replicas_leave_at_once,
    "no fsync": _no_fsync,
    "lost on the way": _lost_on_the_way,
    "early removal": _early_removal,
    "early database removal": _early_database_removal,
    "one is enough": _one_is_enough,
    "tombstones forgotten": _tombstones_forgotten,
    "oldest wins": _oldest_wins,
    "unchecked reads": _unchecked_reads,
    "rows unsynced": _rows_unsynced,
    "last row wins": _last_row_wins,
    "rows dropped": _rows_dropped,
    "reaped in name only": _reaped_in_name_only,
    "never told again": _never_told_again,
    "rsync is believed": _rsync_is_believed,
    "deleted before it was moved": _deleted_before_it_was_moved,
}
