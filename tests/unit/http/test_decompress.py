"""http/archives/decompress.py: archives of several streams, and ones that expand a thousandfold."""

import bz2
import gzip
import io
import tracemalloc

import pytest

from objstore.http.archives.decompress import FORMATS
from objstore.runtime import green
from objstore.runtime.concurrency import time_slice

pytestmark = pytest.mark.parametrize(("pack", "name"), [(gzip.compress, "tar.gz"), (bz2.compress, "tar.bz2")])


def test_all_streams_are_read_as_one(pack, name):
    unpacked = FORMATS[name](io.BytesIO(pack(b"a") + pack(b"") + bytes(40_000) + pack(b"b") + bytes(1000)))
    assert b"".join(iter(lambda: unpacked.read(10), b"")) == b"ab"


def test_a_large_result_is_never_held_whole_and_lets_others_have_their_turn(pack, name, monkeypatch):
    packed, turns = pack(bytes(16 << 20)), []
    monkeypatch.setattr(time_slice, "TIME_SLICE_S", -1.0)
    monkeypatch.setattr(green, "sleep", turns.append)
    tracemalloc.start()
    try:
        unpacked = FORMATS[name](io.BytesIO(packed))
        size = sum(len(piece) for piece in iter(lambda: unpacked.read(10_000), b""))
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert size == 16 << 20 and peak < 1 << 20 and len(turns) > 1000
