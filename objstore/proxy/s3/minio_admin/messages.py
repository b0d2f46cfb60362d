"""The JSON of requests, responses and errors, and its encryption with the caller's secret key."""

import json
from collections.abc import Callable, Mapping
from typing import Any

from objstore.core.errors import DomainError, LockTimeout
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.response import Response
from objstore.runtime import green
from objstore.runtime.concurrency.keyed_lock import KeyedLock
from objstore.runtime.minio_bodies import BodyAlgorithm, UndecryptableBody, decrypt_body, encrypt_body

_TURN_S = 20.0
_derivations = green.ThreadPool(1)
"""A key derivation needs 64 MiB and a core, so a worker runs one at a time."""
_turns = KeyedLock()

_RECORDED_FIELDS = "accessKey targetUser user group members isRemove policies status newStatus size quota".split()


class AdminRefused(DomainError):
    """An error response. `code` is the one that MinIO sends in the same case, because clients test it."""

    def __init__(self, code: str, message: str, status: int = HTTPStatus.BAD_REQUEST) -> None:
        super().__init__(message)
        self.code = code
        self.message = message
        self.status = status


def invalid(why: str) -> AdminRefused:
    return AdminRefused("XMinioAdminInvalidArgument", why)


def denied(why: str) -> AdminRefused:
    return AdminRefused("AccessDenied", why, HTTPStatus.FORBIDDEN)


def not_implemented(why: str) -> AdminRefused:
    return AdminRefused("NotImplemented", why, HTTPStatus.NOT_IMPLEMENTED)


def json_response(value: object, status: int = HTTPStatus.OK) -> Response:
    return Response(status, {"content-type": "application/json"}, json.dumps(value).encode())


def encrypted_response(user: str, secret: str, value: object, algorithm: BodyAlgorithm) -> Response:
    """value: The bytes of the body, or a value for JSON."""
    data = value if isinstance(value, bytes) else json.dumps(value).encode()
    body = _in_turn(user, lambda: encrypt_body(secret, data, algorithm))
    return Response(HTTPStatus.OK, {"content-type": "application/json"}, body)


def decrypted(user: str, secret: str, body: bytes) -> bytes:
    try:
        return _in_turn(user, lambda: decrypt_body(secret, body))
    except UndecryptableBody as error:
        raise AdminRefused("XMinioAdminConfigBadJSON", f"The request cannot be decrypted: {error}.") from None


def _in_turn(user: str, convert: Callable[[], bytes]) -> bytes:
    """Runs a key derivation in the thread. Each user has one place in its queue, and so cannot crowd out others."""
    try:
        with _turns.held(user, _TURN_S):
            return _derivations.run(convert)
    except LockTimeout:
        why = "This user has too many admin requests in progress."
        raise AdminRefused("SlowDown", why, HTTPStatus.SERVICE_UNAVAILABLE) from None


class AdminFields:
    """The JSON object of a request. A null is an absent field. Every method raises AdminRefused."""

    def __init__(self, data: bytes) -> None:
        try:
            content = json.loads(data)
        except ValueError, RecursionError:
            content = None
        if not isinstance(content, dict):
            raise AdminRefused("XMinioAdminConfigBadJSON", "The request's body must be a JSON object.")
        self._content: Mapping[str, Any] = content
        self._read: set[str] = set()

    def get[T](self, name: str, kind: type[T], default: T) -> T:
        self._read.add(name)
        value = self._content.get(name)
        if value is None:
            return default
        if type(value) is not kind:
            raise invalid(f"The field {name} has the wrong type.")
        return value

    def has(self, name: str) -> bool:
        return self._content.get(name) is not None

    def text(self, name: str) -> str:
        return self.get(name, str, "")

    def texts(self, name: str) -> list[str]:
        values: list[Any] = self.get(name, list, [])
        if not all(isinstance(each, str) for each in values):
            raise invalid(f"The field {name} must be a list of strings.")
        return values

    def summary(self) -> str:
        """Returns the fields that name users, groups, keys and policies, for the request's record."""
        values = {name: self._content[name] for name in _RECORDED_FIELDS if self._content.get(name)}
        return " ".join(f"{name}={json.dumps(value, separators=(',', ':'))[:256]}" for name, value in values.items())

    def check_all_read(self) -> None:
        """Refuses a field that has a value and would have no effect."""
        others = sorted(name for name, value in self._content.items() if value and name not in self._read)
        if others:
            raise not_implemented(f"This store does not support the field {others[0][:64]!r} of this request.")
