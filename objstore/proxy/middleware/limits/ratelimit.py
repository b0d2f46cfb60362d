"""The ratelimit filter, which limits object writes and listings per container, and container changes per account.

    container_ratelimit_<objects> = <object PUTs, POSTs and DELETEs per second>, by the size of the container
    container_listing_ratelimit_<objects> = <listings per second>
    account_ratelimit = <container PUTs and DELETEs per second>
    X-Account-Sysmeta-Global-Write-Ratelimit = WHITELIST | BLACKLIST | <writes per second>, set by operator tools

A request that arrives too early is delayed. If the delay would be too long, the request is refused with 498. Each
subrequest of a bulk request or a form counts separately.

Each counter is a running clock in milliseconds, stored in memcached. Without memcached, each worker applies the limits
separately.

Source: Swift admin guide, "Rate limiting".
"""

import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import ClassVar

from objstore.core.names import ClientPath
from objstore.core.rates import RateTable, wait_ms
from objstore.http.status import BLACKLISTED, RATE_LIMITED
from objstore.http.wsgi import capabilities
from objstore.http.wsgi.environ import (
    CACHE,
    INFO,
    SOURCE,
    CacheService,
    Environ,
    StartResponse,
    WSGIApp,
    client_path_of,
)
from objstore.http.wsgi.response import plain
from objstore.runtime import green
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.errors import ConfigError, with_location
from objstore.runtime.config.settings import SettingProblem, Settings, decimal, names, number, reads, setting

_OBJECT_WRITES = frozenset({"PUT", "POST", "DELETE"})
_CONTAINER_CHANGES = frozenset({"PUT", "DELETE"})
_GLOBAL = "global-write-ratelimit"
_COUNTED_SOURCES = frozenset({"BD", "EA", "FP"})
"""The sources of subrequests that count as client requests: bulk deletes, archive extractions and forms."""
_CONTAINER, _LISTING = "container_ratelimit_", "container_listing_ratelimit_"


@dataclass(frozen=True)
class RatelimitSettings(Settings):
    WILDCARDS: ClassVar[tuple[str, ...]] = (_CONTAINER, _LISTING)
    account_ratelimit: float = setting(
        "0", decimal(0), "Maximum container creations and deletions per second in an account. 0 means no limit."
    )
    account_whitelist: tuple[str, ...] = setting("", names, "Accounts that are exempt from the limits.")
    account_blacklist: tuple[str, ...] = setting(
        "", names, "Accounts whose writes are always refused, as are their listings if a listing limit is set."
    )
    max_sleep_time_seconds: float = setting(
        "60", decimal(0), "Maximum delay of a request in seconds. A request that would wait longer is refused."
    )
    rate_buffer_seconds: int = setting(
        "5", number(0), "The burst that is allowed after an idle period, in seconds of the rate."
    )
    clock_accuracy: int = setting(
        "1000",
        number(1000, 1000),
        "The precision of the counters. Swift's other values are not supported.",
        advanced=True,
    )

    def table(self, prefix: str) -> RateTable:
        """Returns the rates of the options with this prefix. Raises ValueError."""
        return RateTable.of((_size(key, prefix), _rate(value)) for key, value in self._options(prefix))

    def problems(self) -> Iterator[SettingProblem]:
        for prefix in self.WILDCARDS:
            for key, value in self._options(prefix):
                try:
                    _size(key, prefix), _rate(value)
                except ValueError:
                    yield SettingProblem(key, value, f"{prefix}<objects> = <requests per second>")

    def _options(self, prefix: str) -> Iterator[tuple[str, str]]:
        return ((key, value) for key, value in self.extra.items() if key.startswith(prefix))


def _size(key: str, prefix: str) -> int:
    text = key.removeprefix(prefix)
    if not (text.isascii() and text.isdigit()):
        raise ValueError(text)
    return int(text)


def _rate(text: str) -> float:
    rate = float(text)
    if not 0 < rate < float("inf"):
        raise ValueError(text)
    return rate


@dataclass(frozen=True, slots=True)
class _Limit:
    """A limit of `rate` requests per second, counted under the cache key `key`."""

    key: str
    rate: float


class Ratelimit:
    def __init__(
        self,
        app: WSGIApp,
        settings: RatelimitSettings,
        *,
        now: Callable[[], float] = time.time,
        sleep: Callable[[float], None] = green.sleep,
    ) -> None:
        """now: Returns the wall-clock time in seconds, because workers and nodes share the counters."""
        self._app = app
        self._settings = settings
        self._writes = settings.table(_CONTAINER)
        self._listings = settings.table(_LISTING)
        self._max_ms = int(settings.max_sleep_time_seconds * 1000)
        self._slack_ms = settings.rate_buffer_seconds * 1000
        self._now = now
        self._sleep = sleep

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        path = client_path_of(environ)
        source = environ.get(SOURCE)
        if path is not None and path.account is not None and (source is None or source in _COUNTED_SOURCES):
            status = self._throttle(environ, path)
            if status:
                return plain(status, _WHY[status])(environ, start_response)
        return self._app(environ, start_response)

    def _throttle(self, environ: Environ, path: ClientPath) -> int:
        """Delays the request as the limits require. Returns the status with which to refuse it, or 0."""
        method = environ["REQUEST_METHOD"]
        is_listing = method == "GET" and path.container is not None and path.obj is None
        if method not in _OBJECT_WRITES and not (is_listing and self._listings.points):
            return 0
        account = path.account or ""
        override = environ[INFO].account(environ, account).sysmeta.get(_GLOBAL, "")
        if override == "WHITELIST" or account in self._settings.account_whitelist:
            return 0
        if override == "BLACKLIST" or account in self._settings.account_blacklist:
            self._sleep(1)  # The delay limits the load from a client that retries immediately.
            return BLACKLISTED
        cache = environ.get(CACHE)
        if cache is None:
            return 0
        waits = []
        for limit in self._limits(environ, path, method, override):
            wait = self._wait_ms(cache, limit)
            if wait is None:
                return RATE_LIMITED
            waits.append(wait)
        longest = max(waits, default=0)
        if longest:
            self._sleep(longest / 1000)
        return 0

    def _limits(self, environ: Environ, path: ClientPath, method: str, override: str) -> Iterator[_Limit]:
        account, container = path.account, path.container
        if container is None:
            return
        if path.obj is None and method in _CONTAINER_CHANGES and self._settings.account_ratelimit:
            yield _Limit(f"ratelimit/{account}", self._settings.account_ratelimit)
        table = self._writes if path.obj is not None else self._listings if method == "GET" else None
        if table is not None and table.points:
            rate = table.rate(environ[INFO].container(environ, account, container).object_count)
            if rate is not None:
                kind = "ratelimit" if path.obj is not None else "ratelimit_listing"
                yield _Limit(f"{kind}/{account}/{container}", rate)
        if override and method in _OBJECT_WRITES:
            try:
                yield _Limit(f"ratelimit/global-write/{account}", _rate(override))
            except ValueError:
                return

    def _wait_ms(self, cache: CacheService, limit: _Limit) -> int | None:
        """Returns the delay under one limit, or None if it is too long, in which case the request is not counted."""
        cost = max(1, round(1000 / limit.rate))
        now = int(self._now() * 1000)
        running = cache.incr(limit.key, cost, ttl_s=self._max_ms / 1000 + 3600)
        if running is None:
            return 0
        wait = wait_ms(running, now, cost, self._slack_ms)
        if wait is None:
            cache.set(limit.key, now + cost, ttl_s=self._max_ms / 1000 + 3600)
            return 0
        if wait > self._max_ms:
            cache.incr(limit.key, -cost)
            return None
        return wait


_WHY = {
    RATE_LIMITED: "Slow down",
    BLACKLISTED: "Your account has been blacklisted",
}


@reads(RatelimitSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Ratelimit]:
    settings = settings_for(RatelimitSettings, global_conf, local_conf)
    problems = list(settings.problems())
    if problems:
        raise ConfigError(with_location(problems, global_conf.get("__file__", "configuration"), "ratelimit"))
    capabilities.register(
        "ratelimit",
        account_ratelimit=settings.account_ratelimit,
        max_sleep_time_seconds=settings.max_sleep_time_seconds,
        container_ratelimits=[list(point) for point in settings.table(_CONTAINER).points],
        container_listing_ratelimits=[list(point) for point in settings.table(_LISTING).points],
    )
    return lambda app: Ratelimit(app, settings)
