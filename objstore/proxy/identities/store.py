"""Reads and writes IAM directories, which are objects in a container that no client can name.

    /.iam/<NUL>directories/<NUL><account's name in ARNs>        Fernet of the deflated JSON document

The names are reserved, so the proxy refuses them in a client's path whatever the client's rights. The encryption keeps
the secrets of access keys off the drives, and proves that a proxy wrote the document. Every write is conditional.
"""

from __future__ import annotations

import base64
import zlib
from collections.abc import Mapping
from dataclasses import dataclass

from cryptography.fernet import Fernet, InvalidToken

from objstore.authz.iam.directory import IamDirectory
from objstore.authz.iam.service import DirectoryChangeRefused, IdentitiesUnavailable
from objstore.core.errors import DomainError
from objstore.core.names import RESERVED, wsgi_of
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.environ import CONDITION, RESOLVES_IN_DOUBT, Environ, WSGIApp
from objstore.http.wsgi.response import Response
from objstore.http.wsgi.subrequest import SubResponse, call, child_environ

MARK = "objstore-iam"
"""The system metadata of a storage account that has a directory."""
DIRECTORY_BYTES_MAX = 4 << 20
"""Every worker parses the whole document after each change, and serves no request meanwhile."""
_HEADERS = {"host": "localhost", "x-backend-allow-reserved-names": "true", "x-newest": "true"}
_ENVIRON: Environ = {"SCRIPT_NAME": "", "SERVER_PROTOCOL": "HTTP/1.1", "wsgi.url_scheme": "http"}
_LOST_RACE = (HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED, HTTPStatus.ACCEPTED)


@dataclass(frozen=True, slots=True)
class StoredDirectory:
    """A directory and the ETag of its object. They are None and '' if the account has no directory."""

    directory: IamDirectory | None = None
    etag: str = ""


class DirectoryStore:
    """Every method raises IdentitiesUnavailable.

    app: The proxy application, without filters.
    system_prefix: The prefix of the accounts that are created automatically.
    """

    def __init__(self, app: WSGIApp, key: bytes, system_prefix: str) -> None:
        self._app = app
        self._fernet = Fernet(base64.urlsafe_b64encode(key))
        self._container = f"/v1/{system_prefix}iam/{RESERVED}directories"

    def read(self, owner: str, known: StoredDirectory | None = None) -> StoredDirectory:
        """Returns the current directory. That is `known` itself if it has not changed."""
        headers = {"if-none-match": known.etag} if known is not None and known.etag else {}
        # A writer's read also resolves the conditional writes whose outcome is still open.
        response = self._send("GET", self._path(owner), headers, facts={} if known else {RESOLVES_IN_DOUBT: True})
        if response.status != HTTPStatus.OK:
            response.discard()
            if response.status == HTTPStatus.NOT_MODIFIED and known is not None:
                return known
            if response.status == HTTPStatus.NOT_FOUND:
                return StoredDirectory()
            raise _unavailable("read", owner, f"status {response.status}")
        try:
            directory = IamDirectory.parse(
                zlib.decompress(self._fernet.decrypt(response.read(2 * DIRECTORY_BYTES_MAX)))
            )
        except InvalidToken:
            raise _unavailable("read", owner, "it was not encrypted with this cluster's key") from None
        except (DomainError, ValueError, TypeError) as error:
            raise _unavailable("read", owner, str(error)) from None
        if directory.owner != owner:
            raise _unavailable("read", owner, f"it belongs to {directory.owner!r}")
        return StoredDirectory(directory, response.headers["etag"].strip('"'))

    def write(self, directory: IamDirectory, etag: str) -> bool:
        """Stores a directory if its object still has this ETag, and returns whether it certainly did.

        Raises DirectoryChangeRefused if the directory is too large.
        """
        data, path = directory.dump(), self._path(directory.owner)
        if len(data) > DIRECTORY_BYTES_MAX:
            raise DirectoryChangeRefused(
                f"The account's identities and policies would exceed {DIRECTORY_BYTES_MAX >> 20} MiB. Delete some.",
                is_too_large=True,
            )

        def refusal() -> Response | None:
            current = self._send("HEAD", path)
            current.discard()
            if not current.is_success and current.status != HTTPStatus.NOT_FOUND:
                return Response(HTTPStatus.SERVICE_UNAVAILABLE)
            found = current.headers["etag"].strip('"') if current.is_success else ""
            return None if found == etag else Response(HTTPStatus.PRECONDITION_FAILED)

        body = self._fernet.encrypt(zlib.compress(data, 1))
        response = self._send("PUT", path, {"content-type": "application/octet-stream"}, body, {CONDITION: refusal})
        response.discard()
        if response.status != HTTPStatus.CREATED and response.status not in _LOST_RACE:
            raise _unavailable("write", directory.owner, f"status {response.status}")
        return response.status == HTTPStatus.CREATED

    def prepare(self, account: str, owner: str) -> None:
        """Creates the container, and marks a storage account as having a directory.

        Raises DirectoryChangeRefused if the account does not exist.
        """
        mark = {f"x-account-sysmeta-{MARK}": "true"}
        for method, path, headers in (("PUT", self._container, {}), ("POST", f"/v1/{account}", mark)):
            response = self._send(method, path, headers, b"")
            response.discard()
            if method == "POST" and response.status in (HTTPStatus.NOT_FOUND, HTTPStatus.GONE):
                raise DirectoryChangeRefused(f"The storage account {account} does not exist. Create it first.")
            if not response.is_success:
                raise _unavailable("create", owner, f"status {response.status}")

    def _path(self, owner: str) -> str:
        return f"{self._container}/{RESERVED}{owner}"

    def _send(
        self,
        method: str,
        path: str,
        headers: Mapping[str, str] | None = None,
        body: bytes | None = None,
        facts: Environ | None = None,
    ) -> SubResponse:
        sent = {**_HEADERS, **(headers or {})}
        environ = child_environ(dict(_ENVIRON), method, wsgi_of(path), source="IAM", headers=sent, body=body)
        return call(self._app, environ | (facts or {}))


def _unavailable(verb: str, owner: str, why: str) -> IdentitiesUnavailable:
    return IdentitiesUnavailable(f"cannot {verb} the IAM directory of the account {owner!r}: {why}")
