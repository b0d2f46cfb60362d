"""runtime/clock.py: the writes of one process get unique timestamps."""

from objstore.runtime.clock import UniqueTimestampClock
from tests.support.clock import SimClock


def test_no_two_writes_of_a_process_have_the_same_date():
    clock = SimClock()
    dating = UniqueTimestampClock(clock)
    found = [dating.now() for _ in range(5)]
    assert found == sorted(set(found)) and found[0] == clock.now()
    clock.advance(1)
    assert dating.now() == clock.now()
    clock.advance(-0.5)
    assert dating.now() > clock.now()
    clock.advance(-3600)
    assert dating.now() == clock.now()
