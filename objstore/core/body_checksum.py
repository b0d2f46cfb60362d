"""The S3 checksum of an object or a part, and its stored form (proxy/s3/protocol/checksums.py). Pure."""

from collections.abc import Mapping
from dataclasses import dataclass

from objstore.core.http.headers import BODY_CHECKSUM
from objstore.core.row_etag import split

HEADER = "x-amz-checksum-"
FULL_OBJECT = "FULL_OBJECT"
SIZES = {
    "crc32": 4, "crc32c": 4, "crc64nvme": 8, "md5": 16, "sha1": 20, "sha256": 32, "sha512": 64, "xxhash3": 8,
    "xxhash64": 8, "xxhash128": 16,
}  # fmt: skip
"""The digest size of each algorithm, in bytes."""


@dataclass(frozen=True, slots=True)
class Checksum:
    """A checksum. The value is in base64; that of a composite checksum ends in `-` and the number of parts."""

    algorithm: str
    value: str
    type: str = FULL_OBJECT

    @property
    def stored(self) -> str:
        return f"{self.algorithm}={self.value}; type={self.type}"

    @property
    def headers(self) -> dict[str, str]:
        """The response headers that report this checksum."""
        return {HEADER + self.algorithm: self.value, f"{HEADER}type": self.type}

    @property
    def element(self) -> str:
        """The name of this checksum's XML element."""
        return f"Checksum{self.algorithm.upper()}"

    @classmethod
    def load(cls, text: str) -> Checksum | None:
        """Parses a checksum from an object's system metadata. Returns None if the text holds none."""
        first, parameters = split(text)
        algorithm, _, value = first.partition("=")
        return cls(algorithm, value, parameters.get("type", FULL_OBJECT)) if algorithm in SIZES and value else None

    @classmethod
    def of_object(cls, headers: Mapping[str, str]) -> Checksum | None:
        """Returns the checksum of the content that a read returns, given its headers with lower-case names."""
        # A POST of the Swift API can turn an object into a manifest. The checksum then covers only its own body.
        return None if "x-object-manifest" in headers else cls.load(headers.get(BODY_CHECKSUM, ""))
