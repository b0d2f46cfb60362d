"""The version of an erasure-coded object that a quorum read returns, and the repairs that it needs first. Pure.

A PUT first prepares its fragments beside the older version. Only when W = k + 1 slots have them does it commit, and a
commit drops the older version. A read hears a majority of the slots, or k if no more respond. Each names all its
versions, and the read takes the newest that is not ruled out:

    a committed version           It is returned, even if only one member has committed it.
    a prepared version            It is ruled out if its holders and the silent slots together are fewer than W, for it
                                  cannot have been committed. Otherwise it is rolled forward: it is rebuilt until W
                                  slots have it, and then committed.
    a tombstone or a POST         It is pushed to a majority, and then returned.

A slot is silent if no in-sync member of it has responded. What a stale member has still counts; what it lacks proves
nothing. Once all members have responded, everything that survives is known, and the read uses that.

Two writes can have the same timestamp, and their fragments must not add up to W. Before a version's first commit, or
a rebuild for it, the caller therefore finds out which write each holder has (identify()).

See doc/decisions/0042-erasure-coding.md for the argument.
"""

from collections.abc import Collection, Mapping, Set
from functools import reduce
from typing import NamedTuple

from objstore.backend.consistency.joint_quorum import ReplicaSlots
from objstore.backend.consistency.quorum import fragment_read_quorum, fragment_write_quorum
from objstore.core.policy import ErasureScheme
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import NOTHING, ReplicaTimes
from objstore.core.wire.fragments import FragmentVersions
from objstore.core.wire.write_identity import WriteIdentity


class CommitStep(NamedTuple):
    """A repair: these members have prepared the version, and must commit it."""

    timestamp: Timestamp
    members: tuple[int, ...]


class PushStep(NamedTuple):
    """A repair: one of the `holders` must push to the members in `lacking`.

    timestamp: The version whose fragments they need. If it is None, they need the tombstone or the last POST.
    """

    holders: tuple[int, ...]
    lacking: tuple[int, ...]
    timestamp: Timestamp | None = None


Decision = ReplicaTimes | CommitStep | PushStep | None
"""The version to return, or the repair that must come first, or None if too few members have responded."""


class FragmentQuorum:
    """The versions reported by the members of a partition, by index. A member's response replaces its earlier one."""

    def __init__(self, scheme: ErasureScheme, slots: ReplicaSlots) -> None:
        self._slots = slots
        self._data_count = scheme.data_fragments
        self._write_quorum = fragment_write_quorum(scheme)
        self._scheme = scheme
        self._versions: dict[int, FragmentVersions] = {}
        self._in_sync: Set[int] = set()
        self._excused: set[int] = set()
        self._rivals: dict[Timestamp, set[int]] = {}

    def record(self, member: int, versions: FragmentVersions, in_sync: Set[int]) -> None:
        """Records a member's versions. `in_sync` are the members that are in sync after this response."""
        self._versions[member] = versions
        self._in_sync = self._versions.keys() & in_sync

    def lose(self, member: int) -> None:
        """Forgets the response of a member that has since failed."""
        self._versions.pop(member, None)
        self._in_sync = self._in_sync - (self._slots.pair if member in self._slots.pair else {member})

    def excuse(self, member: int) -> None:
        """Records that a push to a member has failed. If it has no fragment to serve, it need not have the change."""
        self._excused.add(member)

    def identify(self, timestamp: Timestamp, identities: Mapping[int, WriteIdentity]) -> None:
        """Records the write that each holder of a prepared version has. Only the most widespread one then counts.

        If that one is ruled out, so are the others. A holder without an identity counts as silent.
        """
        writes: dict[WriteIdentity, list[int]] = {}
        for member in [member for member, versions in self._versions.items() if versions.indexes(timestamp)]:
            if identity := identities.get(member):
                writes.setdefault(identity, []).append(member)
            else:
                self.lose(member)
        others = sorted(writes, key=lambda identity: (self._possible(writes[identity]), identity))[:-1]
        self._rivals[timestamp] = {member for identity in others for member in writes[identity]}

    @property
    def newest(self) -> ReplicaTimes:
        """The newest committed version or tombstone that any member has, with the newest POST."""
        return reduce(ReplicaTimes.joined, (each.times for each in self._versions.values()), NOTHING)

    def decide(self, *, is_final: bool, is_thorough: bool = False) -> Decision:
        """Returns what the read does next. A repair is worth its cost only if is_final.

        is_final: No further member will respond.
        is_thorough: The read prepares a write. It also rolls forward every version that could ever be rolled forward,
        and leaves the object committed on W slots.
        """
        needed = fragment_read_quorum(self._scheme, is_last_resort=is_final)
        if not self._is_complete and len(self._slots.touched(self._in_sync)) < needed:
            return None
        newest = self.newest
        for timestamp in self._prepared_after(newest.data):
            holders = self._holders(timestamp)
            if self.may_be_committed(timestamp) or (is_thorough and self._is_decodable(timestamp)):
                return self._roll_forward(timestamp, holders)
            # A PUT that is earlier than the POST must not complete after the read has returned the POST without it.
            open_members = {*holders, *self._lacking(newest)}
            if timestamp < newest.touched and newest.is_there and self._possible(open_members) >= self._write_quorum:
                if step := self._push(newest):
                    return step
        if is_thorough and newest.is_there and (repair := self._completion(newest.data)):
            return repair
        if newest.is_known and not (newest.is_there and newest.touched == newest.data):
            agreeing = self._counted - {*self._lacking(newest)}
            if is_thorough or not self._slots.is_majority(agreeing, self._in_sync):
                # With k = m and m drives away, the responding ones are no majority, and it is enough that they agree.
                return self._push(newest) or (newest if is_final else None)
        return newest

    def may_be_committed(self, timestamp: Timestamp) -> bool:
        """Returns whether W slots may have prepared a version, so that it may be committed now or later."""
        if self._is_complete and not self._is_decodable(timestamp):
            return False
        return self._possible(self._holders(timestamp)) >= self._write_quorum

    @property
    def has_open_write(self) -> bool:
        """Whether a prepared version may be committed now or later."""
        return any(map(self.may_be_committed, self._prepared_after(self.newest.data)))

    @property
    def has_revivable_write(self) -> bool:
        """Whether a prepared version may be committed, or a read that hears other members could roll it forward."""
        return self.has_open_write or any(map(self._is_decodable, self._prepared_after(self.newest.data)))

    @property
    def _is_complete(self) -> bool:
        return len(self._versions) == self._slots.member_count

    @property
    def _counted(self) -> Set[int]:
        return self._versions.keys() if self._is_complete else self._in_sync

    def _prepared_after(self, timestamp: Timestamp) -> list[Timestamp]:
        """Returns the prepared versions that are newer than a timestamp, newest first."""
        found = {at for versions in self._versions.values() for at in versions.prepared if at > timestamp}
        return sorted(found, reverse=True)

    def _holders(self, timestamp: Timestamp) -> list[int]:
        """Returns the members that have any fragment of a version."""
        return [member for member in self._versions if self._indexes(member, timestamp)]

    def _indexes(self, member: int, timestamp: Timestamp) -> list[int]:
        return [] if member in self._rivals.get(timestamp, ()) else self._versions[member].indexes(timestamp)

    def _possible(self, members: Collection[int]) -> int:
        """Returns the number of slots that are silent or have one of these members."""
        slots = self._slots
        return slots.count - len(slots.touched(self._in_sync) - slots.touched(members))

    def _is_decodable(self, timestamp: Timestamp) -> bool:
        indexes = {index for member in self._versions for index in self._indexes(member, timestamp)}
        return len(indexes) >= self._data_count

    def _without_own(self, timestamp: Timestamp) -> tuple[int, ...]:
        """Returns the members that lack their own fragment of a version."""
        own = self._slots.of
        return tuple(member for member in self._versions if own(member) not in self._indexes(member, timestamp))

    def _has_write_quorum(self, members: Set[int]) -> bool:
        return self._slots.filled(members & self._counted, self._in_sync) >= self._write_quorum

    def _roll_forward(self, timestamp: Timestamp, holders: list[int]) -> CommitStep | PushStep | None:
        lacking = self._without_own(timestamp)
        if self._has_write_quorum(self._versions.keys() - lacking):
            return CommitStep(timestamp, tuple(holders))
        if self._is_decodable(timestamp) and self._has_write_quorum(self._versions.keys()):
            return PushStep(tuple(holders), lacking, timestamp)
        return None

    def _completion(self, timestamp: Timestamp) -> CommitStep | PushStep | None:
        """Returns the next step after which W slots have committed a version, or None if none is needed or possible."""
        holders, lacking = self._holders(timestamp), self._without_own(timestamp)
        prepared = tuple(member for member in holders if self._versions[member].committed != timestamp)
        if prepared:
            return CommitStep(timestamp, prepared)
        if self._has_write_quorum(self._versions.keys() - lacking) or not self._is_decodable(timestamp):
            return None
        wanted = tuple(member for member in lacking if member not in self._excused)
        return PushStep(tuple(holders), wanted, timestamp) if wanted else None

    def _lacking(self, newest: ReplicaTimes) -> tuple[int, ...]:
        """Returns the members that lack the tombstone or the POST of the newest version, and are not excused."""
        return tuple(
            member
            for member, versions in self._versions.items()
            if versions.times.touched < newest.touched or (versions.times.is_there and not newest.is_there)
            if member not in self._excused or any(each.timestamp <= newest.data for each in versions.fragments)
        )

    def _push(self, newest: ReplicaTimes) -> CommitStep | PushStep | None:
        """Returns the next step that gives every member the tombstone or the POST, or None if all have it."""
        lacking = self._lacking(newest)
        prepared = tuple(member for member in lacking if newest.data in self._versions[member].prepared)
        if prepared:
            return CommitStep(newest.data, prepared)  # A POST applies only to a committed version.
        holders = [
            member
            for member, versions in self._versions.items()
            if (versions.times.touched, versions.times.is_there) == (newest.touched, newest.is_there)
        ]
        holders.sort(key=lambda member: self._versions[member].times.data, reverse=True)
        return PushStep(tuple(holders), lacking) if lacking else None
