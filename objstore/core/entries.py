r"""The names and the order of a key's entries in the native format of versions. Pure. See doc/formats/entries.md.

    key                    the null entry, which is the plain object
    key\0<id inverted>     a version or a delete marker; the newest sorts first
    key\0                  the key as a whole, for reads of its current entry and for its promises

These are the names of stored objects, and the first two also those of rows. The current entry is the one with the
greatest position. Only containers that clients can name have entries.
"""

from __future__ import annotations

from objstore.core.names import RESERVED, SYSTEM_ACCOUNT
from objstore.core.replicas import deletion_time
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import inverted_id, is_deleted, is_plain_time

HAS_ENTRIES = "objstore-entries"
"""The system metadata of a bucket that keeps its versions as entries."""
HIDDEN_PARAMETER = ";swift_versions_hidden=1"
"""Ends the content type of a version that does not become current, because it has expired or the Swift API has deleted
the key. Requests that name its id still find it."""


def entry_name(key: str, at: Timestamp) -> str:
    return f"{key}{RESERVED}{inverted_id(at.normal)}"


def whole_key(key: str) -> str:
    return key + RESERVED


def key_of(name: str) -> str:
    """Returns the key of an entry or of whole_key(). Any other name is its own key."""
    key, is_split, inverted = name.partition(RESERVED)
    return key if is_split and key and (not inverted or is_plain_time(inverted)) else name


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


def is_shown(content_type: str) -> bool:
    """Returns whether a key exists while its latest entry has this content type."""
    return "swift_versions_" not in content_type or not (is_deleted(content_type) or HIDDEN_PARAMETER in content_type)
