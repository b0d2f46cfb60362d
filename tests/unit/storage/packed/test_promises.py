"""A promise in the log is as durable as one in a file, and each kind excludes the other."""

import errno

import pytest

from objstore.core.errors import InsufficientStorage, LostPromise, Promised
from objstore.core.wire.consistency.promise import WriteOrder
from objstore.runtime.checksum import crc32c
from objstore.storage.packed import tail
from objstore.storage.packed.compaction import MERGE_AFTER_S
from objstore.storage.promises import HELD_S, KEPT_S, Promise
from tests.support.objects import ts
from tests.support.packed import LARGE, NOW, address, body_of, maintain, remove_index, store, volumes
from tests.support.recording_fs import RecordingFs

OBJECT = address("o")


def in_log(engine, at=NOW + 5):
    with engine.batch("sda", 0) as batch:
        batch.promise(OBJECT, ts(at), ts(at - 1), ts(at - 1))


def in_file(engine, at=NOW + 5):
    engine.promise(OBJECT, ts(at), ts(at - 1), ts(at - 1))
    merge(engine)


def write(engine, body=b"new", at=NOW + 5):
    engine.store(OBJECT, body, crc32c(body), ts(at), {}, order=WriteOrder.PROMISED)


def merge(engine):
    engine.drive("sda", 0).log.seal()


def files(tmp_path):
    return list(tmp_path.glob("sda/tmp/promise-*"))


def test_promises_share_the_sync_of_their_batch_and_need_no_file(start, tmp_path):
    fs = RecordingFs()
    engine = start(fs)
    store(engine, "first", b"")
    fs.events.clear()
    with engine.batch("sda", 0) as batch:
        batch.delete(address("first"), ts(NOW + 1))
        for name in ("o", "other"):
            batch.promise(address(name), ts(NOW + 5), ts(0), ts(0))
    write(engine)
    assert [event[0] for event in fs.events] == ["write", "sync"] * 2
    merge(engine)
    assert [path.name for path in files(tmp_path)] == [f"promise-{address('other').hash_hex}"]


def test_a_promise_blocks_the_later_writes_of_its_batch(engine):
    with engine.batch("sda", 0) as batch:
        batch.promise(OBJECT, ts(NOW + 5), ts(0), ts(0))
        with pytest.raises(Promised):
            batch.delete(OBJECT, ts(NOW))


@pytest.mark.parametrize("event", ["nothing", "merge", "rebuild", "merge and rebuild"])
@pytest.mark.parametrize("body", [b"new", LARGE], ids=["record", "file"])
def test_a_promise_holds_for_other_processes_until_its_write(engine, start, tmp_path, event, body):
    in_log(engine)
    if "merge" in event:
        merge(engine)
    if "rebuild" in event:
        remove_index(tmp_path)
    other = start()
    assert other.unresolved_promises(OBJECT) == [(ts(NOW + 5), True)]
    with pytest.raises(Promised):
        store(other, "o", body)
    write(other, body)
    assert (body_of(start(), "o"), start().unresolved_promises(OBJECT)) == (body, [])
    merge(other)
    assert files(tmp_path) == []


@pytest.mark.parametrize("first", [in_log, in_file])
@pytest.mark.parametrize("second", [in_log, in_file])
def test_a_promise_excludes_another_until_it_expires_and_then_stays_unresolved(engine, start, clock, first, second):
    first(engine)
    with pytest.raises(Promised):
        second(start(), NOW + 6)
    clock.advance(HELD_S)
    second(start(), NOW + 6)
    for _ in range(2):
        assert start().unresolved_promises(OBJECT) == [(ts(NOW + 5), False), (ts(NOW + 6), True)]
        merge(engine)
    with pytest.raises(LostPromise):
        write(engine)
    write(engine, at=NOW + 6)
    engine.withdraw(OBJECT, ts(NOW + 5))
    assert start().unresolved_promises(OBJECT) == []


def test_a_promise_admits_its_write_only_in_time(engine, clock):
    in_log(engine)
    clock.advance(KEPT_S + 0.1)
    with pytest.raises(LostPromise):
        write(engine)


def test_a_released_promise_in_the_log_does_not_hide_the_next_one(engine, start):
    in_log(engine)
    engine.withdraw(OBJECT, ts(NOW + 5))
    in_file(engine, NOW + 6)
    assert start().unresolved_promises(OBJECT) == [(ts(NOW + 6), True)]


def test_a_rebuild_does_not_apply_promises_that_a_file_has_superseded(engine, start, tmp_path):
    in_log(engine)
    engine.withdraw(OBJECT, ts(NOW + 5))
    merge(engine)
    in_file(engine, NOW + 6)
    remove_index(tmp_path)
    assert start().unresolved_promises(OBJECT) == [(ts(NOW + 6), True)]


def test_a_batch_that_fulfils_a_file_keeps_the_promise_that_follows(engine, start, monkeypatch):
    in_file(engine)
    monkeypatch.setattr(tail, "RECORDS_MAX", 1)
    with engine.batch("sda", 0) as batch:
        batch.delete(OBJECT, ts(NOW + 5), order=WriteOrder.PROMISED)
        batch.promise(OBJECT, ts(NOW + 6), ts(NOW + 5), ts(NOW + 5))
    assert start().unresolved_promises(OBJECT) == [(ts(NOW + 6), True)]


def test_an_unresolved_promise_outlives_its_volume(engine, start, clock, tmp_path):
    in_log(engine)
    (volume,) = volumes(tmp_path)
    merge(engine)
    clock.advance(MERGE_AFTER_S)
    maintain(start())
    assert not volume.exists()
    assert start().unresolved_promises(OBJECT) == [(ts(NOW + 5), False)]


def test_a_tail_that_has_only_promises_is_merged_by_age(engine, clock, tmp_path):
    in_log(engine)
    clock.advance(MERGE_AFTER_S)
    maintain(engine)
    assert len(files(tmp_path)) == 1


def test_promises_count_towards_the_size_of_the_tail(engine, monkeypatch):
    monkeypatch.setattr(tail, "RECORDS_MAX", 4)
    for _ in range(2):
        in_log(engine)
        engine.withdraw(OBJECT, ts(NOW + 5))
    head = engine.drive("sda", 0).log.view().head
    assert head.checkpoint == head.end


@pytest.mark.parametrize("effect", ["write", "sync"])
def test_a_promise_that_the_drive_fails_blocks_nothing(engine, start, effect):
    store(engine, "first", b"")
    with pytest.raises(InsufficientStorage):
        in_log(start(RecordingFs(fail={effect: OSError(errno.EIO, "Input/output error")})))
    assert start().unresolved_promises(OBJECT) == []


def test_a_digest_stands_in_for_names_that_do_not_fit():
    names = ("a" * 150, "b" * 150)
    content = Promise(ts(NOW), 1.0, "boot", names).encode(254)
    assert len(content) <= 254
    assert [Promise.decode(content).has_names(each) for each in (names, names[:1], ())] == [True, False, False]
