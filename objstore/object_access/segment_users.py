"""Finds the keys of a bucket that need a segment, through the manifest of their object or of one of their versions."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import closing
from itertools import islice
from typing import NamedTuple
from urllib.parse import unquote

from objstore.core.entries import key_of, null_name
from objstore.core.entry_bounds import after_entries
from objstore.core.errors import DomainError
from objstore.core.info import ContainerInfo
from objstore.core.listing import OF_VERSIONS
from objstore.core.names import RESERVED, ClientPath, text_of
from objstore.core.row_etag import split
from objstore.core.segment_names import possible_keys, stated_key
from objstore.core.version_names import is_deleted, parse_version_name, versions_container
from objstore.http.wsgi.listing_rows import Row
from objstore.object_access.bound import BoundStore

ROWS_MAX, MANIFESTS_MAX = 100_000, 1000
"""The limits of a search of the whole bucket. One for a segment that states its key has a tenth of them."""
_CACHED_MAX = 128
_MANIFEST_BYTES_MAX = 64 << 20
_NESTING_MAX = 10


class SearchIncomplete(DomainError):
    """The bucket is too large to search, and the segment's name does not state its key."""


class _Stored(NamedTuple):
    """An object or a version, with the name under which it is stored."""

    key: str
    name: ClientPath
    row: Row

    @property
    def is_manifest(self) -> bool:
        parameters = split(self.row["hash"])[1]
        return "slo_etag" in parameters and "s3_etag" not in parameters

    @property
    def may_be_dynamic(self) -> bool:
        """A listing shows only that a dynamic manifest is empty."""
        return not (self.row["bytes"] or is_deleted(self.row["content_type"]))


class SegmentUsers:
    """The searches of one pipeline. They share the manifests that were read last, because segments come in series."""

    def __init__(self) -> None:
        self._manifests: dict[tuple[ClientPath, str], frozenset[str]] = {}

    def keys(self, store: BoundStore, bucket: ClientPath, info: ContainerInfo, segment: ClientPath) -> Iterator[str]:
        """Yields the keys, possibly several times. Raises StoreUnavailable or SearchIncomplete."""
        name, listed = segment.obj or "", f"/{segment.container}/{segment.obj}"
        for key in possible_keys(name):
            for each in _stored(store, bucket, info, key):
                if self._needs(store, each, listed):
                    yield key
        # A manifest can be copied to another key, or can list segments of any name.
        share = 1 if stated_key(name) is None else 10
        everything, manifests_left = _stored(store, bucket, info, ""), MANIFESTS_MAX // share
        for each in islice(everything, ROWS_MAX // share):
            if not (each.is_manifest or (share == 1 and each.may_be_dynamic)):
                continue
            if self._needs(store, each, listed):
                yield each.key
            if not (manifests_left := manifests_left - 1):
                break
        if share == 1 and next(everything, None) is not None:
            raise SearchIncomplete

    def _needs(self, store: BoundStore, stored: _Stored, segment: str) -> bool:
        if stored.is_manifest:
            return segment in self._segments(store, stored)
        return stored.may_be_dynamic and _joins(store, stored, segment)

    def _segments(self, store: BoundStore, manifest: _Stored) -> frozenset[str]:
        identity = manifest.name, manifest.row["hash"]  # The row has the MD5 of the manifest.
        found = self._manifests.pop(identity, None) or frozenset(_listed(store, manifest.name, _NESTING_MAX))
        if len(self._manifests) >= _CACHED_MAX:
            self._manifests.pop(next(iter(self._manifests)))
        self._manifests[identity] = found
        return found


def _stored(store: BoundStore, bucket: ClientPath, info: ContainerInfo, key: str) -> Iterator[_Stored]:
    """Yields the objects and versions of a key, or of all keys for "". During a conversion, both formats have some."""
    more = {OF_VERSIONS: "true"} if info.may_have_entries else {}
    for row in store.rows(bucket, key, more=more | ({"end_marker": after_entries(key)} if key else {})):
        name = row["name"]
        is_null = RESERVED not in name and info.for_key(name).has_entries
        yield _Stored(key_of(name), bucket._replace(obj=null_name(name) if is_null else name), row)
    if info.sysmeta.get("versions-container") or info.conversion is not None:
        versions = bucket._replace(container=versions_container(bucket.container or ""))
        for row in store.rows(versions, f"{RESERVED}{key}{RESERVED}" if key else ""):
            if (parsed := parse_version_name(row["name"])) is not None:
                yield _Stored(parsed[0], versions._replace(obj=row["name"]), row)


def _listed(store: BoundStore, name: ClientPath, depth: int) -> Iterator[str]:
    """Yields /container/object for each segment of a static manifest and of its nested ones."""
    state = store.open(name, if_expired=True)
    with closing(state.response):
        is_manifest = state.is_there and "x-static-large-object" in state.headers
        entries = json.loads(state.response.read(_MANIFEST_BYTES_MAX)) if is_manifest else []
    for entry in entries:
        if "name" in entry:
            yield entry["name"]
        if entry.get("sub_slo") and depth:
            container, _, obj = entry["name"].removeprefix("/").partition("/")
            yield from _listed(store, name._replace(container=container, obj=obj), depth - 1)


def _joins(store: BoundStore, stored: _Stored, segment: str) -> bool:
    """Returns whether this is a dynamic manifest of the segment."""
    prefix = store.head(stored.name, if_expired=True).headers.get("x-object-manifest")
    return bool(prefix) and segment.startswith("/" + text_of(unquote(prefix or "", "latin-1")).removeprefix("/"))
