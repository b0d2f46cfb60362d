"""Whatever happens to its log, the packed engine shows the same objects and hashes as the memory engine."""

import random
from contextlib import suppress

import pytest

from objstore.core.errors import DeviceUnavailable
from objstore.runtime.checksum import crc32c
from objstore.storage.engine import Absent
from objstore.storage.packed.compaction import MERGE_AFTER_S
from tests.support.objects import make_memory_engine, ts
from tests.support.packed import LARGE, address, is_stale, maintain, pack_files, remove_index, shrink_limits, store

NAMES = range(12)


def state(engine, name):
    stored = engine.open(address(name))
    if isinstance(stored, Absent):
        return stored
    with stored:
        times = stored.timestamp, stored.data_timestamp, stored.content_type_timestamp
        return times, stored.headers, stored.body.pread(stored.size, 0)


def inventory(engine):
    partition = engine.partition("sda", 0, "0")
    return [each for suffix in partition.suffixes() for each in partition.inventory(suffix)]


def random_change(chance, now_s):
    """Returns a function that makes one change. Its timestamp may be older than earlier ones, or equal to them."""
    name, at = chance.choice(NAMES), now_s - chance.randrange(30)
    body = LARGE if chance.random() < 0.15 else chance.randbytes(chance.randrange(400))
    typed_at = chance.choice([None, ts(at), ts(at - 5)])
    posted = {"x-object-meta-n": str(chance.random())} | ({"content-type": f"t/{typed_at.ticks}"} if typed_at else {})

    def in_batch(engine):
        with engine.batch("sda", 0) as batch:
            batch.store(address(name), body, crc32c(body), ts(at), {})
            batch.post(address(name), ts(at + 1), posted, None)
            assert isinstance(batch.stat(address(name)), Absent) or batch.stat(address(name)).timestamp > ts(at)
            batch.delete(address((name + 1) % len(NAMES)), ts(at))

    def hand_off(engine):
        found = engine.partition("sda", 0, "0")
        # A tombstone stays in a pass that still finds the file whose removal was postponed.
        for _ in range(2):
            found.remove_confirmed(address(name).suffix, found.inventory(address(name).suffix), None)

    return chance.choice(
        [
            *[lambda engine: store(engine, name, body, at)] * 4,
            lambda engine: engine.post(address(name), ts(at), posted, typed_at),
            lambda engine: engine.delete(address(name), ts(at)),
            in_batch,
            hand_off,
        ]
    )


@pytest.mark.long_except("0", "1")
@pytest.mark.parametrize("seed", range(60))
def test_random_histories_match_the_memory_engine(tmp_path, start, clock, monkeypatch, seed):
    shrink_limits(monkeypatch)
    chance, model = random.Random(seed), make_memory_engine(tmp_path / "model", clock)
    processes = [start(), start()]
    for _ in range(200):
        clock.advance(chance.choice([1, 1, 1, MERGE_AFTER_S]))
        change, engine, event = random_change(chance, clock.now().seconds), chance.choice(processes), chance.random()
        change(model)
        change(engine)
        if event < 0.2:
            chance.choice(processes).maintain("sda", 0)
        elif event < 0.25:
            maintain(engine)
        elif event < 0.28:
            processes = [processes[1], start(writes_files=chance.random() >= 0.7)]
        elif event < 0.31:
            pack_files(engine)
        elif event < 0.34:
            remove_index(tmp_path)
            with suppress(DeviceUnavailable):
                start().live(address(0))
            maintain(engine)
        name = chance.choice(NAMES)
        assert state(chance.choice(processes), name) == state(model, name)
    for engine in (*processes, start()):
        assert [state(engine, name) for name in NAMES] == [state(model, name) for name in NAMES]
        assert engine.hashes("sda", 0, "0") == model.hashes("sda", 0, "0")
        assert inventory(engine) == inventory(model)
    assert not is_stale(tmp_path)
