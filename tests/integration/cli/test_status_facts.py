"""The state that objstore status collects from the directory of a cluster that is not running."""

import os
import re
import subprocess
import sys
import threading
import time
from dataclasses import replace
from pathlib import Path

import pytest

from objstore.admin.fan_out import NodeResponses
from objstore.admin.reports.cluster_report import merge_reports
from objstore.admin.reports.node_report import node_report
from objstore.backend.consistency.sync_state import SyncState, SyncStateStore, mark_stale
from objstore.backend.daemon import recon
from objstore.cli.cluster.status import EXIT_CODES, _reason_lines, format_daemon_row, watch
from objstore.cli.cluster.status_summary import headline, inventory_lines
from objstore.cluster.directory import ClusterDirectory
from objstore.cluster.health import backfill
from objstore.cluster.health.diagnosis import cause_indexes, request_impact, step_for
from objstore.cluster.health.drive_state import count_async_pendings, inspect_drive
from objstore.cluster.health.rules import (
    EMPTY_BESIDE,
    ClusterHealth,
    ClusterSnapshot,
    HealthProblem,
    OtherNodes,
    health_problems,
    overall_health,
)
from objstore.cluster.status import collect
from objstore.cluster.status.collect import daemon_snapshot, gather
from objstore.cluster.status.report import Status, cluster_status
from objstore.ring.identity import drive_label, format_mark
from objstore.runtime.clock import SystemClock
from objstore.runtime.concurrency.timed_calls import call_with_timeout
from objstore.runtime.disk import wake_stamps
from objstore.runtime.disk.fs import Fs
from objstore.storage.drive import DriveDirectories
from objstore.storage.packed.head import HEAD
from tests.support.cluster import objstore, until

NOW_S = 1_800_000_000.0


@pytest.fixture
def directory(tmp_path):
    code, _, error = objstore("init", tmp_path / "c", "--nodes", 3, "--port", 0, "--part-power", 4)
    assert code == 0, error
    found = ClusterDirectory(tmp_path / "c")
    for node in found.node_names():
        (found.nodes / node / "d1").mkdir(exist_ok=True)
    return found


def processes(*held):
    return [
        {"pid": 1, "role": f"{kind}-server", "node": node, "state": "held" if node in held else "ready"}
        for node in ("n1", "n2", "n3")
        for kind in ("account", "container", "object")
    ]


def gathered(directory, *held, daemons=()):
    return gather(directory, processes(*held), daemons, deadline_s=60)


def whats(facts):
    return {reason.what for reason in health_problems(facts, NOW_S)} - {
        "near-full",
        "full",
    }  # Of the machine of the test.


@pytest.mark.long
def test_a_whole_cluster_has_nothing_against_it(directory):
    facts = gathered(directory)
    assert whats(facts) == set()
    assert [(disk.node, disk.device) for disk in facts.disks] == [("n1", "d1"), ("n2", "d1"), ("n3", "d1")]


@pytest.mark.long
def test_a_stale_drive_is_named_and_its_stale_partitions_are_counted(directory):
    drive = directory.nodes / "n2" / "d1"
    mark_stale(Fs(), drive)
    facts = gathered(directory)
    assert [disk.stale_partitions for disk in facts.disks] == [0, 3 * 16, 0]
    assert [
        (reason.what, reason.node) for reason in health_problems(facts, NOW_S) if "d1 is backfilling" in reason.text
    ] == [("votes", "n2")]
    votes = SyncStateStore(drive.parent, directory.cache("n2"), "objects", SystemClock())
    votes.write(Fs(), "d1", SyncState(frozenset(map(str, range(10))), 16))
    assert [disk.stale_partitions for disk in gathered(directory).disks] == [0, 2 * 16 + 6, 0]


@pytest.mark.long
def test_status_searches_each_ring_once_for_each_drive(directory, monkeypatch):
    (directory.nodes / "n3" / "d2").mkdir()
    assert objstore("drive", "add", directory.root, "n3", "d2", "--yes")[0] == 0
    searched = []
    monkeypatch.setattr(backfill, "partitions_of", lambda rows, device: searched.append(device) or ())
    assert len(gathered(directory).disks) == 4
    assert 0 < len(searched) <= 3 * 4


@pytest.mark.long
def test_a_drained_disk_is_known_as_one(directory):
    (directory.nodes / "n3" / "d2").mkdir()
    for words in (["add", directory.root, "n3", "d2"], ["drain", directory.root, "n3", "d1"]):
        assert objstore("drive", *words, "--yes")[0] == 0
    assert {(disk.node, disk.device) for disk in gathered(directory).disks if disk.is_drained} == {("n3", "d1")}


@pytest.mark.long
def test_copies_of_a_node_that_is_held_down_do_not_answer(directory):
    facts = gathered(directory, "n2")
    assert {(fact.ring, tuple(fact.short.items())) for fact in facts.copies} == {
        (ring, ((2, 16),)) for ring in ("account", "container", "object")
    }
    assert overall_health(health_problems(gathered(directory, "n2", "n3"), NOW_S)) is ClusterHealth.DATA_AT_RISK


def test_a_disk_that_is_gone_is_missed_in_every_ring(directory):
    (directory.nodes / "n1" / "d1").rmdir()
    facts = gathered(directory)
    assert whats(facts) == {"disk", "copies"}
    assert len(facts.copies) == 3


def test_a_stalling_disk_costs_only_its_own_facts():
    stop = threading.Event()
    try:
        assert list(call_with_timeout({"a": stop.wait, "b": lambda: "there"}, 1.0)) == ["b"]
    finally:
        stop.set()


@pytest.mark.long
def test_copies_on_disks_that_are_slow_to_answer_are_not_counted_as_lost(directory):
    before = set(threading.enumerate())
    facts = gather(directory, processes(), (), deadline_s=0)
    # An abandoned inspection would fail in a later test, when the directory has been removed.
    until(lambda: set(threading.enumerate()) <= before, "the inspections have ended")
    assert (facts.copies, len(facts.disks) + len(facts.unknown)) == ((), 3)


@pytest.mark.long
def test_a_ring_that_one_node_lacks_is_said(directory):
    other = directory.root / "other"
    other.mkdir()
    for path in directory.etc.glob("*"):
        if path.is_file() and path.name != "object.ring.gz":
            os.link(path, other / path.name)
    for kind in ("account", "container", "object"):
        conf = directory.server_conf("n3", kind)
        conf.write_text(
            "\n".join(
                f"swift_dir = {other}" if line.startswith("swift_dir") else line
                for line in conf.read_text().splitlines()
            )
        )
    assert {(reason.what, reason.node) for reason in health_problems(gathered(directory), NOW_S)} >= {("ring", "n3")}


def test_the_last_replication_is_read_from_the_recon_cache(directory):
    recon.merge(recon.recon_file(directory.cache("n1"), "object"), {"replication_last": NOW_S - 3 * 86_400})
    recon.merge(recon.recon_file(directory.cache("n2"), "object"), {"replication_last": "soon"})
    assert [(fact.node, fact.kind) for fact in gathered(directory).replication] == [("n1", "object")]
    assert whats(gathered(directory)) == {"replication"}


def test_a_configuration_that_is_wrong_is_a_reason_and_no_end(directory):
    conf = directory.server_conf("n1", "object")
    text = conf.read_text()
    conf.write_text(re.sub(r"(?m)^mount_check = .*$", "mount_check = perhaps", text))
    assert "perhaps" in gathered(directory).unknown[0][1]
    conf.write_text("x" + text)
    assert str(conf) in gathered(directory).unknown[0][1]


@pytest.mark.long
def test_looking_loads_no_code_of_servers_and_no_hub(directory):
    """What made status slow: every module that the files name, and what nodes of several machines say to each other."""
    code = (
        "import pathlib, sys; from objstore.cli.cluster import status;"
        "from objstore.cluster.directory import ClusterDirectory;"
        "found = status.cluster_report(ClusterDirectory(pathlib.Path(sys.argv[1])), {'processes': []});"
        "assert found['consistency'], found;"
        "heavy = ('eventlet', 'objstore.object', 'objstore.proxy', 'objstore.cluster.agent.service');"
        "print(*{name for name in sys.modules if name.startswith(heavy)})"
    )
    found = subprocess.run([sys.executable, "-c", code, directory.root], capture_output=True, text=True, check=True)
    assert found.stdout.split() == []


@pytest.mark.parametrize(
    "row",
    [
        {},
        {"counts": 7},
        {"started": "x", "interval": None, "failures": True},
        {"failures": float("inf"), "started": float("nan")},
    ],
    ids=["none", "counts", "types", "not finite"],
)
def test_an_entry_of_another_version_is_taken_as_far_as_it_goes(row):
    fact = daemon_snapshot({"node": "n1", "daemon": "x", **row}, {1})
    assert (fact.started_s, fact.lasting, fact.is_current) == (None, None, False)


def test_handoffs_that_stayed_are_counted():
    row = {"pid": 1, "counts": {"handoffs": 5, "partitions_removed": 3}}
    assert daemon_snapshot(row, {1}).handoffs == 2


def pending(device, suffix, name):
    path = device / suffix / name[29:32] / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch()


def test_rows_that_wait_are_counted_with_the_age_of_the_oldest(tmp_path):
    pending(tmp_path, "async_pending", "a" * 32 + "-1700000000.00000")
    pending(tmp_path, "async_pending-1", "b" * 32 + "-1600000000.00000")
    pending(tmp_path, "async_pending-1", "c" * 32 + "-strange")
    (tmp_path / "async_pending" / "file").touch()
    assert count_async_pendings(tmp_path) == (3, False, 1_600_000_000.0)
    assert count_async_pendings(tmp_path, bound=2)[:2] == (2, True)


def test_what_a_disk_says_of_itself(tmp_path):
    device = tmp_path / "d1"
    (device / "quarantined" / "objects-1" / "x").mkdir(parents=True)
    (device / "quarantined" / "containers" / "y").mkdir(parents=True)
    for name in ("accounts/3", "containers/3", "objects/17", "objects-1/18", "objects/strange", "tmp/7"):
        (device / name).mkdir(parents=True)
    fact = inspect_drive("n1", device, mount_check=False)
    assert (fact.problem, fact.quarantined, fact.pending, fact.partitions) == ("", 2, 0, 4)
    assert fact.size >= fact.avail > 0
    assert "nothing is mounted at" in inspect_drive("n1", device, mount_check=True).problem
    assert inspect_drive("n1", tmp_path / "d2", mount_check=False).problem.startswith("missing")


def test_many_reasons_are_cut_with_a_hint():
    found = [HealthProblem(ClusterHealth.DEGRADED, "disk", "n1", f"d{index}") for index in range(40)]
    lines = [headline({"verdict": ClusterHealth.DEGRADED.value}), *_reason_lines(found)]
    assert (lines[0], lines[-1]) == (
        "Health: DEGRADED. No data is known to be at risk.",
        "  … and 10 more; --json lists them all",
    )


def test_the_exit_code_is_that_of_the_verdict():
    assert [EXIT_CODES[each] for each in (ClusterHealth.OK, ClusterHealth.DEGRADED, ClusterHealth.DATA_AT_RISK)] == [
        0,
        3,
        1,
    ]


def test_watching_ends_with_ctrl_c_and_the_last_exit_code():
    codes = iter([0, 3])
    pauses = iter([None])

    def pause():
        if next(pauses, "over") == "over":
            raise KeyboardInterrupt

    assert watch(lambda: next(codes), pause) == 3


def test_a_daemon_s_row_says_what_its_last_pass_did():
    """The reaper and the reconciler say it nowhere else."""
    row = {
        "daemon": "account-reaper",
        "counts": {"objects_deleted": 5, "containers_remaining": 1, "failures": 1, "x": 0},
    }
    assert format_daemon_row(row, 0.0)["counts"] == ["containers_remaining=1", "objects_deleted=5"]
    assert format_daemon_row({"state": "waiting", "resting_until": 5.0}, 0.0)["state"] == "resting"
    assert format_daemon_row({"daemon": "of another version", "counts": 3}, 0.0)["counts"] == []


@pytest.mark.sampled
@pytest.mark.parametrize(
    ("age_h", "fault", "expected"),
    [
        (72, "drive", ["objstore drive remove --cluster DIR n2 d1 --lost"]),
        (72, "node", ["objstore node remove --cluster DIR n2 --lost"]),
        (72, "remote drive", ["objstore drive remove --cluster DIR far d7 --lost"]),
        (72, "remote node", ["objstore node remove --cluster DIR far --lost"]),
        (72, "none", []),
        (3, "drive", []),
    ],
)
def test_the_drive_or_node_that_suspends_reclaiming_is_named(directory, age_h, fault, expected):
    for node, hours in (("n1", age_h), ("n2", 100)):
        recon.merge(recon.recon_file(directory.cache(node), "object"), {recon.RECLAIM_HORIZON: NOW_S - hours * 3600})
    if fault == "drive":
        (directory.nodes / "n2" / "d1").rmdir()
    others = {
        "remote drive": OtherNodes({"far": {}}, count=1, unavailable={"far": ("d7",)}),
        "remote node": OtherNodes(unknown=(("far", "far: its agent does not respond"),), count=1),
    }
    facts = gathered(directory, *(["n2"] if fault == "node" else []))
    facts = replace(facts, others=others.get(fault, facts.others))
    problems = health_problems(facts, NOW_S)
    shown = [problems[index] for index in cause_indexes(problems) if problems[index].what.startswith("reclaim")]
    assert [step_for(problem, "DIR").partition(": ")[2] for problem in shown] == expected
    assert all("no node reclaims deletions" in each.text and "3 days ago" in each.text for each in shown)


def fill(drive, count=EMPTY_BESIDE):
    format_mark.mark(Fs(), drive)
    for partition in range(count):
        (drive / "containers" / str(partition)).mkdir(parents=True)


def test_the_own_drives_of_an_unused_policy_are_not_suspected_of_a_wrong_mount(directory):
    assert objstore("policy", "add", directory.root, "cold:3", "--own-drives", "h1", "--yes")[0] == 0
    for node in directory.node_names():
        (directory.nodes / node / "h1").mkdir(exist_ok=True)
        fill(directory.nodes / node / "d1")
    assert whats(gathered(directory)) == set()
    fill(directory.nodes / "n1" / "h1")
    empty = [each.text.split()[1] for each in health_problems(gathered(directory), NOW_S) if each.what == "empty"]
    assert empty == ["n2/h1", "n3/h1"]


def test_a_failed_pass_from_before_a_drive_was_replaced_is_not_reported(directory):
    failed = {"pid": 1, "node": "n1", "daemon": "object-auditor", "is_complete": False}
    labels = directory.nodes / "n2" / "d1" / drive_label.DIRECTORY
    labels.mkdir(exist_ok=True)
    replaced_s = max(path.stat().st_mtime for path in directory.nodes.glob(f"*/d1/{labels.name}"))
    for started_s, expected in (replaced_s - 60, set()), (replaced_s + 60, {"pass-failed"}):
        times = {"started": started_s, "elapsed": 1, "lasting": {"first_s": started_s - 30, "last_s": started_s}}
        facts = gathered(directory, daemons=[failed | times | {"state": "waiting", "resting_until": NOW_S}])
        assert whats(facts) == expected


@pytest.mark.parametrize(
    ("role", "state", "advice"),
    [("daemons", "starting", []), ("daemons", "waiting", ["See"]), ("agent", "starting", ["Wait"])],
)
def test_only_a_process_that_has_died_is_said_to_exit(directory, role, state, advice):
    facts = gather(directory, [*processes(), {"role": role, "node": "n1", "state": state}], (), deadline_s=60)
    steps = [step_for(each, "DIR") for each in health_problems(facts, NOW_S) if each.what == "process"]
    assert [step.split()[0] for step in steps] == advice


@pytest.mark.long
def test_a_stale_replica_and_a_stopped_node_together_are_an_outage(directory):
    mark_stale(Fs(), directory.nodes / "n2" / "d1")
    states = [request_impact((), gathered(directory, *held).copies).state for held in ((), ("n2",), ("n3",))]
    assert states == ["served", "served", "failing"]


@pytest.mark.parametrize(("idle_s", "code"), [(3600, 0), (0, 3)], ids=["asleep", "awake"])
def test_a_silent_drive_is_a_problem_only_if_it_was_awake(directory, monkeypatch, idle_s, code):
    def without_n2(calls, _):
        return {path: call() for path, call in calls.items() if "/n2/" not in path}

    stamp = directory.cache("n2") / wake_stamps.of_drive("d1")
    wake_stamps.touch(stamp.parent, stamp.name)
    os.utime(stamp, (time.time() - idle_s,) * 2)
    monkeypatch.setattr(collect, "call_on_drives", without_n2)
    facts = gathered(directory)
    reasons = [each for each in health_problems(facts, NOW_S) if each.what in whats(facts)]
    status = Status({"processes": processes()}, [], facts, reasons)
    assert EXIT_CODES[status.verdict] == code
    assert inventory(directory, status)[2] == (
        "Drives:   2 of 2 available; the totals leave out 1 that may be spinning up"
    )


def inventory(directory, status):
    return inventory_lines(merge_reports(directory, node_report(directory, status), NodeResponses()))


def test_drives_that_have_not_responded_have_no_capacity_of_zero(directory):
    status = Status({"processes": processes()}, [], ClusterSnapshot(uninspected=("n1",)), [])
    capacity, _, drives = inventory(directory, status)
    assert capacity.startswith("Capacity: unknown") and drives == "Drives:   none has responded"


def test_a_log_that_awaits_recovery_after_a_power_cut_is_no_failed_drive(directory):
    """The head of a log is seldom synced, so a new store's can be empty."""
    for partition in range(EMPTY_BESIDE):
        (directory.nodes / "n1/d1/objects" / str(partition)).mkdir(parents=True)
    log = Path(DriveDirectories(str(directory.nodes / "n2/d1")).packed(0))
    log.mkdir(parents=True)
    (log / HEAD).touch()
    found = [each.text for each in health_problems(gathered(directory), NOW_S) if each.node == "n2"]
    assert not [text for text in found if "unreadable" in text or "empty" in text]


@pytest.mark.parametrize(("uptime_s", "expected"), [(5, []), (9999, ["overdue"])])
def test_a_report_from_before_a_reboot_is_ignored_although_its_pid_is_in_use(directory, uptime_s, expected):
    entry = {"pid": 1, "state": "waiting", "started": time.time() - 7200, "elapsed": 1.0, "interval": 30}
    directory.cache("n1").mkdir(parents=True, exist_ok=True)
    recon.merge(recon.recon_file(directory.cache("n1"), recon.DAEMONS), {"object-updater": entry})
    status = cluster_status(directory, {"processes": processes(), "started_s": time.time() - uptime_s}, probed="none")
    assert [each.what for each in status.reasons if each.what == "overdue"] == expected
