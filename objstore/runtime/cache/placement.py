"""The consistent hashing that maps keys to memcached servers. Every proxy computes it identically, including Swift's.

Each server string has 50 points on a circle, at MD5("<server>-<i>"). A key belongs to the first point at or after its
own MD5, and falls back to the following servers if that one is down. See doc/formats/cache.md.
"""

import hashlib
from bisect import bisect_left
from collections.abc import Iterator, Sequence

_POINTS = 50


def wire_key(key: str) -> str:
    """Returns the key as it is sent to memcached: its MD5 as 32 hex digits."""
    return _md5(key)


class ServerCircle:
    def __init__(self, servers: Sequence[str]) -> None:
        """Takes the server strings as configured. All proxies that share the cache must spell them identically."""
        assert servers
        points = {_md5(f"{server}-{index}"): server for server in servers for index in range(_POINTS)}
        self._hashes = sorted(points)
        self._servers = [points[point] for point in self._hashes]
        self._count = len(set(servers))

    def holders(self, hashed: str) -> Iterator[str]:
        """Yields every server once, in the order to try for a wire key."""
        start = bisect_left(self._hashes, hashed)
        seen: set[str] = set()
        for step in range(len(self._servers)):
            server = self._servers[(start + step) % len(self._servers)]
            if server not in seen:
                seen.add(server)
                yield server
                if len(seen) == self._count:
                    return


def _md5(text: str) -> str:
    return hashlib.md5(text.encode("utf-8", "surrogateescape"), usedforsecurity=False).hexdigest()
