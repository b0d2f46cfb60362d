"""Which bucket and which key a segment of a Swift large object belongs to, as far as its name tells. Pure.

Swift's clients store the segments of the bucket NAME in the container NAME_segments:

    KEY/objstore/VERSION/NUMBER                   objstore; KEY is its SHA-256 if the name would be too long
    KEY/slo/MTIME/SIZE/SEGMENT SIZE/NUMBER        python-swiftclient, for a static large object
    KEY/MTIME/SIZE/SEGMENT SIZE/NUMBER            python-swiftclient, for a dynamic one

Other clients usually append numbers to the key, but any name is valid.
"""

import hashlib
import re

SUFFIX = "_segments"
HAS_FOREIGN_SEGMENTS = "objstore-foreign-segments"
"""The system metadata of a bucket that has had a manifest whose segments are not named after its key."""
HAS_MANIFESTS = "objstore-manifests"
"""The system metadata of a bucket that has had a manifest of the Swift API."""
PROTECTING = "objstore-protecting-"
"""Begins the name of the system metadata of a request that is about to give a bucket a trash or snapshots. The value is
the Unix time when that is given up."""
MARKS_SEGMENTS = "objstore-marks-segments"
"""The system metadata of a bucket that release 0.7 or later has created, so that it lacks no mark of a manifest."""
_NAME_CHARACTERS = 256
_conventional = re.compile(
    r"(.+?)/(?:objstore/[^/]+|(?:slo/[0-9.]+|[0-9]+\.[0-9]+)/[0-9]+/[0-9]+)/[0-9]{8}", re.DOTALL
).fullmatch
_dynamic_prefix = re.compile(r".+/[0-9]+\.[0-9]+/([0-9]{1,19})/[0-9]+/", re.DOTALL).fullmatch
_is_digest = re.compile("[0-9a-f]{64}").fullmatch
_has_digit = re.compile("[0-9]").search


def segments_container(bucket: str) -> str:
    """Returns the container of a bucket's segments. objstore's clients shorten a name that would be too long."""
    return bucket[: _NAME_CHARACTERS - len(SUFFIX)] + SUFFIX


def bucket_of(container: str) -> str | None:
    """Returns the bucket whose segments a container holds, or None."""
    return container.removesuffix(SUFFIX) if container.endswith(SUFFIX) and container != SUFFIX else None


def stated_key(segment: str) -> str | None:
    """Returns the key of a segment whose name follows one of the conventions, or None."""
    found = _conventional(segment)
    return None if found is None or _is_digest(found[1]) else found[1]


def stated_size(prefix: str) -> int | None:
    """Returns the size of a dynamic large object whose prefix follows python-swiftclient's convention, or None."""
    found = _dynamic_prefix(prefix)
    return None if found is None else int(found[1])


def possible_keys(segment: str) -> list[str]:
    """Returns the stated key, or else the name and what remains of it without each trailing number."""
    if (stated := _conventional(segment)) is not None:
        return [stated[1]]  # A key can look like a digest.
    found = [segment]
    while (parts := found[-1].rpartition("/"))[0] and _has_digit(parts[2]):
        found.append(parts[0])
    return found


def keys_before(name: str) -> list[str]:
    """Returns what precedes each slash of a name."""
    return [name[:at] for at, character in enumerate(name) if at and character == "/"]


def is_named_after(segment: str, key: str) -> bool:
    digest = hashlib.sha256(key.encode("utf-8", "surrogateescape")).hexdigest()
    return key in possible_keys(segment) or segment.startswith((f"{digest}/objstore/", f"objstore/{digest}/"))
