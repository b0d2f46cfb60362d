"""Random histories of one key reach a store with its own ids, although any request or response can be lost."""

import itertools
import random
from contextlib import contextmanager
from dataclasses import replace

import pytest

from objstore.client.copying.ordered import OrderedTarget
from objstore.client.copying.stores import Outcome, SourceUnavailable, TargetFacts
from objstore.client.copying.version import MARKER, ListedObject, Stamped, StoredCopy, VersionKind
from objstore.client.errors import ClientError
from tests.support.copying import MemoryLedger, MemorySource


class FaultyStore:
    """An OrderedStore and a ledger. `held` has the row, the source's time and the tags of each id, oldest first."""

    def __init__(self, chance, is_versioned):
        self.chance, self.is_versioned, self.fault_rate = chance, is_versioned, 0.1
        self.held, self.ledger, self._ids = {}, MemoryLedger(), map(str, itertools.count())

    @contextmanager
    def request(self, failure=ClientError):
        for is_before in (True, False):
            if self.chance.random() < self.fault_rate:
                raise failure("lost")
            if is_before:
                yield

    def add(self, etag, time=None, tags=""):
        version_id = next(self._ids) if self.is_versioned else "null"
        self.held[version_id] = [ListedObject("k", version_id, etag, 0, 0), time, tags]
        return version_id

    def check(self):
        return TargetFacts(self.is_versioned)

    def versions(self, key):
        with self.request():
            return iter([each[0] for each in reversed(self.held.values())])

    def put(self, write):
        write.announce(write.version.etag)
        with self.request():
            version_id = self.add(write.version.etag, write.version.time, write.attributes.get("tagging", ""))
        return StoredCopy(version_id, write.version.etag)

    def delete(self, key):
        with self.request():
            return self.add(MARKER) if self.is_versioned else self.held.clear() or ""

    def update(self, key, record, name, value):
        with self.request():
            self.held[record.id][2] = value

    def remove(self, key, record):
        with self.request():
            self.held.pop(record.id, None)

    def read(self, key):
        return self.ledger.read(key)

    def write(self, key, text):
        with self.request(SourceUnavailable):
            self.ledger.write(key, text)


def random_change(chance, source):
    """Changes the source, and returns the id of the version. Few bodies occur, so that ETags repeat."""
    versions, roll = source.versions("k"), chance.random()
    if roll < 0.45 or not versions:
        return source.put("k", chance.choice([b"a", b"b"])).id
    version = chance.choice(versions)
    if roll < 0.6:
        return source.mark("k").id
    if roll < 0.8 and version.kind is VersionKind.OBJECT:
        return source.change(version, tags=Stamped(f"t={chance.randrange(2)}")).id
    return source.remove(version).id


@pytest.mark.sampled
@pytest.mark.parametrize("is_versioned", [True, False])
@pytest.mark.parametrize("is_in_order", [True, False])
def test_the_target_converges(is_versioned, is_in_order):
    for seed in range(100):
        chance, source, pending = random.Random(seed), MemorySource(), []
        store = FaultyStore(chance, is_versioned)
        theirs = [store.add(source.put("other", b"a").etag), store.add(MARKER)] if is_versioned else []
        for step in range(200):
            if step < 12:
                pending.append(random_change(chance, source))
            batch = list(dict.fromkeys(each for each in pending if is_in_order or chance.random() < 0.4))
            results = OrderedTarget(store, store).apply([source.version("k", each) for each in batch], source)
            assert all(each.outcome is not Outcome.REFUSED for each in results)
            done = {each for each, result in zip(batch, results, strict=True) if result.is_done}
            if not (pending := [each for each in pending if each not in done]) and step >= 12:
                break
        assert not pending, seed
        wanted = [
            (each.listed.etag, each.time if each.etag else None, each.tags.value) for each in source.versions("k")
        ]
        found = [(row.etag, time, tags) for row, time, tags in store.held.values() if row.id not in theirs]
        assert set(theirs) <= set(store.held), seed
        if not is_versioned:
            assert found == [each for each in wanted[-1:] if each[0] != MARKER], seed
        elif is_in_order:
            assert found == wanted, seed
        else:
            assert (set(found), found[-1:]) == (set(wanted), wanted[-1:]), seed


def test_a_null_version_is_removed_by_the_id_that_it_has_in_the_swift_api():
    source, store = MemorySource(), FaultyStore(random.Random(0), is_versioned=True)
    store.fault_rate, target = 0.0, OrderedTarget(store, store)
    null, newer = source.put("k", b"a", id="null"), source.put("k", b"b")
    target.apply([null, newer], source)
    target.apply([source.remove(replace(null, id=null.time.normal))], source)
    assert [time for _, time, _ in store.held.values()] == [newer.time]
