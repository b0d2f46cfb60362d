"""Another process finds the same latest entry of a key as the engine, whether or not one row decides."""

import random

import pytest

from objstore.core.entries import entry_name
from objstore.storage.packed import keys, local_reader
from objstore.storage.packed.local_reader import PackedReader
from tests.support.fragments import prepared, store_fragment
from tests.support.objects import ts
from tests.support.packed import NOW, address, lower_threshold, shrink_limits, store

LARGE = b"L" * ((1 << 16) + 1)


def change(engine, name, at, choose, has_fragments):
    kind, body = choose(["put"] * 4 + ["delete", "post"]), choose([b"small"] * 9 + [LARGE])
    if kind == "delete":
        engine.delete(address(name), ts(at))
    elif kind == "post" and engine.live(address(name)).data is not None:
        engine.post(address(name), ts(at), {"x-object-meta-a": "1"}, None)
    elif has_fragments:
        store_fragment(engine, address(name), prepared(ts(at)), body)
        if choose([True, True, False]):
            engine.commit_version(address(name), ts(at))
    else:
        store(engine, name, body, at)


@pytest.mark.parametrize("has_fragments", [False, True], ids=["replicas", "fragments"])
def test_the_reader_agrees_with_the_engine(start, tmp_path, monkeypatch, has_fragments):
    shrink_limits(monkeypatch)
    lower_threshold(monkeypatch)
    engine, reader, choose = start(), PackedReader(str(tmp_path / "sda"), 0), random.Random(1).choice
    store(engine, "other", b"creates the log")
    general = []
    monkeypatch.setattr(local_reader, "DriveKey", lambda *given: general.append(1) or keys.DriveKey(*given))
    usual_count = 0
    for key in (f"key{number}" for number in range(25)):
        names = [key]
        for at in range(int(NOW), int(NOW) + 7):
            names.append(entry_name(key, ts(at)))
            change(engine, choose([names[-1], names[-1], choose(names)]), at, choose, has_fragments)
            general.clear()
            expected, (latest, stored) = engine.latest_entry(address(key)), reader.latest_entry(address(key), True)
            usual_count += not general
            assert latest == expected
            assert (stored is None) == (latest.head.is_unsettled or not latest.head.position)
            if stored is not None:
                with stored:
                    assert (stored.address, stored.timestamp) == (latest.address(address(key)), latest.live.timestamp)
    assert 30 < usual_count < 150


@pytest.mark.parametrize(("old", "new"), [(LARGE, b"small"), (b"small", LARGE)], ids=["into the log", "out of it"])
@pytest.mark.parametrize("is_after_listing", [False, True])
def test_the_reader_does_not_miss_a_version_that_changes_its_form(
    start, tmp_path, monkeypatch, old, new, is_after_listing
):
    lower_threshold(monkeypatch)
    engine, latest_name = start(), entry_name("o", ts(NOW + 1))
    store(engine, entry_name("o", ts(NOW)), b"earlier")
    store(engine, latest_name, old, NOW + 1)

    def interleaved(directory):
        monkeypatch.setattr(local_reader, "file_names", keys.file_names)
        listed = keys.file_names(directory)
        store(engine, latest_name, new, NOW + 2)
        engine.hashes("sda", 0, "0")
        return listed if is_after_listing else keys.file_names(directory)

    monkeypatch.setattr(local_reader, "file_names", interleaved)
    latest, stored = PackedReader(str(tmp_path / "sda"), 0).latest_entry(address("o"), True)
    with stored:
        assert (latest.head.position, stored.size) == (ts(NOW + 1).ticks, len(new))
