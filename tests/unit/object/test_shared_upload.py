"""What the pool of files in memory does after a failed upload or a late creation."""

import threading
from pathlib import Path

import pytest

from objstore.core.errors import ClientDisconnected
from objstore.object import shared_upload
from objstore.runtime.shared_memory import memory_file
from objstore.runtime.shared_memory.memory_file import open_memory_file


@pytest.fixture
def pool(monkeypatch):
    monkeypatch.setattr(memory_file, "use_huge_pages", lambda *_: None)
    monkeypatch.setattr(shared_upload, "_CREATION_S", 60.0)
    return shared_upload.SharedMemoryFilePool()


def test_the_file_of_a_failed_upload_is_freed_while_a_block_is_still_referenced(pool):
    with pytest.raises(ClientDisconnected), pool.borrowed() as file:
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
        monkeypatch.setattr(shared_upload, "_CREATION_S", timeout_s)
        with pool.borrowed() as file:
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
    monkeypatch.setattr(shared_upload, "RETRY_S", 0.0)
    with caplog.at_level("INFO", "objstore.object"), pool.borrowed() as first, pool.borrowed() as second:
        assert first is second is None
    assert caplog.text.count("reason='no such advice'") == 1
