"""The cache filter (egg name memcache), which adds the CACHE service to every request.

The service uses memcached if servers are configured in this section or, as in Swift, in <swift_dir>/memcache.conf.
Otherwise it is an LRU cache in this process. See doc/formats/cache.md.
"""

import ssl
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from objstore.http.wsgi.environ import CACHE, CacheService, Environ, StartResponse, WSGIApp
from objstore.runtime.cache.connection import address_of
from objstore.runtime.cache.memcached import MemcachedCache, MemcachedLimits
from objstore.runtime.cache.memory import MemoryCache
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.errors import ConfigError, with_location
from objstore.runtime.config.inifile import read_ini
from objstore.runtime.config.settings import (
    Settings,
    SettingType,
    boolean,
    choice,
    decimal,
    number,
    reads,
    setting,
    text,
)
from objstore.runtime.disk import presence
from objstore.runtime.net.client_tls import client_context


def _servers(value: str) -> tuple[str, ...]:
    servers = tuple(item.strip() for item in value.split(",") if item.strip())
    for server in servers:
        address_of(server)
    return servers


_server_list = SettingType(_servers, "host:port separated by commas")


@dataclass(frozen=True)
class CacheSettings(Settings):
    memcache_servers: tuple[str, ...] = setting(
        "",
        _server_list,
        "The memcached servers. If empty, the servers in memcache.conf next to swift.conf are used. If there are "
        "none, each worker has its own cache.",
    )
    memcache_max_connections: int = setting(
        "2", number(1), "Maximum number of connections from each worker to each server."
    )
    connect_timeout: float = setting(
        "0.3", decimal(0.001), "Timeout in seconds for connecting to a memcached server.", advanced=True
    )
    pool_timeout: float = setting("1.0", decimal(0.001), "Seconds to wait for a free connection.", advanced=True)
    io_timeout: float = setting(
        "2.0", decimal(0.001), "Timeout in seconds for the response to one command.", advanced=True
    )
    tries: int = setting("3", number(1), "Number of servers to try for one command.", advanced=True)
    error_suppression_limit: int = setting(
        "10", number(1), "Number of errors after which a server is skipped.", advanced=True
    )
    error_suppression_interval: float = setting(
        "60", decimal(1), "Seconds for which a failing server is skipped.", advanced=True
    )
    memcache_serialization_support: str = setting(
        "2", choice("2"), "Only 2 (JSON) is supported. The older formats used pickle.", advanced=True
    )
    local_cache_entries: int = setting(
        "10000", number(1), "Maximum number of entries in a worker's own cache, which is used without memcached."
    )
    tls_enabled: bool = setting("false", boolean, "Use TLS for connections to memcached.", advanced=True)
    tls_cafile: str = setting(
        "", text, "PEM file of the CAs to trust. If empty, the system's CAs are used.", advanced=True
    )
    tls_certfile: str = setting("", text, "The client certificate, if memcached requires one.", advanced=True)
    tls_keyfile: str = setting("", text, "The private key of tls_certfile.", advanced=True)


class Cache:
    def __init__(self, app: WSGIApp, cache: CacheService) -> None:
        self._app = app
        self._cache = cache

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        environ[CACHE] = self._cache
        return self._app(environ, start_response)


def make_cache(settings: CacheSettings) -> CacheService:
    if not settings.memcache_servers:
        return MemoryCache(settings.local_cache_entries)
    limits = MemcachedLimits(
        connect_timeout_s=settings.connect_timeout,
        io_timeout_s=settings.io_timeout,
        pool_timeout_s=settings.pool_timeout,
        connections_max=settings.memcache_max_connections,
        tries=settings.tries,
        error_limit=settings.error_suppression_limit,
        error_interval_s=settings.error_suppression_interval,
    )
    return MemcachedCache(settings.memcache_servers, limits, tls=_tls(settings))


def _tls(settings: CacheSettings) -> ssl.SSLContext | None:
    if not settings.tls_enabled:
        return None
    return client_context(
        settings.tls_cafile or None, cert_file=settings.tls_certfile or None, key_file=settings.tls_keyfile or None
    )


@reads(CacheSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Cache]:
    if "memcache_servers" not in local_conf:
        local_conf = {**_shared_conf(global_conf), **local_conf}
    cache = make_cache(settings_for(CacheSettings, global_conf, local_conf))
    return lambda app: Cache(app, cache)


def _shared_conf(global_conf: dict[str, str]) -> dict[str, str]:
    """Returns the options in [memcache] of memcache.conf that this filter supports."""
    path = swift_dir_of(global_conf) / "memcache.conf"
    if not presence.exists(path):
        return {}
    pairs = {key.lower(): value for key, value in read_ini(path).pairs("memcache").items()}
    own = {key: value for key, value in pairs.items() if key in CacheSettings.keys()}
    _, problems = CacheSettings.from_pairs(own)
    if problems:
        raise ConfigError(with_location(problems, str(path), "memcache"))
    return own
