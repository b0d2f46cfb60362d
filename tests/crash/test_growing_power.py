"""The crash points of a rising partition power. No object is lost or comes back, and the next sweep finishes."""

from contextlib import suppress

import pytest

from objstore.core.errors import DeviceUnavailable
from objstore.core.part_power import PowerState
from objstore.object.passes.replicate.relink import RelinkJob
from objstore.runtime.disk.drive_layout import read_layout
from tests.crash import power_cuts
from tests.crash.power_cuts import Operation, before_and_after, every_power_cut
from tests.crash.test_packed import no_collection
from tests.support.fragments import prepared, store_fragment
from tests.support.growing import address, process, read, strays, sweep
from tests.support.objects import put, ts
from tests.support.packed import NOW, lower_threshold

__all__ = ["no_collection"]

FILE = b"F" * 70_000
FIRST, SECOND = (next(address(name, 2) for name in range(99) if address(name, 2).partition == each) for each in "13")
INCREASED = PowerState(2, 2)


def operations(kind):
    def stored(place):
        engine = process(place, kind, 1)
        put(engine, FIRST, FILE, NOW)
        put(engine, SECOND, FILE, NOW)
        for partition in "01":
            engine.hashes("sda", 0, partition)
        return engine

    def deleted_after_linking(place):
        engine = stored(place)
        sweep(engine, 1, 2)
        engine.link_ahead(address_at_1(SECOND), 2)
        engine.delete(SECOND, ts(NOW + 1))

    def with_fragment(place):
        store_fragment(process(place, kind, 1), SECOND, prepared(ts(NOW)), FILE)

    def look(place):
        assert read_layout(place / "sda", "objects") != INCREASED or not strays(place / "sda", 2), "reported too early"
        engine = process(place, kind, 2)
        with suppress(
            DeviceUnavailable
        ):  # A torn record that looks like damage makes a drive stale, but loses nothing.
            sweep(engine, *INCREASED)
        sweep(engine, *INCREASED)
        assert not strays(place / "sda", 2)
        for partition in "0123":
            found = engine.hashes("sda", 0, partition)
            assert found == engine.hashes("sda", 0, partition, [FIRST.suffix, SECOND.suffix], relist=True), "stale"
        return read(engine, FIRST), read(engine, SECOND)

    def relink(place, fs):
        sum(RelinkJob("", "sda", 0, INCREASED, str(place / "sda")).steps(process(place, kind, 2, fs), fs))

    def write(change):
        return lambda place, fs: change(process(place, kind, 2, fs))

    return {
        "sweep": Operation(relink, look, stored),
        "sweep of an old link": Operation(relink, look, deleted_after_linking),
        "delete": Operation(write(lambda engine: engine.delete(SECOND, ts(NOW + 1))), look, stored),
        "commit": Operation(write(lambda engine: engine.commit_version(SECOND, ts(NOW))), look, with_fragment),
    }


def address_at_1(at):
    return at._replace(partition=str(int(at.partition) >> 1))


@pytest.mark.parametrize(
    ("kind", "name"),
    [
        pytest.param(kind, name, marks=() if (kind, name) == ("files", "sweep of an old link") else pytest.mark.long)
        for kind in ("files", "packed")
        for name in operations(kind)
    ],
)
def test_a_power_cut_leaves_the_old_or_the_new_objects(tmp_path, monkeypatch, kind, name):
    lower_threshold(monkeypatch)
    monkeypatch.setattr(power_cuts, "EFFECTS_AT_MOST", 120)
    operation = operations(kind)[name]
    old, new = before_and_after(operation, tmp_path)
    assert (old == new) == name.startswith("sweep") and any(new)
    for found in every_power_cut(operation, tmp_path):
        assert operation.fits(found.state, old, new, found.is_done), found.after
