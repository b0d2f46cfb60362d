"""The order of the upgrade's steps, and what each waits for.

    prepare()          checks this machine, and records its consent
    convert_machine()  waits for the consent of all members, and takes the machine's own steps
    convert_cluster()  waits for all storage servers; one machine takes the steps of the cluster, and the others wait

The methods block, start threads, and raise ConfigError, DomainError or OSError.
"""

import logging
import math
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import dataclass, replace

from objstore.admin.node.durable_changes import changes_on_drives
from objstore.cluster.local.upgrade_record import KeptBucket, UpgradeRecord, change_record, read_record
from objstore.cluster.status.upgrade import kept_text
from objstore.core.errors import DomainError
from objstore.core.sizes import describe_size
from objstore.core.upgrade_steps import CLUSTER_STEPS, UpgradeStep
from objstore.migrate.upgrade import buckets, checks, local
from objstore.migrate.upgrade.buckets import BucketName, Converter, DrivesFailed, is_among
from objstore.migrate.upgrade.checks import listed
from objstore.migrate.upgrade.machine import SPIN_UP_S, Machine, UpgradeRefused, owner_of
from objstore.migrate.upgrade.members import ClusterState, cluster_state
from objstore.migrate.upgrade.survey import survey
from objstore.migrate.upgrade.uploads import convert_uploads
from objstore.migrate.upgrade.versions import convert_versions
from objstore.ring.identity import format_mark
from objstore.runtime import green
from objstore.runtime.process.current import acting_as

UNCHANGED = "nothing has been changed, so the earlier release can be started again"
_POLL_S = 0.5
_PROGRESS_S, _REPEAT_S = 5.0, 30.0
_QUIET_S = 3.0
"""A shorter wait, as for a server that is starting, is not worth a message."""
_LINGER_S = 10.0
"""How long the converting machine waits for the others to learn that it has finished."""
_ATTEMPTS = 2
_CONVERTERS: Mapping[UpgradeStep, tuple[Converter, str]] = {
    UpgradeStep.VERSIONS: (convert_versions, "versions"),
    UpgradeStep.UPLOADS: (convert_uploads, "parts"),
}
_log = logging.getLogger("objstore.upgrade")


@dataclass
class UpgradeProgress:
    """say: Prints a line. show: Sets the text that probes and status show."""

    say: Callable[[str], None]
    show: Callable[[str], None] = lambda text: None
    _step: str = ""
    _said: tuple[str, float] = ("", 0.0)

    def step(self, text: str) -> None:
        self._step = text
        self._print(text)

    def detail(self, text: str) -> None:
        self.show(text := f"{self._step}: {text}")
        if time.monotonic() - self._said[1] >= _PROGRESS_S:
            self._print(text)

    def waiting(self, text: str) -> None:
        if text != self._said[0] or time.monotonic() - self._said[1] >= _REPEAT_S:
            self._print(text)

    def _print(self, text: str) -> None:
        self._said = text, time.monotonic()
        self.show(text)
        self.say(f"upgrade: {text}")


@dataclass
class Upgrade:
    """limit_s: The longest downtime that the operator accepts. without: The nodes and drives that it excludes.
    waits: Whether to wait for storage servers that do not respond, instead of raising UpgradeRefused.
    """

    machine: Machine
    progress: UpgradeProgress
    limit_s: float = math.inf
    without: Collection[str] = ()
    waits: bool = True

    def prepare(self) -> None:
        machine = self.machine
        has_begun = UpgradeStep.SETTINGS in machine.steps
        self.progress.step("resuming" if has_begun else "checking the store of an earlier release")
        closing_line = () if has_begun else (UNCHANGED,)
        if problems := checks.configuration_problems(machine) or list(checks.running_servers(machine)):
            raise UpgradeRefused(*problems, *closing_line)
        if has_begun:
            usable = machine.usable_drives()
            unusable = tuple(each.name for each in machine.drives if each not in usable)
            self._change(
                lambda record: replace(record, unusable=unusable, without=_union(record.without, self.without))
            )
            return
        if math.isfinite(self.limit_s) and (others := checks.other_machines(machine)):
            raise UpgradeRefused(
                f"the rings have servers on machines that are no members ({listed(others)}); stop all machines, and "
                f"run this on each: {machine.command}",
                UNCHANGED,
            )
        found = survey(machine)
        if problems := [*checks.data_problems(machine, found), *checks.file_system_problems(machine, found)]:
            raise UpgradeRefused(*problems, UNCHANGED)
        # The earlier release may have run since an earlier consent, so nothing of that is kept.
        consent = UpgradeRecord(
            consented_s=int(time.time()),
            limit_s=int(min(self.limit_s, 1 << 40)),
            downtime_s=round(found.downtime_s),
            has_keys=machine.has_keys,
            rings=checks.rings_digest(machine),
            unusable=tuple(drive.name for drive in machine.drives if drive not in found.usable),
            without=_union(self.without),
            converts=bool(found.buckets),
        )
        self._change(lambda _: consent)
        for warning in checks.exemption_warnings(machine):
            self.progress.step(f"warning: {warning}")

    def convert_machine(self) -> None:
        machine = self.machine
        self._await_members()
        if UpgradeStep.SETTINGS not in machine.steps:
            self.progress.step("changing the settings; there is no way back to the earlier release from here on")
            with self._copied_to_drives():
                local.change_settings(machine)
        if UpgradeStep.CLEANUP not in machine.steps:
            local.clean_up(machine)
        if UpgradeStep.TUNING not in machine.steps:
            local.tune(machine)
        self.convert_drives()
        record = read_record(machine.etc)
        if record.converts and UpgradeStep.DRIVES not in machine.steps:
            ready = [each for each in machine.usable_drives() if not format_mark.is_old(each.path)]
            if late := [
                each.name for each in machine.drives if not (each in ready or is_among(each.name, record.without))
            ]:
                raise UpgradeRefused(f"{listed(late)} cannot be converted; repair it, or {self._exclusion()}")
        with self._copied_to_drives():
            local.record_steps(machine, [UpgradeStep.DRIVES])

    def clean_up(self) -> None:
        """Removes the retired settings of a store that lacks no other step. That needs no other member."""
        if problems := list(checks.exemption_problems(self.machine)):
            raise UpgradeRefused(*problems, UNCHANGED)
        for warning in checks.exemption_warnings(self.machine):
            self.progress.step(f"warning: {warning}")
        self.progress.step("removing the retired settings")
        with self._copied_to_drives():
            local.clean_up(self.machine)

    def convert_drives(self) -> None:
        """Converts the old drives, except those that are left out of the conversion of the versions."""
        record = read_record(self.machine.etc)
        for drive in self.machine.old_drives(SPIN_UP_S):
            if not (record.converts and is_among(drive.name, record.without)):
                self.progress.step(f"converting the drive {drive.name}")
                try:
                    local.convert_drive(drive)
                except (DomainError, OSError) as error:
                    self.progress.step(f"warning: {drive.name} is not converted yet: {error}")

    def convert_cluster(self) -> None:
        with self._copied_to_drives():
            self._await_conversion()
            local.record_steps(self.machine, CLUSTER_STEPS)
        deadline_s = time.monotonic() + _LINGER_S
        for _ in _polls():
            others = cluster_state(self.machine).included.values()
            if time.monotonic() > deadline_s or all(each.has_ended for each in others):
                break
        self._report()

    def unconverted(self) -> list[BucketName]:
        """Returns the buckets with kept keys. Only a running store shows those that the record lacks."""
        record = read_record(self.machine.etc)
        names = [BucketName(each.account, each.bucket) for each in record.kept]
        with suppress(DrivesFailed):
            names += buckets.old_buckets(self.machine, record.without).with_links
        return list(dict.fromkeys(names))

    def retry(self, names: Sequence[BucketName]) -> None:
        """Converts the keys that were kept. The store may be serving."""
        kept = [*self._convert_all(UpgradeStep.VERSIONS, names), *self._convert_all(UpgradeStep.UPLOADS, names)]
        with self._copied_to_drives():
            self._change(lambda record: replace(record, kept=_by_bucket(kept)))
        self._report()

    # The members

    def _await_members(self) -> None:
        """Returns when all members have consented. No server may run before this node knows that it is not excluded."""
        machine = self.machine
        for is_late in _polls():
            state = cluster_state(machine)
            has_begun = any(each.has_begun for each in state.states.values())
            if state.has_ended:
                if state.converts and (state.me in state.without or UpgradeStep.SETTINGS not in machine.steps):
                    self._require_empty_drives(state.me)
                break
            if state.me in state.without:
                self.progress.waiting(f"{state.me} has been excluded, and waits until the others have been upgraded")
            elif not state.missing:
                records = {name: each.record for name, each in state.included.items()}
                if not has_begun and (problems := list(checks.cluster_problems(machine, records))):
                    self._linger_before_refusal(state)
                    raise UpgradeRefused(*problems, UNCHANGED)
                break
            elif is_late:
                others = "; ".join(f"{name} ({reason})" for name, reason in state.missing.items())
                way_back = "" if has_begun else f" To turn back, stop this node: {UNCHANGED}."
                self.progress.waiting(
                    f"waiting for {others}. To proceed, stop every node and start it with this release, or "
                    f"{self._exclusion()}.{way_back}"
                )
        self._remembered(state)

    def _await_conversion(self) -> None:
        for is_late in _polls():
            state = self._state_unless_excluded()
            late = [*state.missing, *(name for name, each in state.included.items() if not each.has_servers)]
            if state.has_ended:
                break
            if not late and UpgradeStep.REPLICAS not in self.machine.steps:
                self._replicate(state)
                continue
            busy = [name for name, each in state.included.items() if UpgradeStep.REPLICAS not in each.steps]
            if not (late or busy) and state.converter == state.me:
                self._convert_buckets()
                break
            if is_late and late:
                self.progress.waiting(f"waiting for {listed(late)}; start it with this release, or {self._exclusion()}")
            elif is_late and busy:
                self.progress.waiting(f"waiting for the replicators of {listed(busy)}")
            elif is_late:
                self.progress.waiting(f"waiting for {state.converter}, which converts the buckets")

    def _state_unless_excluded(self) -> ClusterState:
        """A node that was cut off learns of its exclusion only now, perhaps after the others have ended."""
        known = read_record(self.machine.etc).without
        state = self._remembered(cluster_state(self.machine))
        if state.converts and state.me in state.without and not (state.has_ended and state.me in known):
            raise UpgradeRefused(f"{state.me} has been excluded from the upgrade; start it when that has ended")
        return state

    def _linger_before_refusal(self, state: ClusterState) -> None:
        """Lets the others read this node's record, so that they refuse too instead of waiting for it."""
        if len(state.states) > 1:
            green.sleep(_QUIET_S)

    def _require_empty_drives(self, node: str) -> None:
        if used := [drive.name for drive in self.machine.usable_drives() if format_mark.has_data(drive.path)]:
            raise UpgradeRefused(
                f"the cluster has converted its versions without {node}, so the data on {listed(used)} must not return",
                "the drives are unchanged; when the cluster's own check finds no loss, empty them, and start this node "
                "again; objstore rescue can copy objects from them",
            )

    def _remembered(self, state: ClusterState) -> ClusterState:
        self._change(
            lambda record: replace(
                record, without=_union(record.without, state.without), converts=record.converts or state.converts
            )
        )
        return state

    def _exclusion(self) -> str:
        if self.machine.directory is None:
            return "remove it from the rings if it is lost for good"
        return f"if it is lost for good, run: {self.machine.command} --without NAME"

    # The buckets

    def _replicate(self, state: ClusterState) -> None:
        """The conversion reads majorities, which miss what `available` has acknowledged on handoffs."""
        if state.converts and not local.has_only_majorities(self.machine):
            self._await_drives()
            self.progress.step("bringing the replicas to their primaries")
            with acting_as(next((owner_of(drive.path) for drive in self.machine.usable_drives()), None)):
                local.replicate(self.machine)
        local.record_steps(self.machine, [UpgradeStep.REPLICAS])

    def _convert_buckets(self) -> None:
        machine = self.machine
        found = self._with_all_drives(lambda ignored: buckets.old_buckets(machine, ignored))
        if found.with_links and not read_record(machine.etc).converts:
            self._change(lambda record: replace(record, converts=True))
            return self._convert_buckets()  # It now needs every drive.
        if UpgradeStep.ROWS not in machine.steps and found.with_links:
            self.progress.step("restoring missing rows from the drives")
            folder = machine.directory.root / "cache" if machine.directory else None
            self._with_all_drives(lambda ignored: buckets.restore_rows(machine, ignored, folder, self.progress.detail))
        local.record_steps(machine, [UpgradeStep.ROWS])
        for step, names in ((UpgradeStep.VERSIONS, found.with_links), (UpgradeStep.UPLOADS, found.with_uploads)):
            if step not in machine.steps:
                if step is UpgradeStep.VERSIONS:  # The keys that an interrupted attempt has kept are tried again.
                    self._change(lambda record: replace(record, kept=()))
                self._convert_all(step, names)
                self._state_unless_excluded()
                local.record_steps(machine, [step])

    def _convert_all(self, step: UpgradeStep, names: Sequence[BucketName]) -> list[KeptBucket]:
        """Records each bucket that keeps some keys as soon as it is known, and returns them all."""
        converter, noun = _CONVERTERS[step]
        found, count, size_bytes, number = list[KeptBucket](), 0, 0, 0

        def on_progress(more: int, more_bytes: int) -> None:
            nonlocal count, size_bytes
            count, size_bytes = count + more, size_bytes + more_bytes
            self.progress.detail(f"bucket {number:,} of {len(names):,}, {count:,} {noun}, {describe_size(size_bytes)}")

        if names:
            self.progress.step(f"converting the {step} of {len(names):,} bucket{'s' * (len(names) > 1)}")
        with buckets.converting_proxy(self.machine) as app:
            for number, name in enumerate(names, 1):  # noqa: B007
                attempts = _ATTEMPTS
                while attempts and (kept := buckets.convert(converter, app, name, on_progress)):
                    # A failure counts only while all drives respond.
                    attempts -= not buckets.silent_drives(self.machine, self._ignored())
                    self._await_drives()
                if not attempts and kept:
                    found.append(kept)
                    self._change(lambda record: replace(record, kept=_by_bucket([*record.kept, *found])))
        return found

    def _with_all_drives[T](self, work: Callable[[Collection[str]], T]) -> T:
        """Repeats some work until no drive fails in it. It gets the result of _await_drives()."""
        while True:
            try:
                return work(self._await_drives())
            except DrivesFailed as error:
                self._report_silent(error.reasons, is_late=True)
                green.sleep(_QUIET_S)

    def _await_drives(self) -> Collection[str]:
        """Waits until all drives respond, except the nodes and drives that it returns."""
        for is_late in _polls():
            if not (silent := buckets.silent_drives(self.machine, ignored := self._ignored())):
                break
            self._report_silent(silent, is_late=is_late)
        return ignored

    def _report_silent(self, silent: Mapping[str, str], *, is_late: bool) -> None:
        text = f"{listed(silent)} ({silent[min(silent)]}); start or repair it, or {self._exclusion()}"
        if not self.waits:
            raise UpgradeRefused(f"the conversion needs {text}")
        if is_late:
            self.progress.waiting(f"waiting for {text}")

    def _ignored(self) -> Collection[str]:
        """A drive may be unusable as long as no versions have to be converted, and the others show every bucket."""
        state = self._state_unless_excluded()
        absent = state.without.union(*(each.record.unusable for each in state.states.values()))
        return state.without if state.converts or checks.hides_buckets(self.machine, absent) else absent

    def _report(self) -> None:
        record = read_record(self.machine.etc)
        for each in record.kept:
            self.progress.step(f"warning: {kept_text(each)}")
        self.progress.step(
            f"finished; to try these keys again, run: {self.machine.command}" if record.kept else "finished"
        )

    def _change(self, change: Callable[[UpgradeRecord], UpgradeRecord]) -> None:
        change_record(self.machine.etc, change)

    def _copied_to_drives(self) -> AbstractContextManager[None]:
        """A directory that is restored from the drives must know of the changes to them."""
        directory = self.machine.directory
        return nullcontext() if directory is None else changes_on_drives(directory, _log.warning)


def _polls() -> Iterator[bool]:
    """Yields forever, with pauses. The value is true once the wait is worth a message."""
    began_s = time.monotonic()
    while True:
        yield time.monotonic() - began_s >= _QUIET_S
        green.sleep(_POLL_S)


def _union(*groups: Collection[str]) -> tuple[str, ...]:
    return tuple(sorted({name for group in groups for name in group}))


def _by_bucket(kept: Sequence[KeptBucket]) -> tuple[KeptBucket, ...]:
    return tuple({each[:2]: each for each in reversed(kept)}.values())[::-1]
