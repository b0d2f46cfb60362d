"""A process notices missing time whether or not its wall clock was set, and is checked only then."""

import pytest

from objstore.runtime import green
from objstore.runtime.pauses import TICK_S, PauseGuard


class Process:
    def __init__(self):
        self.now_s, self.check_count, self.result = 1000.0, 0, True
        self.guard = PauseGuard(self.check, lambda: self.now_s)

    def check(self):
        self.check_count += 1
        if isinstance(self.result, Exception):
            raise self.result
        return self.result

    def meet(self, host="a", lead_s=0):
        """Returns the number of checks that the handshake has waited for."""
        before = self.check_count
        self.guard.meet(host, int(self.now_s + lead_s))
        return self.check_count - before


def test_a_running_process_is_never_checked():
    process = Process()
    for _ in range(100):
        process.now_s += TICK_S + 0.3
        process.guard.tick()
        assert process.meet() == process.meet("b", lead_s=-500) == 0


@pytest.mark.parametrize("has_ticked", [False, True])
@pytest.mark.parametrize(("own_jump_s", "lead_s"), [(60, 0), (0, 60), (4, 5)])
def test_a_pause_is_checked_once(own_jump_s, lead_s, has_ticked):
    process = Process()
    process.now_s += own_jump_s
    if has_ticked:
        process.guard.tick()
    assert [process.meet(lead_s=lead_s) for _ in range(3)] == [1, 0, 0]


def test_a_peer_whose_clock_is_behind_reveals_a_pause_too():
    process = Process()
    assert [process.meet(lead_s=lead_s) for lead_s in (-500, -440, -440)] == [0, 1, 0]


def test_a_check_that_fails_or_reaches_no_witness_is_repeated_for_any_peer():
    process = Process()
    process.result = OSError("no space")
    with pytest.raises(OSError, match="no space"):
        process.meet(lead_s=60)
    process.result = False
    assert process.meet("b") == 1
    process.result = True
    assert [process.meet("b"), process.meet("b")] == [1, 0]


def test_waiting_handshakes_share_a_check_without_a_result():
    process = Process()
    process.result = False
    gate = process.guard._lock
    with gate:
        tasks = [green.spawn(process.meet, "a", 60) for _ in range(20)]
        green.sleep(0)
    for task in tasks:
        task.join()
    assert process.check_count == 1
