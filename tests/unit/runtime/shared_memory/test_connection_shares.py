"""Workers divide new connections evenly, but none waits long for a worker that does not accept."""

import pytest

from objstore.runtime.shared_memory.connection_shares import DEFER_S, UNAVAILABLE_S, ConnectionShare, ConnectionShares


def workers(*counts):
    shares = ConnectionShares(len(counts))
    found = [ConnectionShare(shares, index) for index in range(len(counts))]
    for share, count in zip(found, counts, strict=True):
        share.note(count)
    return found


@pytest.mark.parametrize(
    ("counts", "defers"), [((9,), False), ((0, 0), False), ((1, 0), False), ((2, 0), True), ((5, 9, 3), True)]
)
def test_a_worker_defers_to_one_that_has_clearly_fewer_connections(counts, defers):
    assert workers(*counts)[0].should_defer(100.0) is defers


def test_a_worker_keeps_deferring_while_the_other_accepts():
    first, second = workers(9, 0)
    for count in range(1, 9):
        assert first.should_defer(100.0 + count * DEFER_S)
        second.note(count)
    assert not first.should_defer(100.1)


def test_a_worker_that_does_not_accept_delays_one_connection_in_a_while():
    first, _ = workers(9, 0)
    times_s = [100.0, 100.0 + DEFER_S, 100.5, 100.1 + UNAVAILABLE_S]
    assert [first.should_defer(now_s) for now_s in times_s] == [True, False, False, True]
