"""Allocation of consecutive ports to clusters whose creator does not care which ports they get.

A port that is free now may already be written in the files of a cluster that has not started yet. Blocks are therefore
handed out in rotation, from a counter that all processes of a user share. The ports lie above Linux's default ephemeral
range, so the kernel does not give them to outgoing connections while a cluster is stopped.
"""

import fcntl
import os
import secrets
import stat
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from objstore.runtime.host.writes import write_all
from objstore.runtime.net.listen import is_free

FIRST, END = 61_000, 65_536
_COUNTER_DIRECTORY = Path("/tmp")
"""This is not $TMPDIR, because ports are shared by processes whose environments differ."""


def take_block(count: int, ips: Iterable[str], counter_directory: Path = _COUNTER_DIRECTORY) -> int | None:
    """Returns the first of `count` ports that are free on all the addresses, or None if there is no such block."""
    assert 0 < count < END - FIRST
    for _ in range((END - FIRST) // count):
        first = _next_block(count, counter_directory / f"objstore-ports-{os.geteuid()}")
        if all(is_free((ip, port)) for ip in ips for port in range(first, first + count)):
            return first
    return None


def _next_block(count: int, counter: Path) -> int:
    """Advances the counter. Without a usable counter, the block is chosen at random."""
    first = FIRST + secrets.randbelow(END - FIRST - count)
    with suppress(OSError), open(os.open(counter, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600), "rb") as file:
        status = os.fstat(file.fileno())
        # Any user can create files in this directory.
        if status.st_uid != os.geteuid() or not stat.S_ISREG(status.st_mode) or status.st_nlink != 1:
            return first
        fcntl.flock(file, fcntl.LOCK_EX)
        stored = file.read(len(str(END)))
        if stored.isdigit():
            first = int(stored) if FIRST <= int(stored) <= END - count else FIRST
        write_all(file.fileno(), str(first + count).encode(), 0)
    return first
