import pytest

from objstore.runtime import green
from objstore.runtime.concurrency import background_steps
from objstore.runtime.concurrency.background_steps import BackgroundSteps, processor_ticks


@pytest.mark.parametrize(
    ("after", "step_s", "pauses"),
    [((50, 100), 2, []), ((10, 100), 2, [3]), ((0, 0), 2, [3]), ((10, 100), 600, [30])],
    ids=["idle", "busy", "unknown", "very long"],
)
def test_only_a_busy_machine_causes_a_pause_before_the_next_step(monkeypatch, after, step_s, pauses):
    ticks, now, slept, steps = [(0, 0)], [100.0], [], BackgroundSteps()
    monkeypatch.setattr(background_steps, "processor_ticks", lambda: ticks[-1])
    monkeypatch.setattr(green, "monotonic", lambda: now[0])
    monkeypatch.setattr(green, "sleep", slept.append)
    with steps.step():
        ticks.append(after)
        now[0] += step_s
    assert slept == []
    with steps.step():
        assert slept == pytest.approx(pauses)


def test_the_ticks_of_this_machine_are_known():
    idle, total = processor_ticks()
    assert 0 <= idle < total
