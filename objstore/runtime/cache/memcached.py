"""A CacheService backed by memcached, in a format that Swift proxies can share.

Keys are sent as MD5 digests and values as JSON with flags 2. Counters, and strings from other clients, have flags 0.
Flags 1 marks pickles, which are never decoded (CVE-2012-4406). A server that fails often is skipped for a while, and a
failed operation is treated as a cache miss.
"""

import json
import logging
import math
import ssl
import time
from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any

from objstore.runtime import green
from objstore.runtime.cache.connection import CacheError, MemcachedConnection, address_of
from objstore.runtime.cache.placement import ServerCircle, wire_key

_PLAIN, _JSON = b"0", b"2"
_ABSOLUTE_FROM_S = 30 * 24 * 3600
_VALUE_BYTES = 64 << 20


@dataclass(frozen=True, slots=True)
class MemcachedLimits:
    """Timeouts and limits. A server with error_limit failures within error_interval_s is skipped for that interval."""

    connect_timeout_s: float = 0.3
    io_timeout_s: float = 2.0
    pool_timeout_s: float = 1.0
    connections_max: int = 2
    tries: int = 3
    error_limit: int = 10
    error_interval_s: float = 60.0


class MemcachedCache:
    """The memcached client.

    servers: Each server as host:port, spelled identically on every proxy of the cluster.
    tls: The TLS context; None for plain TCP.
    """

    is_shared = True

    def __init__(
        self,
        servers: Sequence[str],
        limits: MemcachedLimits | None = None,
        *,
        tls: ssl.SSLContext | None = None,
        logger: logging.Logger | None = None,
        now: Callable[[], float] = time.time,
    ) -> None:
        for server in servers:
            address_of(server)
        self._limits = limits or MemcachedLimits()
        self._circle = ServerCircle(servers)
        self._servers = {server: _Server(server, self._limits, tls, now) for server in servers}
        self._logger = logger or logging.getLogger("objstore.cache")
        self._now = now

    def get(self, key: str) -> Any:
        hashed = wire_key(key)
        return self._run(hashed, lambda connection: _fetch(connection, hashed.encode()))

    def set(self, key: str, value: Any, ttl_s: float = 0) -> None:
        hashed = wire_key(key)
        data = json.dumps(value, separators=(",", ":")).encode("ascii")
        self._run(hashed, lambda connection: _store(connection, b"set", hashed, _JSON, self._ttl(ttl_s), data))

    def delete(self, key: str) -> None:
        hashed = wire_key(key)
        self._run(hashed, lambda connection: connection.exchange(b"delete %s\r\n" % hashed.encode()))

    def incr(self, key: str, delta: int = 1, ttl_s: float = 0) -> int | None:
        hashed = wire_key(key)
        return self._run(hashed, lambda connection: _count(connection, hashed, delta, self._ttl(ttl_s)))

    def close(self) -> None:
        """Closes idle connections. A running command keeps its connection."""
        for server in self._servers.values():
            server.close()

    def _ttl(self, ttl_s: float) -> int:
        seconds = math.ceil(ttl_s)
        # memcached interprets a longer time as a Unix timestamp.
        return seconds if seconds <= _ABSOLUTE_FROM_S else int(self._now()) + seconds

    def _run[T](self, hashed: str, command: Callable[[MemcachedConnection], T]) -> T | None:
        """Runs a command on the first working server for the key. Returns None if all attempts fail."""
        tries = self._limits.tries
        for name in self._circle.holders(hashed):
            if tries == 0:
                break
            server = self._servers[name]
            if server.is_suppressed():
                continue
            tries -= 1
            try:
                return server.run(command)
            except CacheError as error:
                if server.failed():
                    self._logger.error(
                        "server=%s: %s; the server is skipped for a while after too many errors", name, error
                    )
                else:
                    self._logger.warning("server=%s: %s", name, error)
        return None


class _Server:
    """A bounded pool of connections to one server, and its recent failures."""

    def __init__(
        self, name: str, limits: MemcachedLimits, tls: ssl.SSLContext | None, now: Callable[[], float]
    ) -> None:
        self._name = name
        self._limits = limits
        self._tls = tls
        self._now = now
        self._idle: list[MemcachedConnection] = []
        self._slots = green.Semaphore(limits.connections_max)
        self._errors: deque[float] = deque(maxlen=limits.error_limit)
        self._suppressed_until = 0.0

    def is_suppressed(self) -> bool:
        return self._now() < self._suppressed_until

    def failed(self) -> bool:
        """Records a failure. Returns True if the server has just become error-limited."""
        now = self._now()
        self._errors.append(now)
        if len(self._errors) == self._errors.maxlen and now - self._errors[0] <= self._limits.error_interval_s:
            self._suppressed_until = now + self._limits.error_interval_s
            self._errors.clear()
            return True
        return False

    def run[T](self, command: Callable[[MemcachedConnection], T]) -> T:
        if not self._slots.acquire(timeout=self._limits.pool_timeout_s):
            raise CacheError("no connection became free")
        connection: MemcachedConnection | None = None
        try:
            connection = self._take()
            value = command(connection)
            self._idle.append(connection)
            connection = None
            return value
        finally:
            if connection is not None:
                connection.close()
            self._slots.release()

    def close(self) -> None:
        while self._idle:
            self._idle.pop().close()

    def _take(self) -> MemcachedConnection:
        while self._idle:
            connection = self._idle.pop()
            if connection.is_idle:
                return connection
            connection.close()
        return MemcachedConnection(self._name, self._limits.connect_timeout_s, self._limits.io_timeout_s, self._tls)


def _fetch(connection: MemcachedConnection, hashed: bytes) -> Any:
    line = connection.exchange(b"get %s\r\n" % hashed)
    value = None
    while line != b"END":
        words = line.split()
        if len(words) < 4 or words[0] != b"VALUE" or not words[3].isdigit() or int(words[3]) > _VALUE_BYTES:
            raise CacheError(f"invalid response to get: {line[:80]!r}")
        data = connection.block(int(words[3]))
        if words[1] == hashed:
            value = _decoded(words[2], data)
        line = connection.line()
    return value


def _decoded(flags: bytes, data: bytes) -> Any:
    """Decodes JSON, a counter or a string. Returns None for anything else, in particular for pickles."""
    try:
        if flags == _JSON:
            return json.loads(data)
        if flags == _PLAIN:
            text = data.decode("utf-8").strip()  # memcached pads a counter that has become shorter.
            return int(text) if text.isascii() and text.isdigit() else text
    except ValueError, RecursionError:
        return None
    return None


def _store(connection: MemcachedConnection, verb: bytes, hashed: str, flags: bytes, ttl: int, data: bytes) -> bool:
    head = b"%s %s %s %d %d\r\n" % (verb, hashed.encode(), flags, ttl, len(data))
    response = connection.exchange(head + data + b"\r\n")
    if response == b"STORED":
        return True
    if response == b"NOT_STORED" or response.startswith(b"SERVER_ERROR"):  # SERVER_ERROR: too large, or out of memory
        return False
    raise CacheError(f"invalid response to {verb.decode()}: {response[:80]!r}")


def _count(connection: MemcachedConnection, hashed: str, delta: int, ttl: int) -> int | None:
    command = b"%s %s %d\r\n" % (b"incr" if delta >= 0 else b"decr", hashed.encode(), abs(delta))
    response = connection.exchange(command)
    if response == b"NOT_FOUND":
        first = max(0, delta)
        if _store(connection, b"add", hashed, _PLAIN, ttl, b"%d" % first):
            return first
        response = connection.exchange(command)  # Another client has created the counter first.
    digits = response.strip()
    return int(digits) if digits.isdigit() else None
