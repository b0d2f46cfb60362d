"""The contract of storage/engine.py, on every engine."""

from functools import partial

import pytest

from objstore.core.errors import Conflict, DeviceUnavailable, LostPromise, Promised
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.runtime.checksum import crc32c
from objstore.storage.engine import Absent
from objstore.storage.outbox.pending import DeferredUpdate
from objstore.storage.promises import HELD_S, KEPT_S
from tests.support import objects
from tests.support.clock import SimClock
from tests.support.objects import make_disk_engine, make_memory_engine, make_packed_engine, outbox_of, put, ts

NOW = 1_700_000_100.0
ENGINES = {
    "no ring": make_disk_engine,
    "packed": make_packed_engine,
    "files": partial(make_packed_engine, writes_files=True),
    "memory": make_memory_engine,
}
make_address = partial(objects.make_address, partition="0")


@pytest.fixture
def clock():
    return SimClock(NOW)


@pytest.fixture(params=ENGINES)
def engine(request, tmp_path, clock):
    return ENGINES[request.param](tmp_path, clock)


ADDRESS = make_address()


def whole(engine, address=ADDRESS):
    with engine.open(address) as stored:
        return stored.body.pread(stored.size, 0)


def test_nothing_is_known_about_a_name_never_used(engine):
    assert engine.open(ADDRESS) == Absent(None)


def test_what_was_put_is_read_back(engine):
    put(engine, ADDRESS, b"hello", 1_700_000_000.0, x_object_meta_a="1")
    with engine.open(ADDRESS) as stored:
        assert stored.headers["content-type"] == "text/plain"
        assert stored.headers["x-object-meta-a"] == "1"
        assert stored.timestamp == stored.data_timestamp == stored.content_type_timestamp == ts(1_700_000_000.0)
        assert (stored.size, stored.headers["content-length"]) == (5, "5")
        assert stored.body.pread(3, 1) == b"ell"
        assert stored.body.pread_cached(3, 1) in (b"ell", None)
        assert stored.crc32c == stored.body.crc32c() is not None
    assert whole(engine) == b"hello"


def test_an_upload_ends_quickly_unless_it_replaces_something(engine):
    with engine.create(ADDRESS, None) as writer:
        assert writer.ends_quickly
    put(engine, ADDRESS, b"hello", 1_700_000_000.0)
    with engine.create(ADDRESS, None) as writer:
        assert not writer.ends_quickly


@pytest.mark.parametrize(
    "body",
    [b"", b"hello", bytearray(b"hello"), memoryview(b"hello")],
    ids=["empty", "bytes", "bytearray", "memoryview"],
)
def test_what_is_stored_in_one_go_is_as_what_was_written(engine, body):
    engine.store(ADDRESS, body, crc32c(body), ts(1_700_000_000.0), {"etag": "e" * 32, "x-object-meta-a": "1"})
    with engine.open(ADDRESS) as stored:
        assert stored.headers["x-object-meta-a"] == "1"
        assert stored.headers["content-length"] == str(len(body))
        assert stored.data_timestamp == ts(1_700_000_000.0)
        assert stored.crc32c == stored.body.crc32c() is not None
    assert whole(engine) == bytes(body)


def test_what_is_stored_in_one_go_replaces_what_is_older(engine):
    put(engine, ADDRESS, b"old", 1_700_000_000.0)
    engine.store(ADDRESS, b"new", crc32c(b"new"), ts(1_700_000_001.0), {"etag": "e" * 32})
    put(engine, ADDRESS, b"late", 1_700_000_000.5)
    assert whole(engine) == b"new"


def test_an_empty_object(engine):
    put(engine, ADDRESS, b"")
    with engine.open(ADDRESS) as stored:
        assert (stored.size, stored.body.pread(10, 0)) == (0, b"")


@pytest.mark.parametrize("order", [(1, 2), (2, 1)], ids=["in order", "the older arrives last"])
def test_the_newest_put_wins_in_any_order(engine, order):
    for number in order:
        put(engine, ADDRESS, b"version %d" % number, 1_700_000_000.0 + number)
    assert whole(engine) == b"version 2"


def test_a_put_at_the_same_time_replaces(engine):
    put(engine, ADDRESS, b"one")
    put(engine, ADDRESS, b"two")
    assert whole(engine) == b"two"


def test_an_upload_that_is_not_committed_leaves_nothing(engine):
    with engine.create(ADDRESS, 5) as writer:
        writer.write(b"hello")
        assert (writer.size, engine.open(ADDRESS)) == (5, Absent(None))
    assert engine.open(ADDRESS) == Absent(None)


def test_a_deleted_object_says_when(engine):
    put(engine, ADDRESS)
    engine.delete(ADDRESS, ts(1_700_000_005.0))
    assert engine.open(ADDRESS) == Absent(ts(1_700_000_005.0))


def test_a_tombstone_stays_where_nothing_was(engine):
    engine.delete(ADDRESS, ts(1_700_000_005.0))
    put(engine, ADDRESS, b"late", 1_700_000_004.0)
    assert engine.open(ADDRESS) == Absent(ts(1_700_000_005.0))


def test_a_put_after_a_delete_revives(engine):
    engine.delete(ADDRESS, ts(1_700_000_005.0))
    put(engine, ADDRESS, b"again", 1_700_000_006.0)
    assert whole(engine) == b"again"


def test_an_offset_breaks_ties(engine):
    put(engine, ADDRESS, b"one")
    engine.delete(ADDRESS, ts(1_700_000_000.0, 1))
    assert engine.open(ADDRESS) == Absent(ts(1_700_000_000.0, 1))


def test_a_post_replaces_user_metadata_and_nothing_else(engine):
    put(
        engine, ADDRESS, x_object_meta_a="1", x_object_sysmeta_s="kept", x_object_transient_sysmeta_t="gone",
        content_encoding="gzip", x_static_large_object="True",
    )  # fmt: skip
    engine.post(ADDRESS, ts(1_700_000_001.0), {"x-object-meta-b": "2", "etag": "forged"}, None)
    with engine.open(ADDRESS) as stored:
        assert stored.headers["x-object-meta-b"] == "2"
        assert stored.headers["x-object-sysmeta-s"] == "kept"
        assert stored.headers["x-static-large-object"] == "True"
        assert stored.headers["content-type"] == "text/plain"
        assert stored.etag == "5d41402abc4b2a76b9719d911017c592"
        assert {"x-object-meta-a", "x-object-transient-sysmeta-t", "content-encoding"}.isdisjoint(stored.headers)
        assert (stored.timestamp, stored.data_timestamp) == (ts(1_700_000_001.0), ts(1_700_000_000.0))
        assert stored.content_type_timestamp == ts(1_700_000_000.0)


def test_a_posted_content_type_outlives_later_posts_without_one(engine):
    put(engine, ADDRESS)
    engine.post(ADDRESS, ts(1_700_000_001.0), {"content-type": "image/png"}, ts(1_700_000_001.0))
    engine.post(ADDRESS, ts(1_700_000_002.0), {"x-object-meta-b": "2"}, None)
    with engine.open(ADDRESS) as stored:
        assert stored.headers["content-type"] == "image/png"
        assert stored.headers["x-object-meta-b"] == "2"
        assert stored.content_type_timestamp == ts(1_700_000_001.0)


def test_a_put_ends_an_older_posted_content_type(engine):
    put(engine, ADDRESS)
    engine.post(ADDRESS, ts(1_700_000_001.0), {"content-type": "image/png"}, ts(1_700_000_001.0))
    put(engine, ADDRESS, b"new", 1_700_000_002.0)
    with engine.open(ADDRESS) as stored:
        assert stored.headers["content-type"] == "text/plain"


def test_a_post_without_its_data_serves_nobody(engine):
    engine.post(ADDRESS, ts(1_700_000_001.0), {"x-object-meta-b": "2"}, None)
    assert engine.open(ADDRESS) == Absent(None)
    put(engine, ADDRESS)
    with engine.open(ADDRESS) as stored:
        assert stored.headers["x-object-meta-b"] == "2"


def test_names_and_values_keep_every_byte(engine):
    address = make_address("ö ü/\N{PILE OF POO}%2F\0")
    put(engine, address, x_object_meta_note="h\xc3\xabllo", x_object_meta_raw="\xff\xfe")
    with engine.open(address) as stored:
        assert stored.headers["x-object-meta-note"] == "h\xc3\xabllo"
        assert stored.headers["x-object-meta-raw"] == "\xff\xfe"


def test_policies_do_not_see_each_other(engine):
    put(engine, ADDRESS)
    assert engine.open(make_address(policy_index=1)) == Absent(None)


def test_quarantine_takes_the_object_away(engine):
    put(engine, ADDRESS)
    assert engine.quarantine(ADDRESS) is not None
    assert engine.open(ADDRESS) == Absent(None)
    assert engine.quarantine(ADDRESS) is None


def test_a_write_that_came_after_the_damage_was_seen_is_not_quarantined(engine):
    put(engine, ADDRESS)
    with engine.open(ADDRESS) as damaged:
        seen = damaged.data_timestamp
    put(engine, ADDRESS, at=1_700_000_001.0)
    assert engine.quarantine(ADDRESS, seen) is None
    with engine.open(ADDRESS) as stored:
        assert stored.data_timestamp == ts(1_700_000_001.0)
        assert engine.quarantine(ADDRESS, stored.data_timestamp) is not None


def test_an_unknown_device_is_refused(engine):
    address = make_address(device="sdz")
    calls = [
        lambda: engine.open(address),
        lambda: engine.create(address, 1),
        lambda: engine.store(address, b"x", 0, ts(1), {}),
        lambda: engine.check_free_space("sdz", 1),
        lambda: engine.delete(address, ts(1)),
        lambda: engine.post(address, ts(1), {}, None),
        lambda: engine.hashes("sdz", 0, "0"),
        lambda: engine.invalidate("sdz", 0, "0", ["abc"]),
        lambda: outbox_of(engine).defer("sdz", 0, "0" * 32, ts(1), DeferredUpdate("PUT", "a", "c", "o", {})),
    ]
    for call in calls:
        with pytest.raises(DeviceUnavailable):
            call()


class TestHashes:
    def test_a_partition_that_is_not_there_has_none(self, engine):
        assert engine.hashes("sda", 0, "7") == {}
        assert engine.hashes("sda", 0, "not a number") == {}

    def test_equal_names_give_equal_hashes(self, engine, tmp_path):
        other = make_memory_engine(tmp_path / "other", SimClock(NOW))
        for each in (engine, other):
            put(each, ADDRESS)
            put(each, make_address("p"))
            each.post(ADDRESS, ts(1_700_000_001.0), {}, None)
            each.delete(make_address("q"), ts(1_700_000_001.0))
        assert engine.hashes("sda", 0, "0") == other.hashes("sda", 0, "0")
        assert len(engine.hashes("sda", 0, "0")) == 3

    @pytest.mark.parametrize(
        "change",
        [
            lambda engine: put(engine, ADDRESS, b"new", 1_700_000_003.0),
            lambda engine: engine.post(ADDRESS, ts(1_700_000_003.0), {}, None),
            lambda engine: engine.post(ADDRESS, ts(1_700_000_003.0), {"content-type": "a/b"}, ts(1_700_000_002.0)),
            lambda engine: engine.delete(ADDRESS, ts(1_700_000_003.0)),
            lambda engine: engine.quarantine(ADDRESS),
        ],
        ids=["put", "post", "post content type", "delete", "quarantine"],
    )
    def test_every_change_changes_the_hash(self, engine, change):
        put(engine, ADDRESS)
        before = engine.hashes("sda", 0, "0")
        assert engine.hashes("sda", 0, "0") == before
        change(engine)
        assert engine.hashes("sda", 0, "0") != before

    def test_an_old_tombstone_is_reclaimed_when_its_suffix_is_hashed(self, engine, clock):
        engine.delete(ADDRESS, ts(NOW))
        assert engine.hashes("sda", 0, "0")
        clock.advance(604_801)
        assert engine.hashes("sda", 0, "0", [ADDRESS.suffix]) == {}
        assert engine.open(ADDRESS) == Absent(None)


# Promises


def promise(engine, at, data=0, touched=None):
    engine.promise(ADDRESS, ts(at), ts(data), ts(data if touched is None else touched))


def write(engine, how, at, order=WriteOrder.BY_DATE):
    if how == "commit":
        with engine.create(ADDRESS, 3) as writer:
            writer.write(b"new")
            writer.commit(ts(at), {"etag": "e"}, order=order)
    elif how == "store":
        engine.store(ADDRESS, b"new", crc32c(b"new"), ts(at), {"etag": "e"}, order=order)
    elif how == "post":
        engine.post(ADDRESS, ts(at), {}, None, order=order)
    else:
        engine.delete(ADDRESS, ts(at), order=order)


WRITES = ["commit", "store", "post", "delete"]


@pytest.mark.parametrize("how", WRITES)
def test_nothing_dated_earlier_comes_before_a_promised_write(engine, how):
    put(engine, ADDRESS, b"old", 10.0)
    promise(engine, 30.0, 10.0)
    with pytest.raises(Promised) as refused:
        write(engine, how, 20.0)
    assert refused.value.timestamp == ts(30.0)
    assert engine.live(ADDRESS).timestamp == ts(10.0)
    write(engine, how, 30.0, order=WriteOrder.PROMISED)
    assert engine.live(ADDRESS).timestamp == ts(30.0)


@pytest.mark.parametrize("how", WRITES)
def test_a_promise_ends_when_the_object_changes(engine, how):
    put(engine, ADDRESS, b"old", 10.0)
    promise(engine, 30.0, 10.0)
    put(engine, ADDRESS, b"later", 40.0)
    with pytest.raises(Conflict) as refused:
        write(engine, how, 30.0, order=WriteOrder.PROMISED)
    assert refused.value.timestamp == ts(40.0)
    assert whole(engine) == b"later"


@pytest.mark.parametrize("how", WRITES)
@pytest.mark.parametrize("there", ["store", "post", "delete"])
def test_a_write_that_is_to_be_the_last_lies_below_nothing(engine, how, there):
    put(engine, ADDRESS, b"old", 10.0)
    write(engine, there, 30.0)
    before = engine.live(ADDRESS).names
    with pytest.raises(Conflict) as refused:
        write(engine, how, 20.0, WriteOrder.LAST)
    assert (refused.value.timestamp, engine.live(ADDRESS).names) == (ts(30.0), before)
    write(engine, "store", 40.0, WriteOrder.LAST)
    assert engine.live(ADDRESS).timestamp == ts(40.0)


@pytest.mark.parametrize("order", [WriteOrder.BY_DATE, WriteOrder.PROMISED], ids=["brought", "sent"])
def test_a_later_post_comes_after_the_promised_write(engine, order):
    put(engine, ADDRESS, b"old", 10.0)
    promise(engine, 30.0, 10.0)
    with pytest.raises(Promised):
        write(engine, "post", 40.0)
    write(engine, "store", 30.0, order)
    write(engine, "post", 40.0)
    assert (whole(engine), engine.live(ADDRESS).timestamp) == (b"new", ts(40.0))


@pytest.mark.parametrize("how", WRITES)
def test_a_later_post_stands_in_for_no_promised_write_but_a_post(engine, clock, how):
    put(engine, ADDRESS, b"old", 10.0)
    promise(engine, 30.0, 10.0)
    clock.advance(HELD_S + 0.1)
    write(engine, "post", 40.0)
    with pytest.raises(Conflict if how == "post" else LostPromise):
        write(engine, how, 30.0, WriteOrder.PROMISED)


def test_a_promise_is_good_for_one_write(engine):
    promise(engine, 30.0)
    write(engine, "store", 30.0, order=WriteOrder.PROMISED)
    with pytest.raises(LostPromise):
        write(engine, "store", 40.0, order=WriteOrder.PROMISED)


def test_a_promised_write_comes_in_time_or_not_at_all(engine, clock):
    promise(engine, 30.0)
    clock.advance(KEPT_S + 0.1)
    with pytest.raises(LostPromise):
        write(engine, "store", 30.0, order=WriteOrder.PROMISED)
    with pytest.raises(Promised):
        write(engine, "store", 20.0)
    clock.advance(HELD_S - KEPT_S)
    write(engine, "store", 20.0)


def test_one_write_at_a_time_is_promised(engine, clock):
    promise(engine, 30.0)
    with pytest.raises(Promised):
        promise(engine, 40.0)
    with pytest.raises(Promised):
        promise(engine, 30.0)  # Of another proxy, which has chosen the same date.
    engine.withdraw(ADDRESS, ts(20.0))  # Of another write.
    with pytest.raises(Promised):
        promise(engine, 40.0)
    engine.withdraw(ADDRESS, ts(30.0))
    promise(engine, 40.0)
    clock.advance(HELD_S)
    promise(engine, 50.0)


@pytest.mark.parametrize(
    ("at", "data", "touched"),
    [(30.0, 5.0, 5.0), (30.0, 10.0, 10.0), (20.0, 10.0, 20.0), (15.0, 10.0, 20.0), (30.0, 5.0, 20.0)],
    ids=["put since", "posted since", "as new", "newer", "another body"],
)
def test_nothing_is_promised_to_who_has_not_seen_what_is_there(engine, at, data, touched):
    put(engine, ADDRESS, b"old", 10.0)
    engine.post(ADDRESS, ts(20.0), {}, None)
    with pytest.raises(Conflict) as refused:
        promise(engine, at, data, touched)
    assert refused.value.timestamp == ts(20.0)
    promise(engine, 30.0, 10.0, 20.0)


def test_a_write_that_had_to_wait_can_be_committed_again(engine, clock):
    promise(engine, 30.0)
    with engine.create(ADDRESS, 3) as writer:
        writer.write(b"new")
        with pytest.raises(Promised):
            writer.commit(ts(20.0), {"etag": "e"})
        engine.withdraw(ADDRESS, ts(30.0))
        writer.commit(ts(20.0), {"etag": "e"})
    assert whole(engine) == b"new"


# Batches


def test_the_writes_of_a_batch_see_each_other(engine):
    with engine.batch("sda", 0) as batch:
        assert batch.stat(ADDRESS) == Absent(None)
        batch.store(ADDRESS, b"new", crc32c(b"new"), ts(10.0), {"etag": "e"})
        batch.post(ADDRESS, ts(20.0), {"x-object-meta-a": "1"}, None)
        stored = batch.stat(ADDRESS)
        assert (stored.size, stored.timestamp, stored.headers["x-object-meta-a"]) == (3, ts(20.0), "1")
        batch.delete(ADDRESS, ts(30.0))
        assert batch.stat(ADDRESS) == Absent(ts(30.0))
    assert engine.open(ADDRESS) == Absent(ts(30.0))


def test_a_refused_write_costs_the_rest_of_its_batch_nothing(engine):
    large, others = b"x" * 100_000, [make_address("p"), make_address("q"), make_address("r")]
    promise(engine, 30.0)
    with engine.batch("sda", 0) as batch:
        for other, body in zip(others, (b"small", large, b"small"), strict=True):
            with pytest.raises(Promised):
                batch.delete(ADDRESS, ts(20.0))
            batch.store(other, body, crc32c(body), ts(10.0), {})
        with pytest.raises(Conflict):
            batch.delete(others[2], ts(5.0), order=WriteOrder.LAST)
    assert [whole(engine, other) for other in others] == [b"small", large, b"small"]


def test_a_batch_uses_a_promise_once(engine):
    promise(engine, 30.0)
    with engine.batch("sda", 0) as batch:
        batch.delete(ADDRESS, ts(30.0), order=WriteOrder.PROMISED)
        with pytest.raises(LostPromise):
            batch.delete(ADDRESS, ts(30.0), order=WriteOrder.PROMISED)
    assert engine.unresolved_promises(ADDRESS) == []
