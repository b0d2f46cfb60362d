"""The healthcheck filter, for load balancers. /healthcheck returns OK as long as the process serves requests.

Every method is accepted, because HAProxy uses OPTIONS by default.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from objstore.authz.access_keys import is_signed
from objstore.config.boot import settings_for
from objstore.config.settings import Settings, reads, setting, text
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.response import Response

_PATH = "/healthcheck"


@dataclass(frozen=True)
class HealthcheckSettings(Settings):
    disable_path: str = setting(
        "", text, "Return 503 while this file exists. Use it to take a server out of rotation before a restart."
    )


class Healthcheck:
    def __init__(self, app: WSGIApp, settings: HealthcheckSettings) -> None:
        self._app = app
        self._disable_path = settings.disable_path

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        # A signed request is an S3 request for an object of this name, in the bucket that the host names.
        if environ["PATH_INFO"] != _PATH or is_signed(environ):
            return self._app(environ, start_response)
        if self._disable_path and os.path.exists(self._disable_path):
            response = Response(HTTPStatus.SERVICE_UNAVAILABLE, {"content-type": "text/plain"}, b"DISABLED BY FILE")
        else:
            response = Response(HTTPStatus.OK, {"content-type": "text/plain"}, b"OK")
        return response(environ, start_response)


@reads(HealthcheckSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Healthcheck]:
    settings = settings_for(HealthcheckSettings, global_conf, local_conf)
    return lambda app: Healthcheck(app, settings)
