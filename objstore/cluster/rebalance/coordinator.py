"""The ring coordinator: the one node that keeps the ring builders, and plans and applies every change of drives.

A change is a compare-and-swap on the ring version for which it was planned. This module has the lock, the version check
and the refusals. ring_store.py handles the files and crash recovery, and placement.py computes the effect of a change.
The lock is the directory's .lock file, which objstore-ring-builder also takes.

A ring lists the replicas that its step moves, and their old copies stay in the quorum (ring/moves.py). The old copies
leave it with the next step, or with end_moves() after the last step. Other changes keep them.

Operators can still work by hand. A builder that was edited is adopted under a new version at the next access. A ring
that no local builder produced is reported and never overwritten.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Protocol

from objstore.cluster.rebalance.changes import (
    AddDrives,
    Change,
    Continue,
    DrainDrive,
    DrainNode,
    RaisePower,
    RaiseReplicas,
    RemoveNode,
)
from objstore.cluster.rebalance.device_changes import (
    ChangeRefused,
    affected_rings,
    check_moving_only_replicas,
    unknown_target_message,
)
from objstore.cluster.rebalance.placement import RingPlacement, place
from objstore.cluster.rebalance.plan import ChangePlan, DriveUsage
from objstore.cluster.rebalance.power_growth import advanced, hold_replicas, plan_power, power_advice
from objstore.cluster.rebalance.replica_growth import plan_growth
from objstore.cluster.rebalance.ring_rules import RingRules
from objstore.cluster.rebalance.ring_store import RingStore
from objstore.cluster.rebalance.second_copy import SecondCopy
from objstore.cluster.rebalance.spreading import plan_spreading
from objstore.cluster.state.change_steps import ChangeSteps
from objstore.cluster.state.ring_manifest import RingManifest, RingSet
from objstore.core.errors import DomainError
from objstore.core.policy import Policies
from objstore.ring.builder.state import RingBuilder
from objstore.ring.formats.ring_file import load_shared
from objstore.ring.model import Move, Ring
from objstore.runtime.clock import Clock, SystemClock
from objstore.runtime.config.cluster import FILE_NAME, load_cluster
from objstore.runtime.config.errors import ConfigError
from objstore.runtime.disk import presence
from objstore.runtime.disk.fs import Fs
from objstore.runtime.net.listen import Address

LOCK_TIMEOUT_S = 15.0
MIN_PART_HOURS = 1
_TICKS_PER_S = 100_000
_RELEASED = (
    "{count} old replicas of the last step leave their quorums; a partition whose new replica is not in sync yet then "
    "needs all its other replicas (objstore status lists such drives)"
)


class VersionConflict(DomainError):
    """The rings have changed since the plan was computed."""

    def __init__(self, expected: int, found: int) -> None:
        super().__init__(f"the rings are at version {found}, but the plan was made for version {expected}; plan again")
        self.expected = expected
        self.found = found


class ForeignRing(DomainError):
    """Some rings were not produced by the builders beside them. Each reason is a message that gives the next step."""

    def __init__(self, reasons: list[str]) -> None:
        super().__init__("; ".join(reasons))
        self.reasons = tuple(reasons)


class Planner(Protocol):
    """The interface through which commands use a local or remote coordinator (cluster/agent/client.py)."""

    def version(self) -> int: ...

    def plan(self, change: Change, usage: DriveUsage | None = None) -> ChangePlan: ...

    def apply(self, change: Change, expected_version: int, usage: DriveUsage | None = None) -> RingSet: ...


@dataclass(frozen=True, slots=True)
class _Snapshot:
    """The state from which a plan is computed.

    foreign: Messages about rings that no local builder produced. If there are any, `builders` is empty.
    moves: The moving replicas of each ring that has a builder.
    """

    manifest: RingManifest
    foreign: list[str]
    builders: Mapping[str, RingBuilder]
    moves: Mapping[str, Mapping[int, Move]]


@dataclass(frozen=True, slots=True)
class _Decision:
    """The result of planning a change.

    builders: The builders after the change, by ring name.
    arrived: The names of the rings whose earlier moves end with this change.
    replicas: The replica counts that are wanted from now on, if the change raises them.
    frees_space: The field of RingManifest for this step.
    """

    plan: ChangePlan
    builders: Mapping[str, RingBuilder]
    arrived: Collection[str]
    replicas: Mapping[str, int] | None = None
    frees_space: bool = False


class RingCoordinator:
    """The coordinator of the builders and rings in `etc`. A file lock serializes access across processes.

    In addition to the documented errors, every method can raise LockTimeout, OSError, or DomainError for a file that
    cannot be read.
    """

    def __init__(self, etc: Path, fs: Fs | None = None, clock: Clock | None = None) -> None:
        self._fs = fs or Fs()
        self._clock = clock or SystemClock()
        self._store = RingStore(etc, self._fs)
        # The file signatures from the last time that the files matched the manifest. Polling costs one stat per file.
        self._seen: tuple[object, ...] | None = None
        self._manifest = RingManifest()

    def repair(self) -> None:
        """Completes a change that a crash interrupted. Changes nothing if there is none."""
        if self._store.is_interrupted:
            with self._locked():
                self._store.recover()

    def version(self) -> int:
        """Returns the current version of the rings."""
        with self._opened() as manifest:
            return manifest.version

    def rings(self) -> RingSet:
        """Returns the rings that every node should have. Raises ForeignRing."""
        with self._opened() as manifest:
            foreign = self._foreign(manifest)
            if foreign:
                raise ForeignRing(foreign)
            return self._store.ring_set(manifest)

    def foreign(self) -> list[str]:
        """Returns a message for each ring that no local builder produced."""
        with self._opened() as manifest:
            return self._foreign(manifest)

    def plan(self, change: Change, usage: DriveUsage | None = None) -> ChangePlan:
        """Computes the effect of a change without applying it. Refusals are returned in the plan."""
        return self._decide(change, self._snapshot(), usage or DriveUsage()).plan

    def apply(self, change: Change, expected_version: int, usage: DriveUsage | None = None) -> RingSet:
        """Applies the first step of a change to all rings atomically, and returns the rings.

        `usage` should be the value that was used for the plan. Raises VersionConflict if the rings are not at
        `expected_version`, or ChangeRefused.
        """
        snapshot = self._snapshot()
        _check_version(snapshot.manifest, expected_version)
        decision = self._decide(change, snapshot, usage or DriveUsage())
        if decision.plan.refusals:
            raise ChangeRefused(*decision.plan.refusals)
        with self._opened() as manifest:
            _check_version(manifest, expected_version)
            if decision.replicas is not None:
                has_more = manifest.has_more or bool(decision.replicas)
                manifest = replace(manifest, replicas=decision.replicas, has_more=has_more)
                if decision.builders:
                    return self._install_beside(decision.builders, manifest)
                self._write_manifest(manifest)
            if not decision.builders:
                return self._store.ring_set(manifest)
            if isinstance(change, RaisePower):
                return self._install_beside(decision.builders, manifest)
            return self._install(decision, manifest)

    def add_gradually(self, change: AddDrives, expected_version: int) -> RingSet:
        """Adds drives without partitions, and leaves all moves to the automatic steps (spreading.py).

        The caller has checked the change with plan(). Raises the errors of apply().
        """
        snapshot = self._snapshot()
        _check_version(snapshot.manifest, expected_version)
        _check_own(snapshot)
        builders, wanted = plan_spreading(change, snapshot.builders, self._policies(), self._now_s())
        with self._opened() as manifest:
            _check_version(manifest, expected_version)
            replicas = {
                **manifest.replicas,
                **{name: max(n, manifest.replicas.get(name, 0)) for name, n in wanted.items()},
            }
            return self._install_beside(builders, replace(manifest, replicas=replicas, has_more=True))

    def edit_devices(self, edit: Callable[[Mapping[str, RingBuilder]], None], *, is_trial: bool = False) -> None:
        """Installs an edit of the drives in all builders, and moves no replica. A change that is in progress continues.

        A trial changes nothing. Raises ChangeRefused.
        """
        with self._opened() as manifest:
            if foreign := self._foreign(manifest):
                raise ChangeRefused(*foreign)
            builders = {name: self._store.builder(name) for name in self._store.builder_names()}
            _check_unedited(builders)
            edit(builders)
            for builder in builders.values():
                builder.keep_assignments()
            if not is_trial:
                self._install_beside(builders, manifest)

    def add_ring(self, name: str, builder: RingBuilder) -> None:
        """Installs the first builder and ring of a new policy. A change that is in progress continues.

        Raises ForeignRing, or ChangeRefused if the ring exists.
        """
        with self._opened() as manifest:
            if foreign := self._foreign(manifest):
                raise ForeignRing(foreign)
            if presence.exists(self._store.ring_path(name)):
                raise ChangeRefused(f"{self._store.ring_path(name)} exists already")
            self._install_beside({name: builder}, manifest)

    def schedule_database_growth(self) -> None:
        """Schedules automatic steps if the policies need more database replicas (ring_rules.py). Raises ConfigError."""
        policies = self._policies()
        with self._opened() as manifest:
            names = [name for name in ("account", "container") if name in self._store.builder_names()]
            if any(RingRules.of(name, policies).lacks_replica(self._store.builder(name)) for name in names):
                self._write_manifest(replace(manifest, has_more=True))

    def following(self) -> RingManifest:
        """Returns the manifest, which records whether the last change has further steps."""
        with self._opened() as manifest:
            return manifest

    def pause(self, is_paused: bool) -> None:
        """Pauses or resumes automatic steps, including those of later changes."""
        with self._opened() as manifest:
            if manifest.is_paused != is_paused:
                self._write_manifest(replace(manifest, is_paused=is_paused))

    def go_on(self, expected_version: int) -> int:
        """Applies the next step of the last change, and returns the number of replicas moved, or 0 if no step was left.

        The caller has established that all earlier moves are complete, so min_part_hours is not waited for. Raises the
        same errors as apply().
        """
        decision = self._next_step(expected_version)
        moves = sum(ring.steps[0].moves for ring in decision.plan.rings)
        with self._opened() as manifest:
            _check_version(manifest, expected_version)
            if moves:
                self._install(decision, manifest)
            else:
                self._write_manifest(replace(manifest, has_more=False))
        return moves

    def end_moves(self, expected_version: int) -> bool:
        """Removes the old replicas from their quorums, once every moved replica is in sync at its destination.

        Returns False, and changes nothing, while there is a foreign ring. Raises VersionConflict.
        """
        with self._opened() as manifest:
            _check_version(manifest, expected_version)
            if self._foreign(manifest):
                return False
            self._done(self._store.install({}, manifest, has_more=manifest.has_more, arrived=self._store.ring_names()))
        return True

    def growing_rings(self) -> list[Ring]:
        """Returns the rings whose partition power is being raised."""
        with self._opened() as manifest:
            rings = map(self._store.ring, self._store.ring_names() if manifest.is_growing else ())
            return [ring for ring in rings if ring.wanted_part_power is not None]

    def advance_power(self, expected_version: int, *, is_trial: bool) -> bool:
        """Takes the growing rings to their next state, and returns whether there was one. Raises the errors of apply().

        The caller has established that the drives have finished the current state. A trial changes nothing.
        """
        snapshot = self._snapshot()
        _check_version(snapshot.manifest, expected_version)
        _check_own(snapshot)
        builders = advanced(
            snapshot.builders, may_begin=not (snapshot.manifest.has_more or snapshot.manifest.is_moving)
        )
        if builders and not is_trial:
            with self._opened() as manifest:
                _check_version(manifest, expected_version)
                self._install_beside(builders, manifest)
        return bool(builders)

    def check_next_step(self, expected_version: int) -> None:
        """Raises the error that go_on() would raise, without changing anything."""
        self._next_step(expected_version)

    def servers(self) -> set[Address]:
        """Returns the addresses of the storage servers in the rings."""
        with self._opened():
            rings = [load_shared(self._store.ring_path(name)) for name in self._store.ring_names()]
        return {(device.ip, device.port) for ring in rings for device in ring.devices if device is not None}

    def rebuild_from_rings(self, min_part_hours: int = MIN_PART_HOURS) -> RingSet:
        """Recreates the builders that are missing or do not match their rings from the ring files, and keeps the
        others.

        A ring does not record when its partitions moved, so every partition counts as just moved. The version continues
        from the one in rings.json, which was distributed with the rings.
        """
        with self._locked():
            self._store.recover()
            builders = {}
            for name in self._store.ring_names():
                if not self._store.is_of_builder(name):
                    builders[name] = RingBuilder.from_ring(self._store.ring(name), min_part_hours)
                    builders[name].note_all_moved(self._now_s())
            return self._done(self._store.rebuilt(builders, self._now_s()))

    @contextmanager
    def _locked(self) -> Iterator[None]:
        with self._fs.lock(str(self._store.etc / ".lock"), LOCK_TIMEOUT_S):
            yield

    @contextmanager
    def _opened(self) -> Iterator[RingManifest]:
        """Takes the lock, recovers from a crash, adopts manual changes, and yields the manifest."""
        with self._locked():
            self._store.recover()
            if self._seen is None or self._seen != self._store.signatures():
                self._manifest = self._store.taken_over()
                self._seen = self._store.signatures()
            yield replace(self._manifest, steps=self._manifest.change or ChangeSteps())

    def _write_manifest(self, manifest: RingManifest) -> None:
        self._store.mark(manifest)
        self._manifest, self._seen = manifest, self._store.signatures()

    def _install(self, decision: _Decision, manifest: RingManifest) -> RingSet:
        built = decision.builders
        wanted = {
            name: count
            for name, count in manifest.replicas.items()
            if name not in built or built[name].replicas < count
        }
        frees_space = decision.frees_space or (manifest.frees_space and not decision.arrived)
        steps = manifest.steps.followed_by(decision.plan.moves_by_step, self._now_s())
        manifest = replace(manifest, replicas=wanted, frees_space=frees_space, steps=steps)
        has_more = decision.plan.step_count > 1 or bool(wanted)
        return self._done(self._store.install(decision.builders, manifest, has_more=has_more, arrived=decision.arrived))

    def _install_beside(self, builders: Mapping[str, RingBuilder], manifest: RingManifest) -> RingSet:
        """Installs builders in which no replica has moved. A change that is in progress continues."""
        return self._done(self._store.install(builders, manifest, has_more=manifest.has_more))

    def _done(self, manifest: RingManifest) -> RingSet:
        self._manifest, self._seen = manifest, self._store.signatures()
        return self._store.ring_set(manifest)

    def _foreign(self, manifest: RingManifest) -> list[str]:
        return [
            f"{self._store.ring_path(name)} was not made from a builder here; put its builder beside it, or adopt the "
            f"ring as it is with: objstore ring rebuild --cluster {self._store.etc.parent}"
            for name in self._store.foreign_names(manifest)
        ]

    def _snapshot(self) -> _Snapshot:
        """Reads the state under the lock. Planning happens outside the lock, because it takes seconds for a large
        ring."""
        with self._opened() as manifest:
            foreign = self._foreign(manifest)
            names = [] if foreign else self._store.builder_names()
            builders = {name: self._store.builder(name) for name in names}
            return _Snapshot(manifest, foreign, builders, {name: self._store.moves(name) for name in names})

    def _decide(
        self, change: Change, snapshot: _Snapshot, usage: DriveUsage, *, has_arrived: bool = False
    ) -> _Decision:
        """Plans a change. `has_arrived` means that every node has reported that the earlier moves are complete."""
        refusals, builders = list(snapshot.foreign), snapshot.builders
        try:
            policies = self._policies()
        except ConfigError as error:
            return _Decision(ChangePlan(snapshot.manifest.version, (), (str(error.problems[0]),)), {}, ())
        if isinstance(change, RaiseReplicas | RaisePower) or (isinstance(change, AddDrives) and change.second_copy):
            return self._decide_growth(change, snapshot, policies, usage)
        try:
            affected = affected_rings(change, builders, policies)
        except ChangeRefused as error:
            return _Decision(ChangePlan(snapshot.manifest.version, (), error.reasons), {}, ())
        if not affected and not refusals:
            if builders and isinstance(change, RemoveNode):
                note = f"{change.node.name} has no drives in the rings, so the rings do not change"
                return _Decision(ChangePlan(snapshot.manifest.version, (), notes=(note,)), {}, ())
            refusals = [unknown_target_message(change, builders)]
        placed: dict[str, RingPlacement] = {}
        arrived, warnings, now_s = [], list[str](), self._now_s()
        for name in affected:
            builder, moves = builders[name], snapshot.moves[name]
            if has_arrived or (isinstance(change, Continue) and not builder.seconds_until_moves(now_s)):
                arrived.append(name)
            elif moves and not isinstance(change, Continue):
                # A partition has only one move at a time, however long ago that move began.
                builder.hold(moves, now_s)
            try:
                warnings += check_moving_only_replicas(builder, name, change, moves.values())
                hold_replicas(builder, change, now_s)
                rules = replace(RingRules.of(name, policies), wanted_replicas=snapshot.manifest.replicas.get(name, 0))
                placed[name] = place(
                    name, builder, change, now_s, usage, rules, unfinished=None if name in arrived else moves
                )
            except ChangeRefused as error:
                refusals += error.reasons
        notes = dict.fromkeys([*warnings, *(note for each in placed.values() for note in each.notes)])
        changed = {name: each.builder for name, each in placed.items()}
        if isinstance(change, AddDrives):
            second_copy = SecondCopy(change, builders, policies, snapshot.manifest, usage, now_s)
            notes |= dict.fromkeys([*power_advice(changed), *second_copy.advice(changed)])
        if isinstance(change, DrainDrive | DrainNode) and not refusals:
            refusals = _unaccepted_losses(change, [each.loss for each in placed.values() if each.loss])
        released = 0 if has_arrived else sum(len(snapshot.moves[name]) for name in arrived)
        if released:
            notes[_RELEASED.format(count=released)] = None
        plan = ChangePlan(
            snapshot.manifest.version,
            tuple(each.moves for each in placed.values()),
            tuple(dict.fromkeys(refusals)),
            tuple(notes),
            released,
        )
        return _Decision(plan, changed, arrived, frees_space=any(each.frees_space for each in placed.values()))

    def _decide_growth(
        self, change: RaiseReplicas | RaisePower | AddDrives, snapshot: _Snapshot, policies: Policies, usage: DriveUsage
    ) -> _Decision:
        try:
            _check_own(snapshot)
            if isinstance(change, RaisePower):
                return _Decision(*plan_power(change, snapshot.builders, policies, snapshot.manifest), ())
            if isinstance(change, AddDrives):
                choice = SecondCopy(change, snapshot.builders, policies, snapshot.manifest, usage, self._now_s())
                plan, builders, wanted = choice.plan()
                return _Decision(plan, builders, (), wanted)
            plan, wanted = plan_growth(change, snapshot.builders, policies, snapshot.manifest, usage, self._now_s())
        except ChangeRefused as error:
            return _Decision(ChangePlan(snapshot.manifest.version, (), error.reasons), {}, ())
        return _Decision(plan, {}, (), wanted)

    def _next_step(self, expected_version: int) -> _Decision:
        """Plans the next automatic step. Raises VersionConflict or ChangeRefused."""
        snapshot = self._snapshot()
        _check_version(snapshot.manifest, expected_version)
        _check_unedited(snapshot.builders)
        for builder in snapshot.builders.values():
            if builder.waiting_count(self._now_s()):
                builder.pretend_min_part_hours_passed()
        decision = self._decide(Continue(), snapshot, DriveUsage(), has_arrived=True)
        if decision.plan.refusals:
            raise ChangeRefused(*decision.plan.refusals)
        return decision

    def _policies(self) -> Policies:
        """Raises ConfigError. A directory that has only rings counts as replicated."""
        etc = self._store.etc
        return load_cluster(etc).policies if presence.exists(etc / FILE_NAME) else Policies.single()

    def _now_s(self) -> int:
        return self._clock.now().ticks // _TICKS_PER_S


def _unaccepted_losses(change: DrainDrive | DrainNode, losses: list[str]) -> list[str]:
    """Returns the refusals of a drain that is possible, but lowers the tolerance without the operator's consent."""
    if not losses or change.reduce_tolerance:
        return []
    command = f"objstore {'node' if isinstance(change, DrainNode) else 'drive'} drain"
    return [*losses, f"add a node first, or accept the reduced tolerance: run {command} with --reduce-tolerance"]


def _check_version(manifest: RingManifest, expected: int) -> None:
    if manifest.version != expected:
        raise VersionConflict(expected, manifest.version)


def _check_own(snapshot: _Snapshot) -> None:
    if snapshot.foreign:
        raise ChangeRefused(*snapshot.foreign)
    _check_unedited(snapshot.builders)


def _check_unedited(builders: Mapping[str, RingBuilder]) -> None:
    if by_hand := [name for name, builder in builders.items() if builder.is_changed]:
        raise ChangeRefused(f"{', '.join(by_hand)}: the builder was changed by hand and not rebalanced")
