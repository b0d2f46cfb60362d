"""Reads a bucket's listings, key by key, in the form that the planner takes (core/lifecycle/plan.py).

The client's pipeline must be the bare proxy, so that the rows are as they are stored. Any listing may be stale, so
removal.py verifies everything that it relies on.
"""

from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime, timedelta
from itertools import chain, groupby
from operator import attrgetter
from urllib.parse import urlencode

from objstore.core.entry_bounds import after_entries
from objstore.core.entry_rows import ListedEntry, in_order
from objstore.core.lifecycle.plan import ListedCurrent, ListedVersion
from objstore.core.listing import OF_VERSIONS, WRITE_TIMES
from objstore.core.policy import STANDARD_CLASS
from objstore.core.row_etag import placed_class
from objstore.core.timestamp import TICKS_PER_SECOND
from objstore.core.uploads import UploadState, hidden_container, parse_upload, parts_prefix
from objstore.http.status import HTTPStatus
from objstore.http.wsgi.internal_client import InternalClient, ListingFailed, rows_of
from objstore.http.wsgi.listing_rows import Row
from objstore.jobs.lifecycle.bucket import LifecycleBucket

ListedKey = tuple[str, ListedCurrent | None, Iterable[ListedVersion]]
"""A key, its current entry, and its versions from the newest. The versions must be read before the next key."""

_EPOCH = datetime(1970, 1, 1)
_TICK = timedelta(seconds=1) / TICKS_PER_SECOND


def listed_keys(client: InternalClient, bucket: LifecycleBucket, prefix: str) -> Iterator[ListedKey]:
    """Yields the keys with a prefix, in order. Raises ListingFailed."""
    return (_keys_with_entries if bucket.has_versions else _plain_keys)(client, bucket, prefix)


def entries_of_key(client: InternalClient, bucket: LifecycleBucket, key: str) -> Iterator[ListedVersion]:
    """Yields the entries of one key from the latest, as the newest listing has them. Raises ListingFailed."""
    query = {OF_VERSIONS: "true", "end_marker": after_entries(key)}
    return map(_version, in_order(stored_rows(client, bucket.path, key, is_newest=True, more=query)))


def _keys_with_entries(client: InternalClient, bucket: LifecycleBucket, prefix: str) -> Iterator[ListedKey]:
    rows = stored_rows(client, bucket.path, prefix, more={OF_VERSIONS: "true"})
    for key, entries in groupby(in_order(rows), attrgetter("key")):
        latest = next(entries)
        version = _version(latest)
        current = ListedCurrent(version.written, version.size_bytes, version.id, version.storage_class)
        yield key, current if latest.is_shown else None, chain([version], map(_version, entries))  # noqa: B031


def _version(entry: ListedEntry) -> ListedVersion:
    row, written = entry.row, int(entry.position.replace(".", ""))
    changed = _ticks(row["last_modified"])
    return ListedVersion(entry.id, written, changed, row["bytes"], entry.is_marker, _storage_class(row))


def _plain_keys(client: InternalClient, bucket: LifecycleBucket, prefix: str) -> Iterator[ListedKey]:
    for row in stored_rows(client, bucket.path, prefix, has_write_times=True):
        yield row["name"], ListedCurrent(_ticks(row["last_modified"]), row["bytes"], None, _storage_class(row)), ()


def listed_uploads(client: InternalClient, bucket: LifecycleBucket, prefix: str) -> Iterator[tuple[str, str]]:
    """Yields (key, upload id) for the incomplete multipart uploads of the keys with a prefix. Raises ListingFailed."""
    path = f"/v1/{bucket.account}/{hidden_container(bucket.name)}"
    for row in stored_rows(client, path, UploadState.OPEN.prefix + prefix):
        parsed = parse_upload(row["name"])
        if parsed is not None:
            yield parsed[1:]


def listed_parts(client: InternalClient, bucket: LifecycleBucket, upload: str) -> Iterator[str]:
    """Yields the names of an upload's parts, without its nested manifests and markers. Raises ListingFailed."""
    prefix = parts_prefix(upload)
    for row in stored_rows(client, f"/v1/{bucket.account}/{hidden_container(bucket.name)}", prefix):
        if row["name"][len(prefix) :].isdigit():
            yield row["name"]


def _storage_class(row: Row) -> str:
    """Returns the class in whose policy the row shows the bytes to be. A mere label does not prevent a transition."""
    return placed_class(row["hash"]) or STANDARD_CLASS


def _ticks(last_modified: str) -> int:
    return (datetime.fromisoformat(last_modified) - _EPOCH) // _TICK


def stored_rows(
    client: InternalClient,
    path: str,
    prefix: str,
    *,
    is_newest: bool = False,
    has_write_times: bool = False,
    more: Mapping[str, str] | None = None,
) -> Iterator[Row]:
    """Yields the rows of a container, however many there are. A missing container has none. Raises ListingFailed."""
    marker, more = "", {**(more or {}), **({WRITE_TIMES: "true"} if has_write_times else {})}
    while True:
        query = urlencode({"format": "json", "prefix": prefix, "marker": marker, **more}, errors="surrogateescape")
        response = client.request("GET", path, query=query, headers={"x-newest": "true"} if is_newest else None)
        if response.status == HTTPStatus.NOT_FOUND:
            response.discard()
            return
        rows = rows_of(response, path)
        if not rows:
            return
        if rows[-1]["name"] <= marker:
            raise ListingFailed(path, response.status)  # A listing that does not advance would repeat forever.
        marker = rows[-1]["name"]
        yield from rows
