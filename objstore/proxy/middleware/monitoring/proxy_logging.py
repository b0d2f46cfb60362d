"""The proxy-logging filter, which writes one access log line for each client request, after its response.

The filter appears twice in a pipeline. The outer instance logs client requests. The inner instance, directly before the
proxy, logs the subrequests of filters with their `source`, at the debug level. The first instance that sees a request
marks it, so each request is logged once. The body of a client's response is not wrapped, because the server reports the
outcome at the end.

This is the only place where client requests are measured: for Prometheus (http/telemetry/request_counts.py), for
StatsD if it is configured (access_metrics.py), and for the consumers of request records (activity/feed.py).
"""

import logging
import time
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from objstore.http.body import BodySink
from objstore.http.telemetry.request_counts import OTHER, S3, SWIFT, RequestCounts, of_this_process
from objstore.http.wsgi.environ import (
    IS_S3,
    IS_SCRAPE,
    NOTE,
    RAW_TARGET,
    SOURCE,
    Environ,
    ExchangeOutcome,
    ExchangeRecord,
    StartResponse,
    WSGIApp,
    on_finish,
)
from objstore.http.wsgi.request_notes import REQUEST_NOTES, RequestNotes
from objstore.proxy.middleware.monitoring.access_line import (
    DEFAULT_TEMPLATE,
    LineTemplate,
    LoggedRequest,
    RedactionPolicy,
)
from objstore.proxy.middleware.monitoring.access_metrics import metrics_of
from objstore.proxy.middleware.monitoring.activity import feed as request_feed
from objstore.proxy.middleware.monitoring.activity.feed import RequestFeed
from objstore.proxy.middleware.monitoring.statsd import sender_of
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import SettingType, boolean, choice, decimal, number, reads, setting, text
from objstore.runtime.config.statsd import StatsdSettings, metric_prefix
from objstore.runtime.telemetry.logs import LineRecord
from objstore.runtime.telemetry.statsd import Statsd

LOGGED = "objstore.logged"
"""The environ key for the SOURCE of a request that has been marked. A subrequest has another SOURCE, so it is
logged."""
_OWN = "client"
_SWIFT_API = ("/v1/", "/v1.0/")


def _template(value: str) -> str:
    LineTemplate(value, RedactionPolicy())
    return value


def _header_names(value: str) -> tuple[str, ...]:
    return tuple(name.strip().lower() for name in value.split(",") if name.strip())


def _unless_empty(kind: SettingType) -> SettingType:
    return SettingType(lambda value: kind.parse(value) if value else None, f"{kind.expected}, or an empty value")


_line = SettingType(_template, "a template of known fields")
_names = SettingType(_header_names, "header names separated by commas")
_methods = SettingType(
    lambda value: tuple(name.strip().upper() for name in value.split(",") if name.strip()),
    "methods separated by commas",
)
_port = _unless_empty(number(1, 65535))
_rate = _unless_empty(decimal(0, 1))


@dataclass(frozen=True)
class ProxyLoggingSettings(StatsdSettings):
    log_msg_template: str = setting(
        DEFAULT_TEMPLATE,
        _line,
        "The format of an access log line, with fields in braces. A suffix as in {path.anonymized} logs the hash "
        "of a field.",
    )
    log_anonymization_method: str = setting(
        "md5",
        choice("md5", "sha1", "sha224", "sha256", "sha384", "sha512"),
        "The hash function for .anonymized fields.",
    )
    log_anonymization_salt: str = setting("", text, "The salt for .anonymized fields.")
    reveal_sensitive_prefix: int = setting(
        "16", number(0), "Number of leading characters of a token or signature that are logged."
    )
    access_log_headers: bool = setting("false", boolean, "Also log the request headers.")
    access_log_headers_only: tuple[str, ...] = setting("", _names, "If set, log only these request headers.")
    log_statsd_valid_http_methods: tuple[str, ...] = setting(
        "GET,HEAD,POST,PUT,DELETE,COPY,OPTIONS",
        _methods,
        "Methods that are reported to StatsD by name. Others are reported as BAD_METHOD.",
        advanced=True,
    )
    access_log_statsd_host: str = setting("", text, "Overrides log_statsd_host for request metrics.", advanced=True)
    access_log_statsd_port: int | None = setting(
        "", _port, "Overrides log_statsd_port for request metrics.", advanced=True
    )
    access_log_statsd_default_sample_rate: float | None = setting(
        "", _rate, "Overrides log_statsd_default_sample_rate for request metrics.", advanced=True
    )
    access_log_statsd_sample_rate_factor: float | None = setting(
        "", _rate, "Overrides log_statsd_sample_rate_factor for request metrics.", advanced=True
    )
    access_log_statsd_metric_prefix: str = setting(
        "", metric_prefix, "Overrides log_statsd_metric_prefix for request metrics.", advanced=True
    )
    access_log_name: str = setting("objstore.access", text, "The logger name of the access log.", advanced=True)
    access_log_level: str = setting(
        "info",
        choice("debug", "info", "warning", "error", "critical"),
        "The log level of the lines of client requests. Their internal steps are logged at the debug level.",
        advanced=True,
    )

    @property
    def statsd(self) -> StatsdSettings:
        """The StatsD settings for requests: log_statsd_…, overridden by access_log_statsd_…."""
        given: dict[str, Any] = {  # Each value has the type of its field.
            "log_statsd_host": self.access_log_statsd_host or None,
            "log_statsd_port": self.access_log_statsd_port,
            "log_statsd_default_sample_rate": self.access_log_statsd_default_sample_rate,
            "log_statsd_sample_rate_factor": self.access_log_statsd_sample_rate_factor,
            "log_statsd_metric_prefix": self.access_log_statsd_metric_prefix or None,
        }
        return replace(self, **{name: value for name, value in given.items() if value is not None})


class ProxyLogging:
    """The filter. `statsd`, `counts` and `feed` receive the measurements of client requests, and each may be None."""

    def __init__(
        self,
        app: WSGIApp,
        settings: ProxyLoggingSettings,
        *,
        logger: logging.Logger | None = None,
        now: Callable[[], float] = time.time,
        statsd: Statsd | None = None,
        counts: RequestCounts | None = None,
        feed: RequestFeed | None = None,
    ) -> None:
        self._app = app
        self._logger = logger or logging.getLogger(settings.access_log_name)
        self._level = logging.getLevelNamesMapping()[settings.access_log_level.upper()]
        self._now = now
        self._statsd = statsd
        self._counts = counts
        self._feed = feed
        self._is_measured = statsd is not None or counts is not None or feed is not None
        self._methods = frozenset(settings.log_statsd_valid_http_methods)
        disclosure = RedactionPolicy(
            settings.reveal_sensitive_prefix,
            settings.log_anonymization_method.upper(),
            settings.log_anonymization_salt,
            settings.access_log_headers,
            settings.access_log_headers_only,
        )
        self._template = LineTemplate(settings.log_msg_template, disclosure)

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        source = environ.get(SOURCE)
        if environ.get(LOGGED) == (source or _OWN):
            return self._app(environ, start_response)
        environ[LOGGED] = source or _OWN
        if source:
            is_logged = self._logger.isEnabledFor(logging.DEBUG)
            return (self._internal if is_logged else self._app)(environ, start_response)
        if not (self._is_measured or self._logger.isEnabledFor(self._level)):
            return self._app(environ, start_response)
        environ[NOTE] = self._note
        if self._feed is not None:
            notes = environ[REQUEST_NOTES] = RequestNotes()
            if environ["REQUEST_METHOD"] == "HEAD" or "HTTP_RANGE" in environ or environ.get("QUERY_STRING"):
                start_response = partial(_noting_headers, notes, start_response)
        if self._statsd is None and not self._logger.isEnabledFor(self._level):
            return self._app(environ, start_response)
        exchange = self._begin(environ)

        def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            exchange.headers = headers
            return start_response(status, headers, *exc_info)

        def finished(outcome: ExchangeOutcome) -> None:
            # The request may have waited for sleeping drives or for a limit before it reached this filter.
            exchange.outcome, exchange.started_s = outcome, self._now() - outcome.elapsed_s
            self._log(exchange, logging.DEBUG if IS_SCRAPE in environ else self._level)
            # Only client requests are measured, because subrequests are part of them.
            if self._statsd is not None:
                self._statsd.event(*metrics_of(exchange, self._methods))
            # The environ holds this callback. Break the cycle, or every request would need the garbage collector.
            exchange.environ = {}

        on_finish(environ, finished)
        return self._app(environ, start)

    def _note(self, environ: Environ, ended: ExchangeRecord) -> None:
        if self._counts is not None and IS_SCRAPE not in environ:
            self._counts.notes[_api_of(environ)](ended)
        if self._feed is not None:
            self._feed.note(environ, ended)

    def _log(self, exchange: LoggedRequest, level: int) -> None:
        if self._is_measured and not self._logger.isEnabledFor(level):
            return
        # logger.log() would walk the stack to find the calling line, which is always this one.
        line = self._template.line(exchange)
        self._logger.handle(LineRecord(self._logger.name, level, line))

    def _begin(self, environ: Environ) -> LoggedRequest:
        """Starts the record of a request, with copies of the values that inner filters may change in the environ."""
        target = environ.get(RAW_TARGET) or environ["PATH_INFO"]
        return LoggedRequest(environ, environ["REQUEST_METHOD"], target, self._now(), _NOTHING_YET, [])

    def _internal(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        """Logs a subrequest. The server does not see it, so its body is wrapped here to observe the outcome."""
        exchange = self._begin(environ)
        outcome = exchange.outcome = ExchangeOutcome(0, 0, 0, 0.0, 0.0, True)

        def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            exchange.headers = headers
            outcome.status = int(status[:3])
            outcome.first_byte_s = self._now() - exchange.started_s
            return start_response(status, headers, *exc_info)

        def finished() -> None:
            outcome.elapsed_s = self._now() - exchange.started_s
            outcome.bytes_received = int(environ.get("CONTENT_LENGTH") or 0)
            self._log(exchange, logging.DEBUG)

        body = self._app(environ, start)
        if hasattr(body, "transfer"):
            return _WatchedTransfer(body, outcome, finished, exchange.headers)
        return _Watched(body, outcome, finished)


def _noting_headers(
    notes: RequestNotes, start_response: StartResponse, status: str, headers: list[tuple[str, str]], *exc_info: Any
) -> Any:
    notes.response_headers = headers
    return start_response(status, headers, *exc_info)


def _api_of(environ: Environ) -> str:
    if IS_S3 in environ:
        return S3
    return SWIFT if environ["PATH_INFO"].startswith(_SWIFT_API) else OTHER


_NOTHING_YET = ExchangeOutcome(0, 0, 0, 0.0, 0.0, False)


class _Watched:
    """A body that reports when it ends. Closing it early counts as complete, because the filter needed no more."""

    __slots__ = ("_body", "_outcome", "_finished")

    def __init__(self, body: Any, outcome: ExchangeOutcome, finished: Callable[[], None]) -> None:
        self._body = body
        self._outcome = outcome
        self._finished: Callable[[], None] | None = finished

    def __iter__(self) -> Iterator[bytes]:
        try:
            for piece in self._body:
                self._outcome.bytes_sent += len(piece)
                yield piece
        except Exception:  # Record the failure for the log line and re-raise it.
            self._outcome.is_complete = False
            raise
        finally:
            self._end()

    def close(self) -> None:
        try:
            close = getattr(self._body, "close", None)
            if close is not None:
                close()
        finally:
            self._end()

    def _end(self) -> None:
        finished, self._finished = self._finished, None
        if finished is not None:
            finished()


class _WatchedTransfer(_Watched):
    """A _Watched for a body that can transfer itself (http/body.py)."""

    __slots__ = ("_length",)

    def __init__(
        self, body: Any, outcome: ExchangeOutcome, finished: Callable[[], None], headers: list[tuple[str, str]]
    ) -> None:
        super().__init__(body, outcome, finished)
        self._length = next((int(value) for name, value in headers if name.lower() == "content-length"), 0)

    def transfer(self, sink: BodySink) -> None:
        try:
            self._body.transfer(sink)
            self._outcome.bytes_sent = self._length
        except Exception:  # Record the failure for the log line and re-raise it.
            self._outcome.is_complete = False
            raise
        finally:
            self._end()


@reads(ProxyLoggingSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], ProxyLogging]:
    settings = settings_for(ProxyLoggingSettings, global_conf, local_conf)
    statsd = sender_of(settings.statsd)
    counts, feed = of_this_process(), request_feed.of_this_process()
    return lambda app: ProxyLogging(app, settings, statsd=statsd, counts=counts, feed=feed)
