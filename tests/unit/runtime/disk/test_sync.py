"""runtime/disk/sync.py and green_fs.py: syncs that are submitted together, and locks that threads take in turn."""

import errno
import os

import pytest

from objstore.core.errors import LockTimeout
from objstore.runtime import green
from objstore.runtime.disk import green_fs, sync
from objstore.runtime.disk.green_fs import GreenFs


@pytest.fixture
def synced_in_turn(monkeypatch):
    """The descriptors that were not left to the kernel's asynchronous I/O."""
    fds, fsync = [], os.fsync
    monkeypatch.setattr(sync, "_idle", [])
    monkeypatch.setattr(os, "fsync", lambda fd: (fds.append(fd), fsync(fd)))
    return fds


@pytest.fixture
def fds(tmp_path):
    opened = [os.open(tmp_path / f"f{number}", os.O_WRONLY | os.O_CREAT) for number in range(11)]
    opened.append(os.open(tmp_path, os.O_RDONLY))
    yield opened
    for fd in opened:
        os.close(fd)


def test_files_and_directories_are_synced_by_the_kernel(fds, synced_in_turn):
    if not sync._Context().sync(fds[:1]):
        pytest.skip("this kernel has no asynchronous fsync")
    sync.sync_all(fds)
    assert synced_in_turn == []


@pytest.mark.parametrize("taken", [0, 1, 3])
def test_what_the_kernel_does_not_take_is_synced_in_turn(fds, synced_in_turn, monkeypatch, taken):
    counts = iter([taken])
    monkeypatch.setattr(sync._Context, "sync", lambda self, some: next(counts, 0))
    sync.sync_all(fds)
    assert synced_in_turn == fds[taken:]


def test_a_descriptor_that_cannot_be_synced_is_an_error(fds):
    read_fd, write_fd = os.pipe()
    try:
        with pytest.raises(OSError) as raised:
            sync.sync_all([*fds[:2], read_fd, fds[2]])
    finally:
        os.close(read_fd)
        os.close(write_fd)
    assert raised.value.errno == errno.EINVAL


def test_many_threads_sync_at_once(fds):
    pool = green.ThreadPool(8)
    assert [job.join() for job in [pool.start(sync.sync_all, fds) for _ in range(24)]] == [None] * 24


def test_threads_take_a_lock_in_turn_without_polling(tmp_path, monkeypatch):
    monkeypatch.setattr(green_fs, "_pause", lambda seconds: pytest.fail("polled"))
    fs, pool, inside = GreenFs(), green.ThreadPool(5), []

    def hold(number):
        with fs.lock(f"{tmp_path}/.lock", 60):
            inside.append(number)
            fs.sync_directory(str(tmp_path))
            inside.append(number)

    for job in [pool.start(hold, number) for number in range(5)]:
        job.join()
    assert inside[::2] == inside[1::2] and sorted(inside[::2]) == [0, 1, 2, 3, 4]


def test_waiting_for_a_lock_ends_in_time(tmp_path):
    fs, pool = GreenFs(), green.ThreadPool(1)
    first, second = fs.lock(f"{tmp_path}/.lock", 1), pool.run(fs.lock, f"{tmp_path}/.lock", 0.01)
    with first, pytest.raises(LockTimeout):
        pool.run(second.__enter__)


def test_a_new_file_is_synced_with_its_directory_in_one_wait(tmp_path, monkeypatch):
    waits = []
    monkeypatch.setattr(
        green_fs, "sync_all", lambda fds: waits.append([os.readlink(f"/proc/self/fd/{fd}") for fd in fds])
    )
    GreenFs().create_file(f"{tmp_path}/new", b"data")
    assert waits == [[f"{tmp_path}/new", str(tmp_path)]]
