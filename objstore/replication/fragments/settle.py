"""Settles a version that its proxy has left prepared, by the rule that reads follow (consistency/fragment_quorum.py).

A version that may have been committed is rolled forward: it is rebuilt until W members have it, and then committed.
With strong consistency, it is rolled back with a tombstone instead if its container has been deleted (containers.py).

A version that is ruled out is discarded, in two steps, and only while every member responds. A slow proxy or a read
could otherwise commit it on one member after the others have discarded it, which would leave neither version.

1. Every member aborts the version, and so refuses to prepare or commit it. The members that lack it come first. If one
   of them has received it meanwhile, the holders are left alone, and the next pass decides again.
2. The holders discard it.
"""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from objstore.backend.consistency.fragment_quorum import CommitStep, FragmentQuorum, PushStep
from objstore.backend.consistency.in_sync_replicas import InSyncReplicas
from objstore.backend.consistency.joint_quorum import replica_slots_of
from objstore.backend.peers.failure import NodeFailure
from objstore.backend.peers.fragment_calls import FragmentCalls, NamedObject
from objstore.backend.peers.node_client import Headers, Reply
from objstore.core.policy import ErasureScheme
from objstore.core.replicas import void_tombstone
from objstore.core.timestamp import Timestamp
from objstore.core.wire.fragments import (
    ABORT,
    COMMIT,
    DISCARD,
    FragmentVersions,
    commit_headers,
    identity_query,
)
from objstore.core.wire.replication.fragments import Holding
from objstore.core.wire.write_identity import identities_in
from objstore.http.status import HTTPStatus
from objstore.replication.fragments.containers import ContainerChecks, ContainerFate
from objstore.replication.fragments.plan import ObjectState, quorum_of
from objstore.replication.fragments.survey import CallGuard
from objstore.ring.model import ReplicaLocation

COMMITTED, DISCARDED = "committed", "discarded"


@dataclass
class Settlement:
    """The settlement of one version, of which the local drive has a fragment.

    spread: Gives some members their prepared fragments, given the members that have the version.
    containers: None without strong consistency, where a deleted container may have acknowledged objects.
    """

    scheme: ErasureScheme
    calls: FragmentCalls
    guard: CallGuard
    subject: NamedObject
    timestamp: Timestamp
    members: Sequence[ReplicaLocation]
    spread: Callable[[Sequence[ReplicaLocation], Sequence[ReplicaLocation]], None]
    counts: Counter[str] = field(default_factory=Counter)
    containers: ContainerChecks | None = None

    def run(self, *, may_discard: bool) -> bool:
        """Returns whether the version is now committed, superseded or discarded."""
        state, quorum = self._look()
        if self.timestamp not in state.unsettled():
            return True
        if not quorum.may_be_committed(self.timestamp):
            return may_discard and self._discard(state)
        step = quorum.decide(is_final=True)
        if isinstance(step, PushStep) and step.timestamp == self.timestamp:
            self.spread(self._at(step.lacking), self._at(step.holders))
            step = self._look()[1].decide(is_final=True)
        if not isinstance(step, CommitStep) or step.timestamp != self.timestamp:
            return False
        holders = self._at(step.members)
        return self._commit(holders) if self.containers is None else self._complete(holders, self.containers)

    def _look(self) -> tuple[ObjectState, FragmentQuorum]:
        slots = replica_slots_of(self.members)
        in_sync, held, responses = InSyncReplicas(slots), {}, {}
        for member in self.members:
            reply = self._request(member, "HEAD", identity_query(self.timestamp))
            if (versions := _versions_in(reply, HTTPStatus.OK, HTTPStatus.NOT_FOUND)) is not None:
                assert isinstance(reply, Reply)
                in_sync.record(member, reply.headers)
                held[member.id] = Holding(versions)
                responses[member.index or 0] = reply.headers
        state = ObjectState("", [each for each in self.members if each.id in held], held)
        quorum = quorum_of(self.scheme, slots, state, in_sync.indexes)
        quorum.identify(self.timestamp, identities_in(responses, self.timestamp))
        return state, quorum

    def _complete(self, holders: Sequence[ReplicaLocation], containers: ContainerChecks) -> bool:
        """Commits the version with its row, unless its container is deleted before the row arrives."""
        before, targets = containers.fate(self.subject), containers.targets(self.subject)
        if before is ContainerFate.UNKNOWN:
            return False
        if before is ContainerFate.DELETED:
            return self._roll_back(targets)
        is_settled = self._commit(holders, targets)
        # A container that other rows had already revived is about to be restored, and keeps its objects.
        if before is ContainerFate.OPEN:
            if containers.fate(self.subject) in (ContainerFate.DELETED, ContainerFate.REVIVED):
                return self._roll_back(targets)
        return is_settled

    def _roll_back(self, targets: Headers) -> bool:
        """Supersedes the version, and no later write. Unlike a discard, that is safe beside a concurrent commit."""
        headers = [("X-Timestamp", void_tombstone(self.timestamp).internal), *targets]
        statuses = [self._request(member, "DELETE", headers).status for member in self.members]
        is_gone = HTTPStatus.NO_CONTENT in statuses or HTTPStatus.NOT_FOUND in statuses
        self.counts[DISCARDED] += is_gone
        return is_gone

    def _commit(self, holders: Sequence[ReplicaLocation], targets: Headers = ()) -> bool:
        is_committed, refusing = False, []
        for member in holders:
            headers = [*commit_headers(self.timestamp, is_forced=is_committed, keeps_row=True), *targets]
            status = self._request(member, COMMIT, headers).status
            is_committed = is_committed or status == HTTPStatus.CREATED
            if status == HTTPStatus.CONFLICT:
                refusing.append(member)
        self.counts[COMMITTED] += is_committed
        if len(refusing) == len(holders):
            return self._discard(self._look()[0])  # An earlier attempt has aborted it, and was then interrupted.
        return is_committed

    def _discard(self, state: ObjectState) -> bool:
        if len(state.members) < len(self.members):
            return False
        holders, headers = state.holders(self.timestamp), commit_headers(self.timestamp)
        for member in sorted(self.members, key=holders.__contains__):
            versions = _versions_in(self._request(member, ABORT, headers), HTTPStatus.NO_CONTENT)
            if versions is None or (member not in holders and versions.indexes(self.timestamp)):
                return False
        statuses = [self._request(member, DISCARD, headers).status for member in holders]
        is_gone = all(status == HTTPStatus.NO_CONTENT for status in statuses)
        self.counts[DISCARDED] += is_gone
        return is_gone

    def _at(self, positions: Sequence[int]) -> list[ReplicaLocation]:
        return [each for each in self.members if each.index in positions]

    def _request(self, member: ReplicaLocation, method: str, headers: Headers) -> Reply | NodeFailure:
        return self.guard.call(member, lambda: self.calls.request(member, method, self.subject, headers))


def _versions_in(reply: Reply | NodeFailure, *statuses: int) -> FragmentVersions | None:
    """Returns the versions in a response with one of these statuses, or None."""
    if isinstance(reply, NodeFailure) or reply.status not in statuses:
        return None
    try:
        return FragmentVersions.of(reply.status, reply.headers)
    except ValueError:
        return None
