"""The pauses of writers that compete for promises."""

import random

import pytest

from objstore.proxy.server.consistency.backoff import PAUSE_S_MAX, backoff_s


@pytest.fixture(autouse=True)
def longest_pause(monkeypatch):
    monkeypatch.setattr(random, "uniform", max)


def test_the_pause_doubles_up_to_a_limit():
    assert [backoff_s(count, 0.001) for count in range(6)] == [0.02, 0.04, 0.08, 0.16, 0.32, 0.32]


def test_slow_rounds_get_longer_pauses():
    assert [backoff_s(count, 0.25) for count in range(5)] == [0.25, 0.5, 1.0, 2.0, 4.0]


def test_a_round_that_has_timed_out_gets_a_bounded_pause():
    assert backoff_s(100, 2.5) == PAUSE_S_MAX
