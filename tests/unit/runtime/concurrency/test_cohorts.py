import pytest

from objstore.runtime import green
from objstore.runtime.concurrency import cohorts


def run_together(*functions):
    tasks = [green.spawn(function) for function in functions]
    with green.deadline(30):
        for task in tasks:
            task.join()


def member(log, name, between=cohorts.next_stage):
    def run():
        cohorts.join()
        log.append(f"{name}1")
        between()
        log.append(f"{name}2")
        cohorts.next_stage()
        log.append(f"{name}3")

    return run


def test_members_complete_each_stage_before_any_begins_the_next():
    log = []
    run_together(*(member(log, name) for name in "abc"))
    assert " ".join(log) == "a1 b1 c1 a2 b2 c2 a3 b3 c3"


def test_a_member_that_waits_does_not_hold_up_the_others():
    log = []
    run_together(member(log, "a", lambda: green.sleep(0)), member(log, "b"), member(log, "c"))
    assert " ".join(log) == "a1 b1 c1 b2 c2 b3 c3 a2 a3"


def test_members_that_wake_together_rejoin():
    log = []
    run_together(*(member(log, name, lambda: (green.sleep(0), cohorts.rejoin())) for name in "ab"))
    assert " ".join(log) == "a1 b1 a2 b2 a3 b3"


@pytest.mark.parametrize(("names", "call"), [("a", cohorts.rejoin), ("ab", cohorts.next_stage)])
def test_the_event_loop_does_not_run_between_stages_or_for_a_lone_member(names, call):
    log = []

    def between():
        green.call_soon(lambda: log.append("loop"))
        call()

    run_together(*(member(log, name, between) for name in names))
    green.sleep(0)
    assert log.index("loop") == 3 * len(names)


def test_members_that_keep_joining_do_not_starve_timers():
    fired = []

    def busy():
        cohorts.join()
        green.call_after(0, lambda: fired.append(True))
        for _ in range(3):
            cohorts.join()
            cohorts.next_stage()
        assert fired

    run_together(busy, busy)


def test_a_burst_forms_several_cohorts(monkeypatch):
    monkeypatch.setattr(cohorts, "MEMBERS_MAX", 2)
    log = []
    run_together(*(member(log, name) for name in "abc"))
    assert " ".join(log) == "a1 b1 a2 b2 a3 b3 c1 c2 c3"


def test_a_member_that_fails_does_not_strand_the_others():
    log = []
    failing = green.spawn(member(log, "a", lambda: 1 / 0))
    run_together(member(log, "b"), member(log, "c"))
    assert " ".join(log) == "a1 b1 c1 b2 c2 b3 c3"
    with pytest.raises(ZeroDivisionError):
        failing.join()


@pytest.mark.parametrize("order", [1, -1], ids=["between stages", "before its first stage"])
def test_an_interrupted_member_is_not_woken_from_its_next_wait(order):
    log, released = [], green.Future()

    def victim():
        try:
            member(log, "a")()
        except green.GreenletExit:
            log.append(released.wait())

    killer = member(log, "b", lambda: interrupted.kill())
    interrupted, killing = [green.spawn(each) for each in (victim, killer)[::order]][::order]
    killing.join()
    released.set("released")
    interrupted.join()
    assert log[-4:] == ["b1", "b2", "b3", "released"]


def test_the_calls_do_nothing_with_another_hub(monkeypatch):
    monkeypatch.setattr(green, "own_hub", lambda: None)
    log = []
    run_together(member(log, "a"), member(log, "b"))
    assert " ".join(log) == "a1 a2 a3 b1 b2 b3"
