"""The checksums that clients send with a body besides Content-MD5. SIZES lists the algorithms.

A checksum is sent in base64, in a header such as x-amz-checksum-crc32 or in a trailer. It is stored as one item of the
object's system metadata: `crc32c=yZRlqg==; type=FULL_OBJECT`. A FULL_OBJECT checksum covers the object's bytes. A
COMPOSITE checksum covers the checksums of the parts, and ends in `-` and the number of parts.
"""

from base64 import b64decode, b64encode
from binascii import Error as NotBase64
from collections.abc import Mapping, MutableMapping
from typing import Any

from objstore.core.body_checksum import FULL_OBJECT, HEADER, SIZES, Checksum
from objstore.core.http.headers import BODY_CHECKSUM, environ_key, header_name
from objstore.core.memo import by_name
from objstore.proxy.s3.protocol.errors import S3Error

STORED_KEY = environ_key(BODY_CHECKSUM)
COMPOSITE = "COMPOSITE"
NOT_CHOSEN = "; by=store"
"""The suffix of a stored checksum that the client did not request."""
DEFAULT = "crc64nvme"
"""The algorithm for an object whose client names none."""
_HEADERS = {name: environ_key(HEADER + name) for name in SIZES}
_KEY_PREFIX = environ_key(HEADER)
_KNOWN_KEYS = frozenset(environ_key(HEADER + name) for name in (*SIZES, "algorithm", "mode", "type"))
_ALGORITHM, _SDK_ALGORITHM = "HTTP_X_AMZ_CHECKSUM_ALGORITHM", "HTTP_X_AMZ_SDK_CHECKSUM_ALGORITHM"
_PLACEHOLDER = {"x-amz-sdk-checksum-algorithm": "CRC32", "x-amz-checksum-crc32": "AAAAAA=="}


def requested_algorithm(environ: Mapping[str, Any]) -> str:
    """Returns the algorithm that a PutObject or CopyObject asks the store to compute, or ''. Raises S3Error."""
    if environ.get("HTTP_X_AMZ_CHECKSUM_TYPE", FULL_OBJECT).upper() != FULL_OBJECT:
        raise S3Error("InvalidRequest", f"Only a multipart upload can have another checksum type than {FULL_OBJECT}.")
    algorithm: str = environ.get(_ALGORITHM, "").lower()
    return algorithm


def declared(environ: Mapping[str, Any], *, has_trailer: bool) -> tuple[Checksum | None, str | None]:
    """Returns the checksum in a request's headers and the algorithm of its trailing checksum. At most one is set.

    has_trailer: Whether x-amz-content-sha256 selects a framing with trailers.

    Raises S3Error if the request declares a checksum that could not be verified.
    """
    checksum, trailing = header_checksum(environ), trailer_algorithm(environ)
    if trailing is not None and not has_trailer:
        raise S3Error("InvalidRequest", "x-amz-trailer requires an x-amz-content-sha256 that ends in -TRAILER.")
    if trailing is not None and checksum is not None:
        raise S3Error("InvalidRequest", "Send the checksum in a header or in a trailer, not in both.")
    sent = checksum.algorithm if checksum is not None else trailing
    for key in (_SDK_ALGORITHM, _ALGORITHM):
        named = environ.get(key, "").lower()
        if named and sent not in (None, named):
            message = f"{header_name(key)} is {named.upper()}, but the checksum is a {str(sent).upper()}."
            raise S3Error("BadDigest", message)
    if sent is None and environ.get(_SDK_ALGORITHM):
        raise S3Error("InvalidRequest", "x-amz-sdk-checksum-algorithm requires a checksum in a header or trailer.")
    return checksum, trailing


def check_names(environ: Mapping[str, Any]) -> None:
    """Raises S3Error if a header names an unknown checksum algorithm."""
    names = [header_name(key).removeprefix(HEADER) for key in filter(_is_unknown_checksum, environ)]
    names += [environ[key].lower() for key in (_SDK_ALGORITHM, _ALGORITHM) if environ.get(key)]
    for name in names:
        if name not in SIZES:
            message = f"The checksum algorithm {name[:80].upper()!r} is not one of {', '.join(SIZES).upper()}."
            raise S3Error("InvalidRequest", message)


@by_name
def _is_unknown_checksum(key: str) -> bool:
    return key.startswith(_KEY_PREFIX) and key not in _KNOWN_KEYS


def drop_placeholder(environ: MutableMapping[str, Any], query: Mapping[str, str]) -> None:
    """Removes the checksum that the JavaScript SDK puts into a presigned upload URL by default.

    The SDK has no body when it signs, so it signs the CRC32 of zero bytes. Verifying that value would refuse every
    upload to such a URL. Any other checksum in a URL is verified.
    """
    if _PLACEHOLDER.items() <= query.items():
        for name, value in _PLACEHOLDER.items():
            if environ.get(environ_key(name)) == value:
                del environ[environ_key(name)]


def in_trailers(trailers: Mapping[str, str], algorithm: str | None) -> Checksum | None:
    """Returns the checksum in the trailers of a body.

    algorithm: The algorithm that x-amz-trailer announced, if any.

    Raises S3Error if that checksum is missing or malformed, or if the trailers have a different one.
    """
    expected = None if algorithm is None else HEADER + algorithm
    for name in trailers:
        if name.startswith(HEADER) and name != expected:
            raise S3Error("InvalidRequest", f"The trailer {name[:80]!r} was not announced in x-amz-trailer.")
    if algorithm is None:
        return None
    value = trailers.get(HEADER + algorithm, "")
    check_value(algorithm, value)
    return Checksum(algorithm, value)


def header_checksum(environ: Mapping[str, Any]) -> Checksum | None:
    """Returns the checksum in a request's headers. Raises S3Error if it is malformed or there are several."""
    found = [Checksum(name, environ[key]) for name, key in _HEADERS.items() if key in environ]
    if not found:
        return None
    if len(found) > 1:
        raise S3Error("InvalidRequest", "A request can have only one checksum header.")
    check_value(found[0].algorithm, found[0].value)
    return found[0]


def trailer_algorithm(environ: Mapping[str, Any]) -> str | None:
    """Returns the algorithm of the checksum that x-amz-trailer announces. Raises S3Error."""
    trailer: str = environ.get("HTTP_X_AMZ_TRAILER", "").strip().lower()
    if not trailer:
        return None
    algorithm = trailer.removeprefix(HEADER)
    if algorithm == trailer or algorithm not in SIZES:
        raise S3Error("InvalidRequest", f"x-amz-trailer names {trailer[:80]!r}, which is not a supported checksum.")
    return algorithm


def check_value(algorithm: str, value: str) -> None:
    """Raises S3Error unless the value is base64 and has the algorithm's digest size."""
    try:
        size = len(b64decode(value, validate=True))
    except NotBase64, ValueError:
        size = -1
    if size != SIZES[algorithm]:
        raise S3Error("BadDigest", f"{value[:80]!r} is not a base64-encoded {algorithm.upper()} checksum.")


def is_client_requested(stored: str) -> bool:
    """Returns whether the stored text holds a checksum that a client requested."""
    return stored != "" and not stored.endswith(NOT_CHOSEN)


def text(digest: bytes) -> str:
    return b64encode(digest).decode()


def md5_of_header(environ: Mapping[str, Any]) -> str | None:
    """Returns Content-MD5 in hex, like an ETag, or None if the header is absent. Raises S3Error."""
    value = environ.get("HTTP_CONTENT_MD5")
    if value is None:
        return None
    try:
        digest = b64decode(value, validate=True)
    except NotBase64, ValueError:
        digest = b""
    if len(digest) != 16:
        raise S3Error("InvalidDigest")
    return digest.hex()
