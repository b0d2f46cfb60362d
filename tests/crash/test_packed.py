"""The crash points of the packed engine. After any power cut, the index and a rebuilt one show the same objects."""

import gc
from dataclasses import replace

import pytest

from objstore.core.errors import DeviceUnavailable
from objstore.core.pieces import COPIED_BYTES_MAX
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.staging import StagedBody
from objstore.runtime.checksum import crc32c
from objstore.storage.engine import Absent
from objstore.storage.packed.compaction import MERGE_AFTER_S
from tests.crash import power_cuts
from tests.crash.power_cuts import Operation, before_and_after, every_power_cut
from tests.support.clock import SimClock
from tests.support.objects import make_disk_engine, make_packed_engine, ts
from tests.support.packed import LARGE, NOW, address, is_stale, maintain, pack_files, remove_index, shrink_limits, store

NAMES = range(6)


def engine_at(place, fs=None, **options):
    return make_packed_engine(place, SimClock(NOW + 10), fs, **options)


def later_engine_at(place, fs=None, after_s=10 * MERGE_AFTER_S, **options):
    return make_packed_engine(place, SimClock(NOW + after_s), fs, **options)


def objects(engine):
    found = []
    for name in NAMES:
        stored = engine.open(address(name))
        if isinstance(stored, Absent):
            found.append(None)
        else:
            with stored:
                found.append((stored.body.pread(100, 0), stored.size, stored.timestamp))
    return found


def stored(place):
    """Returns the objects as a new process finds them, and checks that maintenance and a rebuild change none."""
    engine = engine_at(place)
    try:
        found = objects(engine)
    except DeviceUnavailable:
        assert is_stale(place)  # A torn record that looks like damage makes a drive stale, but loses nothing.
        found = objects(engine)
    maintain(later_engine_at(place))
    assert objects(engine) == found
    remove_index(place)
    rebuilt = engine_at(place)
    maintain(rebuilt)
    assert objects(rebuilt) == found
    store(rebuilt, "still writable", b"")
    return found


def holding(*bodies, make=engine_at):
    def prepare(place):
        engine = make(place)
        for name, body in enumerate(bodies):
            store(engine, name, body)

    return prepare


def churned(place):
    """Prepares a sealed volume with live, posted, overwritten and deleted objects."""
    engine = engine_at(place)
    for name in NAMES:
        store(engine, name, b"%d" % name * 200)
    engine.post(address(0), ts(NOW + 1), {"x-object-meta-a": "1"}, None)
    engine.delete(address(2), ts(NOW + 1))
    for name in (3, 4):
        store(engine, name, b"new", NOW + 1)


def changed(change, **options):
    return lambda place, fs: change(engine_at(place, fs, **options))


def put(body):
    return changed(lambda engine: store(engine, 0, body, NOW + 1))


def put_staged(attempts):
    """The earlier attempts take the staged file without storing it, so that the last one needs a copy."""

    def write(engine):
        staged = StagedBody("0" * 64, len(LARGE), crc32c(LARGE))
        with engine.stage(address(0), staged.size, staged.token) as staging:
            staging.write(LARGE)
            staging.share()
            for attempt in range(1, attempts + 1):
                with engine.resume(address(0), staged) as writer:
                    if attempt == attempts:
                        writer.commit(ts(NOW + 1), {})

    return changed(write)


def batch_of_three(engine):
    with engine.batch("sda", 0) as batch:
        batch.store(address(0), b"new", crc32c(b"new"), ts(NOW + 1), {})
        batch.delete(address(1), ts(NOW + 1))
        batch.store(address(2), b"first", crc32c(b"first"), ts(NOW + 1), {})


def hand_off(engine):
    bulk = engine.packed("sda", 0)
    bulk.remove_confirmed("0", bulk.inventory("0"), None)


def deleted(place):
    holding(b"old")(place)
    engine_at(place).delete(address(0), ts(NOW + 1))


def without_index(place):
    churned(place)
    remove_index(place)


def each_old_or_new(found, old, new, is_done):
    return found == new or (not is_done and all(each in pair for each, *pair in zip(found, old, new, strict=True)))


def delete_two_files(engine):
    with engine.batch("sda", 0) as batch:
        for name in (0, 1):
            batch.delete(address(name), ts(NOW + 1))
    maintain(engine)


def without_dead_files(place):
    """Works like stored(), and checks that its maintenance leaves a file for exactly the objects that exist."""
    found = stored(place)
    assert len(list(place.glob("sda/objects/*/???/*/*.data"))) == len([each for each in found if each])
    assert not list(place.glob("sda/tmp/superseded/*"))
    return found


OPERATIONS = {
    "first put": Operation(put(b"new"), stored, engine_at),
    "overwrite": Operation(put(b"new"), stored, holding(b"old")),
    "put in two appends": Operation(put(b"n" * (COPIED_BYTES_MAX + 1)), stored, holding(b"old")),
    "put into a new volume": Operation(put(b"new"), stored, holding(b"old" * 700)),
    "put that fills the tail": Operation(put(b"new"), stored, holding(*[b"old"] * 6)),
    "merge beside writes": Operation(
        changed(lambda engine: engine.drive("sda", 0).log.merge_beside_writes()), stored, holding(*[b"old"] * 6)
    ),
    "small over large": Operation(put(b"new"), stored, holding(LARGE)),
    "large over small": Operation(put(LARGE), stored, holding(b"old")),
    "staged": Operation(put_staged(1), stored, holding(b"old")),
    "staged over large": Operation(put_staged(1), stored, holding(b"old" + LARGE)),
    "copy of a staged body": Operation(put_staged(2), stored, engine_at),
    "delete of a file": Operation(changed(lambda e: e.delete(address(0), ts(NOW + 1))), stored, holding(LARGE)),
    "postponed removal": Operation(
        changed(delete_two_files), without_dead_files, holding(*[LARGE] * 3), each_old_or_new
    ),
    "post": Operation(changed(lambda e: e.post(address(0), ts(NOW + 1), {}, None)), stored, holding(b"old")),
    "batch": Operation(changed(batch_of_three), stored, holding(b"old", b"old"), each_old_or_new),
    "quarantine": Operation(changed(lambda e: e.quarantine(address(0))), stored, holding(b"old")),
    "handoff removal": Operation(changed(hand_off), stored, holding(b"a", b"b"), each_old_or_new),
    "reclaim": Operation(lambda place, fs: later_engine_at(place, fs, 1e6).hashes("sda", 0, "0"), stored, deleted),
    "compaction": Operation(lambda place, fs: maintain(later_engine_at(place, fs)), stored, churned),
    "rebuild": Operation(changed(maintain), stored, without_index),
    "packing": Operation(changed(pack_files), stored, holding(b"a", b"b", make=make_disk_engine)),
}


def promise(engine):
    with engine.batch("sda", 0) as batch:
        batch.promise(address(0), ts(NOW + 2), ts(NOW), ts(NOW + 1))


def promised(place, then=lambda place: None):
    churned(place)
    engine_at(place).drive("sda", 0).log.seal()
    promise(engine_at(place))
    then(place)


def promised_write(body):
    return changed(lambda e: e.store(address(0), body, crc32c(body), ts(NOW + 2), {}, order=WriteOrder.PROMISED))


def evidence(place):
    """Returns whether a new process finds the promise or its write, also after maintenance and a rebuild.

    A stale drive counts in no quorum, so it may have lost both.
    """

    def look():
        maintain(engine := later_engine_at(place))
        promises = [each.stamp for each in engine.unresolved_promises(address(0))]
        return ts(NOW + 2) in (*promises, engine.live(address(0)).timestamp)

    found = look()
    remove_index(place)
    assert look() == found
    return found or is_stale(place)


OPERATIONS |= {
    "promise": Operation(changed(promise), evidence, churned),
    "promised record": Operation(promised_write(b"new"), evidence, promised),
    "promised file": Operation(promised_write(LARGE), evidence, promised),
    "promise in a merge": Operation(changed(lambda e: e.drive("sda", 0).log.seal()), evidence, promised),
    "promise in a compaction": Operation(lambda place, fs: maintain(later_engine_at(place, fs)), evidence, promised),
    "promise in a rebuild": Operation(changed(maintain), evidence, lambda place: promised(place, remove_index)),
}


@pytest.fixture
def no_collection():
    """Collecting an engine closes its index, which removes files while a power cut is being computed."""
    gc.disable()
    yield
    gc.enable()


@pytest.mark.long_except("overwrite", "batch")
@pytest.mark.parametrize("name", OPERATIONS)
def test_a_power_cut_leaves_the_old_or_the_new_objects(tmp_path, monkeypatch, no_collection, name):
    shrink_limits(monkeypatch)
    monkeypatch.setattr(power_cuts, "EFFECTS_AT_MOST", 200)
    prepare = OPERATIONS[name].prepare
    operation = replace(OPERATIONS[name], prepare=lambda place: (prepare(place), gc.collect(0)))
    old, new = before_and_after(operation, tmp_path)
    assert new, "the operation leaves something to find"
    for found in every_power_cut(operation, tmp_path):
        assert operation.fits(found.state, old, new, found.is_done), f"after {found.after} effects"
