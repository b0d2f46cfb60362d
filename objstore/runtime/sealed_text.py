"""Encrypts short values that are stored on the drives and that every node must be able to read.

The key is derived from the secrets in swift.conf and from a purpose. A sealed text is the base64 of a nonce of 12 bytes
and the output of AES-256-GCM.
"""

import hmac
import os
from base64 import b64decode, b64encode

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from objstore.core.hashing import HashSecrets

_NONCE_BYTES = 12


def sealed_text(secrets: HashSecrets, purpose: str, text: str, context: str = "") -> str:
    """Encrypts a text. It can be opened only with the same purpose and context."""
    nonce = os.urandom(_NONCE_BYTES)
    return b64encode(nonce + _cipher(secrets, purpose).encrypt(nonce, text.encode(), context.encode())).decode()


def opened_text(secrets: HashSecrets, purpose: str, sealed: str, context: str = "") -> str:
    """Decrypts the result of sealed_text(). Raises ValueError."""
    data = b64decode(sealed)
    try:
        return _cipher(secrets, purpose).decrypt(data[:_NONCE_BYTES], data[_NONCE_BYTES:], context.encode()).decode()
    except InvalidTag:
        raise ValueError("it was not encrypted with this cluster's swift.conf") from None


def _cipher(secrets: HashSecrets, purpose: str) -> AESGCM:
    return AESGCM(hmac.digest(secrets.prefix + b"\0" + secrets.suffix, purpose.encode(), "sha256"))
