"""Changes in progress, late servers and earlier failures, none of which is a fault by itself."""

import pytest

from objstore.backend.daemon.failure_history import LastingFailures
from objstore.cluster.health.availability import DOWN_AFTER_S, DriveAccess, ProbeResult, late_probes
from objstore.cluster.health.diagnosis import step_for
from objstore.cluster.health.rules import (
    ClusterSnapshot,
    DaemonSnapshot,
    DriveSnapshot,
    RingChange,
    health_problems,
)
from objstore.cluster.state.change_steps import ChangeSteps, steps_of
from objstore.cluster.status.changes import change_row
from objstore.cluster.status.collect import process_snapshots
from objstore.cluster.status.late_probes import FILE_NAME, FORGET_AFTER_S, late_places

NOW_S = 1_000_000
PLACE = ("10.0.0.2", 6200), "d1"
TIMEOUT = ProbeResult(DriveAccess.UNREACHABLE, "no response within 2 s", has_timed_out=True)
RESPONSE, REFUSAL = ProbeResult(DriveAccess.WRITABLE), ProbeResult(DriveAccess.UNREACHABLE, "Connection refused")


def whats(**facts):
    return [problem.what for problem in health_problems(ClusterSnapshot(**facts), NOW_S)]


@pytest.mark.parametrize(
    ("earlier", "is_late"),
    [
        ([], True),
        ([(DOWN_AFTER_S - 1, TIMEOUT)], True),
        ([(DOWN_AFTER_S, TIMEOUT), (10, TIMEOUT)], False),
        ([(60, TIMEOUT), (10, RESPONSE)], True),
        ([(FORGET_AFTER_S + 1, TIMEOUT)], True),
        ([(-60, TIMEOUT)], True),
    ],
    ids=["first", "recent", "lasting", "interrupted", "another incident", "clock set back"],
)
def test_a_timeout_counts_as_down_only_after_the_stated_time(tmp_path, earlier, is_late):
    for age_s, result in earlier:
        late_places(tmp_path, {PLACE: result}, {}, NOW_S - age_s)
    assert late_places(tmp_path, {PLACE: TIMEOUT}, {}, NOW_S) == ({PLACE} if is_late else set())


def test_other_evidence_ends_the_wait(tmp_path):
    assert not late_places(tmp_path, {PLACE: REFUSAL}, {}, NOW_S)
    assert not late_places(tmp_path, {PLACE: TIMEOUT}, {PLACE[0]: DOWN_AFTER_S}, NOW_S)
    assert not late_places(tmp_path / "unwritable", {PLACE: TIMEOUT}, {}, NOW_S)
    late_places(tmp_path, {PLACE: TIMEOUT}, {}, NOW_S, is_final=True)
    assert not late_places(tmp_path, {PLACE: TIMEOUT}, {}, NOW_S)


@pytest.mark.parametrize("content", [b"", b"[1]", b'{"a": 1}', b'{"a": ["x", 2]}', b"\xff"])
def test_a_damaged_record_of_timeouts_is_replaced_and_a_healthy_cluster_has_none(tmp_path, content):
    (tmp_path / FILE_NAME).write_bytes(content)
    assert late_places(tmp_path, {PLACE: TIMEOUT}, {}, NOW_S) == {PLACE}
    late_places(tmp_path, {PLACE: RESPONSE}, {}, NOW_S)
    assert not list(tmp_path.iterdir())


@pytest.mark.parametrize(("coordinator", "names_takeover"), [("n2", True), ("n1", False), ("", False)])
def test_only_a_missing_coordinator_gets_the_advice_to_replace_it(coordinator, names_takeover):
    failures = (*late_probes({PLACE: TIMEOUT}, {PLACE[0]: "n2"}), ("unreachable", "n2", "node n2 is unreachable"))
    problems = health_problems(ClusterSnapshot(probe_failures=failures, coordinator=coordinator), NOW_S)
    assert ["node holder --cluster DIR --lost" in step_for(each, "DIR") for each in problems] == [names_takeover] * 2


@pytest.mark.parametrize(
    ("new", "expected"),
    [
        ({"state": "starting", "restarts": 0}, []),
        ({"state": "starting", "restarts": 1}, ["process"]),
        ({"state": "waiting", "restarts": 0}, ["process"]),
        ({"state": "starting", "restarts": 0, "role": "console"}, ["process"]),
    ],
    ids=["reload", "crash", "back-off", "nothing serves"],
)
def test_a_reload_is_no_problem_while_the_old_process_serves(new, expected):
    old = {"role": "proxy-server", "node": "-", "state": "ready", "restarts": 0}
    assert whats(processes=tuple(process_snapshots([old, old | new]))) == expected


def test_a_change_explains_an_empty_drive_and_waiting_data_but_no_lost_replicas():
    disks = DriveSnapshot("n1", "old", partitions=100), DriveSnapshot("n1", "new")
    daemons = (DaemonSnapshot("n1", "object-replicator", "running", NOW_S, 1, 30, True, handoffs=3),)
    change = RingChange(ChangeSteps())
    assert whats(disks=disks, daemons=daemons) == ["empty", "handoffs"]
    assert whats(disks=disks, daemons=daemons, change=change) == []
    assert whats(disks=disks, daemons=daemons, rings_loaded_s=NOW_S + 1) == ["empty"]
    assert whats(disks=(DriveSnapshot("n1", "emptied", stale_partitions=5),), change=change) == ["votes"]


FIRST = ChangeSteps().followed_by([100, 100, 50], NOW_S - 900)
SECOND = FIRST.followed_by([100, 50], NOW_S - 300)


@pytest.mark.parametrize(
    ("change", "copying_left_s", "text"),
    [
        (RingChange(FIRST), None, "step 1 of 3"),
        (RingChange(FIRST), 300, "step 1 of 3, about 36 min left"),
        (RingChange(SECOND), None, "step 2 of 3, about 10 min left"),
        (RingChange(SECOND), 900, "step 2 of 3, about 26 min left"),
        (RingChange(SECOND, is_paused=True), 900, "step 2 of 3, further steps are paused"),
        (RingChange(ChangeSteps().followed_by([0, 100], NOW_S)), None, "step 1 of 1 has yet to begin"),
        (RingChange(ChangeSteps()), 5, "the data is being rearranged"),
    ],
)
def test_one_figure_covers_all_steps(change, copying_left_s, text):
    assert change_row(change, [{"left_s": copying_left_s}], NOW_S)["text"] == text


@pytest.mark.parametrize(
    "earlier",
    [[], [(70, [4, 190])], [(12, [190, 90])], [(65, [190, 190]), (9, [190, 190])]],
    ids=["first step", "after a small step", "after an interrupted one", "after both"],
)
def test_the_time_left_follows_neither_the_first_rates_nor_an_unusual_step(earlier):
    """Three steps with little data take about three minutes."""
    steps, now_s = ChangeSteps(), NOW_S
    for seconds, moves in earlier:
        steps, now_s = steps.followed_by(moves, now_s), now_s + seconds
    steps = steps.followed_by([190, 190, 190], now_s)
    measured = {3: 0, 10: 200, 20: 2, 40: 90, 60: 0, 70: 0}
    figures = [steps.left_s(left_s, now_s + elapsed_s) for elapsed_s, left_s in measured.items()]
    assert figures[-1] and all(110 <= each <= 200 for each in figures if each is not None), figures


@pytest.mark.parametrize("value", [None, [], {"step": 1}, SECOND._asdict() | {"moves": -1}])
def test_an_invalid_record_of_steps_is_unknown(value):
    assert (steps_of(value), steps_of(SECOND._asdict())) == (ChangeSteps(), SECOND)


@pytest.mark.parametrize(
    ("name", "state", "age_s", "is_reported"),
    [
        ("object-auditor", "waiting", 7200, True),
        ("container-auditor #1", "running", 60, True),
        ("object-auditor", "running", 7200, False),
        ("object-replicator", "running", 7200, True),
    ],
)
def test_a_lasting_failure_of_an_audit_is_reported_for_an_hour_of_the_next_one(name, state, age_s, is_reported):
    lasting = LastingFailures(NOW_S - 99_999, NOW_S - age_s, is_refused=False)
    daemon = DaemonSnapshot("n1", name, state, NOW_S - 86_400, 86_390, 30, False, lasting=lasting)
    assert whats(daemons=(daemon,)) == ["pass-failed"] * is_reported
