"""Failed calls and killed processes lose no acknowledged write, revive no removed one, and leave the drive in sync."""

import errno
import os
import random
import shutil
from contextlib import suppress

import pytest

from objstore.core.errors import DeviceUnavailable, InsufficientStorage
from objstore.runtime.disk.devices import Reserve
from objstore.runtime.disk.fs import Fs
from objstore.storage.engine import Absent
from objstore.storage.packed import tail
from objstore.storage.packed.compaction import MERGE_AFTER_S
from objstore.storage.packed.head import witness_path
from objstore.storage.packed.index import Index
from objstore.storage.packed.local_reader import ReadOnlyLog
from objstore.storage.packed.rows import names_of
from objstore.storage.resolve import data_name
from tests.support.damage import damage, emptied, zeroed
from tests.support.objects import ts
from tests.support.packed import (
    NOW,
    address,
    body_of,
    is_stale,
    log_directory,
    maintain,
    remove_index,
    shrink_limits,
    store,
    volumes,
    write_only_files,
)

NAMES = range(8)
FAILURES = (OSError, InsufficientStorage, DeviceUnavailable)
EFFECTS = ("write", "write_at", "sync", "sync_data", "sync_directory", "truncate", "punch_hole", "rename", "unlink")


class Killed(BaseException):
    pass


class Faults:
    """Makes effects on the drive fail at random, before or after they take place. A killed process has no more."""

    def __init__(self, chance, monkeypatch):
        self.rate, self.is_killed, self._chance = 0.0, False, chance
        for owner, names in ((Fs, (*EFFECTS, "open_new", "link_name")), (Index, ("merge", "note_erased"))):
            for name in names:
                monkeypatch.setattr(owner, name, self._failing(name, getattr(owner, name)))

    def _failing(self, name, effect):
        def failing(owner, *arguments):
            if self.is_killed:
                raise Killed
            if self._chance.random() >= self.rate:
                return effect(owner, *arguments)
            if name == "write":
                effect(owner, arguments[0], arguments[1][: self._chance.randrange(len(arguments[1]) + 1)])
            elif name != "open_new" and self._chance.random() < 0.5:
                effect(owner, *arguments)
            code = self._chance.choice((errno.EIO, errno.ENOSPC, None))
            self.is_killed = code is None
            raise Killed if code is None else OSError(code, os.strerror(code))

        return failing


def state(engine, name):
    """Returns the body and the posted value of an object, or None."""
    stored = engine.open(address(name))
    if isinstance(stored, Absent):
        return None
    with stored:
        return stored.body.pread(stored.size, 0), stored.headers.get("x-object-meta-n")


def change(chance, engine, name, before, at):
    """Returns a change of an object, and its state afterwards."""
    kind, body = chance.choice(("put", "put", "post", "delete", "hand off")), chance.randbytes(chance.randrange(400))
    if kind == "post" and before is not None:
        return lambda: engine.post(address(name), ts(at), {"x-object-meta-n": str(at)}, None), (before[0], str(at))
    if kind == "delete":
        return lambda: engine.delete(address(name), ts(at)), None
    if kind == "hand off":
        found, suffix = engine.partition("sda", 0, "0"), address(name).suffix
        return lambda: found.remove_confirmed(suffix, found.inventory(suffix), None), None
    return lambda: store(engine, name, body, at), (body, None)


@pytest.mark.long_except("0", "1")
@pytest.mark.parametrize("seed", range(40))
def test_processes_that_fail_at_any_effect_leave_the_log_to_the_others(start, tmp_path, clock, monkeypatch, seed):
    shrink_limits(monkeypatch)
    chance, expected = random.Random(seed), dict.fromkeys(NAMES)
    faults, processes = Faults(chance, monkeypatch), [start(), start(), start()]
    for _ in range(200):
        clock.advance(chance.choice([1, 1, 6, MERGE_AFTER_S]))
        number, name = chance.randrange(3), chance.choice(NAMES)
        engine, possible = processes[number], [expected[name]]
        faults.rate = chance.choice((0.0, 0.05, 0.3))
        with suppress(*FAILURES, Killed):
            if chance.random() < 0.3:
                for _ in range(chance.randrange(12)):
                    engine.maintain("sda", 0)
            else:
                act, after = change(chance, engine, name, expected[name], clock.now().seconds)
                possible.append(after)
                act()
                possible = [after]
        if faults.is_killed:
            processes[number] = start()
        faults.rate, faults.is_killed = 0.0, False
        if len(possible) > 1:
            with chance.choice(processes).drive("sda", 0).log.begin():
                pass  # The next writer decides whether an interrupted write counts.
        expected[name] = state(chance.choice(processes), name)
        assert expected[name] in possible
        other = chance.choice(NAMES)
        assert state(chance.choice(processes), other) == expected[other]
    maintain(processes[0])
    remove_index(tmp_path)
    maintain(rebuilt := start())
    for engine in (*processes, rebuilt):
        assert {name: state(engine, name) for name in NAMES} == expected
    assert not is_stale(tmp_path)


def test_memory_stays_bounded_while_the_index_cannot_be_written(engine, start, monkeypatch):
    def fail(*_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    shrink_limits(monkeypatch)
    limit = 4 * tail.RECORDS_MAX
    store(engine, 0, b"body")
    with monkeypatch.context() as patch:
        patch.setattr(Index, "merge", fail)
        for name in range(1, limit):
            store(engine, name, b"body")
        with pytest.raises(InsufficientStorage):
            store(engine, "one more", b"body")
        assert {body_of(start(), name) for name in range(limit)} == {b"body"}
    store(engine, "one more", b"body")
    assert len(engine.drive("sda", 0).log.view().tail.rows) == 1


@pytest.fixture
def without_log(start, tmp_path, monkeypatch):
    """Stores the object "old" on a drive that has only files, as one of Swift does."""
    with monkeypatch.context() as patch:
        write_only_files(patch)
        store(start(), "old", b"body")
    shutil.rmtree(log_directory(tmp_path))
    os.unlink(witness_path(str(log_directory(tmp_path))))


@pytest.mark.usefixtures("without_log")
@pytest.mark.parametrize(
    ("owner", "effect"), [(Fs, "open_new"), (Fs, "write_at"), (Index, "create"), (Fs, "write"), (Fs, "link_name")]
)
def test_a_drive_without_space_for_its_first_log_serves_its_files(engine, start, tmp_path, monkeypatch, owner, effect):
    def fail(*_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    with monkeypatch.context() as patch:
        patch.setattr(owner, effect, fail)
        for process in (engine, engine, start()):
            with pytest.raises(InsufficientStorage):
                store(process, "new", b"body")
            assert (body_of(process, "old"), body_of(process, "new")) == (b"body", None)
    store(engine, "new", b"body")
    assert body_of(engine, "old") == body_of(engine, "new") == b"body" and not is_stale(tmp_path)


@pytest.mark.usefixtures("without_log")
def test_a_deletion_creates_the_first_log_in_the_reserve_of_a_full_drive(start):
    engine = start(reserve=Reserve(1 << 60, False))
    with pytest.raises(InsufficientStorage):
        store(engine, "new", b"body")
    engine.delete(address("old"), ts(NOW + 1))
    assert body_of(engine, "old") is None and not engine.drive("sda", 0).look(address("old")).files


def test_a_process_keeps_only_the_tail_in_memory(engine, start, monkeypatch):
    shrink_limits(monkeypatch)
    reader = start()
    for name in range(100):
        store(engine, name, b"body")
        assert body_of(reader, name) == b"body"
        assert max(len(each.drive("sda", 0).log.view().tail.rows) for each in (engine, reader)) < tail.RECORDS_MAX


@pytest.mark.parametrize("change_page", [zeroed, emptied])
def test_a_lost_page_of_the_index_hides_no_object(engine, start, tmp_path, change_page):
    with engine.batch("sda", 0) as batch:
        for name in range(300):
            batch.store(address(name), b"", 0, ts(NOW), {})
    engine.drive("sda", 0).log.seal()
    (index,) = log_directory(tmp_path).glob("index-*.db")
    damage(str(index), "objects", change_page, leaves=1)
    restarted = start()
    assert {body_of(restarted, name) for name in range(300)} == {b""}


def test_a_reader_misses_no_record_after_a_new_volume_was_begun_twice(engine, start, tmp_path):
    class DyingBeforeTheHead(Fs):
        def write_at(self, fd, data, offset):
            raise Killed

    store(engine, "o", b"old")
    with pytest.raises(Killed):
        start(DyingBeforeTheHead()).drive("sda", 0).log.seal()
    assert len(volumes(tmp_path)) == 2
    local = ReadOnlyLog(Fs(), str(log_directory(tmp_path)))
    local.view()
    store(engine, "o", b"new", NOW + 1)
    log = engine.drive("sda", 0).log
    with log.begin() as transaction:
        log._switch_volume(transaction.view)
    assert names_of(local.view().row(bytes.fromhex(address("o").hash_hex))) == (data_name(ts(NOW + 1)),)
