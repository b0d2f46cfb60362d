"""A large file loses its name at once, and another thread waits for its blocks to be freed."""

import os
import queue
import threading

import pytest

from objstore.runtime.disk.green_fs import SLOW_TO_FREE_BYTES, GreenFs
from tests.support.objects import make_packed_engine, ts
from tests.support.packed import NOW, address, store


class Drive(GreenFs):
    def __init__(self, free_share=0.5):
        super().__init__()
        self._free_share = free_share

    def free_space(self, path):
        return int(self._free_share * (1 << 40)), 1 << 40


@pytest.fixture
def freed_by(monkeypatch):
    """The threads that have closed a large file without a name."""
    threads, close = queue.Queue(), os.close

    def watched(fd):
        status = os.fstat(fd)
        close(fd)
        if not status.st_nlink and status.st_size >= SLOW_TO_FREE_BYTES:
            threads.put(threading.current_thread())

    monkeypatch.setattr(os, "close", watched)
    return threads


def test_a_write_batch_does_not_free_the_large_file_that_it_deletes(tmp_path, freed_by):
    engine = make_packed_engine(tmp_path, fs=Drive())
    store(engine, "o", bytes(SLOW_TO_FREE_BYTES))
    with engine.batch("sda", 0) as batch:
        batch.delete(address("o"), ts(NOW + 1))
    assert engine.remove_postponed("sda", 0)
    assert not list(tmp_path.rglob("*.data"))
    assert freed_by.get(timeout=120) is not threading.current_thread()


@pytest.mark.parametrize(("size", "free_share"), [(SLOW_TO_FREE_BYTES - 1, 0.5), (SLOW_TO_FREE_BYTES, 0.05)])
def test_a_small_file_and_a_file_on_a_nearly_full_drive_are_freed_at_once(tmp_path, monkeypatch, size, free_share):
    path = tmp_path / "file"
    path.touch()
    os.truncate(path, size)
    with monkeypatch.context() as patch:
        patch.delattr(os, "open")
        Drive(free_share).discard(str(path))
    assert not path.exists()


def test_a_missing_file_is_no_error(tmp_path):
    Drive().discard(str(tmp_path / "file"))
    assert not list(tmp_path.iterdir())
