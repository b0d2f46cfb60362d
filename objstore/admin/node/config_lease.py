"""The lease with which a node of a multi-machine cluster serves clients.

The node's follower (config_follower.py) renews it whenever it has confirmed that the node has the cluster's current
users and keys. A node that has just started, or has been cut off for LEASE_S, responds with 503 instead of honouring
credentials that may have been removed.
"""

import mmap
import time
from collections.abc import Iterable

from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.response import Response
from objstore.runtime import green

LEASE_S = 30.0
_WAIT_S, _POLL_S = 3.0, 0.05
"""A request waits this long for the first lease, so that a start needs no retries."""
_ALWAYS_SERVED = ("/healthcheck", "/health/live", "/minio/health/live", "/metrics")
_MESSAGE = "This node cannot confirm the cluster's configuration with a majority of the nodes. Try another node."
_XML = f"<Error><Code>ServiceUnavailable</Code><Message>{_MESSAGE}</Message></Error>"


def lease_clock_s() -> float:
    """Returns a time that all processes share, and that advances while the machine is suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class ConfigLease:
    """The supervisor creates it before it forks, so it outlives reloads but not a restart."""

    def __init__(self) -> None:
        self._end = memoryview(mmap.mmap(-1, 8)).cast("d")
        self._created_s = lease_clock_s()
        self.has_follower = False

    @property
    def left_s(self) -> float:
        return self._end[0] - lease_clock_s()

    def renew(self, confirmed_s: float) -> None:
        """confirmed_s: The time before the request that confirmed the configuration."""
        self._end[0] = max(self._end[0], confirmed_s + LEASE_S)

    def revoke(self) -> None:
        self._end[0] = 0.0

    def guarding(self, app: WSGIApp, role: str, stop: green.Future) -> WSGIApp:
        """Wraps the proxy or the console, which keeps showing its pages.

        stop: Is set when the process is replaced. A request that has waited in it would meet outdated settings.
        """
        end, clock, boottime = self._end, time.clock_gettime, time.CLOCK_BOOTTIME

        def guarded(environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
            if end[0] > clock(boottime) or _needs_no_lease(environ, role) or (self._arrives() and not stop.is_set):
                return app(environ, start_response)
            return _refusal(environ, role)(environ, start_response)

        return guarded

    def _arrives(self) -> bool:
        is_starting = not self._end[0] and lease_clock_s() < self._created_s + LEASE_S
        give_up_s = lease_clock_s() + _WAIT_S
        while is_starting and self.left_s <= 0 and lease_clock_s() < give_up_s:
            green.sleep(_POLL_S)
        return self.left_s > 0


def _needs_no_lease(environ: Environ, role: str) -> bool:
    if role == "console":
        return environ["REQUEST_METHOD"] in ("GET", "HEAD")
    # With credentials, such a path may name an object.
    is_anonymous = "HTTP_AUTHORIZATION" not in environ and not environ.get("QUERY_STRING")
    is_scrape = environ["PATH_INFO"] == "/metrics" and environ.get("HTTP_AUTHORIZATION", "").startswith("Bearer ")
    return is_scrape or (environ["PATH_INFO"] in _ALWAYS_SERVED and is_anonymous)


def _refusal(environ: Environ, role: str) -> Response:
    path = environ["PATH_INFO"]
    if role == "console" and path.startswith("/api/"):
        kind, text = "application/json", f'{{"error": "{_MESSAGE}"}}'
    elif path.startswith(("/v1/", "/auth/")):
        kind, text = "text/plain; charset=UTF-8", _MESSAGE
    else:
        kind, text = "application/xml", "" if path.startswith(("/health/", "/minio/health/")) else _XML
    body = b"" if environ["REQUEST_METHOD"] == "HEAD" else text.encode()
    return Response(HTTPStatus.SERVICE_UNAVAILABLE, {"content-type": kind, "retry-after": "1"}, body)
