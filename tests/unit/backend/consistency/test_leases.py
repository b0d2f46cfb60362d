"""backend/consistency/leases.py: which lessees may still use cached info."""

import pytest

from objstore.backend.consistency import leases
from objstore.backend.consistency.leases import Leases


@pytest.fixture
def now(monkeypatch):
    moment = [1000.0]
    monkeypatch.setattr(leases.time, "monotonic", lambda: moment[0])
    return moment


@pytest.fixture
def table(now):
    made = Leases()
    now[0] += 10
    return made


def test_others_are_waited_for_and_who_asks_is_not(table):
    table.grant("a", 1, 1.0)
    assert [table.left_s("a", holder, 1.0) for holder in (1, 2)] == [0.0, 1.0]
    assert table.left_s("b", 2, 1.0) == 0.0


def test_of_several_lessees_each_waits_for_the_others(table, now):
    table.grant("a", 1, 1.0)
    now[0] += 0.4
    table.grant("a", 2, 1.0)
    assert [table.left_s("a", holder, 1.0) for holder in (1, 2, 3)] == [1.0, 1.0, 1.0]
    now[0] += 1.1
    table.grant("a", 2, 1.0)
    assert [table.left_s("a", holder, 1.0) for holder in (1, 2)] == [1.0, 0.0]


def test_a_lease_on_nothing_is_short_unless_somebody_else_has_a_longer_one(table, now):
    table.grant("a", 1, 1.0)(0.1)
    assert table.left_s("a", 2, 1.0) == pytest.approx(0.1)
    table.grant("a", 3, 1.0)
    table.grant("a", 1, 1.0)(0.1)
    assert table.left_s("a", 2, 1.0) == pytest.approx(1.0)


def test_after_a_start_whoever_had_a_lease_may_have_it_still(now):
    made = Leases()
    now[0] += 0.3
    assert made.left_s("a", 1, 1.0) == pytest.approx(0.7)
