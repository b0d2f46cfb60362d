"""The encrypted bodies of MinIO's admin API, whose key is derived from the caller's secret key.

    32 bytes of salt | 1 byte for the algorithms | 8 bytes of nonce | fragments

A fragment has up to 16,384 bytes and a tag of 16. Its nonce is the 8 bytes and a little-endian counter of 32 bits that
starts at 1. Its associated data is 0x80 in the last fragment and 0 in the others, followed by the tag of an empty
message that is sealed with the counter 0.

Argon2id needs 64 MiB and about 100 ms, so a server must call these functions in a thread.
"""

import hashlib
import secrets
from collections.abc import Callable, Iterator
from enum import IntEnum

from cryptography.exceptions import InvalidTag, UnsupportedAlgorithm
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
from cryptography.hazmat.primitives.kdf.argon2 import Argon2id

from objstore.core.errors import DomainError

_SALT_BYTES, _NONCE_BYTES, _TAG_BYTES, _KEY_BYTES = 32, 8, 16, 32
_HEAD_BYTES = _SALT_BYTES + 1 + _NONCE_BYTES
_FRAGMENT_BYTES = 16384
_PBKDF2_ROUNDS = 8192


class BodyAlgorithm(IntEnum):
    """The key derivation and the cipher. MinIO and `mc` read all three, but MinIO's SDK for Python lacks the last."""

    ARGON2_AES = 0
    ARGON2_CHACHA = 1
    PBKDF2_AES = 2


class UndecryptableBody(DomainError):
    """A body is malformed, is damaged, or was encrypted with another secret key."""


def encrypt_body(secret: str, data: bytes, algorithm: BodyAlgorithm = BodyAlgorithm.ARGON2_AES) -> bytes:
    """Encrypts a body. Without Argon2id in OpenSSL, it uses PBKDF2."""
    salt, nonce = secrets.token_bytes(_SALT_BYTES), secrets.token_bytes(_NONCE_BYTES)
    try:
        cipher = _cipher(algorithm, secret, salt)
    except UnsupportedAlgorithm:
        algorithm = BodyAlgorithm.PBKDF2_AES
        cipher = _cipher(algorithm, secret, salt)
    return b"".join(
        [salt, bytes([algorithm]), nonce, *_fragments(cipher, cipher.encrypt, nonce, data, _FRAGMENT_BYTES)]
    )


def algorithm_of(body: bytes) -> BodyAlgorithm:
    """Raises UndecryptableBody."""
    if len(body) < _HEAD_BYTES + _TAG_BYTES or body[_SALT_BYTES] > max(BodyAlgorithm):
        raise UndecryptableBody("the body is not in the encrypted format of MinIO's admin API")
    return BodyAlgorithm(body[_SALT_BYTES])


def decrypt_body(secret: str, body: bytes) -> bytes:
    """Raises UndecryptableBody."""
    salt, nonce = body[:_SALT_BYTES], body[_SALT_BYTES + 1 : _HEAD_BYTES]
    try:
        cipher = _cipher(algorithm_of(body), secret, salt)
        return b"".join(_fragments(cipher, cipher.decrypt, nonce, body[_HEAD_BYTES:], _FRAGMENT_BYTES + _TAG_BYTES))
    except InvalidTag:
        raise UndecryptableBody("the body is damaged, or was encrypted with another secret key") from None
    except UnsupportedAlgorithm:
        raise UndecryptableBody("the body needs Argon2id, which requires OpenSSL 3.2 or later") from None


def decrypt_with_enclosed_key(body: bytes) -> bytes:
    """Decrypts a response to inspect-data: the byte 1, a key for AES, and fragments with a nonce of zeros.

    Raises UndecryptableBody.
    """
    key, data = body[1 : 1 + _KEY_BYTES], body[1 + _KEY_BYTES :]
    if body[:1] != b"\1" or not data:
        raise UndecryptableBody("the body does not begin with its key")
    cipher = AESGCM(key)
    try:
        return b"".join(_fragments(cipher, cipher.decrypt, bytes(_NONCE_BYTES), data, _FRAGMENT_BYTES + _TAG_BYTES))
    except InvalidTag:
        raise UndecryptableBody("the body is damaged") from None


def _cipher(algorithm: BodyAlgorithm, secret: str, salt: bytes) -> AESGCM | ChaCha20Poly1305:
    password = secret.encode("utf-8", "surrogateescape")
    if algorithm is BodyAlgorithm.PBKDF2_AES:
        return AESGCM(hashlib.pbkdf2_hmac("sha256", password, salt, _PBKDF2_ROUNDS, _KEY_BYTES))
    key = Argon2id(salt=salt, length=_KEY_BYTES, iterations=1, lanes=4, memory_cost=64 << 10).derive(password)
    return AESGCM(key) if algorithm is BodyAlgorithm.ARGON2_AES else ChaCha20Poly1305(key)


def _fragments(
    cipher: AESGCM | ChaCha20Poly1305,
    convert: Callable[[bytes, bytes, bytes], bytes],
    nonce: bytes,
    data: bytes,
    size_bytes: int,
) -> Iterator[bytes]:
    """Encrypts or decrypts the fragments of `data`. Empty data is one empty fragment."""
    tag = cipher.encrypt(nonce + bytes(4), b"", None)
    for number, start in enumerate(range(0, max(len(data), 1), size_bytes), 1):
        flag = b"\x80" if start + size_bytes >= len(data) else b"\0"
        yield convert(nonce + number.to_bytes(4, "little"), data[start : start + size_bytes], flag + tag)
