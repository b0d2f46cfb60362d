"""Authenticated requests to one account, with token renewal and retries with exponential backoff.

GET, HEAD, PUT, DELETE and a POST that sets metadata are idempotent, so they are retried after a network error or a 5xx
response. The caller of any other request passes repeats=False.
"""

import http.client
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from urllib.parse import urlencode, urlsplit

from objstore.client.connections import Connections, TlsTrust
from objstore.client.errors import ClientError, RequestRefused, Stopped
from objstore.client.exchange import BytesBody, ReplayableBody, StreamingResponse, Transport, exchange, reason
from objstore.client.login import ApiRequest, ApiResponse, ExistingToken, Login, StorageEndpoint
from objstore.core.account_names import full_account
from objstore.core.names import quoted
from objstore.http.status import RATE_LIMITED, HTTPStatus, is_success

PAUSE_FIRST_S = 0.25
PAUSE_MAX_S = 8.0
RETRIES = 5
_RETRY_LATER = frozenset({HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS, RATE_LIMITED})
_REFUSALS = frozenset(range(HTTPStatus.BAD_REQUEST, HTTPStatus.INTERNAL_SERVER_ERROR)) - _RETRY_LATER
Headers = Mapping[str, str]


class Session:
    """The token and the connections for one account.

    retries: The maximum number of retries of each request.
    sleep: The function that waits between retries. By default, stop() interrupts the wait.
    transport: The connections to use instead of blocking ones. `trust` and stop() do not apply to them.
    retried: The total number of retries so far.
    """

    def __init__(
        self,
        login: Login,
        trust: TlsTrust | None = None,
        retries: int = RETRIES,
        *,
        account: str = "",
        sleep: Callable[[float], object] | None = None,
        transport: Transport | None = None,
    ) -> None:
        """`account` names an account to use instead of the user's own."""
        self._login = login
        self._connections = Connections(trust or TlsTrust())
        self._transport = transport
        self._exchange = transport.exchange if transport else partial(exchange, self._connections)
        self._retries = retries
        self._account = account
        self._stopping = threading.Event()
        self._sleep = sleep or self._stopping.wait
        self._lock = threading.RLock()  # Held during a login, which opens a connection and may retry.
        self._storage: StorageEndpoint | None = None
        self._has_logged_in = False
        self.retried = 0

    @property
    def login(self) -> Login:
        return self._login

    @property
    def storage_url(self) -> str:
        """The URL of the account. Raises ClientError."""
        return self._authorized().url

    def request(
        self,
        method: str,
        path: str = "",
        *,
        query: Mapping[str, str] | None = None,
        headers: Headers | None = None,
        body: ReplayableBody | None = None,
        also: Iterable[int] = (),
        repeats: bool = True,
    ) -> ApiResponse:
        """Sends a request, with retries, and returns the complete response.

        path: The unquoted /container[/object], or '' for the account.
        also: The statuses that are accepted in addition to 2xx.

        Raises RequestRefused for any other status, and ClientError if there is no response.
        """
        request = _Request(method, path, quoted(path) + _query(query), headers or {}, body)
        response, attempts = self._send_with_retries(
            request, frozenset(also), self._retries if repeats else 0, is_whole=True
        )
        return ApiResponse(response.status, response.headers, response.body, attempts)

    @contextmanager
    def reading(
        self, path: str, *, query: Mapping[str, str] | None = None, headers: Headers | None = None
    ) -> Iterator[StreamingResponse]:
        """Sends a GET whose body is read inside the `with` block. There are no retries once a response is accepted.

        Raises the same errors as request(). Reading the body may raise OSError or HTTPException.
        """
        request = _Request("GET", path, quoted(path) + _query(query), headers or {})
        response, _ = self._send_with_retries(request, frozenset(), self._retries, is_whole=False)
        try:
            yield response
        finally:
            response.close()

    def get_from_root(self, path: str) -> ApiResponse:
        """Sends a GET for a quoted path at the endpoint's root, such as /info.

        A permanent 4xx response is returned too.
        """
        request = _Request("GET", path, path, {}, is_from_root=True)
        response, attempts = self._send_with_retries(request, _REFUSALS, self._retries, is_whole=True)
        return ApiResponse(response.status, response.headers, response.body, attempts)

    def request_signed(self, method: str, target: str, sign: Callable[[str], Headers], body: bytes) -> ApiResponse:
        """Sends a request that has a signature instead of the token, for a quoted target at the endpoint's root.

        sign: Returns the headers of each attempt, given the endpoint's host and port.

        A permanent error response is returned too.
        """
        content = BytesBody(body) if body else None
        request = _Request(method, target, target, {}, content, is_from_root=True, sign=sign)
        also = _REFUSALS | {HTTPStatus.NOT_IMPLEMENTED}
        response, attempts = self._send_with_retries(request, also, self._retries, is_whole=True)
        return ApiResponse(response.status, response.headers, response.body, attempts)

    def stream_signed(
        self, method: str, target: str, sign: Callable[[str], Headers], body: ReplayableBody | None, *, repeats: bool
    ) -> StreamingResponse:
        """Like request_signed(), but streams both bodies. The caller must close a successful response."""
        request = _Request(method, target, target, {}, body, is_from_root=True, sign=sign)
        also = _REFUSALS | {HTTPStatus.NOT_IMPLEMENTED}
        return self._send_with_retries(request, also, self._retries if repeats else 0, is_whole=False)[0]

    def pause(self, seconds: float) -> None:
        """Waits for the given time, or until stop() is called."""
        self._sleep(seconds)

    def check(self) -> None:
        """Raises Stopped after stop(). Code that runs for a long time without a request calls this regularly."""
        if self._stopping.is_set():
            raise Stopped

    def stop(self) -> None:
        """Aborts the requests in flight and prevents new ones. May be called from any thread."""
        self._stopping.set()
        self._connections.abort()

    def close(self) -> None:
        """Closes the connections. Call this when no thread uses the session any more."""
        (self._transport or self._connections).close()

    def _send_with_retries(
        self, request: _Request, also: frozenset[int], retries: int, *, is_whole: bool
    ) -> tuple[StreamingResponse, int]:
        pause_s, problem, status, is_renewed = PAUSE_FIRST_S, "", 0, isinstance(self._login, ExistingToken)
        for attempt in range(retries + 1):
            if attempt:
                pause_s = self._back_off(pause_s)
            self.check()
            storage = self._authorized()
            try:
                response = self._attempt(storage, request, is_whole)
            except (OSError, http.client.HTTPException) as error:
                problem, status = str(error) or type(error).__name__, 0
                continue
            if is_success(response.status) or response.status in also:
                return response, attempt + 1
            problem, status = f"status {response.status}{reason(response)}", response.status
            if status == HTTPStatus.UNAUTHORIZED and not is_renewed:
                is_renewed = True
                self._forget(storage)
            elif not _is_transient(status):
                break
        self.check()
        text = f"{request.method} {request.path or '/'}: {problem}"
        raise RequestRefused(text, status) if status else ClientError(text)

    def _back_off(self, seconds: float) -> float:
        """Waits before a retry, and returns the next delay."""
        with self._lock:
            self.retried += 1
        self._sleep(seconds)
        return min(PAUSE_MAX_S, seconds * 2)

    def _attempt(self, storage: StorageEndpoint, request: _Request, is_whole: bool) -> StreamingResponse:
        parts = urlsplit(storage.url)
        headers = request.sign(parts.netloc) if request.sign else {**request.headers, "X-Auth-Token": storage.token}
        base = f"{parts.scheme}://{parts.netloc}" if request.is_from_root else storage.url
        response = self._exchange(ApiRequest(request.method, base + request.target, headers), request.body)
        if is_whole or not is_success(response.status):
            response.load()
        return response

    def _authorized(self) -> StorageEndpoint:
        """Returns the endpoint, and logs in first if necessary. Raises ClientError."""
        with self._lock:
            if self._storage is None:
                storage = self._log_in()
                if self._account:
                    base, _, own = storage.url.rpartition("/")
                    storage = StorageEndpoint(f"{base}/{quoted(full_account(self._account, own))}", storage.token)
                self._storage = storage
            return self._storage

    def _forget(self, refused: StorageEndpoint) -> None:
        with self._lock:
            if self._storage == refused:
                self._storage = None

    def _log_in(self) -> StorageEndpoint:
        request = self._login.question
        if request is None:
            return self._login.storage(ApiResponse(0, {}))
        # The first login is not retried, because the user may have mistyped. Later ones ride out a brief outage.
        retries, pause_s = (self._retries if self._has_logged_in else 0), PAUSE_FIRST_S
        for attempt in range(retries + 1):
            if attempt:
                pause_s = self._back_off(pause_s)
                self.check()
            try:
                response = self._exchange(request, BytesBody(request.body) if request.body else None)
                response.load()
            except (OSError, http.client.HTTPException) as error:
                problem = ClientError(f"{request.url}: {str(error) or type(error).__name__}")
                continue
            if attempt < retries and _is_transient(response.status):
                continue
            self._has_logged_in = True
            return self._login.storage(ApiResponse(response.status, response.headers, response.body))
        raise problem


@dataclass(frozen=True, slots=True)
class _Request:
    """A request that may be sent several times.

    path: The path for error messages.
    target: The quoted path and query, relative to the storage URL or, with is_from_root, to the host.
    """

    method: str
    path: str
    target: str
    headers: Headers
    body: ReplayableBody | None = None
    is_from_root: bool = False
    sign: Callable[[str], Headers] | None = None


def _query(query: Mapping[str, str] | None) -> str:
    """Returns the query string with its question mark, or '' if there are no parameters."""
    return f"?{urlencode(query, errors='surrogateescape')}" if query else ""


def _is_transient(status: int) -> bool:
    """Returns whether a status is transient, so that a retry may succeed."""
    return status in _RETRY_LATER or (
        status >= HTTPStatus.INTERNAL_SERVER_ERROR and status != HTTPStatus.NOT_IMPLEMENTED
    )
