"""The entries of a key (storage/keys.py), on every engine."""

import pytest

from objstore.core.entries import entry_name
from objstore.core.errors import Conflict, KeyPromised, LostPromise, Promised
from objstore.core.timestamp import ZERO
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.entries import EntryState
from objstore.runtime.checksum import crc32c
from objstore.storage.address import KeyedAddress
from objstore.storage.keys import key_address
from objstore.storage.promises import HELD_S
from tests.support.clock import SimClock
from tests.support.objects import ts
from tests.support.packed import NOW, address, store
from tests.unit.storage.test_engine_contract import ENGINES

NULL = address("o")
T1, T2, T3 = (ts(NOW + seconds) for seconds in (1, 2, 3))


@pytest.fixture
def clock():
    return SimClock(NOW + 100)


@pytest.fixture(params=["packed", "files", "memory"])
def engine(request, tmp_path, clock):
    return ENGINES[request.param](tmp_path, clock)


def entry(at):
    return KeyedAddress(*address(entry_name("o", at)))


def add(engine, at, order=WriteOrder.BY_DATE):
    engine.store(entry(at), b"body", crc32c(b"body"), at, {}, order=order)


def promise(engine, at):
    latest = engine.latest_entry(NULL)
    engine.promise_key(NULL, at, latest.head.settled, latest.live.timestamp or ZERO)


def test_the_latest_entry_is_the_greatest_that_remains(engine):
    store(engine, "o", b"null")
    store(engine, "other", b"of another key", NOW + 9)
    heads = []
    for change in (lambda: None, lambda: add(engine, T1), lambda: engine.delete(entry(T1), T2)):
        change()
        heads.append(engine.latest_entry(NULL).head)
    assert [(each.position, each.is_null) for each in heads] == [
        (ts(NOW).ticks, True), (T1.ticks, False), (ts(NOW).ticks, True),
    ]  # fmt: skip
    assert heads[0] != heads[2]


def test_a_page_has_the_entries_below_an_id(engine):
    for at in (T1, T2, T3):
        add(engine, at)
    engine.delete(entry(T1), ts(NOW + 4))
    assert engine.entry_page(NULL, T3).states == {T2.ticks: EntryState.COMMITTED, T1.ticks: EntryState.REMOVED}


def test_a_new_entry_must_follow_all_others(engine):
    add(engine, T2)
    with pytest.raises(Conflict):
        add(engine, T1)


def test_a_promise_admits_its_entry_once_and_excludes_others(engine):
    add(engine, T1)
    with pytest.raises(LostPromise):
        add(engine, T2, WriteOrder.PROMISED)
    promise(engine, T2)
    with pytest.raises(Promised):
        promise(engine, T3)
    add(engine, T2, WriteOrder.PROMISED)
    assert engine.unresolved_promises(key_address(NULL)) == []


def test_an_unresolved_promise_blocks_a_removal(engine, clock):
    add(engine, T1)
    promise(engine, T2)
    clock.advance(HELD_S)
    with pytest.raises(KeyPromised):
        engine.delete(entry(T1), T3)
