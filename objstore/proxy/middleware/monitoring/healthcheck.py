"""The healthcheck filter, for load balancers and container platforms. None of its paths needs authentication.

/healthcheck returns OK as long as the process serves requests. It accepts every method, because HAProxy uses OPTIONS by
default. A proxy also serves liveness and readiness, under its own paths and under MinIO's. Those responses have no body
and do not name a cause.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.readiness import READINESS, Readiness, ReadinessQuestion
from objstore.http.wsgi.response import Response
from objstore.proxy.authz.access_keys import is_signed
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import Settings, reads, setting, text
from objstore.runtime.disk import presence

_PATH = "/healthcheck"
_SERVING = "/health/serving"
_MINIO_LIVE = "/minio/health/live"
"""Compose files start their applications when this path responds, so it also waits for the initial buckets."""
_MINIO_CLUSTER = "/minio/health/cluster"
_MINIO_READ = "/minio/health/cluster/read"
_QUESTIONS = {
    "/health/live": None,
    "/health/ready": ReadinessQuestion.WRITE,
    "/health/readable": ReadinessQuestion.READ,
    _SERVING: ReadinessQuestion.READ,
    _MINIO_LIVE: None,
    "/minio/health/ready": ReadinessQuestion.WRITE,
    _MINIO_CLUSTER: ReadinessQuestion.WRITE,
    _MINIO_READ: ReadinessQuestion.READ,
}
"""The question that each path of a proxy asks. Liveness asks none."""
_QUORUM_HEADERS = {_MINIO_CLUSTER: "x-minio-write-quorum", _MINIO_READ: "x-minio-read-quorum"}
_NOT_OF_PROBES = ("HTTP_X_AUTH_TOKEN", "HTTP_X_STORAGE_TOKEN", "HTTP_ACCESS_CONTROL_REQUEST_METHOD")


@dataclass(frozen=True)
class HealthcheckSettings(Settings):
    disable_path: str = setting(
        "", text, "Return 503 while this file exists. Use it to take a server out of rotation before a restart."
    )
    pending_path: str = setting(
        "",
        text,
        "Proxy: /health/ready returns 503 while this file exists. `objstore up` uses it while it creates buckets.",
    )


class Healthcheck:
    def __init__(self, app: WSGIApp, settings: HealthcheckSettings) -> None:
        self._app = app
        self._disable_path = settings.disable_path
        self._pending_path = settings.pending_path

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        if environ["PATH_INFO"] in _QUESTIONS and _is_probe(environ):
            return self._probe_response(environ)(environ, start_response)
        # A signed request is an S3 request for an object of this name, in the bucket that the host names.
        if environ["PATH_INFO"] != _PATH or is_signed(environ):
            return self._app(environ, start_response)
        if self._is_disabled():
            response = Response(HTTPStatus.SERVICE_UNAVAILABLE, {"content-type": "text/plain"}, b"DISABLED BY FILE")
        else:
            response = Response(HTTPStatus.OK, {"content-type": "text/plain"}, b"OK")
        return response(environ, start_response)

    def _is_disabled(self) -> bool:
        return bool(self._disable_path) and presence.is_reachable(self._disable_path)

    def _is_pending(self, path: str, readiness: Readiness) -> bool:
        """Returns whether the probe waits for buckets. None does while the cluster cannot create them."""
        if path not in (_SERVING, _MINIO_LIVE) and _QUESTIONS[path] is not ReadinessQuestion.WRITE:
            return False
        is_listed = bool(self._pending_path) and presence.exists(self._pending_path)
        return is_listed and readiness.is_ready(ReadinessQuestion.WRITE)

    def _probe_response(self, environ: Environ) -> Response:
        path, headers = environ["PATH_INFO"], {"cache-control": "no-store"}
        question = _QUESTIONS[path]
        readiness: Readiness = environ[READINESS]
        if question is None:
            is_pending = self._is_pending(path, readiness)
            return Response(HTTPStatus.SERVICE_UNAVAILABLE if is_pending else HTTPStatus.OK, headers)
        if path in _QUORUM_HEADERS:
            headers[_QUORUM_HEADERS[path]] = str(readiness.quorum(question))
        if path == _MINIO_CLUSTER and "maintenance=true" in environ.get("QUERY_STRING", "").split("&"):
            may_stop = readiness.is_ready(ReadinessQuestion.WRITE_WITHOUT_THIS_NODE)
            return Response(HTTPStatus.OK if may_stop else HTTPStatus.PRECONDITION_FAILED, headers)
        is_ready = not self._is_disabled() and not self._is_pending(path, readiness) and readiness.is_ready(question)
        return Response(HTTPStatus.OK if is_ready else HTTPStatus.SERVICE_UNAVAILABLE, headers)


def _is_probe(environ: Environ) -> bool:
    """Returns whether a request is a health probe of a proxy, and not meant for an object with the same path."""
    return (
        READINESS in environ
        and environ["REQUEST_METHOD"] in ("GET", "HEAD", "OPTIONS")
        and not is_signed(environ)
        and not any(key in environ for key in _NOT_OF_PROBES)
        and "temp_url_sig=" not in environ.get("QUERY_STRING", "")
    )


@reads(HealthcheckSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Healthcheck]:
    settings = settings_for(HealthcheckSettings, global_conf, local_conf)
    return lambda app: Healthcheck(app, settings)
