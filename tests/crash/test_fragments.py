"""The crash points of fragments, on both engines. The old version stays until the new one is committed."""

import gc
from dataclasses import replace

import pytest

from objstore.core.errors import DeviceUnavailable
from objstore.core.wire.fragments import Fragment
from objstore.storage.resolve import versions_of
from tests.crash import power_cuts
from tests.crash.power_cuts import Operation, before_and_after, every_power_cut
from tests.crash.test_packed import engine_at, later_engine_at, no_collection
from tests.support.clock import SimClock
from tests.support.fragments import archive_of, prepared, store_fragment
from tests.support.objects import LARGE_METADATA, make_disk_engine, ts
from tests.support.packed import LARGE, NOW, address, is_stale, maintain, pack_files, remove_index, shrink_limits

__all__ = ["no_collection"]

ADDRESS = address(0)
OLD, NEW = ts(NOW), ts(NOW + 1)


def files_at(place, fs=None):
    return make_disk_engine(place, SimClock(NOW + 10), fs)


def state_of(engine):
    versions = versions_of(engine.live(ADDRESS))
    bodies = [archive_of(engine, ADDRESS, each)[:10] for each in versions.fragments]
    return versions, bodies, engine.is_aborted(ADDRESS, NEW)


def in_files(place):
    found = state_of(files_at(place))
    hashes = files_at(place).hashes("sda", 0, "0")
    assert hashes == files_at(place).hashes("sda", 0, "0", [ADDRESS.suffix], relist=True), "a stale hash"
    assert state_of(files_at(place)) == found
    return found


def in_either_form(place):
    """Returns the state as a new process finds it, and checks that maintenance and a rebuild do not change it."""
    engine = engine_at(place)
    try:
        found = state_of(engine)
    except DeviceUnavailable:
        assert is_stale(place)  # A torn record that looks like damage makes a drive stale, but loses nothing.
        found = state_of(engine)
    engine.hashes("sda", 0, "0")
    maintain(later_engine_at(place))
    assert state_of(engine) == found
    remove_index(place)
    rebuilt = engine_at(place)
    maintain(rebuilt)
    assert state_of(rebuilt) == found
    return found


def holding(make, old, new=None, **metadata):
    """Prepares a hashed partition with a committed version, and optionally a prepared one."""

    def prepare(place):
        engine = make(place)
        store_fragment(engine, ADDRESS, prepared(OLD), old, **metadata)
        engine.commit_version(ADDRESS, OLD)
        if new is not None:
            store_fragment(engine, ADDRESS, prepared(NEW), new, **metadata)
        engine.hashes("sda", 0, "0")

    return prepare


def commit(engine):
    engine.commit_version(ADDRESS, NEW)


def prepare_and_commit(engine):
    with engine.batch("sda", 0) as batch:
        store_fragment(batch, ADDRESS, prepared(NEW), b"new")
        batch.commit_version(ADDRESS, NEW)


def is_old_prepared_or_new(found, old, new, is_done):
    return found == new or (not is_done and (found == old or found[1] == [b"new", b"old"]))


def operations(make, inspect):
    def operation(change, *bodies, **metadata):
        return Operation(lambda place, fs: change(make(place, fs)), inspect, holding(make, *bodies, **metadata))

    return {
        "prepare": operation(lambda engine: store_fragment(engine, ADDRESS, prepared(NEW), b"new"), b"old"),
        "commit": operation(commit, b"old", b"new"),
        "commit with large metadata": operation(commit, b"old", b"new", **LARGE_METADATA),
        "commit of large over small": operation(commit, b"old", LARGE),
        "commit of small over large": operation(commit, LARGE, b"new"),
        "batch": replace(operation(prepare_and_commit, b"old"), fits=is_old_prepared_or_new),
        "delivery": operation(lambda engine: store_fragment(engine, ADDRESS, Fragment(NEW, 0), b"new"), b"old"),
        "abort": operation(lambda engine: engine.abort_version(ADDRESS, NEW), b"old", b"new"),
        "discard": operation(lambda engine: engine.discard_version(ADDRESS, NEW), b"old", b"new"),
        "removal": operation(lambda engine: engine.remove_fragment(ADDRESS, Fragment(OLD, 0)), b"old", b"new"),
        "quarantine": operation(lambda engine: engine.quarantine(ADDRESS, NEW, 0), b"old", b"new"),
        "delete": operation(lambda engine: engine.delete(ADDRESS, ts(NOW + 2)), b"old", b"new"),
    }


def churned(place):
    """Prepares a sealed volume whose only live records are a fragment, its marker and a prepared fragment."""
    engine = engine_at(place)
    for seconds in (-2, -1, 0):
        store_fragment(engine, ADDRESS, prepared(ts(NOW + seconds)), b"old" * 200)
        engine.commit_version(ADDRESS, ts(NOW + seconds))
    store_fragment(engine, ADDRESS, prepared(NEW), b"new")


def packed(place, fs):
    engine = later_engine_at(place, fs)
    assert pack_files(engine)
    maintain(engine)


OF_THE_LOG = ("batch", "commit of large over small", "commit of small over large")
OPERATIONS = {
    **{f"files: {name}": each for name, each in operations(files_at, in_files).items() if name not in OF_THE_LOG},
    **{f"packed: {name}": each for name, each in operations(engine_at, in_either_form).items()},
    "compaction": Operation(lambda place, fs: maintain(later_engine_at(place, fs)), in_either_form, churned),
    "packing": Operation(packed, in_either_form, holding(files_at, b"old", b"new")),
}


@pytest.mark.long_except("files: commit", "packed: commit")
@pytest.mark.parametrize("name", OPERATIONS)
def test_a_power_cut_leaves_the_old_or_the_new_fragments(tmp_path, monkeypatch, no_collection, name):
    shrink_limits(monkeypatch)
    monkeypatch.setattr(power_cuts, "EFFECTS_AT_MOST", 200)
    prepare = OPERATIONS[name].prepare
    operation = replace(OPERATIONS[name], prepare=lambda place: (prepare(place), gc.collect(0)))
    old, new = before_and_after(operation, tmp_path)
    assert old != new or name in ("compaction", "packing")
    for found in every_power_cut(operation, tmp_path):
        assert operation.fits(found.state, old, new, found.is_done), f"after {found.after} effects: {found.state}"
