"""Measures the cost per request of each filter in the default pipeline: python -m benchmarks.pipeline [REQUESTS]

Everything runs in one process without sockets. The environs resemble those of objstore's server, and the application
authorizes the request and responds immediately. The output is the CPU microseconds per request that each filter adds to
the filters inside it, and the running total.
"""

import logging
import sys
import time
from collections.abc import Callable
from typing import Any

from objstore.core.info import AccountInfo, ContainerInfo
from objstore.core.limits import Limits
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, ExchangeOutcome, WSGIApp
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.subrequest import BytesInput
from objstore.proxy.middleware.auth.tempauth.filter import Tempauth
from objstore.proxy.middleware.auth.tempauth.settings import TempauthSettings
from objstore.proxy.middleware.cache import Cache
from objstore.proxy.middleware.catch_errors import CatchErrors, CatchErrorsSettings
from objstore.proxy.middleware.encryption.filter import Encryption
from objstore.proxy.middleware.encryption.keymaster import Keymaster
from objstore.proxy.middleware.encryption.keyring import Keyring
from objstore.proxy.middleware.gatekeeper import Gatekeeper, GatekeeperSettings
from objstore.proxy.middleware.listing_formats import ListingFormats
from objstore.proxy.middleware.monitoring.healthcheck import Healthcheck, HealthcheckSettings
from objstore.proxy.middleware.monitoring.proxy_logging import ProxyLogging, ProxyLoggingSettings
from objstore.proxy.middleware.objects.copy import CopyFilter
from objstore.proxy.middleware.objects.dlo import Dlo, DloSettings
from objstore.proxy.middleware.objects.slo.filter import Slo
from objstore.proxy.middleware.objects.slo.settings import SloSettings
from objstore.proxy.middleware.objects.symlink import Symlink, SymlinkSettings
from objstore.proxy.middleware.objects.versioning.filter import VersionedWrites
from objstore.proxy.middleware.objects.versioning.settings import VersionedWritesSettings
from objstore.runtime.cache.memory import MemoryCache

HEADERS = [
    ("Content-Type", "application/octet-stream"),
    ("Content-Length", "4096"),
    ("Etag", "d41d8cd98f00b204e9800998ecf8427e"),
    ("Last-Modified", "Fri, 01 Jan 2027 00:00:00 GMT"),
    ("X-Timestamp", "1800000000.00000"),
    ("X-Object-Meta-Mtime", "1800000000.0"),
    ("Accept-Ranges", "bytes"),
]


def application(environ: Environ, start_response: Any) -> tuple[bytes, ...]:
    authorize = environ.get(keys.AUTHORIZE)
    if authorize is not None:
        assert authorize(Request(environ)) is None
    start_response("200 OK", HEADERS)
    return (b"x",)


class Discard(logging.Handler):
    """A log handler that formats each record and discards it."""

    def emit(self, record: logging.LogRecord) -> None:
        self.format(record)


def tempauth(app: WSGIApp) -> Tempauth:
    settings, _ = TempauthSettings.from_pairs({"user_test_tester": "testing .admin"})
    return Tempauth(app, settings, default_key=lambda: bytes(32))


def logging_filter(app: WSGIApp) -> ProxyLogging:
    logger = logging.Logger("access")
    logger.addHandler(Discard())
    return ProxyLogging(app, ProxyLoggingSettings(), logger=logger)


class Infos:
    """An InfoService whose results are always cached."""

    def account(self, environ: Environ, account: str) -> AccountInfo:
        return AccountInfo(200)

    def container(self, environ: Environ, account: str, container: str) -> ContainerInfo:
        return _CONTAINER


_CONTAINER = ContainerInfo(200)
_INFOS = Infos()

FILTERS: tuple[tuple[str, Callable[[WSGIApp], WSGIApp]], ...] = (
    ("encryption", lambda app: Keymaster(Encryption(app, Limits(), only_requested=True), Keyring({None: bytes(32)}))),
    ("symlink", lambda app: Symlink(app, SymlinkSettings())),
    ("versioned_writes", lambda app: VersionedWrites(app, VersionedWritesSettings(), Limits())),
    ("dlo", lambda app: Dlo(app, DloSettings(), 10000)),
    ("slo", lambda app: Slo(app, SloSettings())),
    ("copy", lambda app: CopyFilter(app, Limits())),
    ("tempauth", tempauth),
    ("listing_formats", ListingFormats),
    ("cache", lambda app: Cache(app, MemoryCache())),
    ("proxy-logging", logging_filter),
    ("healthcheck", lambda app: Healthcheck(app, HealthcheckSettings())),
    ("gatekeeper", lambda app: Gatekeeper(app, GatekeeperSettings())),
    ("catch_errors", lambda app: CatchErrors(app, CatchErrorsSettings())),
)


def environ(token: str) -> Environ:
    return {
        "REQUEST_METHOD": "GET",
        "PATH_INFO": "/v1/AUTH_test/container/a/photo.jpg",
        "QUERY_STRING": "",
        "SERVER_PROTOCOL": "HTTP/1.1",
        "REMOTE_ADDR": "127.0.0.1",
        "REMOTE_PORT": "40000",
        "HTTP_HOST": "127.0.0.1:8080",
        "HTTP_USER_AGENT": "rclone/v1.60.1",
        "HTTP_X_AUTH_TOKEN": token,
        "HTTP_ACCEPT_ENCODING": "gzip",
        "wsgi.url_scheme": "http",
        "wsgi.input": BytesInput(),
        "objstore.raw_target": "/v1/AUTH_test/container/a/photo.jpg",
        "objstore.finish": [],
        keys.INFO: _INFOS,
    }


def cost_us(app: WSGIApp, token: str, requests: int) -> float:
    """Returns the CPU time of one request, excluding the creation of its environ, as the best of three runs."""
    outcome = ExchangeOutcome(200, 0, 4096, 0.001, 0.001, True)
    best = float("inf")
    for _ in range(3):
        started = time.process_time()
        for _ in range(requests):
            environ(token)
        making = time.process_time() - started
        started = time.process_time()
        for _ in range(requests):
            one = environ(token)
            app(one, lambda status, headers: None)
            for callback in one["objstore.finish"]:
                callback(outcome)
        best = min(best, (time.process_time() - started - making) / requests * 1e6)
    return best


def main() -> None:
    requests = int(sys.argv[1]) if len(sys.argv) > 1 else 20_000
    given = environ("")
    given.update(PATH_INFO="/auth/v1.0", HTTP_X_AUTH_USER="test:tester", HTTP_X_AUTH_KEY="testing")
    heads: list[dict[str, str]] = []
    tempauth(application)(given, lambda status, headers: heads.append(dict(headers)))
    token = heads[0]["X-Auth-Token"]
    app: WSGIApp = application
    before = cost_us(app, token, requests)
    print(f"{'application alone':20} {before:6.1f} us")
    for name, wrap in FILTERS:
        app = wrap(app)
        now = cost_us(app, token, requests)
        print(f"{name:20} {now - before:6.1f} us   pipeline so far {now:6.1f} us")
        before = now


if __name__ == "__main__":
    main()
