"""The catch_errors filter, the outermost filter of a pipeline.

It assigns a transaction id to every request and returns the id in every response. An unexpected exception becomes a 500
that reveals no internal details.

The id consists of `tx`, 21 hex digits, `-`, the time in seconds as 10 hex digits, and the cluster's suffix. If the
client sent X-Trans-Id-Extra, then `-` and its first 32 characters follow, percent-encoded.
"""

import logging
import os
import sys
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote

from objstore.core.errors import BadRequest, BodyTooLarge, ClientDisconnected, ClientTooSlow, Damaged
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import TRANSACTION_ID, Environ, StartResponse, WSGIApp
from objstore.http.wsgi.errors import damaged, status_of
from objstore.http.wsgi.response import Response, page, plain
from objstore.runtime.config.boot import settings_for
from objstore.runtime.config.settings import Settings, reads, setting, text

_EXTRA_LENGTH = 32
_ID_BYTES, _ID_DIGITS, _IDS_AT_ONCE = 11, 21, 64
_CLIENTS_FAULT = (BadRequest, BodyTooLarge, ClientDisconnected, ClientTooSlow)


@dataclass(frozen=True)
class CatchErrorsSettings(Settings):
    trans_id_suffix: str = setting("", text, "A suffix for every transaction id, which identifies the cluster.")


class CatchErrors:
    def __init__(
        self,
        app: WSGIApp,
        settings: CatchErrorsSettings,
        *,
        logger: logging.Logger | None = None,
        now: Callable[[], float] = time.time,
    ) -> None:
        self._app = app
        self._suffix = quote(settings.trans_id_suffix)
        self._logger = logger or logging.getLogger("objstore.proxy")
        self._now = now
        self._unused_digits: list[str] = []

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        transaction = self.transaction_id(environ.get("HTTP_X_TRANS_ID_EXTRA"))
        environ[TRANSACTION_ID] = transaction
        ids = [("X-Trans-Id", transaction), ("X-Openstack-Request-Id", transaction)]

        def start_with_ids(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
            return start_response(status, headers + ids, *exc_info)

        try:
            return self._app(environ, start_with_ids)
        except Exception as error:  # This filter is the error boundary of the pipeline.
            response = self._error_response(error, environ)
            # exc_info lets the server discard response headers that were set before the failure.
            return response(environ, lambda status, headers: start_with_ids(status, headers, sys.exc_info()))

    def transaction_id(self, extra: str | None = None) -> str:
        text = f"tx{self._random_digits()}-{int(self._now()):010x}{self._suffix}"
        if extra:
            text += "-" + quote(extra[:_EXTRA_LENGTH], encoding="latin-1")
        return text

    def _random_digits(self) -> str:
        """Returns the random part of an id. Many ids share a system call."""
        try:
            digits = self._unused_digits.pop()
        except IndexError:
            digits, *self._unused_digits = os.urandom(_ID_BYTES * _IDS_AT_ONCE).hex(" ", _ID_BYTES).split()
        return digits[:_ID_DIGITS]

    def _error_response(self, error: Exception, environ: Environ) -> Response:
        if isinstance(error, Damaged):
            return damaged(error)
        if isinstance(error, _CLIENTS_FAULT):
            return page(status_of(error) or HTTPStatus.BAD_REQUEST, str(error))
        self._logger.exception(
            "method=%s path=%r txn=%s: unexpected error",
            environ.get("REQUEST_METHOD"),
            environ.get("PATH_INFO"),
            environ[TRANSACTION_ID],
        )
        return plain(HTTPStatus.INTERNAL_SERVER_ERROR, "An error occurred")


@reads(CatchErrorsSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], CatchErrors]:
    settings = settings_for(CatchErrorsSettings, global_conf, local_conf)
    return lambda app: CatchErrors(app, settings)
