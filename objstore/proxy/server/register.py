"""Linearizable registers, which are encrypted objects in a container that no client can name.

    /v1/<system account>/<NUL><container>/<NUL><name>        Fernet of the deflated value

The names are reserved, so the proxy refuses them in a client's path whatever the client's rights. The encryption keeps
the value off the drives, and proves that a node of this cluster wrote it. Every write is conditional.
"""

import base64
import zlib
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from cryptography.fernet import Fernet, InvalidToken, MultiFernet

from objstore.core.errors import DomainError
from objstore.core.names import RESERVED, wsgi_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import CONDITION, RESOLVES_IN_DOUBT, Environ, WSGIApp
from objstore.http.wsgi.internal_client import InternalClient, ListingFailed
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse, call, child_environ

VALUE_BYTES_MAX = 4 << 20
_HEADERS = {"host": "localhost", "x-backend-allow-reserved-names": "true", "x-newest": "true"}
_ENVIRON: Environ = {"SCRIPT_NAME": "", "SERVER_PROTOCOL": "HTTP/1.1", "wsgi.url_scheme": "http"}
_LOST_RACE = (HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED, HTTPStatus.ACCEPTED)


class RegisterUnavailable(DomainError):
    """A register cannot be read or written now. The message is the reason."""


class WrongRegisterKey(RegisterUnavailable):
    """None of the keys opens the value. `etag` is that of its object."""

    def __init__(self, etag: str) -> None:
        super().__init__("it was not encrypted with this cluster's key")
        self.etag = etag


class RegisterValue(NamedTuple):
    """A value and the ETag of its object. Both are empty if the register has never been written."""

    data: bytes = b""
    etag: str = ""


class SealedRegisters:
    """The registers of one container. Every method raises RegisterUnavailable.

    app: The proxy application, without filters.
    keys: Keys of 32 bytes that open and authenticate values. The first one encrypts them.
    source: Names the caller in logs.
    """

    def __init__(self, app: WSGIApp, keys: Sequence[bytes], account: str, container: str, source: str) -> None:
        self._app = app
        self._fernet = MultiFernet(Fernet(base64.urlsafe_b64encode(key)) for key in keys)
        self._container = f"/v1/{account}/{RESERVED}{container}"
        self._source = source

    def read(self, name: str, known_etag: str | None = None) -> RegisterValue | None:
        """Returns the current value, or None if it still has `known_etag`.

        A writer passes no ETag. Its read also resolves the conditional writes whose outcome is still open.
        """
        headers = {"if-none-match": known_etag} if known_etag else {}
        facts = {RESOLVES_IN_DOUBT: True} if known_etag is None else {}
        response = self.send("GET", self._path(name), headers, facts=facts)
        if response.status != HTTPStatus.OK:
            response.discard()
            if response.status == HTTPStatus.NOT_MODIFIED and known_etag:
                return None
            if response.status == HTTPStatus.NOT_FOUND:
                return RegisterValue()
            raise RegisterUnavailable(f"status {response.status}")
        try:
            data = zlib.decompress(self._fernet.decrypt(response.read(2 * VALUE_BYTES_MAX)))
        except InvalidToken:
            raise WrongRegisterKey(response.headers["etag"].strip('"')) from None
        except (DomainError, ValueError) as error:
            raise RegisterUnavailable(str(error)) from None
        return RegisterValue(data, response.headers["etag"].strip('"'))

    def write(self, name: str, data: bytes, etag: str) -> bool:
        """Stores a value if the register still has this ETag, and returns whether it certainly did."""
        return self.replace(name, data, etag) is not None

    def replace(self, name: str, data: bytes, etag: str) -> str | None:
        """Like write(), but returns the new ETag or None."""
        body = self._fernet.encrypt(zlib.compress(data, 1))
        response = self._send_if(etag, "PUT", name, {"content-type": "application/octet-stream"}, body)
        return response.headers["etag"].strip('"') if response.status == HTTPStatus.CREATED else None

    def remove(self, name: str, etag: str) -> bool:
        """Deletes the register if it still has this ETag, and returns whether it certainly did."""
        return self._send_if(etag, "DELETE", name).status == HTTPStatus.NO_CONTENT

    def names(self) -> list[str]:
        """Returns the names of the registers that have been written."""
        try:
            pages = InternalClient(self._app, self._source).pages(self._container)
            return [row["name"].removeprefix(RESERVED) for page in pages for row in page.rows]
        except ListingFailed as error:
            raise RegisterUnavailable(f"status {error.status}") from None

    def create_container(self) -> None:
        response = self.send("PUT", self._container, body=b"")
        response.discard()
        if not response.is_success:
            raise RegisterUnavailable(f"status {response.status}")

    def send(
        self,
        method: str,
        path: str,
        headers: Mapping[str, str] | None = None,
        body: bytes | None = None,
        facts: Environ | None = None,
    ) -> SubResponse:
        """Sends any request with the system's permissions."""
        sent = {**_HEADERS, **(headers or {})}
        environ = child_environ(dict(_ENVIRON), method, wsgi_of(path), source=self._source, headers=sent, body=body)
        return call(self._app, environ | (facts or {}))

    def _send_if(
        self, etag: str, method: str, name: str, headers: Mapping[str, str] | None = None, body: bytes | None = None
    ) -> SubResponse:
        path = self._path(name)

        def refusal() -> Response | None:
            current = self.send("HEAD", path)
            current.discard()
            if not current.is_success and current.status != HTTPStatus.NOT_FOUND:
                return Response(HTTPStatus.SERVICE_UNAVAILABLE)
            found = current.headers["etag"].strip('"') if current.is_success else ""
            return None if found == etag else Response(HTTPStatus.PRECONDITION_FAILED)

        response = self.send(method, path, headers, body, {CONDITION: refusal})
        response.discard()
        if not response.is_success and response.status not in _LOST_RACE:
            raise RegisterUnavailable(f"status {response.status}")
        return response

    def _path(self, name: str) -> str:
        return f"{self._container}/{RESERVED}{name}"
