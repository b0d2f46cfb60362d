"""Every command that status or doctor advises is executed as it is printed, on a cluster that has the condition.

Each function in REPAIRS produces a condition, and the command must end it. Each one in SHOWING produces a condition for
which the command only explains the cause. The last tests fail for a command that neither table has.
"""

import ast
import json
import os
import re
import shlex
import shutil
import subprocess
import time
from contextlib import ExitStack
from pathlib import Path

import pytest

from objstore.backend.daemon import recon
from objstore.backend.daemon.event_backlogs import EventBacklog
from objstore.cli import doctor
from objstore.cluster.health.diagnosis import PHRASE_STEPS, STEPS, step_for
from objstore.cluster.health.rules import ClusterHealth, HealthProblem, event_problem
from objstore.cluster.log_search.lines import time_text
from objstore.ring.identity.drive_label import COPY_PATH
from objstore.runtime.disk.devices import LINKED_DATA
from objstore.runtime.net.listen import listen
from tests.cluster.test_recovery import peers, port, stack  # noqa: F401
from tests.support.cluster import PATIENCE_S, Cluster, objstore, until
from tests.support.mounts import Mount
from tests.support.packages import programs
from tests.support.packed import LARGE
from tests.support.planting import Drives
from tests.support.wall_clock import WallClock

COMMAND = re.compile(r"\b(objstore|chmod|cp|ss|rm|mv|mkdir|apt|ulimit|ip|iostat) .*")
OF_THE_MACHINE = ("apt install rsync", "ulimit -Hn", "ip addr", "iostat -x")
"""These commands change or show the machine, which a test must leave alone."""
RESTART = "restart objstore server"
"""tests/clients/test_minio_leftovers.py follows this advice, which needs MinIO."""


class Patient:
    """A cluster in a directory whose name needs quoting. `paths` replaces the placeholders in a command."""

    def __init__(self, root, resources, request):
        self.root, self.stack, self.request = root, resources, request
        self.cluster, self.directory, self.paths = None, root / "my dir", []

    def create(self, drives="", **options):
        self.paths = [self.root / name for name in drives]
        more = {"nodes": 1, "options": ["--drives", *self.paths]} if drives else {}
        self.cluster = Cluster(self.directory, part_power=3, **more | options).init()
        self.stack.callback(self.cluster.close)
        return self.cluster

    def start(self, drives="", *flags, **options):
        cluster = self.create(drives, **options).start(*flags)
        assert cluster.request("PUT", "/box")[0] == cluster.request("PUT", "/box/object", b"data")[0] == 201
        return cluster

    def advice(self, tool, fragment):
        """Returns the commands that the tool advises at present, of those that have this fragment."""
        report = json.loads(objstore(tool, self.directory, "--json")[1])
        if tool == "status":
            fixes = [reason["step"] for reason in report["reasons"]]
            fixes += report["advice"]
        else:
            fixes = [each["fix"] for each in report["findings"] + report["warnings"]]
        return [found[0] for fix in fixes if fragment in fix and (found := COMMAND.search(fix))]

    def execute(self, command):
        """Runs a command as an operator would, who confirms its plan. Returns its output."""
        paths = shlex.join(map(str, self.paths))
        words = shlex.split(command.replace("PATH ...", paths).replace("NEW_DRIVE", paths))
        if words[0] != "objstore":
            return subprocess.run(words, check=True, capture_output=True, text=True, timeout=PATIENCE_S).stdout
        if words[1] == "up":
            assert words[2] == str(self.directory)
            self.cluster.stop()
            return self.cluster.start(*words[3:]).output()
        code, output, error = objstore(*words[1:])
        if code == 2 and "--yes" in error:
            code, output, error = objstore(*words[1:], "--yes")
        assert code == 0 or words[1] in ("status", "doctor", "config"), output + error
        return output + error


def stopped_node(patient):
    patient.start(nodes=3).kill_node("n2")


def new_drive_at_the_old_place(patient):
    patient.start("abc")
    (patient.root / "b").rename(patient.root / "failed")
    (patient.root / "b").mkdir()


def damaged_copy(patient):
    drives = Drives(patient.start("", "--no-daemons", nodes=3))
    drives.lose_with_markers("box/object", 1)


def lost_link(patient):
    (patient.start("abc").directory.nodes / "n1" / "b").unlink()


def lost_links(patient):
    directory = patient.start("abc", "--no-daemons").directory
    patient.cluster.stop()
    shutil.rmtree(directory.nodes)
    (directory.etc / "drives.json").unlink()


def swapped_drives(patient):
    patient.start("abc")
    for old, new in ("a", "x"), ("b", "a"), ("x", "b"):
        (patient.root / old).rename(patient.root / new)


def filled_to(share):
    def produce(patient):
        patient.stack.enter_context(Mount(patient.root, patient.root / "a", "tmpfs", 48 << 20))
        cluster = patient.create("a", replicas=1)
        for kind in "account", "container", "object":
            cluster.configure(f"{kind}-replicator", "interval", 1, kind=kind)
        cluster.start()
        assert cluster.request("PUT", "/box")[0] == cluster.request("PUT", "/box/object", b"data")[0] == 201
        for number in range(16):
            assert cluster.request("PUT", f"/box/{number}", LARGE)[0] == 201
        usage = shutil.disk_usage(patient.root / "a")
        (patient.root / "a" / "other data").write_bytes(bytes(int(share * usage.total) - usage.used))
        patient.paths = [patient.root / "large"]

    return produce


def absent_for_days(remove):
    def produce(patient):
        cluster = patient.start("", "--no-daemons")
        recon.merge(
            recon.recon_file(cluster.directory.cache("n1"), "object"), {recon.RECLAIM_HORIZON: time.time() - 3e5}
        )
        remove(cluster)

    return produce


def jumped_clock(patient):
    clock = WallClock(patient.root / "offset")
    patient.start("a", replicas=1, within=clock.prefix)
    clock.set(0.1)


def ring_copied_by_hand(patient):
    first, second, _ = patient.request.getfixturevalue("peers")
    shutil.copy(second.directory.etc / "account.ring.gz", second.directory.etc / "container.ring.gz")
    patient.directory = first.directory.root


def setting_edited_by_hand(patient):
    first, second, _ = patient.request.getfixturevalue("peers")
    conf = second.directory.proxy_conf
    conf.write_text(conf.read_text().replace("encrypt = requested", "encrypt = all"))
    patient.directory = first.directory.root


def grown_from_one_drive(patient):
    cluster = patient.create("a", replicas=1)
    for kind in "account", "container", "object":
        cluster.configure(f"{kind}-replicator", "interval", 3, kind=kind)
    cluster.start()
    assert cluster.request("PUT", "/box")[0] == cluster.request("PUT", "/box/object", b"data")[0] == 201
    assert not patient.advice("status", "objstore ring replicas")
    for name in "bc":
        (patient.root / name).mkdir()
        assert objstore("drive", "add", patient.directory, "n1", patient.root / name, "--yes")[0] == 0
    assert "Advice:   The cluster has 3 drives, but keeps only 1 replica." in objstore("status", patient.directory)[1]
    assert objstore("ring", "continue", patient.directory, "--plan")[0] == 0


def few_partitions(patient):
    patient.start("abcd")


def undecided_grants(patient):
    patient.start("a", replicas=1)
    assert objstore("config", "set", patient.directory, "minio_defaults=yes")[0] == 0


def readable_secrets(patient):
    patient.create().directory.swift_conf.chmod(0o644)


def different_rings(patient):
    directory = patient.create().directory
    shutil.copytree(directory.etc, patient.root / "other")
    (patient.root / "other" / "object.ring.gz").write_bytes((directory.etc / "account.ring.gz").read_bytes())
    conf = directory.server_conf("n2", "object")
    conf.write_text(conf.read_text().replace("swift_dir = ", f"swift_dir = {patient.root / 'other'}\n# "))


def lost_copy(patient):
    patient.start("abc", "--no-daemons").stop()
    (patient.root / "b" / LINKED_DATA / COPY_PATH).unlink()


def misspelled_setting(patient):
    patient.create().configure("DEFAULT", "wokers", 1)


def port_in_use(patient):
    programs({"ss": "iproute2"})
    patient.stack.enter_context(listen(patient.create().address))


def unreadable_configuration(patient):
    conf = patient.start("abc", "--no-daemons").directory.server_conf("n1", "object")
    conf.write_text(conf.read_text().replace("[DEFAULT]", "[DEFAULT]\nbacklog = perhaps"))


REPAIRS = {
    "a jumped clock": ("status", "objstore confirm-time", jumped_clock),
    "stopped node": ("status", "objstore node start", stopped_node),
    "new drive": ("status", "objstore drive replace", new_drive_at_the_old_place),
    "lost link": ("status", "objstore drive replace", lost_link),
    "swapped drives": ("status", "restart the node with their paths", swapped_drives),
    "damaged copy": ("status", "objstore check", damaged_copy),
    "nearly full": ("status", "Add a drive", filled_to(0.92)),
    "full": ("status", "or add a drive", filled_to(0.992)),
    "drive gone": ("status", "objstore drive remove", absent_for_days(lambda it: shutil.rmtree(it.device_path("n2")))),
    "node gone": ("status", "objstore node remove", absent_for_days(lambda it: it.kill_node("n2"))),
    "foreign ring": ("status", "objstore ring push", ring_copied_by_hand),
    "few replicas": ("status", "objstore ring replicas", grown_from_one_drive),
    "few partitions": ("status", "objstore ring power", few_partitions),
    "doctor: new drive": ("doctor", "objstore drive replace", new_drive_at_the_old_place),
    "doctor: lost links": ("doctor", "or name their paths", lost_links),
    "doctor: secrets": ("doctor", "chmod", readable_secrets),
    "doctor: grants": ("doctor", "minio_grants=yes", undecided_grants),
    "doctor: rings": ("doctor", "if that is the current ring", different_rings),
    "doctor: lost copy": ("doctor", "start a stopped one", lost_copy),
}
SHOWING = {
    "copies": ("status", "To list them", stopped_node, "n2"),
    "unknown": ("status", "objstore doctor", unreadable_configuration, "perhaps"),
    "config": ("status", "objstore config diff", setting_edited_by_hand, "encrypt"),
    "doctor: setting": ("doctor", "objstore config check", misspelled_setting, "wokers"),
    "doctor: silent port": ("doctor", "find the cause with", stopped_node, "node n2 is stopped"),
    "doctor: taken port": ("doctor", "find the process with", port_in_use, f"pid={os.getpid()},"),
}
STATUS_FIXES = [*STEPS.values(), *(step for steps in PHRASE_STEPS.values() for step in steps.values())]
EVENTS = "objstore events list"
LOGS = "objstore logs"
SITE = "objstore site status"
"""tests/clients/test_second_site.py runs it, because it needs two clusters."""
REPLICATION = "objstore replicate status"
"""tests/cluster/test_bucket_replication.py runs it, for the same reason."""
UPGRADE = "objstore upgrade"
"""tests/promises/test_upgrade_command.py runs it."""
TAKE_OVER = "objstore node holder"
"""tests/cluster/test_status_agreement.py runs it."""


@pytest.fixture
def patient(tmp_path, request):
    with ExitStack() as resources:
        yield Patient(tmp_path, resources, request)


@pytest.mark.long
@pytest.mark.parametrize(("tool", "fragment", "produce"), REPAIRS.values(), ids=REPAIRS)
def test_the_advised_command_ends_the_condition(patient, tool, fragment, produce):
    produce(patient)
    patient.execute(until(lambda: patient.advice(tool, fragment), "the advice appears", poll_s=0.5)[0])
    until(lambda: not patient.advice(tool, fragment), "the advice disappears", 4 * PATIENCE_S, 1)
    if patient.cluster is not None and patient.cluster.status() is not None:
        until(lambda: patient.cluster.request("GET", "/box/object")[::2] == (200, b"data"), "a read", 2 * PATIENCE_S, 1)


@pytest.mark.long
@pytest.mark.parametrize(("tool", "fragment", "produce", "shown"), SHOWING.values(), ids=SHOWING)
def test_the_advised_command_shows_the_cause(patient, tool, fragment, produce, shown):
    produce(patient)
    assert shown in patient.execute(until(lambda: patient.advice(tool, fragment), "the advice appears", poll_s=0.5)[0])


@pytest.mark.long
def test_the_command_for_a_backlog_of_events_lists_the_target(patient):
    """A real backlog is reported only after five minutes."""
    patient.start("a", replicas=1)
    assert objstore("events", "add", patient.directory, "hook", "http://127.0.0.1:9/")[0] == 0
    problem = event_problem(
        "n1", EventBacklog("hook", backlog=1, limit=1, oldest_s=0.0, error="", reported_s=0.0), time.time()
    )
    command = COMMAND.search(step_for(problem, str(patient.directory)))[0]
    assert command.startswith(EVENTS) and "hook" in patient.execute(command)


@pytest.mark.long
def test_the_commands_for_the_logs_show_the_lines_of_that_node(patient):
    """A real pass is overdue only after minutes."""
    cluster = patient.start(nodes=3)
    for node in cluster.nodes:
        with cluster.directory.log_file("daemons", node).open("a") as file:
            file.write(f"{time_text(time.time())} warning objstore.daemon 1 the cause on {node}\n")
    kinds = [what for what, fix in STEPS.items() if LOGS in fix]
    assert len(kinds) == 5
    for what in kinds:
        step = step_for(HealthProblem(ClusterHealth.DEGRADED, what, "n2", ""), str(patient.directory))
        output = patient.execute(COMMAND.search(step)[0])
        assert "the cause on n2" in output and ("the cause on n1" in output) == (what == "process")


def doctor_fixes():
    """Yields the source text of each fix in the doctor's modules, with the text of any variable that it names."""
    for path in Path(doctor.__file__).parent.glob("*.py"):
        nodes = list(ast.walk(ast.parse(path.read_text())))
        values = {ast.unparse(node.targets[0]): node.value for node in nodes if isinstance(node, ast.Assign)}
        for node in nodes:
            if isinstance(node, ast.Call) and ast.unparse(node.func) == "DoctorFinding":
                fix = values.get(ast.unparse(node.args[2]), node.args[2])
                yield " ".join(each.value for each in ast.walk(fix) if isinstance(getattr(each, "value", 0), str)) + " "


@pytest.mark.parametrize("tool", ["status", "doctor"])
def test_every_advised_command_is_in_the_tables(tool):
    fixes = STATUS_FIXES if tool == "status" else list(doctor_fixes())
    known = [
        EVENTS,
        LOGS,
        SITE,
        REPLICATION,
        TAKE_OVER,
        RESTART,
        UPGRADE,
        *OF_THE_MACHINE,
        *(row[1] for row in (*REPAIRS.values(), *SHOWING.values()) if row[0] == tool),
    ]
    with_command = [fix for fix in fixes if COMMAND.search(fix)]
    assert len(with_command) > 5 and [fix for fix in with_command if not any(each in fix for each in known)] == []


def test_a_destructive_step_states_its_condition():
    for fix in *STATUS_FIXES, *doctor_fixes():
        if re.search(r"--lost|\b(empty|erase|format|rm|mkdir|mount_check)\b", fix):
            assert "Only if" in fix, fix
