"""An earlier release runs the first half of a model's program, and today's upgrades its store and runs the rest.

Every response of both is compared with the model, and everything is read just before and after the upgrade. The model
describes today's release, so a seed is usable only if the earlier one behaves the same in its half.
"""

import sys
from contextlib import ExitStack
from functools import cache

import pytest

from tests.model.driver import CHANGES, POLICIES
from tests.model.generator import generate
from tests.model.processes import RealClusters
from tests.model.program import Program, step
from tests.model.runner import Mismatch, Runner
from tests.model.spec.store import PART_BYTES_MIN
from tests.promises import releases, upgraded
from tests.promises.test_upgrade import REPLICATORS, have_same_rings, installed, wait_until_in_sync
from tests.support.cluster import TODAY, Cluster, until
from tests.support.machines import Machines
from tests.support.sites import default_key

pytestmark = [pytest.mark.cluster, pytest.mark.long]
_FEATURES = ("swift", "versions", "multipart", "tags", "copies", "conditions", "locks", "trash", "snapshots", "restore")
_ONLY_TODAY = (*CHANGES, "move", "pass_days")


class UpgradedStore(RealClusters):
    """A Driver for one site. With several machines, the requests go to the first, and to the last after the upgrade.

    The daemons run only at the end, because the model does not know when they remove a lone marker from a trash.
    """

    def __init__(self, root, stack, machines):
        super().__init__(root, stack)
        self._machines, self._clusters = machines, machines[:1]
        self.keys = default_key(machines[0])
        self._login = {"x-auth-user": "admin:admin", "x-auth-key": machines[0].key()}

    def request(self, site, method, target, headers, body, hold=None):
        login = self._login if "x-auth-key" in headers else {}
        return super().request(site, method, target, headers | login, body, hold)

    def upgrade(self):
        restart(self._machines, TODAY, "--no-daemons")
        for machine in self._machines:
            upgraded.assert_present_format(machine)
        self._clusters = self._machines[-1:]

    def problems(self):
        for machine in self._machines:
            machine.assert_no_traceback()
        restart(self._machines, TODAY)
        return super().problems()


def restart(machines, program, *options):
    for machine in machines:
        machine.stop()
    for machine in machines:
        machine.program = program
        machine.start_unready(*options)
    for machine in machines:
        machine.wait_ready()


class UpgradingRunner(Runner):
    def _do_upgrade(self, at):
        self.run(step("audit"))
        self.driver.upgrade()
        self.model.has_links = False
        self.model.tick()
        self.run(step("audit"))


def program_of(seed):
    """Joins two programs. The first leaves an open upload, which the second completes."""
    before, after = (generate(each, has_calendar=False, only=_FEATURES) for each in (seed, seed + 1000))
    steps = [each for each in before.steps if each.name not in _ONLY_TODAY]
    steps += [step("begin_upload", key="a", data=2001), step("put_part", upload=0, number=1, data=2002, size=3000)]
    steps += [step("upgrade"), step("put_part", upload=0, number=2, data=2003, size=20), step("complete", upload=0)]
    steps += [each for each in after.steps if each.name not in _ONLY_TODAY]
    return Program({}, steps)


def configured(cluster, release, *, has_links, encrypts):
    if has_links and release > "0.4":
        cluster.configure_cluster("objstore", "stored_format", 4)
    cluster.configure("filter:s3api", "min_segment_size", PART_BYTES_MIN)
    cluster.configure("filter:encryption", "encrypt", "all" if encrypts else "requested")
    cluster.configure("app:proxy-server", "error_suppression_interval", 1)
    cluster.configure("container-lifecycle", "interval", 5, kind="container")
    cluster.wait_for_slow_nodes()
    cluster.wait_for_slow_rows()
    for name in REPLICATORS:
        cluster.configure(name, "interval", 5, kind=name.partition("-")[0])
    return cluster


def play(program, driver, *, has_links):
    runner = UpgradingRunner(driver)
    runner.model.has_links = has_links
    try:
        runner.play(program)
    except Mismatch as mismatch:
        pytest.fail("\n".join([*runner.log, f"{'after' if runner.counts['upgrade'] else 'before'}: {mismatch}"]))
    assert runner.counts["upgrade"] == 1 and runner.counts["complete"]


@pytest.fixture(scope="module")
def command_of(tmp_path_factory):
    @cache
    def command(release):
        python = releases.system_python() if release < "0.6" else sys.executable
        return installed(release, tmp_path_factory.mktemp("release"), python)

    return command


@pytest.mark.parametrize(
    ("release", "seed", "traits"),
    [
        ("0.4", 40, "links"),
        ("0.5", 36, "links encrypted erasure"),
        ("0.6", 1, "links"),
        ("0.6", 7, "native encrypted"),
    ],
)
def test_one_machine(release, seed, traits, command_of, tmp_path):
    has_links, encrypts = "links" in traits, "encrypted" in traits
    policy = f"{POLICIES[0]}:{'2+1' if 'erasure' in traits else 3}"
    cluster = Cluster(tmp_path / "cluster", nodes=3, part_power=4, policies=[policy], program=command_of(release))
    with ExitStack() as stack:
        stack.callback(cluster.close)
        configured(cluster, release, has_links=has_links, encrypts=encrypts).start("--no-daemons")
        play(program_of(seed), UpgradedStore(tmp_path, stack, [cluster]), has_links=has_links)


@pytest.mark.parametrize(
    ("release", "seed", "traits"),
    [
        ("0.4", 12, "links encrypted"),
        ("0.5", 13, "links"),
        ("0.6", 31, "links"),
    ],
)
def test_three_machines(release, seed, traits, command_of, tmp_path):
    has_links, encrypts = "links" in traits, "encrypted" in traits
    with ExitStack() as stack:
        machines = stack.enter_context(Machines(tmp_path))
        for _ in range(3):
            machine = machines.add(program=command_of(release), is_started=False)
            configured(machine, release, has_links=has_links, encrypts=encrypts).start()
        until(lambda: have_same_rings(machines.all), "every node has the same rings")
        for machine in machines.all:
            machine.reload()  # Else servers look for new rings every 15 s.
        wait_until_in_sync(machines.all)
        restart(machines.all, command_of(release), "--no-daemons")
        play(program_of(seed), UpgradedStore(tmp_path, stack, machines.all), has_links=has_links)
