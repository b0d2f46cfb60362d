"""A batch leaves the files of its deleted objects for later, unless that would be unsafe or unbounded."""

import errno

import pytest

from objstore.core.errors import DomainError
from objstore.runtime.disk.devices import Reserve
from objstore.runtime.disk.fs import Fs
from objstore.storage.packed import superseded
from objstore.storage.packed.log import Transaction
from tests.support.objects import ts
from tests.support.packed import LARGE, NOW, address, body_of, maintain, store


class Drive(Fs):
    """A file system with a given share of free space, which counts its syncs."""

    def __init__(self, free_share=0.5):
        super().__init__()
        self.free_share, self.sync_count = free_share, 0

    def free_space(self, path):
        return int(self.free_share * 10**12), 10**12

    def sync(self, fd):
        self.sync_count += 1

    sync_data = sync_directory = sync


def file_count(root):
    return len(list(root.glob("sda/objects/*/???/*/*.data")))


def delete(engine, *names):
    with engine.batch("sda", 0) as batch:
        for name in names:
            batch.delete(address(name), ts(NOW + 1))


def with_files(engine, count):
    for name in range(count):
        store(engine, name, LARGE)
    return engine


def test_the_syncs_of_a_batch_do_not_depend_on_its_files_and_another_process_removes_them(start, tmp_path):
    engine, counts = with_files(start(fs := Drive()), 7), []
    for names in ([0], [1], [2, 3, 4, 5]):
        fs.sync_count = 0
        delete(engine, *names)
        counts.append(fs.sync_count)
    assert (counts[1], file_count(tmp_path)) == (counts[2], 7)
    maintain(start())
    assert (file_count(tmp_path), body_of(engine, 6)) == (1, LARGE)
    assert not list(tmp_path.glob("sda/tmp/superseded/*"))


def test_an_object_that_is_written_again_meanwhile_stays(start, tmp_path):
    delete(engine := with_files(start(Drive()), 1), 0)
    store(engine, 0, LARGE + b"new", NOW + 2)
    maintain(engine)
    assert (file_count(tmp_path), body_of(engine, 0)) == (1, LARGE + b"new")


def test_the_list_of_a_batch_that_has_failed_removes_nothing(start, tmp_path, monkeypatch):
    def fail(transaction):
        raise OSError(errno.EIO, "failed")

    engine = with_files(start(Drive()), 1)
    with monkeypatch.context() as patch, pytest.raises(DomainError):
        patch.setattr(Transaction, "commit", fail)
        delete(engine, 0)
    assert list(tmp_path.glob("sda/tmp/superseded/*"))
    maintain(engine)
    assert body_of(engine, 0) == LARGE


@pytest.mark.parametrize(("free_share", "reserve"), [(0.09, "0"), (0.5, "100%")], ids=["nearly full", "in its reserve"])
def test_a_drive_that_needs_the_space_gets_it_at_once(start, tmp_path, free_share, reserve):
    with_files(start(), 1)
    delete(start(Drive(free_share), reserve=Reserve.parse(reserve)), 0)
    assert file_count(tmp_path) == 0


def test_batches_remove_their_own_files_while_too_many_lists_wait(start, tmp_path, monkeypatch):
    monkeypatch.setattr(superseded, "LISTS_MAX", 2)
    engine = with_files(start(Drive()), 4)
    for name in range(4):
        delete(engine, name)
    assert file_count(tmp_path) == 2
