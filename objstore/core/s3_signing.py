"""Computes signatures of AWS Signature Version 4, for the S3 API and for the S3 client. The module is pure."""

import hashlib
import hmac
from functools import lru_cache
from typing import NamedTuple

ALGORITHM = "AWS4-HMAC-SHA256"


class ClaimV4(NamedTuple):
    """The unverified signature fields of a request.

    stamp: The time of signing, as YYYYMMDDTHHMMSSZ.
    lifetime_s: The lifetime of a presigned URL. None for a signature in a header.
    service: The service in the credential scope.
    """

    key_id: str
    date: str
    region: str
    signed_headers: tuple[str, ...]
    signature: str
    stamp: str
    lifetime_s: int | None = None
    service: str = "s3"

    @property
    def scope(self) -> str:
        return f"{self.date}/{self.region}/{self.service}/aws4_request"


def string_to_sign(claim: ClaimV4, canonical: str) -> str:
    digest = hashlib.sha256(canonical.encode("latin-1")).hexdigest()
    return f"{ALGORITHM}\n{claim.stamp}\n{claim.scope}\n{digest}"


def signature(secret: str, claim: ClaimV4, text: str) -> str:
    mac = _keyed_mac(secret, claim.date, claim.region, claim.service).copy()
    mac.update(text.encode())
    return mac.hexdigest()


@lru_cache(maxsize=256)
def _keyed_mac(secret: str, date: str, region: str, service: str) -> hmac.HMAC:
    """Returns an HMAC that must only be copied, which costs less than setting up its key again."""
    return hmac.new(signing_key(secret, date, region, service), digestmod="sha256")


@lru_cache(maxsize=4096)
def signing_key(secret: str, date: str, region: str, service: str = "s3") -> bytes:
    """Derives the signing key, which is constant for a day, a region and a service."""
    key = f"AWS4{secret}".encode()
    for part in (date, region, service, "aws4_request"):
        key = hmac.digest(key, part.encode(), "sha256")
    return key
