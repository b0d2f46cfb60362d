"""One run: it damages a copy of the store, writes, lets the daemons work for more than a week, and reads everything."""

import random
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from tests.damage import store
from tests.damage.aftermath import Aftermath, Drives, changed_writes
from tests.damage.cases import Case, EarlyReads
from tests.damage.catalogue import Scope, unknown_files
from tests.damage.cluster import REPLICATORS, SimulatedDirectory, StartRefused
from tests.damage.contents import StoredWrite, drives_of
from tests.damage.damage import Candidates, Damage, Harm
from tests.damage.judge import Expectations, Failure, Judge, place_of
from tests.damage.layouts import Layout
from tests.damage.recovery import problems_after_recovery
from tests.damage.violations import Broken, Outcome, Violation
from tests.model.driver import DAY_S
from tests.model.program import step
from tests.sim.host import HOST
from tests.support.store_check import problems_in

_ROUNDS = ((5.0, None), (DAY_S + 3600.0, None), (4 * DAY_S, REPLICATORS), (3 * DAY_S + 3600.0, None), (120.0, None))
"""The seconds before each round, and its daemons, or None for all.

Parts can be orphans after a day, and a sweep may have to see that twice, a week apart. The replicators also run in
between, because a drive that has not been compared for a week is stale.
"""
_DAYS = int(sum(pause_s for pause_s, _ in _ROUNDS) // DAY_S)
_DRIVE_COUNTS = {1: (1,), 3: (1, 1, 1, 1, 2, 3), 4: (1, 1, 1, 1, 2, 2, 3, 4)}
_AUDITORS = ("account-auditor", "container-auditor", "object-auditor")
_HISTORY = ("quarantined",)
"""The problems that the status may still report after a repair."""


@dataclass
class Trial:
    """root: A copy of the store. earlier: A copy from the time when it was half full.
    case: Directed damage instead of the seed's.
    only: A regular expression for the kinds of file that the seed may choose. harm: The only one that it may choose.
    is_control: Nothing is damaged.
    """

    layout: Layout
    seed: int
    root: Path
    earlier: Path
    expected: Expectations
    case: Case | None = None
    only: str = ""
    harm: Harm | None = None
    is_control: bool = False
    outcome: Outcome = field(default_factory=Outcome)

    def run(self) -> None:
        """Fills in `outcome`."""
        chance = self._chance = random.Random(f"{self.layout.name} {self.seed}")
        is_serving, is_remote = (chance.random() < 0.5 and not self.case for _ in range(2))
        early_reads = self.case.early_reads if self.case else chance.choice(list(EarlyReads))
        self._cluster = SimulatedDirectory(self.root, reads_drives=not is_remote)
        self._judge = Judge(self._cluster, self.expected)
        if is_serving:
            self._warm_up()
        before = drives_of(self.root)
        self._names = {name: each.path for drive in before.values() for name, each in drive.databases.items()}
        damage = None if self.is_control else self._damage(is_serving)
        after = drives_of(self.root)
        self._harmed = {each.path for own in changed_writes(before, after).values() for each in own}
        written = {}
        if is_running := is_serving or self._start(damage):
            if early_reads is EarlyReads.AFTER_AUDITS:
                self._cluster.run_daemons(_AUDITORS)
            if early_reads is not EarlyReads.NONE:
                self._judge.read_everything()
            written = self._write(after)
            self._wait_and_read(damage)
        may_go = partial(self.expected.concerns, {*store.EXPIRING, *self._judge.replaced})
        aftermath = Aftermath(before, after, drives_of(self.root), written, damage.nodes if damage else (), may_go)
        self.outcome.violations += [*aftermath.deleted(), *aftermath.spread()]
        self.outcome.violations += aftermath.unrepaired() if self.outcome.is_tolerated else ()
        if is_running and not self.outcome.is_tolerated and damage.kind.scope in (Scope.OBJECTS, Scope.DATABASE):
            for text in problems_after_recovery(self._cluster, self._judge):
                self._report(Broken.NOT_RECOVERED, text)
        unknown = unknown_files(self.root) if damage is None or damage.kind.scope is not Scope.CLUSTER else []
        assert not unknown, f"tests/damage/catalogue.py lacks the kinds of {unknown}"

    def _warm_up(self) -> None:
        """Lets the servers open their files and fill their caches."""
        self._cluster.start()
        self._judge.read_everything()
        for each in store.steps_for(store.WARM_UP, self.expected):
            self._judge.write(each)
        self._cluster.wait(1.0)
        self._judge.replaced.clear()
        self._judge.acknowledged.clear()
        assert not self._judge.violations and not self._judge.failures, (self._judge.violations, self._judge.failures)

    def _damage(self, is_serving: bool) -> Damage:
        candidates = Candidates(self.root, self.earlier)
        if case := self.case:
            directory = self._directory_of(case.database) if case.database else ""
            damage = candidates.find(case.kind, case.harm, case.structure, case.subject, directory)
            details = {"position": case.position, "bit": case.bit, "block_bytes": case.block_bytes}
            damage = damage._replace(places=damage.places[: case.drives], **details)
        else:
            drive_count = self._chance.choice(_DRIVE_COUNTS[self.layout.drives])
            damage = candidates.choose(self._chance, drive_count, self._names, self.only, self.harm)
        scope, database = damage.kind.scope, self._database_of(damage)
        self.outcome.structure, self.outcome.harm = damage.structure, damage.harm
        self.outcome.description = (
            f"{damage}{f' of {database!r}' * bool(database)}, {'while serving' if is_serving else 'at rest'}"
        )
        is_one_of_several = self.layout.drives > 1 and len(damage.places) == 1
        is_spare = scope is Scope.NOTHING or (scope is Scope.TWO_COPIES and damage.is_local)
        self.outcome.is_tolerated = is_spare or (is_one_of_several and scope is not Scope.CLUSTER)
        HOST.trace(f"damage: {self.outcome.description}")
        candidates.inflict(damage)
        return damage

    def _directory_of(self, prefix: str) -> str:
        return min((path, name) for name, path in self._names.items() if path.startswith(prefix))[1]

    def _database_of(self, damage: Damage) -> str:
        return self._names.get(Path(damage.places[0][0]).parent.name, "")

    def _start(self, damage: Damage | None) -> bool:
        try:
            self._cluster.start()
            return True
        except StartRefused as refusal:
            HOST.trace(f"the start is refused: {refusal}")
            if damage is None or damage.kind.scope is not Scope.CLUSTER:
                broken = Broken.FAILURE if self.outcome.is_tolerated else Broken.NEEDLESS_FAILURE
                self._report(broken, f"the cluster does not start: {refusal}")
        except Exception as error:
            self._report(Broken.UNEXPLAINED_FAILURE, f"the start raises {error!r}")
        return False

    def _wait_and_read(self, damage: Damage | None) -> None:
        judge, cluster = self._judge, self._cluster
        for pause_s, daemons in _ROUNDS:
            cluster.skip(pause_s)
            cluster.run_daemons(daemons)
        cluster.keep_configuration()
        judge.pass_days(_DAYS, is_certain=damage is None)
        report = self._command("check", cluster.check)  # It precedes the reads, which would repair what they meet.
        seen = len(judge.violations), len(judge.failures)
        judge.read_everything()
        losses = [each.text for each in (*judge.violations[seen[0] :], *judge.failures[seen[1] :])]
        for each in store.steps_for(store.FORBIDDEN, self.expected):
            judge.attempt_forbidden(each)
        problems = self._command("status", cluster.status)
        self.outcome.violations += [*judge.violations, *self._judged_failures(damage)]
        if losses and report and report["verdict"] == "ok":
            self._report(Broken.CHECK_OK, losses[0])
        if losses and problems == []:
            self._report(Broken.STATUS_OK, losses[0])
        if self.outcome.is_tolerated:
            found = [f"check: {each}" for each in problems_in(report)] if report else []
            for text in found + [f"status: {text}" for kind, text in problems or () if kind not in _HISTORY]:
                self._report(Broken.NOT_REPAIRED, text)

    def _write(self, drives: Drives) -> dict[str, set[StoredWrite]]:
        """Returns what the acknowledged writes have added to the drives.

        A control run and a directed one send every write. A seed sends some, and may overwrite a damaged key.
        """
        judge, chance, buckets = self._judge, self._chance, self.expected.models[0].sites[0]
        began = f"{self._cluster.now_s():.5f}"
        is_random = not (self.is_control or self.case)
        if self.case.creates_again if self.case else self.is_control or chance.random() < 0.3:
            for bucket in sorted(buckets):
                judge.create_again(bucket)
        steps = [
            each for each in store.steps_for(store.WRITES, self.expected) if not is_random or chance.random() < 0.6
        ]
        taken = {*store.EXPIRING, *(place_of(each).key for each in (*steps, *store.FORBIDDEN))} | store.PROBED
        keys = [(name, key) for name, bucket in buckets.items() for key in bucket.keys if key not in taken]
        harmed = [each for each in keys if self._is_harmed(each[1])]
        if harmed and is_random and chance.random() < 0.3:
            steps.append(step("put", bucket=harmed[0][0], key=harmed[0][1], data=130))
            if harmed[0][1] in self.expected.uploads and not self.outcome.is_tolerated:
                current = buckets[harmed[0][0]].key(harmed[0][1]).current
                judge.unfreed_bytes = current.size if current else 0
        for each in steps:
            judge.write(each)
        if "guarded-new" in judge.acknowledged:
            self.expected.probes.append(store.encryption_probe("guarded-new"))
        self._cluster.wait(1.0)
        return {
            node: {
                each
                for each in own
                if each.name[:16] >= began and self.expected.concerns(judge.acknowledged, each.path)
            }
            for node, own in changed_writes(drives, drives_of(self.root)).items()
        }

    def _is_harmed(self, key: str) -> bool:
        return any(self.expected.concerns([key], path) for path in self._harmed)

    def _judged_failures(self, damage: Damage | None) -> Iterator[Violation]:
        for failure in self._judge.failures:
            text = f"{failure.request.strip()}: {failure.text}"
            if self.outcome.is_tolerated:
                yield Violation(Broken.FAILURE, text)
            elif not self._may_fail(failure, damage):
                yield Violation(Broken.NEEDLESS_FAILURE, text)
            elif failure.status == 500:
                yield Violation(Broken.UNEXPLAINED_FAILURE, text)

    def _may_fail(self, failure: Failure, damage: Damage) -> bool:
        """Returns whether a request can depend on damage beyond tolerance. In doubt, it can."""
        at = failure.at
        if damage.kind.scope is Scope.DATABASE:
            owners = [each for each in store.BUCKETS if each in self._database_of(damage)]
            return not owners or at.bucket in ("", *owners)
        # A write whose header is lost has no identity, so the drive can vouch for none of its keys.
        if damage.kind.scope is not Scope.OBJECTS or not damage.is_inside_one_write:
            return True
        owners = [each for each in store.BUCKETS if any(each in path for path in self._harmed)]
        if not owners:
            return True
        if not self._is_harmed(at.key):
            # The catalog of a bucket's snapshots, and the pins in their listing, concern more than one key.
            is_shared = any("snapshots" in path for path in self._harmed) or "snapshot" in failure.request
            return is_shared and at.bucket in owners
        return not (failure.is_plain_write and at.bucket not in store.PROTECTED)

    def _command(self, name: str, command: Callable[[], object]) -> object:
        try:
            return command()
        except Exception as error:
            if self.outcome.is_tolerated or not isinstance(error, self._cluster.NAMED_ERRORS):
                self._report(Broken.UNEXPLAINED_FAILURE, f"{name} raises {error!r}")
            return None

    def _report(self, broken: Broken, text: str) -> None:
        self.outcome.violations.append(Violation(broken, text))
