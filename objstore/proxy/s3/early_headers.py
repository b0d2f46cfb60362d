"""The headers of a write whose response may have to begin before the write has ended (heartbeat.py).

They are predicted from what the operation is about to store. The id of the new version is the one that the object layer
has chosen. If that has not got so far, the id is chosen here, and the object layer uses it.
"""

from collections.abc import Mapping

from objstore.core.encryption import ENCRYPTION, ENCRYPTS_ALL, SSE_S3, default_encryption
from objstore.core.imported_ids import shown_in
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import CHOSEN_ID
from objstore.proxy.adapter.store import proposed_id
from objstore.proxy.authz.original_time import ORIGINAL_TIME_KEY
from objstore.proxy.s3 import encryption
from objstore.proxy.s3.call import VERSION_ID, S3Call
from objstore.proxy.s3.expiration import expiration_of_read
from objstore.proxy.s3.heartbeat import announce
from objstore.runtime.clock import DatingClock, SystemClock


def announce_object(
    call: S3Call, stored: Mapping[str, str], size: int | None, source: Mapping[str, str] | None = None
) -> None:
    """Announces the headers of a response to the write of an object.

    stored: The future object's encryption and tags, under the lower-case names of their headers.
    size: Its size, or None while that is unknown. A lifecycle rule may depend on it.
    source: The headers of the source, for a copy.
    """
    chosen: list[Timestamp] = call.environ.setdefault(CHOSEN_ID, [])

    def headers() -> dict[str, str]:
        info, found = call.bucket_info, _common_headers(call, stored, source)
        at = proposed_id(call.environ, DatingClock(SystemClock()))
        if info.keeps_versions and not info.has_legacy_versions and (chosen or ORIGINAL_TIME_KEY not in call.environ):
            chosen[:] = [at]
            found["x-amz-version-id"] = at.normal
        if size is not None:
            found |= expiration_of_read(call, {**stored, "x-timestamp": at.normal, "content-length": str(size)})
        return found

    announce(call.environ, headers)


def announce_part(call: S3Call, upload: Mapping[str, str], source: Mapping[str, str]) -> None:
    """Announces the headers of a response to UploadPartCopy, given those of the upload's record and of the source."""
    announce(call.environ, lambda: _common_headers(call, upload, source))


def _common_headers(call: S3Call, stored: Mapping[str, str], source: Mapping[str, str] | None) -> dict[str, str]:
    """Returns the headers that objects and parts have in common."""
    if source is None:
        return encryption.response_headers(call, stored)
    found = encryption.response_headers(call, {ENCRYPTION: stored.get(ENCRYPTION) or _implied_encryption(call)})
    if VERSION_ID in source:
        found["x-amz-copy-source-version-id"] = shown_in(source)
    return found


def _implied_encryption(call: S3Call) -> str:
    """Returns the encryption of a copy that states none. A bucket's default does not apply to a part."""
    default = None if "uploadId" in call.query else default_encryption(call.known_sysmeta)
    if default is not None:
        return default.dump()
    response = call.subrequest("HEAD", is_authorized=True)
    response.discard()
    return SSE_S3 if ENCRYPTS_ALL in response.headers else ""
