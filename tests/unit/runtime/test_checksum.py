"""CRC32C gives the same value for every buffer type and however the data is split."""

import mmap
import os

import pytest

from objstore.runtime.checksum import EMPTY, crc32c, crc_text

LARGE = os.urandom(300_001)


def mapped(data):
    block = mmap.mmap(-1, len(data) or 1)
    view = memoryview(block)[: len(data)]
    view[:] = data
    return view


def test_check_value_of_the_polynomial():
    assert crc_text(crc32c(b"123456789")) == "e3069283"


@pytest.mark.parametrize(
    "holder",
    [bytearray, memoryview, mapped, lambda data: memoryview(bytearray(data))],
    ids=["bytearray", "read-only view", "mapped memory", "view"],
)
@pytest.mark.parametrize("data", [b"", b"x", LARGE], ids=["empty", "short", "large"])
def test_is_that_of_the_bytes(holder, data):
    assert crc32c(holder(data)) == crc32c(data)


@pytest.mark.parametrize("cut", [0, 1, 16_383, 16_384, 150_000, len(LARGE)])
def test_goes_on_where_it_stopped(cut):
    view = memoryview(bytearray(LARGE))
    assert crc32c(view[cut:], crc32c(view[:cut])) == crc32c(LARGE)


def test_long_and_short_pieces_give_the_same_value():
    value = EMPTY
    for start in range(0, len(LARGE), 1000):
        value = crc32c(LARGE[start : start + 1000], value)
    assert value == crc32c(LARGE)
