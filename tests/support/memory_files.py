"""Prints a directory for test files, in memory if possible: python -m tests.support.memory_files

It is for tests that do not depend on a real drive. They compute the effects of a power cut (durability.py). Memory is
not used if it lacks extended attributes (Linux before 6.6) or free space (many containers have only 64 MiB).
"""

import os
import shutil
import tempfile
from pathlib import Path

MEMORY = Path("/dev/shm")
ROOM_BYTES = 4 << 30
"""Several times the space that concurrent groups of tests need. Tests remove their own files."""


def has_attributes(directory: Path) -> bool:
    """Returns whether files in the directory support user extended attributes."""
    with tempfile.NamedTemporaryFile(dir=directory) as file:
        try:
            os.setxattr(file.name, "user.objstore", b"1")
        except OSError:
            return False
    return True


def directory_for_tests(memory: Path = MEMORY, room_bytes: int = ROOM_BYTES) -> Path:
    """Returns `memory` if it is suitable, and otherwise the default temporary directory."""
    will_do = memory.is_dir() and shutil.disk_usage(memory).free >= room_bytes and has_attributes(memory)
    return memory if will_do else Path(tempfile.gettempdir())


if __name__ == "__main__":
    print(directory_for_tests())
