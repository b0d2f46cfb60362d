"""The choice of checksum for a multipart object, and its computation from the parts. The module is pure.

When a client creates an upload, it chooses an algorithm and whether the checksum covers the whole object or the
checksums of the parts. As in AWS, the default is the CRC64NVME of the whole object.

Source: docs.aws.amazon.com/AmazonS3/latest/userguide/checking-object-integrity-upload.html.
"""

from base64 import b64decode
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from objstore.core.body_checksum import FULL_OBJECT, SIZES, Checksum
from objstore.core.row_etag import split
from objstore.proxy.s3.protocol import checksums
from objstore.proxy.s3.protocol.checksums import COMPOSITE
from objstore.proxy.s3.protocol.errors import S3Error
from objstore.runtime.checksum import combined, hasher

_TYPES: dict[str, tuple[str, ...]] = {
    "crc32": (COMPOSITE, FULL_OBJECT),
    "crc32c": (COMPOSITE, FULL_OBJECT),
    "crc64nvme": (FULL_OBJECT,),
}
_TYPES |= {name: (COMPOSITE,) for name in SIZES if name not in _TYPES}
"""The checksum types that each algorithm supports. The first is the default. Only CRCs can be combined."""


@dataclass(frozen=True, slots=True)
class ChecksumKind:
    """A checksum algorithm and type. is_chosen is true if the client requested them."""

    algorithm: str = checksums.DEFAULT
    type: str = FULL_OBJECT
    is_chosen: bool = False

    @classmethod
    def of_request(cls, environ: Mapping[str, Any]) -> ChecksumKind:
        """Returns the kind that a CreateMultipartUpload request specifies. Raises S3Error."""
        named: str = environ.get("HTTP_X_AMZ_CHECKSUM_ALGORITHM", "")
        type_: str = environ.get("HTTP_X_AMZ_CHECKSUM_TYPE", "").upper()
        if not named:
            if type_:
                raise S3Error("InvalidRequest", "x-amz-checksum-type requires x-amz-checksum-algorithm.")
            return cls()
        algorithm = named.lower()
        if algorithm not in _TYPES:
            raise S3Error("InvalidRequest", f"x-amz-checksum-algorithm must be one of {', '.join(_TYPES).upper()}.")
        possible = _TYPES[algorithm]
        if type_ and type_ not in possible:
            raise S3Error("InvalidRequest", f"{algorithm.upper()} does not support the checksum type {type_[:20]}.")
        return cls(algorithm, type_ or possible[0], is_chosen=True)

    @property
    def stored(self) -> str:
        """The text that is stored with the upload."""
        return f"{self.algorithm}; type={self.type}; chosen={'yes' if self.is_chosen else 'no'}"

    @classmethod
    def load(cls, text: str) -> ChecksumKind | None:
        """Parses the stored text. Returns None for an upload of Swift's own S3 API, which has no checksum."""
        algorithm, parameters = split(text)
        if algorithm not in _TYPES:
            return None
        return cls(algorithm, parameters.get("type", FULL_OBJECT), is_chosen=parameters.get("chosen") == "yes")

    def of_parts(self, parts: Sequence[tuple[Checksum | None, int]]) -> Checksum | None:
        """Computes the object's checksum from each part's checksum and size. Returns None if a part lacks that
        checksum."""
        values = []
        for checksum, size in parts:
            if checksum is None or checksum.algorithm != self.algorithm:
                return None
            values.append((b64decode(checksum.value), size))
        if self.type == COMPOSITE:
            digest = hasher(self.algorithm)
            digest.update(b"".join([value for value, _ in values]))
            return Checksum(self.algorithm, f"{checksums.text(digest.digest())}-{len(values)}", COMPOSITE)
        total = 0
        for value, size in values:
            total = combined(self.algorithm, total, int.from_bytes(value, "big"), size)
        return Checksum(self.algorithm, checksums.text(total.to_bytes(SIZES[self.algorithm], "big")))
