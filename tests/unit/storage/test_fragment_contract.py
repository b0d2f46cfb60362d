"""The part of the contract of storage/engine.py that concerns fragments, on every engine and for both body sizes."""

import random
from hashlib import md5

import pytest

from objstore.core import pickles
from objstore.core.errors import Conflict, Corrupt, LostPromise
from objstore.core.timestamp import ZERO
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.core.wire.fragments import CommitResult, Fragment, Preference, split_digest
from objstore.runtime.checksum import crc32c
from objstore.storage.engine import CRC_ETAG, Absent
from objstore.storage.reclaim import RECLAIM_AGE_S
from objstore.storage.resolve import resolve, versions_of
from tests.support.clock import SimClock
from tests.support.fragments import archive_of, fragment_metadata, prepared, store_fragment
from tests.support.objects import LARGE_METADATA, directory_of, make_disk_engine, make_packed_engine, names_of, ts
from tests.support.packed import LARGE, NOW, address, maintain, pack_files, remove_index, shrink_limits
from tests.unit.storage.test_engine_contract import ENGINES

ADDRESS = address("o")
T1, T2, T3, T4 = (ts(NOW + seconds) for seconds in range(1, 5))
SIZES = pytest.mark.parametrize(
    ("old", "new"), [(b"old", b"new"), (b"old", LARGE), (LARGE, b"new")], ids=["small", "growing", "shrinking"]
)


@pytest.fixture
def clock():
    return SimClock(NOW + 100)


@pytest.fixture(params=ENGINES)
def engine(request, tmp_path, clock):
    return ENGINES[request.param](tmp_path, clock)


def fragments(engine, of=ADDRESS):
    return versions_of(engine.live(of)).fragments


def committed(engine, timestamp, body=b"old", index=0):
    store_fragment(engine, ADDRESS, prepared(timestamp, index), body)
    assert engine.commit_version(ADDRESS, timestamp) is CommitResult.COMMITTED


@SIZES
def test_the_old_version_stays_until_the_new_one_is_committed(engine, old, new):
    committed(engine, T1, old)
    with engine.create(ADDRESS, len(new)) as writer:
        writer.write(new)
        writer.commit(T2, fragment_metadata(0), fragment=prepared(T2))
    engine.hashes("sda", 0, "0")
    assert (archive_of(engine, ADDRESS), archive_of(engine, ADDRESS, [])) == (old, new)
    assert fragments(engine) == (prepared(T2), Fragment(T1, 0))
    assert [engine.commit_version(ADDRESS, T2) for _ in range(2)] == [CommitResult.COMMITTED] * 2
    assert (archive_of(engine, ADDRESS), fragments(engine)) == (new, (Fragment(T2, 0),))
    assert engine.live(ADDRESS).obsolete == ()


def test_a_commit_reports_why_it_did_nothing(engine):
    assert engine.commit_version(ADDRESS, T1) is CommitResult.MISSING
    store_fragment(engine, ADDRESS, prepared(T1))
    committed(engine, T2)
    assert engine.commit_version(ADDRESS, T1) is CommitResult.SUPERSEDED
    assert engine.commit_version(ADDRESS, T3) is CommitResult.MISSING
    store_fragment(engine, ADDRESS, prepared(T3))
    engine.delete(ADDRESS, T3)
    assert engine.commit_version(ADDRESS, T3) is CommitResult.SUPERSEDED
    assert engine.open(ADDRESS, []) == Absent(T3)


def test_preferences_select_among_versions_and_indexes(engine):
    for fragment in (Fragment(T1, 0), prepared(T1, 2), prepared(T3, 1)):
        store_fragment(engine, ADDRESS, fragment, b"%d" % fragment.index)
    engine.post(ADDRESS, T2, {"x-object-meta-a": "1"}, None)
    for preferences, expected in [
        (None, b"2"),
        ([], b"1"),
        ([Preference(T1), Preference(T3)], b"2"),
        ([Preference(T1, [2])], b"0"),
        ([Preference(T1, [0, 2])], b"1"),
        ([Preference(T4)], b"1"),
        ([Preference(T1, [0, 2]), Preference(T3, [1])], None),
    ]:
        assert archive_of(engine, ADDRESS, preferences) == expected, preferences
    with engine.open(ADDRESS) as old, engine.open(ADDRESS, []) as new:
        assert (old.fragment, old.timestamp, old.headers["x-object-meta-a"]) == (Fragment(T1, 2), T2, "1")
        assert (new.fragment, new.timestamp, "x-object-meta-a" in new.headers) == (prepared(T3, 1), T3, False)


@pytest.mark.parametrize("body", [b"new", LARGE], ids=["small", "large"])
def test_an_aborted_version_is_neither_prepared_nor_committed_unless_it_was_committed_elsewhere(engine, body):
    store_fragment(engine, ADDRESS, prepared(T2), body)
    assert engine.abort_version(ADDRESS, T2) and engine.abort_version(ADDRESS, T3)
    assert (engine.is_aborted(ADDRESS, T2), engine.is_aborted(ADDRESS, T1)) == (True, False)
    assert engine.commit_version(ADDRESS, T2) is CommitResult.REFUSED
    with pytest.raises(Conflict):
        store_fragment(engine, ADDRESS, prepared(T3), body)
    assert engine.commit_version(ADDRESS, T2, is_forced=True) is CommitResult.COMMITTED
    assert not engine.abort_version(ADDRESS, T2)
    store_fragment(engine, ADDRESS, Fragment(T3, 0), body)
    assert fragments(engine) == (Fragment(T3, 0),)


@SIZES
def test_a_discard_removes_only_a_prepared_version(engine, old, new):
    committed(engine, T1, old)
    store_fragment(engine, ADDRESS, prepared(T2), new)
    assert [engine.discard_version(ADDRESS, each) for each in (T1, T2, T3)] == [False, True, True]
    assert (archive_of(engine, ADDRESS, []), fragments(engine)) == (old, (Fragment(T1, 0),))


@SIZES
def test_the_other_indexes_stay_committed_when_one_is_removed(engine, old, new):
    store_fragment(engine, ADDRESS, prepared(T1, 0), old)
    store_fragment(engine, ADDRESS, Fragment(T1, 1), new)
    engine.remove_fragment(ADDRESS, Fragment(T1, 1))
    assert fragments(engine) == (Fragment(T1, 0),)
    engine.remove_fragment(ADDRESS, Fragment(T1, 0))
    assert engine.live(ADDRESS).names == ()


def test_prepared_fragments_do_not_expire(engine, clock):
    engine.delete(ADDRESS, T1)
    store_fragment(engine, ADDRESS, prepared(T2))
    clock.advance(2 * RECLAIM_AGE_S)
    engine.hashes("sda", 0, "0", [ADDRESS.suffix])
    assert versions_of(engine.live(ADDRESS)) == ((prepared(T2),), None, None)


def test_a_batch_prepares_and_commits(engine):
    committed(engine, T1)
    with engine.batch("sda", 0) as batch:
        store_fragment(batch, ADDRESS, prepared(T2), b"new")
        store_fragment(batch, address("large"), prepared(T2), LARGE)
        assert batch.stat(ADDRESS).versions.prepared == [T2]
        results = [batch.commit_version(each, T2) for each in (ADDRESS, address("large"), address("other"))]
    assert results == [CommitResult.COMMITTED, CommitResult.COMMITTED, CommitResult.MISSING]
    assert (archive_of(engine, ADDRESS), archive_of(engine, address("large"))) == (b"new", LARGE)


def test_an_ordered_write_cannot_pass_below_a_prepared_version(engine):
    store_fragment(engine, ADDRESS, prepared(T2))
    for write in (
        lambda: store_fragment(engine, ADDRESS, prepared(T1), order=WriteOrder.LAST),
        lambda: store_fragment(engine, ADDRESS, prepared(T2), order=WriteOrder.LAST),
        lambda: engine.delete(ADDRESS, T1, order=WriteOrder.LAST),
        lambda: engine.promise(ADDRESS, T2, T2, T2),
    ):
        with pytest.raises(Conflict) as caught:
            write()
        assert caught.value.timestamp == T2
    store_fragment(engine, ADDRESS, prepared(T1))
    assert fragments(engine) == (prepared(T2), prepared(T1))


@pytest.mark.parametrize("is_committed", [False, True])
def test_a_promise_survives_a_discard_but_not_a_commit(engine, is_committed):
    store_fragment(engine, ADDRESS, prepared(T1))
    engine.promise(ADDRESS, T2, ZERO, ZERO)
    if is_committed:
        engine.commit_version(ADDRESS, T1)
        with pytest.raises(LostPromise):
            store_fragment(engine, ADDRESS, prepared(T2), order=WriteOrder.PROMISED)
    else:
        engine.discard_version(ADDRESS, T1)
        store_fragment(engine, ADDRESS, prepared(T2), order=WriteOrder.PROMISED)
        assert engine.unresolved_promises(ADDRESS) == []


@SIZES
def test_replication_sees_every_fragment_with_its_index_and_state(engine, old, new):
    committed(engine, T1, old, 1)
    store_fragment(engine, ADDRESS, prepared(T2, 3), new)
    other = address("only prepared")
    store_fragment(engine, other, prepared(T2), new)
    partition = engine.partition("sda", 0, "0")
    listed = [each for suffix in partition.suffixes() for each in partition.inventory(suffix)]
    assert {each.hash_hex: each.versions.fragments for each in listed} == {
        ADDRESS.hash_hex: (prepared(T2, 3), Fragment(T1, 1)),
        other.hash_hex: (prepared(T2),),
    }
    for wanted, expected, size in ((None, Fragment(T1, 1), len(old)), (Fragment(T2, 3), prepared(T2, 3), len(new))):
        opened = partition.open_replica(ADDRESS.hash_hex, wanted)
        opened.close()
        assert (opened.fragment, opened.size) == (expected, size)
    assert partition.open_replica(ADDRESS.hash_hex, Fragment(T2, 0)) is partition.open_replica(other.hash_hex) is None
    assert partition.confirm([ADDRESS.hash_hex, other.hash_hex]) == {ADDRESS.hash_hex, other.hash_hex}
    assert [partition.remove_confirmed(each.hash_hex[-3:], [each], None) for each in listed] == [1, 1]
    assert engine.hashes("sda", 0, "0") == {}


@SIZES
def test_a_suffix_has_a_hash_for_each_index(engine, old, new):
    committed(engine, T1, old, 1)
    engine.post(ADDRESS, T2, {}, None)
    for index in (1, 2):
        store_fragment(engine, ADDRESS, prepared(T3, index), new)
    texts = {None: f"{T2.internal}.meta{T1.internal}.durable", 1: T3.internal + T1.internal, 2: T3.internal}
    expected = {index: md5(text.encode()).hexdigest() for index, text in texts.items()}
    assert split_digest(engine.hashes("sda", 0, "0")[ADDRESS.suffix]) == expected
    engine.commit_version(ADDRESS, T3)
    assert split_digest(engine.hashes("sda", 0, "0")[ADDRESS.suffix])[1] == expected[2]


# The layout of Swift


@pytest.mark.parametrize(
    ("names", "live", "data"),
    [
        ("1#0.data", "1#0.data", None),
        ("1#0#d.data 2#0.data", "1#0#d.data 2#0.data", "1#0#d.data"),
        ("1#0#d.data 2#0#d.data 1.durable", "2#0#d.data", "2#0#d.data"),
        ("1#0.data 1.durable 2#0.data", "1#0.data 1.durable 2#0.data", "1#0.data"),
        ("1#0#d.data 2.durable", "1#0#d.data 2.durable", "1#0#d.data"),
        ("1#0#d.data 1#10.data 1#9.data", "1#0#d.data 1#10.data 1#9.data", "1#10.data"),
        ("1#0#d.data 1#0.data 1.durable", "1#0#d.data", "1#0#d.data"),
        ("1#0#d.data 2#0.data 2.ts 3#0.data", "2.ts 3#0.data", None),
        ("1.ts 2#0#d.data 2.meta 3.meta", "2#0#d.data 3.meta", "2#0#d.data"),
        ("1#0#d.data 2.meta 3#0.data", "1#0#d.data 2.meta 3#0.data", "1#0#d.data"),
    ],
)
def test_the_live_fragments_of_a_directory(names, live, data):
    def full(text):
        return [f"170000000{name[0]}.00000{name[1:]}" for name in (text or "").split()]

    for found in (resolve(full(names)), resolve(full(names)[::-1])):
        assert (sorted(found.names), [found.data.name] if found.data else []) == (sorted(full(live)), full(data))
        assert sorted(found.names + found.obsolete) == sorted(full(names))


def test_files_have_swifts_names_and_hashes(tmp_path, clock):
    engine = make_packed_engine(tmp_path, clock, writes_files=True, erasure_coded={0})
    store_fragment(engine, ADDRESS, prepared(T1, 2), **LARGE_METADATA)
    assert f"{T1.internal}#2.data" in names_of(tmp_path, ADDRESS)
    engine.commit_version(ADDRESS, T1)
    assert all(f"{T1.internal}#2#d.data" in name for name in names_of(tmp_path, ADDRESS))
    with engine.open(ADDRESS) as stored:
        assert stored.headers.items() >= LARGE_METADATA.items()
    engine.delete(ADDRESS, T2)
    engine.hashes("sda", 0, "0")
    hashes = pickles.loads((tmp_path / "sda/objects/0/hashes.pkl").read_bytes())
    assert hashes[ADDRESS.suffix] == {None: md5(f"{T2.internal}.ts".encode()).hexdigest()}


def test_a_legacy_marker_commits_in_both_forms(tmp_path, clock):
    store_fragment(make_disk_engine(tmp_path, clock), ADDRESS, prepared(T1), etag=md5(b"archive").hexdigest())
    (directory_of(tmp_path, ADDRESS) / f"{T1.internal}.durable").touch()
    engine = make_packed_engine(tmp_path, clock)
    assert archive_of(engine, ADDRESS) == b"archive"
    assert (pack_files(engine), names_of(tmp_path, ADDRESS)) == (1, [])
    assert archive_of(engine, ADDRESS) == b"archive"


def test_the_checksum_that_swift_copies_to_a_rebuilt_fragment_is_ignored(tmp_path, clock):
    engine = make_disk_engine(tmp_path, clock)
    store_fragment(engine, ADDRESS, Fragment(T1, 0), b"source", etag=md5(b"source").hexdigest())
    with engine.open(ADDRESS) as source:
        headers = source.headers | fragment_metadata(1) | {"etag": md5(b"target").hexdigest()}
    engine.store(ADDRESS, b"target", source.crc32c, T1, headers | {CRC_ETAG: source.etag}, fragment=Fragment(T1, 1))
    with engine.open(ADDRESS) as rebuilt:
        assert (source.crc32c, rebuilt.crc32c) == (crc32c(b"source"), None)


@pytest.mark.parametrize("make", [make_disk_engine, make_packed_engine])
def test_a_read_quarantines_only_the_damaged_fragment(tmp_path, clock, make):
    engine = make(tmp_path, clock)
    committed(engine, T1)
    store_fragment(engine, ADDRESS, prepared(T2), LARGE)
    (directory_of(tmp_path, ADDRESS) / f"{T2.internal}#0.data").write_bytes(b"truncated")
    with pytest.raises(Corrupt):
        engine.open(ADDRESS, [])
    assert archive_of(engine, ADDRESS, []) == b"old"


# The packed engine


def test_a_commit_does_not_write_the_body_again(tmp_path, clock):
    engine = make_packed_engine(tmp_path, clock)
    committed(engine, T1, b"a unique body")
    (volume,) = tmp_path.rglob("*.v1")
    assert volume.read_bytes().count(b"a unique body") == 1
    (record,) = next(engine.packed("sda", 0).read([("0", ADDRESS.hash_hex)]))
    assert (record.timestamp, record.crc) == (T1.internal, crc32c(b"a unique body"))
    assert "x-backend-no-commit" not in record.headers


def test_one_of_very_many_prepared_versions_can_be_discarded(tmp_path, clock):
    engine, versions = make_packed_engine(tmp_path, clock), [prepared(ts(NOW + each)) for each in range(30, 0, -1)]
    for fragment in versions:
        store_fragment(engine, ADDRESS, fragment)
    engine.discard_version(ADDRESS, versions.pop(7).timestamp)
    remove_index(tmp_path)
    assert fragments(engine) == fragments(make_packed_engine(tmp_path, clock)) == tuple(versions)


def random_change(rng):
    """Returns a function that makes one change to an engine, and returns the outcome."""
    target, at, index = address(rng.randrange(3)), ts(NOW + rng.randrange(12)), rng.randrange(2)
    body = (LARGE if (at.ticks + index) % 3 == 0 else b"") + f"{at.internal} {index}".encode()
    return rng.choices(
        [
            lambda engine: store_fragment(engine, target, prepared(at, index), body),
            lambda engine: store_fragment(engine, target, Fragment(at, index), body),
            lambda engine: engine.commit_version(target, at),
            lambda engine: engine.discard_version(target, at),
            lambda engine: engine.remove_fragment(target, Fragment(at, index)),
            lambda engine: engine.post(target, at, {"x-object-meta-at": at.internal}, None),
            lambda engine: engine.delete(target, at),
        ],
        [12, 1, 6, 2, 3, 1, 0.5],
    )[0]


def everything_in(engine):
    found = {name: versions_of(engine.live(address(name))) for name in range(3)}
    bodies = [archive_of(engine, address(name), each) for name in found for each in found[name].fragments]
    return found, bodies, engine.hashes("sda", 0, "0")


@pytest.mark.long_except("0")
@pytest.mark.parametrize("seed", range(60))
def test_compaction_packing_and_rebuilds_change_no_fragment(tmp_path, clock, monkeypatch, seed):
    shrink_limits(monkeypatch)
    rng, model = random.Random(seed), ENGINES["memory"](tmp_path / "model", clock)
    engine = make_packed_engine(tmp_path, clock)
    for step in range(150):
        change = random_change(rng)
        assert change(engine) == change(model), step
        if step % 10 == 9:
            clock.advance(400)
            action = rng.choice(["compact", "rebuild", "pack", "write files"])
            if action == "rebuild":
                remove_index(tmp_path)
            engine = make_packed_engine(tmp_path, clock, writes_files=action == "write files")
            (pack_files if action == "pack" else maintain)(engine)
            assert everything_in(engine) == everything_in(model), (step, action)
