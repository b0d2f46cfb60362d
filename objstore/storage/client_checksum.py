"""The checksum that an S3 client supplied with a body, in the cases where it can verify one stored file. Pure.

The metadata holds it as `crc64nvme=<base64>; type=FULL_OBJECT` (doc/formats/objects.md). It is an independent
check next to the ETag and the server's CRC32C.

The checksum does not always describe the stored file. For a manifest it covers the segments, and for an encrypted body
it covers the plaintext. A fragment is only a part of what it covers. An empty object may be the marker of a completed
upload, and then has the checksum of that upload.
"""

from base64 import b64decode
from collections.abc import Mapping
from typing import NamedTuple

from objstore.core.http.headers import BODY_CHECKSUM
from objstore.core.row_etag import split
from objstore.core.wire.fragments import FRAGMENT_INDEX
from objstore.runtime.checksum import CRCS
from objstore.storage.engine import CONTENT_LENGTH, CRC_HEADER, ETAG

_HASHES = frozenset({"sha1", "sha256"})
_INDIRECT_BODY_HEADERS = (
    "x-static-large-object",
    "x-object-manifest",
    "x-object-sysmeta-crypto-body-meta",
    FRAGMENT_INDEX,
)


class ClientChecksum(NamedTuple):
    algorithm: str
    digest: bytes


def has_server_checksum(headers: Mapping[str, str]) -> bool:
    """Returns whether the metadata has an ETag or a CRC32C against which the body can be verified."""
    return bool(headers.get(ETAG) or headers.get(CRC_HEADER))


def client_checksum(headers: Mapping[str, str]) -> ClientChecksum | None:
    """Returns the checksum that the stored bytes must have, or None if there is none or it is not worth computing.

    A SHA hash takes half as long as the MD5, so it is returned only if the object has no server checksum.
    """
    stored = headers.get(BODY_CHECKSUM)
    if not stored or headers.get(CONTENT_LENGTH) == "0" or any(name in headers for name in _INDIRECT_BODY_HEADERS):
        return None
    first, parameters = split(stored)
    algorithm, _, value = first.partition("=")
    if parameters.get("type", "FULL_OBJECT") != "FULL_OBJECT":
        return None
    if algorithm not in CRCS and (has_server_checksum(headers) or algorithm not in _HASHES):
        return None
    try:
        return ClientChecksum(algorithm, b64decode(value, validate=True))
    except ValueError:
        return None  # An unreadable checksum is not evidence of corruption.
