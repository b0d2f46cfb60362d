"""Finds the payload's hash of a request that signs it without sending x-amz-content-sha256, as curl 7.88 does.

The signature can be verified only with that hash, and no operation runs before. The body is therefore read first. Its
sender is still unknown then, so the memory for such bodies is bounded.
"""

import hashlib

from objstore.http.wsgi.environ import Environ
from objstore.http.wsgi.subrequest import BytesInput
from objstore.proxy.s3.auth.payload import EMPTY_SHA256, UNSIGNED
from objstore.proxy.s3.protocol.errors import S3Error

BODY_BYTES_MAX = 16 << 20
HELD_BYTES_MAX = 4 * BODY_BYTES_MAX
"""The most that one process holds for all requests whose bodies are still arriving."""
ADVICE = f"Send x-amz-content-sha256, with the SHA-256 of the body or with {UNSIGNED}."
_PIECE_BYTES = 1 << 18


class UnverifiedBodies:
    def __init__(self) -> None:
        self._held_bytes = 0

    def sha256(self, environ: Environ) -> str:
        """Returns the SHA-256 of a request's body, which the operation can then read again. Raises S3Error."""
        length = environ.get("CONTENT_LENGTH") or "0"
        if length == "0" and "HTTP_TRANSFER_ENCODING" not in environ:
            return EMPTY_SHA256
        _check_size(int(length))
        source, body, digest = environ["wsgi.input"], bytearray(), hashlib.sha256()
        try:
            while piece := source.read(_PIECE_BYTES):
                body += piece
                self._held_bytes += len(piece)
                _check_size(len(body))
                if self._held_bytes > HELD_BYTES_MAX:
                    raise S3Error("SlowDown", f"Too many bodies are waiting for their verification. {ADVICE}")
                digest.update(piece)
        finally:
            self._held_bytes -= len(body)
        environ["wsgi.input"] = BytesInput(bytes(body))
        return digest.hexdigest()


def _check_size(size_bytes: int) -> None:
    if size_bytes > BODY_BYTES_MAX:
        raise S3Error("InvalidRequest", f"The body is larger than {BODY_BYTES_MAX >> 20} MiB. {ADVICE}")
