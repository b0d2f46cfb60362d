"""Ends the damage markers of objects that no longer need them. Replication itself brings the lost writes back.

    the drive has the write again, or a later one     The marker ends, once that is verified and durable.
    every member has the write or its marker          The marker of a handoff ends.
    too many in-sync members lack the write           It was never acknowledged, and the marker ends. This needs strong
                                                      consistency.
    no member has committed a prepared fragment       The same holds.
    a tombstone has passed the reclaim age            The marker ends if no member has an object that it deletes.
    the object is still in place, but unreadable      It is quarantined if the other members can replace it. Otherwise
                                                      it stays, because the error may pass.
    the drive is in sync again                        The marker of its unidentified losses ends. The partitions that
                                                      are leaving it count too.

Every other marker stays until the operator accepts the loss.
"""

import logging
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import islice

from objstore.backend.consistency.quorum import vouching_count
from objstore.backend.consistency.sync_state import SyncStateStore
from objstore.backend.peers.object_replication import ReplicateCalls
from objstore.core.errors import InsufficientStorage
from objstore.core.part_power import partition_at
from objstore.core.policy import ErasureScheme
from objstore.core.wire.replication.losses import ITEMS_MAX, LossQuery, LossReport, ObjectNames
from objstore.replication.losses.local import LocalLosses
from objstore.ring.lookup import partitions_of
from objstore.ring.model import ReplicaLocation, Ring
from objstore.ring.moves import leaving_partitions
from objstore.runtime.clock import Clock
from objstore.runtime.disk.damage_markers import UNIDENTIFIED, UNKNOWN_HASH
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.errors import is_read_error
from objstore.runtime.disk.fs import Fs
from objstore.storage.engine import Absent
from objstore.storage.fragments import is_committed, parts_to_verify
from objstore.storage.losses import UNREADABLE, file_named, has_reached, lost_names
from objstore.storage.replicas import AuditFailure
from objstore.storage.resolve import TOMBSTONE, resolve

ENDED, REMAINING = "markers_ended", "markers"
SETTLED_S = 600.0
"""The age at which a write has reached all the members that it will reach without replication."""
BUDGET_S = 10.0
"""The time for one drive and policy in one pass. The next pass continues."""
_RETRY_READ_S = 600.0
"""The pause between two reads of an unreadable object, each of which may hold up its drive for seconds."""
_READ_BYTES = 1 << 20
_log = logging.getLogger("objstore.object-replicator")

_Others = Mapping[ReplicaLocation, ObjectNames]


@dataclass(frozen=True, slots=True)
class MarkerSweep:
    """The sweep for one policy. local: As in LossCarrier."""

    local: Callable[[str, int], LocalLosses]
    sync_states: SyncStateStore
    calls: ReplicateCalls
    threads: DeviceThreads
    fs: Fs
    clock: Clock
    scheme: ErasureScheme | None
    is_strong: bool
    reclaim_age_s: float
    _cursors: dict[str, str] = field(default_factory=dict, init=False)
    _read_s: dict[tuple[str, str], float] = field(default_factory=dict, init=False)

    def run(self, device: str, ring: Ring, own: int | None) -> Counter[str]:
        """Sweeps a drive, whose ID in the ring is `own`. Raises DomainError or OSError."""
        local, counts = self.local(device, ring.part_power), Counter[str]()
        self.threads.run(device, self._end_unidentified, local, ring, own)
        deadline_s, after = self.clock.monotonic() + BUDGET_S, self._cursors.pop(device, "")
        while hashes := self.threads.run(device, _page, local, after):
            lost = {each: names for each in hashes if (names := self.threads.run(device, self._remaining, local, each))}
            reports = self._query(local, ring, own, list(lost))
            left = sum(not self._settle(local, ring, own, each, names, reports) for each, names in lost.items())
            counts.update({ENDED: len(hashes) - left, REMAINING: left})
            after = hashes[-1]
            if self.clock.monotonic() > deadline_s:
                self._cursors[device] = after
                break
        return counts

    def _end_unidentified(self, local: LocalLosses, ring: Ring, own: int | None) -> None:
        if not local.has_unidentified:
            return
        with self.sync_states.locked(self.fs, local.device):
            state = self.sync_states.ballot(local.device)
            kept = () if own is None else (*partitions_of(ring.rows, own), *leaving_partitions(ring, own))
            if state is None or state.under(ring.partition_count).issuperset(map(str, kept)):
                local.markers.remove(UNKNOWN_HASH, [UNIDENTIFIED])

    def _remaining(self, local: LocalLosses, hash_hex: str) -> list[str]:
        """Ends the markers that the drive's own data makes up for, and returns the others."""
        marked = local.markers.of(hash_hex)
        if UNREADABLE in marked and not self._is_readable(local, hash_hex):
            return marked
        live, address = local.live(hash_hex), local.address(hash_hex)
        lost = lost_names(live, marked)
        if len(lost) < len(marked) or not marked:
            partition = local.engine.partition(local.device, local.policy_index, address.partition)
            if (live.data or live.tombstone or live.fragments) and not partition.confirm([hash_hex]):
                return marked
            local.markers.remove(hash_hex, set(marked).difference(lost))
            # Another process may just have marked one of these names, in order to quarantine its new copy.
            local.markers.add(hash_hex, lost := lost_names(local.live(hash_hex), marked))
        return lost

    def _is_readable(self, local: LocalLosses, hash_hex: str) -> bool:
        now_s, key = self.clock.monotonic(), (local.device, hash_hex)
        if key in self._read_s and now_s - self._read_s[key] < _RETRY_READ_S:
            return False
        self._read_s[key] = now_s
        partition = local.engine.partition(local.device, local.policy_index, local.address(hash_hex).partition)
        try:
            for fragment in parts_to_verify(local.live(hash_hex)):
                if not isinstance(stored := partition.examine(hash_hex, fragment), Absent):
                    with stored:
                        for offset in range(0, stored.size, _READ_BYTES):
                            stored.body.pread(_READ_BYTES, offset)
        except AuditFailure:
            pass  # The bytes can be read, and are the auditor's to judge.
        except (OSError, InsufficientStorage) as error:
            if is_read_error(error):
                return False
            raise
        del self._read_s[key]
        return True

    def _query(self, local: LocalLosses, ring: Ring, own: int | None, hashes: Sequence[str]) -> dict[int, LossReport]:
        """Returns the report of each other member that gives one, by drive ID."""
        wanted: dict[int, tuple[ReplicaLocation, list[str]]] = {}
        for hash_hex in hashes:
            for node in ring.members(partition_at(hash_hex, local.power)):
                if node.id != own:
                    wanted.setdefault(node.id, (node, []))[1].append(hash_hex)
        reports = {}
        for node, some in wanted.values():
            query = LossQuery(local.power, sorted({partition_at(each, local.power) for each in some}), some)
            if isinstance(report := self.calls.losses(node, local.policy_index, query), LossReport):
                reports[node.id] = report
        return reports

    def _settle(
        self,
        local: LocalLosses,
        ring: Ring,
        own: int | None,
        hash_hex: str,
        names: Sequence[str],
        reports: Mapping[int, LossReport],
    ) -> bool:
        """Applies the rules that depend on the other members. Returns whether the object's last marker has ended."""
        partition = partition_at(hash_hex, local.power)
        members = ring.members(partition)
        others = {each: reports[each.id].objects.get(hash_hex, ObjectNames()) for each in members if each.id in reports}
        if UNREADABLE in names:
            self.threads.run(local.device, self._replace_unreadable, local, hash_hex, others)
            return False
        states = {each: resolve({*found.stored, *found.marked}) for each, found in others.items()}
        in_sync = [each for each in others if partition not in reports[each.id].stale and partition not in ring.moves]
        stored = self.threads.run(local.device, local.live, hash_hex)
        own_state = resolve({*names, *stored.names})
        is_complete = len(others) == sum(each.id != own for each in members)

        def has_ended(name: str) -> bool:
            write, lacking = file_named(name), {each for each in states if not has_reached(states[each], name)}
            age_s = self.clock.now().seconds - write.timestamp.seconds
            if len(others) == len(members) and not lacking:
                return True
            if name.endswith(TOMBSTONE) and is_complete and age_s > self.reclaim_age_s:
                return not any(each.data for each in (stored, *(states[each] for each in lacking)))
            is_prepared = write.fragment_index is not None and not is_committed(own_state, write.timestamp)
            if is_prepared and is_complete and len(in_sync) == len(others) and age_s > SETTLED_S:
                return not any(is_committed(each, write.timestamp) for each in states.values())
            denials = len(lacking.intersection(in_sync))
            return self.is_strong and age_s > SETTLED_S and denials >= vouching_count(len(members), self.scheme)

        ended = [name for name in resolve(names).names if has_ended(name)]
        if ended:
            _log.info("device=%s hash=%s: the lost writes %s are no longer needed", local.device, hash_hex, ended)
            self.threads.run(local.device, local.markers.remove, hash_hex, ended)
        return len(ended) == len(names)

    def _replace_unreadable(self, local: LocalLosses, hash_hex: str, others: _Others) -> None:
        live = local.live(hash_hex)
        intact = [resolve(each.stored) for each in others.values() if not each.marked]
        sources = sum(all(has_reached(each, name) for name in live.names) for each in intact)
        if live.names and sources >= (1 if self.scheme is None else self.scheme.data_fragments):
            place = local.engine.quarantine(local.address(hash_hex))
            _log.error("device=%s hash=%s: quarantined to %s: it cannot be read", local.device, hash_hex, place)
            local.markers.remove(hash_hex, [UNREADABLE])
            self._read_s.pop((local.device, hash_hex), None)


def _page(local: LocalLosses, after: str) -> list[str]:
    return list(islice(local.marked(after), ITEMS_MAX))
