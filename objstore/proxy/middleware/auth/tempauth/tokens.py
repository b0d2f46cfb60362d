"""The tokens of tempauth. A token contains encrypted claims that any worker with the keys can read, so none is stored.

    AUTH_ftk<Fernet>     plaintext: account,account:user[,group ...],.key:<binding>
    AUTH_zftk<Fernet>    the same, deflated; used if that is shorter
    AUTH_tk<32 hex>      an opaque token, whose claims a Swift proxy has stored in memcached

The binding of a token that was issued for an access key is `<id in hex>/<digest of the secret>`. A release that does
not know this form refuses the token, because the binding is not the user's.

A Fernet token (github.com/fernet/spec) is the base64url encoding of 0x80, an 8-byte time in seconds, a 16-byte IV, the
AES-128-CBC ciphertext and a 32-byte HMAC-SHA256. The issue time is rounded down and the IV is derived from the content,
so that a user who logs in again gets the same token from every worker.

doc/decisions/0006-tokens.md gives the reasons and states what a token proves. See also doc/formats/cache.md.
"""

import base64
import binascii
import hmac
import os
import zlib
from collections.abc import Sequence
from dataclasses import dataclass

from cryptography.fernet import Fernet, InvalidToken
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.padding import PKCS7

PLAIN, DEFLATED, NAMED = "ftk", "zftk", "tk"
_BINDING = ".key:"
_STEPS_PER_LIFE = 8
_PLAINTEXT_BYTES = 65536
_CLOCK_ERROR_S = 900
"""How far ahead the clock of the issuing proxy may be, as for S3's signatures. Fernet would allow only a minute."""


@dataclass(frozen=True, slots=True)
class TokenClaims:
    """The content of a token.

    identity: The user, as account:user.
    binding: Binds the token to the user's key; '' for an unbound token.
    expires: The expiry in Unix seconds.
    """

    identity: str
    binding: str
    expires: int


def access_key_binding(key_id: str, secret: str) -> str:
    """Returns the binding for an access key. It changes with the secret but does not reveal it."""
    digest = hmac.digest(secret.encode("utf-8", "surrogateescape"), b"objstore token of an access key", "sha256")
    return f"{key_id.encode('utf-8', 'surrogateescape').hex()}/{digest[:16].hex()}"


def bound_access_key(binding: str) -> str | None:
    """Returns the id of the access key that a binding names, or None if it names none."""
    encoded, slash, _ = binding.partition("/")
    try:
        return bytes.fromhex(encoded).decode("utf-8", "surrogateescape") if slash else None
    except ValueError:
        return None


def fernet_key(text: str) -> bytes:
    """Decodes a 32-byte key from base64url, the format of Fernet.generate_key(). Raises ValueError."""
    try:
        key = base64.urlsafe_b64decode(text.encode() + b"=" * (-len(text) % 4))
    except binascii.Error, UnicodeError:
        raise ValueError("not base64url") from None
    if len(key) != 32:
        raise ValueError(f"the key has {len(key)} bytes instead of 32")
    return key


def derived_key(secret: bytes) -> bytes:
    """Derives a key from the cluster's hash secrets (RFC 5869), for clusters that have no configured key."""
    return HKDF(algorithm=SHA256(), length=32, salt=None, info=b"objstore tempauth tokens 1").derive(secret)


class TokenKeys:
    """The keys with which tokens are issued and read.

    keys: Raw keys of 32 bytes each. The first encrypts, and all are tried for decryption.
    life_s: The lifetime of a token, counted from its issue time.
    """

    def __init__(self, keys: Sequence[bytes], life_s: int) -> None:
        assert keys
        self._first = keys[0]
        self._fernets = [Fernet(base64.urlsafe_b64encode(key)) for key in keys]
        self.life_s = life_s

    def issue(self, groups: str, binding: str, now: float, *, fresh: bool = False) -> tuple[str, int]:
        """Returns (token without its reseller prefix, seconds until it expires). With `fresh`, the token is unique."""
        plaintext = f"{groups},{_BINDING}{binding}".encode("utf-8", "surrogateescape")
        deflated = zlib.compress(plaintext, 9)
        kind, data = (DEFLATED, deflated) if len(deflated) < len(plaintext) - 16 else (PLAIN, plaintext)
        seconds = int(now)
        if not fresh:
            seconds -= seconds % max(1, self.life_s // _STEPS_PER_LIFE)
        issued_at = seconds.to_bytes(8, "big")
        iv = os.urandom(16) if fresh else hmac.digest(self._first, b"iv" + issued_at + data, "sha256")[:16]
        return kind + _encrypt(self._first, issued_at, iv, data), seconds + self.life_s - int(now)

    def read(self, text: str, now: float) -> TokenClaims | None:
        """Returns the claims of a token, given without its reseller prefix, or None if it is invalid or expired."""
        if text.startswith(DEFLATED):
            deflated, encrypted = True, text[len(DEFLATED) :]
        elif text.startswith(PLAIN):
            deflated, encrypted = False, text[len(PLAIN) :]
        else:
            return None
        try:
            token = (encrypted.rstrip("=") + "=" * (-len(encrypted.rstrip("=")) % 4)).encode("ascii")
        except UnicodeError:
            return None
        for fernet in self._fernets:
            try:
                data, issued = fernet.decrypt(token), fernet.extract_timestamp(token)
            except InvalidToken:
                continue
            is_current = issued - _CLOCK_ERROR_S <= int(now) <= issued + self.life_s
            return _claims(data, deflated, issued + self.life_s) if is_current else None
        return None


def _encrypt(key: bytes, issued_at: bytes, iv: bytes, data: bytes) -> str:
    padder = PKCS7(128).padder()
    encryptor = Cipher(algorithms.AES(key[16:]), modes.CBC(iv)).encryptor()
    padded = padder.update(data) + padder.finalize()
    body = b"\x80" + issued_at + iv + encryptor.update(padded) + encryptor.finalize()
    return base64.urlsafe_b64encode(body + hmac.digest(key[:16], body, "sha256")).decode()


def _claims(data: bytes, deflated: bool, expires: int) -> TokenClaims | None:
    if deflated:
        inflater = zlib.decompressobj()
        try:
            data = inflater.decompress(data, _PLAINTEXT_BYTES)
        except zlib.error:
            return None
    return claims_of(data.decode("utf-8", "surrogateescape"), expires)


def claims_of(groups: str, expires: int) -> TokenClaims | None:
    """Returns the claims for a comma-separated group list, whose second item is the user, or None if it has no user."""
    names = groups.split(",")
    if len(names) < 2:
        return None
    last = names[-1]
    return TokenClaims(names[1], last[len(_BINDING) :] if last.startswith(_BINDING) else "", expires)
