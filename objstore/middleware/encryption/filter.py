"""The encryption filter, which encrypts objects when they are stored and decrypts them when they are read.

It is the innermost filter, so all other filters see plaintext. A keymaster precedes it and puts the keys in the
environ. If the key of an object is missing, the filter logs an error and returns 500, and never the stored ciphertext.

With disable_encryption, new data is stored unencrypted, and existing encrypted objects remain readable.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from objstore.config.boot import settings_for, swift_dir_of
from objstore.config.cluster import load_cluster
from objstore.config.settings import Settings, boolean, reads, setting
from objstore.core.errors import BadRequest
from objstore.core.limits import Limits
from objstore.core.names import ClientPath
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import capabilities
from objstore.http.wsgi.environ import KEYRING, Environ, StartResponse, WSGIApp, client_path_of
from objstore.http.wsgi.response import page, response_for_error
from objstore.http.wsgi.subrequest import SubResponse, call
from objstore.middleware.encryption.body import EncryptingBody
from objstore.middleware.encryption.conditions import is_conditional, range_tag, with_macs, without_range
from objstore.middleware.encryption.crypto_meta import DecryptionError
from objstore.middleware.encryption.decrypt import DecryptedResponse, is_encrypted
from objstore.middleware.encryption.encrypt import encrypt_body, encrypted_metadata
from objstore.middleware.encryption.keyring import Keyring
from objstore.middleware.encryption.listing import MARK, RowDecrypter
from objstore.middleware.listing_rows import rewrite_listing

_log = logging.getLogger("objstore.encryption")
_WHY = "This object is encrypted and cannot be decrypted at the moment. See the server log for the reason."
_IN_PART = (HTTPStatus.PARTIAL_CONTENT, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE)


@dataclass(frozen=True)
class EncryptionSettings(Settings):
    disable_encryption: bool = setting(
        "no", boolean, "Store new objects unencrypted. Existing encrypted objects remain readable."
    )


class Encryption:
    def __init__(self, app: WSGIApp, limits: Limits, *, encrypts: bool = True) -> None:
        self._app = app
        self._limits = limits
        self._encrypts = encrypts

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        method = environ["REQUEST_METHOD"]
        path = client_path_of(environ)
        if path is not None and path.container is not None:
            keyring = environ.get(KEYRING)
            if keyring is None:
                _log.error("path=%r: no keymaster precedes encryption in the pipeline", environ["PATH_INFO"])
                return page(HTTPStatus.INTERNAL_SERVER_ERROR, _WHY)(environ, start_response)
            if path.obj is None:
                if method == "GET":
                    return rewrite_listing(self._app, environ, start_response, MARK, RowDecrypter(keyring, path))
            elif method in ("GET", "HEAD"):
                return self._read(environ, start_response, keyring, path)
            elif method in ("PUT", "POST") and self._encrypts:
                return self._write(environ, start_response, keyring, path)
            elif is_conditional(environ):
                try:
                    environ = with_macs(environ, list(keyring.object_keys(path)))
                except BadRequest as error:
                    return response_for_error(HTTPStatus.BAD_REQUEST, error)(environ, start_response)
        return self._app(environ, start_response)

    # Writing

    def _write(
        self, environ: Environ, start_response: StartResponse, keyring: Keyring, path: ClientPath
    ) -> Iterable[bytes]:
        keys = keyring.for_writing(path)
        try:
            inner = encrypted_metadata(environ, keys, self._limits)
            if is_conditional(environ):
                inner = with_macs(inner, list(keyring.object_keys(path)))
        except BadRequest as error:
            return response_for_error(HTTPStatus.BAD_REQUEST, error)(environ, start_response)
        body = encrypt_body(inner, keys) if environ["REQUEST_METHOD"] == "PUT" else None
        start = start_response if body is None else _with_plain_etag(start_response, body)
        response: Iterable[bytes] = self._app(inner, start)
        if "CONTENT_TYPE" in inner:
            # Copy back the type that the proxy completed, because the caller may build another request from this one.
            environ["CONTENT_TYPE"] = inner["CONTENT_TYPE"]
        return response

    # Reading

    def _read(
        self, environ: Environ, start_response: StartResponse, keyring: Keyring, path: ClientPath
    ) -> Iterable[bytes]:
        request = environ
        if is_conditional(environ):
            try:
                request = with_macs(environ, list(keyring.object_keys(path)))
            except BadRequest as error:
                return response_for_error(HTTPStatus.BAD_REQUEST, error)(environ, start_response)
        response = call(self._app, request)
        try:
            headers, body = self._decrypt(response, keyring, path)
            tag = range_tag(environ)
            if tag is not None and response.status in _IN_PART and tag != _etag_of(headers):
                # If-Range does not match, so the client gets the whole object.
                response.close()
                response = call(self._app, without_range(request))
                headers, body = self._decrypt(response, keyring, path)
        except DecryptionError as error:
            response.close()
            _log.error("path=%r: cannot decrypt the object: %s", environ["PATH_INFO"], error)
            return page(HTTPStatus.INTERNAL_SERVER_ERROR, _WHY)(environ, start_response)
        except BaseException:
            response.close()
            raise
        start_response(response.status_line, headers)
        return body

    def _decrypt(
        self, response: SubResponse, keyring: Keyring, path: ClientPath
    ) -> tuple[list[tuple[str, str]], Iterable[bytes]]:
        """Returns the decrypted (headers, body). Raises DecryptionError."""
        if not is_encrypted(response.header_list):
            return response.header_list, response.body
        decrypted = DecryptedResponse(response, keyring, path)
        return decrypted.header_list, decrypted.body()


def _etag_of(headers: list[tuple[str, str]]) -> str:
    return next((value for name, value in headers if name.lower() == "etag"), "").strip('"')


def _with_plain_etag(start_response: StartResponse, body: EncryptingBody) -> StartResponse:
    """Wraps start_response so that the response to a PUT has the ETag of the plaintext."""

    def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
        headers = [(name, body.etag if name.lower() == "etag" else value) for name, value in headers]
        return start_response(status, headers, *exc_info)

    return start


@reads(EncryptionSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Encryption]:
    settings = settings_for(EncryptionSettings, global_conf, local_conf)
    limits = load_cluster(swift_dir_of(global_conf)).limits
    capabilities.register_admin("encryption", enabled=not settings.disable_encryption)
    return lambda app: Encryption(app, limits, encrypts=not settings.disable_encryption)
