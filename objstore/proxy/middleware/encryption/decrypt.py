"""Decryption of a stored object's headers and body. See doc/formats/encryption.md.

Ciphertext is never returned as if it were plaintext: data that cannot be decrypted raises DecryptionError. The MAC of
the ETag reveals a wrong key before any of the body is decrypted.
"""

import hmac
import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial

from objstore.core.encryption import ENCRYPTION, SSE_S3, CustomerKey
from objstore.core.http.headers import lowered, title
from objstore.core.names import ClientPath
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.subrequest import SubResponse
from objstore.proxy.middleware.encryption.body import DecryptingBody, Transform
from objstore.proxy.middleware.encryption.crypto import KeyStream, crypt, customer_body_key
from objstore.proxy.middleware.encryption.crypto_meta import CryptoMeta, DecryptionError, EncryptedValue, split
from objstore.proxy.middleware.encryption.customer import SealedBody
from objstore.proxy.middleware.encryption.encrypt import etag_mac
from objstore.proxy.middleware.encryption.headers import (
    BODY_META,
    CHECKSUM,
    ENCRYPTED_CHECKSUM,
    ETAG,
    ETAG_MAC,
    OVERRIDE_ETAG,
    SYSMETA_PREFIX,
    TRANSIENT_PREFIX,
)
from objstore.proxy.middleware.encryption.keyring import Keyring
from objstore.proxy.middleware.encryption.multipart import MultipartStream, boundary_of

_BODY_META, _ETAG, _ETAG_MAC, _OVERRIDE = (name.lower() for name in (BODY_META, ETAG, ETAG_MAC, OVERRIDE_ETAG))
_META = "X-Object-Meta-"
_EXPOSED = "access-control-expose-headers"
_RANGE = re.compile(r"bytes (\d{1,20})-\d{1,20}/")
_MD5 = re.compile(r"[0-9a-f]{32}\Z")
_NOT_IN_A_HEADER = re.compile(rb"[\x00-\x08\x0a-\x1f\x7f]")


def is_encrypted(headers: list[tuple[str, str]]) -> bool:
    """Returns whether a response has anything to decrypt. This runs for every GET."""
    return any(len(name) >= len(BODY_META) and name.lower().startswith(_PREFIXES) for name, _ in headers)


_PREFIXES = (SYSMETA_PREFIX, TRANSIENT_PREFIX)


class DecryptedResponse:
    """The decrypted response to a GET or HEAD, available as header_list and body(). Raises DecryptionError."""

    def __init__(self, answer: SubResponse, keyring: Keyring, path: ClientPath) -> None:
        """answer: A response for which is_encrypted() is true."""
        self._response = answer
        self._headers = answer.headers
        self._keyring = keyring
        self._path = path
        self._meta: CryptoMeta | None = None
        self._key = b""
        etag = self._decrypt_etag()
        meta = self._user_metadata()
        self.header_list = [
            (name, _exposing(value, meta) if meta and lowered(name) == _EXPOSED else value)
            for name, value in answer.header_list
            if not _is_replaced(name, etag is not None)
        ]
        self.header_list += meta
        if etag is not None:
            self.header_list += [("Etag", etag), *self._listing_etag(), *self._checksum()]
        is_empty = answer.status == HTTPStatus.OK and self._headers.get("content-length") == "0"
        if (etag is not None or is_empty) and ENCRYPTION not in self._headers:  # An empty body is never encrypted.
            self.header_list.append((title(ENCRYPTION), SSE_S3))

    @property
    def etag(self) -> str:
        """The plaintext ETag, without quotes."""
        return next((value for name, value in self.header_list if name.lower() == "etag"), "").strip('"')

    @property
    def sealed(self) -> SealedBody | None:
        """The parameters of the ciphertext if it needs a customer's key, and otherwise None."""
        if self._meta is None or self._meta.iv is None or not self._meta.needs_customer_key:
            return None
        return SealedBody(self._key, self._meta.iv, self._headers.get("etag", "").strip('"'))

    def body(self, customer: CustomerKey | None = None) -> Iterable[bytes]:
        """Returns the decrypted body. Closing it closes the underlying response. Raises DecryptionError.

        customer: The verified key of an SSE-C object.
        """
        body = self._response.body
        if self._meta is None or self._response.status not in (HTTPStatus.OK, HTTPStatus.PARTIAL_CONTENT):
            return body
        if isinstance(body, (tuple, list)) and not any(body):
            return body  # The response to a HEAD.
        key = self._key
        if self._meta.needs_customer_key:
            if customer is None:
                raise DecryptionError("the body needs a customer's key, but the object has no verifier for it")
            key = customer_body_key(customer.secret, key)
        transform = self._transform(partial(self._stream_at, key))
        if isinstance(body, (tuple, list)):
            return tuple(transform.update(piece) for piece in body)
        return DecryptingBody(body, transform)

    def _decrypt_etag(self) -> str | None:
        """Returns the plaintext ETag, or None if the body is not encrypted. Also unwraps and stores the body key."""
        text = self._headers.get(_BODY_META)
        if text is None:
            return None
        meta = CryptoMeta.load(text)
        if meta.key_id is None or meta.iv is None or meta.body_key is None:
            raise DecryptionError("the body's crypto metadata lacks key_id, iv or body_key")
        object_key = self._keyring.object_key(meta.key_id)
        etag = _decrypt_etag(object_key, self._headers.get(_ETAG, ""), self._headers.get(_ETAG_MAC))
        self._meta = meta
        self._key = crypt(object_key, meta.body_key.iv, meta.body_key.key)
        return etag

    def _stream_at(self, key: bytes, offset: int) -> KeyStream:
        assert self._meta is not None and self._meta.iv is not None
        return KeyStream(key, self._meta.iv, offset)

    def _transform(self, stream_at: Callable[[int], KeyStream]) -> Transform:
        if self._response.status == HTTPStatus.OK:
            return stream_at(0)
        boundary = boundary_of(self._headers.get("content-type", ""))
        if boundary is not None:
            return MultipartStream(boundary, stream_at)
        found = _RANGE.match(self._headers.get("content-range", ""))
        if found is None:
            raise DecryptionError("the partial response has no valid Content-Range")
        return stream_at(int(found[1]))

    def _user_metadata(self) -> list[tuple[str, str]]:
        start = len(TRANSIENT_PREFIX) + 1
        encrypted = [
            (f"{_META}{name[start:]}", value)
            for name, value in self._response.header_list
            if len(name) > start and name[:start].lower() == f"{TRANSIENT_PREFIX}-"
        ]
        if not encrypted:
            return []
        text = self._headers.get(TRANSIENT_PREFIX)
        key_id = CryptoMeta.load(text).key_id if text is not None else None
        if key_id is None:
            raise DecryptionError("the encrypted user metadata has no key id")
        key = self._keyring.object_key(key_id)
        return [(name, _decrypt_value(key, value)) for name, value in encrypted]

    def _checksum(self) -> list[tuple[str, str]]:
        text = self._headers.get(ENCRYPTED_CHECKSUM.lower())
        if text is None:
            return []
        assert self._meta is not None and self._meta.key_id is not None
        return [(CHECKSUM, _decrypt_value(self._keyring.object_key(self._meta.key_id), text))]

    def _listing_etag(self) -> list[tuple[str, str]]:
        """Returns the listing ETag header, which filters need to copy an object. It is omitted if it cannot be
        decrypted."""
        text = self._headers.get(_OVERRIDE)
        if text is None:
            return []
        with suppress(DecryptionError):
            return [(OVERRIDE_ETAG, decrypt_listing_etag(self._keyring, self._path, text))]
        return []


def decrypt_listing_etag(keyring: Keyring, path: ClientPath, text: str) -> str:
    """Decrypts the etag column of a listing row, or the object header that overrides it, to a WSGI string.

    An unencrypted value is returned unchanged. `path` is any path in the container. Raises DecryptionError.
    """
    found = split(text)
    if found is None:
        return text
    encrypted, others = found
    if encrypted.meta.key_id is None:
        raise DecryptionError("the encrypted listing ETag has no key id")
    assert path.account is not None and path.container is not None
    key = keyring.container_key(encrypted.meta.key_id, path.account, path.container)
    plain = encrypted.opened(key)
    # This value has no MAC. If the result does not start with an MD5, the key was wrong.
    if (
        _MD5.match(plain[:32].decode("latin-1")) is None
        or plain[32:33] not in (b"", b";")
        or _has_control_characters(plain)
    ):
        raise DecryptionError("the decrypted listing ETag is invalid; the root secret has changed")
    return plain.decode("latin-1") + others


def _decrypt_etag(object_key: bytes, text: str, mac: str | None) -> str:
    etag = EncryptedValue.load(text).opened(object_key).decode("latin-1")
    if mac is not None:
        is_valid = hmac.compare_digest(etag_mac(object_key, etag), mac)
    else:
        is_valid = _MD5.match(etag) is not None
    if not is_valid:
        raise DecryptionError("the decrypted ETag fails verification; the root secret has changed")
    return etag


def _decrypt_value(key: bytes, text: str) -> str:
    plain = EncryptedValue.load(text).opened(key)
    if _has_control_characters(plain):
        raise DecryptionError("the decrypted user metadata contains control characters; the root secret has changed")
    return plain.decode("latin-1")


def _exposing(value: str, meta: list[tuple[str, str]]) -> str:
    """Adds the user metadata names to Access-Control-Expose-Headers. The proxy could not see them when it set that."""
    return ", ".join([value, *(lowered(name) for name, _ in meta)])


def _has_control_characters(plain: bytes) -> bool:
    """Returns whether a value has control characters. A wrong key yields random bytes, which could inject a header."""
    return _NOT_IN_A_HEADER.search(plain) is not None


def _is_replaced(name: str, has_etag: bool) -> bool:
    lower = name.lower()
    return lower.startswith(_PREFIXES) or (has_etag and lower in ("etag", _OVERRIDE))
