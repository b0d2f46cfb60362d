"""A client of an in-process pipeline, for daemons that act like a client but have no user account.

The pipeline has no gatekeeper and no auth filter (admin/node/assembly.py ensures that), so X-Timestamp and X-Backend-*
headers reach the proxy. Requests use the replication network. A filter inside a pipeline uses http/wsgi/subrequest.py
instead.
"""

import json
import os
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import urlencode

from objstore.core.errors import BodyTooLarge
from objstore.core.http.headers import environ_key
from objstore.core.listing import OF_VERSIONS
from objstore.core.names import quoted, wsgi_of
from objstore.core.wire.container_info import may_be_sharded
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import Environ, WSGIApp
from objstore.http.wsgi.subrequest import BytesInput, IteratorInput, SubResponse, call

LISTING_BYTES_MAX = 64 << 20
PAGES_AT_MOST = 1000


class ListingFailed(Exception):
    """A listing request failed or returned something other than a listing. path names the account or container."""

    def __init__(self, path: str, status: int) -> None:
        super().__init__(f"GET {path!r} did not return a listing (status {status})")
        self.path = path
        self.status = status


@dataclass(frozen=True, slots=True)
class InternalListingPage:
    """One page of JSON listing rows. is_sharded is true if the container is sharded or is being sharded."""

    rows: list[dict[str, Any]]
    is_sharded: bool


class InternalClient:
    """A client for one process, which many green threads can share. agent identifies it in logs and to peers."""

    def __init__(self, app: WSGIApp, agent: str, now: Callable[[], float] = time.time) -> None:
        """now returns the wall-clock time in seconds, for transaction ids."""
        self._app = app
        self._agent = agent
        self._now = now

    def request(
        self,
        method: str,
        path: str,
        *,
        query: str = "",
        headers: Mapping[str, str] | None = None,
        body: Iterable[bytes] | None = None,
        length_bytes: int = 0,
        facts: Mapping[str, object] | None = None,
    ) -> SubResponse:
        """Sends a request and returns its response, which the caller must read or close.

        path: /v1/account/container/object, as unquoted text.
        headers: The values are WSGI strings.
        body: Pieces that total length_bytes. An exception from the iterable propagates to the caller.
        facts: Further environ entries (http/wsgi/environ.py).
        """
        environ = self._environ(method, path, query)
        environ.update(facts or {})
        if body is not None:
            environ["wsgi.input"] = IteratorInput(body, length_bytes)
            environ["CONTENT_LENGTH"] = str(length_bytes)
        for name, value in (headers or {}).items():
            environ[environ_key(name)] = value
        return call(self._app, environ)

    def services(self) -> Environ:
        """Returns an environ with the proxy's services, such as INFO. No server receives a request for it."""
        environ = self._environ("OPTIONS", "/info", "")
        call(self._app, environ).discard()
        return environ

    def pages(
        self, path: str, end_marker: str = "", *, marker: str = "", prefix: str = "", is_of_versions: bool = False
    ) -> Iterator[InternalListingPage]:
        """Yields at most PAGES_AT_MOST pages of an account's or container's listing, between marker and end_marker.

        A missing account or container yields nothing. Raises ListingFailed. For is_of_versions, see core/listing.py.
        """
        for _ in range(PAGES_AT_MOST):
            pairs = {"format": "json", "marker": marker, "end_marker": end_marker, "prefix": prefix}
            pairs |= {OF_VERSIONS: "true"} if is_of_versions else {}
            response = self.request("GET", path, query=urlencode(pairs, errors="surrogateescape"))
            if response.status == HTTPStatus.NOT_FOUND:
                response.discard()
                return
            rows = rows_of(response, path)
            if not rows:
                return
            yield InternalListingPage(rows, may_be_sharded(response.headers))
            last = str(rows[-1].get("name", ""))
            if last <= marker:
                # A listing that does not advance would repeat forever.
                raise ListingFailed(path, response.status)
            marker = last

    def _environ(self, method: str, path: str, query: str) -> Environ:
        environ: dict[str, Any] = {
            "REQUEST_METHOD": method,
            "SCRIPT_NAME": "",
            "PATH_INFO": wsgi_of(path),
            "QUERY_STRING": query,
            "SERVER_PROTOCOL": "HTTP/1.1",
            "SERVER_NAME": "localhost",
            "SERVER_PORT": "80",
            "REMOTE_ADDR": "127.0.0.1",
            "REMOTE_PORT": "0",
            "CONTENT_LENGTH": "0",
            "wsgi.url_scheme": "http",
            "wsgi.input": BytesInput(),
            keys.RAW_TARGET: quoted(path) + (f"?{query}" if query else ""),
            keys.TRANSACTION_ID: f"tx{os.urandom(11).hex()[:21]}-{int(self._now()):010x}",
            keys.SOURCE: self._agent,
            "HTTP_HOST": "localhost",
            "HTTP_USER_AGENT": self._agent,
            "HTTP_X_BACKEND_ALLOW_RESERVED_NAMES": "true",
            "HTTP_X_BACKEND_USE_REPLICATION_NETWORK": "true",
        }
        return environ


def rows_of(response: SubResponse, path: str) -> list[dict[str, Any]]:
    """Returns the rows in the response to a listing request. Raises ListingFailed, which names the path."""
    try:
        body = response.read(LISTING_BYTES_MAX)
        found = json.loads(body or b"[]") if response.is_success else None
    except ValueError, RecursionError, BodyTooLarge:
        found = None
    if not isinstance(found, list) or not all(isinstance(row, dict) for row in found):
        raise ListingFailed(path, response.status)
    return found
