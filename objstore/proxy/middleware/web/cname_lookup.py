"""The cname_lookup filter, which serves foreign host names that are DNS aliases of the cluster's domains.

If www.customer.example has a CNAME to container.account.storage.example, the filter substitutes that host, and
domain_remap, which comes later, maps it to a path. Chains of aliases are followed up to lookup_depth.

A result is cached under cname-<domain> for the TTL of the record. A host that does not resolve to a storage domain is
refused. Negative results are cached briefly, because any client can send any Host header.

Source: Swift's documentation of the middleware.
"""

import ipaddress
import logging
import re
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from objstore.http.status import HTTPStatus
from objstore.http.wsgi import capabilities
from objstore.http.wsgi.environ import CACHE, CLIENT_HOST, CacheService, Environ, StartResponse, WSGIApp
from objstore.http.wsgi.response import Response, plain
from objstore.runtime.cache.memory import MemoryCache
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import Settings, SettingType, decimal, names, number, reads, setting
from objstore.runtime.net.dns_query import PORT, Alias, DnsQueryFailed, Server, alias_of, system_servers

_LONGEST_S, _SHORTEST_S, _NEGATIVE_TTL_S = 3600, 1, 30
_IN_FLIGHT_MAX = 64
"""The limit on concurrent DNS queries in a worker. Legitimate traffic stays below it."""
_IS_HOST = re.compile(r"(?=.{1,253}$)[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?(\.[a-z0-9_]([a-z0-9_-]*[a-z0-9_])?)*").fullmatch
_log = logging.getLogger("objstore.cname-lookup")


def _servers(value: str) -> tuple[Server, ...]:
    return tuple(_server(item.strip()) for item in value.split(",") if item.strip())


def _server(item: str) -> Server:
    address, port = item, str(PORT)
    if item.startswith("["):
        address, _, port = item[1:].partition("]")
        port = port.removeprefix(":") or str(PORT)
    elif item.count(":") == 1:
        address, _, port = item.partition(":")
    if not 0 < int(port) < 65536:
        raise ValueError(f"{port} is not a port")
    return str(ipaddress.ip_address(address)), int(port)


@dataclass(frozen=True)
class CnameLookupSettings(Settings):
    storage_domain: tuple[str, ...] = setting(
        "example.com", names, "The domains of this cluster. All other host names are looked up in DNS."
    )
    lookup_depth: int = setting("1", number(1, 10), "Maximum length of a chain of CNAME records.")
    nameservers: tuple[Server, ...] = setting(
        "",
        SettingType(_servers, "addresses, each with :port if it is not 53"),
        "The name servers to query. If empty, the system's name servers are used.",
    )
    lookup_timeout: float = setting("2", decimal(0.001, 60), "Seconds to wait for each name server.")


Lookup = Callable[[str], Alias]
"""Returns the CNAME of a name. Raises DnsQueryFailed."""


class CnameLookup:
    def __init__(self, app: WSGIApp, settings: CnameLookupSettings, lookup: Lookup) -> None:
        self._app = app
        self._domains = tuple(domain.lower().strip(".") for domain in settings.storage_domain)
        self._depth = settings.lookup_depth
        self._lookup = lookup
        self._own_cache = MemoryCache(1000)
        self._in_flight = 0

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        host, colon, port = environ.get("HTTP_HOST", "").partition(":")
        host = host.lower().rstrip(".")
        refused: Response | None = None
        if host and not self._is_ours(host) and not _is_address(environ["HTTP_HOST"], host):
            found = self._resolve(environ, host) if _IS_HOST(host) else _refusal(host)
            if isinstance(found, Response):
                refused = found
            else:
                environ[CLIENT_HOST] = environ["HTTP_HOST"]
                environ["HTTP_HOST"] = f"{found}{colon}{port}"
        body: Iterable[bytes] = (refused or self._app)(environ, start_response)
        return body

    def _is_ours(self, host: str) -> bool:
        return any(host == domain or host.endswith("." + domain) for domain in self._domains)

    def _resolve(self, environ: Environ, host: str) -> str | Response:
        """Returns the storage host for which `host` is an alias, or an error response."""
        cache = environ.get(CACHE) or self._own_cache
        name = host
        for _ in range(self._depth):
            known = cache.get(f"cname-{name}")
            if not isinstance(known, str):
                if self._in_flight >= _IN_FLIGHT_MAX:
                    return plain(HTTPStatus.SERVICE_UNAVAILABLE, "Too many names are being looked up.")
                try:
                    known = self._query(cache, name)
                except DnsQueryFailed as error:
                    _log.warning("host=%r name=%r error=%s: DNS lookup failed", host, name, error)
                    return plain(HTTPStatus.SERVICE_UNAVAILABLE, f"The name {host} cannot be looked up now.")
            if not known or known == name or not _IS_HOST(known):
                break
            if self._is_ours(known):
                return known
            name = known
        return _refusal(host)

    def _query(self, cache: CacheService, name: str) -> str:
        """Queries DNS for the CNAME of a name and caches the result. Raises DnsQueryFailed."""
        self._in_flight += 1
        try:
            alias = self._lookup(name)
        finally:
            self._in_flight -= 1
        ttl_s = min(max(alias.ttl_s, _SHORTEST_S), _LONGEST_S) if alias.name else _NEGATIVE_TTL_S
        cache.set(f"cname-{name}", alias.name, ttl_s)
        return alias.name


def _refusal(host: str) -> Response:
    return plain(
        HTTPStatus.BAD_REQUEST, f"The host {host[:253]!r} is neither a domain of this cluster nor an alias of one."
    )


def _is_address(whole: str, host: str) -> bool:
    """Returns whether the Host header is an IP address or localhost, which is not looked up."""
    if whole.startswith("["):
        return True
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return host == "localhost"
    return True


def _lookup_by(servers: Sequence[Server], timeout_s: float) -> Lookup:
    return lambda name: alias_of(name, servers, timeout_s)


@reads(CnameLookupSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], CnameLookup]:
    settings = settings_for(CnameLookupSettings, global_conf, local_conf)
    capabilities.register("cname_lookup", lookup_depth=settings.lookup_depth)
    lookup = _lookup_by(settings.nameservers or system_servers(), settings.lookup_timeout)
    return lambda app: CnameLookup(app, settings, lookup)
