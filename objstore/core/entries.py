r"""The names and the order of a key's entries. Pure. See doc/formats/entries.md.

    key                    the null entry, which is the plain object
    key\0<id inverted>     a version or a delete marker; the newest sorts first
    key\0                  the key as a whole, for reads of its current entry and for its promises

These are the names of stored objects, and the first two also those of rows. The current entry is the one with the
greatest position. Only containers that clients can name have entries.
"""

from collections.abc import Mapping

from objstore.core.names import RESERVED, SYSTEM_ACCOUNT
from objstore.core.replicas import deletion_time
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import NULL, inverted_id, is_deleted, is_plain_time

HAS_ENTRIES = "objstore-entries"
"""The system metadata of a bucket whose versioning is enabled or suspended."""
HAS_KEPT_KEYS = "objstore-kept-keys"
"""The system metadata of such a bucket while the upgrade has keys left to convert (proxy/adapter/kept_keys.py)."""
HAS_LINKS = "versions-container"
"""The system metadata of a bucket with versions whose conversion the upgrade has not begun."""
WAS_UPGRADED = "objstore-had-links"
"""The system metadata of a bucket whose versions were links before the upgrade."""
FORMER_ID = "x-object-sysmeta-objstore-former-id"
"""The id that the Swift API listed for a null entry before the upgrade, if that is not its position."""
HIDDEN = "x-object-transient-sysmeta-s3-hidden"
"""Marks a version that is not current even while it is the latest entry, because it has expired or the Swift API has
deleted the key. Requests that name its id still find it. The value is the time of that change, with five
decimals. Before release 0.7, and after the upgrade, it is the expiry time in seconds or "true"."""
HIDDEN_PARAMETER = ";swift_versions_hidden=1"
"""The same mark, at the end of the content type in the version's row. HIDDEN_SINCE and the time can follow it."""
HIDDEN_SINCE = ";since="
SHOWN_HIDDEN = "x-backend-objstore-hidden"
"""The same mark in the proxy's response, under a name that no copy takes over."""
HIDES_VERSIONS = "objstore-hidden-versions"
"""The system metadata of a bucket that has had such a version."""
LATEST_MARKER = "x-backend-objstore-latest-marker"
"""In the proxy's 404 for a key, the id of the delete marker that is its latest entry."""
BODY_OF = "x-object-sysmeta-objstore-body-of"
"""The id of the version whose body this one shares."""
SHARERS = "x-object-transient-sysmeta-s3-sharers"
"""The ids of the versions that may share this one's body, separated by spaces."""
SHOWN_SHARERS = "x-backend-objstore-sharers"
"""The same in the proxy's response."""
SHARES_BODIES = "objstore-shared-bodies"
"""The system metadata of a bucket that has had such a version."""


def entry_name(key: str, at: Timestamp) -> str:
    return f"{key}{RESERVED}{inverted_id(at.normal)}"


def whole_key(key: str) -> str:
    return key + RESERVED


def null_name(key: str) -> str:
    """Returns the name by which a request to the proxy means the null entry, and not the current one."""
    return f"{key}{RESERVED}{NULL}"


def stored_name(name: str) -> str:
    """Returns the name under which the object in a request to the proxy is stored."""
    return name[: -len(NULL) - 1] if name.endswith(RESERVED + NULL) and key_of(name) != name else name


def key_of(name: str) -> str:
    """Returns the key of entry_name(), null_name() or whole_key(). Any other name is its own key."""
    key, is_split, inverted = name.partition(RESERVED)
    return key if is_split and key and (inverted in ("", NULL) or is_plain_time(inverted)) else name


def names_entry(name: str) -> bool:
    """Returns whether the object in a request is one entry. A container's ACLs allow only requests for keys."""
    return RESERVED in name and name[0] != RESERVED


def entry_id(name: str) -> str | None:
    """Returns the id in the name of a version or a delete marker, or None for any other name."""
    key, _, inverted = name.partition(RESERVED)
    return inverted_id(inverted) if key and is_plain_time(inverted) else None


def may_have_entries(account: str, container: str) -> bool:
    """Returns False for the system's containers, whose names may contain those of entries."""
    return not (account.startswith(SYSTEM_ACCOUNT) or container.startswith(RESERVED))


def null_position(stored: Timestamp) -> Timestamp:
    """Returns the position of a null entry, given the timestamp of its body. An id at the same position is later.

    A replica from another cluster may have been stored later than it was written (core/replicas.py).
    """
    return deletion_time(stored)


def listed_type(content_type: str, headers: Mapping[str, str]) -> str:
    """Returns the content type for the row of an object with these stored headers."""
    if not (hidden := headers.get(HIDDEN)):
        return content_type
    return content_type + HIDDEN_PARAMETER + (HIDDEN_SINCE + hidden if is_plain_time(hidden) else "")


def is_shown(content_type: str) -> bool:
    """Returns whether a key exists while its latest entry has this content type."""
    return "swift_versions_" not in content_type or not (is_deleted(content_type) or HIDDEN_PARAMETER in content_type)
