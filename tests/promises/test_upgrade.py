"""Three machines go from an earlier release to today's and back, one at a time, while clients use the others.

doc/operations/upgrade.md says the steps. The oldest release stores everything through the Swift API, and release 0.5
uses the features of S3.
"""

import json
import random
import re
import sys
import threading
import time
from collections import Counter
from contextlib import contextmanager

import pytest

from objstore import __version__
from tests.promises import answers, everything, features, releases
from tests.support import records
from tests.support.cluster import PATIENCE_S, TODAY, until
from tests.support.machines import Machines

pytestmark = pytest.mark.cluster
CLIENTS = 4
REPLICATORS = ("object-replicator", "container-replicator", "account-replicator")
PAUSE_S = 1.0
"""Each client's pause between two objects. Without it, the passes that the test waits for grow ever longer."""


class Load:
    """Clients behind a balancer, which knows the machines in service. Every object has a name of its own."""

    USER = "load:load"

    def __init__(self, machines, clients=CLIENTS):
        self._in_service = list(machines)
        self._busy = Counter()
        self._lock = threading.Lock()
        self.written = {}
        self.errors = []
        self._is_over = threading.Event()
        self._threads = [threading.Thread(target=self._client, args=(number,)) for number in range(clients)]

    @contextmanager
    def running(self):
        for thread in self._threads:
            thread.start()
        try:
            yield self
        finally:
            self._is_over.set()
            for thread in self._threads:
                thread.join(PATIENCE_S)

    @contextmanager
    def without(self, machine):
        """Nothing goes to a machine inside the block; what it has begun has ended."""
        with self._lock:
            self._in_service.remove(machine)
        until(lambda: not self._busy[machine], "its requests have ended")
        yield
        self._in_service.append(machine)

    def check(self, machine, more_than):
        """Asserts that no request has failed, and that the machine has all objects, which must exceed a number."""
        assert not self.errors, self.errors[:10]
        assert len(self.written) > more_than
        for name, body in self.written.items():
            assert machine.request("GET", name, user=self.USER)[::2] == (200, body)

    @contextmanager
    def _machine(self):
        with self._lock:
            chosen = random.choice(self._in_service)
            self._busy[chosen] += 1
        try:
            yield chosen
        finally:
            with self._lock:
                self._busy[chosen] -= 1

    def _client(self, number):
        chance = random.Random(number)
        for count in range(1 << 30):
            if self._is_over.wait(PAUSE_S):
                return
            name, body = f"/load/{number}-{count}", b"%d" % count * chance.choice((1, 1000, 30000))
            self._expect(201, "PUT", name, body)
            found = self._expect(200, "GET", name)
            if found != body:
                self.errors.append(f"GET {name}: another body")
            if count % 5 == 0:
                self._expect(202, "POST", name)
            if count % 3 == 0:
                self._expect(204, "DELETE", name)
            else:
                self.written[name] = body

    def _expect(self, expected, method, name, body=None):
        with self._machine() as machine:
            try:
                status, _, found = machine.request(method, name, body, user=self.USER)
            except OSError as error:
                status, found = None, error
        if status != expected:
            self.errors.append(f"{method} {name} by {machine.name}: {status} {found!r}")
        return found


def replace_release(machine, program, load):
    """The steps of the page, on one machine."""
    with load.without(machine):
        machine.program = program
        code, _, error = machine.objstore("down", machine.directory.root)
        assert code == 0, error
        machine.stop()  # It has let go of its directory, and may still be about to end.
        machine.start()


def wait_until_whole(machines):
    """What was written while a machine was away has reached it: each replicator has had a pass that began since."""
    since = time.time()
    # The pass that is under way has to end first, and under this load each may take a minute.
    until(
        lambda: all((last_pass(machine, "object-replicator").get("started") or 0) > since for machine in machines),
        "every replicator has had a pass",
        patience_s=5 * PATIENCE_S,
        poll_s=1,
    )


def wait_until_in_sync(machines):
    """Waits until every replica counts towards a majority. Those of a machine that has just joined do not."""
    since = time.time()

    def is_in_sync(report):
        return (report.get("started") or 0) > since and not report["counts"].get("without_vote")

    until(
        lambda: all(is_in_sync(last_pass(machine, name)) for machine in machines for name in REPLICATORS),
        "every replica is in sync",
        patience_s=5 * PATIENCE_S,
        poll_s=1,
    )


def last_pass(machine, daemon):
    """Returns the report of a daemon's last pass. Polling the `status` of an earlier release would occupy a core."""
    (file,) = machine.directory.root.glob("cache/*/daemons.recon")
    return json.loads(file.read_text()).get(daemon, {})


def all_agree(machine, recorded):
    """Every answer by this machine is that of the release that the content was made with."""
    deadline = time.monotonic() + PATIENCE_S
    while (unlike := answers.unlike(machine, recorded)) and time.monotonic() < deadline:
        time.sleep(0.5)
    assert not unlike, answers.described(unlike)


def filled(machine, user):
    """Everything in an account of its own, and what the machine's release answers to it."""
    everything.fill(machine, user)
    # What has expired is listed until the expirer comes, and would be missing from later answers.
    until(
        lambda: b"expired" not in machine.request("GET", "/plain", user=user)[2].splitlines(),
        "what has expired is gone",
        patience_s=5 * PATIENCE_S,
    )
    until(lambda: is_counted(machine, user), "the account has all counts", patience_s=5 * PATIENCE_S, poll_s=1)
    recorded = answers.settled(machine, lambda cluster: answers.questions(cluster, user))
    # The oldest release leaves versions out of the sizes in an account's listing. A container's HEAD has the right one.
    versioned = {asked.target.rpartition("/")[2] for asked, reply in recorded if "x-versions-enabled" in reply.headers}
    for row in next(reply.body for asked, reply in recorded if re.fullmatch(r"/v1/[^/]+\?format=json", asked.target)):
        if row["name"] in versioned:
            del row["bytes"]
    return recorded


def is_counted(machine, user):
    """Whether the account says of each container what that says itself."""
    rows = json.loads(machine.request("GET", query="?format=json", user=user)[2])
    return all(
        machine.request("HEAD", f"/{row['name']}", user=user)[1]["x-container-object-count"] == str(row["count"])
        for row in rows
    )


def filled_with_features(machine):
    """Works like filled() for the features of release 0.5 that three drives allow."""
    account = features.Features(machine)
    account.fill_0_3()
    account.fill_0_4()
    account.fill_0_5()
    features.eventually(lambda: features.is_sharded(machine), "the bucket is sharded")
    return answers.settled(machine, lambda _: account.questions())


def shows_releases(machine, *versions):
    output = machine.objstore("status", machine.directory.root, "--all")[1]
    return any(line.startswith("Release:") and all(it in line for it in versions) for line in output.splitlines())


def checked(machine):
    """Returns the report of `objstore check`."""
    _, output, error = machine.objstore("check", machine.directory.root, "--json", "--read-data")
    assert output, error
    return json.loads(output)


def prepared(machine, has_features, is_brief):
    for kind, section, key, value in (*everything.SETTINGS, *(features.SETTINGS if has_features else ())):
        if is_brief and section not in ("filter:s3api", *REPLICATORS):
            continue  # The other daemons would take most of the test's CPU time.
        # The features create many more databases, and a pass every second would leave no time for the requests.
        machine.configure(section, key, 10 if has_features and key.endswith("interval") else value, kind=kind)
    # Of a minute: so long proxies leave a node alone that has refused them, and the page has the next one wait.
    machine.configure("app:proxy-server", "error_suppression_interval", 1)
    # Every expirer does all there is. Else they share it, and the oldest release takes nodes that have one port on
    # several addresses of this machine for one node: none may feel responsible for minutes.
    machine.configure("object-expirer", "processes", 1, kind="object")
    # Replicators of accounts may put an older count of a container back, which lasts until it is reported again.
    if not has_features:
        machine.configure("container-updater", "tell_again_after", 5, kind="container")
    return machine


def installed(release, folder, python=sys.executable):
    """Returns the command of an earlier release."""
    commit = releases.COMMITS[release]
    if not releases.is_in_history(commit):
        pytest.skip(f"{commit} is not in this clone's history (git fetch --unshallow)")
    return (releases.installed(commit, folder / "earlier", python),)


def start_three(machines, program, has_features, is_brief=False):
    """Starts a cluster with the users and the container of these tests, and returns its first machine."""
    first = prepared(machines.add(program=program, is_started=False), has_features, is_brief)
    for user, key in (("later:later", "later"), (Load.USER, "load"), (features.USER, features.KEY)):
        first.add_user(user, key, ".admin")
    first.start()
    for _ in range(2):
        prepared(machines.add(program=program, is_started=False), has_features, is_brief).start()
    machines.wait_for_rings()
    for machine in machines.all:
        machine.reload()  # Else servers look for new rings every 15 s.
    assert first.request("PUT", "/load", user=Load.USER)[0] == 201
    return first


def test_machines_of_the_last_release_are_upgraded_one_at_a_time(tmp_path):
    """The test below adds the rollback, and test_directories.py the remaining features."""
    release = list(releases.COMMITS)[-1]
    records.note("upgrade", f"three machines from {release}, under load")
    with Machines(tmp_path) as machines:
        first = start_three(machines, installed(release, tmp_path), has_features=True, is_brief=True)
        account = features.Features(first)
        account.fill_0_3()
        recorded = answers.settled(first, lambda _: account.questions())
        wait_until_in_sync(machines.all)
        with Load(machines.all, clients=1).running() as load:
            for machine in machines.all:
                replace_release(machine, TODAY, load)
                wait_until_in_sync(machines.all)
                all_agree(machine, recorded)
                if machine in (first, machines.all[-1]):
                    report = checked(first)
                    assert report["verdict"] in ("ok", "degraded"), report  # The replicators need not have ended.
        account.continue_work()
        load.check(first, more_than=5)


@pytest.mark.long
@pytest.mark.parametrize("release", ["0.1", "0.5"])
def test_machines_are_upgraded_and_rolled_back_one_at_a_time(release, tmp_path):
    records.note("upgrade", f"three machines from {release} and back, under load")
    earlier, has_features = installed(release, tmp_path, releases.system_python()), release == "0.5"
    with Machines(tmp_path) as machines:
        first = start_three(machines, earlier, has_features)
        recorded = filled_with_features(first) if has_features else filled(first, "admin:admin")
        for machine in machines.all if has_features else ():
            # The bucket of the load would otherwise be split into hundreds of shards.
            machine.configure("container-sharder", "shard_size", 0, kind="container")
            machine.reload()
        wait_until_in_sync(machines.all if has_features else ())
        with Load(machines.all).running() as load:
            for machine in machines.all:
                replace_release(machine, TODAY, load)
                wait_until_whole(machines.all)
                all_agree(machine, recorded)
                if has_features and machine is first:
                    for each in machines.all:
                        until(lambda it=each: shows_releases(it, "0.5.0", __version__), "status names both", poll_s=1)
            if has_features:
                features.Features(first).continue_work()
                recorded = [each for each in recorded if not each[0].target.startswith(features.CONTINUED)]
            else:
                recorded += filled(first, "later:later")
            for machine in machines.all:
                replace_release(machine, earlier, load)
                wait_until_whole(machines.all)
                all_agree(machine, recorded)
        if has_features:
            features.Features(first).check_continued_work()
        load.check(first, more_than=20)
