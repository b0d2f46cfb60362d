"""Adds the seconds in the file $CLOCK_OFFSET_FILE to the wall clock, which a test can thus step at any time."""

import mmap
import os
import time

with open(os.environ["CLOCK_OFFSET_FILE"], "rb") as _file:
    _offset = memoryview(mmap.mmap(_file.fileno(), 8, access=mmap.ACCESS_READ)).cast("q")
_time, _time_ns = time.time, time.time_ns
time.time = lambda: _time() + _offset[0]
time.time_ns = lambda: _time_ns() + _offset[0] * 10**9
