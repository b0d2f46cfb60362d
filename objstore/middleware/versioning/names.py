"""Names of versions. Pure. See doc/formats/objects.md.

    container c          its versions are in  \\0versions\\0c
    object o, written t  \\0o\\0<t inverted>     so that the newest sorts first
    legacy, object o     001o/<t>               three hex digits: the length of the name in bytes

The id that clients see is t, as `1795232479.96376`, or `null` for an object that is no version.
"""

from __future__ import annotations

import re

from objstore.core.errors import BadRequest
from objstore.core.names import RESERVED, quoted
from objstore.core.operation import NULL_VERSION_MARK
from objstore.core.timestamp import InvalidTimestamp, Timestamp

VERSION_ID = "X-Object-Version-Id"
NULL = "null"
DELETED_TYPE = "application/x-deleted"
DELETED_PARAMETER = ";swift_versions_deleted=1"
NULL_MARK = NULL_VERSION_MARK
"""Of a version whose id is `null` to S3: written while no versions were kept, and replaced or deleted by S3 since."""
NULL_PARAMETER = "null_version"
"""The same in the etag column of its row."""
is_plain_time = re.compile(r"[0-9]{10}\.[0-9]{5}").fullmatch
_QUOTED = quoted(RESERVED)
_INVERSION = str.maketrans("0123456789", "9876543210")
"""Of a time without an offset: it is taken from 9999999999.99999."""
AFTER_IDS = ":"
"""Sorts behind every inverted timestamp."""


def versions_container(container: str) -> str:
    return f"{RESERVED}versions{RESERVED}{container}"


def version_name(obj: str, at: Timestamp) -> str:
    return f"{RESERVED}{obj}{RESERVED}{at.inverted().internal}"


def quoted_versions(container: str, obj: str) -> str:
    """What stands in the path of a version, percent-encoded, between its account and its inverted time."""
    return f"/{_QUOTED}versions{_QUOTED}{quoted(container)}/{_QUOTED}{quoted(obj)}{_QUOTED}"


def following(at: Timestamp) -> Timestamp:
    """The time of what is written because of a write at this time: after it, and before any other write."""
    return Timestamp(at.ticks, at.offset + 1)


def parse_version_name(name: str) -> tuple[str, str] | None:
    """(object, version id) of an object in a versions container; None for anything else."""
    if not name.startswith(RESERVED):
        return None
    obj, separator, inverted = name[1:].rpartition(RESERVED)
    if not separator:
        return None
    if is_plain_time(inverted):
        return obj, inverted_id(inverted)  # Listings ask this for each row.
    try:
        return obj, Timestamp.parse(inverted).inverted().normal
    except InvalidTimestamp:
        return None


def inverted_id(text: str) -> str:
    """The id of a version whose name ends with this plain time, and the other way round."""
    return text.translate(_INVERSION)


def parse_id(text: str) -> Timestamp | None:
    """The time in a version id; None for `null`. Raises BadRequest."""
    if text == NULL:
        return None
    try:
        if not text.isascii() or len(text) > 40 or text[:1] not in "0123456789":
            raise InvalidTimestamp(text)
        return Timestamp.parse(text)
    except InvalidTimestamp:
        raise BadRequest(f"Invalid version parameter: {text[:80]!r}") from None


def is_deleted(content_type: str) -> bool:
    """Whether an object of this type is a delete marker."""
    return content_type.replace(" ", "").startswith(DELETED_TYPE + DELETED_PARAMETER)


def legacy_prefix(obj: str) -> str:
    return f"{len(obj.encode('utf-8', 'surrogateescape')):03x}{obj}/"


def with_id(path: str, version_id: str) -> str:
    """A path (text) as it is shown with the version it leads to."""
    return f"{quoted(path)}?version-id={version_id}"
