"""Crypto metadata, the text that accompanies a ciphertext and describes how to decrypt it.

    {"body_key": {"iv": …, "key": …}, "cipher": "AES_CTR_256", "iv": …, "key_id": {"path": "/a/c/o", "v": "2"}}

The format is JSON with sorted keys and base64 for bytes, URL-encoded like a form field. When it is attached to a value,
it follows `; swift_meta=`. Invalid metadata raises DecryptionError, so that ciphertext is never mistaken for plaintext.

This module does no I/O. See doc/formats/encryption.md.
"""

import json
from base64 import b64decode, b64encode
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote_plus, unquote_plus

from objstore.core.errors import DomainError
from objstore.proxy.middleware.encryption.crypto import CIPHER, CUSTOMER_CIPHER, IV_BYTES, KEY_BYTES, crypt, new_iv

_MARK = "swift_meta="
_encoded = json.JSONEncoder(sort_keys=True).encode
_QUOTES = {code: quote_plus(chr(code)) for code in range(128)}
"""A faster quote_plus() for ASCII text such as this JSON. A PUT encodes five such values."""


class DecryptionError(DomainError):
    """Data cannot be decrypted: its metadata is invalid, its cipher is unknown, or its key is missing or wrong.

    The message never contains a key or any of the encrypted data.
    """


@dataclass(frozen=True, slots=True)
class KeyId:
    """The identifier of a key. `path` is as stored in the metadata, and its encoding depends on `version`."""

    version: str
    path: str
    secret_id: str | None = None


@dataclass(frozen=True, slots=True)
class WrappedKey:
    """The key of a body, encrypted with the object key."""

    key: bytes
    iv: bytes


@dataclass(frozen=True, slots=True)
class CryptoMeta:
    """Parsed crypto metadata. Fields that the metadata lacks are None.

    iv: None in the header that applies to all user metadata, which accompanies no ciphertext.
    needs_customer_key: The body is encrypted with customer_body_key() of the body key.
    """

    iv: bytes | None = None
    key_id: KeyId | None = None
    body_key: WrappedKey | None = None
    needs_customer_key: bool = False

    def dump(self) -> str:
        value: dict[str, Any] = {"cipher": CUSTOMER_CIPHER if self.needs_customer_key else CIPHER}
        if self.iv is not None:
            value["iv"] = _base64(self.iv)
        if self.key_id is not None:
            value["key_id"] = {"path": self.key_id.path, "v": self.key_id.version}
            if self.key_id.secret_id is not None:
                value["key_id"]["secret_id"] = self.key_id.secret_id
        if self.body_key is not None:
            value["body_key"] = {"key": _base64(self.body_key.key), "iv": _base64(self.body_key.iv)}
        return _encoded(value).translate(_QUOTES)

    @classmethod
    def load(cls, text: str) -> CryptoMeta:
        """Parses crypto metadata. Raises DecryptionError."""
        try:
            value = json.loads(_unquoted(text))
        except ValueError, RecursionError:
            raise DecryptionError("the crypto metadata is not JSON") from None
        if not isinstance(value, dict):
            raise DecryptionError("the crypto metadata is not a JSON object")
        needs_customer_key = value.get("cipher") == CUSTOMER_CIPHER and "body_key" in value
        if value.get("cipher") != CIPHER and not needs_customer_key:
            raise DecryptionError(f"the cipher is {str(value.get('cipher'))[:32]!r}, expected {CIPHER!r}")
        wrapped = value.get("body_key")
        return cls(
            _bytes(value["iv"], IV_BYTES) if "iv" in value else None,
            _key_id(value["key_id"]) if "key_id" in value else None,
            None if wrapped is None else _wrapped(wrapped),
            needs_customer_key,
        )


@dataclass(frozen=True, slots=True)
class EncryptedValue:
    """A short encrypted value with its crypto metadata."""

    data: bytes
    meta: CryptoMeta

    @classmethod
    def of(cls, key: bytes, plain: bytes, key_id: KeyId | None = None) -> EncryptedValue:
        """Encrypts `plain` with a new IV. Pass `key_id` if no other header identifies the key."""
        iv = new_iv()
        return cls(crypt(key, iv, plain), CryptoMeta(iv, key_id))

    def opened(self, key: bytes) -> bytes:
        """Returns the plaintext. Raises DecryptionError if there is no IV. A wrong key is not detected here."""
        if self.meta.iv is None:
            raise DecryptionError("the crypto metadata of a value has no iv")
        return crypt(key, self.meta.iv, self.data)

    def dump(self) -> str:
        return f"{_base64(self.data)}; {_MARK}{self.meta.dump()}"

    @classmethod
    def load(cls, text: str) -> EncryptedValue:
        """Parses a value with attached crypto metadata. Raises DecryptionError."""
        found = split(text)
        if found is None or found[1]:
            raise DecryptionError("a value has no crypto metadata")
        return found[0]


def split(text: str) -> tuple[EncryptedValue, str] | None:
    """Returns (encrypted value, remaining parameters), or None if the text has no crypto metadata.

    'BASE64; swift_meta=META; slo_etag=x' -> (EncryptedValue, '; slo_etag=x'). Raises DecryptionError.
    """
    if _MARK not in text:
        return None
    first, *rest = text.split(";")
    marked = [item.strip() for item in rest if item.strip().startswith(_MARK)]
    if len(marked) != 1:
        raise DecryptionError("the crypto metadata of a value is misplaced or repeated")
    others = "".join(f";{item}" for item in rest if item.strip() != marked[0])
    return EncryptedValue(_bytes(first.strip()), CryptoMeta.load(marked[0].removeprefix(_MARK))), others


_USUAL = (("+", " "), ("%22", '"'), ("%3A", ":"), ("%2C", ","), ("%7B", "{"), ("%7D", "}"), ("%2F", "/"), ("%3D", "="),
          ("%2B", "+"))  # fmt: skip


def _unquoted(text: str) -> str:
    """Equivalent to unquote_plus(), but ten times as fast on typical input.

    A read decodes five such values, and a page of a listing decodes 10,000.
    """
    found = text
    for escape, character in _USUAL:
        found = found.replace(escape, character)
    return unquote_plus(text) if "%" in found else found


def _key_id(value: Any) -> KeyId:
    if not isinstance(value, dict):
        raise DecryptionError("key_id is not a JSON object")
    version, path, secret_id = (value.get(name) for name in ("v", "path", "secret_id"))
    if not isinstance(version, str) or not isinstance(path, str) or not isinstance(secret_id, str | None):
        raise DecryptionError("v, path and secret_id of a key_id must be text")
    return KeyId(version, path, secret_id)


def _wrapped(value: Any) -> WrappedKey:
    if not isinstance(value, dict):
        raise DecryptionError("body_key is not a JSON object")
    return WrappedKey(_bytes(value.get("key"), KEY_BYTES), _bytes(value.get("iv"), IV_BYTES))


def _base64(data: bytes) -> str:
    return b64encode(data).decode()


def _bytes(text: Any, size: int | None = None) -> bytes:
    """Decodes base64. Raises DecryptionError if the text is not base64 or the result does not have this size."""
    try:
        data = b64decode(text, validate=True)
    except ValueError, TypeError:
        raise DecryptionError("an encrypted value is not base64") from None
    if size is not None and len(data) != size:
        raise DecryptionError(f"a key or IV has {len(data)} bytes, expected {size}")
    return data
