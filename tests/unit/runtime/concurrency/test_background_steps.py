import math

import pytest

from objstore.runtime import green
from objstore.runtime.concurrency import background_steps
from objstore.runtime.concurrency.background_steps import BackgroundSteps, MachineLoad
from objstore.runtime.host.procfs import ProcessorTicks, processor_ticks


@pytest.mark.parametrize(
    ("after", "step_s", "pauses"),
    [((50, 50), 2, []), ((10, 90), 2, [6]), ((0, 0), 2, [6]), ((10, 90), 600, [30]), ((0, 2), 0.01, [])],
    ids=["idle", "busy", "unknown", "very long", "too short to judge"],
)
def test_only_a_busy_machine_causes_a_pause_before_the_next_step(monkeypatch, after, step_s, pauses):
    ticks, now, slept, steps = [ProcessorTicks()], [100.0], [], BackgroundSteps()
    monkeypatch.setattr(background_steps, "processor_ticks", lambda: ticks[-1])
    monkeypatch.setattr(green, "monotonic", lambda: now[0])
    monkeypatch.setattr(green, "sleep", slept.append)
    with steps.step("d1"):
        ticks.append(ProcessorTicks(idle=after[0], user=after[1]))
        now[0] += step_s
    with steps.step("d2"):
        assert slept == []
    with steps.step("d1"):
        assert slept == pytest.approx(pauses)


def test_the_share_drops_at_once_and_recovers_gradually(monkeypatch):
    ticks, now = [ProcessorTicks()], [100.0]
    monkeypatch.setattr(background_steps, "processor_ticks", lambda: ticks[0])
    monkeypatch.setattr(green, "monotonic", lambda: now[0])
    load, shares = MachineLoad(), []
    for idle in (50, 0, 50, 50, 0):
        ticks[0], now[0] = ProcessorTicks(idle=ticks[0].idle + idle, user=ticks[0].user + 50), now[0] + 1
        shares.append(load.working_share())
    assert shares == pytest.approx([1, 0.25, 0.35, 0.45, 0.25])


def test_the_ticks_of_this_machine_are_known():
    ticks = processor_ticks()
    assert 0 <= ticks.idle < sum(ticks)


@pytest.mark.parametrize(
    ("floor", "size", "pauses"),
    [(10, 1000, [6]), (10, 50, [3]), (10, 5, []), (10, None, [6]), (math.inf, 1000, []), (math.inf, None, [])],
    ids=["fast", "near the floor", "below it", "unknown size", "repair first", "repair first, unknown size"],
)
def test_a_pause_never_brings_the_rate_below_the_floor(monkeypatch, floor, size, pauses):
    now, slept, steps = [100.0], [], BackgroundSteps(floor)
    monkeypatch.setattr(background_steps, "processor_ticks", ProcessorTicks)
    monkeypatch.setattr(green, "monotonic", lambda: now[0])
    monkeypatch.setattr(green, "sleep", slept.append)
    with steps.step("d1", size):
        now[0] += 2
    with steps.step("d1"):
        assert slept == pytest.approx(pauses)
