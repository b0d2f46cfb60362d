"""The ?heartbeat=on mode of a copy, which keeps the connection open through gateways and clients with short timeouts.

The response starts immediately with 202, continues with a space at intervals while the copy runs, and ends with a
report in JSON or plain text. The actual status is the report's `Response Status`.
"""

import json
import logging
from collections.abc import Callable

from objstore.core.errors import BadRequest
from objstore.core.http.accept import best_match
from objstore.http.status import HTTPStatus, reason, status_line
from objstore.http.wsgi.environ import Environ, StartResponse
from objstore.http.wsgi.errors import error_response
from objstore.http.wsgi.heartbeat import INTERVAL_S, HeartbeatBody
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.middleware.gatekeeper import is_private

_log = logging.getLogger("objstore.copy")
_TEXT, _JSON = "text/plain", "application/json"
_BODY_BYTES = 65536


def report_type(environ: Environ) -> str:
    try:
        return best_match(environ.get("HTTP_ACCEPT", ""), (_TEXT, _JSON)) or _TEXT
    except BadRequest:
        return _TEXT


class CopyHeartbeat:
    """The heartbeat response of a copy that has not run yet.

    write: Performs the copy.
    abandon: Called instead of `write` if the response body is never read.
    shown: Additional headers to report on success.
    """

    def __init__(
        self,
        write: Callable[[], SubResponse],
        abandon: Callable[[], None],
        shown: list[tuple[str, str]],
        type_: str,
    ) -> None:
        self._write = write
        self._abandon = abandon
        self._shown = shown
        self._type = type_

    def start(self, start_response: StartResponse, interval_s: float = INTERVAL_S) -> HeartbeatBody:
        start_response(status_line(HTTPStatus.ACCEPTED), [("Content-Type", self._type)])
        return HeartbeatBody(self._run, abandon=self._abandon, interval_s=interval_s)

    def _run(self) -> bytes:
        try:
            result = self._write()
            # The gatekeeper removes the cluster's own headers from responses, but it cannot see them in this body.
            headers = [pair for pair in result.header_list if not is_private(pair[0])]
            headers += self._shown if result.is_success else []
            return self._report(result.status_line, headers, result.read(_BODY_BYTES))
        except Exception as error:  # The 202 has been sent, so the catch_errors filter can no longer handle this.
            response = error_response(error)
            if response is None:
                _log.exception("a copy failed after its response had started")
            status = response.status if response is not None else HTTPStatus.INTERNAL_SERVER_ERROR
            return self._report(status_line(status), [], reason(status).encode())

    def _report(self, status: str, headers: list[tuple[str, str]], body: bytes) -> bytes:
        text = body.decode("utf-8", "replace")
        fields = {"Response Status": status, "Response Body": text, **dict(headers)}
        if self._type == _JSON:
            return json.dumps({**fields, "Errors": []}).encode()
        lines = [f"{name}: {fields[name]}\n" for name in sorted(fields)]
        return ("".join(lines) + "Errors:\n").encode("utf-8", "replace")
