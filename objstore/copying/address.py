"""The address and the credentials of a target."""

from __future__ import annotations

from dataclasses import dataclass, field

from objstore.http.client.service_url import parse_url

S3, SWIFT = APIS = ("s3", "swift")


@dataclass(frozen=True, slots=True)
class BucketAddress:
    """A bucket in another store.

    url: The endpoint of the S3 API, or the authentication URL of the Swift API. A URL that ends in /v3 is Keystone's.
    user, secret: An S3 key pair, or a Swift user with its key. A user of Keystone is PROJECT:USER.
    authorities: The certificates to trust, in PEM format, or '' for those of the system.
    """

    url: str
    bucket: str
    user: str
    secret: str = field(repr=False)
    api: str = S3
    region: str = ""
    authorities: str = field(default="", repr=False)

    def check(self) -> None:
        """Raises ValueError if the address cannot be used. The message never repeats the URL or the secret."""
        if self.api not in APIS:
            raise ValueError(f"the API must be {' or '.join(APIS)}")
        url = parse_url(self.url)
        if "?" in url.target or (self.api == S3 and url.target != "/"):
            raise ValueError("the URL must have no query, and an S3 endpoint must have no path")
        if self.authorities and url.scheme != "https":
            raise ValueError("a CA certificate applies only to TLS; use https://")
        if self.bucket in ("", ".", "..") or "/" in self.bucket:
            raise ValueError("expected the name of a bucket, without a slash")
        if not (self.user and self.secret and f"{self.bucket}{self.user}{self.secret}{self.region}".isprintable()):
            raise ValueError("a user and a secret are required, and each value must be one line of printable text")
