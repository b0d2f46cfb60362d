"""The IDs of IAM access keys and of roles, which name their account and carry a checksum that only proxies can compute.

    OBI or OBR, then base32 of:   7 random bytes | 8 bytes of HMAC-SHA256 | the account's name in UTF-8

A proxy therefore knows whose directory to read without an index, and refuses an invented ID without any request.
"""

import base64
import hmac
import secrets
from collections.abc import Callable, Iterable

KEY_PREFIX, ROLE_PREFIX = "OBI", "OBR"
OWNER_BYTES_MAX = 63
"""The longest account name with which an ID stays within AWS's 128 characters."""
_RANDOM_BYTES, _MAC_BYTES = 7, 8
_ID_CHARACTERS_MAX = 128


class SealedIds:
    """key: A secret that all proxies share. foreign_keys: Returns those of other sites, whose IDs are valid too."""

    def __init__(self, key: bytes, foreign_keys: Callable[[], Iterable[bytes]]) -> None:
        self.key = key
        self._foreign_keys = foreign_keys

    def new(self, prefix: str, owner: str) -> str:
        return _sealed(self.key, prefix, secrets.token_bytes(_RANDOM_BYTES), owner.encode())

    def owner_of(self, text: str) -> str | None:
        """Returns the account that an ID names, or None if neither site issued the ID."""
        if not text.startswith((KEY_PREFIX, ROLE_PREFIX)) or len(text) > _ID_CHARACTERS_MAX or not text.isascii():
            return None
        prefix, encoded = text[: len(KEY_PREFIX)], text[len(KEY_PREFIX) :]
        try:
            data = base64.b32decode(encoded, padded=False)
        except ValueError:
            return None
        owner = data[_RANDOM_BYTES + _MAC_BYTES :]
        keys, random = (self.key, *self._foreign_keys()), data[:_RANDOM_BYTES]
        is_issued = any(hmac.compare_digest(_sealed(key, prefix, random, owner), text) for key in keys)
        return owner.decode() if is_issued else None


def _sealed(key: bytes, prefix: str, random: bytes, owner: bytes) -> str:
    mac = hmac.digest(key, prefix.encode() + random + owner, "sha256")[:_MAC_BYTES]
    return prefix + base64.b32encode(random + mac + owner, padded=False).decode()
