"""A merge in the background delays no write, and loses none."""

import pytest

from objstore.storage.packed import tail
from objstore.storage.packed.index import Index
from tests.support.objects import ts
from tests.support.packed import NOW, address, body_of, index_of, maintain, store

NEARLY_FULL = 12


@pytest.fixture
def merge(engine, monkeypatch):
    """The follow-up of the batch that has nearly filled the tail."""
    monkeypatch.setattr(tail, "RECORDS_MAX", 16)
    for name in range(NEARLY_FULL):
        with engine.batch("sda", 0) as batch:
            batch.delete(address(name), ts(NOW - 1))
        assert (batch.follow_up is None) == (name < NEARLY_FULL - 1)
    return batch.follow_up


def before_next(monkeypatch, method, action):
    plain = getattr(Index, method)

    def interrupted(*arguments):
        monkeypatch.setattr(Index, method, plain)
        action()
        plain(*arguments)

    monkeypatch.setattr(Index, method, interrupted)


@pytest.mark.parametrize("step", ["merge", "shrink_journal"])
def test_writes_during_a_merge_stay_in_the_tail(engine, start, merge, monkeypatch, step):
    other = start()
    before_next(monkeypatch, step, lambda: (store(engine, 0, b"own"), store(other, "new", b"other")))
    merge()
    for each in (engine, other, start()):
        assert (body_of(each, 0), body_of(each, "new")) == (b"own", b"other")
        view = each.drive("sda", 0).log.view()
        assert (len(view.tail.rows), view.sums(0, 0)[0]) == (2, NEARLY_FULL + 1)


def test_the_next_merge_continues_one_that_was_killed_before_it_changed_the_head(engine, merge, monkeypatch, tmp_path):
    def kill():
        raise SystemExit

    index = index_of(tmp_path)
    before_next(monkeypatch, "shrink_journal", kill)
    with pytest.raises(SystemExit):
        merge()
    for name in range(4):
        store(engine, name, b"later")
    view = engine.drive("sda", 0).log.view()
    assert (view.tail.rows, len(view.index.replaced(99))) == ({}, 4)
    maintain(engine)
    assert ([body_of(engine, name) for name in range(5)], index_of(tmp_path)) == ([b"later"] * 4 + [None], index)


def test_a_merge_does_not_disturb_a_rebuild_that_overtakes_it(engine, start, merge, monkeypatch):
    other = start()
    rebuild = other.drive("sda", 0).log.recover
    before_next(monkeypatch, "merge", lambda: (rebuild(must_rebuild=True), store(other, 0, b"new")))
    merge()
    assert (body_of(engine, 0), engine.drive("sda", 0).log.view().sums(0, 0)[0]) == (b"new", NEARLY_FULL)
