"""The headers with which a client replaces a setting only if it is still what the client has read. Pure.

Each has the digest of the value that was read, which is empty if the setting did not exist.
"""

import hashlib

IF_SETTING = "x-amz-objstore-if-sha256"
"""For a subresource of S3, whose value is the body of its GET."""
IF_ACLS = {"x-container-read": "x-objstore-if-read-sha256", "x-container-write": "x-objstore-if-write-sha256"}
"""For each ACL of a container in the Swift API."""
CHANGED = "Another request has changed this setting since it was read. Try again."


def digest_of(value: bytes | str | None) -> str:
    data = value.encode("utf-8", "surrogateescape") if isinstance(value, str) else value
    return hashlib.sha256(data or b"").hexdigest()
