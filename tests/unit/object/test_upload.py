"""object/upload.py: upload buffers and their boundaries. test_put.py covers their use."""

import ctypes
import io
import threading
from pathlib import Path

import pytest

from objstore.core.wire.consistency.promise import WriteOrder
from objstore.object.upload import LARGE, BufferPool, UploadReceiver
from objstore.runtime import green
from objstore.runtime.disk.device_threads import DeviceThreads
from objstore.runtime.disk.devices import Devices
from objstore.storage.memory.engine import MemoryEngine
from tests.support.clock import SimClock
from tests.support.objects import make_address, ts

PAGE = 4096
HUGE_PAGE = 2 << 20


def sizes(pair):
    return {len(block) for block in pair}


@pytest.mark.parametrize(
    ("length", "size"),
    [(None, PAGE), (2 * LARGE * PAGE - 1, PAGE), (2 * LARGE * PAGE, LARGE * PAGE)],
    ids=["unknown", "short", "long"],
)
def test_long_uploads_have_large_blocks(length, size):
    with BufferPool().pair(PAGE, length) as pair:
        assert sizes(pair) == {size}


def test_as_many_uploads_as_said_have_large_blocks():
    blocks = BufferPool(large_at_once=1)
    with blocks.pair(PAGE, 1 << 20) as first, blocks.pair(PAGE, 1 << 20) as second:
        assert (sizes(first), sizes(second)) == ({LARGE * PAGE}, {PAGE})
    with pytest.raises(OSError), blocks.pair(PAGE, 1 << 20):
        raise OSError
    with blocks.pair(PAGE, 1 << 20) as third:
        assert sizes(third) == {LARGE * PAGE}


def test_buffers_are_used_again_but_not_those_of_an_upload_that_failed():
    blocks = BufferPool()
    with blocks.pair(PAGE, None) as first:
        pass
    with pytest.raises(OSError), blocks.pair(PAGE, None) as second:
        raise OSError
    with blocks.pair(PAGE, None) as third:
        assert set(map(id, first)) == set(map(id, second)) and not set(map(id, first)) & set(map(id, third))


def test_idle_buffers_are_freed_and_later_ones_are_kept_again(monkeypatch):
    monkeypatch.setattr("objstore.object.upload.KEPT_S", 0.0)
    blocks = BufferPool(kept_bytes=2 * PAGE)
    with blocks.pair(PAGE, None) as first:
        pass
    green.sleep(0)
    with blocks.pair(PAGE, None) as second:
        assert not set(map(id, first)) & set(map(id, second))
    with blocks.pair(PAGE, None) as third:
        assert set(map(id, second)) == set(map(id, third))


def test_as_much_as_said_is_kept():
    blocks = BufferPool(kept_bytes=PAGE)
    with blocks.pair(PAGE, None) as first:
        pass
    with blocks.pair(PAGE, None) as second:
        assert len(set(map(id, first)) & set(map(id, second))) == 1


@pytest.mark.skipif(not Path("/sys/kernel/mm/transparent_hugepage").exists(), reason="the kernel has no huge pages")
def test_the_kernel_is_asked_for_huge_pages():
    with BufferPool().pair(HUGE_PAGE, None) as pair:
        assert all("hg" in flags_of_memory_at(ctypes.addressof(ctypes.c_char.from_buffer(block))) for block in pair)


def flags_of_memory_at(address):
    """What the kernel says of the mapping there: two letters for each flag."""
    is_there = False
    for line in Path("/proc/self/smaps").read_text().splitlines():
        first, _, rest = line.partition(" ")
        if "-" in first:
            start, end = (int(each, 16) for each in first.split("-"))
            is_there = start <= address < end
        elif is_there and first == "VmFlags:":
            return rest.split()
    raise AssertionError(f"nothing is mapped at {address:x}")


class _Noting(MemoryEngine):
    """threads: where objects were stored."""

    def store(self, *args, **more):
        self.threads.append(threading.get_ident())
        super().store(*args, **more)


def test_a_long_upload_ends_in_a_native_thread(tmp_path):
    clock = SimClock()
    (tmp_path / "sda").mkdir()
    engine = _Noting(Devices(tmp_path, mount_check=False), clock)
    engine.threads = []
    for second in (1, 2):
        with UploadReceiver(
            engine, DeviceThreads(1), clock, make_address(), PAGE, block_bytes=PAGE, timeout_s=9, counts_md5=True
        ) as intake:
            intake.copy(io.BytesIO(bytes(PAGE)))
            intake.commit(ts(second), {}, WriteOrder.BY_DATE)
    own = threading.get_ident()
    assert [thread == own for thread in engine.threads] == [False, False]


def test_a_failed_upload_frees_its_pages_although_its_buffers_are_still_referenced():
    with pytest.raises(OSError), BufferPool().pair(PAGE, None) as (first, second):
        first[0] = second[0] = 1
        raise OSError
    assert (first[0], second[0]) == (0, 0)
