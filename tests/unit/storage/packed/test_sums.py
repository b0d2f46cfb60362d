"""The stored sums of partitions equal those of their rows, and reveal rows that the index has lost."""

import random

import pytest

from objstore.storage.packed.index import Index
from objstore.storage.packed.rows import fingerprint
from tests.support.objects import ts
from tests.support.packed import NOW, address, body_of, edit_index, maintain, shrink_limits, store

POWER = 2


@pytest.fixture(autouse=True)
def _small_limits(monkeypatch):
    shrink_limits(monkeypatch)


def assert_sums_match_rows(engine, power):
    view = engine.drive("sda", 0).log.view()
    rows = {each: view.partition_rows(each, power) for each in range(1 << power)}
    assert view.sums_of(list(rows), power) == {
        each: (len(found), sum(map(fingerprint, found, found.values(), strict=False))) for each, found in rows.items()
    }
    assert view.partitions(power) == {each for each, found in rows.items() if found}


@pytest.mark.parametrize("seed", range(3))
def test_sums_follow_the_writes_and_removals_of_all_processes(start, seed):
    chance, processes = random.Random(seed), [start(power=POWER), start(power=POWER)]
    for step in range(80):
        engine, target = chance.choice(processes), address(chance.randrange(10))
        target = target._replace(partition=str(int(target.hash_hex, 16) >> 128 - POWER))
        if chance.random() < 0.6:
            engine.delete(target, ts(NOW + step))
        else:
            with engine.drive("sda", 0).log.begin() as transaction:
                transaction.keep(bytes.fromhex(target.hash_hex))
        assert_sums_match_rows(chance.choice(processes), chance.choice([POWER] * 5 + [POWER + 1]))


@pytest.mark.parametrize("statement", ["DROP TABLE summed", "UPDATE summed SET checkpoint = 1"])
def test_sums_that_an_earlier_release_has_not_maintained_are_ignored_and_replaced(engine, tmp_path, statement):
    for name in range(20):
        store(engine, name, b"body")
        if name == 10:
            edit_index(tmp_path, "UPDATE sums SET count = 99")
            edit_index(tmp_path, statement)
        assert_sums_match_rows(engine, 0)


def test_a_digest_after_a_write_does_not_scan_the_partition(engine, monkeypatch):
    for name in range(10):
        store(engine, name, b"body")
    monkeypatch.delattr(Index, "_counted_sums")
    digests = set()
    for name in range(10, 30):
        store(engine, name, b"body")
        digests.update(engine.packed("sda", 0).digests([0]))
    assert len(digests) == 20


def test_maintenance_restores_a_row_that_the_index_has_lost(engine, tmp_path):
    for name in range(10):
        store(engine, name, b"body")
    edit_index(tmp_path, f"DELETE FROM objects WHERE key = x'{address(0).hash_hex}'")
    edit_index(tmp_path, "DELETE FROM replaced")
    assert body_of(engine, 0) is None
    maintain(engine)
    assert body_of(engine, 0) == b"body"
