"""The agent's side of the comparison of protocol numbers (core/wire/protocol.py). trust/channel.py has the caller's."""

import json
import logging
from collections.abc import Iterable
from typing import Any

from objstore.core.http.headers import environ_key
from objstore.core.wire.protocol import OWN_PROTOCOL, PROTOCOL_HEADER, refusal_of_caller
from objstore.http.server.refusal_log import RefusalLog
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import Environ, StartResponse, WSGIApp
from objstore.http.wsgi.response import JSON, Response

_PROTOCOL = environ_key(PROTOCOL_HEADER)
_log = logging.getLogger("objstore.agent")


class ProtocolCheck:
    """Wraps whatever serves an agent's port. It refuses callers with another number, and adds its own to responses.

    The refusal precedes authentication, so it uses up no join token. Its status is 412, because callers of earlier
    releases take 401 and 403 for a wrong key, 404 for a missing feature, and 410 for their removal.
    """

    def __init__(self, app: WSGIApp) -> None:
        self._app = app
        self._refusals = RefusalLog(_log, "request")

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            return start_response(status, [*headers, OWN_PROTOCOL], *exc_info)

        reason = refusal_of_caller(environ.get(_PROTOCOL))
        if not reason or (environ["REQUEST_METHOD"], environ["PATH_INFO"]) == ("GET", "/healthcheck"):
            return self._app(environ, start)
        self._refusals.note(environ.get("REMOTE_ADDR", ""), reason)
        body = json.dumps({"error": reason}).encode()
        return Response(HTTPStatus.PRECONDITION_FAILED, {"content-type": JSON}, body)(environ, start)
