"""A join token, which lets one machine join a cluster once, within an hour. This module does no I/O.

    objstore-join- + base64url of: version (1 byte), id (4), secret (16), fingerprint (32), address, CRC32 (4)

id: Identifies the token, so that failed guesses can be counted.
secret: 128 random bits, of which the coordinator stores only the SHA-256.
fingerprint: The SHA-256 of the coordinator's certificate, so that the secret is sent only to the coordinator.
address: The HOST:PORT of the coordinator's agent, for messages.
CRC32: Distinguishes a token that was copied incorrectly from one that is refused.
"""

import base64
import binascii
import hashlib
import hmac
import secrets
import struct
import zlib
from dataclasses import dataclass, field

PREFIX = "objstore-join-"
VARIABLE = "OBJSTORE_JOIN_TOKEN"
SECRET_BYTES = 16
_VERSION = 1
_HEAD = struct.Struct("!B4s16s32s")
_CRC = struct.Struct("!I")
_TEXT_MAX = 512


class TokenError(ValueError):
    """The text is not a join token. The message never contains the text."""


@dataclass(frozen=True, slots=True)
class Token:
    """A join token. `id`, `secret` and `fingerprint` are hexadecimal, and `address` is HOST:PORT."""

    id: str
    secret: str = field(repr=False)
    fingerprint: str
    address: str

    def text(self) -> str:
        data = _HEAD.pack(_VERSION, *map(bytes.fromhex, (self.id, self.secret, self.fingerprint)))
        data += self.address.encode()
        return PREFIX + base64.urlsafe_b64encode(data + _CRC.pack(zlib.crc32(data)), padded=False).decode()


def new(fingerprint: str, address: str) -> Token:
    return Token(secrets.token_hex(4), secrets.token_hex(SECRET_BYTES), fingerprint, address)


def parse(text: str) -> Token:
    """Raises TokenError. Whitespace is ignored, because a terminal or a mail program may have wrapped the token."""
    text = "".join(text.split())
    if not text.startswith(PREFIX):
        raise TokenError(
            f"is not a join token: expected one that begins with {PREFIX}, as printed by: objstore node token"
        )
    coded = text.removeprefix(PREFIX)
    try:
        if len(coded) > _TEXT_MAX:
            raise ValueError
        data = base64.b64decode(coded, altchars=b"-_", validate=True, padded=False)
        if len(data) < _HEAD.size + _CRC.size or zlib.crc32(data[: -_CRC.size]) != _CRC.unpack(data[-_CRC.size :])[0]:
            raise ValueError
        version, token_id, secret, fingerprint = _HEAD.unpack(data[: _HEAD.size])
        address = data[_HEAD.size : -_CRC.size].decode()
    except ValueError, binascii.Error:
        raise TokenError("is incomplete or damaged; copy the whole token that objstore node token printed") from None
    if version != _VERSION:
        raise TokenError(f"has version {version}, but this release supports only version {_VERSION}")
    return Token(token_id.hex(), secret.hex(), fingerprint.hex(), address)


def digest_of(secret: str) -> str:
    """Returns the digest that the coordinator stores. A secret of 128 random bits needs no salt."""
    return hashlib.sha256(bytes.fromhex(secret)).hexdigest()


def is_secret_of(digest: str, secret: str) -> bool:
    """Compares a secret with a digest in constant time."""
    return hmac.compare_digest(digest, digest_of(secret))
