"""A wrapper around a storage server's pipeline that sends request metrics to StatsD.

    <server>.<method>.timing             milliseconds for a successful request, including 404
    <server>.<method>.errors.timing      the same for a failed request: bad request, conflict, unmounted, full …
    object-server.PUT.<device>.timing    milliseconds per kB of a PUT's body, by drive, which exposes slow drives

<server> is account-server, container-server or object-server. The HTTP server itself counts the requests for Prometheus
(http/telemetry/request_counts.py).

Source: https://docs.openstack.org/swift/latest/metrics/object_server.html and the pages for the other servers.
"""

from functools import partial
from typing import Any

from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, ExchangeOutcome, StartResponse, WSGIApp, on_finish
from objstore.runtime.telemetry.statsd import Metric, Statsd, name_part, timed

METHODS = frozenset(("GET", "HEAD", "PUT", "POST", "DELETE", "OPTIONS", "REPLICATE", "SSYNC", "UPDATE"))


class RequestMetrics:
    """A wrapper that measures the requests of `app`. `role` is the server's name, such as object-server."""

    def __init__(self, app: WSGIApp, statsd: Statsd, role: str) -> None:
        self._app = app
        self._statsd = statsd
        self._role = role

    def __call__(self, environ: Environ, start_response: StartResponse) -> Any:
        method = environ["REQUEST_METHOD"]
        if method in METHODS:
            on_finish(environ, partial(self._report, method, environ["PATH_INFO"]))
        return self._app(environ, start_response)

    def _report(self, method: str, path: str, outcome: ExchangeOutcome) -> None:
        self._statsd.event(*self._metrics_of(method, path, outcome))

    def _metrics_of(self, method: str, path: str, outcome: ExchangeOutcome) -> list[Metric]:
        # A proxy that disconnects early has read all that it needs, so that is not an error.
        is_error = outcome.status >= HTTPStatus.BAD_REQUEST and outcome.status != HTTPStatus.NOT_FOUND
        metrics = [timed(f"{self._role}.{method}{'.errors' if is_error else ''}.timing", outcome.elapsed_s)]
        if method == "PUT" and self._role == "object-server" and not is_error and outcome.bytes_received:
            # The drive of a successful PUT exists, so callers cannot create metric names.
            device = name_part(path.lstrip("/").partition("/")[0])
            metrics.append(
                timed(f"{self._role}.PUT.{device}.timing", outcome.elapsed_s * 1000 / outcome.bytes_received)
            )
        return metrics
