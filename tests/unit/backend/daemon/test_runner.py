import errno
import itertools
import logging
import threading
from types import SimpleNamespace

import pytest

from objstore.backend.daemon import recon
from objstore.backend.daemon import runner as runner_module
from objstore.backend.daemon.activity import NodeActivity
from objstore.backend.daemon.backlog import Backlog
from objstore.backend.daemon.interleave import interleaved
from objstore.backend.daemon.pass_ import EVERY_JOB, EVERYTHING, PassJob, PassScope
from objstore.backend.daemon.runner import BACK_OFF_MAX_S, BACKLOG, PAUSE_MIN_S, Runner, Schedule, pause_s
from objstore.backend.daemon.settings import Rate
from objstore.cluster.health.rules import ClusterSnapshot, health_problems
from objstore.cluster.status.collect import daemon_snapshot
from objstore.runtime import green
from objstore.runtime.clock import SystemClock
from objstore.runtime.telemetry.statsd import Statsd
from tests.support.clock import SimClock
from tests.support.passes import ListedPass, make_runner
from tests.support.statsd import statsd_server
from tests.unit.backend.daemon.test_rest import Waker

PATIENCE_S = 30.0


def jobs(*keys, device="sdb1"):
    return [PassJob(key, device) for key in keys]


def until(condition):
    with green.deadline(PATIENCE_S):
        while not condition():
            green.sleep(0.005)


def test_every_job_is_run_and_counted():
    listed = ListedPass(jobs("a", "b", "c"), lambda job: {"success": 1, "bytes": 10})
    report = make_runner(listed).run_once()
    assert listed.ran == ["a", "b", "c"]
    assert (report.job_count, report.counts, report.is_complete) == (3, {"success": 3, "bytes": 30}, True)
    assert listed.reports == [report]


class FindingPass(ListedPass):
    """Each job but the last finds the next one."""

    def __init__(self, *keys):
        super().__init__(jobs(keys[0]), self._find)
        self._waiting = list(keys[1:])
        self._found = []

    def _find(self, job):
        self._found += jobs(*self._waiting[:1])
        del self._waiting[:1]

    def further_jobs(self):
        while self._found:
            yield self._found.pop()


def test_what_jobs_find_is_run_in_the_same_pass():
    finding = FindingPass("a", "b", "c")
    assert make_runner(finding).run_once().job_count == 3
    assert finding.ran == ["a", "b", "c"]


def test_jobs_are_drawn_in_a_native_thread():
    listed = ListedPass(jobs(*map(str, range(200))))
    make_runner(listed).run_once()
    assert threading.main_thread().ident not in listed.drawn_by


def test_jobs_are_drawn_no_further_ahead_than_the_backlog():
    gate = green.Future()
    listed = ListedPass(jobs(*map(str, range(5000))), lambda job: gate.wait(PATIENCE_S))
    runner = make_runner(listed)
    task = green.spawn(runner.run_once)
    until(lambda: len(listed.drawn_by) > BACKLOG)
    for _ in range(20):
        green.sleep(0.001)
    assert len(listed.drawn_by) <= BACKLOG + 2 * 64 + 2
    gate.set(None)
    assert task.join().job_count == 5000


@pytest.mark.parametrize("concurrency", [1, 4])
def test_no_more_jobs_run_at_once_than_allowed(concurrency):
    listed = ListedPass(jobs(*map(str, range(50))), lambda job: green.sleep(0.001))
    make_runner(listed, concurrency=concurrency).run_once()
    assert listed.running_most == concurrency


def test_a_job_that_raises_is_logged_and_counted_and_the_others_run(caplog):
    def run(job):
        if job.key == "b":
            raise RuntimeError("boom")

    listed = ListedPass(jobs("a", "b", "c"), run)
    report = make_runner(listed).run_once()
    assert listed.ran == ["a", "c"]
    assert (report.counts["failures"], report.is_complete) == (1, False)
    assert "job='b'" in caplog.text and "boom" in caplog.text


def test_a_job_on_a_full_drive_fails_without_a_traceback(caplog):
    def run(job):
        raise OSError(errno.ENOSPC, "No space left on device")

    assert make_runner(ListedPass(jobs("a"), run)).run_once().counts == {"failures": 1}
    assert "No space left" in caplog.text and "Traceback" not in caplog.text


def test_a_pass_that_breaks_while_it_looks_runs_what_it_found(caplog):
    def found():
        yield from jobs("a")
        raise OSError("the disk is gone")

    listed = ListedPass(found)
    report = make_runner(listed).run_once()
    assert listed.ran == ["a"]
    assert not report.is_complete
    assert "the disk is gone" in caplog.text


def test_failures_that_a_job_counts_make_the_pass_incomplete():
    report = make_runner(ListedPass(jobs("a"), lambda job: {"success": 5, "failures": 1})).run_once()
    assert not report.is_complete


def test_a_refusal_by_a_peer_fails_the_pass_although_the_job_has_ignored_it():
    refusals = []
    listed = ListedPass(jobs("a"), lambda job: refusals.extend([job] * (not refusals)) or {"success": 1})
    runner = Runner(listed, Schedule(30.0), SimClock(), refusal_count=refusals.__len__)
    assert [runner.run_once().counts for _ in range(2)] == [{"success": 1, "failures": 1}, {"success": 1}]


def test_the_scope_reaches_the_pass():
    listed = ListedPass()
    make_runner(listed).run_once(PassScope(devices=frozenset({"sdb1"})))
    assert listed.scopes == [PassScope(devices=frozenset({"sdb1"}))]


def test_recon_gets_what_the_pass_says_and_our_own_entry(tmp_path):
    listed = ListedPass(jobs("a"), entries={"object_tester_sweep": 1.5})
    make_runner(listed, tmp_path).run_once()
    assert recon.read(tmp_path / "object.recon") == {"object_tester_sweep": 1.5}
    entry = recon.read(tmp_path / "daemons.recon")["object-tester"]
    assert (entry["state"], entry["jobs"], entry["failures"], entry["passes"]) == ("waiting", 1, 0, 1)


def test_recon_has_the_totals_of_all_passes_whatever_process_did_them(tmp_path):
    for _ in range(2):
        runner = make_runner(ListedPass(jobs("a", "b"), lambda job: {"success": 2}), tmp_path)
        runner.run_once()
    runner.run_once()
    assert recon.read(tmp_path / "daemons.recon")["object-tester"]["totals"] == {"jobs": 6, "success": 12}


def test_a_later_pass_is_said_to_run_once_it_takes_a_while(tmp_path, monkeypatch):
    def state():
        return recon.read(tmp_path / "daemons.recon")["object-tester"]["state"]

    states = []
    works = iter([lambda: None, lambda: states.append(state()), lambda: until(lambda: state() == "running")])
    runner = make_runner(ListedPass(jobs("a"), lambda job: next(works)()), recon_directory=tmp_path)
    for brief_s in (PATIENCE_S, PATIENCE_S, 0.01):
        monkeypatch.setattr(runner_module, "BRIEF_S", brief_s)
        assert runner.run_once().is_complete
    assert states == ["waiting"] and state() == "waiting"


def test_a_report_that_is_written_late_does_not_replace_a_newer_one(tmp_path, monkeypatch):
    change, delayed = recon.change, []

    def delay_first(path, entries_of):
        return change(path, entries_of) if delayed else delayed.append((path, entries_of))

    monkeypatch.setattr(recon, "change", delay_first)
    make_runner(ListedPass(jobs("a"), lambda job: until(lambda: delayed)), tmp_path).run_once()
    change(*delayed[0])
    entry = recon.read(tmp_path / "daemons.recon")["object-tester"]
    assert (entry["state"], entry["passes"], entry["totals"]) == ("waiting", 1, {"jobs": 1, "success": 1})


def test_a_pass_over_a_part_says_nothing_to_recon(tmp_path):
    listed = ListedPass(jobs("a"), entries={"object_tester_sweep": 1.5})
    make_runner(listed, tmp_path).run_once(PassScope(policies=frozenset({1})))
    assert recon.read(tmp_path / "object.recon") == {}


def test_a_recon_directory_that_cannot_be_written_stops_nothing(tmp_path, caplog):
    (tmp_path / "file").write_text("")
    listed = ListedPass(jobs("a"), entries={"x": 1})
    assert make_runner(listed, tmp_path / "file").run_once().is_complete
    assert "cannot write the report" in caplog.text


def test_what_recon_did_not_take_is_told_while_the_next_pass_is_waited_for(tmp_path, monkeypatch, caplog):
    """If another process held the lock too long, a long interval would otherwise hide the pass's report for hours."""
    monkeypatch.setattr(runner_module, "REPORT_RETRY_S", 0.01)
    (tmp_path / "recon").write_text("in the way of the directory")
    listed = ListedPass(jobs("a"), entries={"object_tester_sweep": 1.5})
    runner = make_runner(listed, tmp_path / "recon", interval_s=3600.0)
    monkeypatch.setattr(runner_module, "FIRST_PASS_MAX_S", 0.0)
    task = green.spawn(runner.run_forever)
    # One for each file: both have failed before the way is free.
    until(lambda: listed.reports and caplog.text.count("cannot write the report") == 2)
    (tmp_path / "recon").unlink()
    until(lambda: recon.read(tmp_path / "recon" / "object.recon") == {"object_tester_sweep": 1.5})
    until(lambda: recon.read(tmp_path / "recon" / "daemons.recon").get("object-tester", {}).get("passes") == 1)
    assert caplog.text.count("cannot write the report") == 2, "attempts after the first are not complained of"
    runner.stop()
    with green.deadline(PATIENCE_S):
        task.join()


def test_the_attempt_after_a_failed_pass_wakes_an_idle_cluster():
    listed, wakes = ListedPass(jobs("a"), lambda job: {"failures": 1}), []
    listed.rest_rule, runner = EVERY_JOB, make_runner(listed)
    idle = SimpleNamespace(is_idle=True, subscribe=id, note_work=int, wake=lambda: wakes.append(len(listed.reports)))
    task = green.spawn(runner.run_forever, EVERYTHING, idle)
    until(lambda: wakes)
    runner.stop()
    task.join()
    assert wakes[0] == 1


def test_it_goes_round_until_it_is_stopped():
    listed = ListedPass(jobs("a"))
    runner = make_runner(listed)
    task = green.spawn(runner.run_forever)
    until(lambda: len(listed.reports) >= 3)
    runner.stop()
    with green.deadline(PATIENCE_S):
        task.join()


def test_stopping_wakes_it_out_of_its_interval():
    listed = ListedPass()
    runner = make_runner(listed, interval_s=3600.0)
    task = green.spawn(runner.run_forever)
    green.sleep(0)
    runner.stop()
    with green.deadline(PATIENCE_S):
        task.join()
    assert listed.scopes == []


def test_stopping_cuts_off_a_job_that_does_not_end():
    never = green.Future()
    listed = ListedPass(jobs("a", "b"), lambda job: never.wait())
    runner = make_runner(listed)
    task = green.spawn(runner.run_forever)
    until(lambda: listed.running_most == 1)
    runner.stop()
    with green.deadline(PATIENCE_S):
        task.join()
    assert listed.ran == []


def test_stopping_lets_a_job_that_is_nearly_done_end():
    listed = ListedPass(jobs("a", "b", "c"), lambda job: green.sleep(0.05))
    # A clock that stands still: the moment never ends, however busy the machine is.
    runner = make_runner(listed, clock=SimClock())
    green.spawn(runner.run_forever)
    until(lambda: listed.running_most == 1)
    runner.stop()
    assert listed.ran == ["a"]


def test_a_rate_of_jobs_is_kept():
    clock = SystemClock()
    listed = ListedPass(jobs(*map(str, range(100))))
    started = clock.monotonic()
    make_runner(listed, rate=Rate(100.0)).run_once()
    # Half a second's worth goes at once; before the last one goes, the 49 after those have had their time.
    assert clock.monotonic() - started >= 0.49
    assert len(listed.ran) == 100


def test_a_daemon_keeps_to_its_share_of_the_processor():
    listed = ListedPass(jobs("a", "b"))
    runner = make_runner(listed, cpu_percent=1.0, cpu_s=itertools.count(0, 10).__next__)
    task = green.spawn(runner.run_forever)
    until(lambda: listed.ran)
    for _ in range(20):
        green.sleep(0.001)
    assert listed.ran == ["a"]
    runner.stop()
    task.join()


def test_a_single_pass_takes_all_the_time_it_needs():
    listed = ListedPass(jobs("a", "b"))
    make_runner(listed, cpu_percent=1.0, cpu_s=itertools.count(0, 10).__next__).run_once()
    assert listed.ran == ["a", "b"]


def test_a_rate_may_count_what_jobs_did():
    clock = SystemClock()
    listed = ListedPass(jobs("a", "b", "c"), lambda job: {"rows": 200})
    started = clock.monotonic()
    make_runner(listed, rate=Rate(500.0, "rows")).run_once()
    # 400 rows have gone before the last job's turn comes.
    assert clock.monotonic() - started >= 0.3
    assert listed.ran == ["a", "b", "c"]


@pytest.mark.parametrize(
    ("interval_s", "elapsed_s", "failed", "expected"),
    [
        (30, 0, 0, 30),
        (30, 10, 0, 20),
        (30, 100, 0, PAUSE_MIN_S),
        (30, 0, 1, 60),
        (30, 0, 3, 240),
        (30, 0, 50, BACK_OFF_MAX_S),
        (0, 0, 1, 2),
        (3600, 0, 5, 3600),
    ],
)
def test_the_pause_is_the_rest_of_the_interval_and_grows_after_failures(interval_s, elapsed_s, failed, expected):
    assert pause_s(interval_s, elapsed_s, failed, 1.0) == pytest.approx(expected)


def test_passes_that_fail_wholly_are_tried_later_and_later():
    listed = ListedPass(jobs("a"), lambda job: {"failures": 1})
    runner = make_runner(listed)
    runner.run_once()
    runner.run_once()
    assert runner.failed_in_a_row == 2
    listed = ListedPass(jobs("a", "b"), lambda job: {"failures": 1} if job.key == "a" else {"success": 1})
    runner = make_runner(listed)
    runner.run_once()
    assert runner.failed_in_a_row == 0


def test_an_idle_pass_is_no_news(caplog):
    with caplog.at_level(logging.INFO):
        make_runner(ListedPass()).run_once(EVERYTHING)
    assert caplog.text == ""


def test_the_backlog_gives_work_to_every_device():
    backlog = Backlog(100)
    for job in [*jobs("a1", "a2", "a3"), *jobs("b1", device="sdb2"), *jobs("c1", device="sdb3")]:
        backlog.put(job)
    backlog.close()
    taken = [backlog.take() for _ in range(4)]
    assert [job.key for job in taken] == ["a1", "b1", "c1", "a2"]
    backlog.done(taken[0])
    assert backlog.take().key == "a3"
    assert backlog.take() is None and backlog.take() is None


def test_interleaved_sources_take_turns():
    assert "".join(interleaved(["abc", "", "d", "ef"])) == "adebfc"


def test_every_job_is_told_to_statsd():
    with statsd_server() as server:
        listed = ListedPass(jobs("a", "b"), lambda job: {"success": 2})
        listed.name = "container-updater"
        make_runner(listed, statsd=Statsd("127.0.0.1", server.port)).run_once()
        heard = [server.event(), server.event()]
    assert [event["container-updater.successes"] for event in heard] == ["2|c", "2|c"]
    assert all("container-updater.timing" in event for event in heard)


@pytest.mark.parametrize(("chosen", "expected"), [(min, [0, 10, 90, 90]), (max, [10, 110, 110, 110])])
def test_only_the_first_interval_can_be_much_shorter(monkeypatch, chosen, expected):
    runner, pauses = Runner(ListedPass([]), Schedule(100.0), SimClock(), uniform=chosen), []

    def pause(seconds):
        pauses.append(seconds)
        if len(pauses) == len(expected):
            runner.stop()

    monkeypatch.setattr(runner, "_pause", pause)
    runner.run_forever()
    assert pauses == pytest.approx(expected)


def test_pauses_are_short_until_the_number_of_stale_partitions_has_stopped_changing(monkeypatch):
    clock, pauses, stale = SimClock(), [], iter([0, 9, 9, 9, 9, 5, 5])
    listed = ListedPass(jobs("a"), lambda job: {"without_vote": next(stale)})
    runner = Runner(listed, Schedule(100.0, moves_data=True), clock, uniform=max)

    def pause(seconds):
        pauses.append(seconds)
        clock.advance(40)
        if len(pauses) == 8:
            runner.stop()

    monkeypatch.setattr(runner, "_pause", pause)
    runner.run_forever()
    assert pauses == pytest.approx([10, 110, 5, 5, 110, 110, 5, 5])


@pytest.mark.parametrize("rests", [False, True])
def test_a_new_ring_starts_and_repeats_the_passes_of_a_daemon_that_moves_data(tmp_path, monkeypatch, rests):
    monkeypatch.setattr(runner_module, "FIRST_PASS_MAX_S", 0.0)
    monkeypatch.setattr(runner_module, "_HURRIED_INTERVAL_S", 0.01)
    activity = NodeActivity(Waker(tmp_path / "cache"), tmp_path / "cache", str(tmp_path / "drives"), tmp_path)
    activity.poll()
    schedules = Schedule(300.0, moves_data=True), Schedule(300.0), Schedule(3600.0, moves_data=True)
    passes = [ListedPass(jobs("a")) for _ in schedules]
    for each in passes if rests else ():
        each.rest_rule = EVERY_JOB
    runners = [Runner(*pair, SystemClock(), uniform=max) for pair in zip(passes, schedules, strict=True)]
    tasks = [green.spawn(each.run_forever, EVERYTHING, activity) for each in runners]
    try:
        until(lambda: all(each.reports for each in passes))
        (tmp_path / "object.ring.gz").write_text("new")
        activity.poll()
        until(lambda: len(passes[0].reports) >= 4)
        assert [len(each.reports) for each in passes[1:]] == [1, 1]
    finally:
        for runner, task in zip(runners, tasks, strict=True):
            runner.stop()
            task.join()


def alarms(tmp_path, passes, interval_s=30):
    """Runs passes such as "a B", in which capitals fail and "!" is refused. Returns status's verdict after each."""

    def run(job):
        refusals.extend("!" * ("!" in words))
        return {"failures": 1} if job.key.upper() in words else {"success": 1}

    def is_reported():
        entry = recon.read(recon.recon_file(tmp_path, recon.DAEMONS))[listed.name]
        facts = ClusterSnapshot(daemons=(daemon_snapshot(entry, [entry["pid"]]),))
        return [each.what for each in health_problems(facts, clock.now().seconds)] == ["pass-failed"]

    listed, clock, refusals, found = ListedPass((), run), SimClock(), [], []
    listed.jobs = lambda scope: iter(jobs(*(word.lower() for word in words if word != "!")))
    runner = Runner(listed, Schedule(interval_s, recon_directory=tmp_path), clock, refusal_count=refusals.__len__)
    for words in map(str.split, passes):  # noqa: B007
        runner.run_once()
        found.append(is_reported())
        clock.advance(interval_s)
    return "".join("x" if each else "." for each in found)


@pytest.mark.parametrize(
    ("passes", "interval_s", "expected"),
    [
        (["A b", "a b"], 30, ".."),
        (["A b", "a B", "A b"], 30, "..."),
        (["A b", "A b", "A b", "a b"], 30, ".xx."),
        (["A b"] * 5, 5, "....x"),
        (["A b", "b", "A b", "b"], 30, "..x."),
        (["A", "B", "c"], 30, ".x."),
        ([f"K{number} b" for number in range(10)], 300, ".........x"),
        (["a !", "a"], 30, "x."),
    ],
    ids=["repeated", "others", "keeps failing", "hurried", "backs off", "nothing works", "new keys", "refused"],
)
def test_only_a_failure_that_lasts_raises_the_alarm(tmp_path, passes, interval_s, expected):
    assert alarms(tmp_path, passes, interval_s) == expected


def test_a_running_pass_reports_at_once_that_a_failure_lasts_or_has_ended(tmp_path):
    def run(job):
        seen.append("lasting" in recon.read(recon.recon_file(tmp_path, recon.DAEMONS)).get(listed.name, {}))
        return {"failures": 1} if job.key == "a" and len(seen) < 5 else {"success": 1}

    listed, seen, clock = ListedPass(jobs("a", "b"), run), [], SimClock()
    runner = Runner(listed, Schedule(30, recon_directory=tmp_path), clock)
    for _ in range(3):
        runner.run_once()
        clock.advance(30)
    assert seen == [False, False, False, True, True, False]
