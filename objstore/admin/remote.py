"""The API of a cluster's console (doc/operations/console.md), as commands on another machine ask it.

The console says where the storage API is; there the administrator logs in, and the token goes to the console alone: no
redirect is followed. Nothing is asked twice, because a change that got no answer may have been made.
"""

from __future__ import annotations

import http.client
import json
from collections.abc import Callable, Mapping
from typing import Any, TypeVar
from urllib.parse import quote

from objstore import __version__
from objstore.admin.refusals import refusal_of
from objstore.client.connections import Connections, Trust
from objstore.client.errors import ClientError
from objstore.client.exchange import Bytes, exchange
from objstore.client.login import Answer, Login, Question
from objstore.cluster.calls import PLAN_S
from objstore.cluster.strict_json import BadFields, Fields
from objstore.core.errors import DomainError
from objstore.http.status import HTTPStatus, is_success

T = TypeVar("T")


class ConsoleError(DomainError):
    """No console there, nobody let in, or no answer that can be understood: the text begins with the address."""


def texts(answer: Fields, name: str) -> list[str]:
    """A list of lines. Raises BadFields."""
    found = answer.plain().get(name)
    if not isinstance(found, list) or not all(isinstance(each, str) and each.isprintable() for each in found):
        raise BadFields(f"response: {name}: expected a list of lines")
    return found


class Console:
    """Close it at the end. Everything raises ConsoleError, and what refusal_of() returns."""

    def __init__(self, address: str, login: Callable[[str], Login], trust: Trust) -> None:
        """address: https://host:port. login(endpoint): how to log in, by the address of the storage API."""
        self.address = address
        self._login = login
        self._first = Connections(trust)
        # Plans of large rings take as long as the holder may: not for a host that is silent from the start.
        self._connections = Connections(trust, PLAN_S)
        self._version = ""
        self._token = ""

    def ask(self, read: Callable[[Fields], T], method: str, *path: str, fields: Mapping[str, Any] | None = None) -> T:
        """read: makes a value of the answer. path: parts below /api/v1/, unquoted."""
        is_known, target = bool(self._token), "/".join(quote(part, safe=":") for part in path)
        answer = self._authorized(method, target, fields)
        if is_known and answer.status == HTTPStatus.UNAUTHORIZED:  # Tokens end; who watches a status for days goes on.
            self._token = ""
            answer = self._authorized(method, target, fields)
        try:
            found = Fields.parse(answer.body, "response")
            if is_success(answer.status):
                return read(found)
            error = refusal_of(found, answer.status)
        except (BadFields, ValueError, KeyError, TypeError) as problem:
            raise self._not_understood(f"returned {answer.status}, {problem}") from None
        if answer.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN):
            raise ConsoleError(f"{self.address}: {error}")
        if answer.status in (HTTPStatus.NOT_FOUND, HTTPStatus.METHOD_NOT_ALLOWED):
            raise self._not_understood(str(error))
        raise error

    def close(self) -> None:
        self._first.close()
        self._connections.close()

    def _not_understood(self, problem: str) -> ConsoleError:
        """Of an answer, which a release may give that is not this one."""
        if self._version == __version__:
            return ConsoleError(f"{self.address}: {problem}")
        return ConsoleError(
            f"{self.address}: the cluster runs objstore {self._version}, but this command is version "
            f"{__version__}: {problem}"
        )

    def _authorized(self, method: str, target: str, fields: Mapping[str, Any] | None) -> Answer:
        self._token = self._token or self._logged_in()
        return self._answered(self._connections, method, target, {"X-Auth-Token": self._token}, fields)

    def _logged_in(self) -> str:
        """A token."""
        endpoint = self._endpoint()
        login = self._login(endpoint)
        question = login.question
        if question is None:
            return login.storage(Answer(0, {})).token
        if self.address.startswith("https:") and question.url.startswith(f"{endpoint}/") and endpoint[:5] == "http:":
            raise ConsoleError(
                f"{self.address}: the console directs logins to {endpoint}, which does not use TLS; set ST_AUTH "
                "to the authentication URL to use"
            )
        try:
            return login.storage(_exchanged(self._first, question)).token
        except ClientError as error:
            raise ConsoleError(str(error)) from None

    def _endpoint(self) -> str:
        """The address of the storage API."""
        answer = self._answered(self._first, "GET", "storage")
        try:
            found = Fields.parse(answer.body, "response")
            self._version = found.text("version")
            return found.text("endpoint")
        except BadFields:
            where = "; the console's address is printed by objstore up"
            raise ConsoleError(f"{self.address}: not an objstore console (status {answer.status}){where}") from None

    def _answered(
        self,
        connections: Connections,
        method: str,
        target: str,
        headers: Mapping[str, str] | None = None,
        fields: Mapping[str, Any] | None = None,
    ) -> Answer:
        body = b"" if fields is None else json.dumps(fields).encode()
        return _exchanged(connections, Question(method, f"{self.address}/api/v1/{target}", headers or {}, body))


def _exchanged(connections: Connections, question: Question) -> Answer:
    try:
        reading = exchange(connections, question, Bytes(question.body) if question.body else None)
        reading.load()
    except ClientError as error:
        raise ConsoleError(str(error)) from None
    except (OSError, http.client.HTTPException) as error:
        raise ConsoleError(f"{question.url}: {error or type(error).__name__}") from None
    return Answer(reading.status, reading.headers, reading.body)
