"""The order of effects on which crash safety depends. tests/crash covers every crash point."""

import errno
import glob
import os

import pytest

from objstore.core.errors import InsufficientStorage
from objstore.runtime.disk.fs import Fs
from objstore.storage.engine import Absent
from tests.support.objects import directory_of, make_address, make_disk_engine, names_of, outbox_of, put, ts
from tests.support.recording_fs import RecordingFs

ADDRESS = make_address()
OLD, NEW = 1_700_000_000.0, 1_700_000_001.0
BIG = {f"x_object_meta_{n:02}": "v" * 200 for n in range(40)}


def effects_of(tmp_path, action):
    fs = RecordingFs()
    action(make_disk_engine(tmp_path, fs=fs))
    return fs


def state(tmp_path):
    stored = make_disk_engine(tmp_path).open(ADDRESS)
    if isinstance(stored, Absent):
        return None
    with stored:
        return stored.body.pread(100, 0), dict(stored.headers)


def test_threat_crashmonkey_nothing_is_visible_before_it_is_durable(tmp_path):
    """OSDI'14: most crash bugs are missing or misplaced syncs."""
    fs = effects_of(tmp_path, lambda engine: put(engine, ADDRESS, b"new", NEW))
    name = "1700000001.00000.data"
    link = fs.index("link", name)
    syncs = [index for index, event in enumerate(fs.events) if event[0] == "sync"]
    writes = [index for index, event in enumerate(fs.events) if event[0] in ("write", "set attributes")]
    body_sync = max(index for index in syncs if index < link)
    assert all(index < body_sync for index in writes if fs.events[index][1] != "hashes.invalid")
    directory = str(directory_of(tmp_path, ADDRESS))
    parents = [directory, os.path.dirname(directory), os.path.dirname(os.path.dirname(directory))]
    for path in parents:
        assert fs.index("sync directory", path) > link


def test_the_suffix_is_durably_listed_before_the_name_appears(tmp_path):
    """Else a power cut leaves a stale digest that is never compared again (design.md, Facts)."""
    engine = make_disk_engine(tmp_path)
    put(engine, make_address("other"))
    engine.hashes("sda", 0, "5")
    fs = effects_of(tmp_path, lambda engine: put(engine, ADDRESS, b"new", NEW))
    assert fs.index("write", "hashes.invalid") < fs.index("sync", "hashes.invalid") < fs.index("link", ".data")


def test_a_suffix_that_is_listed_is_not_listed_again(tmp_path):
    engine = make_disk_engine(tmp_path)
    engine.hashes("sda", 0, "5")
    put(engine, ADDRESS, b"old", OLD)
    fs = effects_of(tmp_path, lambda engine: put(engine, ADDRESS, b"new", NEW))
    assert ("write", "hashes.invalid") not in fs.events


def test_threat_minio_17416_a_name_that_is_taken_is_replaced_never_unlinked(tmp_path):
    put(make_disk_engine(tmp_path), ADDRESS, b"old", OLD)
    fs = effects_of(tmp_path, lambda engine: put(engine, ADDRESS, b"new", OLD))
    assert not [event for event in fs.events if event[0] == "unlink" and event[1].endswith(".data")]
    assert fs.index("rename", "1700000000.00000.data")
    assert names_of(tmp_path, ADDRESS) == ["1700000000.00000.data"]


def test_what_is_superseded_goes_only_after_the_new_is_durable(tmp_path):
    put(make_disk_engine(tmp_path), ADDRESS, b"old", OLD)
    fs = effects_of(tmp_path, lambda engine: put(engine, ADDRESS, b"new", NEW))
    assert fs.index("sync directory", ADDRESS.hash_hex) < fs.index("unlink", "1700000000.00000.data")


def promise(engine, at=NEW):
    engine.promise(ADDRESS, ts(at), ts(0), ts(0))


def promises(tmp_path):
    return list((tmp_path / "sda" / "tmp").iterdir())


def test_a_promise_is_durable_with_the_directories_that_its_write_will_find_made(tmp_path):
    fs = effects_of(tmp_path, promise)
    name = f"promise-{ADDRESS.hash_hex}"
    assert fs.index("write", name) < fs.index("sync", name)
    assert fs.index("write", name) < fs.index("sync directory", "/sda/tmp")
    synced = [event[1].removeprefix(str(tmp_path)) for event in fs.events if event[0] == "sync directory"]
    assert synced == ["/sda", "/sda/objects", "/sda", "/sda/tmp"]


@pytest.mark.parametrize("left", [b"", b"17000", b"\0" * 60], ids=["empty", "cut", "zeros"])
def test_a_promise_that_a_crash_cut_short_is_replaced_by_the_next(tmp_path, left):
    engine = make_disk_engine(tmp_path)
    promise(engine, OLD)
    promises(tmp_path)[0].write_bytes(left)
    promise(engine)
    assert engine.unresolved_promises(ADDRESS) == [(ts(NEW), True)]


@pytest.mark.parametrize("effect", ["write", "sync"])
def test_a_promise_that_cannot_be_stored_holds_nobody_off(tmp_path, effect):
    fs = RecordingFs(fail={effect: OSError(errno.ENOSPC, "full")})
    with pytest.raises(InsufficientStorage):
        promise(make_disk_engine(tmp_path, fs=fs))
    assert promises(tmp_path) == []


def test_a_deferred_row_is_synced_with_its_directories(tmp_path):
    from objstore.storage.outbox.pending import DeferredUpdate

    update = DeferredUpdate("PUT", "a", "c", "o", {"x-size": "1"})
    fs = effects_of(tmp_path, lambda engine: outbox_of(engine).defer("sda", 0, "0" * 29 + "abc", ts(NEW), update))
    rename = fs.index("rename", "-1700000001.00000")
    assert any(event[0] == "sync" for event in fs.events[:rename])
    for ending in ("/abc", "/async_pending", "/sda"):
        assert fs.index("sync directory", ending) > rename


@pytest.mark.parametrize("effect", ["open unnamed", "preallocate", "write", "set attributes", "sync", "link"])
@pytest.mark.parametrize("code", [errno.ENOSPC, errno.EDQUOT, errno.EIO], ids=errno.errorcode.get)
def test_a_full_or_failing_disk_is_insufficient_storage_and_leaves_the_old(tmp_path, effect, code):
    put(make_disk_engine(tmp_path), ADDRESS, b"old", OLD)
    fs = RecordingFs(fail={effect: OSError(code, os.strerror(code))})
    with pytest.raises(InsufficientStorage):
        put(make_disk_engine(tmp_path, fs=fs), ADDRESS, b"n" * 100_000, NEW)
    assert state(tmp_path)[0] == b"old"
    assert names_of(tmp_path, ADDRESS) == ["1700000000.00000.data"]


class _NoUnnamedFiles(Fs):
    def open_unnamed(self, directory):
        raise OSError(errno.EOPNOTSUPP, "no O_TMPFILE here")


def test_without_unnamed_files_a_temporary_is_renamed(tmp_path):
    engine = make_disk_engine(tmp_path, fs=_NoUnnamedFiles())
    put(engine, ADDRESS, b"old", OLD)
    put(engine, ADDRESS, b"new", OLD, **BIG)
    with engine.create(ADDRESS, 1) as writer:
        writer.write(b"x")
    assert state(tmp_path)[0] == b"new"
    assert list((tmp_path / "sda" / "tmp").iterdir()) == []


def test_a_directory_that_a_cleaner_removed_is_made_again(tmp_path):
    engine = make_disk_engine(tmp_path)
    with engine.create(ADDRESS, 3) as writer:
        writer.write(b"new")
        directory_of(tmp_path, ADDRESS).rmdir()
        directory_of(tmp_path, ADDRESS).parent.rmdir()
        writer.commit(ts(NEW), {"etag": "x"})
    assert state(tmp_path)[0] == b"new"


class _HastyCleaner(Fs):
    """Removes every empty hash directory once, at the last moment before something is linked into it."""

    def __init__(self):
        super().__init__()
        self.removed = set()

    def _clean(self, directory):
        if directory not in self.removed and not os.listdir(directory):
            self.removed.add(directory)
            os.rmdir(directory)

    def link(self, fd, path):
        self._clean(os.path.dirname(path))
        super().link(fd, path)

    def lock(self, path, *arguments):
        for directory in glob.glob(f"{os.path.dirname(path)}/???/*/"):
            self._clean(directory.rstrip("/"))
        return super().lock(path, *arguments)

    def set_attributes(self, fd, attributes):
        if sum(map(len, attributes.values())) > 4000:
            raise OSError(errno.ENOSPC, "the attributes do not fit")
        super().set_attributes(fd, attributes)


@pytest.mark.parametrize("headers", [{}, BIG], ids=["attributes", "overflow"])
@pytest.mark.parametrize("next_part_power", [None, 20])
def test_every_link_survives_the_removal_of_its_empty_directory(tmp_path, headers, next_part_power):
    fs, count = _HastyCleaner(), 1 if next_part_power is None else 2
    engine = make_disk_engine(tmp_path, fs=fs)
    with engine.create(ADDRESS, 3) as writer:
        writer.write(b"new")
        writer.commit(ts(NEW), {"etag": "x", **headers})
    if next_part_power is not None:
        engine.link_ahead(ADDRESS, next_part_power)
    assert fs.removed and len(list(tmp_path.rglob("[0-9]*.data"))) == count
    assert state(tmp_path)[0] == b"new" and headers.items() <= state(tmp_path)[1].items()
