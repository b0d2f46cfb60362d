"""Pure integrity checks of a stored object. Each returns the reason for quarantining the object, or None.

An object is corrupt only if it contradicts itself. Something that cannot be checked, such as a missing ETag or an
unknown header, is never a reason for quarantine. See doc/formats/objects.md.
"""

from collections.abc import Mapping

from objstore.runtime.checksum import crc_text, parse_crc
from objstore.storage.client_checksum import ClientChecksum, client_checksum
from objstore.storage.engine import CONTENT_LENGTH, CRC_HEADER, ETAG

_DELETE_AT = "x-delete-at"


def metadata_problem(
    headers: Mapping[str, str], size_bytes: int, *, hash_of_name: str, directory_hash: str
) -> str | None:
    """Checks the metadata. `headers` has lower-case names, and size_bytes is the size of the file."""
    if hash_of_name != directory_hash:
        return f"its name belongs in hash directory {hash_of_name}"
    stated = headers.get(CONTENT_LENGTH)
    if stated is None:
        return "its metadata has no length"
    if stated != str(size_bytes):
        return f"it holds {size_bytes} bytes, but its metadata says {stated}"
    delete_at = headers.get(_DELETE_AT)
    if delete_at is not None and not (delete_at.isascii() and delete_at.isdigit()):
        return f"its X-Delete-At {delete_at!r} is not a number"
    return None


def body_problem(headers: Mapping[str, str], *, md5_hex: str, crc32c: int) -> str | None:
    """Checks the MD5 and the CRC32C of the whole body against the metadata."""
    etag = headers.get(ETAG, "").strip('"').lower()
    if etag and etag != md5_hex:
        return f"its MD5 is {md5_hex}, but its ETag is {etag}"
    stated = parse_crc(headers.get(CRC_HEADER))
    if stated is not None and stated != crc32c:
        return f"its CRC32C is {crc_text(crc32c)}, but its metadata says {crc_text(stated)}"
    return None


def client_checksum_problem(headers: Mapping[str, str], found: ClientChecksum | None) -> str | None:
    """Checks the body against the checksum that its S3 client supplied.

    found: The body's actual checksum, computed with the algorithm of client_checksum(headers).
    """
    given = client_checksum(headers)
    if found is None or given is None or found == given:
        return None
    return f"its {given.algorithm.upper()} is {found.digest.hex()}, but its client supplied {given.digest.hex()}"
