"""Parses, creates and verifies the signatures of temporary URLs and forms. Pure.

    <hex digits>                40 for SHA-1, 64 for SHA-256, 128 for SHA-512
    <algorithm>:<base64>        sha1, sha256 or sha512; either alphabet, and padding is optional

An account and a container each have two keys, so that one can be rotated while the other remains valid. Source: Swift
API guide, "Temporary URL middleware".
"""

import base64
import binascii
import hmac
from collections.abc import Collection, Iterable
from dataclasses import dataclass

DIGEST_BYTES = {"sha1": 20, "sha256": 32, "sha512": 64}
_STANDARD = str.maketrans("-_", "+/")
DEPRECATED = frozenset({"sha1"})
_BY_LENGTH = {2 * size: name for name, size in DIGEST_BYTES.items()}
_TEXT_MAX = 256


@dataclass(frozen=True, slots=True)
class Signature:
    """An HMAC digest and the name of its hash algorithm."""

    algorithm: str
    digest: bytes

    @classmethod
    def parse(cls, text: str) -> Signature | None:
        """Parses a signature. Returns None if the text is not a valid signature."""
        if len(text) > _TEXT_MAX or not text.isascii():
            return None
        algorithm, colon, encoded = text.partition(":")
        try:
            if colon:
                digest = base64.b64decode(encoded.rstrip("=").translate(_STANDARD), validate=True, padded=False)
            else:
                algorithm, digest = _BY_LENGTH.get(len(text), ""), binascii.unhexlify(text)
        except binascii.Error, ValueError:
            return None
        return cls(algorithm, digest) if DIGEST_BYTES.get(algorithm) == len(digest) else None

    @classmethod
    def of(cls, message: bytes, key: bytes, algorithm: str) -> Signature:
        """Signs a message. `algorithm` is a key of DIGEST_BYTES."""
        return cls(algorithm, hmac.digest(key, message, algorithm))

    @property
    def text(self) -> str:
        """The signature in hex digits, or in base64 for SHA-512, because not every cluster accepts 128 digits."""
        if self.algorithm == "sha512":
            return f"{self.algorithm}:{base64.urlsafe_b64encode(self.digest).decode()}"
        return self.digest.hex()

    def is_of(self, messages: Iterable[bytes], keys: Iterable[bytes]) -> bool:
        """Returns whether any key signed any message. All pairs are tried, so timing leaks nothing (CVE-2014-0006)."""
        keys = list(keys)
        found = [
            hmac.compare_digest(hmac.digest(key, message, self.algorithm), self.digest)
            for message in messages
            for key in keys
        ]
        return any(found)


def allowed_digests(wanted: Collection[str]) -> dict[str, list[str]]:
    """Returns the entries that /info publishes for a filter's allowed_digests."""
    return {
        "allowed_digests": sorted(wanted),
        "deprecated_digests": sorted(DEPRECATED & set(wanted)),
    }
