r"""Pure functions for the ids and the names of versions. core/entries.py has the names of entries.

    in an archive, object o     001o/<t>            the three hex digits are the length of the name in bytes
    before the upgrade          \0o\0<t inverted>   in the hidden container \0versions\0c, where kept keys still are

The version id that clients see is t, such as `1795232479.96376`, or `null` for an unversioned object.
"""

import re

from objstore.core.errors import BadRequest
from objstore.core.names import RESERVED, VERSIONS_PREFIX, quoted
from objstore.core.timestamp import InvalidTimestamp, Timestamp

VERSION_ID = "X-Object-Version-Id"
ID_TAKEN = "x-backend-objstore-id-taken"
"""Marks the proxy's 409 for a new version whose id another write has chosen too."""
NONCE = "x-object-sysmeta-objstore-nonce"
"""A random value on a new version. Without it, servers would take two requests with the same id and content for one
write, and the rollback of one request would remove the version of the other."""
PROMOTE = "promote"
"""The parameter with which the Swift API's deletion of a version makes the previous one current."""
NULL = "null"
DELETED_TYPE = "application/x-deleted"
DELETED_PARAMETER = ";swift_versions_deleted=1"
EXPIRED_PARAMETER = ";expired=1"
"""Ends the content type of a delete marker that a lifecycle rule has stored in a replicated bucket."""
CHOSEN_ID = "objstore.chosen_version_id"
"""The environ key of a list with the Timestamp of the version that a PUT creates. Its first reader adds it."""
LINK_TARGET = "x-object-sysmeta-symlink-target"
"""Stored on every symlink: the percent-encoded container/object."""
VERSION_LINK = "x-object-sysmeta-versions-symlink"
"""Marks the link to the current version of a kept key."""
NULL_MARK = "x-object-sysmeta-objstore-null-version"
"""Marks the old form of a version whose S3 id is `null`."""
NULL_PARAMETER = "null_version"
"""The same marker, as a parameter in the etag column of the version's row. Its value is NULL_WRITTEN's, or `true`."""
NULL_WRITTEN = "x-object-sysmeta-objstore-null-written"
"""The time at which a null version was written, if that differs from its timestamp."""
WRITTEN_PARAMETER = "written"
"""The same time, in the etag column of an object from before versioning that became a version before the upgrade."""
is_plain_time = re.compile(r"[0-9]{10}\.[0-9]{5}").fullmatch
_INVERSION = str.maketrans("0123456789", "9876543210")
"""Inverts a timestamp without an offset, which subtracts it from 9999999999.99999."""
AFTER_IDS = ":"
"""Sorts after every inverted timestamp."""
BACKDATE_MAX_S = 86400.0
"""The longest upload that a backdated tombstone cannot supersede."""


def versions_container(container: str) -> str:
    return VERSIONS_PREFIX + container


def version_name(obj: str, at: Timestamp) -> str:
    return f"{RESERVED}{obj}{RESERVED}{at.inverted().internal}"


def follow_up_timestamp(at: Timestamp) -> Timestamp:
    """Returns the timestamp for a follow-up to a write at `at`. It sorts after that write and before any other."""
    return Timestamp(at.ticks, at.offset + 1)


def may_be_follow_up(stamp: Timestamp) -> bool:
    """Returns whether a write may have a follow_up_timestamp().

    Such a write has the time of the previous change, so its age does not show that it has ended.
    """
    return stamp.offset in (1, 2)


def backdated_timestamp(earliest: Timestamp, now: Timestamp, most_s: float) -> Timestamp:
    """Returns the timestamp for a tombstone that supersedes an old write, but no upload that is in progress.

    An upload has the timestamp of its start. Tombstones are reclaimed by their timestamps, so one that is backdated by
    more than `most_s` could be gone before it has reached a replica that is down.
    """
    return max(earliest, Timestamp.from_seconds(max(now.seconds - most_s, 0)))


def parse_version_name(name: str) -> tuple[str, str] | None:
    """Parses a name in a versions container into (object, version id). Returns None for any other name."""
    if not name.startswith(RESERVED):
        return None
    obj, separator, inverted = name[1:].rpartition(RESERVED)
    if not separator:
        return None
    if is_plain_time(inverted):
        return obj, inverted_id(inverted)  # A fast path, because listings call this for each row.
    try:
        return obj, Timestamp.parse(inverted).inverted().normal
    except InvalidTimestamp:
        return None


def inverted_id(text: str) -> str:
    """Converts the inverted timestamp in a version's name to its id, or the reverse. It must have no offset."""
    return text.translate(_INVERSION)


def parse_id(text: str) -> Timestamp | None:
    """Returns the timestamp in a version id, or None for `null`. Raises BadRequest."""
    if text == NULL:
        return None
    try:
        if not text.isascii() or len(text) > 40 or text[:1] not in "0123456789":
            raise InvalidTimestamp(text)
        return Timestamp.parse(text)
    except InvalidTimestamp:
        raise BadRequest(f"Invalid version parameter: {text[:80]!r}") from None


def is_deleted(content_type: str) -> bool:
    """Returns whether an object with this content type is a delete marker."""
    return content_type.replace(" ", "").startswith(DELETED_TYPE + DELETED_PARAMETER)


def legacy_prefix(obj: str) -> str:
    return f"{len(obj.encode('utf-8', 'surrogateescape')):03x}{obj}/"


def with_id(path: str, version_id: str) -> str:
    """Returns the quoted form of a text path, with a version-id parameter."""
    return f"{quoted(path)}?version-id={version_id}"
