"""runtime/host/thread_speed.py: the speed that follows from the scheduler's counters."""

import pytest

from objstore.runtime.host import thread_speed as module
from objstore.runtime.host.thread_speed import SLOWDOWN_MAX, scheduler_counters, thread_speed


@pytest.fixture
def speed_after(monkeypatch):
    """Returns a function that lets tenths of a second pass, each with these milliseconds of running and of waiting."""
    state = [0.0, 0, 0]
    monkeypatch.setattr(module, "_samples", module._Samples())
    monkeypatch.setattr(module, "monotonic", lambda: state[0])
    monkeypatch.setattr(module, "scheduler_counters", lambda: (state[1], state[2]))

    def after(tenths, ran_ms, waited_ms):
        for _ in range(tenths):
            state[:] = state[0] + 0.1, state[1] + int(ran_ms * 1e6), state[2] + int(waited_ms * 1e6)
            speed = thread_speed()
        return speed

    return after


@pytest.mark.parametrize(
    ("ran_ms", "waited_ms", "speed"),
    [(0.05, 0.2, 1), (60, 40, 1), (10, 90, 1 / 9), (0.05, 20, 1 / 10), (0.05, 99, 1 / SLOWDOWN_MAX)],
    ids=["idle", "busy by itself", "starved while it works", "starved while it waits", "bounded"],
)
def test_the_speed_is_the_ratio_of_running_to_waiting_for_a_processor(speed_after, ran_ms, waited_ms, speed):
    assert speed_after(100, ran_ms, waited_ms) == pytest.approx(speed)


def test_one_lucky_wakeup_does_not_end_a_slowdown(speed_after):
    speed_after(20, 0.05, 30)
    assert speed_after(1, 0.05, 0) < 0.1


def test_the_full_speed_returns_within_two_seconds(speed_after):
    speed_after(20, 0.05, 99)
    assert speed_after(20, 0.05, 0) == 1


def test_the_speed_is_one_if_the_kernel_has_no_counters(speed_after, monkeypatch):
    monkeypatch.setattr(module, "scheduler_counters", lambda: None)
    assert speed_after(5, 1, 99) == 1


def test_the_kernels_counters_never_decrease():
    if (before := scheduler_counters()) is None:
        pytest.skip("this kernel has no schedstat")
    assert all(new >= old for old, new in zip(before, scheduler_counters(), strict=True))
