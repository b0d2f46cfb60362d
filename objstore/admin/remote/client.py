"""The client with which remote commands call the API of a cluster's console (doc/formats/console.md).

The console reports the address of the Swift API, where the administrator logs in. The token is sent only to the
console, and redirects are not followed. A request that gets no response is not retried, because the change may have
been applied.
"""

import http.client
import json
from collections.abc import Callable, Mapping
from typing import Any
from urllib.parse import quote

from objstore import __version__
from objstore.admin.remote.errors import refusal_from_json
from objstore.client.connections import Connections, TlsTrust
from objstore.client.errors import ClientError
from objstore.client.exchange import BytesBody, exchange
from objstore.client.login import ApiRequest, ApiResponse, Login
from objstore.cluster.agent.rpc import PLAN_S
from objstore.cluster.strict_json import BadFields, Fields
from objstore.core.errors import DomainError
from objstore.http.status import HTTPStatus, is_success


class ConsoleError(DomainError):
    """The console is unreachable, denied access, or sent an invalid response. The message starts with the address."""


def texts(answer: Fields, name: str) -> list[str]:
    """Returns a field that is a list of printable lines. Raises BadFields."""
    found = answer.plain().get(name)
    if not isinstance(found, list) or not all(isinstance(each, str) and each.isprintable() for each in found):
        raise BadFields(f"response: {name}: expected a list of lines")
    return found


class ConsoleClient:
    """A client of one console. The caller must close it.

    Requests raise ConsoleError, or the error that refusal_from_json() reconstructs.
    """

    def __init__(self, address: str, login: Callable[[str], Login], trust: TlsTrust) -> None:
        """Creates the client without connecting.

        address: The console's address, as https://host:port.
        login: Returns the login method, given the address of the Swift API.
        """
        self.address = address
        self._login = login
        self._first = Connections(trust)
        # Planning a large ring can take PLAN_S. The first requests use a separate pool, so that an unresponsive host
        # fails sooner.
        self._connections = Connections(trust, PLAN_S)
        self._version = ""
        self._token = ""

    def request[T](
        self, read: Callable[[Fields], T], method: str, *path: str, fields: Mapping[str, Any] | None = None
    ) -> T:
        """Sends a request and returns read(response). `path` holds the unquoted segments below /api/v1/."""
        had_token, target = bool(self._token), "/".join(quote(part, safe=":") for part in path)
        response = self._authorized(method, target, fields)
        # Tokens expire, but `status --watch` may run for days.
        if had_token and response.status == HTTPStatus.UNAUTHORIZED:
            self._token = ""
            response = self._authorized(method, target, fields)
        try:
            found = Fields.parse(response.body, "response")
            if is_success(response.status):
                return read(found)
            error = refusal_from_json(found, response.status)
        except (BadFields, ValueError, KeyError, TypeError) as problem:
            raise self._not_understood(f"returned {response.status}, {problem}") from None
        if response.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
            raise ConsoleError(f"{self.address}: {error}")
        if response.status in (HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED):
            raise self._not_understood(str(error))
        raise error

    def close(self) -> None:
        self._first.close()
        self._connections.close()

    def _not_understood(self, problem: str) -> ConsoleError:
        """Returns the error for an unexpected response.

        It names both versions if the cluster runs a different release.
        """
        if self._version == __version__:
            return ConsoleError(f"{self.address}: {problem}")
        return ConsoleError(
            f"{self.address}: the cluster runs objstore {self._version}, but this command is version "
            f"{__version__}: {problem}"
        )

    def _authorized(self, method: str, target: str, fields: Mapping[str, Any] | None) -> ApiResponse:
        self._token = self._token or self._log_in()
        return self._send(self._connections, method, target, {"X-Auth-Token": self._token}, fields)

    def _log_in(self) -> str:
        """Logs in and returns the token."""
        endpoint = self._endpoint()
        login = self._login(endpoint)
        request = login.question
        if request is None:
            return login.storage(ApiResponse(0, {})).token
        if self.address.startswith("https:") and request.url.startswith(f"{endpoint}/") and endpoint[:5] == "http:":
            raise ConsoleError(
                f"{self.address}: the console directs logins to {endpoint}, which does not use TLS; set ST_AUTH "
                "to the authentication URL to use"
            )
        try:
            return login.storage(_exchanged(self._first, request)).token
        except ClientError as error:
            raise ConsoleError(str(error)) from None

    def _endpoint(self) -> str:
        """Returns the address of the Swift API."""
        response = self._send(self._first, "GET", "storage")
        try:
            found = Fields.parse(response.body, "response")
            self._version = found.text("version")
            return found.text("endpoint")
        except BadFields:
            where = "; the console's address is printed by objstore up"
            raise ConsoleError(f"{self.address}: not an objstore console (status {response.status}){where}") from None

    def _send(
        self,
        connections: Connections,
        method: str,
        target: str,
        headers: Mapping[str, str] | None = None,
        fields: Mapping[str, Any] | None = None,
    ) -> ApiResponse:
        body = b"" if fields is None else json.dumps(fields).encode()
        return _exchanged(connections, ApiRequest(method, f"{self.address}/api/v1/{target}", headers or {}, body))


def _exchanged(connections: Connections, request: ApiRequest) -> ApiResponse:
    try:
        reading = exchange(connections, request, BytesBody(request.body) if request.body else None)
        reading.load()
    except ClientError as error:
        raise ConsoleError(str(error)) from None
    except (OSError, http.client.HTTPException) as error:
        raise ConsoleError(f"{request.url}: {str(error) or type(error).__name__}") from None
    return ApiResponse(reading.status, reading.headers, reading.body)
