"""Records leave at once if no round is in progress, and otherwise together with all that have waited for it."""

import pytest

from objstore.http.client import round_pacer
from objstore.http.client.round_pacer import RoundPacer
from objstore.runtime import green
from tests.support.storage_nodes import eventually


class Source:
    """A channel with one lane. `batches` has the number of records in each flush."""

    def __init__(self, pacer):
        self.pacer, self.waiting, self.batches = pacer, 0, []

    def submit(self):
        self.waiting += 1
        self.pacer.note_waiting(self)

    def flush(self):
        self.batches.append(self.waiting)
        self.waiting = 0
        return [self]


def turn():
    for _ in range(10):
        green.sleep(0)


@pytest.fixture
def sources(monkeypatch):
    monkeypatch.setattr(round_pacer, "ROUND_S", 3600.0)
    pacer = RoundPacer()
    return [Source(pacer) for _ in range(3)]


def test_a_lone_record_needs_no_timer(sources):
    sources[0].submit()
    turn()
    assert sources[0].batches == [1]


def test_records_wait_for_all_batches_of_the_round_in_progress(sources):
    first, second, third = sources
    first.submit()
    second.submit()
    turn()
    for lane in (first, second):
        third.submit()
        turn()
        assert third.batches == []
        third.pacer.note_done(lane)
    turn()
    assert third.batches == [2]


def test_a_batch_without_results_delays_only_one_round(sources, monkeypatch):
    hung, other, _ = sources
    monkeypatch.setattr(round_pacer, "ROUND_S", 0.0)
    hung.submit()
    turn()
    monkeypatch.setattr(round_pacer, "ROUND_S", 3600.0)
    for _ in range(2):
        other.submit()
        turn()
        other.pacer.note_done(other)
    assert other.batches == [1, 1]


def test_a_round_does_not_wait_long_for_its_slowest_batch(sources):
    first, second, _ = sources
    for source in sources:
        source.submit()
    turn()
    first.pacer.note_done(first)
    first.submit()
    first.pacer.note_done(second)
    eventually(lambda: first.batches == [1, 1], "the next round has begun")


def test_a_steady_stream_of_records_does_not_postpone_a_round(sources):
    for _ in range(10):
        sources[0].submit()
        green.sleep(0)
    assert sources[0].batches
