import math
import os

import pytest

from objstore.backend.daemon.activity import ACTIVE_S, NodeActivity
from objstore.backend.daemon.audit_record import DAY_S
from objstore.backend.daemon.pace import DueTime
from objstore.backend.daemon.pass_ import PassJob, PassReport, RestRule, all_but, any_of
from objstore.backend.daemon.rest import PassRest
from objstore.runtime.disk import wake_stamps
from tests.support.clock import SimClock

HOUR_S = 3600.0


class Waker:
    """Leaves a stamp for each round, as the node's servers would."""

    def __init__(self, cache):
        self.cache, self.rounds, self.waits, self.addresses = cache, 0, 0, ["server"]

    def servers(self):
        return self.addresses

    def keep_awake(self):
        self.rounds += 1
        wake_stamps.touch(self.cache, wake_stamps.ACTIVITY)
        os.utime(self.cache / wake_stamps.ACTIVITY, (self.rounds, self.rounds))

    def wake(self):
        self.waits += 1
        self.keep_awake()


class Node:
    """A node at noon, whose cluster has just been used."""

    def __init__(self, folder, interval_s=30.0, *, is_periodic=False, due_in_s=math.inf):
        self.clock, self.waker, self.folder = SimClock(), Waker(folder / "cache"), folder
        self.clock.advance(DAY_S - self.clock.now().seconds % DAY_S + 12 * HOUR_S)
        self.noon_s, self.interval_s = self.clock.now().seconds, interval_s
        (folder / "drives/d1/objects").mkdir(parents=True)
        self.activity = NodeActivity(self.waker, folder / "cache", f"{folder}/drives", folder, self.clock.monotonic)
        self.activity.poll()
        self.activity.poll()
        self.rest_rule, self.due_s = RestRule(all_but("unchanged"), is_periodic), self.noon_s + due_in_s
        self.rest = PassRest(self, self.activity, interval_s, self.clock)
        self.requests_at, self.announced = [], []

    @property
    def elapsed_s(self):
        return round(self.clock.now().seconds - self.noon_s)

    def next_due_s(self, report):
        return self.due_s if self.due_s > report.started_s else math.inf

    def pause(self, seconds):
        self.clock.advance(min([seconds, *(each - self.elapsed_s for each in self.requests_at[:1])]))
        if self.requests_at and self.elapsed_s >= self.requests_at[0]:
            del self.requests_at[0]
            self.activity.note_work()
        return True

    def passes(self, count):
        """Returns the seconds after noon at which the next passes begin."""
        found = []
        for _ in range(count):
            report = PassReport(self.clock.now().seconds, 0.0, 0)
            self.rest.await_next_pass(report, self.interval_s, self.pause, self.announced.append)
            found.append(self.elapsed_s)
        return found

    def job(self, due_in_s, slack_s=2 * DAY_S):
        return PassJob("job", "d1", due=DueTime.now(self.clock).plus(due_in_s)._replace(slack_s=slack_s))


MIDNIGHT = 12 * 3600


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"interval_s": 50.0}, [50, 100, 120, MIDNIGHT, MIDNIGHT + 50, MIDNIGHT + 100, MIDNIGHT + 120, 3 * MIDNIGHT]),
        ({"interval_s": 300.0}, [120, MIDNIGHT]),
        ({"interval_s": 900.0}, [900, MIDNIGHT]),
        ({"interval_s": 1800.0, "is_periodic": True}, [MIDNIGHT, 3 * MIDNIGHT]),
        ({"interval_s": 3 * DAY_S, "is_periodic": True}, [3 * DAY_S]),
        ({"interval_s": 300.0, "due_in_s": 5000.0}, [120, 5000, 5120, MIDNIGHT]),
        ({"interval_s": 100.0, "due_in_s": 130.0}, [100, 120, 220]),
    ],
)
def test_a_daemon_makes_a_last_pass_and_rests_until_it_is_due(tmp_path, options, expected):
    assert Node(tmp_path, **options).passes(len(expected)) == expected


def test_a_request_ends_the_rest_and_the_first_pass_after_a_rest_waits_for_the_drives(tmp_path):
    node = Node(tmp_path, 100.0)
    node.requests_at = [1000]
    assert (node.passes(5), node.waker.waits) == ([100, 120, 1000, 1100, 1120], 1)
    assert (node.passes(1), node.waker.waits) == ([MIDNIGHT], 2)
    assert node.announced == pytest.approx([node.noon_s + MIDNIGHT] * 2)


def test_a_clock_that_is_set_back_delays_the_stretch_by_at_most_a_day(tmp_path):
    node = Node(tmp_path, is_periodic=True)
    node.clock.advance(ACTIVE_S)
    node.rest.await_next_pass(PassReport(node.noon_s + 400 * DAY_S, 0.0, 0), 30.0, node.pause, node.announced.append)
    assert node.elapsed_s == ACTIVE_S + DAY_S


@pytest.mark.parametrize(
    ("test", "counts", "expected"),
    [
        (all_but("unchanged"), {"unchanged": 5, "rows": 0}, False),
        (all_but("unchanged"), {"unchanged": 5, "invented later": 1}, True),
        (any_of("quarantined"), {"passes": 9}, False),
        (any_of("quarantined"), {"quarantined": 1}, True),
        (any_of(), {"failures": 1}, True),
    ],
)
def test_counters_show_work(test, counts, expected):
    assert test(counts) is expected


def test_a_job_with_work_wakes_the_cluster(tmp_path):
    node = Node(tmp_path)
    node.clock.advance(ACTIVE_S)
    rounds = node.waker.rounds
    node.rest.note({"unchanged": 1})
    assert node.activity.is_idle
    node.rest.note({"rows": 1})
    assert not node.activity.is_idle and node.waker.rounds == rounds + 1


def test_an_audit_waits_for_the_stretch_and_then_runs_the_jobs_of_the_day_without_limits(tmp_path):
    node = Node(tmp_path)
    first, second, third = (node.job(hours * HOUR_S) for hours in (1, 35, 37))
    assert node.rest.await_turn(first, node.pause).due == first.due and node.elapsed_s == 0
    node.clock.advance(ACTIVE_S)
    node.rest.await_turn(first, lambda _: node.pause(60.0))
    assert node.elapsed_s == MIDNIGHT
    node.clock.advance(ACTIVE_S)
    assert not node.rest.await_turn(second, node.pause).due.wait_s(node.clock)
    assert node.elapsed_s == MIDNIGHT + ACTIVE_S
    node.rest.await_turn(third, lambda _: node.pause(60.0))
    assert node.elapsed_s == 3 * MIDNIGHT


def test_an_audit_that_would_be_late_does_not_wait_for_the_stretch(tmp_path):
    node = Node(tmp_path)
    job = node.job(HOUR_S, slack_s=HOUR_S)
    node.clock.advance(ACTIVE_S)
    node.rest.await_turn(job, lambda _: node.pause(60.0))
    assert node.elapsed_s == 2 * HOUR_S


@pytest.mark.parametrize(
    "change",
    [
        lambda node: node.waker.keep_awake(),
        lambda node: (node.folder / "object.ring.gz").touch(),
        lambda node: (node.folder / "drives/d1/objects").rmdir(),
        lambda node: (node.folder / "drives/d2").mkdir(),
        lambda node: (node.folder / "cache" / wake_stamps.ACTIVITY).unlink(),
    ],
    ids=["request", "ring", "emptied drive", "new drive", "lost stamp"],
)
def test_a_change_ends_the_idle_time(tmp_path, change):
    node, calls = Node(tmp_path), []
    node.activity.subscribe(lambda: calls.append(1))
    node.clock.advance(ACTIVE_S)
    node.activity.poll()
    assert node.activity.is_idle
    change(node)
    node.activity.poll()
    assert not node.activity.is_idle and calls == [1]


def test_daemons_do_not_rest_unless_they_see_the_stamps_of_their_servers(tmp_path):
    clock = SimClock()
    (tmp_path / "own").mkdir()
    activity = NodeActivity(Waker(tmp_path / "other"), tmp_path / "own", str(tmp_path), tmp_path, clock.monotonic)
    for _ in range(3):
        activity.poll()
        clock.advance(ACTIVE_S)
        assert not activity.is_idle


def test_a_cluster_without_rounds_never_rests(tmp_path):
    node = Node(tmp_path)
    node.waker.addresses = []
    node.activity.poll()
    assert node.passes(6) == [30, 60, 90, 120, 150, 180]
