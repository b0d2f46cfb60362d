"""The metrics filter, which serves the server's request counts and the state of its node to Prometheus at /metrics.

Storage servers serve the path to every peer that may connect to them, like /recon. A proxy is public, so it requires
the cluster's metrics token or the token of a reseller administrator. Every node derives the metrics token from the hash
secrets, and it is not stored. The source address is not trusted, because a gateway on the same node forwards requests
from any client.

The filter precedes the auth filters, some of which reject every request without one of their own tokens. To identify
the user of a token, it sends a subrequest through them.
"""

import hmac
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from objstore.core.hashing import HashSecrets
from objstore.http.status import HTTPStatus
from objstore.http.telemetry import request_counts
from objstore.http.telemetry.request_counts import RequestCounts
from objstore.http.wsgi.environ import IS_SCRAPE, RESELLER, Environ, StartResponse, WSGIApp
from objstore.http.wsgi.readiness import READINESS, Readiness
from objstore.http.wsgi.response import Response, page
from objstore.http.wsgi.subrequest import call, child_environ
from objstore.proxy.authz.access_keys import is_signed
from objstore.proxy.middleware.auth.tempauth.tokens import derived_key
from objstore.proxy.middleware.monitoring import node_metrics, usage
from objstore.proxy.middleware.monitoring.activity.losses import LOST_RECORDS, loss_family
from objstore.proxy.middleware.monitoring.node_metrics import NodeMetrics
from objstore.proxy.middleware.monitoring.usage import UsageMeter
from objstore.runtime import green
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.settings import Settings, boolean, reads, setting
from objstore.runtime.telemetry import exposition
from objstore.runtime.telemetry.exposition import MetricDefinition, MetricFamily

PATH = "/metrics"
TOLERATED = MetricDefinition(
    "objstore_policy_tolerated_failures",
    "gauge",
    "Number of further drives that may fail before a policy's data, reads or writes are affected.",
    ("policy", "of"),
)
DEFINITIONS = (*request_counts.DEFINITIONS, *node_metrics.DEFINITIONS, TOLERATED, LOST_RECORDS, *usage.DEFINITIONS)
"""The definitions of all metrics."""
NODE_TIMEOUT_S = 1.0
"""The timeout for reading the node's state, so that a stalled drive cannot block a scrape. Prometheus waits 10 s."""
PAUSE_S = 0.001
_TOKENS = ("HTTP_X_AUTH_TOKEN", "HTTP_X_STORAGE_TOKEN")
_ANY_PATH = "/info"
"""A path whose request passes through all filters but contacts no storage server."""


def metrics_token(secrets: HashSecrets) -> str:
    """Returns the token that grants access to /metrics and nothing else. It is the same on every node of a cluster."""
    return derived_key(b"metrics\0" + secrets.prefix + b"\0" + secrets.suffix).hex()


class ScrapeRenderer:
    """The renderer of the response to a scrape. `counts` and `meter` are None if they measure nothing."""

    def __init__(self, counts: RequestCounts | None, node: NodeMetrics, meter: UsageMeter | None = None) -> None:
        self._counts = counts
        self._meter = meter
        self._node = node
        self._threads = green.ThreadPool(1)
        self._refreshing: green.Future | None = None
        self._last_node_families: list[MetricFamily] = []

    def text(self, readiness: Readiness | None = None) -> bytes:
        """Returns the body. Only a proxy has `readiness`."""
        return exposition.text(self._families(readiness), _let_others_run)

    def _families(self, readiness: Readiness | None) -> Iterator[MetricFamily]:
        if self._counts is not None:
            yield from self._counts.families(_let_others_run)
        yield from self._node_families()
        if readiness is not None:
            tolerated = MetricFamily(TOLERATED)
            for policy, counts in readiness.tolerated_failures().items():
                for purpose, count in counts.items():
                    tolerated.add(count, policy, purpose)
            yield tolerated
            yield loss_family()
        if self._meter is not None:
            yield from self._meter.families()

    def _node_families(self) -> list[MetricFamily]:
        """Returns the node's metrics. While a drive stalls, returns the previous values, whose age a metric reports."""
        if self._refreshing is None:
            self._refreshing = green.Future()
            green.spawn(self._refresh, self._refreshing)
        try:
            self._refreshing.wait(NODE_TIMEOUT_S)
        except green.TimedOut:
            pass
        return self._last_node_families

    def _refresh(self, done: green.Future) -> None:
        try:
            self._last_node_families = self._threads.run(self._node.families)
        finally:
            self._refreshing = None
            done.set()


def _let_others_run() -> None:
    """Sleeps briefly. A bare yield is not enough: a request needs several hub iterations, and would wait in each."""
    green.sleep(PAUSE_S)


class Metrics:
    """The filter. `may_see` returns whether a request is an operator's. If it is None, every client is allowed."""

    def __init__(self, app: WSGIApp, report: ScrapeRenderer, may_see: Callable[[Environ], bool] | None = None) -> None:
        self._app = app
        self._report = report
        self._may_see = may_see

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        # A signed request is an S3 request for a bucket of this name, which older releases let users create.
        if environ["PATH_INFO"] != PATH or is_signed(environ):
            return self._app(environ, start_response)
        return self._respond(environ)(environ, start_response)

    def _respond(self, environ: Environ) -> Response:
        if self._may_see is not None and not self._may_see(environ):
            why = (
                "This endpoint is for operators. Use the token that objstore metrics prints, or the token of a "
                "reseller administrator."
            )
            return page(HTTPStatus.UNAUTHORIZED, why, {"www-authenticate": 'Bearer realm="metrics"'})
        if environ["REQUEST_METHOD"] != "GET":
            return page(HTTPStatus.METHOD_NOT_ALLOWED, "Only GET is allowed.", {"allow": "GET"})
        environ[IS_SCRAPE] = True
        headers = {"content-type": exposition.CONTENT_TYPE, "cache-control": "no-store"}
        return Response(HTTPStatus.OK, headers, self._report.text(environ.get(READINESS)))


class OperatorCheck:
    """The check for access to a proxy's metrics. `app` is the rest of the pipeline, including the auth filters."""

    def __init__(self, app: WSGIApp, token: str) -> None:
        self._app = app
        self._authorization = f"Bearer {token}".encode()

    def __call__(self, environ: Environ) -> bool:
        given = environ.get("HTTP_AUTHORIZATION", "").encode("latin-1", "replace")
        return hmac.compare_digest(given, self._authorization) or self._is_reseller(environ)

    def _is_reseller(self, environ: Environ) -> bool:
        if not any(key in environ for key in _TOKENS):
            return False
        probe = child_environ(environ, "GET", _ANY_PATH, source="metrics")
        call(self._app, probe).discard()
        # The auth filter sets this regardless of the response.
        return probe.get(RESELLER) is True


@dataclass(frozen=True)
class MetricsSettings(Settings):
    """Serves Prometheus metrics at /metrics. Requests need the token that `objstore metrics` prints, or the token of a
    reseller administrator."""

    enabled: bool = setting("yes", boolean, "Serve /metrics. If disabled, the path is handled like any other.")


@reads(MetricsSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], WSGIApp]:
    settings = settings_for(MetricsSettings, global_conf, local_conf)
    if not settings.enabled:
        return lambda app: app
    swift_dir = swift_dir_of(global_conf)
    token = metrics_token(load_cluster(swift_dir).secrets)
    certificate = global_conf.get("cert_file")
    node = NodeMetrics(swift_dir, Path(certificate) if certificate else None)
    counts, meter = request_counts.of_this_process(), usage.of_this_process()
    return lambda app: Metrics(app, ScrapeRenderer(counts, node, meter), OperatorCheck(app, token))
