"""runtime/process/heap_gaps.py: after it, new objects share no pages with old ones."""

import os
import platform
import subprocess
import sys

import pytest

PROGRAM = """
import sys
from objstore.runtime.process.heap_gaps import fill_gaps

size = int(sys.argv[1])
kept = [bytes(size) for _ in range(4000)][::2]
old_pages = {id(each) >> 12 for each in kept}
for _ in range(int(sys.argv[2])):
    fill_gaps()
print(sum(id(each) >> 12 in old_pages for each in [bytes(size) for _ in range(1000)]))
"""


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc" or "PYTHONMALLOC" in os.environ, reason="another allocator")
@pytest.mark.parametrize("size", [300, 800], ids=["Python's heap", "C's heap"])
def test_new_objects_avoid_the_pages_of_old_ones(size):
    def in_old_pages(calls):
        return int(subprocess.check_output([sys.executable, "-c", PROGRAM, str(size), str(calls)]))

    assert in_old_pages(0) > 500
    assert in_old_pages(2) < 50
