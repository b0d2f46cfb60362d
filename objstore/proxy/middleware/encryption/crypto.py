"""The cipher for encrypted objects: AES-256 in counter mode, which preserves length and can start at any offset.

The functions are pure, except that new keys and IVs are random. The rest of objstore only passes bytes in and out.
Every plaintext has its own IV, so a key stream is never reused. See doc/formats/encryption.md.
"""

import hashlib
import hmac
import secrets

from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

CIPHER = "AES_CTR_256"
"""The name of the only supported cipher, as it is stored in metadata."""
CUSTOMER_CIPHER = "AES_CTR_256_SSE_C"
"""The same cipher for a body whose key also depends on a customer's key. Readers that lack SSE-C refuse this name."""
KEY_BYTES = 32
IV_BYTES = 16
_BLOCK_BYTES = 16
_COUNTERS = 1 << (8 * _BLOCK_BYTES)


class KeyStream:
    """A key stream, which both encrypts and decrypts. Each call continues where the previous call ended."""

    __slots__ = ("_context",)

    def __init__(self, key: bytes, iv: bytes, offset: int = 0) -> None:
        """offset: The position, in the whole text, of the first byte that will be processed."""
        if len(key) != KEY_BYTES or len(iv) != IV_BYTES:
            raise ValueError(f"expected a 32-byte key and a 16-byte IV, got {len(key)} and {len(iv)} bytes")
        blocks, rest = divmod(offset, _BLOCK_BYTES)
        if blocks:
            iv = ((int.from_bytes(iv, "big") + blocks) % _COUNTERS).to_bytes(IV_BYTES, "big")
        self._context = Cipher(algorithms.AES(key), modes.CTR(iv)).encryptor()
        if rest:
            self._context.update(bytes(rest))

    def update(self, data: bytes | memoryview) -> bytes:
        return self._context.update(data)

    def apply(self, view: memoryview) -> None:
        """Encrypts or decrypts the bytes in place."""
        # cryptography rejects update_into(view, view), because the buffers overlap. The copy costs about 0.05 ms/MiB.
        view[:] = self._context.update(view)


def crypt(key: bytes, iv: bytes, data: bytes) -> bytes:
    """Encrypts or decrypts a short value."""
    return KeyStream(key, iv).update(data)


def customer_body_key(customer_key: bytes, body_key: bytes) -> bytes:
    """Returns the key of an SSE-C body. It cannot be computed without both the customer's key and the stored one."""
    return HKDF(SHA256(), KEY_BYTES, salt=body_key, info=b"objstore SSE-C body").derive(customer_key)


def new_key() -> bytes:
    return secrets.token_bytes(KEY_BYTES)


def new_iv() -> bytes:
    return secrets.token_bytes(IV_BYTES)


def mac(key: bytes, data: bytes) -> bytes:
    """Returns the HMAC-SHA256, which derives keys from paths and lets a server compare values that it cannot read."""
    return hmac.digest(key, data, hashlib.sha256)
