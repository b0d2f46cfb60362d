"""object/handlers/ssync_pace.py: the share of a drive's time that incoming replication gets."""

import pytest

from objstore.object.handlers.ssync_pace import PAUSE_MAX_S, ReceivingPace
from tests.support.clock import SimClock


def elapsed_s(is_in_use, sessions, reads, read_s=1 / 64):
    clock = SimClock()
    pace, began_s = ReceivingPace(is_in_use, clock.monotonic, clock.advance), clock.monotonic()
    for _ in range(sessions):
        step = pace.of_session("sdb1")
        for _ in range(reads):
            clock.advance(read_s)
            step()
    return clock.monotonic() - began_s


@pytest.mark.parametrize(("sessions", "reads"), [(1, 640), (640, 1)])
@pytest.mark.parametrize(("used", "expected_s"), [("sdb1", 40), ("sdb2", 10)])
def test_replication_keeps_a_quarter_of_the_time_in_which_clients_use_its_drive(sessions, reads, used, expected_s):
    assert elapsed_s(used.__eq__, sessions, reads) == pytest.approx(expected_s, abs=0.5)


def test_a_slow_step_causes_no_pause_in_which_the_sender_would_time_out():
    assert elapsed_s(lambda device: True, 1, 1, 10.0) == pytest.approx(10 + PAUSE_MAX_S)
