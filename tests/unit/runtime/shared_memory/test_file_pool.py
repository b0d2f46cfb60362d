"""The pool of files in memory: its limit, and what it does after a failed upload or a late creation."""

import logging
import threading
from pathlib import Path

import pytest

from objstore.core.errors import ClientDisconnected
from objstore.runtime.shared_memory import file_pool, memory_file
from objstore.runtime.shared_memory.memory_file import open_memory_file

PAGE = 4096


@pytest.fixture
def pool(monkeypatch):
    monkeypatch.setattr(memory_file, "use_huge_pages", lambda *_: None)
    monkeypatch.setattr(file_pool, "_CREATION_S", 60.0)
    return file_pool.MemoryFilePool(8 * PAGE, logging.getLogger("objstore.object"))


def used(pool, page_count):
    with pool.borrowed(page_count * PAGE) as file:
        return file


def test_an_idle_file_serves_any_size(pool):
    files = [used(pool, count) for count in (4, 1, 5)]
    assert len(set(files)) == 1 and (files[0].size_bytes, len(files[0].view)) == (5 * PAGE, 5 * PAGE)
    files[0].writable_view[-4:] = b"last"
    assert memory_file.read_memory_file(files[0].address, 4 * PAGE, PAGE)[-4:] == b"last"


def test_idle_files_make_room_but_borrowed_ones_do_not(pool):
    with pool.borrowed(4 * PAGE) as large:
        small = used(pool, 3)
    assert (used(pool, 2), used(pool, 4)) == (small, large)
    with pool.borrowed(6 * PAGE) as file:
        assert (file, small.is_closed, used(pool, 3)) == (large, True, None)
    assert used(pool, 8) is large


def test_a_file_that_its_borrower_has_closed_is_not_reused(pool):
    with pool.borrowed(8 * PAGE) as file:
        file.close()
    assert used(pool, 8) not in (file, None)


def test_the_file_of_a_failed_upload_is_freed_while_a_block_is_still_referenced(pool):
    with pytest.raises(ClientDisconnected), pool.borrowed(PAGE) as file:
        block, (sender, _) = file.view[:4], open_memory_file(file.address, 4)
        raise ClientDisconnected("the body ended")
    with sender:
        sender[:] = b"late"
    name = file.address.rpartition("/")[2]
    assert name not in Path("/proc/self/maps").read_text()
    assert not any(name in link.resolve().name for link in Path("/proc/self/fd").iterdir())
    assert block == bytes(4)


@pytest.mark.parametrize("is_queued", [True, False], ids=["behind another file", "alone"])
def test_a_timeout_suspends_creation_only_if_one_file_took_all_the_time(pool, monkeypatch, is_queued):
    def gets_file(timeout_s):
        monkeypatch.setattr(file_pool, "_CREATION_S", timeout_s)
        with pool.borrowed(PAGE) as file:
            return file is not None

    resumed = threading.Event()
    monkeypatch.setattr(memory_file, "use_huge_pages", lambda *_: resumed.wait(60))
    if is_queued:
        pool._thread.start(resumed.wait, 60)
    assert not gets_file(0.001)
    resumed.set()
    assert gets_file(60.0) == is_queued


def test_the_first_fallback_to_sockets_is_logged_with_its_reason(pool, monkeypatch, caplog):
    def refuse(*_):
        raise OSError("no such advice")

    monkeypatch.setattr(memory_file, "use_huge_pages", refuse)
    monkeypatch.setattr(file_pool, "RETRY_S", 0.0)
    with caplog.at_level("INFO", "objstore.object"), pool.borrowed(PAGE) as first, pool.borrowed(PAGE) as second:
        assert first is second is None
    assert caplog.text.count("reason='no such advice'") == 1
