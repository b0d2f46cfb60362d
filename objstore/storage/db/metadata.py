"""The metadata of accounts and containers: one JSON column that maps each header name to [value, timestamp].

Names are in title case, and values are decoded text. A removed item keeps the value '' until it is reclaimed, so that
the removal reaches every replica. For each name, the newer timestamp wins. See doc/formats/databases.md.
"""

import json
from collections.abc import Iterable, Iterator, Mapping

from objstore.core.errors import BadRequest
from objstore.core.limits import Limits
from objstore.core.timestamp import Timestamp

Metadata = dict[str, list[str]]

KEPT_AT_DELETE = frozenset(
    {"x-container-sysmeta-shard-root", "x-container-sysmeta-shard-quoted-root", "x-container-sysmeta-sharding"}
)
"""The metadata that survives a container's deletion, because a shard must still be able to find its root."""


def parse(text: str | None) -> Metadata:
    """Parses the column's text. '' and None mean no metadata. Raises ValueError for malformed text."""
    if not text:
        return {}
    found = json.loads(text)
    if not isinstance(found, dict):
        raise ValueError("metadata is not a JSON object")
    return {name: _entry(entry) for name, entry in found.items()}


def text_of(metadata: Metadata) -> str:
    return json.dumps(metadata)


def merged(current: Metadata, updates: Mapping[str, list[str]]) -> Metadata:
    """Returns `current` with every newer entry of `updates` applied."""
    result = dict(current)
    for name, (value, timestamp) in updates.items():
        if name not in result or _rank(value, timestamp) > _rank(*result[name]):
            result[name] = [value, timestamp]
    return result


def with_timestamp(items: Iterable[tuple[str, str]], timestamp: Timestamp) -> Metadata:
    """Returns the metadata updates of one request, all with its timestamp."""
    return {name: [value, timestamp.internal] for name, value in items}


def live(metadata: Metadata) -> Iterator[tuple[str, str]]:
    """Yields the (name, value) of each item that has not been removed."""
    for name, (value, _) in metadata.items():
        if value != "":
            yield name, value


def cleared_for_deletion(metadata: Metadata, timestamp: Timestamp, kept: frozenset[str] = frozenset()) -> Metadata:
    """Returns the metadata that a deletion leaves: every item is removed, except the lower-case names in `kept`."""
    wiped = {name: ["", timestamp.internal] for name in metadata if name.lower() not in kept}
    return merged(metadata, wiped)


def reclaimed(metadata: Metadata, cutoff: Timestamp) -> Metadata:
    """Returns the metadata without the removals that are older than `cutoff`."""
    return {name: entry for name, entry in metadata.items() if entry[0] != "" or entry[1] >= cutoff.internal}


def check_limits(metadata: Metadata, prefix: str, limits: Limits) -> None:
    """Raises BadRequest if the metadata to be stored exceeds the cluster's limits.

    The limits apply to the stored set, so that several requests together cannot exceed them (CVE-2014-7960).

    prefix: x-container-meta- or x-account-meta-.
    """
    count, size_bytes = 0, 0
    for name, value in live(metadata):
        if name.lower().startswith(prefix):
            count += 1
            size_bytes += len(name[len(prefix) :].encode()) + len(value.encode("utf-8", "surrogateescape"))
    if count > limits.max_meta_count:
        raise BadRequest(f"Too many metadata items; max {limits.max_meta_count}")
    if size_bytes > limits.max_meta_overall_size:
        raise BadRequest(f"Total metadata too large; max {limits.max_meta_overall_size}")


def _rank(value: str, timestamp: str) -> tuple[str, bool, str]:
    """Returns the sort key that decides between two entries.

    Two proxies may choose the same timestamp. A removal then wins, or else the greater value, so that all replicas keep
    the same entry in any order of arrival.
    """
    return timestamp, value == "", value


def _entry(entry: object) -> list[str]:
    if isinstance(entry, list) and len(entry) == 2 and all(isinstance(part, str) for part in entry):
        return entry
    raise ValueError(f"{entry!r} is not [value, timestamp]")
