"""Change tokens of directories, which show with a single stat() whether a directory has changed.

A token (core/change_tokens.py) consists of the directory's inode and its ctime, which changes whenever an entry changes
and which no program can set back. The caller can add a second ctime. Tokens also differ after a reboot, because a power
cut can undo a ctime that was already observed.

A directory that changed within the last second has no token (UNSTABLE): file system clocks tick every few milliseconds,
and two changes within one tick leave the same ctime.
"""

import os
import struct
import zlib
from functools import lru_cache
from pathlib import Path

from objstore.core.change_tokens import UNSTABLE

STABLE_AFTER_S = 1.0


def change_token_of(directory: str, now_s: float, more_ns: int = 0) -> bytes:
    """Returns the directory's change token.

    A missing directory has a token too. A directory that cannot be inspected has none (UNSTABLE).

    now_s: The wall-clock time.
    more_ns: The ctime of another file that is part of the state; 0 if there is none.
    """
    try:
        found = os.stat(directory)
    except FileNotFoundError, NotADirectoryError:
        return missing_directory_token()
    except OSError:
        return UNSTABLE
    # A ctime in the future is as good as an old one: the next change will set a different ctime.
    if abs(now_s - max(found.st_ctime_ns, more_ns) / 1e9) < STABLE_AFTER_S:
        return UNSTABLE
    return _packed(found.st_ino, found.st_ctime_ns, more_ns)


def missing_directory_token() -> bytes:
    return _packed(0, 0, 0)


_pack = struct.Struct("<QQ").pack
_MAX = (1 << 64) - 1


def _packed(inode: int, changed_ns: int, more_ns: int) -> bytes:
    """Packs a token without hashing it, because an idle node computes thousands of tokens a minute.

    Times only increase, so their sum changes with each of them. The factor keeps one from cancelling out the other.
    """
    return _pack(inode & 0xFFFFFFFFFFFF | _boot() << 48, changed_ns * 3 + more_ns & _MAX)


@lru_cache(maxsize=1)
def _boot() -> int:
    """Returns 16 bits of the kernel's boot ID, never 0."""
    return boot_id() & 0xFFFF | 1


@lru_cache(maxsize=1)
def boot_id() -> int:
    """Returns a number that changes when the machine boots."""
    return zlib.crc32(Path("/proc/sys/kernel/random/boot_id").read_bytes())
