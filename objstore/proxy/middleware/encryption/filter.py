"""The encryption filter, which encrypts objects when they are stored and decrypts them when they are read.

It is the innermost filter, so all other filters see plaintext. A keymaster precedes it and puts the keys in the
environ. If the key of an object is missing, the filter logs an error and returns 500, and never the stored ciphertext.

A write is encrypted if the request or its bucket asks for that (selection.py), or if the filter encrypts all objects. A
write that asks for encryption is either encrypted or refused. All other requests and responses pass unchanged.
"""

import logging
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any

from objstore.core.encryption import (
    BUCKET_KEY,
    CHECK_ENCRYPTION,
    ENCRYPTION,
    ENCRYPTION_KEY,
    ENCRYPTS_ALL,
    SEALED_BODY,
    SSE_C,
    SSE_S3,
    BucketEncryption,
    EncryptionProblem,
    EncryptionRefused,
    ObjectEncryption,
    is_key_id,
)
from objstore.core.errors import BadRequest
from objstore.core.http.headers import environ_key, title
from objstore.core.limits import Limits
from objstore.core.names import ClientPath
from objstore.http.status import HTTPStatus
from objstore.http.wsgi import capabilities
from objstore.http.wsgi import environ as keys
from objstore.http.wsgi.environ import KEYRING, Environ, InfoService, StartResponse, WSGIApp, client_path_of
from objstore.http.wsgi.request import Request
from objstore.http.wsgi.response import Response, page, response_for_error
from objstore.http.wsgi.subrequest import SubResponse, call
from objstore.proxy.adapter.listing_rows import rewrite_listing
from objstore.proxy.authz.check import denial
from objstore.proxy.middleware.encryption.conditions import is_conditional, range_tag, with_macs, without_range
from objstore.proxy.middleware.encryption.crypto_meta import DecryptionError
from objstore.proxy.middleware.encryption.customer import (
    SEALED_BODY_KEY,
    SealedBody,
    key_for_reading,
    key_for_writing,
)
from objstore.proxy.middleware.encryption.decrypt import DecryptedResponse, is_encrypted
from objstore.proxy.middleware.encryption.encrypt import encrypt_body, encrypted_metadata, keep_body
from objstore.proxy.middleware.encryption.headers import BODY_META, SYSMETA_PREFIX, TRANSIENT_PREFIX, USER_META
from objstore.proxy.middleware.encryption.keyring import Keyring
from objstore.proxy.middleware.encryption.listing import MARK, RowDecrypter
from objstore.proxy.middleware.encryption.metadata import SEALED_METADATA, SEALED_METADATA_KEY, encryption_of_posted
from objstore.proxy.middleware.encryption.selection import check_available, requested_encryption
from objstore.runtime.config.boot import settings_for, swift_dir_of
from objstore.runtime.config.cluster import load_cluster
from objstore.runtime.config.settings import Settings, boolean, choice, reads, setting

_log = logging.getLogger("objstore.encryption")
_WHY = "This object is encrypted and cannot be decrypted at the moment. See the server log for the reason."
_IN_PART = (HTTPStatus.PARTIAL_CONTENT, HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE)
_ENCRYPTION = title(ENCRYPTION)
_CHECK_KEY = environ_key(CHECK_ENCRYPTION)
_WITH_ROOT_SECRET = ObjectEncryption(SSE_S3)


@dataclass(frozen=True)
class EncryptionSettings(Settings):
    encrypt: str = setting(
        "all",
        choice("all", "requested"),
        "Which new objects are encrypted: all, or those whose request or bucket asks for it.",
    )
    disable_encryption: bool = setting(
        "no",
        boolean,
        "Store new objects unencrypted, and refuse writes that ask for encryption. Existing encrypted objects remain "
        "readable.",
    )


class Encryption:
    def __init__(self, app: WSGIApp, limits: Limits, *, encrypts: bool = True, only_requested: bool = False) -> None:
        """Wraps `app`.

        encrypts: Whether new objects may be encrypted at all.
        only_requested: Leave an object unencrypted unless its request or its bucket asks for encryption.
        """
        self._app = app
        self._limits = limits
        self._encrypts = encrypts
        self._encrypts_all = encrypts and not only_requested

    def __call__(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        method = environ["REQUEST_METHOD"]
        path = client_path_of(environ)
        if path is None or path.container is None:
            if method == "HEAD" and _CHECK_KEY in environ and KEYRING in environ:
                return self._check(environ, start_response)
            return self._app(environ, start_response)
        keyring = environ.get(KEYRING)
        if keyring is None:
            _log.error("path=%r: no keymaster precedes encryption in the pipeline", environ["PATH_INFO"])
            return page(HTTPStatus.INTERNAL_SERVER_ERROR, _WHY)(environ, start_response)
        if path.obj is None:
            return self._container(environ, start_response, keyring, path)
        if method in ("GET", "HEAD"):
            return self._read(environ, start_response, keyring, path)
        requested = self._requested(environ, path) if method in ("PUT", "POST") else None
        has_sealed_metadata = environ.pop(SEALED_METADATA_KEY, None) is not None
        try:
            if requested is not None or (self._encrypts_all and method in ("PUT", "POST")):
                inner, start_response = self._encrypting(environ, start_response, keyring, path, requested)
            elif has_sealed_metadata:
                inner = encrypted_metadata(environ, keyring.for_writing(path, None), self._limits)
            elif is_conditional(environ):
                inner = with_macs(environ, list(keyring.object_keys(path)))
            else:
                inner = environ
        except BadRequest as error:
            return _write_refusal(environ, path, error)(environ, start_response)
        response: Iterable[bytes] = self._app(inner, start_response)
        if inner is not environ and "CONTENT_TYPE" in inner:
            # Copy back the type that the proxy completed, because the caller may build another request from this one.
            environ["CONTENT_TYPE"] = inner["CONTENT_TYPE"]
        return response

    def _container(
        self, environ: Environ, start_response: StartResponse, keyring: Keyring, path: ClientPath
    ) -> Iterable[bytes]:
        method = environ["REQUEST_METHOD"]
        if method == "GET":
            return rewrite_listing(self._app, environ, start_response, MARK, RowDecrypter(keyring, path))
        if method == "HEAD" and self._encrypts_all and keys.S3_REQUEST in environ:
            response = call(self._app, environ)
            start_response(response.status_line, [*response.header_list, (title(ENCRYPTS_ALL), "true")])
            return response.body
        configuration = BucketEncryption.load(environ.get(BUCKET_KEY))
        if configuration is not None and configuration.default is not None:
            try:
                self._check_enabled(environ)
                check_available(configuration.default, keyring)
            except EncryptionRefused as error:
                return _refusal(error)(environ, start_response)
        return self._app(environ, start_response)

    def _check(self, environ: Environ, start_response: StartResponse) -> Iterable[bytes]:
        """Tells a client that may read the account whether a write with an encryption would be refused."""
        mode, _, key = environ[_CHECK_KEY].partition(" ")
        result = "all" if self._encrypts_all else "requested"
        try:
            self._check_enabled(environ)
            check_available(ObjectEncryption(mode if not key or is_key_id(key) else "", key), environ[KEYRING])
        except EncryptionRefused as error:
            result = f"{error.problem.value} {error.reason}"
        response = call(self._app, environ)
        shown = [(title(CHECK_ENCRYPTION), result)] if response.is_success else []
        start_response(response.status_line, [*response.header_list, *shown])
        return response.body

    # Writing

    def _requested(self, environ: Environ, path: ClientPath) -> ObjectEncryption | None:
        """Returns the encryption that a PUT or POST needs because of its request, its bucket or its object."""
        requested = requested_encryption(environ, path, self._app)
        if requested is None and environ["REQUEST_METHOD"] == "POST" and self._encrypts and not self._encrypts_all:
            return encryption_of_posted(self._app, environ)
        return requested

    def _check_enabled(self, environ: Environ) -> None:
        """Raises EncryptionRefused if encryption is disabled. A version of an encrypted object stays encrypted."""
        if not self._encrypts and keys.KEEPS_ENCRYPTION not in environ:
            why = "Encryption is disabled on this proxy (disable_encryption). Nothing was changed."
            raise EncryptionRefused(EncryptionProblem.DISABLED, why)

    def _encrypting(
        self,
        environ: Environ,
        start_response: StartResponse,
        keyring: Keyring,
        path: ClientPath,
        requested: ObjectEncryption | None,
    ) -> tuple[Environ, StartResponse]:
        """Returns the encrypting form of a PUT or POST, and the callback for its response. Raises BadRequest."""
        encryption = requested or _WITH_ROOT_SECRET
        is_put = environ["REQUEST_METHOD"] == "PUT"
        if is_put or keys.S3_REQUEST not in environ:  # S3's POST only repeats the metadata of an encrypted object.
            self._check_enabled(environ)
        check_available(encryption, keyring)
        secrets = keyring.for_writing(path, encryption.secret_id)
        inner = encrypted_metadata(environ, secrets, self._limits)
        if is_conditional(environ):
            inner = with_macs(inner, list(keyring.object_keys(path)))
        if not is_put:
            inner.pop(ENCRYPTION_KEY, None)
            return inner, start_response
        if requested is not None:
            inner[ENCRYPTION_KEY] = requested.dump()
        if SEALED_BODY_KEY in inner:
            etag = keep_body(inner, secrets, SealedBody.load(inner.pop(SEALED_BODY_KEY)))
            return inner, _reporting(start_response, encryption, lambda: etag)
        body = encrypt_body(inner, secrets, key_for_writing(environ, encryption))
        return inner, _reporting(start_response, encryption, lambda: None if body is None else body.etag)

    # Reading

    def _read(
        self, environ: Environ, start_response: StartResponse, keyring: Keyring, path: ClientPath
    ) -> Iterable[bytes]:
        request = environ
        tag = None
        if is_conditional(environ):
            try:
                request = with_macs(environ, list(keyring.object_keys(path)))
            except BadRequest as error:
                return response_for_error(HTTPStatus.BAD_REQUEST, error)(environ, start_response)
            tag = range_tag(environ)
        response = call(self._app, request)
        try:
            headers, body = self._decrypt(environ, response, keyring, path)
            if tag is not None and response.status in _IN_PART and tag != _etag_of(headers):
                # If-Range does not match, so the client gets the whole object.
                response.close()
                response = call(self._app, without_range(request))
                headers, body = self._decrypt(environ, response, keyring, path)
        except EncryptionRefused as error:
            response.close()
            refusal = _refusal(error)
            refusal.headers[ENCRYPTION] = SSE_C
            return refusal(environ, start_response)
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
        self, environ: Environ, response: SubResponse, keyring: Keyring, path: ClientPath
    ) -> tuple[list[tuple[str, str]], Iterable[bytes]]:
        """Returns the decrypted (headers, body). Raises DecryptionError or EncryptionRefused."""
        headers = response.header_list
        if not _has_encryption(headers):
            if self._encrypts_all and response.status == HTTPStatus.OK and ("Content-Length", "0") in headers:
                headers = [*headers, (_ENCRYPTION, SSE_S3)]  # An empty object has nothing to encrypt.
            elif self._encrypts_all and keys.KEEPS_ENCRYPTION in environ:
                headers = [*headers, (title(ENCRYPTS_ALL), "true")]
            return headers, response.body
        is_exact_copy = keys.KEEPS_ENCRYPTION in environ
        is_head = environ["REQUEST_METHOD"] == "HEAD"
        customer = None if is_exact_copy or is_head else key_for_reading(environ, response.headers)
        if not is_encrypted(headers):
            return headers, response.body
        decrypted = DecryptedResponse(response, keyring, path)
        if is_exact_copy and (sealed := decrypted.sealed) is not None:
            return [*decrypted.header_list, (SEALED_BODY, sealed.dump())], response.body
        if is_head:
            return decrypted.header_list, response.body
        if is_exact_copy and BODY_META.lower() not in response.headers:
            return [*decrypted.header_list, (SEALED_METADATA, "true")], decrypted.body()
        return decrypted.header_list, decrypted.body(customer)


def _has_encryption(headers: list[tuple[str, str]]) -> bool:
    """Returns whether a response has any header of this filter. This runs for every GET, and few names are long."""
    for name, _ in headers:
        if len(name) >= _SHORTEST and name.lower().startswith(_PREFIXES):
            return True
    return False


_SHORTEST = min(map(len, (BODY_META, USER_META, ENCRYPTION)))
_PREFIXES = (SYSMETA_PREFIX, TRANSIENT_PREFIX, ENCRYPTION)


def _etag_of(headers: list[tuple[str, str]]) -> str:
    return next((value for name, value in headers if name.lower() == "etag"), "").strip('"')


def _reporting(
    start_response: StartResponse, encryption: ObjectEncryption, plain_etag: Callable[[], str | None]
) -> StartResponse:
    """Wraps start_response so that the response to a PUT has the encryption and the ETag of the plaintext."""

    def start(status: str, headers: list[tuple[str, str]], *exc_info: Any) -> Any:
        etag = plain_etag()
        headers = [(name, (etag or value) if name.lower() == "etag" else value) for name, value in headers]
        return start_response(status, [*headers, (_ENCRYPTION, encryption.dump())], *exc_info)

    return start


def _write_refusal(environ: Environ, path: ClientPath, error: BadRequest) -> Response:
    """Returns the response to a refused write. Only a client that may write learns which keys exist."""
    if isinstance(error, EncryptionRefused) and keys.INFO in environ:
        assert path.account is not None and path.container is not None
        infos: InfoService = environ[keys.INFO]
        denied = denial(Request(environ), infos.container(environ, path.account, path.container).write_acl)
        if denied is not None:
            return denied
    return _refusal(error)


def _refusal(error: BadRequest) -> Response:
    is_disabled = isinstance(error, EncryptionRefused) and error.problem is EncryptionProblem.DISABLED
    return response_for_error(HTTPStatus.NOT_IMPLEMENTED if is_disabled else HTTPStatus.BAD_REQUEST, error)


@reads(EncryptionSettings)
def filter_factory(global_conf: dict[str, str], **local_conf: str) -> Callable[[WSGIApp], Encryption]:
    settings = settings_for(EncryptionSettings, global_conf, local_conf)
    limits = load_cluster(swift_dir_of(global_conf)).limits
    encrypts, only_requested = not settings.disable_encryption, settings.encrypt == "requested"
    capabilities.register_admin("encryption", enabled=encrypts)
    return lambda app: Encryption(app, limits, encrypts=encrypts, only_requested=only_requested)
