"""Reserved ports for test servers, which stay free before the server starts and while it is down.

The kernel may reuse an ephemeral port for any connection until a server binds it. These ports therefore lie below the
ephemeral range, in blocks that the tests on this machine reserve with file locks. A lock is released when its process
ends, however that happens.
"""

import fcntl
import os
import random
import socket
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

BLOCK = 100
_FIRST, _LAST = 10_000, 30_000
_EPHEMERAL = Path("/proc/sys/net/ipv4/ip_local_port_range")
_DIRECTORIES = 17_300
"""The block that the cluster directories in tests/vectors use."""


class PortBlock:
    """A reservation of BLOCK ports starting at `first`, which lasts until release()."""

    def __init__(self) -> None:
        folder = _lock_folder()
        firsts = [first for first in range(_FIRST, _last(), BLOCK) if first != _DIRECTORIES]
        random.shuffle(firsts)
        for first in firsts:
            fd = os.open(folder / str(first), os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
            try:
                fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
                _require_free(first)
            except OSError:  # Reserved by another test, or used by an unrelated process.
                os.close(fd)
                continue
            self.first, self._fd = first, fd
            return
        raise AssertionError(f"every block of ports is reserved; locks are in {folder}")

    def release(self) -> None:
        """Releases the ports. It may be called repeatedly."""
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1


@contextmanager
def directory_ports() -> Iterator[None]:
    """Waits until no other test on this machine runs a directory of tests/vectors, and reserves its ports."""
    with (_lock_folder() / str(_DIRECTORIES)).open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        try:
            yield
        finally:
            fcntl.flock(lock, fcntl.LOCK_UN)  # A process that was forked meanwhile has the file open too.


def _lock_folder() -> Path:
    folder = Path(tempfile.gettempdir()) / f"objstore-test-ports-{os.getuid()}"
    folder.mkdir(mode=0o700, exist_ok=True)
    return folder


def _require_free(first: int) -> None:
    """Raises OSError if a port of the block is in use."""
    for port in range(first, first + BLOCK):
        with socket.socket() as sock:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            sock.bind(("127.0.0.1", port))


def _last() -> int:
    """Returns the start of the ephemeral range if enough ports lie below it, and otherwise _LAST."""
    lowest = int(_EPHEMERAL.read_text().split()[0])
    return lowest if _FIRST + 20 * BLOCK <= lowest < _LAST else _LAST
