"""A cache of locally read responses. An entry is valid until the object's directory changes.

Every write, update and deletion of an object adds or removes a name in its directory, which sets the directory's times.
File systems count those times in ticks, so the second of two changes within one tick leaves no trace. Responses read
from a directory that has only just changed are therefore not cached.
"""

import time
from collections import OrderedDict
from collections.abc import Callable
from typing import NamedTuple

from objstore.backend.peers.exchange import LocalResponse
from objstore.http.protocol.head import ResponseHead

BYTES_AT_MOST = 32 << 20
"""The size of the whole cache. The least recently used entries are evicted."""
BODY_BYTES_AT_MOST = 1 << 14
"""The largest body that is cached. For a larger one, reading the data costs more than locating it."""
_HEAD_BYTES = 2048
"""The approximate size of an entry without its body."""
_TICK_NS = 100_000_000
"""This exceeds the timestamp granularity of any kernel."""

DirectoryToken = tuple[int, int, int]
"""A directory's change token: its inode, mtime and ctime."""


class _Kept(NamedTuple):
    stamp: DirectoryToken
    found: LocalResponse


class LocalResponseCache:
    """The cached responses, keyed by the object's directory and the request method."""

    def __init__(self, now_ns: Callable[[], int] = time.time_ns) -> None:
        """Takes the clock that file systems use."""
        self._now_ns = now_ns
        self._kept: OrderedDict[tuple[str, str], _Kept] = OrderedDict()
        self._bytes = 0

    def find(self, directory: str, method: str, stamp: DirectoryToken) -> LocalResponse | None:
        """Returns a cached response or None. `stamp` is the directory's token, taken after the request arrived."""
        key = (directory, method)
        kept = self._kept.get(key)
        if kept is None:
            return None
        if kept.stamp != stamp:
            self._drop(key)
            return None
        self._kept.move_to_end(key)
        head = kept.found.head
        # Copy the headers, because the caller may change them.
        return LocalResponse(
            ResponseHead(head.status, head.reason, dict(head.headers), head.length, False, True), kept.found.body
        )

    def is_stable(self, stamp: DirectoryToken) -> bool:
        """Returns whether any further change will alter the directory's token.

        Call this before reading the directory, so that changes during a slow read are detected.
        """
        return self._now_ns() - max(stamp[1:]) >= _TICK_NS

    def keep(self, directory: str, method: str, stamp: DirectoryToken, found: LocalResponse) -> None:
        """Caches a response. `stamp` must have been stable (is_stable) before the directory was read."""
        if len(found.body) > BODY_BYTES_AT_MOST:
            return
        key = (directory, method)
        self._drop(key)
        self._kept[key] = _Kept(stamp, found)
        self._bytes += _cost(found)
        while self._bytes > BYTES_AT_MOST:
            self._drop(next(iter(self._kept)))

    def _drop(self, key: tuple[str, str]) -> None:
        kept = self._kept.pop(key, None)
        if kept is not None:
            self._bytes -= _cost(kept.found)


def _cost(found: LocalResponse) -> int:
    return _HEAD_BYTES + len(found.body)
