"""Brings small files into the page cache in parallel, so that a listing does not wait for one seek after another."""

from __future__ import annotations

import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

_SEEK_S = 0.001
"""A faster read has come from the cache or from flash, where threads would only cost CPU time."""
_THREADS = 32
_READ_BYTES = 16 << 10


def read_ahead(paths: Sequence[str]) -> None:
    """Reads the beginning of each file, unless the first shows that they are fast to read. It ignores all errors."""
    began_s = time.monotonic()
    for path in paths[:1]:
        _read(path)
    if time.monotonic() - began_s > _SEEK_S:
        with ThreadPoolExecutor(_THREADS, thread_name_prefix="read-ahead") as pool:
            for path in paths[1:]:
                pool.submit(_read, path)


def _read(path: str) -> None:
    with suppress(OSError), open(path, "rb", buffering=0) as file:
        file.read(_READ_BYTES)
