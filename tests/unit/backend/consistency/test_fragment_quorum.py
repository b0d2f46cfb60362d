"""Explores every state that a few concurrent writes can reach, with every set of unresponsive drives at every read.

The model has the drives, the writers and the repairs of readers. Any message may be delayed forever, so each writer and
each repair can stop after any step. A floor is the newest version that a client has seen acknowledged or has read.

There are two floors. The second applies to reads of the last resort, which hear only half of the drives. It leaves out
the unacknowledged tombstones and POSTs that other such reads have returned.
"""

from itertools import combinations, product
from typing import NamedTuple

import pytest

from objstore.backend.consistency.fragment_quorum import CommitStep, FragmentQuorum, PushStep
from objstore.backend.consistency.joint_quorum import ReplicaSlots
from objstore.backend.consistency.quorum import fragment_read_quorum, fragment_write_quorum
from objstore.core.policy import ErasureScheme
from objstore.core.timestamp import Timestamp
from objstore.core.wire.consistency.times import ReplicaTimes
from objstore.core.wire.fragments import Fragment, FragmentVersions

AT = [Timestamp(ticks) for ticks in range(5)]


class Drive(NamedTuple):
    """Timestamps are small numbers. `accepted` are the writes whose proxy has this drive's first acknowledgement."""

    data: int = 1
    is_there: bool = True
    posted: int = 0
    prepared: tuple[int, ...] = ()
    accepted: tuple[int, ...] = ()
    is_stale: bool = False

    def prepare(self, at):
        return self._replace(prepared=tuple(sorted({*self.prepared, at}))) if at > self.data else self

    def replace(self, at, is_there):
        if at <= self.data:
            return self
        posted = self.posted if is_there and self.posted > at else 0
        return self._replace(
            data=at, is_there=is_there, posted=posted, prepared=tuple(p for p in self.prepared if p > at)
        )

    def commit(self, at):
        return self.replace(at, True) if at in self.prepared else self

    def post(self, at):
        return self._replace(posted=max(self.posted, at)) if self.is_there and at > self.data else self

    def has(self, at):
        return at in self.prepared or (self.is_there and self.data == at)

    def versions(self, index):
        fragments = [Fragment(AT[at], index, False) for at in reversed(self.prepared)]
        fragments += [Fragment(AT[self.data], index)] if self.is_there else []
        deleted = AT[self.data] if self.data and not self.is_there else None
        return FragmentVersions(tuple(fragments), deleted, AT[self.posted] if self.posted else None)


EMPTY = Drive(0, False)


class Model:
    """writes: The methods of the writes, whose timestamps are 2, 3 and so on.
    trouble: "missed" if a drive has missed version 1, "emptied" if one may lose everything at any time, or "moving".
    """

    def __init__(self, scheme, writes, trouble="", rule=FragmentQuorum):
        self.scheme, self.writes, self.trouble, self.rule = scheme, dict(enumerate(writes, 2)), trouble, rule
        self.k, self.quorum, count = scheme.data_fragments, fragment_write_quorum(scheme), scheme.fragment_count
        self.slots = ReplicaSlots(count, count - 1 if trouble == "moving" else None)
        self.members = range(self.slots.member_count)
        self.first = [Drive()] * len(self.members)
        if trouble in ("missed", "moving"):
            self.first[count - 1] = EMPTY._replace(is_stale=trouble == "moving")
        self.subsets = [
            set(each) for size in range(self.k, len(self.members) + 1) for each in combinations(self.members, size)
        ]

    def explore(self):
        """Checks every read in every state, and returns the number of states."""
        self.decisions = {}
        seen, pending = set(), [(tuple(self.first), ((1, 1), (1, 1)))]
        while pending:
            drives, floors = pending.pop()
            alike = self.slots.count - bool(self.slots.pair)
            state = (*sorted(drives[:alike]), *drives[alike:]), floors
            if state not in seen:
                seen.add(state)
                pending += [*self.write_steps(*state), *self.read_steps(*state)]
        return len(seen)

    def in_sync(self, drives, heard):
        found = {member for member in heard if not drives[member].is_stale}
        return found if self.slots.pair <= heard else found - self.slots.pair

    def write_steps(self, drives, floors):
        for at, method in self.writes.items():
            accepted = {member for member in self.members if at in drives[member].accepted}
            in_sync = self.in_sync(drives, set(self.members))
            needed = self.quorum if method == "PUT" else self.slots.majority
            has_quorum = self.slots.filled(accepted & in_sync, in_sync) >= needed
            for member, drive in enumerate(drives):
                if at > max(drive.data, drive.posted, *drive.prepared) and (method != "POST" or drive.is_there):
                    done = {"PUT": drive.prepare(at), "POST": drive.post(at), "DELETE": drive.replace(at, False)}[
                        method
                    ]
                    yield changed(drives, member, done._replace(accepted=(*drive.accepted, at))), floors
                if method == "PUT" and has_quorum:
                    yield changed(drives, member, drive.commit(at)), floors
            if has_quorum and (method != "PUT" or any(drive.data >= at for drive in drives)):
                yield drives, tuple(raised(floor, (0 if method == "POST" else at, at)) for floor in floors)
        if self.trouble == "emptied" and not any(drive.is_stale for drive in drives):
            for member, drive in enumerate(drives):
                yield changed(drives, member, EMPTY._replace(is_stale=True, accepted=drive.accepted)), floors
        if self.trouble == "moving" and (destination := drives[-2]).is_stale:
            # The backfill gives the destination everything that the others have.
            others = [*drives[:-2], drives[-1]]
            newest = max(others, key=lambda drive: drive.data)
            filled = destination.replace(newest.data, newest.is_there).post(max(drive.posted for drive in others))
            for at in {at for drive in others for at in drive.prepared}:
                filled = filled.prepare(at)
            yield changed(drives, len(drives) - 2, filled._replace(is_stale=False)), floors

    def decide(self, drives, heard, is_final):
        key = (
            tuple(drives[member]._replace(accepted=()) if member in heard else None for member in self.members),
            is_final,
        )
        if key not in self.decisions:
            quorum, in_sync = self.rule(self.scheme, self.slots), self.in_sync(drives, heard)
            for member in heard:
                quorum.record(member, drives[member].versions(self.slots.of(member)), in_sync)
            self.decisions[key] = quorum.decide(is_final=is_final), quorum.decide(is_final=is_final, is_thorough=True)
        return self.decisions[key]

    def read_steps(self, drives, floors):
        for heard, is_final in product(self.subsets, (False, True)):
            losses = self.slots.count - len(self.slots.touched(self.in_sync(drives, heard)))
            is_last_resort = is_final and self.slots.count - losses < self.slots.majority
            decision, thorough = self.decide(drives, heard, is_final)
            assert decision is not None or losses > 1 or not is_final, f"no result with one loss: {drives}, {heard}"
            if isinstance(decision, ReplicaTimes):
                version, floor = (decision.data.ticks, decision.touched.ticks), floors[is_last_resort]
                assert version[0] >= floor[0], f"went back from {floor} to {version}: {drives}, heard {heard}"
                if decision.is_there:
                    assert version[1] >= floor[1], f"lost the POST of {floor}: {drives}, heard {heard}"
                    indexes = {self.slots.of(member) for member in heard if drives[member].has(version[0])}
                    assert len(indexes) >= self.k or losses > 1, f"neither version is left: {drives}, heard {heard}"
                is_put = decision.is_there and version[0] == version[1]
                yield (
                    drives,
                    (
                        raised(floors[0], version),
                        floors[1] if is_last_resort and not is_put else raised(floors[1], version),
                    ),
                )
            for step in {decision, thorough} - {None}:
                if not isinstance(step, ReplicaTimes):
                    repairs = list(self.repairs(drives, step))
                    assert losses > 1 or any(each != drives for each in repairs), f"{step} does nothing: {drives}"
                    yield from ((each, floors) for each in repairs)

    def repairs(self, drives, step):
        if isinstance(step, CommitStep):
            yield from (changed(drives, member, drives[member].commit(step.timestamp.ticks)) for member in step.members)
            return
        holder = drives[step.holders[0]]
        at = holder.data if step.timestamp is None else step.timestamp.ticks
        is_decodable = len({self.slots.of(member) for member in self.members if drives[member].has(at)}) >= self.k
        for member in step.lacking:
            drive = drives[member]
            if step.timestamp is None and not holder.is_there:
                drive = drive.replace(at, False)
            elif is_decodable:
                drive = drive.prepare(at) if at in holder.prepared else drive.replace(at, True)
            yield changed(drives, member, drive.post(holder.posted))


def raised(floor, version):
    return max(floor[0], version[0]), max(floor[1], version[1])


def changed(drives, member, drive):
    return (*drives[:member], drive, *drives[member + 1 :])


TROUBLES = ("", "missed", "emptied", "moving")
PAIRS = ("PUT PUT", "PUT DELETE", "DELETE PUT", "PUT POST", "POST PUT", "POST DELETE", "DELETE POST")
QUICK = [
    *[("2+2", writes, trouble) for writes in ("PUT", "DELETE", "POST") for trouble in TROUBLES[:3]],
    ("2+2", "PUT DELETE", ""), ("4+2", "PUT", ""),
]  # fmt: skip
ALL = [
    *product(["2+2"], ("PUT", "DELETE", "POST"), TROUBLES),
    *product(("3+2", "4+2", "3+3"), ("PUT", "DELETE", "POST"), TROUBLES[:3]),
    *product(["2+2"], PAIRS, TROUBLES[:2]),
    *product(["2+2"], ("PUT DELETE", "POST DELETE"), ["emptied"]),
]
CASES = [case if case in QUICK else pytest.param(*case, marks=pytest.mark.long) for case in ALL]


@pytest.mark.sampled
@pytest.mark.parametrize("scheme, writes, trouble", CASES)
def test_reads_never_go_back_and_succeed_with_one_loss(scheme, writes, trouble):
    assert Model(ErasureScheme(*map(int, scheme.split("+"))), writes.split(), trouble).explore() > 5


class IgnoresPrepared(FragmentQuorum):
    def may_be_committed(self, timestamp):
        return False


class CommitsWithK(FragmentQuorum):
    def _has_write_quorum(self, members):
        return len(members) >= 2


class HearsHalf(FragmentQuorum):
    def decide(self, *, is_final, is_thorough=False):
        return super().decide(is_final=True, is_thorough=is_thorough)


class DoesNotPush(FragmentQuorum):
    def _lacking(self, newest):
        return ()


@pytest.mark.parametrize(
    "rule, write, finding",
    [
        (IgnoresPrepared, "PUT", "went back"),
        (CommitsWithK, "PUT", "neither|went back"),
        (DoesNotPush, "DELETE", "went back"),
        (HearsHalf, "DELETE", "went back"),
    ],
)
def test_the_model_finds_the_fault_of_a_weaker_rule(rule, write, finding):
    with pytest.raises(AssertionError, match=finding):
        Model(ErasureScheme(2, 2), [write], rule=rule).explore()


def decide(drives, stale=(), excused=(), **options):
    quorum = FragmentQuorum(ErasureScheme(2, 2), ReplicaSlots(4))
    for member, drive in enumerate(drives):
        quorum.record(member, drive.versions(member), set(range(4)).difference(stale))
    for member in excused:
        quorum.excuse(member)
    return quorum.decide(is_final=True, **options)


OLD, PREPARED, POSTED = Drive(), Drive(prepared=(2,)), Drive(posted=2)
FIRST, FIRST_POSTED = ReplicaTimes(AT[1], AT[1], True), ReplicaTimes(AT[1], AT[2], True)


@pytest.mark.parametrize(
    "drives, options, expected",
    [
        pytest.param([OLD, OLD], {}, FIRST, id="two away"),
        pytest.param([POSTED, POSTED], {}, FIRST_POSTED, id="two away after a POST"),
        pytest.param([OLD], {}, None, id="three away"),
        pytest.param([PREPARED, OLD], {}, None, id="two away during a PUT"),
        pytest.param([PREPARED, PREPARED, OLD], {}, PushStep((0, 1), (2,), AT[2]), id="rebuild"),
        pytest.param([PREPARED, PREPARED, OLD, OLD], {}, FIRST, id="ruled out"),
        pytest.param(
            [PREPARED, PREPARED, OLD, OLD], {"is_thorough": True}, PushStep((0, 1), (2, 3), AT[2]), id="settle"
        ),
        pytest.param([PREPARED, OLD, OLD, OLD], {"stale": (1, 2, 3)}, FIRST, id="all that survives"),
        pytest.param([POSTED, POSTED, EMPTY], {"excused": (2,)}, FIRST_POSTED, id="excused"),
        pytest.param([POSTED, POSTED, OLD], {"excused": (2,)}, PushStep((0, 1), (2,)), id="not excused"),
    ],
)
def test_single_decisions(drives, options, expected):
    assert decide(drives, **options) == expected


def test_every_read_shares_a_slot_with_every_write_and_every_majority():
    for scheme in (ErasureScheme(k, m) for k in range(1, 12) for m in range(1, 12)):
        slots, written = ReplicaSlots(scheme.fragment_count), fragment_write_quorum(scheme)
        assert slots.majority <= written <= slots.count < fragment_read_quorum(scheme) + slots.majority
