"""Signs S3 requests as clients do by default, for tests and benchmarks that need no SDK."""

import base64
import time
import zlib

from tests.s3.signing import Signer, sha256


def signed_headers(signer: Signer, host: str, method: str, target: str, body: bytes = b"") -> dict[str, str]:
    """Returns signed headers with Host, the SHA-256 of the body and, for a non-empty body, its CRC32.

    CompleteMultipartUpload gets no CRC32, because there the header describes the object instead of the body.
    """
    headers = {"host": host}
    if body and not (method == "POST" and "uploadId=" in target):
        headers["x-amz-checksum-crc32"] = base64.b64encode(zlib.crc32(body).to_bytes(4, "big")).decode()
    return headers | signer.header(method, target, headers, sha256(body), time.time())
