"""The open file descriptors of the test process."""

import os
from contextlib import suppress


def open_descriptors() -> set[tuple[str, str]]:
    """Returns each number with its target. A count would vary, because files of earlier tests can close at any time."""
    found = set()
    for number in os.listdir("/proc/self/fd"):
        with suppress(FileNotFoundError):
            found.add((number, os.readlink(f"/proc/self/fd/{number}")))
    return found
