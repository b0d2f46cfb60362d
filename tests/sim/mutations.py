"""Things broken on purpose: each is a mistake somebody could make in objstore, and the checkers have to notice it.

python -m tests.sim --mutation "no fsync" --seeds 1..20
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import Any

from objstore.account.passes.reap import AccountReaper
from objstore.consistency import in_sync_replicas, write_quorum
from objstore.consistency.quorum import quorum_size
from objstore.consistency.sync_state import SyncStateStore
from objstore.consistency.write_quorum import WriteQuorum
from objstore.container.account_update import AccountUpdates
from objstore.container.passes.reconcile.daemon import ContainerReconciler
from objstore.core.timestamp import ZERO
from objstore.db import rows
from objstore.db.pending.tail import Tail
from objstore.http.wsgi.response import Response
from objstore.object import response_body
from objstore.object.handlers.put import PutHandler
from objstore.object.passes.replicate import daemon
from objstore.object.passes.replicate.transfer import ObjectTransfers, TransferResult
from objstore.object.passes.update.unreported import UnreportedRows
from objstore.object.updates.container_updates import ContainerUpdates
from objstore.proxy.consistency import database_timestamps
from objstore.proxy.handlers.object_change import ObjectChanges
from objstore.proxy.read import object_quorum
from objstore.proxy.write import timestamps
from objstore.replication.databases import replicator
from objstore.ring import moves
from objstore.storage import resolve
from objstore.storage.files.engine import DiskEngine
from objstore.storage.memory.engine import MemoryEngine
from objstore.storage.promises import WriteAdmission
from objstore.storage.reclaim import CleaningRules
from objstore.wire.consistency.times import DatabaseDigest
from tests.sim.disk import SimFs
from tests.sim.host import HOST


def _no_fsync() -> None:
    """Files and directories are written, and never synced."""
    SimFs.syncs_are_real = False


def _lost_on_the_way() -> None:
    """Servers answer 201 to a PUT that they have forgotten, now and then."""
    stores = PutHandler.__call__

    def forgets(self: PutHandler, request: Any) -> Response:
        if HOST.random.random() < 0.3:
            return Response(201, {"etag": request.header("etag") or "", "content-type": "text/plain"})
        return stores(self, request)

    PutHandler.__call__ = forgets


def _early_removal() -> None:
    """A handoff removes what one primary has confirmed, or none."""

    def removable(replicas: Any, confirmed: Any, needed: int) -> Any:
        found: dict[str, list[Any]] = {}
        for replica in replicas:
            found.setdefault(replica.hash_hex[-3:], []).append(replica)
        return found

    daemon.removable = removable


def _early_database_removal() -> None:
    """A handoff's database goes whatever the primaries said."""
    replicator.may_remove_handoff = lambda *_, **__: True


def _one_is_enough() -> None:
    """One copy of three makes a success."""
    WriteQuorum.has_success = property(lambda self: self.success_count >= 1)
    WriteQuorum.verdict = lambda self: next((each for each in self._slots if each // 100 == 2), 503)


def _tombstones_forgotten() -> None:
    """Tombstones are cleaned away at once."""
    CleaningRules.is_reclaimable = lambda self, file: True


def _oldest_wins() -> None:
    """Of two files of a kind the older one counts."""
    resolve._newest = lambda files: min(files, key=lambda file: file.timestamp, default=None)


def _unchecked_reads() -> None:
    """Bodies are sent as they are found."""
    response_body.BodyChecker.problem = property(lambda self: None)


def _rows_unsynced() -> None:
    """Pending rows are written, not synced."""
    append = Tail.append

    def unsynced(self: Tail, fs: Any, records: Any, timeout_s: float) -> Any:
        class Hasty:
            def __getattr__(self, name: str) -> Any:
                return (lambda *_: None) if name == "sync_data" else getattr(fs, name)

        return append(self, Hasty(), records, timeout_s)

    Tail.append = unsynced


def _last_row_wins() -> None:
    """The row that comes last counts, however old it is."""
    rows.merge_object = lambda stored, incoming: incoming


def _rows_dropped() -> None:
    """A row that no container server takes is not kept."""
    ContainerUpdates.keep = lambda *_, **__: None


def _reaped_in_name_only() -> None:
    """The reaper deletes no object."""
    AccountReaper._delete_objects = lambda *_: 0


def _never_told_again() -> None:
    """Names of a server that was killed before it told of them are nobody's business."""
    UnreportedRows.run = lambda *_: 0


def _rsync_is_believed() -> None:
    """A handoff takes what rsync sent without complaint for stored."""

    def believes(self: ObjectTransfers, node: Any, device: str, subject: Any, batch: Any) -> TransferResult:
        counts: Counter[str] = Counter()
        suffixes = sorted({replica.hash_hex[-3:] for replica in batch})
        failure = self._push(node, device, subject, suffixes, counts)
        return TransferResult(counts, frozenset(() if failure else (replica.hash_hex for replica in batch)), failure)

    ObjectTransfers.confirm = believes


def _deleted_before_it_was_moved() -> None:
    """The reconciler deletes the misplaced copy and has made no other."""
    ContainerReconciler._copy = lambda *_: True


def _one_answer() -> None:
    """A read believes the first primary that answers."""

    class Hasty(object_quorum.ReadQuorum):
        def __init__(self, count: int) -> None:
            super().__init__(count)
            self.majority = 1

    object_quorum.ReadQuorum = Hasty


def _clocks_trusted() -> None:
    """A write has the time of its proxy's clock, whatever is there."""
    timestamps._conflict_of = lambda reply: ZERO


def _containers_trust_clocks() -> None:
    """A change of a container is dated by the clock, and for good."""
    database_timestamps.after = lambda latest, now: now


def _accounts_hear_later() -> None:
    """A container's servers say that its account has the row, and leave that to their updaters."""
    AccountUpdates.send = lambda self, request, path, nodes, info: [201] * len(nodes)


def _handoffs_vote() -> None:
    """A write counts as acknowledged by who stands in for a primary."""
    vote = WriteQuorum.vote
    WriteQuorum.vote = lambda self, slot, status, **_: vote(self, slot, status)


def _digests_ignored() -> None:
    """A listing is that of whoever is asked."""
    DatabaseDigest.has_all_of = lambda *_: True


def _promises_forgotten() -> None:
    """A server promises whatever it is asked, and stores what comes."""
    DiskEngine.promise = MemoryEngine.promise = lambda *_: None
    WriteAdmission.check = lambda *_: None


def _a_vote_for_an_emptied_disk() -> None:
    """Whoever answers has a vote, whatever became of its disk."""
    SyncStateStore.has = lambda *_: True


def _a_quorum_less() -> None:
    """A write is acknowledged when one primary has it."""
    write_quorum.required_replicas = lambda count, is_strong: 1 if is_strong else quorum_size(count)


def _old_rings_trusted() -> None:
    """Whom a proxy takes for a primary is one."""
    in_sync_replicas.PRIMARIES = "x-nothing"


def _nothing_withdrawn() -> None:
    """A write that has met something later is dated again, wherever it has got to."""
    ObjectChanges.is_withdrawn = lambda *_: True


def _old_replicas_leave_at_once() -> None:
    """A ring lists no moves, so a replica leaves its quorum before its successor is in sync."""
    moves.moves_between = lambda *_: {}


MUTATIONS: dict[str, Callable[[], None]] = {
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
