"""http/archives/decompress.py: gzip and bzip2 files of one part and of several."""

import bz2
import gzip
import io
import tracemalloc
import zlib

import pytest

from objstore.http.archives.decompress import DecompressingReader, Gunzip, bunzip
from objstore.runtime import green

TEXT = b"".join(b"%d " % number for number in range(20_000))
PACKERS = pytest.mark.parametrize(
    ("pack", "part"), [(gzip.compress, Gunzip), (bz2.compress, bunzip)], ids=["gz", "bz2"]
)


def read(packed, part, size=1000):
    unpacked = DecompressingReader(io.BytesIO(packed), part)
    pieces = list(iter(lambda: unpacked.read(size), b""))
    assert all(len(piece) == size for piece in pieces[:-1])
    return b"".join(pieces)


@pytest.mark.sampled
@PACKERS
@pytest.mark.parametrize("size", [1, 999, 1 << 20])
@pytest.mark.parametrize("cuts", [(), (50_000,), (0, 1, 60_000, 108_890)], ids=["one part", "two", "five"])
def test_all_parts_are_read_as_one(pack, part, size, cuts):
    packed = b"".join(pack(TEXT[start:stop]) for start, stop in zip((0, *cuts), (*cuts, len(TEXT)), strict=True))
    assert read(packed, part, size) == TEXT


@PACKERS
def test_zeros_are_padding(pack, part):
    assert read(pack(b"a") + bytes(40_000) + pack(b"b") + bytes(40_000), part) == b"ab"


@PACKERS
@pytest.mark.parametrize("rest", [b"\n", b"x" * 100, bytes(9) + b"x"], ids=["a line's end", "text", "after zeros"])
def test_what_is_no_part_is_an_error(pack, part, rest):
    with pytest.raises((EOFError, OSError, zlib.error)):
        read(pack(TEXT) + rest, part)


@PACKERS
@pytest.mark.parametrize("missing", [1, 9, 20])
@pytest.mark.parametrize("before", [b"", TEXT], ids=["the only part", "the second"])
def test_a_part_that_is_cut_off_is_an_error(pack, part, missing, before):
    with pytest.raises(EOFError):
        read((pack(before) if before else b"") + pack(TEXT)[:-missing], part)


@PACKERS
def test_what_expands_a_thousandfold_is_never_held_as_a_whole(pack, part):
    packed = pack(bytes(16 << 20))
    tracemalloc.start()
    try:
        unpacked = DecompressingReader(io.BytesIO(packed), part)
        size = sum(len(piece) for piece in iter(lambda: unpacked.read(10_000), b""))
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert size == 16 << 20 and peak < 1 << 20


@PACKERS
def test_others_have_their_turn_meanwhile(pack, part):
    unpacked, turns = DecompressingReader(io.BytesIO(pack(bytes(4 << 20))), part), []

    def other():
        while True:
            turns.append(1)
            green.sleep(0)

    task = green.spawn(other)
    while unpacked.read(10_000):
        pass
    task.kill()
    assert len(turns) >= 3
