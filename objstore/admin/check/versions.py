"""All that the check knows about how versions are stored. Pure. See doc/formats/objects.md.

Paths have the form account/container/object.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple
from urllib.parse import unquote

from objstore.core.entries import (
    BODY_OF,
    HAS_ENTRIES,
    entry_id,
    entry_name,
    is_shown,
    key_of,
    listed_type,
    may_have_entries,
    names_entry,
    null_position,
    whole_key,
)
from objstore.core.names import RESERVED, VERSIONS_PREFIX
from objstore.core.snapshots import ABSENT, UNDECIDED, is_plain_state, plain_state
from objstore.core.timestamp import Timestamp
from objstore.core.version_names import (
    LINK_TARGET,
    NULL_WRITTEN,
    VERSION_LINK,
    legacy_prefix,
    parse_version_name,
    version_name,
    versions_container,
)
from objstore.proxy.object_layer.legacy import container_named

HEADERS = (LINK_TARGET, VERSION_LINK, NULL_WRITTEN, BODY_OF)


class VersionOfKey(NamedTuple):
    bucket: str
    key: str
    version_id: str


class EntryRank(NamedTuple):
    """The place of an entry among those of its key (core/entries.py). The one with the greatest `rank` is the latest.

    key: The path of the key.
    is_shown: Whether it is the key's object while it is the latest.
    """

    key: str
    position: str
    rank: int
    is_shown: bool


def entry_rank(path: str, headers: Mapping[str, str], timestamp: str, sysmeta: Mapping[str, str]) -> EntryRank | None:
    """Returns None for an object that is not an entry. `sysmeta` is that of its bucket. Raises ValueError."""
    account, container, name = path.split("/", 2)
    version_id = entry_id(name)
    if not may_have_entries(account, container) or (version_id is None and HAS_ENTRIES not in sysmeta):
        return None
    at = null_position(Timestamp.parse(timestamp)) if version_id is None else Timestamp.parse(version_id)
    is_visible = is_shown(listed_type(headers.get("content-type", ""), headers))
    return EntryRank(f"{account}/{container}/{key_of(name)}", at.normal, 2 * at.ticks + bool(version_id), is_visible)


def means_current_entry(path: str, sysmeta: Mapping[str, str]) -> bool:
    """Returns whether a reference to a path leads to the current entry of a key."""
    account, container, name = path.split("/", 2)
    return HAS_ENTRIES in sysmeta and may_have_entries(account, container) and not names_entry(name)


def bucket_of_container(container: str) -> str | None:
    """Returns the bucket whose versions a container holds, or None for any other container."""
    return container.removeprefix(VERSIONS_PREFIX) if container.startswith(VERSIONS_PREFIX) else None


def version_at(container: str, name: str) -> VersionOfKey | None:
    """Returns the version that is stored under a name, or None for any other object."""
    if RESERVED not in container:
        version_id = entry_id(name)
        return None if version_id is None else VersionOfKey(container, key_of(name), version_id)
    bucket = bucket_of_container(container)
    parsed = None if bucket is None else parse_version_name(name)
    return None if bucket is None or parsed is None else VersionOfKey(bucket, *parsed)


def version_path(account: str, bucket: str, key: str, version_id: str) -> str:
    """Raises InvalidTimestamp."""
    return f"{account}/{versions_container(bucket)}/{version_name(key, Timestamp.parse(version_id))}"


def needed_versions(path: str, headers: Mapping[str, str]) -> Iterator[str]:
    """Yields the version that a link makes current, or whose body a version shares. Raises ValueError."""
    account, container, name = path.split("/", 2)
    if VERSION_LINK in headers and LINK_TARGET in headers:
        target = unquote(headers[LINK_TARGET].encode("latin-1").decode())
        if bucket_of_container(target.partition("/")[0]) == container:
            yield f"{account}/{target}"
    if BODY_OF in headers and (version := version_at(container, name)) is not None:
        if version.bucket == container:
            yield f"{account}/{container}/{entry_name(version.key, Timestamp.parse(headers[BODY_OF]))}"
        else:
            yield version_path(account, version.bucket, version.key, headers[BODY_OF])


def alias_of(path: str, headers: Mapping[str, str], timestamp: str) -> str | None:
    """Returns the path by which a snapshot's pin names an object that was written without versioning.

    That is the path of a version whose id is the time of the PUT. The object is still under its key, or it has become a
    version, whose id is the time of its last POST. Every entry has such an alias too. Raises ValueError.
    """
    account, container, name = path.split("/", 2)
    if (version := version_at(container, name)) is not None:
        written = version.version_id if version.bucket == container else headers.get(NULL_WRITTEN)
        return version_path(account, version.bucket, version.key, written) if written else None
    is_plain = VERSION_LINK not in headers and RESERVED not in container
    written = headers.get(NULL_WRITTEN) or Timestamp.parse(timestamp).normal
    return version_path(account, container, name, written) if is_plain else None


def pinned_version(account: str, bucket: str, key: str, state: str) -> str | None:
    """Returns the path or the alias of the version in a pin's state, if it has one. Raises ValueError."""
    if state in (ABSENT, UNDECIDED):
        return None
    return version_path(account, bucket, key, state.removeprefix(plain_state("")) if is_plain_state(state) else state)


def version_listings(account: str, bucket: str, key: str, sysmeta: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yields each container that may have versions of a key, and the prefix of their names."""
    yield f"{account}/{bucket}", whole_key(key)
    yield f"{account}/{versions_container(bucket)}", f"{RESERVED}{key}{RESERVED}"
    if archive := container_named(sysmeta.get("versions-location", "")):
        yield f"{account}/{archive}", legacy_prefix(key)
