"""Prints a directory for the files of tests, in memory where that will do: python -m tests.support.memory_files

For tests that do not depend on a disk: what a power cut leaves of unsynced files is computed there (durability.py).
It will not do without extended attributes (Linux before 6.6) or with too little room (64 MiB in many containers).
"""

from __future__ import annotations

import os
import shutil
import tempfile
from pathlib import Path

MEMORY = Path("/dev/shm")
ROOM_BYTES = 4 << 30
"""Several times what the tests of one process take, which remove what they leave."""


def has_attributes(directory: Path) -> bool:
    """Whether files there may have extended attributes of users."""
    with tempfile.NamedTemporaryFile(dir=directory) as file:
        try:
            os.setxattr(file.name, "user.objstore", b"1")
        except OSError:
            return False
    return True


def directory_for_tests(memory: Path = MEMORY, room_bytes: int = ROOM_BYTES) -> Path:
    """`memory`, or else where temporary files are."""
    will_do = memory.is_dir() and shutil.disk_usage(memory).free >= room_bytes and has_attributes(memory)
    return memory if will_do else Path(tempfile.gettempdir())


if __name__ == "__main__":
    print(directory_for_tests())
